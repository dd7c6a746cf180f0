//! Splits a text into lines, and a line into entries.
use std::fmt;

use crate::redact;
use crate::text::trim;

/// What ends a line, in the files of any system.
const LINE_ENDS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];
/// The tab, and commas and semicolons, in Latin, Chinese, Japanese and Arabic text.
pub(super) const SEPARATORS: [char; 9] = ['\t', ',', ';', '，', '；', '、', '､', '،', '؛'];
pub(super) const COMMENT_SIGNS: [char; 2] = ['#', '＃'];
pub(super) const QUOTES: [(char, char); 5] = [
    ('"', '"'),
    ('\'', '\''),
    ('“', '”'),
    ('‘', '’'),
    ('「', '」'),
];
/// What begins an exception in a list of words.
pub(crate) const PLUS_SIGNS: [char; 2] = ['+', '＋'];
/// How many characters of an entry a message quotes.
const QUOTED_CHARACTERS_MAX: usize = 40;

/// One entry, without the quotes around it. `+"a b"` keeps its own, which the word filter ignores.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// Counted from 1.
    pub line: usize,
    pub text: &'a str,
    pub(crate) is_quoted: bool,
}

impl<'a> Entry<'a> {
    pub(super) fn new(line: usize, cell: &'a str) -> Self {
        let quoted = quoted(cell).filter(|(_, rest)| rest.is_empty());
        let inside = quoted.filter(|_| !cell.starts_with(PLUS_SIGNS));
        Self {
            line,
            text: inside.map_or(cell, |(inside, _)| trim(inside)),
            is_quoted: quoted.is_some(),
        }
    }
}

impl fmt::Display for Entry<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = redact::secrets(self.text);
        let start = String::from_iter(text.chars().take(QUOTED_CHARACTERS_MAX));
        write!(f, "line {}: {start:?}", self.line)
    }
}

/// Returns the text before a comment. `c#` has none.
pub(crate) fn without_comment(text: &str) -> &str {
    let is_space = char::is_whitespace;
    let begins_comment = |(at, sign): &(usize, &str)| {
        let after = &text[at + sign.len()..];
        *at == 0 || (text[..*at].ends_with(is_space) && after.chars().next().is_none_or(is_space))
    };
    let comment = text.match_indices(COMMENT_SIGNS).find(begins_comment);
    trim(comment.map_or(text, |(at, _)| &text[..at]))
}

pub(super) fn numbered(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.split("\r\n").flat_map(|it| it.split(LINE_ENDS));
    (1..).zip(lines.map(trim))
}

/// Splits a line at the separators outside quotes. With `keeps_numbers`, the comma of `10,000` is none.
pub(super) fn row(number: usize, line: &str, keeps_numbers: bool) -> Vec<Entry<'_>> {
    let mut entries = Vec::new();
    let mut rest = line;
    while !rest.is_empty() {
        let start = quoted(rest).map_or(0, |(_, after)| rest.len() - after.len());
        let ends = rest[start..].match_indices(SEPARATORS);
        let mut ends = ends.map(|(at, sign)| (start + at, sign.len()));
        let end = ends.find(|(at, _)| !(keeps_numbers && groups_digits(rest, *at)));
        let (end, width) = end.unwrap_or((rest.len(), 0));
        entries.push(Entry::new(number, trim(&rest[..end])));
        rest = trim(&rest[end + width..]);
    }
    entries.retain(|it| !it.text.is_empty());
    entries
}

/// Returns what is in the quotes with which an entry begins, and what follows them.
fn quoted(text: &str) -> Option<(&str, &str)> {
    let text = text.strip_prefix(PLUS_SIGNS).unwrap_or(text);
    QUOTES.iter().find_map(|&(open, close)| {
        let text = text.strip_prefix(open)?;
        let (inside, rest) = text.split_at(text.find([open, close])?);
        Some((inside, rest.strip_prefix(close)?))
    })
}

fn groups_digits(text: &str, at: usize) -> bool {
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    text[..at].ends_with(|it: char| it.is_ascii_digit())
        && text[at..].strip_prefix([',', '，']).map(digits) == Some(3)
}

pub(super) fn is_number(text: &str) -> bool {
    let digits = text.replacen('.', "", 1);
    !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit())
}
