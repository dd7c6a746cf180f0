//! Decides whether and how well a document matches a query.
use super::table::Kind;
use super::text::{self, Class, Gram};

/// A longer query has no loose matches, so that a `u64` has a bit for each of its offsets.
const LOOSE_BYTES_MAX: usize = 63;

/// The kinds of matches, from worst to best.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Match {
    /// A title has a Chinese or Japanese term in pieces, a name is spelled by the query, or the last Korean syllable
    /// is incomplete.
    Loose,
    /// The document has each term. A term in a script with spaces must begin a word.
    Words,
    /// The query is a whole hashtag or name.
    Key,
}

/// A folded query. One without letters, digits and emoji matches nothing.
pub struct Query {
    pub(super) key: String,
    terms: Vec<String>,
    /// The keystrokes of the last term, if it is Korean and longer than the syllable that may still be incomplete.
    typed: Option<String>,
}

impl Query {
    #[must_use]
    pub fn new(text: &str) -> Self {
        let folded = text::fold(text);
        let mut terms = Vec::new();
        for word in folded.split_whitespace() {
            // `iphone15手机壳` is three terms, but `t恤` and `ps5` are one.
            let letters: Vec<_> = word.chars().collect();
            let mut term = String::new();
            let mut previous = 0;
            for run in letters.chunk_by(|a, b| Class::of(*a) == Class::of(*b)) {
                if previous > 1 && run.len() > 1 {
                    terms.push(std::mem::take(&mut term));
                }
                term.extend(run);
                previous = run.len();
            }
            terms.push(term);
        }
        let key = terms.concat();
        let is_hangul = |it| matches!(it, '\u{1100}'..='\u{11ff}' | '\u{ac00}'..='\u{d7a3}');
        let last = terms
            .last()
            .filter(|it| it.ends_with(is_hangul) && key.matches(is_hangul).count() > 1);
        let typed = last.map(|it| text::keystrokes(it));
        Self { key, terms, typed }
    }

    /// Returns grams that each match of this kind has; none if there can be no such match.
    pub(super) fn grams(&self, wanted: Match, kind: Kind) -> Vec<Gram> {
        let words = |term: &String| text::word_grams(term);
        match (wanted, kind) {
            _ if self.key.is_empty() => Vec::new(),
            (Match::Key, _) => vec![text::key_gram(&self.key)],
            (Match::Words, _) => self.terms.iter().flat_map(words).collect(),
            (Match::Loose, _) if self.key.len() > LOOSE_BYTES_MAX => Vec::new(),
            (Match::Loose, _) if self.typed.is_some() => {
                let complete = self
                    .key
                    .chars()
                    .rev()
                    .skip(1)
                    .filter(|it| Class::of(*it) == Class::Dense);
                complete.flat_map(|it| words(&it.to_string())).collect()
            }
            (Match::Loose, Kind::Names) if self.key.len() == 1 => {
                text::spelling_grams(&format!(" {}", self.key), |_| [])
            }
            (Match::Loose, Kind::Names) => text::spelling_grams(&self.key, |_| []),
            (Match::Loose, Kind::Titles) if !self.terms.iter().any(|it| is_divisible(it)) => {
                Vec::new()
            }
            (Match::Loose, Kind::Titles) => {
                let grams = |term| {
                    let mut grams = words(term);
                    // Only the pairs at both ends cannot span two pieces. Pairs alternate with characters.
                    if is_divisible(term) {
                        grams.drain(3..grams.len() - 3);
                    }
                    grams
                };
                self.terms.iter().flat_map(grams).collect()
            }
        }
    }

    /// Returns the best kind of match.
    pub(super) fn check(&self, document: &str, kind: Kind) -> Option<Match> {
        if text::keys(document).any(|key| key == self.key) {
            return Some(Match::Key);
        }
        let mut missing = self.terms.iter().filter(|it| !has_term(document, it));
        let Some(first) = missing.next() else {
            return Some(Match::Words);
        };
        let is_begun = |typed: &String| {
            self.terms.last() == Some(first) && text::keystrokes(document).contains(typed)
        };
        let is_loose = self.key.len() <= LOOSE_BYTES_MAX
            && match kind {
                _ if self.typed.as_ref().is_some_and(is_begun) => true,
                Kind::Names => text::keys(document).any(|name| spells(&self.key, name)),
                Kind::Titles => {
                    has_pieces(document, first) && missing.all(|it| has_pieces(document, it))
                }
            };
        is_loose.then_some(Match::Loose)
    }

    /// Returns how many terms a folded text has, and how many it lacks.
    pub(super) fn count_terms(&self, folded: &str) -> (usize, usize) {
        let has = |it: &&String| {
            has_term(folded, it) || (it.len() <= LOOSE_BYTES_MAX && has_pieces(folded, it))
        };
        let found = self.terms.iter().filter(has).count();
        (found, self.terms.len() - found)
    }
}

fn has_term(document: &str, term: &str) -> bool {
    let first = term.chars().next().map(Class::of);
    let begins_word = |(at, _)| document[..at].chars().next_back().map(Class::of) != first;
    document.contains(term)
        && (first == Some(Class::Dense) || document.match_indices(term).any(begins_word))
}

fn is_divisible(term: &str) -> bool {
    term.chars().count() >= 4 && term.chars().all(|it| Class::of(it) == Class::Dense)
}

/// Returns whether `term` consists of pieces of at least two characters that the document has. People do not put
/// spaces between Chinese words, so `猫咪可爱` must find `可爱的猫咪`.
fn has_pieces(document: &str, term: &str) -> bool {
    if !is_divisible(term) {
        return false;
    }
    let mut offsets: Vec<_> = term.char_indices().map(|(at, _)| at).collect();
    offsets.push(term.len());
    let mut reached = 1_u64;
    for (index, &start) in offsets.iter().enumerate() {
        for &end in offsets.iter().skip(index + 2).take(2) {
            if reached >> start & 1 == 1 && document.contains(&term[start..end]) {
                reached |= 1 << end;
            }
        }
    }
    reached >> term.len() == 1
}

/// Returns whether `query` spells consecutive characters of `name`. Each may be written as itself, as any of its
/// pinyin syllables, or as an initial. The last syllable may be incomplete.
fn spells(query: &str, name: &str) -> bool {
    // The offsets in the query up to which the characters so far are spelled.
    let mut reached = 0_u64;
    for character in name.chars() {
        let mut starts = std::mem::take(&mut reached) | 1;
        while starts != 0 {
            let at = starts.trailing_zeros() as usize;
            starts &= starts - 1;
            let rest = &query[at..];
            if rest.starts_with(character) {
                reached |= 1 << (at + character.len_utf8());
            }
            for syllable in text::readings(character) {
                let pairs = syllable.bytes().zip(rest.bytes());
                let common = pairs.take_while(|(a, b)| a == b).count();
                let ends = [1, text::initial(syllable), syllable.len(), rest.len()];
                for length in ends.into_iter().filter(|it| *it <= common) {
                    reached |= 1 << (at + length);
                }
            }
        }
        if reached >> query.len() == 1 {
            return true;
        }
    }
    false
}
