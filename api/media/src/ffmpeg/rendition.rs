//! Encodes renditions, and compares each with its source.
//!
//! The largest rendition is made from the upload, and the smaller ones from the largest.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use super::error::TranscodeError;
use super::filters::{ROUNDED, source_colors};
use super::ladder::{self, AUDIO_KBPS, Codec, DEFAULT_HEIGHT_MAX, Encoder};
use super::probe::{self, Dimensions, FRAMES_MAX, Frame, Packets, SHOW_FRAMES, Source, TIME_MAX};
use super::sound::{self, Loudness};
use super::timeline::{ROUNDING, RateLimit, SECOND, Timeline};
use super::tone_map::{TableFile, Transfer};
use super::transcoder::{
    Invocation, OUTPUT, OutputAccess, ScratchFile, Transcoder, in_background, input_args,
    inspect_in_background, words,
};
use crate::clip::Layout;
use crate::container::Container;
use crate::inspect::Input;
use crate::mp4;
use crate::sandbox::ResourceLimits;

/// ffmpeg's default AAC coder takes several times as long.
const AAC: &str = "-c:a aac -aac_coder fast";
const MUXER: &str = "-max_muxing_queue_size 4096 -video_track_timescale 90000 -f mp4";

/// An MP4 file with AAC or no sound: upright, SDR, with the index first and without the source's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rendition {
    /// In pixels, as displayed.
    pub width: u32,
    /// In pixels, as displayed.
    pub height: u32,
    pub layout: Layout,
    /// Of the part of the source that it shows. If the size changes, this is the one that lasts longest.
    pub source: Dimensions,
}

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
}

impl Default for Target {
    fn default() -> Self {
        Self {
            height_max: DEFAULT_HEIGHT_MAX,
            codec: Codec::H264,
            span_ms: 0..u64::MAX,
            is_alternative: false,
            is_background: false,
        }
    }
}

/// One encode of an upload.
struct Plan<'a> {
    source: Source<'a>,
    target: &'a Target,
    timeline: Timeline,
    /// Where decoding begins.
    seek: i64,
    /// How much later the decoder's times are than the timeline's.
    shift: i64,
    /// The source's size, and whether it is interlaced.
    picture: ((u32, u32), bool),
    table: Option<TableFile>,
    sound: ScratchFile,
    /// The tracks of `sound` that have samples.
    tracks: Vec<usize>,
    loudness: Loudness,
    kbps: u64,
}

impl Plan<'_> {
    fn size(&self) -> (u32, u32) {
        ladder::fit(self.picture.0, self.target.height_max)
    }

    fn gain_db(&self) -> f64 {
        if self.target.is_alternative {
            0.0
        } else {
            self.loudness.gain_db()
        }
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
        let colors = match &self.table {
            Some(table) => format!("{},scale={BT709}", table.filters()),
            None => format!("{input_colors}:{BT709}"),
        };
        // A frame of another shape gets bars. `setparams` replaces output options that newer versions ignore, and
        // `sidedata` drops HDR metadata.
        let wider = format!("(if(between(sar,0.25,4),dar,a)*{}/{})", source.1, source.0);
        let side = |side, share: &str| {
            format!("'if(gt({share},0.99),{side},2*max(1,round({side}*{share}/2)))'")
        };
        format!(
            "select='not({paused})',{deinterlace}{},{flatten}scale=w={}:h={}:{ROUNDED}:{colors},format=yuv420p,\
             setparams=range=tv:colorspace=bt709:color_primaries=bt709:color_trc=bt709:field_mode=prog,\
             pad={width}:{height}:-1:-1,setsar=1,sidedata=delete",
            self.timeline.rate_filter("0"),
            side(width, &wider),
            side(height, &format!("1/{wider}")),
        )
    }

    fn invocation(&self) -> Invocation {
        let Self {
            timeline, target, ..
        } = self;
        let seek = (self.seek > 0).then(|| format!("-noaccurate_seek -ss {}us", self.seek));
        let mut args = words(&self.source.args(&seek.unwrap_or_default()));
        let mut audio = String::new();
        if !self.tracks.is_empty() {
            // With this option, ffmpeg does not subtract the file's start time.
            args.extend(words("-threads 1 -seek_timestamp 1 -f matroska -i"));
            args.push(format!("file:{}", self.sound.0.display()));
            audio = format!(
                "{} {AAC} -b:a {AUDIO_KBPS}k",
                sound::mix_args(&self.tracks, &timeline.span, self.gain_db())
            );
        }
        let trim = timeline.trim_filter(self.shift);
        let (moved, timing) = timeline.output(self.shift);
        args.extend([
            "-vf".to_owned(),
            format!("{SHOW_FRAMES},{trim},{},{moved}", self.picture_filters()),
        ]);
        let encoder = encoder(timeline, target.codec, self.kbps, true).args();
        args.extend(words(&format!(
            "-map 0:V:0 {audio} {timing} {encoder} {MUXER} -y {OUTPUT}"
        )));
        let files = self.table.iter().map(|it| &it.file).chain([&self.sound]);
        Invocation {
            args,
            limits: limits(self.picture.0, timeline, self.seek, target),
            output: OutputAccess::ByPath,
            readable: files.map(|it| it.0.clone()).collect(),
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

fn encoder(timeline: &Timeline, codec: Codec, kbps: u64, is_largest: bool) -> Encoder {
    Encoder {
        codec,
        kbps,
        frame_rate: timeline.frame_rate(),
        may_reorder: timeline.is_even(),
        is_largest,
    }
}

/// The CPU time is about four times what HDR HEVC needs on a slow core.
fn limits(source: (u32, u32), timeline: &Timeline, seek: i64, target: &Target) -> ResourceLimits {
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
        // Address space, which is much more than ffmpeg uses. 8K with 10 bits needs it.
        memory_bytes: factor * (4 << 30),
        cpu_s: (60 + 15 * factor * full_hd_frames * seconds).min(CPU_S_MAX),
        file_bytes: 2
            * factor
            * ladder::bytes_max(
                target.height_max,
                timeline.duration().unsigned_abs() / 1_000,
            ),
        // 10 is a tenth of a core that requests also want.
        niceness: if target.is_background { 19 } else { 10 },
    }
}

impl Transcoder {
    /// Encodes `input` as a [`Rendition`] at `output`, on one core. Both paths must be absolute.
    ///
    /// `progress` receives increasing percentages. ffmpeg is killed when the future is dropped or this process
    /// dies. Temporary files have the name of `output` with another extension added.
    ///
    /// # Errors
    /// [`TranscodeError::Unsupported`] also if the result's duration, shape or sound differs from the source's. After
    /// an error, the caller deletes `output`.
    pub async fn transcode(
        &self,
        input: &Path,
        target: &Target,
        output: &Path,
        progress: &(dyn Fn(u8) + Sync),
    ) -> Result<Rendition, TranscodeError> {
        let copy = sound::decodable_copy(input, output).await?;
        let input = copy.as_ref().map_or(input, |it| &it.0);
        let mut plan = self.plan(input, target, output).await?;
        let encoded = ScratchFile::beside(output, "mp4");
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
                let percent =
                    ((time - plan.timeline.span.start) * 100 / plan.timeline.duration()).min(99);
                if let Some(percent) = u8::try_from(percent).ok().filter(|it| *it > reported) {
                    reported = percent;
                    progress(percent);
                }
            };
            self.run_job(&plan.invocation(), [input, &encoded.0], on_line)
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
        let rendition = finish(
            encoded,
            &plan.timeline,
            [plan.picture.0, plan.size()],
            !plan.tracks.is_empty(),
            output,
        )
        .await?;
        self.compare_sound(&plan, output).await?;
        progress(100);
        Ok(rendition)
    }

    /// Encodes `input`, a result of [`Self::transcode`], at one of [`ladder::smaller_heights`] with the same key
    /// frames, at the lowest priority. Otherwise like [`Self::transcode`].
    pub async fn downscale(
        &self,
        input: &Path,
        has_sound: bool,
        height_max: u32,
        output: &Path,
    ) -> Result<Rendition, TranscodeError> {
        let clip = inspect_in_background(input).await?;
        let path = input.to_owned();
        let frames = in_background(move || mp4::frame_times_us(&path)).await?;
        let limit = if height_max < DEFAULT_HEIGHT_MAX {
            RateLimit::HALF
        } else {
            RateLimit::FULL
        };
        let timeline = Timeline::new(&frames, 0..clip.duration_ms.cast_signed() * 1_000, limit);
        let timeline = timeline.ok_or_else(TranscodeError::undecodable)?;
        let source = (clip.width, clip.height);
        let (kbps, audio_kbps) = ladder::smaller_kbps(height_max);
        let (width, height) = ladder::fit(source, height_max);
        let audio = match audio_kbps {
            AUDIO_KBPS => "-c:a copy".to_owned(),
            _ => format!("{AAC} -b:a {audio_kbps}k"),
        };
        let target = Target {
            height_max,
            is_background: true,
            ..Target::default()
        };
        let invocation = Invocation {
            args: words(&format!(
                "{} -vf {},scale={width}:{height},setsar=1 {} {} {audio} {MUXER} -y {OUTPUT}",
                input_args(clip.kind, ""),
                timeline.rate_filter("key"),
                timeline.variable_rate_args(),
                encoder(&timeline, Codec::H264, kbps, false).args(),
            )),
            limits: limits(source, &timeline, 0, &target),
            output: OutputAccess::ByPath,
            readable: Vec::new(),
        };
        let encoded = ScratchFile::beside(output, "mp4");
        self.run_job(&invocation, [input, &encoded.0], |_| {})
            .await?;
        finish(
            encoded,
            &timeline,
            [source, (width, height)],
            has_sound,
            output,
        )
        .await
    }

    async fn plan<'a>(
        &self,
        input: &'a Path,
        target: &'a Target,
        output: &Path,
    ) -> Result<Plan<'a>, TranscodeError> {
        let source = self.open(input).await?;
        let sound = ScratchFile::beside(output, "mka");
        let micros = |ms: u64| {
            i64::try_from(ms.saturating_mul(1_000)).map_or(TIME_MAX, |it| it.min(TIME_MAX))
        };
        let span = micros(target.span_ms.start)..micros(target.span_ms.end);
        // ffmpeg makes mono 3 dB quieter when it converts it to stereo, and players do not.
        let is_mono =
            target.is_alternative && source.audio.iter().all(|it| it.1.contains(", mono,"));
        let layout = if is_mono { "mono" } else { "stereo" };
        let packets = self
            .packets(&source, Some((&span, layout, &sound.0)))
            .await?;
        let span = span.start..span.end.min(source.end(&packets)?);
        let timeline = Timeline::new(&packets.frames, span, RateLimit::FULL);
        let reason =
            "the chosen part of the video has no frames: upload it again, and choose another part"
                .to_owned();
        let timeline = timeline.ok_or(TranscodeError::Unsupported { reason })?;
        // Only these containers have an index for seeking.
        let can_seek = matches!(source.input, Input::Parsed(_)) && timeline.frames[0] > 10 * SECOND;
        let seek = if can_seek {
            (timeline.frames[0] / SECOND - 1) * SECOND
        } else {
            0
        };
        let mut kbps = ladder::largest_kbps(target.height_max);
        if target.is_alternative {
            let bytes = tokio::fs::metadata(input)
                .await
                .map_err(TranscodeError::retry)?
                .len();
            kbps = kbps.min((bytes * 10_000 / timeline.duration().unsigned_abs()).max(500));
        }
        let table = match Transfer::of(&source.video) {
            Some(transfer) => Some(TableFile::beside(output, transfer).await?),
            None => None,
        };
        Ok(Plan {
            shift: source.decoder_shift(&packets) - seek,
            picture: (source.first.size, source.first.is_interlaced),
            tracks: audible_tracks(&packets, &timeline.span),
            loudness: packets.loudness,
            source,
            target,
            timeline,
            seek,
            table,
            sound,
            kbps,
        })
    }

    async fn compare_sound(&self, plan: &Plan<'_>, output: &Path) -> Result<(), TranscodeError> {
        let mut found = Loudness::SILENT;
        let is_missing = |found| plan.loudness.is_missing_in(found, plan.gain_db());
        // Loudness is measured in blocks of 0.4 s.
        if plan.tracks.is_empty() || plan.timeline.duration() < SECOND || !is_missing(found) {
            return Ok(());
        }
        let args = format!(
            "{} -vn -af {} -f null -",
            input_args(Container::MP4, ""),
            sound::METER
        );
        self.run_job(
            &probe::invocation(&args, OutputAccess::None),
            [output; 2],
            |line| found.read_line(line),
        )
        .await?;
        match is_missing(found) {
            true => Err(TranscodeError::mismatch("its sound is missing")),
            false => Ok(()),
        }
    }
}

fn audible_tracks(packets: &Packets, span: &Range<i64>) -> Vec<usize> {
    let audible = packets
        .spans
        .range(1..)
        .filter(|(_, it)| it.end.min(span.end) - it.start.max(span.start) > SECOND / 20);
    audible
        .map(|(stream, _)| usize::from(*stream) - 1)
        .collect()
}

/// Checks ffmpeg's output, which is untrusted, against `timeline` and `size`, and writes it as a rendition.
async fn finish(
    encoded: ScratchFile,
    timeline: &Timeline,
    [source, size]: [(u32, u32); 2],
    has_sound: bool,
    output: &Path,
) -> Result<Rendition, TranscodeError> {
    let clip = match inspect_in_background(&encoded.0).await {
        Err(TranscodeError::Unsupported { .. }) => return Err(TranscodeError::undecodable()),
        other => other?,
    };
    let output = output.to_owned();
    let packaged = in_background(move || {
        Ok((
            mp4::frame_times_us(&encoded.0)?,
            mp4::package(&encoded.0, clip.duration_ms, &output)?,
        ))
    });
    let (frames, layout) = packaged.await?;
    let duration_ms = timeline.duration().unsigned_abs() / 1_000;
    let tolerance_ms = 300 + (timeline.interval().unsigned_abs() / 1_000).min(500);
    for found_ms in [
        clip.duration_ms,
        frames.last().map_or(0, |it| it.unsigned_abs() / 1_000),
    ] {
        if found_ms.abs_diff(duration_ms) > tolerance_ms {
            return Err(TranscodeError::mismatch(format!(
                "it lasts {found_ms} ms instead of {duration_ms} ms"
            )));
        }
    }
    if (clip.width, clip.height) != size {
        return Err(TranscodeError::mismatch("it has another shape"));
    }
    if has_sound && !layout.codecs.contains("mp4a") {
        return Err(TranscodeError::mismatch("its sound is missing"));
    }
    let source = Dimensions {
        width: source.0,
        height: source.1,
        duration_ms,
    };
    Ok(Rendition {
        width: size.0,
        height: size.1,
        layout,
        source,
    })
}
