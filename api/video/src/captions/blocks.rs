//! Divides a WebVTT, SRT, SBV or ASS file into cues. Each line belongs to a cue, is a header or a comment of its
//! format, or is reported.
//!
//! The parsers of `fasrt` skip a malformed cue without saying where, and reject many files that players accept.
use api_common::text::with_line_feeds;
use model::video::details::Cue;

use super::times::{self, Times};
use super::{CUE_CHARACTERS_MAX, markup, plain};

/// The size limit of a cue with its markup. Karaoke gives each character a time and a style.
pub(super) const CUE_BYTES_MAX: usize = 32 << 10;
/// Each line takes memory, even an empty one. The shortest cues fill a track with 30,000 lines.
const LINES_MAX: usize = 100_000;
/// Word processors write the last four for a break within a paragraph, or between pages.
const LINE_BREAKS: [char; 5] = ['\n', '\u{b}', '\u{c}', '\u{2028}', '\u{2029}'];
/// The events of ASS that have no text for viewers.
const SILENT_EVENTS: [&str; 5] = ["comment", "picture", "sound", "movie", "command"];

pub(super) const CUE_TOO_LONG: &str = "the cue is longer than 500 characters: split it";
const STRAY_TEXT: &str =
    "this text belongs to no cue: give it times, join it to the cue above, or delete it";

/// The number of a line, and the cue whose times it has, or what is wrong there.
pub(super) type Block = (usize, Result<Cue, &'static str>);

pub(super) fn blocks(file: &str) -> Vec<Block> {
    let file = with_line_feeds(&file.replace('\u{feff}', ""));
    let lines = Vec::from_iter(file.split(LINE_BREAKS).take(LINES_MAX + 1));
    if lines.len() > LINES_MAX {
        let reason = "the file has more than 100,000 lines: shorten it";
        return vec![(lines.len(), Err(reason))];
    }
    let first = lines.iter().find(|it| !is_blank(it));
    let first = first.map_or("", |it| it.trim());
    if first.starts_with("{\\rtf") {
        let reason = "the file is rich text (RTF): save it as plain text";
        return vec![(1, Err(reason))];
    }
    if first.eq_ignore_ascii_case("[Script Info]") {
        return events(&lines);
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

/// Reads ASS or SSA.
fn events(lines: &[&str]) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut is_in_events = false;
    for (number, line) in (1..).zip(lines.iter().map(|it| it.trim())) {
        let (kind, fields) = line.split_once(':').unwrap_or((line, ""));
        let kind = kind.trim_end().to_ascii_lowercase();
        let fields = Vec::from_iter(fields.splitn(10, ',').map(str::trim));
        let is_section = line.starts_with('[') && line.ends_with(']');
        let block = match (kind.as_str(), &fields[..]) {
            ("dialogue", [_, start, end, _, _, _, _, _, _, text]) => {
                cue(times::of_pair(start, end, false), text, markup::ass)
            }
            ("dialogue", _) => Err("the dialogue does not have ten fields: save the file as SRT"),
            _ if is_section => {
                is_in_events = kind == "[events]";
                continue;
            }
            _ if !is_in_events || is_blank(line) || line.starts_with(';') => continue,
            ("format", [_, start, _, _, _, _, _, _, _, text])
                if start.eq_ignore_ascii_case("start") && text.eq_ignore_ascii_case("text") =>
            {
                continue;
            }
            ("format", _) => Err("the events have unusual fields: save the file as SRT"),
            (kind, _) if SILENT_EVENTS.contains(&kind) => continue,
            _ => Err(STRAY_TEXT),
        };
        blocks.push((number, block));
    }
    blocks
}

/// Reads WebVTT or SRT.
fn timed_blocks(lines: &[&str], is_vtt: bool) -> Vec<Block> {
    let starts = Vec::from_iter((0..lines.len()).filter(|at| is_timing(lines, *at, is_vtt)));
    let (Some(&first), Some(&last)) = (starts.first(), starts.last()) else {
        return Vec::new();
    };
    let before_first = lines[..first].iter().rfind(|it| !is_blank(it));
    let file = TimedFile {
        lines,
        is_vtt,
        is_numbered: before_first.is_some_and(|it| is_number(it)),
        has_spaces_in_cues: is_vtt && lines[..last].contains(&""),
    };
    let is_unpadded = times::is_unpadded(starts.iter().map(|it| lines[*it]), is_vtt);
    let strip = if is_vtt { markup::vtt } else { markup::srt };
    let report = |stray: Option<usize>| stray.map(|at| (at + 1, Err(STRAY_TEXT)));
    let header = file.body(0, file.label_of(first));
    let mut blocks = Vec::from_iter(report(header.first));
    let ends = starts[1..].iter().map(|next| file.label_of(*next));
    for (&start, end) in starts.iter().zip(ends.chain([lines.len()])) {
        let body = file.body(start + 1, end);
        let times = times::of_line(lines[start], is_unpadded, is_vtt);
        blocks.push((start + 1, cue(times, &body.text, strip)));
        blocks.extend(report(body.stray));
    }
    blocks
}

struct TimedFile<'a> {
    lines: &'a [&'a str],
    is_vtt: bool,
    /// Whether the first cue has a number.
    is_numbered: bool,
    /// WebVTT allows a line of spaces within a cue. In a file without empty lines, such lines separate the cues.
    has_spaces_in_cues: bool,
}

/// The lines between two cues' times, without comments.
#[derive(Default)]
struct Body {
    text: String,
    /// The index of its first line.
    first: Option<usize>,
    /// The index of the first line that follows an empty one, and does not continue the cue.
    stray: Option<usize>,
}

impl TimedFile<'_> {
    /// Returns the index of the number or identifier of the cue whose times are at `start`; without one, `start`.
    fn label_of(&self, start: usize) -> usize {
        let Some(at) = self.lines[..start].iter().rposition(|it| !is_blank(it)) else {
            return start;
        };
        let is_adjacent = at + 1 == start;
        let is_apart = begins_block(self.lines, at);
        let is_label = match is_number(self.lines[at]) {
            true if self.is_numbered => is_adjacent || is_apart,
            is_number => (is_number || self.is_vtt) && is_adjacent && is_apart,
        };
        if is_label { at } else { start }
    }

    fn body(&self, start: usize, end: usize) -> Body {
        let mut body = Body::default();
        let mut is_comment = false;
        let mut is_separated = false;
        for (at, line) in (start..end).map(|at| (at, self.lines[at])) {
            if is_blank(line) {
                is_separated |= line.is_empty() || !self.has_spaces_in_cues;
                continue;
            }
            if self.is_vtt && begins_block(self.lines, at) && begins_comment(line) {
                is_comment = true;
            } else if is_separated
                && (is_comment || body.first.is_some())
                && !self.continues_cue(line)
            {
                is_comment = false;
                body.stray.get_or_insert(at);
            }
            is_separated = false;
            if !is_comment {
                body.first.get_or_insert(at);
                body.text.extend([line, "\n"]);
            }
        }
        body
    }

    /// Returns whether a line after an empty one begins another paragraph of the cue. SRT has no other blocks, but
    /// the next cue may have lost its times, or a WebVTT file its header.
    fn continues_cue(&self, line: &str) -> bool {
        let is_label = self.is_numbered && is_number(line);
        let is_time = line.matches(':').count() > 1 && !line.contains(char::is_alphabetic);
        !(self.is_vtt || is_label || is_time || begins_comment(line))
    }
}

/// Where a cue begins, mistyped times count too, so that they are reported.
fn is_timing(lines: &[&str], at: usize, is_vtt: bool) -> bool {
    let is_numbered = !is_vtt && at > 0 && is_number(lines[at - 1]);
    let is_identifier = |at: usize| {
        let line = lines[at];
        is_vtt && begins_block(lines, at) && !line.contains("-->") && !line.starts_with("NOTE")
    };
    let line = lines[at].trim_start().trim_start_matches('-');
    let mut numbers = line.split(|it| !matches!(it, '0'..='9' | ':'));
    let first = numbers.next().unwrap_or_default();
    let is_clock = |it: &str| it.trim_matches(':').contains(':');
    if lines[at].contains("-->") {
        let begins_with_time = is_clock(first) || is_numbered && !first.is_empty();
        return is_vtt || begins_with_time || times::has_pair(line);
    }
    let may_begin_cue = begins_block(lines, at) || is_numbered || is_identifier(at - 1);
    let resembles_times = line.contains("->")
        || is_numbered && first.matches(':').count() > 1
        || is_vtt && numbers.any(is_clock);
    may_begin_cue && is_clock(first) && resembles_times || !is_vtt && times::has_pair(line)
}

fn begins_block(lines: &[&str], at: usize) -> bool {
    at == 0 || is_blank(lines[at - 1])
}

/// Returns whether a line begins a block of WebVTT that viewers do not see.
fn begins_comment(line: &str) -> bool {
    let line = line.trim();
    line.starts_with("WEBVTT")
        || line.split_whitespace().next() == Some("NOTE")
        || ["STYLE", "REGION"].contains(&line)
}

fn is_blank(line: &str) -> bool {
    line.chars()
        .all(|it| it.is_whitespace() || it.is_control() || it == '\u{200b}')
}

/// Also accepts `2.`, `#2` and `２`.
fn is_number(line: &str) -> bool {
    let digits = line.trim().trim_matches(['#', '.', ')']);
    !digits.is_empty() && digits.chars().all(char::is_numeric)
}

/// Reads a cue whose `text` has the markup that `strip` removes.
fn cue(times: Times, text: &str, strip: fn(&str) -> String) -> Result<Cue, &'static str> {
    let [start_ms, end_ms] = times?;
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
