//! Encodes renditions, and compares each with its source.
//!
//! The largest rendition is made from the upload, and the smaller ones from the largest.

use std::path::Path;

use super::error::TranscodeError;
use super::key_frames::{Groups, are_aligned};
use super::ladder::{self, AUDIO_KBPS, DEFAULT_HEIGHT_MAX, Purpose};
use super::mix::{Level, Mix};
use super::part::{Extent, micros};
use super::plan::{MUXER, Plan, Target, encoder, limits};
use super::probe::{self, Dimensions};
use super::sound::{self, Loudness};
use super::timeline::{RateLimit, SECOND, Timeline};
use super::transcoder::{
    Invocation, OUTPUT, OutputAccess, ScratchFile, Transcoder, in_background, input_args,
    inspect_in_background, words,
};
use crate::clip::Layout;
use crate::container::Container;
use crate::mp4;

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

impl Transcoder {
    /// Encodes `input` as a [`Rendition`] at `output`. Both paths must be absolute.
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
        let (plan, mix) = self.plan(input, target, Purpose::Largest, output).await?;
        self.render(plan, &mix, output, progress).await
    }

    /// Like [`Self::transcode`], but slowly, and with the size and the key frames of `largest`, which is an earlier result
    /// for the same upload. Returns `None` unless the new file is smaller, and a player can change between the two.
    pub async fn refine(
        &self,
        [input, largest]: [&Path; 2],
        target: &Target,
        output: &Path,
    ) -> Result<Option<Rendition>, TranscodeError> {
        let clip = inspect_in_background(largest).await?;
        let (expected, bytes_max) = key_frames_and_bytes(largest).await?;
        let target = Target {
            height_max: target.height_max.max(clip.width.min(clip.height)),
            groups: Groups::of(&expected),
            ..target.clone()
        };
        let (mut plan, mix) = self.plan(input, &target, Purpose::Refined, output).await?;
        plan.fixed_size = Some((clip.width, clip.height));
        let made = self.render(plan, &mix, output, &|_| {}).await?;
        let (found, bytes) = key_frames_and_bytes(output).await?;
        Ok((bytes < bytes_max && are_aligned(&found, &expected)).then_some(made))
    }

    async fn plan(
        &self,
        input: &Path,
        target: &Target,
        purpose: Purpose,
        output: &Path,
    ) -> Result<(Plan, Mix), TranscodeError> {
        let level = match target.is_alternative {
            true => Level::Unchanged,
            false => Level::FULL,
        };
        let span = micros(target.span_ms.start)..micros(target.span_ms.end);
        let mut part = self
            .read_part(input, &span, Extent::Whole, level, output)
            .await?;
        let timeline = part.timeline(&span)?;
        let mix = Mix::new([part.take_sound(&timeline.span)]);
        let plan = Plan::new(part, timeline, target.clone(), purpose, output).await?;
        Ok((plan, mix))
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
            _ => format!("-c:a aac -aac_coder twoloop -b:a {audio_kbps}k"),
        };
        let target = Target {
            height_max,
            is_background: true,
            groups: Groups::of(&key_frames_and_bytes(input).await?.0),
            ..Target::default()
        };
        let invocation = Invocation {
            args: words(&format!(
                "{} -vf {},scale={width}:{height},setsar=1 {} {} {audio} {MUXER} -y {OUTPUT}",
                input_args(clip.kind, ""),
                timeline.rate_filter("key"),
                timeline.variable_rate_args(),
                encoder(&timeline, &target, kbps, Purpose::Smaller).args(),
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

    /// Encodes `plan` with `mix`, checks the result, and writes it as a rendition.
    pub(super) async fn render(
        &self,
        mut plan: Plan,
        mix: &Mix,
        output: &Path,
        progress: &(dyn Fn(u8) + Sync),
    ) -> Result<Rendition, TranscodeError> {
        let encoded = ScratchFile::beside(output, "mp4");
        self.encode(&mut plan, mix, &encoded.0, progress).await?;
        let sizes = [plan.source_size(), plan.size()];
        let rendition = finish(encoded, &plan.timeline, sizes, mix.has_sound(), output).await?;
        self.compare_sound(mix, &plan.timeline, output).await?;
        progress(100);
        Ok(rendition)
    }

    /// Fails if the rendition `output` is much quieter than `mix` should be.
    pub(super) async fn compare_sound(
        &self,
        mix: &Mix,
        timeline: &Timeline,
        output: &Path,
    ) -> Result<(), TranscodeError> {
        let mut found = Loudness::SILENT;
        // Loudness is measured in blocks of 0.4 s.
        if timeline.duration() < SECOND || !mix.is_missing_in(found) {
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
        match mix.is_missing_in(found) {
            true => Err(TranscodeError::mismatch("its sound is missing")),
            false => Ok(()),
        }
    }
}

async fn key_frames_and_bytes(rendition: &Path) -> Result<(Vec<i64>, u64), TranscodeError> {
    let path = rendition.to_owned();
    in_background(move || Ok((mp4::key_frame_times_us(&path)?, path.metadata()?.len()))).await
}

/// Checks ffmpeg's output, which is untrusted, against `timeline` and `size`, and writes it as a rendition.
pub(super) async fn finish(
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
