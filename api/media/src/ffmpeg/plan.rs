//! Plans and runs one encode of the pictures of an upload: upright, SDR, progressive and of one size.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use super::error::TranscodeError;
use super::filters::{ROUNDED, source_colors, source_primaries, to_screen};
use super::key_frames::Groups;
use super::ladder::{self, Codec, DEFAULT_HEIGHT_MAX, Encoder, Purpose};
use super::mix::Mix;
use super::part::Part;
use super::probe::{FRAMES_MAX, Frame, SHOW_FRAMES, Source};
use super::timeline::{ROUNDING, SECOND, Timeline};
use super::tone_map::{TableFile, Transfer};
use super::transcoder::{Invocation, OUTPUT, OutputAccess, ScratchFile, Transcoder, words};
use crate::inspect::Input;
use crate::sandbox::ResourceLimits;

pub(super) const MUXER: &str = "-max_muxing_queue_size 4096 -video_track_timescale 90000 -f mp4";
/// The colour tags of every rendition. This filter replaces output options that newer versions ignore.
pub(super) const TAGS: &str =
    "setparams=range=tv:colorspace=bt709:color_primaries=bt709:color_trc=bt709:field_mode=prog";

/// What [`Transcoder::transcode`] makes.
#[derive(Clone, Debug)]
pub struct Target {
    /// The shorter side is at most this, and the longer one at most 16/9 of it.
    pub height_max: u32,
    pub codec: Codec,
    /// The rendition has the frames that begin in this part of the source.
    pub span_ms: Range<u64>,
    /// The source is played as well, so the rendition keeps its loudness, and is not much larger.
    pub is_alternative: bool,
    /// Nobody waits for it, so it runs at the lowest priority.
    pub is_background: bool,
    pub groups: Groups,
    /// For each of decoding, filtering and encoding H.264; at least 1.
    pub threads: usize,
}

impl Default for Target {
    fn default() -> Self {
        Self {
            height_max: DEFAULT_HEIGHT_MAX,
            codec: Codec::H264,
            span_ms: 0..u64::MAX,
            is_alternative: false,
            is_background: false,
            groups: Groups::default(),
            threads: 1,
        }
    }
}

impl Target {
    /// Returns the options that apply its threads to the filters and to the next input.
    pub(super) fn thread_args(&self) -> String {
        format!(
            "-filter_threads {0} -filter_complex_threads {0} -threads {0}",
            self.threads
        )
    }
}

/// One encode of an upload.
pub(super) struct Plan {
    source: Source,
    /// Keeps the file that `source` may refer to.
    _copy: Option<ScratchFile>,
    target: Target,
    purpose: Purpose,
    pub(super) timeline: Timeline,
    /// Where decoding begins.
    seek: i64,
    /// How much later the decoder's times are than the timeline's.
    shift: i64,
    /// The source's size, and whether it is interlaced.
    picture: ((u32, u32), bool),
    /// The size of the result, if another file has determined it.
    pub(super) fixed_size: Option<(u32, u32)>,
    table: Option<TableFile>,
    kbps: u64,
}

impl Plan {
    /// Plans to encode the `timeline` of `part`. Temporary files are beside `output`.
    pub(super) async fn new(
        part: Part,
        timeline: Timeline,
        target: Target,
        purpose: Purpose,
        output: &Path,
    ) -> Result<Self, TranscodeError> {
        let source = part.source;
        // Only these containers have an index for seeking.
        let can_seek = matches!(source.input, Input::Parsed(_)) && timeline.frames[0] > 10 * SECOND;
        let seek = if can_seek {
            (timeline.frames[0] / SECOND - 1) * SECOND
        } else {
            0
        };
        let mut kbps = ladder::largest_kbps(target.height_max);
        if target.is_alternative {
            let bytes = tokio::fs::metadata(&source.path)
                .await
                .map_err(TranscodeError::retry)?
                .len();
            kbps = kbps.min((bytes * 10_000 / timeline.duration().unsigned_abs()).max(500));
        }
        let table = match Transfer::of(&source.video) {
            Some(transfer) => Some(TableFile::beside(output, transfer).await?),
            None => None,
        };
        Ok(Self {
            shift: source.decoder_shift(&part.packets) - seek,
            picture: (source.first.size, source.first.is_interlaced),
            source,
            _copy: part.copy,
            target,
            purpose,
            timeline,
            seek,
            fixed_size: None,
            table,
            kbps,
        })
    }

    /// Returns the size of the source in pixels. Encoding corrects it if the first frame is not typical.
    pub(super) fn source_size(&self) -> (u32, u32) {
        self.picture.0
    }

    /// Returns the size of the result in pixels.
    pub(super) fn size(&self) -> (u32, u32) {
        let fitted = || ladder::fit(self.picture.0, self.target.height_max);
        self.fixed_size.unwrap_or_else(fitted)
    }

    fn picture_filters(&self) -> String {
        const BT709: &str = "out_color_matrix=bt709:out_range=tv";
        let (width, height) = self.size();
        let (source, is_interlaced) = self.picture;
        let paused = self.source.is_paused(0, [self.shift - ROUNDING; 2]);
        let deinterlace = match (is_interlaced, self.source.is_sideways) {
            (false, _) => "",
            (true, false) => "bwdif=mode=0:deint=interlaced,",
            (true, true) => "transpose,bwdif=mode=0:deint=interlaced,transpose,",
        };
        let input_colors = source_colors(&self.source.video, self.source.input.kind(), source.1);
        // An implicit conversion would take the matrix and range from the decoder, which reports BT.601 for all VP8.
        let to_rgb = format!("scale={ROUNDED}:{input_colors},format=gbrap");
        // Players show a transparent video on black, and GIFs are drawn for white pages.
        let flatten = match (self.source.has_alpha, self.source.video.starts_with("gif")) {
            (false, _) => String::new(),
            (true, false) => format!("{to_rgb},premultiply=inplace=1,"),
            (true, true) => format!(
                "{to_rgb},lutrgb=negval:negval:negval,premultiply=inplace=1,lutrgb=negval:negval:negval,"
            ),
        };
        let primaries = source_primaries(&self.source.video, self.source.input.kind());
        let colors = match (&self.table, primaries) {
            (Some(table), _) => format!("{},scale={BT709}", table.filters()),
            (None, Some(primaries)) => format!("{input_colors}:{BT709},{}", to_screen(primaries)),
            (None, None) => format!("{input_colors}:{BT709}"),
        };
        // A frame of another shape gets bars. `sidedata` drops HDR metadata.
        let wider = format!("(if(between(sar,0.25,4),dar,a)*{}/{})", source.1, source.0);
        let side = |side, share: &str| {
            format!("'if(gt({share},0.99),{side},2*max(1,round({side}*{share}/2)))'")
        };
        format!(
            "select='not({paused})',{deinterlace}{},{flatten}scale=w={}:h={}:{ROUNDED}:{colors},format=yuv420p,\
             {TAGS},pad={width}:{height}:-1:-1,setsar=1,sidedata=delete",
            self.timeline.rate_filter("0"),
            side(width, &wider),
            side(height, &format!("1/{wider}")),
        )
    }

    fn invocation(&self, mix: &Mix) -> Invocation {
        let Self {
            timeline, target, ..
        } = self;
        let seek = (self.seek > 0).then(|| format!("-noaccurate_seek -ss {}us", self.seek));
        let options = format!("{} {}", target.thread_args(), seek.unwrap_or_default());
        let mut args = words(&self.source.args(&options));
        args.extend(mix.input_args());
        let audio = mix.output_args(1, timeline.duration());
        let trim = timeline.trim_filter(self.shift);
        let mut limits = limits(self.picture.0, timeline, self.seek, target);
        let (moved, timing) = match self.purpose {
            Purpose::Largest | Purpose::Refined | Purpose::Smaller => timeline.output(self.shift),
            // Filling pauses twice would also round the times of frames twice.
            Purpose::Tile => {
                limits.file_bytes *= ladder::TILE_RATE_FACTOR;
                timeline.variable_output(self.shift)
            }
        };
        args.extend([
            "-vf".to_owned(),
            format!("{SHOW_FRAMES},{trim},{},{moved}", self.picture_filters()),
        ]);
        let encoder = encoder(timeline, target, self.kbps, self.purpose).args();
        args.extend(words(&format!(
            "-map 0:V:0 {audio} {timing} {encoder} {MUXER} -y {OUTPUT}"
        )));
        let table = self.table.iter().map(|it| it.file.0.clone());
        Invocation {
            args,
            limits,
            output: OutputAccess::ByPath,
            readable: table.chain(mix.files()).collect(),
        }
    }

    /// Returns the size that lasts longest in the sorted `frames`, and whether any is interlaced. The planned size
    /// wins a close result, because a change costs a second encode.
    fn prevailing_picture(&self, frames: &[Frame]) -> ((u32, u32), bool) {
        let Range { start, end } = self.timeline.span;
        let ends = frames.iter().skip(1).map(|it| it.time).chain([end]);
        let mut durations = BTreeMap::new();
        for (frame, next) in frames.iter().zip(ends) {
            let weight = if frame.size == self.picture.0 { 11 } else { 10 };
            *durations.entry(frame.size).or_insert(0) +=
                weight * (next.min(end) - frame.time.max(start)).max(0);
        }
        let size = durations
            .into_iter()
            .max_by_key(|it| it.1)
            .map_or(self.picture.0, |it| it.0);
        (
            size,
            self.picture.1 || frames.iter().any(|it| it.is_interlaced),
        )
    }
}

impl Transcoder {
    /// Encodes the pictures of `plan` and the sound of `mix` as an MP4 file, which is not yet checked. `progress`
    /// receives increasing percentages below 100.
    ///
    /// # Errors
    /// [`TranscodeError::Unsupported`] also if over 5 % of the frames cannot be decoded.
    pub(super) async fn encode(
        &self,
        plan: &mut Plan,
        mix: &Mix,
        output: &Path,
        progress: &(dyn Fn(u8) + Sync),
    ) -> Result<(), TranscodeError> {
        let mut reported = 0;
        // Only decoding all frames shows whether the first one is typical.
        for is_repeat in [false, true] {
            let mut frames = Vec::new();
            let on_line = |line: &str| {
                let Some(frame) = Frame::parse(line).filter(|_| frames.len() < FRAMES_MAX) else {
                    return;
                };
                let time = frame.time - plan.shift;
                frames.push(Frame { time, ..frame });
                let percent = plan.timeline.percent(time);
                if percent > reported {
                    reported = percent;
                    progress(percent);
                }
            };
            self.run_job(&plan.invocation(mix), [&plan.source.path, output], on_line)
                .await?;
            frames.sort_by_key(|it| it.time);
            if !plan
                .timeline
                .is_covered_by(&frames.iter().map(|it| it.time).collect::<Vec<_>>())
            {
                return Err(TranscodeError::mismatch(
                    "some of its frames cannot be decoded",
                ));
            }
            let picture = plan.prevailing_picture(&frames);
            if is_repeat || std::mem::replace(&mut plan.picture, picture) == picture {
                break;
            }
        }
        Ok(())
    }
}

pub(super) fn encoder(
    timeline: &Timeline,
    target: &Target,
    kbps: u64,
    purpose: Purpose,
) -> Encoder {
    Encoder {
        codec: target.codec,
        groups: target.groups,
        threads: target.threads,
        kbps,
        frame_rate: timeline.frame_rate(),
        may_reorder: timeline.is_even(),
        purpose,
    }
}

/// The CPU time is about four times what HDR HEVC needs on a slow core.
pub(super) fn limits(
    source: (u32, u32),
    timeline: &Timeline,
    seek: i64,
    target: &Target,
) -> ResourceLimits {
    const CPU_S_MAX: u64 = 6 * 3600;
    let full_hd_frames = (u64::from(source.0) * u64::from(source.1))
        .div_ceil(1920 * 1080)
        .min(64);
    let seconds = ((timeline.span.end - seek) / SECOND)
        .unsigned_abs()
        .max(timeline.frames.len() as u64 / 60);
    // AV1 is slower, and has no limit on its bit rate.
    let factor = if target.codec == Codec::Av1 { 4 } else { 1 };
    ResourceLimits {
        // Address space, which is much more than ffmpeg uses. 8K with 10 bits needs it, and threads reserve their own.
        memory_bytes: factor * (4 << 30) + ((target.threads as u64 - 1) << 29),
        cpu_s: (60 + 15 * factor * full_hd_frames * seconds).min(CPU_S_MAX),
        file_bytes: 2
            * factor
            * ladder::rendition_bytes_max(
                target.height_max,
                timeline.duration().unsigned_abs() / 1_000,
            ),
        // 10 is a tenth of a core that requests also want. With 17, five threads together get about as much.
        niceness: match (target.is_background, target.threads) {
            (true, _) => 19,
            (false, 1) => 10,
            (false, _) => 17,
        },
    }
}
