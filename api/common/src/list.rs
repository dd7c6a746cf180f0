//! Reads the lists that people type, paste and save: words, user names and domains.
//!
//! A list has one entry per line, or several between commas. `#` begins a comment. What could mean something else,
//! such as a table with a second column, is a [`Doubt`]. A new list is rejected for that. One that is already in use
//! stays in use, because an earlier release may have accepted it.
use std::fmt;

use model::cluster::site;
use model::federation::policy;
use model::text::is_hidden;
use url::Host;

use crate::redact;

/// What ends a line, in the files of any system.
const LINE_ENDS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];
/// Commas and semicolons, in Latin, Chinese, Japanese and Arabic text.
const SEPARATORS: [char; 8] = [',', ';', '，', '；', '、', '､', '،', '؛'];
const COMMENT_SIGNS: [char; 2] = ['#', '＃'];
const QUOTES: [(char, char); 5] = [
    ('"', '"'),
    ('\'', '\''),
    ('“', '”'),
    ('‘', '’'),
    ('「', '」'),
];
/// The first lines that name a column instead of being an entry.
const HEADERS: [&str; 10] = [
    "word", "words", "keyword", "keywords", "term", "terms", "name", "names", "username", "sep=",
];
/// How many characters of an entry a message quotes.
const QUOTED_CHARACTERS_MAX: usize = 40;

const TABLE: &str = "has several columns: write one entry on each line, and nothing else";

/// What the entries of a list are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListKind {
    Words,
    /// A line of a file may be a phrase with a comma, so only a file of one line can have several words on it.
    WordFile,
    Names,
    Domains,
}

/// The entries of a text, as far as they can be told.
#[derive(Debug, Default)]
pub struct List<'a> {
    pub entries: Vec<Entry<'a>>,
    /// The first one.
    pub doubt: Option<Doubt>,
}

/// One entry, without its quotes.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// Counted from 1.
    pub line: usize,
    pub text: &'a str,
    is_quoted: bool,
}

/// Names a line, an entry, and why it may not do what its author means.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Doubt(String);

impl ListKind {
    /// Returns the kind of a cluster setting, if it is such a list.
    #[must_use]
    pub fn of_setting(name: &str) -> Option<Self> {
        let kinds = [
            ("api.words.list", Self::Words),
            (site::RESERVED_NAMES.name, Self::Names),
            (policy::ALLOWED_DOMAINS.name, Self::Domains),
            (policy::BLOCKED_DOMAINS.name, Self::Domains),
        ];
        kinds.into_iter().find(|it| it.0 == name).map(|it| it.1)
    }
}

impl<'a> List<'a> {
    /// Reads any text. Of a line with several columns, the first is the entry.
    #[must_use]
    pub fn read(text: &'a str, kind: ListKind) -> Self {
        let is_single = lines(text).nth(1).is_none();
        let mut list = Self::default();
        let mut has_row = false;
        for (number, line) in lines(text) {
            let mut row = Vec::from_iter(cells(line).map(|it| Entry::new(number, it)));
            let has_several = row.len() > 1;
            let is_table = match kind {
                ListKind::WordFile => has_several && !is_single,
                ListKind::Words | ListKind::Names => has_several && has_row,
                // No other column can be taken for a domain.
                ListKind::Domains => false,
            };
            has_row |= has_several;
            let whole = Entry::new(number, line);
            if line.starts_with(';') || line.starts_with("//") {
                list.note(whole, "looks like a comment: begin a comment with #");
            } else if is_table || line.contains('\t') {
                list.note(whole, TABLE);
                row = vec![Entry::new(number, first_column(line))];
            }
            for entry in row {
                if let Some(cause) = fault(entry.text, kind) {
                    list.note(entry, cause);
                }
                list.entries.push(entry);
            }
        }
        list
    }

    /// Reads a list that is about to be used for the first time.
    ///
    /// # Errors
    /// The first doubt about an entry, or else about the list as a whole.
    pub fn read_new(text: &'a str, kind: ListKind) -> Result<Vec<Entry<'a>>, Doubt> {
        let Self { entries, doubt } = Self::read(text, kind);
        match doubt.or_else(|| doubt_of_layout(&entries, kind)) {
            Some(doubt) => Err(doubt),
            None => Ok(entries),
        }
    }

    fn note(&mut self, entry: Entry<'_>, cause: &str) {
        self.doubt.get_or_insert_with(|| entry.doubt(cause));
    }
}

impl<'a> Entry<'a> {
    fn new(line: usize, cell: &'a str) -> Self {
        let inside = |(open, close): &(char, char)| {
            let inside = cell.strip_prefix(*open)?.strip_suffix(*close)?;
            (!inside.contains(*close)).then_some(inside)
        };
        let quoted = QUOTES.iter().find_map(inside);
        Self {
            line,
            text: trim(quoted.unwrap_or(cell)),
            is_quoted: quoted.is_some(),
        }
    }

    fn doubt(self, cause: &str) -> Doubt {
        Doubt(format!("{self} {cause}"))
    }
}

impl fmt::Display for Entry<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = redact::secrets(self.text);
        let start = String::from_iter(text.chars().take(QUOTED_CHARACTERS_MAX));
        write!(f, "line {}: {start:?}", self.line)
    }
}

/// Returns the one line that is stored for what a person has entered as the value of any cluster setting.
///
/// # Errors
/// If it is a doubtful list, or has text but no entry: an empty value would restore the default.
pub fn stored_form(setting: &str, text: &str) -> Result<String, Doubt> {
    let joined = |text, separator| Vec::from_iter(stored(text).map(|it| it.text)).join(separator);
    if site::has_lines(setting) {
        return Ok(site::escape(text));
    }
    if setting == "api.limits.per_route" {
        return Ok(joined(text, " "));
    }
    // A distinguished name, such as `cn=pupils,dc=school`, is one value.
    if setting == site::REQUIRED_CLAIM.name
        && let Some((claim, values)) = text.split_once('=')
        && !values.contains('=')
    {
        return Ok(format!("{}={}", claim.trim(), joined(values, ",")));
    }
    let Some(kind) = ListKind::of_setting(setting) else {
        return Ok(text.trim().to_owned());
    };
    let entries = List::read_new(text, kind)?;
    if entries.is_empty() && !text.trim().is_empty() {
        let cause = "the list has only comments and separators: # begins a comment";
        return Err(Doubt(cause.to_owned()));
    }
    let texts = entries.iter().map(|entry| match kind {
        ListKind::Domains => ascii_domains(entry.text).map_err(|cause| entry.doubt(cause)),
        ListKind::Words | ListKind::WordFile | ListKind::Names => Ok(entry.text.to_owned()),
    });
    Ok(texts.collect::<Result<Vec<_>, _>>()?.join(", "))
}

/// Returns the entries of a value that is in use. A comment does not hide the entries after it on its line.
pub fn stored(value: &str) -> impl Iterator<Item = Entry<'_>> {
    let rows = numbered(value).map(|(number, line)| {
        let columns = cells(line).map(first_column);
        columns.map(move |it| Entry::new(number, it))
    });
    rows.flatten()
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

fn numbered(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.split("\r\n").flat_map(|it| it.split(LINE_ENDS));
    (1..).zip(lines.map(trim))
}

/// Returns the lines that have entries.
fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = numbered(text).map(|(number, line)| (number, without_comment(line)));
    lines.filter(|(_, line)| cells(line).next().is_some())
}

fn cells(line: &str) -> impl Iterator<Item = &str> {
    let cells = line.split(SEPARATORS).map(trim);
    cells.filter(|it| !it.is_empty() && *it != "\"\"")
}

/// A byte order mark is hidden. Joined files have several.
fn trim(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || is_hidden(it))
}

/// Returns the text before a tab, or before cells that are all numbers. Other commas may belong to a phrase.
fn first_column(line: &str) -> &str {
    let first = line.split('\t').next().unwrap_or_default();
    match cells(first).skip(1).all(is_number) {
        true => cells(first).next().unwrap_or_default(),
        false => first,
    }
}

fn is_number(text: &str) -> bool {
    let digits = text.replacen('.', "", 1);
    !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit())
}

/// Returns why one entry is doubtful.
fn fault(entry: &str, kind: ListKind) -> Option<&'static str> {
    let is_name = kind == ListKind::Names;
    let has_comment = |word: &str| word.starts_with(COMMENT_SIGNS) || word == "//";
    Some(if kind == ListKind::Domains {
        ascii_domains(entry).err()?
    } else if entry.contains(|it: char| it.is_control() || it == char::REPLACEMENT_CHARACTER) {
        "has a damaged or a control character: type it again"
    } else if entry.split_whitespace().any(has_comment) {
        "is a comment, or has one: put it on its own line, after #"
    } else if entry.contains(['|', '｜']) || entry.contains(" / ") {
        "is one phrase, not several entries: separate them with line breaks"
    } else if entry.contains(['"', '\\', '{', '}', '[', ']'])
        || (is_name && entry.contains(['*', '?', '@', '/', ':', '=', '<']))
    {
        "has markup or a pattern: write only the entry itself, as plain text"
    } else {
        return None;
    })
}

/// Finds what only all entries together show. Quotes say that an entry is meant as it is.
fn doubt_of_layout(entries: &[Entry<'_>], kind: ListKind) -> Option<Doubt> {
    let first = entries.first().filter(|it| !it.is_quoted)?;
    let all = |has: &dyn Fn(&str) -> bool| entries.iter().all(|it| has(it.text));
    let words = |text: &str| text.split_whitespace().count();
    let has_number = |text: &str| {
        let mut parts = text.split([' ', '\u{3000}', ':', '=', ')']);
        let ends = [parts.next(), parts.next_back()];
        ends[1].is_some() && ends.into_iter().flatten().any(is_number)
    };
    let is_name = kind == ListKind::Names;
    let is_header = HEADERS.iter().any(|it| first.text.eq_ignore_ascii_case(it));
    let cause = match entries.get(1) {
        _ if kind == ListKind::Domains => return None,
        Some(next) if is_header && next.line > first.line => "looks like a header: delete it",
        Some(_) if all(&has_number) => "has a number, like all entries: delete the numbers",
        _ if is_name && all(&|it| words(it) > 1) => "has spaces: write only one name on each line",
        None if words(first.text) > 2 => "is one phrase: separate words with commas or line breaks",
        _ => return None,
    };
    Some(first.doubt(&format!("{cause}. If it is right, put it in double quotes")))
}

/// Returns the domains between the spaces of an entry as they are stored, with commas.
fn ascii_domains(entry: &str) -> Result<String, &'static str> {
    let domains: Result<Vec<_>, _> = entry.split_whitespace().map(ascii_domain).collect();
    Ok(domains?.join(", "))
}

fn ascii_domain(text: &str) -> Result<String, &'static str> {
    const NO_HOST: &str = "is not a host name: write it like social.example, without https://, a user, a port or a \
        wildcard. Its subdomains are included";
    const ONE_LABEL: &str = "is not a domain. Of a table, such as Mastodon's export, keep only the column of the \
        domains, and only the rows that belong in this list. Write a whole top-level domain with a final dot";
    match Host::parse(text).map_err(|_| NO_HOST)? {
        Host::Domain(name) if name == "localhost" => Ok(name),
        Host::Domain(name) if !name.contains('.') => Err(ONE_LABEL),
        Host::Domain(name) if !name.starts_with('.') && policy::is_domain_list(&name) => {
            let bare = name.trim_end_matches('.');
            Ok(if bare.contains('.') { bare } else { &name }.to_owned())
        }
        // The parser also takes a number for an address.
        Host::Ipv4(address) if address.to_string() == text && !address.is_unspecified() => {
            Ok(text.to_owned())
        }
        Host::Domain(_) | Host::Ipv4(_) | Host::Ipv6(_) => Err(NO_HOST),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORDS: &str = "api.words.list";
    const NAMES: &str = "names.reserved";
    const DOMAINS: &str = "federation.blocked_domains";

    #[test]
    fn any_usual_layout_gives_the_clean_list() {
        for text in [
            "spam,a b,官方",
            "\u{feff}spam\r\n\r\n a b \r官方\u{200b}\n",
            "spam、a b；官方，",
            "# ours, since May\nspam # junk, mostly\n\"a b\",\n“官方”\t\n,,\n\"\"",
            "spam, a b\n官方",
        ] {
            for setting in [WORDS, NAMES] {
                assert_eq!(stored_form(setting, text).unwrap(), "spam, a b, 官方");
            }
        }
    }

    #[test]
    fn each_setting_has_its_stored_form() {
        for (setting, text, expected) in [
            (WORDS, "c#\n+c++\nbuy now", "c#, +c++, buy now"),
            (WORDS, "\"buy it now\"", "buy it now"),
            (NAMES, " \n", ""),
            (
                DOMAINS,
                "Bücher.example. a.test",
                "xn--bcher-kva.example, a.test",
            ),
            (DOMAINS, "example.\n10.0.0.1", "example., 10.0.0.1"),
            ("login.required_claim", "groups = a，b\nc", "groups=a,b,c"),
            ("login.required_claim", "g=cn=a,dc=b", "g=cn=a,dc=b"),
            ("api.limits.per_route", "/a=1/2,\n/b=3/4", "/a=1/2 /b=3/4"),
            ("site.name", " a;b ", "a;b"),
        ] {
            assert_eq!(stored_form(setting, text).unwrap(), expected);
        }
    }

    #[test]
    fn the_first_doubt_has_its_line_entry_and_cause() {
        for (setting, text, expected) in [
            (WORDS, "a\r\nb\t1", r#"line 2: "b\t1" has several columns"#),
            (WORDS, "a,1\nb,2", r#"line 2: "b,2" has several columns"#),
            (WORDS, "a 1\nb 2", r#"line 1: "a 1" has a number"#),
            (WORDS, "1. a\n2. b", r#"line 1: "1. a" has a number"#),
            (WORDS, "Word\na", r#"line 1: "Word" looks like a header"#),
            (WORDS, "a b c", r#"line 1: "a b c" is one phrase"#),
            (WORDS, "a\nb|c", r#"line 2: "b|c" is one phrase"#),
            (WORDS, "a\n// b", r#"line 2: "// b" looks like a comment"#),
            (WORDS, "a, #b", r##"line 1: "#b" is a comment"##),
            (WORDS, "#a, b", "only comments"),
            (WORDS, r"{\rtf1\ansi", "has markup"),
            (NAMES, r#"["a", "b"]"#, "has markup"),
            (NAMES, "a\nadmin*", r#"line 2: "admin*" has markup"#),
            (NAMES, "admin root", r#"line 1: "admin root" has spaces"#),
            (DOMAINS, "#domain\na.test,noop", r#"line 2: "noop" is not"#),
            (DOMAINS, "a.test,1", r#"line 1: "1" is not a host name"#),
            (DOMAINS, "*.a.test", "is not a host name"),
            (DOMAINS, "0.0.0.0 a.test", "is not a host name"),
        ] {
            let doubt = stored_form(setting, text).unwrap_err().to_string();
            assert!(doubt.contains(expected), "{doubt}");
        }
    }

    #[test]
    fn a_doubtful_list_that_is_in_use_keeps_its_entries() {
        let file = List::read("spam\tbad\nham,2\nbuy now, pay later", ListKind::WordFile);
        let entries = Vec::from_iter(file.entries.iter().map(|it| it.text));
        assert_eq!(entries, ["spam", "ham", "buy now, pay later"]);
        let entries = Vec::from_iter(stored("#a, b*、c").map(|it| it.text));
        assert_eq!(entries, ["#a", "b*", "c"]);
    }
}
