//! The one line in which a cluster setting stores a list.
//!
//! Nodes of 0.13 read it too. They split it at every comma, ignore the quotes of a word but not those of a name, and
//! see a `+` only before the quotes.
use model::cluster::site;

use super::domain::ascii_domains;
use super::doubt::{Doubt, ambiguity};
use super::entry::{Entry, PLUS_SIGNS, QUOTES, SEPARATORS, numbered, row};
use super::{List, ListKind};
use crate::text::trim;

/// Returns the one line that is stored for what a person has entered as the value of any cluster setting.
///
/// # Errors
/// If it is a doubtful list, or has text but no entry: an empty value would restore the default.
pub fn stored_form(setting: &str, text: &str) -> Result<String, Doubt> {
    if site::has_lines(setting) {
        return Ok(site::escape(text));
    }
    if setting == "api.limits.per_route" {
        return Ok(Vec::from_iter(stored(text).map(|it| it.text)).join(" "));
    }
    let Some(kind) = ListKind::of_setting(setting) else {
        return Ok(text.trim().to_owned());
    };
    let entries = List::read_new(text, kind)?;
    if entries.is_empty() && !text.trim().is_empty() {
        let cause = "the list has only comments and separators: # begins a comment";
        return Err(Doubt(cause.to_owned()));
    }
    let texts = entries.into_iter().map(|entry| match kind {
        ListKind::Domains => ascii_domains(entry.text).map_err(|it| Doubt::new(entry, kind, it)),
        ListKind::Words | ListKind::WordFile | ListKind::Names => Ok(written(entry, kind)),
    });
    Ok(texts.collect::<Result<Vec<_>, _>>()?.join(", "))
}

/// Returns the entries of a value that is in use. Each comma ends one, even after a quote or in a comment.
pub fn stored(value: &str) -> impl Iterator<Item = Entry<'_>> {
    numbered(value).flat_map(|(number, line)| {
        let cells = line.split([',', '，']).map(trim);
        let cells = cells.filter_map(|it| it.split('\t').next());
        cells.flat_map(move |it| row(number, it, false))
    })
}

/// Keeps the quotes without which an entry could be doubted or misread when it is entered again.
fn written(entry: Entry<'_>, kind: ListKind) -> String {
    // The word filter treats both alike.
    let text = entry.text.replace(',', ";").replace('，', "；");
    let word = text.strip_prefix(PLUS_SIGNS).unwrap_or(&text);
    let plus = &text[..text.len() - word.len()];
    let is_doubtful = text.contains(char::is_whitespace) || ambiguity(&text, kind).is_some();
    let needs_quotes = (entry.is_quoted && is_doubtful)
        || text.contains(SEPARATORS)
        || word.starts_with(QUOTES.map(|(open, _)| open));
    let has_quotes = !plus.is_empty() && Entry::new(entry.line, &text).is_quoted;
    let mut quotes = QUOTES.into_iter();
    match quotes.find(|&(open, close)| !word.contains([open, close])) {
        Some((open, close)) if needs_quotes && !has_quotes => format!("{plus}{open}{word}{close}"),
        _ => text,
    }
}
