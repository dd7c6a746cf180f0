//! Reads WebVTT, SRT, SBV and ASS files. The format follows from the content, never from a name or a media type.
use api_common::http::error::{ApiError, Code};
use api_common::text;
use index::telemetry;
use model::video::details::{Cue, Cues};
use model::video::media::Trim;

use super::blocks::{Block, blocks};
use super::{TRACK_BYTES_MAX, cut, size, sorted};

/// YouTube's automatic captions repeat each line in a cue of this length, which would flicker.
const TRANSITION_MS: u64 = 10;

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark. The result has at least one cue.
///
/// # Errors
/// Names the first line that is wrong. A browser would skip such a cue, and its author would not notice.
/// Also rejects a camera's telemetry.
pub fn parse(file: &[u8]) -> Result<Cues, ApiError> {
    let file = text::decode(without_padding(file))
        .map_err(|error| ApiError::invalid(Code::CaptionsInvalid, "body", error.to_string()))?;
    let blocks = blocks(&file);
    if telemetry::is_log(&valid(&blocks)) {
        return Err(invalid(
            1,
            "this is a camera's telemetry, which can reveal where and when you filmed: send captions without it",
        ));
    }
    let mut cues = Vec::new();
    let mut bytes = 0;
    for (line, cue) in blocks {
        let cue = cue.map_err(|reason| invalid(line, reason))?;
        if !cue.text.is_empty() && !cues.last_mut().is_some_and(|last| absorb(last, &cue)) {
            bytes += size(&cue);
            cues.push(cue);
        }
        if bytes > TRACK_BYTES_MAX {
            return Err(invalid(
                line,
                "the captions exceed 64 KiB of text here: shorten them",
            ));
        }
    }
    if cues.is_empty() {
        return Err(invalid(
            1,
            "the file has no captions: send WebVTT, SRT, SBV or ASS with at least one cue",
        ));
    }
    Ok(sorted(cues))
}

/// Returns the valid cues in the part `trim` of a subtitle track; none if the track may be a camera's telemetry.
pub fn embedded(srt: &[u8], trim: Trim) -> Cues {
    let mut cues = valid(&blocks(&String::from_utf8_lossy(srt)));
    cues.dedup_by(|next, last| absorb(last, next));
    match telemetry::may_be_log(&cues) {
        true => Cues::default(),
        false => cut(cues.into_iter(), trim),
    }
}

/// Some programs end a file with NUL bytes.
fn without_padding(file: &[u8]) -> &[u8] {
    let (text, rest) = file.split_at(memchr::memchr(0, file).unwrap_or(file.len()));
    if rest.iter().all(|it| *it == 0) {
        text
    } else {
        file
    }
}

fn valid(blocks: &[Block]) -> Vec<Cue> {
    let cues = blocks.iter().flat_map(|(_, cue)| cue);
    cues.filter(|it| !it.text.is_empty()).cloned().collect()
}

/// Extends `last` and returns true if `next` only repeats it: as a transition, or as another layer of styled text.
fn absorb(last: &mut Cue, next: &Cue) -> bool {
    let is_transition = next.start_ms == last.end_ms
        && next.end_ms - next.start_ms <= TRANSITION_MS
        && last.text.lines().last() == Some(next.text.as_str());
    if is_transition {
        last.end_ms = next.end_ms;
    }
    is_transition || *last == *next
}

fn invalid(line: usize, reason: &str) -> ApiError {
    ApiError::invalid(
        Code::CaptionsInvalid,
        "body",
        format!("line {line}: {reason}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::captions::blocks::{CUE_BYTES_MAX, CUE_TOO_LONG};
    use crate::captions::write;

    fn shown(cues: &Cues) -> String {
        let cues = cues
            .0
            .iter()
            .map(|it| format!("{}-{} {}", it.start_ms, it.end_ms, it.text));
        Vec::from_iter(cues).join("|")
    }

    #[test]
    fn files_are_read_as_players_read_them_and_survive_a_round_trip() {
        for (file, expected) in [
            (
                "1\n00:00:01,000 --> 00:00:02,500\nI <3 this song\n",
                "1000-2500 I <3 this song",
            ),
            (
                "WEBVTT\n\n00:01.000 --> 00:02.500\nI <3 this <b>song\n",
                "1000-2500 I <3 this song",
            ),
            (
                "WEBVTT\n\n00:01.000 --> 00:02.500\n10:30 -> 11:00\n",
                "1000-2500 10:30 -> 11:00",
            ),
            (
                "0\r0:0:1.5 --> 0:00:02 X1:4 Y1:9\r{\\an8}<i>a</i> --> b\rR&D\r\r00:03,000 --> 00:04,000\r7",
                "1500-2000 a --> b\nR&D|3000-4000 7",
            ),
            (
                "\u{feff}1\r\n00:00:05,000 --> 00:00:06,000\r\nlate\r\n\r\n2\r\n00:00:01,000 --> 00:00:09,000\r\n<font size=\"20\">早</font>\r\n",
                "1000-9000 早|5000-6000 late",
            ),
            (
                "WEBVTT FILE\nKind: captions\n\nSTYLE\n::cue { color: red }\n\nid\n00:00.000-->00:01.000 line:0\n\
                 <v Ann>a<00:00.500><c.x> &amp; b</c>\n \n&lt;script&gt;\n\nNOTE c\n\n00:01.000 --> 00:02.000\n",
                "0-1000 a & b\n<script>",
            ),
        ] {
            let cues = parse(file.as_bytes()).unwrap();
            assert_eq!(shown(&cues), expected);
            assert_eq!(parse(write(&cues).as_bytes()).unwrap(), cues);
            let utf16 = "\u{feff}".encode_utf16().chain(file.encode_utf16());
            assert_eq!(
                parse(&Vec::from_iter(utf16.flat_map(u16::to_le_bytes))).unwrap(),
                cues
            );
        }
    }

    #[test]
    fn the_files_of_common_tools_show_what_they_mean() {
        for sample in include_str!("samples.txt").split("==== ").skip(1) {
            let (tool, rest) = sample.split_once('\n').unwrap();
            let (file, expected) = rest.split_once("----\n").unwrap();
            let cues = parse(file.as_bytes()).unwrap();
            assert_eq!(shown(&cues), expected.trim_end(), "{tool}");
            assert_eq!(parse(write(&cues).as_bytes()).unwrap(), cues, "{tool}");
        }
    }

    #[test]
    fn an_error_names_its_line() {
        let good = "1\n00:00:01,000 --> 00:00:02,000\na\n\n2\n";
        let long = format!("00:00:03,000 --> 00:00:04,000\n{}\n", "a".repeat(500));
        for (file, expected) in [
            (
                format!("{good}00:00:03,000 -> 00:00:04,000\nb"),
                "line 6: the times",
            ),
            (
                format!("{good}00:00:03,000 00:00:04,000\nb"),
                "line 6: the times",
            ),
            (
                format!("{good}00:00:03,000 --> 00:00:61,000\nb"),
                "line 6: the times",
            ),
            (
                format!("{good}00:00:03,000 --> 00:00:02,000\nb"),
                "line 6: the cue ends",
            ),
            (
                format!("{good}00.00.03,000 --> 00.00.04,000\nb"),
                "line 6: the times",
            ),
            (
                "WEBVTT\n\nid\n00:01.000 00:02.000\na".to_owned(),
                "line 4: the times",
            ),
            (format!("{good}{long}a"), "line 6: the cue is longer"),
            (
                (long.clone() + &long.replace('a', "b")).repeat(100),
                "line 259: the captions exceed",
            ),
            (
                long.replace("aaaaaaaaaaaaaaaaaaaa", "HOME(8.541,47.376)")
                    .repeat(200),
                "line 1: this is a camera's",
            ),
            (
                "WEBVTT\n\n9999999999999999:00:00.000 --> 00:01.000\na".to_owned(),
                "line 3: the times",
            ),
            (
                "[Events]\nDialogue: 0,0:00:01.00,0:00:02.00,Default,,0,0,0,,a".to_owned(),
                "line 1: the file has no",
            ),
            ("WEBVTT\n".to_owned(), "line 1: the file has no"),
        ] {
            let message = parse(file.as_bytes()).unwrap_err().message;
            assert!(message.starts_with(expected), "{file:.99}: {message}");
        }
        let latin1 = parse(b"1\n00:00:01,000 --> 00:00:02,000\ncr\xe8me").unwrap_err();
        assert!(latin1.message.starts_with("line 3: the text is not UTF-8"));
        let unmarked = Vec::from_iter(SRT.encode_utf16().flat_map(u16::to_le_bytes));
        let message = parse(&unmarked).unwrap_err().message;
        assert!(message.starts_with("line 1: the file has NUL"), "{message}");
    }

    const SRT: &str =
        "1\n00:00:01,000 --> 00:00:02,000\nCafé\ncrème\n\n2\n00:00:03,000 --> 00:00:04,000\n42\n";
    const VTT: &str = "WEBVTT\n\n00:01.000 --> 00:02.000\nCafé\ncrème\n\nNOTE ask\nlegal\n\nid\n00:03.000 --> 00:04.000\n42\n";
    const ASS: &str = "[Script Info]\n[Events]\nDialogue: 0,0:00:01.00,0:00:02.00,,,0,0,0,,Café\\Ncrème\n\
        Dialogue: 0,0:00:03.00,0:00:04.00,,,0,0,0,,42\n";

    #[test]
    fn a_file_as_people_save_it_has_the_cues_of_the_clean_one() {
        for (clean, from, to) in [
            (VTT, "\n\n", "\n \n"),
            (VTT, "\n\nNOTE", "\n\t\nNOTE"),
            (VTT, "\n\nNOTE ask\nlegal\n\n", "\n\u{a0}\n"),
            (VTT, "\n", " \r\n"),
            (VTT, "000\nCafé", "000\n\nCafé"),
            (VTT, "000\nCafé", "000 foo:bar line:0 -x-a:1\nCafé"),
            (SRT, "é\n", "é\n\n"),
            (SRT, "é\n", "é\n \n\n"),
            (SRT, "\n", "\n\n"),
            (SRT, "42\n", "42\n\0\0"),
            (SRT, "\n\n", "\n \n\n"),
            (SRT, "\n\n", "\n"),
            (SRT, "\n00", "\n\n00"),
            (SRT, "\n2\n", "\n2.\n"),
            (SRT, "\n2\n", "\n２\n"),
            (SRT, "é\n", "é\u{b}"),
            (SRT, "é\n", "é\u{2028}"),
            (SRT, "42\n", "42\n\n\u{1a}"),
            (ASS, "\nDialogue", "\n  dialogue"),
            (ASS, ",42", ",{\\p1}m 0 0 l 9 9{\\p0}42"),
        ] {
            let file = clean.replace(from, to);
            let cues = parse(file.as_bytes()).map(|it| shown(&it));
            let expected = "1000-2000 Café\ncrème|3000-4000 42";
            assert_eq!(cues.as_deref(), Ok(expected), "{file:?}");
        }
        let unnumbered = "00:01,000 --> 00:02,000\n42\n00:03,000 --> 00:04,000\nb";
        let cues = parse(unnumbered.as_bytes()).unwrap();
        assert_eq!(shown(&cues), "1000-2000 42|3000-4000 b");
        let paragraphs = parse(b"0:00:01.000,0:00:02.000\na\n\n42\n\nb").unwrap();
        assert_eq!(shown(&paragraphs), "1000-2000 a\n42\nb");
    }

    #[test]
    fn text_is_never_appended_or_dropped_silently() {
        let times = "00:00:03,000 --> 00:00:04,000\n";
        let many_lines = "\n".repeat(100_000);
        for (clean, from, to, expected) in [
            (SRT, "1\n0", "{\\rtf1\\ansi\n1\\\n0", "1: the file is rich"),
            (SRT, "\n42", " 42", "7: text follows"),
            (SRT, "\n42", " Ann: 42", "7: text follows"),
            (SRT, "\n42", "Hello", "7: the times"),
            (SRT, "03,000", "03,000 Hello", "7: the times"),
            (SRT, "\n2\n", "\n2 ", "6: the times"),
            (
                SRT,
                "\n\n2\n00:00:03,000 -->",
                "\n00：00：03，000 →",
                "5: the times",
            ),
            (SRT, times, "", "6: this text"),
            (SRT, "\n\n", "\n\nNOTE ask legal\n\n", "6: this text"),
            (SRT, "2\n00:00:03,000 --> ", "", "6: this text"),
            (SRT, "42\n", "42\n \nNOTE ask legal", "10: this text"),
            (SRT, "00:00:01,000 --> 00:00:02,000\n", "", "1: this text"),
            (SRT, "\n\n", &many_lines, "100001: the file has more"),
            (VTT, "é\n", "é\n\n", "6: this text"),
            (VTT, "NOTE", "Note", "7: this text"),
            (VTT, "\n42", " 42", "11: text follows"),
            (VTT, "\n42", " Ann: 42", "11: text follows"),
            (VTT, "WEBVTT\n\n", "", "5: this text"),
            (ASS, "\\N", "\n", "4: this text"),
            (
                ASS,
                "s]\n",
                "s]\nFormat: Start, End, Text\n",
                "3: the events",
            ),
        ] {
            let file = clean.replace(from, to);
            let message = parse(file.as_bytes()).unwrap_err().message;
            let expected = format!("line {expected}");
            assert!(message.starts_with(&expected), "{file:.99}: {message}");
        }
    }

    #[test]
    fn a_long_cue_is_rejected_on_a_small_stack() {
        let check = || {
            for characters in [CUE_BYTES_MAX / 3, 100_000] {
                let text = "好".repeat(characters);
                for file in [
                    format!("1\n00:00:01,000 --> 00:00:02,000\n{text}"),
                    format!("WEBVTT\n00:01.000 --> 00:02.000\n{text}"),
                    format!("[Script Info]\nDialogue: 0,0:00:01.00,0:00:02.00,,,0,0,0,,{text}"),
                ] {
                    let message = parse(file.as_bytes()).unwrap_err().message;
                    assert_eq!(message, format!("line 2: {CUE_TOO_LONG}"));
                    assert_eq!(embedded(file.as_bytes(), Trim::default()), Cues::default());
                }
            }
        };
        let thread = std::thread::Builder::new().stack_size(256 << 10);
        thread.spawn(check).unwrap().join().unwrap();
    }

    #[test]
    fn a_subtitle_track_follows_the_trim_and_reveals_no_position() {
        let srt = "00:01,000 --> 00:02,000\ncut\n00:02,000 --> 00:04,000\npi is 3.14159\n00:05,000 --> 00:09,000\nb\n\
            00:09,000 --> 00:10,000\ncut";
        let trim = Trim {
            start_ms: 3_000,
            end_ms: Some(6_000),
        };
        assert_eq!(
            shown(&embedded(srt.as_bytes(), trim)),
            "0-1000 pi is 3.14159|2000-3000 b"
        );
        let paragraphs = embedded(b"00:01,000 --> 00:02,000\na\n\nb", Trim::default());
        assert_eq!(shown(&paragraphs), "1000-2000 a\nb");
        let drone = format!("{srt}\nF/2.8, ISO 100, GPS (8.5417, 47.3769, 18)");
        assert_eq!(embedded(drone.as_bytes(), trim), Cues::default());
    }
}
