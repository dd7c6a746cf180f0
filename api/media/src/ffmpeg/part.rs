//! Reads what an encode needs from a part of a file: its streams, the times of its packets, and its decoded sound.
//!
//! Times are in microseconds.

use std::ops::Range;
use std::path::Path;

use super::error::TranscodeError;
use super::mix::{Level, Sound};
use super::probe::{Packets, Source, TIME_MAX};
use super::sound;
use super::timeline::{RateLimit, SECOND, Timeline};
use super::transcoder::{ScratchFile, Transcoder};

/// How much of a file [`Transcoder::read_part`] reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// Only all timestamps together show where the frames and samples of an upload belong.
    Whole,
    /// Only the span, which suffices for the sound of a rendition. Such a [`Part`] has no valid timeline.
    Span,
}

/// A file that ffmpeg has examined.
pub(super) struct Part {
    pub(super) source: Source,
    /// The corrected file that `source` refers to, if the original needed one.
    pub(super) copy: Option<ScratchFile>,
    pub(super) packets: Packets,
    /// When the file ends.
    pub(super) end: i64,
    /// The decoded sound, unless it is muted.
    sound: Option<ScratchFile>,
    level: Level,
}

impl Part {
    /// Returns the frames in `span`, which may reach beyond the end of the file.
    ///
    /// # Errors
    /// [`TranscodeError::Unsupported`] if there are none.
    pub(super) fn timeline(&self, span: &Range<i64>) -> Result<Timeline, TranscodeError> {
        let span = span.start..span.end.min(self.end);
        let reason =
            "the chosen part of the video has no frames: upload it again, and choose another part"
                .to_owned();
        Timeline::new(&self.packets.frames, span, RateLimit::FULL)
            .ok_or(TranscodeError::Unsupported { reason })
    }

    /// Removes and returns the sound in `span`, unless it is muted or has no samples there.
    pub(super) fn take_sound(&mut self, span: &Range<i64>) -> Option<Sound> {
        let span = in_window(&self.source, &(span.start..span.end.min(self.end)));
        let file = self.sound.take()?;
        let tracks = audible_tracks(&self.packets, &span);
        (!tracks.is_empty()).then_some(Sound {
            file,
            tracks,
            span,
            delay: 0,
            loudness: self.packets.loudness,
            level: self.level,
        })
    }
}

impl Transcoder {
    /// Examines `input`, and decodes its sound in `span` to a file beside `output`, unless `level` mutes it.
    pub(super) async fn read_part(
        &self,
        input: &Path,
        span: &Range<i64>,
        extent: Extent,
        level: Level,
        output: &Path,
    ) -> Result<Part, TranscodeError> {
        let copy = sound::decodable_copy(input, output).await?;
        let mut source = self.open(copy.as_ref().map_or(input, |it| &it.0)).await?;
        // The margins let the decoder settle. Whole seconds are a whole number of samples.
        let window = (span.start / SECOND - 1).max(0) * SECOND..span.end + SECOND;
        source.window = (extent == Extent::Span).then_some(window);
        let span = in_window(&source, span);
        // ffmpeg makes mono 3 dB quieter when it converts it to stereo, and players do not.
        let is_mono =
            level == Level::Unchanged && source.audio.iter().all(|it| it.1.contains(", mono,"));
        let layout = if is_mono { "mono" } else { "stereo" };
        let sound = (level != Level::MUTED).then(|| ScratchFile::beside(output, "mka"));
        let extraction = sound.as_ref().map(|it| (&span, layout, it.0.as_path()));
        let packets = self.packets(&source, extraction).await?;
        Ok(Part {
            end: source.end(&packets)?,
            source,
            copy,
            packets,
            sound,
            level,
        })
    }
}

/// Converts milliseconds to microseconds, up to [`TIME_MAX`].
pub(super) fn micros(ms: u64) -> i64 {
    i64::try_from(ms.saturating_mul(1_000)).map_or(TIME_MAX, |it| it.min(TIME_MAX))
}

/// Returns `span` in the times of the packets and the decoded sound of `source`.
fn in_window(source: &Source, span: &Range<i64>) -> Range<i64> {
    let origin = source.window.as_ref().map_or(0, |it| it.start);
    span.start - origin..span.end - origin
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
