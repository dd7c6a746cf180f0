//! The sound of a rendition: its timing and its loudness.
//!
//! The tracks are first decoded to a file in one fixed format. Otherwise a change of the format midway, such as from
//! stereo to 5.1, would restart the filter that pads the beginning.

use std::ops::Range;
use std::path::Path;

use super::error::TranscodeError;
use super::jitter::{DRIFT_MAX, JITTER_MAX, OFFSET_ERROR_MAX, PRINTER, Stretch, Timing};
use super::timeline::SECOND;
use super::transcoder::{OUTPUT, ScratchFile, in_background};

/// The filter whose summary [`Loudness`] reads.
pub(super) const METER: &str = "ebur128=framelog=verbose";

/// Integrated loudness in LUFS: that of the loudest track, or part of a track with one format.
#[derive(Clone, Copy, Debug)]
pub(super) struct Loudness(f64);

impl Loudness {
    pub(super) const SILENT: Self = Self(-70.0);

    pub(super) fn read_line(&mut self, line: &str) {
        let number = line
            .trim()
            .strip_prefix("I:")
            .and_then(|it| it.strip_suffix("LUFS"));
        // A filter that got no samples reports 0.
        if let Some(lufs) = number
            .and_then(|it| it.trim().parse::<f64>().ok())
            .filter(|it| *it != 0.0)
        {
            self.0 = self.0.max(lufs);
        }
    }

    /// Returns whether this is more than the noise of a quiet room.
    pub(super) fn is_audible(self) -> bool {
        self.0 >= -50.0
    }

    /// Returns the gain towards -16 LUFS. Quiet recordings get at most 10 dB, and near silence gets none, because
    /// more would only amplify noise. ffmpeg's `loudnorm` does that, and fails on silence.
    pub(super) fn gain_db(self) -> f64 {
        match self.is_audible() {
            true => (-16.0 - self.0).clamp(-30.0, 10.0),
            false => 0.0,
        }
    }

    /// Returns whether `output`, which is this sound with a gain, has lost it.
    pub(super) fn is_missing_in(self, output: Self, gain_db: f64) -> bool {
        output.0 < self.0 + gain_db - 20.0
    }
}

/// Returns a corrected copy of `input` beside `output`, if ffmpeg might misread its sound.
pub(super) async fn decodable_copy(
    input: &Path,
    output: &Path,
) -> Result<Option<ScratchFile>, TranscodeError> {
    let input = input.to_owned();
    let copy = ScratchFile::beside(output, "source");
    in_background(move || Ok(crate::mp4::restate_pcm(&input, &copy.0)?.then_some(copy))).await
}

/// Returns the output options that write the part `span_us` of the audio streams with their times, and measure it.
/// Each stream has a timing, and is silent while its expression is not zero.
pub(super) fn extraction_args<'a>(
    span_us: &Range<i64>,
    layout: &str,
    streams: impl Iterator<Item = (&'a Timing, String)>,
) -> String {
    let Range { start, end } = span_us;
    let filters = streams.enumerate().map(|(stream, (timing, muted))| {
        format!(
            "-filter:a:{stream} asettb=AVTB,{PRINTER}{stream},volume=0:enable='{muted}',{},\
             aformat=channel_layouts={layout},atrim=start={start}us:end={end}us,{METER} ",
            placement_filters(timing)
        )
    });
    let filters: String = filters.collect();
    format!(
        "{filters} -c:a flac -sample_fmt s16 -compression_level 0 -frame_size 480 \
         -max_muxing_queue_size 65536 -f matroska -y {OUTPUT}"
    )
}

/// Returns the filters that fill the gaps of a stream with silence, drop its overlaps, and resample its drift.
fn placement_filters(timing: &Timing) -> String {
    match timing {
        Timing::Exact => resampler(OFFSET_ERROR_MAX),
        Timing::Approximate => resampler(JITTER_MAX),
        Timing::Smoothed(stretches) => format!(
            "asetpts='(N/SR+{}/{SECOND})/TB',{}{}",
            offset_expression(stretches),
            resampler(OFFSET_ERROR_MAX),
            drift_options(stretches)
        ),
    }
}

/// Returns the filter that keeps samples within `error_max_us` of their timestamps.
pub(super) fn resampler(error_max_us: i64) -> String {
    format!("aresample=48000:async=1:min_hard_comp={error_max_us}/{SECOND}")
}

/// Returns the options with which a [`resampler`] follows the drift of `stretches` by changing its rate.
fn drift_options(stretches: &[Stretch]) -> String {
    // By default, errors below 1 ms are ignored, so the rate would alternate. `res` resamples from the first sample.
    match stretches.iter().any(|it| it.drift_ps != 0) {
        true => format!(":flags=res:min_comp=1e-6:max_soft_comp={DRIFT_MAX}/{SECOND}"),
        false => String::new(),
    }
}

/// Returns an expression for the offset of sample `N`. It is a binary search, because ffmpeg limits the depth.
fn offset_expression(stretches: &[Stretch]) -> String {
    match stretches.split_at(stretches.len() / 2) {
        (_, []) => "0".to_owned(),
        ([], [only, ..]) => {
            let change = i128::from(only.first_sample) * i128::from(only.drift_ps) / 1_000_000;
            let origin = i128::from(only.offset) - change;
            format!("({origin}+N*{}e-6)", only.drift_ps)
        }
        (earlier, later) => format!(
            "if(lt(N,{}),{},{})",
            later[0].first_sample,
            offset_expression(earlier),
            offset_expression(later)
        ),
    }
}
