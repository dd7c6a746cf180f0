//! Reads the lists that people type, paste and save: words, user names and domains.
//!
//! A list has one entry per line, or all on one line between commas. `#` begins a comment, and quotes say that an
//! entry is meant as it is. What could mean something else, such as a table, is a [`Doubt`]. A new list is rejected
//! for that. One that is already in use stays in use, because an earlier release may have accepted it.
mod domain;
mod doubt;
mod entry;
mod setting;

use model::cluster::site;
use model::federation::policy;

pub use self::doubt::Doubt;
pub use self::entry::Entry;
pub(crate) use self::entry::{PLUS_SIGNS, without_comment};
use self::entry::{is_number, numbered, row};
pub use self::setting::{stored, stored_form};

const TABLE: &str = "has several columns: write one entry on each line, and nothing else";
const MIXED: &str = "has several columns: write one entry on each line, or all on one line";

/// What the entries of a list are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListKind {
    Words,
    /// Each line is one entry, which may be a phrase with a comma.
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
    /// Reads any text. If most lines of a file have a further column, the first one is the entry.
    #[must_use]
    pub fn read(text: &'a str, kind: ListKind) -> Self {
        let is_single = lines(text, kind).nth(1).is_none();
        let is_table = kind == ListKind::WordFile && is_table(text);
        let mut list = Self::default();
        let mut has_row = false;
        for (whole, mut row) in lines(text, kind) {
            let has_several = row.len() > 1;
            let cause = match kind {
                _ if whole.text.starts_with(';') && !whole.is_quoted => {
                    Some("looks like a comment: begin a comment with #")
                }
                _ if has_several && whole.text.contains('\t') => Some(TABLE),
                ListKind::WordFile if has_several => Some(TABLE),
                ListKind::Words if has_several && !is_single => Some(MIXED),
                ListKind::Names if has_several && has_row => Some(MIXED),
                // No other column can be taken for a domain.
                _ => None,
            };
            has_row |= has_several;
            if kind == ListKind::WordFile && has_several {
                let is_cut = is_table && has_column(whole, &row);
                row = vec![if is_cut { row[0] } else { whole }];
            }
            list.doubt = list.doubt.take().or_else(|| match cause {
                Some(cause) => Some(Doubt::new(whole, kind, cause)),
                None => row.iter().find_map(|it| Doubt::of_entry(*it, kind)),
            });
            list.entries.extend(row);
        }
        list
    }

    /// Reads a list that is about to be used for the first time.
    ///
    /// # Errors
    /// The first doubt about an entry, or else about the list as a whole.
    pub fn read_new(text: &'a str, kind: ListKind) -> Result<Vec<Entry<'a>>, Doubt> {
        let Self { entries, doubt } = Self::read(text, kind);
        match doubt.or_else(|| Doubt::of_layout(&entries, kind)) {
            Some(doubt) => Err(doubt),
            None => Ok(entries),
        }
    }
}

/// Returns the lines that have entries: each as a whole, and split.
fn lines(text: &str, kind: ListKind) -> impl Iterator<Item = (Entry<'_>, Vec<Entry<'_>>)> {
    let keeps_numbers = matches!(kind, ListKind::Words | ListKind::WordFile);
    let lines = numbered(text).map(move |(number, line)| {
        let line = without_comment(line);
        (Entry::new(number, line), row(number, line, keeps_numbers))
    });
    lines.filter(|(_, row)| !row.is_empty())
}

fn is_table(file: &str) -> bool {
    let all = || lines(file, ListKind::WordFile);
    let count = all().filter(|(whole, row)| has_column(*whole, row)).count();
    count > 1 && count * 2 > all().count()
}

/// That is text after a tab, or only numbers after a word. Other commas may belong to a phrase, or to `1,50`.
fn has_column(whole: Entry<'_>, row: &[Entry<'_>]) -> bool {
    let [first, others @ ..] = row else {
        return false;
    };
    let has_numbers = !first.text.ends_with(|it: char| it.is_ascii_digit())
        && others.iter().all(|it| is_number(it.text));
    !others.is_empty() && (has_numbers || whole.text.contains('\t'))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const WORDS: &str = "api.words.list";
    const NAMES: &str = "names.reserved";
    const DOMAINS: &str = "federation.blocked_domains";

    #[test]
    fn any_usual_layout_gives_the_clean_list() {
        for text in [
            "spam,a-b,官方",
            "\u{feff}spam\r\n\r\n a-b \r官方\u{200b}\n",
            "spam、a-b；官方，",
            "# ours, since May\nspam # junk, mostly\n\"a-b\",\n“官方”\t\n,,\n\"\"",
        ] {
            for setting in [WORDS, NAMES] {
                assert_eq!(stored_form(setting, text).unwrap(), "spam, a-b, 官方");
            }
        }
    }

    #[test]
    fn each_setting_has_its_stored_form() {
        for (setting, text, expected) in [
            (WORDS, "c#\n+c++\nbuy now", "c#, +c++, buy now"),
            (WORDS, "\"buy it now\"", "\"buy it now\""),
            (WORDS, "'f[u]ck'\n“#ad”\n'x'", r##""f[u]ck", "#ad", x"##),
            (WORDS, r#""1,000", "+a, b""#, r#""1;000", +"a; b""#),
            (WORDS, "163.com\nt.co/a\nf*ck", "163.com, t.co/a, f*ck"),
            (NAMES, "a, b\n'c d'", r#"a, b, "c d""#),
            (DOMAINS, "10.0.0.1,192.0.2.1", "10.0.0.1, 192.0.2.1"),
            (NAMES, " \n", ""),
            (
                DOMAINS,
                "Bücher.example. a.test",
                "xn--bcher-kva.example, a.test",
            ),
            (DOMAINS, "example.\n10.0.0.1", "example., 10.0.0.1"),
            ("login.required_claim", "g=R&D; a、b", "g=R&D; a、b"),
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
            (WORDS, "a,1\nb,2", r#"line 1: "a,1" has several columns"#),
            (WORDS, "a 1\nb 2", r#"line 1: "a 1" has a number"#),
            (WORDS, "1. a\n2. b", r#"line 1: "1. a" has a number"#),
            (WORDS, "Word\na", r#"line 1: "Word" looks like a header"#),
            (WORDS, "a b c", r#"line 1: "a b c" is one phrase"#),
            (WORDS, "a\nb|c", r#"line 2: "b|c" is one phrase"#),
            (WORDS, "a\n// b", r#"line 2: "// b" is a comment"#),
            (WORDS, "a\n; b", r#"line 2: "; b" looks like a comment"#),
            (WORDS, "a,high\nb", r#"line 1: "a,high" has several"#),
            (WORDS, "a\nb;2\nc", r#"line 2: "b;2" has several"#),
            (NAMES, "\"a, b\"", "is several names"),
            (WORDS, "a, #b", r##"line 1: "#b" is a comment"##),
            (WORDS, "#a, b", "only comments"),
            (WORDS, r"{\rtf1\ansi", "has markup"),
            (NAMES, r#"["a", "b"]"#, "has markup"),
            (NAMES, "a\nadmin*", r#"line 2: "admin*" has markup"#),
            (NAMES, "admin root", r#"line 1: "admin root" has spaces"#),
            (DOMAINS, "#domain\na.test,noop", r#"line 2: "noop" is not"#),
            (DOMAINS, "a.test,1", r#"line 1: "1" is not a host name"#),
            (DOMAINS, "*.a.test", "is not a host name"),
            (DOMAINS, "0.0.0.0 a.test", "a hosts file"),
            (DOMAINS, "127.0.0.1 a.test", "a hosts file"),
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

    #[test]
    fn quotes_accept_a_doubtful_entry_as_the_doubt_says() {
        let words = [
            "赌博 色情",
            "casino viagra",
            "spam*",
            "*spam",
            "spam: high",
            "spam=2",
            "spam - high",
            "spam (high)",
            "spam/scam/fraud",
            "f[u]ck",
            "- spam",
            "•spam",
            "+ spam",
            "1. spam",
            "1.赌博",
            "1) spam",
        ];
        let names = ["admin mod", "- admin", "-admin", "1.admin"];
        for (kind, entries) in [
            (ListKind::Words, &words[..]),
            (ListKind::WordFile, &words),
            (ListKind::Names, &names),
            (ListKind::Words, &["win 1,000"]),
            (ListKind::WordFile, &["buy now, pay later"]),
        ] {
            for entry in entries {
                // Beside other entries, that is a phrase.
                let rest = if *entry == "casino viagra" {
                    ""
                } else {
                    "\nowner"
                };
                let doubt = List::read_new(&format!("{entry}{rest}"), kind)
                    .unwrap_err()
                    .to_string();
                assert!(doubt.starts_with(&format!("line 1: {entry:?}")), "{doubt}");
                assert!(doubt.ends_with("put it in double quotes"), "{doubt}");
                let quoted = format!("\"{entry}\"{rest}");
                assert_eq!(List::read_new(&quoted, kind).unwrap()[0].text, *entry);
            }
        }
    }

    #[test]
    fn a_phrase_in_a_file_that_is_in_use_stays_whole() {
        for text in [
            "10,000\nwin 1,000",
            "win 1,50\n3,5",
            "buy now, pay later",
            "room, 101\nspam",
            "buy\tnow\nspam\n; old, new",
        ] {
            let entries = List::read(text, ListKind::WordFile).entries;
            assert!(
                entries.iter().map(|it| it.text).eq(text.lines()),
                "{entries:?}"
            );
        }
        assert!(List::read_new("10,000\nwin 1,000", ListKind::WordFile).is_ok());
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, cases: 2_000, ..ProptestConfig::default() })]

        #[test]
        fn a_stored_form_is_accepted_again_unchanged(
            text in "(([ab1官]{1,3}|word|a\\.b|\\+?\"[ab1 ,，;#*+:'-]{0,5}\"|'[a\"+ ]{1,4}'|[ab1 ,;#+'“”/.-]{1,4})[,\n]){1,3}"
        ) {
            for setting in [WORDS, NAMES, DOMAINS] {
                let Ok(line) = stored_form(setting, &text) else { continue };
                prop_assert_eq!(stored_form(setting, &line), Ok(line.clone()));
                // Nodes of 0.13 find as many entries.
                prop_assert_eq!(stored(&line).count(), line.split_terminator(',').count());
            }
        }
    }
}
