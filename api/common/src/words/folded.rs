//! Normalizes text for matching: lower case, normal width, without invisible characters, and with accents
//! separated. NFC and NFD input give the same result.
//!
//! An accent is a mark that writers may omit. Marks that make another letter stay in the text: `й`, `が`, and
//! the vowel and tone signs of Indic scripts and Thai.
//!
//! Each character records its offset in the original, because lengths can differ: `ﬁ` becomes `fi`.
//!
//! Punctuation and spaces between words become one space. Between single letters they are removed, so that `s p a
//! m` matches. They remain between longer words, because the end of one word and the start of the next often form a
//! third. Chinese has no spaces between words, so there a single character on one side of the gap is enough, as in
//! `这是敏 感 词吗`, unless the gap ends a clause.
use std::ops::Range;

use model::text::is_hidden;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::{compose, is_combining_mark};

/// Stands for the stroke of letters such as `đ`, which Unicode does not decompose.
const STROKE: char = '/';

/// The accents of a word, in order: the offset of each one's letter in the folded word, and the mark.
pub(super) type Accents = Vec<(usize, char)>;

/// A text to search in, and its letters in the same order.
pub(super) struct FoldedText {
    pub(super) text: String,
    letters: Vec<FoldedLetter>,
    pub(super) accents: Accents,
}

struct FoldedLetter {
    /// Where it begins in the folded text.
    at: usize,
    /// The character from which it comes, with its marks, in the original.
    from: Range<usize>,
    /// It is inside a word of a script that has spaces between words, or it is a sign on the letter before.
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
    /// Folds a text in which `I` is the capital of `small_i`: `i`, or `ı` as in Turkish.
    pub(super) fn new(text: &str, small_i: char) -> Self {
        let mut folded = Self {
            text: String::with_capacity(text.len()),
            letters: Vec::with_capacity(text.len()),
            accents: Vec::new(),
        };
        let shown = text
            .char_indices()
            .filter(|(_, character)| !is_attached(*character));
        let mut shown = shown.peekable();
        let mut before = Before::Nothing;
        // The last letter had a gap on both sides.
        let mut is_single = false;
        // The last letter was Chinese, and its clause continues.
        let mut is_in_chinese = false;
        while let Some((at, character)) = shown.next() {
            if !is_of_word(character) {
                is_in_chinese &= !ends_clause(character);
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
                let is_within_word = if is_in_chinese && is_chinese(character) {
                    is_single || is_after_single
                } else {
                    is_single && is_after_single
                };
                if !is_within_word {
                    folded.push(' ', from..at, Before::Nothing, false);
                }
            }
            is_in_chinese = is_chinese(character);
            let end = shown.peek().map_or(text.len(), |(next, _)| *next);
            let is_plain =
                end - at == character.len_utf8() && (character.is_ascii() || is_common(character));
            before = if is_plain {
                let small = if character == 'I' {
                    small_i
                } else {
                    character.to_ascii_lowercase()
                };
                folded.push(small, at..end, before, is_single)
            } else {
                folded.push_marked(&text[at..end], at, before, is_single)
            };
        }
        folded.accents.sort_unstable();
        folded.accents.dedup();
        folded
    }

    /// Returns whether the letters at `found` in the folded text have exactly these accents.
    pub(super) fn has_accents(&self, found: Range<usize>, accents: &[(usize, char)]) -> bool {
        let first = self.accents.partition_point(|(at, _)| *at < found.start);
        let own = self.accents[first..].iter();
        let own = own.take_while(|(at, _)| *at < found.end);
        own.map(|(at, mark)| (at - found.start, *mark))
            .eq(accents.iter().copied())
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
        let first = letters.first()?;
        let last = letters.last()?;
        let is_part = first.continues || self.letters.get(end).is_some_and(|it| it.continues);
        // `a b` is rarely meant as `ab`.
        let is_chance = letters.len() == 2 && first.is_single && last.is_single;
        (!is_part && !is_chance).then_some(first.from.start..last.from.end)
    }

    /// Adds the usual form of a character and of what is attached to it. It begins at `at` in the original.
    fn push_marked(
        &mut self,
        marked: &str,
        at: usize,
        mut before: Before,
        is_single: bool,
    ) -> Before {
        let from = at..at + marked.trim_end_matches(is_hidden).len();
        // The letter to which the next mark belongs. It is not added yet.
        let mut open = None;
        let parts = marked
            .chars()
            .filter(|it| !is_hidden(*it) && !is_ornament(*it));
        for part in parts.nfkd().flat_map(char::to_lowercase) {
            if let Some(character) = open.and_then(|base| other_letter(base, part)) {
                open = Some(character);
            } else if is_accent(part) {
                self.accents.extend(open.map(|_| (self.text.len(), part)));
            } else if is_of_word(part) {
                let (base, has_stroke) = without_stroke(part);
                if let Some(character) = open.replace(base) {
                    before = self.push(character, from.clone(), before, is_single);
                }
                self.accents
                    .extend(has_stroke.then_some((self.text.len(), STROKE)));
            }
        }
        let Some(character) = open else {
            return before;
        };
        // In Thai and similar scripts, a word does not end between a letter and its sign.
        let is_of_script = |last: char| u32::from(last) >> 7 == u32::from(character) >> 7;
        let is_sign = before == Before::Dense
            && is_combining_mark(character)
            && self.text.ends_with(is_of_script);
        let after = self.push(character, from, before, is_single);
        if let Some(last) = self.letters.last_mut() {
            last.continues |= is_sign;
        }
        after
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

/// Returns whether a character belongs to the one before it, or cannot be seen.
fn is_attached(character: char) -> bool {
    if character.is_ascii() || is_common(character) || is_wide_clause_end(character) {
        return false;
    }
    // The later parts of a decomposed Korean syllable, and the wide and narrow voicing marks of Japanese.
    let is_part = matches!(character, '\u{1161}'..='\u{11ff}' | '゛' | '゜' | 'ﾞ' | 'ﾟ');
    is_part || is_accent(character) || is_ornament(character) || is_hidden(character)
}

/// The accents of Latin, Greek and Cyrillic, the vowel points of Hebrew and Arabic, and Japanese voicing marks
/// on letters that have no voiced form.
fn is_accent(mark: char) -> bool {
    matches!(
        mark,
        '\u{300}'..='\u{36f}' | '\u{591}'..='\u{5c7}' | '\u{64b}'..='\u{65f}' | '\u{670}' | '\u{3099}' | '\u{309a}'
    ) && is_combining_mark(mark)
}

/// Lines and frames that decorate a letter, and the Arabic stroke that stretches a word.
fn is_ornament(mark: char) -> bool {
    matches!(
        mark,
        '\u{305}' | '\u{332}'..='\u{338}' | '\u{488}' | '\u{489}' | '\u{640}' | '\u{20d0}'..='\u{20f0}'
    )
}

/// Returns the letter that `base` and `mark` make, if it is one of its own and not an accented `base`.
fn other_letter(base: char, mark: char) -> Option<char> {
    match (base, mark) {
        // `İ` is the capital of `i`.
        ('i', '\u{307}') => Some('i'),
        // Russian texts mostly have `е` for `ё`, and a grave accent marks stress.
        ('е', '\u{308}') | (_, '\u{300}') => None,
        (
            '\u{400}'..='\u{4ff}'
            | '\u{1100}'..='\u{11ff}'
            | '\u{3041}'..='\u{30ff}'
            | '\u{ac00}'..='\u{d7a3}',
            _,
        ) => compose(base, mark),
        _ => None,
    }
}

/// Returns the plain form of a small letter, and whether it had a stroke.
fn without_stroke(character: char) -> (char, bool) {
    match character {
        'đ' => ('d', true),
        'ħ' => ('h', true),
        'ł' => ('l', true),
        'ø' => ('o', true),
        // Both have the same capital.
        'ς' => ('σ', false),
        _ => (character, false),
    }
}

/// Nearly all letters of Chinese, Japanese and Korean texts. They have one form only, which saves requests
/// to larger tables.
fn is_common(character: char) -> bool {
    matches!(
        character,
        '\u{3041}'..='\u{3096}'
            | '\u{30a1}'..='\u{30fa}'
            | '\u{30fc}'..='\u{30ff}'
            | '\u{4e00}'..='\u{9fff}'
            | '\u{ac00}'..='\u{d7a3}'
    )
}

fn is_chinese(character: char) -> bool {
    matches!(character, '\u{4e00}'..='\u{9fff}')
}

fn ends_clause(sign: char) -> bool {
    is_wide_clause_end(sign) || matches!(sign, ',' | '!' | '?' | ';' | ':' | '\n')
}

/// The most frequent punctuation in Chinese texts. Checking it first saves lookups in Unicode's tables.
fn is_wide_clause_end(sign: char) -> bool {
    matches!(sign, '，' | '。' | '！' | '？' | '；' | '：' | '、')
}

fn is_of_word(character: char) -> bool {
    match character {
        '\0'..='\x7f' => character.is_ascii_alphanumeric(),
        _ if is_common(character) => true,
        _ if is_wide_clause_end(character) => false,
        _ => character.is_alphanumeric() || is_combining_mark(character),
    }
}

/// Whether words of this letter's script stand between spaces, as in Latin, Greek, Cyrillic, Arabic or Hindi.
/// In Chinese, Japanese and Thai they do not, and Korean words have endings.
fn has_spaces(character: char) -> bool {
    matches!(character, '\0'..='\u{dff}' | '\u{10a0}'..='\u{10ff}' | '\u{1e00}'..='\u{1fff}')
}
