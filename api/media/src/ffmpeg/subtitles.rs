//! Reads the subtitle tracks of an upload.
use std::path::Path;

use super::error::TranscodeError;
use super::probe::invocation;
use super::transcoder::{OutputAccess, Transcoder, input_args};
use crate::container::Container;

/// The decoders of subtitles that are text. No other decoder is opened.
const DECODERS: &str = "mov_text,subrip,srt,ass,ssa,webvtt";
const FILE_BYTES_MAX: u64 = 1 << 20;

/// One subtitle track.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subtitles {
    /// As the file names it, usually in ISO 639-2; may be empty.
    pub language: String,
    /// The cues as an SRT file of at most 1 MiB.
    pub srt: Vec<u8>,
}

impl Transcoder {
    /// Returns the first `count` text tracks of `input`, except forced ones, which translate only some parts. A track
    /// that is damaged or too large is left out, so the only error is [`TranscodeError::Retry`].
    ///
    /// Both paths must be absolute. Dropping the future kills ffmpeg.
    pub async fn subtitles(
        &self,
        (input, kind): (&Path, Container),
        count: usize,
        scratch: &Path,
    ) -> Result<Vec<Subtitles>, TranscodeError> {
        let source = input_args(kind, &format!("-codec_whitelist {DECODERS}"));
        let mut streams = Vec::new();
        let mut tracks = Vec::new();
        // Without an output, ffmpeg describes the input and fails.
        let listing = invocation(&source, OutputAccess::None);
        let mut has_sound = false;
        let on_line = |line: &str| {
            has_sound |= line.contains(": Audio: ");
            streams.extend(stream(line).filter(|_| streams.len() < count));
        };
        if let Err(error @ TranscodeError::Retry { .. }) =
            self.run_job(&listing, [input; 2], on_line).await
        {
            return Err(error);
        }
        // Without a decoder, ffmpeg does not know where reordered frames start in Matroska. It would count from the
        // first cue.
        let is_start_unknown = kind == Container::MATROSKA && !has_sound;
        let times = if is_start_unknown { "-copyts" } else { "" };
        for (index, language) in streams {
            let args = format!("{source} {times} -map 0:{index} -f srt pipe:1");
            let mut extraction = invocation(&args, OutputAccess::Stdout);
            extraction.limits.file_bytes = FILE_BYTES_MAX;
            match self.run_job(&extraction, [input, scratch], |_| ()).await {
                Err(TranscodeError::Unsupported { .. }) => continue,
                extracted => extracted?,
            }
            let srt = tokio::fs::read(scratch).await;
            let srt = srt.map_err(TranscodeError::retry)?;
            tracks.push(Subtitles { language, srt });
        }
        Ok(tracks)
    }
}

/// Returns the index and the language in a line such as `Stream #0:2[0x3](eng): Subtitle: mov_text (tx3g)`.
fn stream(line: &str) -> Option<(u32, String)> {
    let line = line.trim_start().strip_prefix("Stream #0:")?;
    let (name, description) = line.split_once(": Subtitle: ")?;
    let codec = description.split([' ', ',']).next()?;
    let index = name.split(['[', '(']).next()?.parse().ok()?;
    let language = name.split(['(', ')']).nth(1).unwrap_or_default();
    let is_wanted = DECODERS.split(',').any(|it| it == codec) && !description.contains("(forced)");
    is_wanted.then(|| (index, language.to_owned()))
}
