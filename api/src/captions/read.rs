//! Reads WebVTT and SRT files. The format follows from the content, never from a name or a media type.
//!
//! `fasrt` parses the times of WebVTT and the markup of both formats. The blocks are found here: its parsers skip a
//! malformed cue without saying where, and reject many SRT files that players accept.
use fasrt::vtt::cue::{CueParser, CueToken};
use fasrt::{srt, vtt};
use model::video::details::{Cue, Cues};
use model::video::media::Trim;

use super::{CUE_CHARACTERS_MAX, TRACK_BYTES_MAX, cut, plain, size, sorted};
use crate::http::error::{ApiError, Code};

const HOURS_MAX: u64 = 999;

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark. The result has at least one cue.
///
/// # Errors
/// Names the first line that is wrong. A browser would skip such a cue, and its author would not notice.
pub(crate) fn parse(file: &[u8]) -> Result<Cues, ApiError> {
    let (mut cues, mut bytes) = (Vec::new(), 0);
    for (line, cue) in blocks(&decode(file)?) {
        let cue = cue.map_err(|reason| invalid(line, reason))?;
        if !cue.text.is_empty() {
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
            "the file has no captions: send WebVTT or SRT with at least one cue",
        ));
    }
    Ok(sorted(cues))
}

/// Returns the valid cues in the part `trim` of a subtitle track. Returns none if the track has coordinates: drones and
/// dashboard cameras record their position as subtitles.
pub(crate) fn embedded(srt: &[u8], trim: Trim) -> Cues {
    let blocks = blocks(&String::from_utf8_lossy(srt));
    let cues = Vec::from_iter(blocks.into_iter().flat_map(|(_, cue)| cue));
    let has_position = |cue: &Cue| {
        let is_precise =
            |it: &&[u8]| it[1] == b'.' && it.iter().filter(|it| it.is_ascii_digit()).count() == 5;
        cue.text.as_bytes().windows(6).filter(is_precise).count() >= 2
    };
    match cues.iter().any(has_position) {
        true => Cues::default(),
        false => cut(cues.into_iter().filter(|it| !it.text.is_empty()), trim),
    }
}

fn invalid(line: usize, reason: &str) -> ApiError {
    ApiError::invalid(
        Code::CaptionsInvalid,
        "body",
        format!("line {line}: {reason}"),
    )
}

fn decode(file: &[u8]) -> Result<String, ApiError> {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = Vec::from_iter(rest.as_chunks().0.iter().copied().map(unit));
        String::from_utf16_lossy(&units)
    };
    match file {
        [0xff, 0xfe, rest @ ..] => Ok(utf16(rest, u16::from_le_bytes)),
        [0xfe, 0xff, rest @ ..] => Ok(utf16(rest, u16::from_be_bytes)),
        _ => String::from_utf8(file.to_vec()).map_err(|error| {
            let valid = &file[..error.utf8_error().valid_up_to()];
            let line = valid.split(|it| *it == b'\n').count();
            invalid(
                line,
                "the text is not UTF-8: save the file with the encoding UTF-8",
            )
        }),
    }
}

/// Returns each cue, or what is wrong with it, with the number of the line that has its times.
fn blocks(file: &str) -> Vec<(usize, Result<Cue, &'static str>)> {
    let file = file.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let (is_vtt, lines) = (
        file.trim_start().starts_with("WEBVTT"),
        Vec::from_iter(file.split(['\n', '\r'])),
    );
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
    let ends = starts
        .iter()
        .skip(1)
        .map(|&next| next - usize::from(is_numbered(next)));
    let block = |(&start, end): (&usize, usize)| {
        let body = &lines[start + 1..end.max(start + 1)];
        let cue = match is_vtt {
            true => cue(vtt_times(lines[start]), &vtt_text(body)),
            // SRT has no other blocks, so text after an empty line still belongs to the cue.
            false => cue(
                srt_times(lines[start]),
                srt::text::PlainText::new(&body.join("\n")).normalize(),
            ),
        };
        (start + 1, cue)
    };
    starts
        .iter()
        .zip(ends.chain([lines.len()]))
        .map(block)
        .collect()
}

fn cue(times: Option<[u64; 2]>, text: &str) -> Result<Cue, &'static str> {
    let [start_ms, end_ms] = times.ok_or(
        "the times are not valid: write them like 00:00:01.500 --> 00:00:04.000, and use --> nowhere else",
    )?;
    let text = plain(text);
    if end_ms < start_ms {
        return Err("the cue ends before it starts: correct its times");
    } else if text.chars().count() > CUE_CHARACTERS_MAX {
        return Err("the cue is longer than 500 characters: split it");
    }
    Ok(Cue {
        start_ms,
        end_ms,
        text,
    })
}

fn vtt_times(line: &str) -> Option<[u64; 2]> {
    // The standard needs no spaces around the arrow.
    let file = format!("WEBVTT\n\n{}", line.replacen("-->", " --> ", 1));
    let vtt::Block::Cue(cue) = vtt::Parser::new(&file).next()?.ok()? else {
        return None;
    };
    let ms = |time: vtt::Timestamp| {
        let time = Some(time).filter(|it| it.hours().as_u64() <= HOURS_MAX)?;
        u64::try_from(time.to_duration().as_millis()).ok()
    };
    Some([ms(cue.header_ref().start())?, ms(cue.header_ref().end())?])
}

/// Unlike a browser, this keeps a `<` that cannot begin a tag, as in `I <3 this song`.
fn vtt_text(lines: &[&str]) -> String {
    let body = lines
        .split(|it| it.is_empty())
        .next()
        .unwrap_or_default()
        .join("\n");
    let mut parts = body.split('<');
    let mut escaped = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_time = part
            .trim_start_matches(|it: char| it.is_ascii_digit())
            .starts_with(':');
        let is_tag = is_time || part.starts_with(|it: char| it.is_ascii_alphabetic() || it == '/');
        escaped.extend([
            if is_tag && part.contains('>') {
                "<"
            } else {
                "&lt;"
            },
            part,
        ]);
    }
    let texts = CueParser::new(&escaped).filter_map(|token| match token {
        CueToken::Text(text) => Some(text.normalize().to_owned()),
        _ => None,
    });
    texts.collect()
}

/// Accepts `.` for `,`, short or missing fractions, missing hours, and coordinates after the times.
fn srt_times(line: &str) -> Option<[u64; 2]> {
    let ms = |text: &str| {
        let text = text.split_whitespace().next()?;
        let (clock, fraction) = text.split_once([',', '.']).unwrap_or((text, ""));
        let parts: Option<Vec<u16>> = clock.split(':').map(|it| it.parse().ok()).collect();
        let parts = parts.filter(|it| matches!(it[..], [_, ..60] | [..1_000, ..60, ..60]))?;
        let seconds = parts.iter().fold(0, |sum, it| sum * 60 + u64::from(*it));
        Some(seconds * 1_000 + format!("{fraction:0<3.3}").parse::<u64>().ok()?)
    };
    let (start, end) = line.split_once("-->")?;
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
            (long.repeat(200), "line 259: the captions exceed"),
            (format!("WEBVTT\n\n{good}"), "line 4: the times"),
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
