//! A text as the filter compares it: small letters of usual width, without accents and hidden characters.
//!
//! Each of its letters knows its place in the original, because their lengths differ: `ﬁ` becomes `fi`.
//!
//! Punctuation and spaces between words become one space. Between single letters they are left out, so that
//! `s p a m` is found. They stay between longer words, where the end of one and the start of the next are
//! often a third word. Chinese has no spaces around a word, so there one single letter beside the gap is enough, as in
//! `这是敏 感 词吗`, unless the gap ends a clause.
use std::ops::Range;

use model::text::is_hidden;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// A text to search in, and its letters in the same order.
pub(super) struct FoldedText {
    pub(super) text: String,
    letters: Vec<FoldedLetter>,
}

struct FoldedLetter {
    /// Where it begins in the folded text.
    at: usize,
    /// The character from which it comes, in the original.
    from: Range<usize>,
    /// It is inside a word of a script that has spaces between words.
    continues: bool,
    /// It stands alone, and its script has spaces between words.
    is_single: bool,
}

/// What was before a character.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Before {
    Nothing,
    /// A letter of a script that has spaces between words.
    Spaced,
    /// Another letter.
    Dense,
    /// A gap from this place on. In front of it was a letter that stands alone, or not.
    Gap {
        from: usize,
        is_after_single: bool,
    },
}

impl FoldedText {
    pub(super) fn new(text: &str) -> Self {
        let mut folded = Self {
            text: String::with_capacity(text.len()),
            letters: Vec::with_capacity(text.len()),
        };
        let shown = text.char_indices().filter(|(_, letter)| is_shown(*letter));
        let mut shown = shown.peekable();
        let mut before = Before::Nothing;
        // The last letter had a gap on both sides.
        let mut is_single = false;
        // The last letter was Chinese, and its clause goes on.
        let mut is_in_chinese = false;
        while let Some((at, letter)) = shown.next() {
            if !is_of_word(letter) {
                is_in_chinese &= !ends_clause(letter);
                if matches!(before, Before::Spaced | Before::Dense) {
                    before = Before::Gap {
                        from: at,
                        is_after_single: is_single,
                    };
                }
                continue;
            }
            let is_last = shown.peek().is_none_or(|(_, next)| !is_of_word(*next));
            is_single = is_last && matches!(before, Before::Nothing | Before::Gap { .. });
            if let Before::Gap {
                from,
                is_after_single,
            } = before
            {
                let is_within_word = if is_in_chinese && is_chinese(letter) {
                    is_single || is_after_single
                } else {
                    is_single && is_after_single
                };
                if !is_within_word {
                    folded.push(' ', from..at, Before::Nothing, false);
                }
            }
            is_in_chinese = is_chinese(letter);
            let from = at..at + letter.len_utf8();
            fold(letter, |part| {
                before = folded.push(part, from.clone(), before, is_single);
            });
        }
        folded
    }

    /// Returns the place in the original from the first letter to the last one; `None` without letters.
    pub(super) fn whole(&self) -> Option<Range<usize>> {
        Some(self.letters.first()?.from.start..self.letters.last()?.from.end)
    }

    /// Returns the place in the original of something that was found at `found`; `None` if it is only a
    /// part of a word. Scripts without spaces have no words in this sense.
    pub(super) fn word(&self, found: Range<usize>) -> Option<Range<usize>> {
        let start = self.letters.partition_point(|it| it.at < found.start);
        let end = self.letters.partition_point(|it| it.at < found.end);
        let letters = self.letters.get(start..end)?;
        let (first, last) = (letters.first()?, letters.last()?);
        let is_part = first.continues || self.letters.get(end).is_some_and(|it| it.continues);
        // `a b` is rarely meant as `ab`.
        let is_chance = letters.len() == 2 && first.is_single && last.is_single;
        (!is_part && !is_chance).then_some(first.from.start..last.from.end)
    }

    /// Adds a letter, and returns what it is for the next one.
    fn push(&mut self, part: char, from: Range<usize>, before: Before, is_single: bool) -> Before {
        let is_spaced = has_spaces(part);
        self.letters.push(FoldedLetter {
            at: self.text.len(),
            from,
            continues: is_spaced && before == Before::Spaced,
            is_single: is_spaced && is_single,
        });
        self.text.push(part);
        if is_spaced {
            Before::Spaced
        } else {
            Before::Dense
        }
    }
}

/// Accents are left out, like characters that cannot be seen.
fn is_shown(letter: char) -> bool {
    let is_accent = matches!(letter, '\u{300}'..='\u{36f}');
    let is_known = letter.is_ascii() || is_common(letter) || is_wide_clause_end(letter);
    is_known || !is_accent && !is_hidden(letter)
}

/// Nearly all letters of Chinese, Japanese and Korean texts. They have one form only, which saves questions
/// to larger tables.
fn is_common(letter: char) -> bool {
    matches!(
        letter,
        '\u{3041}'..='\u{309f}'
            | '\u{30a1}'..='\u{30fa}'
            | '\u{30fc}'..='\u{30ff}'
            | '\u{4e00}'..='\u{9fff}'
            | '\u{ac00}'..='\u{d7a3}'
    )
}

fn is_chinese(letter: char) -> bool {
    matches!(letter, '\u{4e00}'..='\u{9fff}')
}

fn ends_clause(sign: char) -> bool {
    is_wide_clause_end(sign) || matches!(sign, ',' | '!' | '?' | ';' | ':' | '\n')
}

/// The most frequent punctuation in Chinese texts. Checking it first saves lookups in Unicode's tables.
fn is_wide_clause_end(sign: char) -> bool {
    matches!(sign, '，' | '。' | '！' | '？' | '；' | '：' | '、')
}

fn is_of_word(letter: char) -> bool {
    match letter {
        '\0'..='\x7f' => letter.is_ascii_alphanumeric(),
        _ if is_common(letter) => true,
        _ if is_wide_clause_end(letter) => false,
        _ => letter.is_alphanumeric() || is_combining_mark(letter),
    }
}

/// Whether words of this letter's script stand between spaces, as in Latin, Greek, Cyrillic, Arabic or Hindi.
/// In Chinese, Japanese and Thai they do not, and Korean words have endings.
fn has_spaces(letter: char) -> bool {
    matches!(letter, '\0'..='\u{dff}' | '\u{10a0}'..='\u{10ff}' | '\u{1e00}'..='\u{1fff}')
}

/// Gives the usual form of a letter to `push`, part by part.
fn fold(letter: char, mut push: impl FnMut(char)) {
    match letter {
        '\0'..='\x7f' => push(letter.to_ascii_lowercase()),
        _ if is_common(letter) => push(letter),
        _ => {
            let parts = || std::iter::once(letter).nfkd();
            if parts()
                .next()
                .is_some_and(|first| first.is_ascii_alphanumeric())
            {
                let plain = parts().filter(char::is_ascii_alphanumeric);
                plain.for_each(|part| push(part.to_ascii_lowercase()));
            } else {
                let usual = std::iter::once(letter).nfkc();
                usual.flat_map(char::to_lowercase).for_each(push);
            }
        }
    }
}
