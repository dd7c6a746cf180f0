//! Finds the entries that may not do what their author means.
use super::ListKind;
use super::domain::ascii_domains;
use super::entry::{COMMENT_SIGNS, Entry, SEPARATORS, is_number};

/// The first lines that name a column instead of being an entry.
const HEADERS: [&str; 10] = [
    "word", "words", "keyword", "keywords", "term", "terms", "name", "names", "username", "sep=",
];
const ONE_PHRASE: &str = "is one phrase, not several entries: separate them with line breaks";
const BULLETS: [char; 9] = ['-', '–', '—', '•', '·', '・', '●', '▪', '◦'];
const MARKUP: [char; 13] = [
    '"', '\\', '^', '{', '}', '[', ']', '<', '>', '(', ')', '（', '）',
];

/// Names a line, an entry, and why it may not do what its author means.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Doubt(pub(super) String);

impl Doubt {
    /// Mentions quotes if they would make the entry acceptable.
    pub(super) fn new(entry: Entry<'_>, kind: ListKind, cause: &str) -> Self {
        let is_final = kind == ListKind::Domains
            || entry.text.contains('"')
            || fault(entry.text, kind).is_some();
        Self(match is_final {
            true => format!("{entry} {cause}"),
            false => format!("{entry} {cause}. If it is right, put it in double quotes"),
        })
    }

    pub(super) fn of_entry(entry: Entry<'_>, kind: ListKind) -> Option<Self> {
        let unless_quoted = || ambiguity(entry.text, kind).filter(|_| !entry.is_quoted);
        let cause = fault(entry.text, kind).or_else(unless_quoted)?;
        Some(Self::new(entry, kind, cause))
    }

    /// Finds what only all entries together show.
    pub(super) fn of_layout(entries: &[Entry<'_>], kind: ListKind) -> Option<Self> {
        let first = entries.first().filter(|it| !it.is_quoted)?;
        let has_number = |entry: &Entry<'_>| {
            let mut words = entry.text.split_whitespace();
            let ends = [words.next(), words.next_back()];
            ends[1].is_some() && ends.into_iter().flatten().any(is_number)
        };
        let is_header = HEADERS.iter().any(|it| first.text.eq_ignore_ascii_case(it));
        let cause = match entries.get(1) {
            _ if kind == ListKind::Domains => return None,
            Some(next) if is_header && next.line > first.line => "looks like a header: delete it",
            Some(_) if entries.iter().all(has_number) => {
                "has a number, like all entries: delete the numbers"
            }
            None if first.text.contains(char::is_whitespace) => ONE_PHRASE,
            _ => return None,
        };
        Some(Self::new(*first, kind, cause))
    }
}

/// Returns why an entry is wrong even in quotes.
fn fault(entry: &str, kind: ListKind) -> Option<&'static str> {
    if kind == ListKind::Domains {
        ascii_domains(entry).err()
    } else if entry.contains(|it: char| it.is_control() || it == char::REPLACEMENT_CHARACTER) {
        Some("has a damaged or a control character: type it again")
    } else {
        let is_several = kind == ListKind::Names && entry.contains(SEPARATORS);
        is_several.then_some("is several names: write them without quotes")
    }
}

/// Returns why an entry needs quotes.
pub(super) fn ambiguity(entry: &str, kind: ListKind) -> Option<&'static str> {
    let is_name = kind == ListKind::Names;
    let has_comment = |word: &str| word.starts_with(COMMENT_SIGNS) || word.starts_with("//");
    let is_address = entry.contains("://") || (entry.contains('.') && !entry.contains(' '));
    Some(if kind == ListKind::Domains {
        return None;
    } else if entry.split_whitespace().any(has_comment) {
        "is a comment, or has one: put it on its own line, after #"
    } else if begins_item(entry, is_name) {
        "has a number or a bullet before it: delete that"
    } else if entry.contains(MARKUP)
        || entry.starts_with('*')
        || entry.ends_with('*')
        || (is_name && entry.contains(['*', '?', '@', '/', ':', '=']))
    {
        "has markup or a pattern: write only the entry itself, as plain text"
    } else if is_name && entry.contains(char::is_whitespace) {
        "has spaces: write only one name on each line"
    } else if entry.contains(['|', '｜'])
        || (entry.contains(['/', '／']) && !is_address)
        || has_gap_in_chinese(entry)
    {
        ONE_PHRASE
    } else if (entry.contains([':', '：', '=']) && !entry.contains("://"))
        || entry.split_whitespace().any(is_bullet)
    {
        "has a label or a level: write only the entry itself"
    } else if kind == ListKind::Words && entry.contains(SEPARATORS) {
        "may be one number or two entries: write a space after a comma between entries"
    } else {
        return None;
    })
}

fn is_bullet(word: &str) -> bool {
    word.trim_matches(BULLETS).is_empty()
}

/// `163.com` is a word, not an item of a numbered list.
fn begins_item(entry: &str, is_name: bool) -> bool {
    let rest = entry.trim_start_matches(|it: char| it.is_ascii_digit());
    let item = rest.strip_prefix(['.', '．']).filter(|_| rest != entry);
    let continues = |it: char| it.is_ascii_digit() || (!is_name && it.is_ascii_alphabetic());
    entry.starts_with(BULLETS)
        || entry.starts_with("+ ")
        || item.is_some_and(|it| !it.starts_with(continues))
}

/// Chinese has no spaces within a phrase.
fn has_gap_in_chinese(entry: &str) -> bool {
    let is_chinese = |it: char| matches!(it, '\u{4e00}'..='\u{9fff}');
    let mut pairs = entry
        .split_whitespace()
        .zip(entry.split_whitespace().skip(1));
    pairs.any(|(one, next)| one.ends_with(is_chinese) && next.starts_with(is_chinese))
}
