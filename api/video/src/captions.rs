//! Captions and languages: reads caption files, writes WebVTT, and assembles cues from recognized speech.
//!
//! A cue keeps only its times and its plain text. Styles and positions are dropped, because the app must place captions
//! clear of its own controls.
mod blocks;
mod markup;
mod read;
pub(crate) mod speech;
mod times;

use api_common::http::error::{ApiError, Code};
use model::engine::view::View;
use model::error::Fault;
use model::id::VideoId;
use model::video::details::{self, Cue, Cues};
use model::video::media::Trim;

pub use self::read::{embedded, parse};

/// The size limit of an uploaded file, with its markup.
pub const FILE_BYTES_MAX: usize = 1 << 20;
/// The size limit of the captions in one language, as [`size`] counts it. Every node stores them.
const TRACK_BYTES_MAX: usize = 64 << 10;
const CUE_CHARACTERS_MAX: usize = 500;

/// Codes of ISO 639-2, which video files use, and of Whisper, each with the code that BCP 47 requires instead.
const ALIASES: &str = "ara ar ben bn bul bg cat ca ces cs chi zh cmn zh cze cs dan da deu de dut nl ell el eng en fas fa \
    fin fi fra fr fre fr ger de gre el heb he hin hi hrv hr hun hu ind id ita it jpn ja jw jv kor ko may ms msa ms nld nl \
    nob nb nor no per fa pol pl por pt ron ro rum ro rus ru slk sk slo sk spa es srp sr swa sw swe sv tam ta tel te tha th \
    tur tr ukr uk urd ur vie vi zho zh";

/// Returns a BCP 47 tag with a language, and optionally a script and a region, in its canonical form.
pub fn language(text: &str) -> Result<String, ApiError> {
    let lower = text.to_ascii_lowercase();
    let mut parts = lower.split(['-', '_']).peekable();
    let is_letters =
        |it: &str, count| it.len() == count && it.bytes().all(|it| it.is_ascii_lowercase());
    let is_area = |it: &str| it.len() == 3 && it.bytes().all(|it| it.is_ascii_digit());
    let primary = parts.next_if(|it| is_letters(it, 2) || is_letters(it, 3));
    let script = parts.next_if(|it| is_letters(it, 4));
    let region = parts.next_if(|it| is_letters(it, 2) || is_area(it));
    let (Some(primary), None) = (primary, parts.next()) else {
        let message = "language must be a BCP 47 tag such as en, pt-BR or zh-Hant";
        return Err(ApiError::invalid(Code::ValueUnknown, "language", message));
    };
    let aliases = Vec::from_iter(ALIASES.split(' '));
    let alias = aliases.chunks(2).find(|it| it[0] == primary);
    let mut tag = alias.map_or(primary, |it| it[1]).to_owned();
    tag.extend(script.map(|it| format!("-{}{}", it[..1].to_ascii_uppercase(), &it[1..])));
    tag.extend(region.map(|it| format!("-{}", it.to_ascii_uppercase())));
    Ok(tag)
}

/// Returns the tag of a stored track, and the WebVTT file for its viewers. That has no cues if the track is telemetry.
/// The caller applies the visibility rule.
pub fn published(
    view: &impl View,
    video: VideoId,
    language: &str,
) -> Result<Option<(u64, String)>, Fault> {
    let mut cues = details::cues(view, video, language)?;
    let tag = (!cues.0.is_empty()).then(|| cues.tag());
    if index::telemetry::is_log(&cues.0) {
        cues.0.clear();
    }
    Ok(tag.map(|tag| (tag, write(&cues))))
}

/// Returns a WebVTT file.
pub fn write(cues: &Cues) -> String {
    let time = |ms: u64| {
        let hours = ms / 3_600_000;
        let minutes = ms / 60_000 % 60;
        let seconds = ms / 1_000 % 60;
        format!("{hours:02}:{minutes:02}:{seconds:02}.{:03}", ms % 1_000)
    };
    let block = |cue: &Cue| {
        let text = cue
            .text
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        format!(
            "\n{} --> {}\n{text}\n",
            time(cue.start_ms),
            time(cue.end_ms)
        )
    };
    cues.0
        .iter()
        .map(block)
        .fold("WEBVTT\n".to_owned(), |file, it| file + &it)
}

/// Returns the cues in the part `trim` of a video, timed from the start of that part, as far as they fit into a track.
fn cut(cues: impl Iterator<Item = Cue>, trim: Trim) -> Cues {
    let shift = |ms: u64| {
        ms.min(trim.end_ms.unwrap_or(u64::MAX))
            .saturating_sub(trim.start_ms)
    };
    let shifted = cues.map(|cue| Cue {
        start_ms: shift(cue.start_ms),
        end_ms: shift(cue.end_ms),
        ..cue
    });
    let mut bytes = 0;
    let kept = shifted
        .filter(|it| it.start_ms < it.end_ms)
        .take_while(|it| {
            bytes += size(it);
            bytes <= TRACK_BYTES_MAX
        });
    sorted(kept.collect())
}

/// Sorts as browsers do.
fn sorted(mut cues: Vec<Cue>) -> Cues {
    cues.sort_by_key(|it| (it.start_ms, std::cmp::Reverse(it.end_ms)));
    Cues(cues)
}

/// Returns about the number of bytes that a cue takes in the state.
fn size(cue: &Cue) -> usize {
    cue.text.len() + 8
}

/// Removes control characters, empty lines, and spaces at the ends of lines.
fn plain(text: &str) -> String {
    let clean = |line: &str| {
        line.replace('\t', " ")
            .replace(char::is_control, "")
            .trim_matches(|it: char| it.is_whitespace() || it == '\u{200b}')
            .to_owned()
    };
    let lines = text.split(['\n', '\r']).map(clean);
    Vec::from_iter(lines.filter(|it| !it.is_empty())).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn languages_have_one_spelling() {
        for (sent, stored) in [
            ("EN", "en"),
            ("pt_br", "pt-BR"),
            ("chi-hant-tw", "zh-Hant-TW"),
            ("es-419", "es-419"),
            ("yue", "yue"),
        ] {
            assert_eq!(language(sent).as_deref(), Ok(stored));
        }
        for wrong in [
            "", "e", "english", "en-", "en-US-x", "-l", "../x", "中文", "en.vtt",
        ] {
            assert!(language(wrong).is_err(), "{wrong}");
        }
    }
}
