//! Reads WebVTT, SRT, SBV and ASS files. The format follows from the content, never from a name or a media type.
//!
//! The blocks and times are read here: the parsers of `fasrt` skip a malformed cue without saying where, and reject
//! many files that players accept.
use api_common::http::error::{ApiError, Code};
use api_common::text;
use index::telemetry;
use model::video::details::{Cue, Cues};
use model::video::media::Trim;

use super::{CUE_CHARACTERS_MAX, TRACK_BYTES_MAX, cut, markup, plain, size, sorted};

/// YouTube's automatic captions repeat each line in a cue of this length, which would flicker.
const TRANSITION_MS: u64 = 10;

/// The size limit of a cue with its markup. Karaoke gives each character a time and a style.
const CUE_BYTES_MAX: usize = 32 << 10;

const CUE_TOO_LONG: &str = "the cue is longer than 500 characters: split it";

/// The number of the line that has a cue's times, and the cue or what is wrong with it.
type Block = (usize, Result<Cue, &'static str>);

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark. The result has at least one cue.
///
/// # Errors
/// Names the first line that is wrong. A browser would skip such a cue, and its author would not notice.
/// Also rejects a camera's telemetry.
pub fn parse(file: &[u8]) -> Result<Cues, ApiError> {
    let file = text::decode(file)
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

fn blocks(file: &str) -> Vec<Block> {
    let file = file
        .replace('\u{feff}', "")
        .replace("\r\r\n", "\n")
        .replace("\r\n", "\n");
    let lines = Vec::from_iter(file.split(['\n', '\r']));
    let first = lines
        .iter()
        .map(|it| it.trim())
        .find(|it| !it.is_empty())
        .unwrap_or_default();
    if first == "[Script Info]" {
        return (1..)
            .zip(lines)
            .filter_map(|(number, it)| Some((number, dialogue(it)?)))
            .collect();
    }
    // SBV is SRT without numbers, and with a comma for the arrow.
    let from_sbv = |line: &str| {
        let is_timing = line.matches(':').count() == 4
            && line.trim().chars().all(|it| "0123456789:.,".contains(it));
        is_timing.then(|| line.replacen(',', " --> ", 1))
    };
    if from_sbv(first).is_some() {
        let lines = Vec::from_iter(
            lines
                .into_iter()
                .map(|it| from_sbv(it).unwrap_or_else(|| it.to_owned())),
        );
        return timed_blocks(&Vec::from_iter(lines.iter().map(String::as_str)), false);
    }
    timed_blocks(&lines, first.starts_with("WEBVTT"))
}

/// Reads a line of ASS or SSA, if it is a cue.
fn dialogue(line: &str) -> Option<Result<Cue, &'static str>> {
    let fields = Vec::from_iter(line.strip_prefix("Dialogue:")?.splitn(10, ','));
    Some(match fields[..] {
        [_, start, end, _, _, _, _, _, _, text] => {
            cue(times((start, end), false), text, markup::ass)
        }
        _ => Err("the dialogue does not have ten fields: save the file as SRT"),
    })
}

/// Reads WebVTT or SRT.
fn timed_blocks(lines: &[&str], is_vtt: bool) -> Vec<Block> {
    let is_numbered = |at: usize| !is_vtt && at > 0 && lines[at - 1].trim().parse::<u32>().is_ok();
    let begins_block = |at: usize| at == 0 || lines[at - 1].trim().is_empty();
    let is_identifier = |at: usize| {
        is_vtt && begins_block(at) && !lines[at].contains("-->") && !lines[at].starts_with("NOTE")
    };
    let is_timing = |&at: &usize| {
        let line = lines[at].trim_start().trim_start_matches('-');
        let numbers = Vec::from_iter(line.split(|it| !matches!(it, '0'..='9' | ':')));
        let is_clock = |it: &str| it.trim_matches(':').contains(':');
        if lines[at].contains("-->") {
            return is_vtt || is_clock(numbers[0]) || is_numbered(at) && !numbers[0].is_empty();
        }
        // Where a cue begins, mistyped times count too, so that they are reported.
        let resembles_times = line.contains("->")
            || is_numbered(at) && numbers[0].matches(':').count() > 1
            || is_vtt && numbers[1..].iter().any(|it| is_clock(it));
        is_clock(numbers[0])
            && resembles_times
            && (begins_block(at) || is_numbered(at) || is_identifier(at - 1))
    };
    let starts = Vec::from_iter((0..lines.len()).filter(is_timing));
    let is_unpadded = is_unpadded(starts.iter().map(|it| lines[*it]), is_vtt);
    let ends = starts
        .iter()
        .skip(1)
        .map(|&next| next - usize::from(is_numbered(next)));
    let block = |(&start, end): (&usize, usize)| {
        let body = &lines[start + 1..end.max(start + 1)];
        let (body, markup): (_, fn(&str) -> String) = match is_vtt {
            true => {
                let before_gap = body.split(|it| it.is_empty()).next();
                (before_gap.unwrap_or_default(), markup::vtt)
            }
            // SRT has no other blocks, so text after an empty line still belongs to the cue.
            false => (body, markup::srt),
        };
        let times = lines[start]
            .split_once("-->")
            .and_then(|it| times(it, is_unpadded));
        (start + 1, cue(times, &body.join("\n"), markup))
    };
    starts
        .iter()
        .zip(ends.chain([lines.len()]))
        .map(block)
        .collect()
}

/// Reads a cue whose `text` has the markup that `strip` removes.
fn cue(
    times: Option<[u64; 2]>,
    text: &str,
    strip: fn(&str) -> String,
) -> Result<Cue, &'static str> {
    let [start_ms, end_ms] = times.ok_or(
        "the times are not valid: write them like 00:00:01.500 --> 00:00:04.000, and use --> nowhere else",
    )?;
    if text.len() > CUE_BYTES_MAX {
        return Err(CUE_TOO_LONG);
    }
    let text = plain(&strip(text));
    if end_ms < start_ms {
        return Err("the cue ends before it starts: correct its times");
    } else if text.chars().count() > CUE_CHARACTERS_MAX {
        return Err(CUE_TOO_LONG);
    }
    Ok(Cue {
        start_ms,
        end_ms,
        text,
    })
}

/// Returns whether a file's times have no leading zeros, as in Microsoft Teams. `0:0:53.60` then has 60 milliseconds.
fn is_unpadded<'a>(timings: impl Iterator<Item = &'a str>, is_vtt: bool) -> bool {
    let times = Vec::from_iter(
        timings
            .flat_map(|it| it.split("-->"))
            .filter_map(split_time),
    );
    let is_padded = |number: &str| number.len() > 1 && number.starts_with('0');
    let is_plain = |(clock, fraction): &(&str, &str)| {
        clock.matches(':').count() == 2 && !clock.split(':').any(is_padded) && !is_padded(fraction)
    };
    times.iter().all(is_plain) && (is_vtt || times.iter().any(|it| it.1.len() == 3))
}

/// Splits a time before its fraction, and drops the settings or coordinates after it.
fn split_time(text: &str) -> Option<(&str, &str)> {
    let text = text.split_whitespace().next()?;
    Some(text.split_once([',', '.']).unwrap_or((text, "")))
}

/// Accepts both `.` and `,`, short or missing fractions, and missing hours.
fn times((start, end): (&str, &str), is_unpadded: bool) -> Option<[u64; 2]> {
    let ms = |text: &str| {
        let (clock, fraction) = split_time(text)?;
        let parts: Option<Vec<u16>> = clock.split(':').map(|it| it.parse().ok()).collect();
        let parts = parts.filter(|it| matches!(it[..], [_, ..60] | [..1_000, ..60, ..60]))?;
        let seconds = parts.iter().fold(0, |sum, it| sum * 60 + u64::from(*it));
        let fraction = match is_unpadded {
            true => format!("{fraction:0>3.3}"),
            false => format!("{fraction:0<3.3}"),
        };
        Some(seconds * 1_000 + fraction.parse::<u64>().ok()?)
    };
    Some([ms(start)?, ms(end)?])
}

#[cfg(test)]
mod tests {
    use super::*;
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
                "0\r0:0:1.5 --> 0:00:02 X1:4 Y1:9\r{\\an8}<i>a</i> --> b\r\rR&D\r\r00:03,000 --> 00:04,000\r7",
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
        let drone = format!("{srt}\nF/2.8, ISO 100, GPS (8.5417, 47.3769, 18)");
        assert_eq!(embedded(drone.as_bytes(), trim), Cues::default());
    }
}
