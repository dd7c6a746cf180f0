//! Joins the pictures of two files, side by side or in turn, at a constant frame rate. Times are in microseconds.

use std::path::{Path, PathBuf};

use super::error::TranscodeError;
use super::filters::ROUNDED;
use super::ladder::{self, Purpose};
use super::mix::Mix;
use super::plan::{MUXER, TAGS, Target, encoder, limits};
use super::probe::{Frame, SHOW_FRAMES};
use super::rendition::{Rendition, finish};
use super::timeline::{ROUNDING, SECOND, Timeline};
use super::transcoder::{
    Invocation, OUTPUT, OutputAccess, ScratchFile, Transcoder, input_args, words,
};
use crate::container::Container;

/// Frames per second. Without a common rate, `hstack` can show a picture up to 100 ms late.
const RATE: i64 = 30;
/// Of each half of a duet, in pixels.
const DUET_TILE: (u32, u32) = (360, 640);

/// A part of an MP4 file with the pictures of a rendition: upright, of one size, and in BT.709.
pub(super) struct Tile {
    pub(super) path: PathBuf,
    /// Keeps the file, if it is temporary.
    pub(super) _scratch: Option<ScratchFile>,
    /// In pixels.
    pub(super) size: (u32, u32),
    /// If this is negative, the first frame appears early.
    pub(super) start: i64,
    /// If the file ends earlier, its last frame stays.
    pub(super) duration: i64,
}

#[derive(Clone, Copy)]
pub(super) enum Joint {
    /// The first tile is on the left. Both have the same duration.
    SideBySide,
    InTurn,
}

pub(super) struct Collage {
    pub(super) tiles: [Tile; 2],
    /// Each tile is scaled to fit these even sides, and gets black bars.
    pub(super) tile_size: (u32, u32),
    pub(super) joint: Joint,
}

impl Tile {
    fn frame_count(&self) -> i64 {
        ((self.duration * RATE + SECOND / 2) / SECOND).max(1)
    }

    /// Returns the input options that make `start` the time 0. The frame that is displayed then may begin earlier.
    fn seek(&self) -> String {
        match self.start {
            0 => String::new(),
            1.. => format!("-noaccurate_seek -ss {}us", self.start),
            ..0 => format!("-itsoffset {}us", -self.start),
        }
    }

    fn filters(&self, frame: (u32, u32)) -> String {
        let (width, height) = ladder::contain(self.size, frame);
        format!(
            "tpad=stop=-1:stop_mode=clone,fps={RATE}:start_time=0,trim=end_frame={},\
             scale={width}:{height}:{ROUNDED},pad={}:{}:-1:-1,setsar=1",
            self.frame_count(),
            frame.0,
            frame.1
        )
    }
}

impl Collage {
    fn size(&self) -> (u32, u32) {
        let (width, height) = self.tile_size;
        match self.joint {
            Joint::SideBySide => (2 * width, height),
            Joint::InTurn => (width, height),
        }
    }

    fn timeline(&self) -> Timeline {
        let [first, second] = &self.tiles;
        let count = match self.joint {
            Joint::SideBySide => first.frame_count(),
            Joint::InTurn => first.frame_count() + second.frame_count(),
        };
        Timeline::constant(count, RATE)
    }

    /// The first tile is the input of the invocation.
    fn invocation(&self, mix: &Mix, timeline: &Timeline, target: &Target) -> Invocation {
        let [first, second] = &self.tiles;
        let threads = target.thread_args();
        let mut args = words(&format!(
            "{} {threads} {} -f mov -i",
            input_args(Container::MP4, &format!("{threads} {}", first.seek())),
            second.seek()
        ));
        args.push(format!("file:{}", second.path.display()));
        args.extend(mix.input_args());
        let joint = match self.joint {
            Joint::SideBySide => "hstack",
            Joint::InTurn => "concat",
        };
        let kbps = ladder::largest_kbps(target.height_max);
        args.extend(words(&format!(
            "-filter_complex [0:V:0]{}[first];[1:V:0]{}[second];\
             [first][second]{joint},{TAGS},sidedata=delete,{SHOW_FRAMES}[pictures] \
             -map [pictures] {} -fps_mode cfr -r {RATE} {} {MUXER} -y {OUTPUT}",
            first.filters(self.tile_size),
            second.filters(self.tile_size),
            mix.output_args(2, timeline.duration()),
            encoder(timeline, target, kbps, Purpose::Largest).args(),
        )));
        let largest = (
            first.size.0 + second.size.0,
            first.size.1.max(second.size.1),
        );
        Invocation {
            args,
            limits: limits(largest, timeline, 0, target),
            output: OutputAccess::ByPath,
            readable: mix.files().chain([second.path.clone()]).collect(),
        }
    }
}

impl Transcoder {
    /// Encodes `collage` with `mix`, checks the result, and writes it as a rendition. `progress` receives percentages
    /// that do not decrease.
    pub(super) async fn join(
        &self,
        collage: &Collage,
        mix: &Mix,
        target: &Target,
        output: &Path,
        progress: &(dyn Fn(u8) + Sync),
    ) -> Result<Rendition, TranscodeError> {
        let timeline = collage.timeline();
        let encoded = ScratchFile::beside(output, "mp4");
        let invocation = collage.invocation(mix, &timeline, target);
        let on_line = |line: &str| {
            if let Some(frame) = Frame::parse(line) {
                progress(timeline.percent(frame.time));
            }
        };
        self.run_job(&invocation, [&collage.tiles[0].path, &encoded.0], on_line)
            .await?;
        let sizes = [collage.size(); 2];
        let rendition = finish(encoded, &timeline, sizes, mix.has_sound(), output).await?;
        self.compare_sound(mix, &timeline, output).await?;
        progress(100);
        Ok(rendition)
    }
}

/// Returns the size of each half of a duet whose shorter side is at most `height_max`.
pub(super) fn duet_tile_size(height_max: u32) -> (u32, u32) {
    ladder::contain(DUET_TILE, (DUET_TILE.0, (height_max & !1).max(2)))
}

/// Returns the duration of the frames of a collage that fit into `duration`, or of one frame.
pub(super) fn whole_frames(duration: i64) -> i64 {
    ((duration + ROUNDING) * RATE / SECOND).max(1) * SECOND / RATE
}
