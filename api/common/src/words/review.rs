//! Finds the entries of a word list that have no effect, so that the operator can be told.
use sha2::{Digest as _, Sha256};

use super::{WordFilter, exception, listed, read};
use crate::list::{Entry, List, ListKind};
use crate::options::WordOptions;

/// How many ineffective entries of one list are quoted.
const QUOTED_MAX: usize = 5;

/// The result of checking `words.list` and `words.file`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WordReview {
    /// Describes what has no effect in `words.list`; `None` if all of it works.
    pub of_list: Option<String>,
    /// The same for `words.file`.
    pub of_file: Option<String>,
    /// The [`file_checksum`] of the file that was checked.
    pub file_checksum: Option<[u8; 32]>,
}

impl WordReview {
    /// Tries each entry on the filter. This blocks the thread, for about 1 s per 100,000 entries.
    ///
    /// # Errors
    /// Reports why the file cannot be used.
    pub fn new(options: &WordOptions) -> Result<Self, String> {
        let file = options.file.as_deref().map(read).transpose()?;
        let in_file = List::read(file.as_deref().unwrap_or_default(), ListKind::WordFile);
        let in_list = List {
            entries: listed(options).collect(),
            ..List::read(options.list.as_deref().unwrap_or_default(), ListKind::Words)
        };
        let all = || {
            in_file
                .entries
                .iter()
                .chain(&in_list.entries)
                .map(|it| it.text)
        };
        let filter = WordFilter::new(all())?;
        let without_exceptions = WordFilter::new(all().filter(|it| exception(it).is_none()))?;
        let obstacle = |entry: &str| match exception(entry) {
            Some(allowed) => {
                let is_useless = without_exceptions.find(allowed).is_none();
                is_useless.then_some("allows no listed word")
            }
            None if entry.starts_with('"') && entry.matches('"').count() == 1 => {
                Some("ends at a comma: between quotes, write a semicolon instead")
            }
            None if filter.find(entry).is_some() => None,
            None if without_exceptions.find(entry).is_some() => Some("is allowed by a + entry"),
            None => Some("has no word that can be matched"),
        };
        let describe = |list: &List<'_>| {
            let found = list
                .entries
                .iter()
                .filter_map(|it| Some((*it, obstacle(it.text)?)));
            let doubt = list.doubt.as_ref().map(ToString::to_string);
            doubt.or_else(|| describe(list.entries.len(), &found.collect::<Vec<_>>()))
        };
        Ok(Self {
            of_list: options.list.as_ref().and_then(|_| describe(&in_list)),
            of_file: file.as_ref().and_then(|_| describe(&in_file)),
            file_checksum: file.as_deref().map(checksum),
        })
    }
}

/// Returns the SHA-256 of a file with words. This blocks the thread.
///
/// # Errors
/// Reports why the file cannot be used.
pub fn file_checksum(path: &str) -> Result<[u8; 32], String> {
    read(path).map(|text| checksum(&text))
}

fn checksum(text: &str) -> [u8; 32] {
    Sha256::digest(text).into()
}

fn describe(total: usize, ineffective: &[(Entry<'_>, &str)]) -> Option<String> {
    if total == 0 {
        return Some("it has no words".to_owned());
    }
    let quoted = ineffective.iter().take(QUOTED_MAX);
    let quoted = quoted.map(|(entry, reason)| format!("{entry} {reason}"));
    let quoted = quoted.collect::<Vec<_>>().join("; ");
    let count = ineffective.len();
    (count > 0).then(|| format!("{count} of {total} entries have no effect: {quoted}"))
}
