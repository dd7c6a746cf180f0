//! Folds text for matching, and extracts its hashtags and grams.
use std::collections::HashMap;
use std::sync::LazyLock;

use caseless::Caseless as _;
use pinyin::ToPinyinMulti as _;
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::canonical_combining_class;
use unicode_normalization::char::is_combining_mark;

/// Grams are hashed to this many bits, which bounds the number of lists. A collision only adds candidates.
const GRAM_BITS: u32 = 16;
/// The longest beginning of a word that is a gram.
const PREFIX_MAX: usize = 6;
/// Normalization can expand a character to 18. The rest of such a text is ignored.
const FOLDED_MAX: usize = 200;
const SEED: u64 = 0xcbf2_9ce4_8422_2325;

/// Maps traditional and Japanese characters to simplified ones.
static SIMPLIFIED: LazyLock<HashMap<char, char>> = LazyLock::new(|| {
    let lines = include_str!("variants.txt").lines();
    let groups = lines
        .filter(|it| !it.starts_with('#'))
        .flat_map(str::split_whitespace);
    let pairs = groups.flat_map(|it| it.chars().skip(1).zip(it.chars().take(1).cycle()));
    pairs.collect()
});

pub(super) type Gram = u32;

/// The class of a folded character. A word ends where the class changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Separator,
    Digit,
    /// Of a script with spaces between words, such as Latin, Cyrillic or Arabic.
    Spaced,
    /// Chinese, Japanese, Korean, Thai and emoji: a match may begin at any character.
    Dense,
}

impl Class {
    pub(super) fn of(character: char) -> Self {
        match character {
            '0'..='9' => Self::Digit,
            '\u{4e00}'..='\u{9fff}' | '\u{2600}'..='\u{27bf}' | '\u{1f000}'..='\u{1faff}' => {
                Self::Dense
            }
            _ if !character.is_alphanumeric() && !is_combining_mark(character) => Self::Separator,
            '\0'..='\u{dff}' | '\u{10a0}'..='\u{10ff}' | '\u{1e00}'..='\u{1fff}' => Self::Spaced,
            _ => Self::Dense,
        }
    }
}

/// Returns the distinct hashtags of a title as written: `#` or `＃`, then letters, digits and `_`. No space need
/// precede one, as in `好看#猫咪#可爱`. The fragment of a URL is none.
#[must_use]
pub fn tags(title: &str) -> Vec<&str> {
    let is_inner = |it: char| {
        it.is_alphanumeric() || is_combining_mark(it) || matches!(it, '_' | '\u{200c}' | '\u{200d}')
    };
    let mut tags = Vec::new();
    let mut parts = title.split(['#', '＃']);
    let mut before = parts.next().unwrap_or_default();
    for part in parts {
        let mut word = before.rsplit(|it: char| !it.is_ascii_graphic()).take(1);
        let tag = part.split(|it| !is_inner(it)).next().unwrap_or_default();
        if tag.contains(char::is_alphanumeric)
            && !word.any(|it| it.contains("://"))
            && !tags.contains(&tag)
        {
            tags.push(tag);
        }
        before = part;
    }
    tags
}

/// Returns the distinct hashtags of a video: all in its title, and the first in its description, up to 30 or 400 bytes.
#[must_use]
pub fn video_tags<'a>(title: &'a str, description: &'a str) -> Vec<&'a str> {
    let mut all = tags(title);
    let mut bytes = 0;
    for tag in tags(description).into_iter().take(30) {
        bytes += tag.len();
        if bytes <= 400 && !all.contains(&tag) {
            all.push(tag);
        }
    }
    all
}

/// Folds width, case, accents, katakana and variants of Chinese characters. Separators become spaces.
pub(super) fn fold(text: &str) -> String {
    folded(text).take(FOLDED_MAX).collect()
}

/// Like [`fold`], without a limit.
pub(super) fn folded(text: &str) -> impl Iterator<Item = char> {
    let is_ignored = |it: char| {
        let is_accent_or_skin_tone =
            matches!(it, '\u{300}'..='\u{36f}' | '\u{1f3fb}'..='\u{1f3ff}');
        // By their combining classes: the nukta of Indic scripts, and the vowel points of Hebrew, Arabic and Syriac.
        let is_optional = matches!(canonical_combining_class(it), 7 | 10..=36);
        // Tatweel, and the other Arabic marks, to which decomposition moves hamza and madda.
        let is_arabic_mark =
            it == '\u{640}' || (matches!(it, '\u{600}'..='\u{6ff}') && is_combining_mark(it));
        is_optional || is_arabic_mark || is_accent_or_skin_tone || model::text::is_hidden(it)
    };
    let plain = text.nfkd().filter(move |it| !is_ignored(*it));
    plain
        .default_case_fold()
        .nfc()
        .map(|character| match character {
            'ァ'..='ヶ' => char::from_u32(u32::from(character) - 0x60).unwrap_or(character),
            'đ' => 'd',
            'ı' => 'i',
            'ł' => 'l',
            'ø' => 'o',
            // Alef wasla, teh marbuta, alef maksura and Persian yeh, and Persian kaf.
            '\u{671}' => '\u{627}',
            '\u{629}' => '\u{647}',
            '\u{649}' | '\u{6cc}' => '\u{64a}',
            '\u{6a9}' => '\u{643}',
            _ if Class::of(character) == Class::Separator => ' ',
            '\0'..='\u{33ff}' => character,
            _ => *SIMPLIFIED.get(&character).unwrap_or(&character),
        })
}

/// Replaces traditional Chinese characters with simplified ones, except those that Simplified Chinese uses too.
#[must_use]
pub fn simplified(text: &str) -> String {
    let simplify = |it| match it {
        '著' | '乾' | '藉' | '徵' => it,
        _ => *SIMPLIFIED.get(&it).unwrap_or(&it),
    };
    text.chars().map(simplify).collect()
}

/// Returns the form in which hashtags and whole names are compared.
pub(super) fn key(name: &str) -> String {
    fold(name).replace(' ', "")
}

/// Returns a hash that the spellings of a hashtag share.
pub(crate) fn tag_hash(tag: &str) -> u64 {
    hash(&key(tag))
}

/// Returns `text#key#key`: the folded text, its Arabic words without their article, and the distinct keys of `names`.
pub(super) fn document<'a>(text: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let folded = fold(text);
    let mut document = folded.clone();
    for stem in folded.split(' ').filter_map(without_article) {
        document.extend([" ", stem]);
    }
    for key in names.into_iter().map(key) {
        if !key.is_empty() && !keys(&document).any(|it| it == key) {
            document.extend(["#", &key]);
        }
    }
    document
}

/// Removes the Arabic article from a folded word, with a conjunction and a preposition before it.
pub(super) fn without_article(word: &str) -> Option<&str> {
    let word = word.strip_prefix(['و', 'ف']).unwrap_or(word);
    let stem = ["ال", "بال", "كال", "لل"]
        .into_iter()
        .find_map(|it| word.strip_prefix(it));
    stem.filter(|it| it.chars().count() >= 2)
}

/// Returns Korean text as the letters that are typed. While typing, a consonant first ends one syllable, and then
/// moves to the next one, so final consonants become initial ones.
pub(super) fn keystrokes(text: &str) -> String {
    const FINALS: &str = "ㄱ ㄲ ㄱㅅ ㄴ ㄴㅈ ㄴㅎ ㄷ ㄹ ㄹㄱ ㄹㅁ ㄹㅂ ㄹㅅ ㄹㅌ ㄹㅍ ㄹㅎ ㅁ ㅂ ㅂㅅ ㅅ ㅆ ㅇ ㅈ ㅊ ㅋ ㅌ ㅍ ㅎ";
    let mut typed = String::new();
    for letter in text.nfd() {
        let keys = match letter {
            '\u{11a8}'..='\u{11c2}' => FINALS.split(' ').nth(letter as usize - 0x11a8),
            '\u{116a}'..='\u{1174}' => "ㅗㅏ ㅗㅐ ㅗㅣ ㅛ ㅜ ㅜㅓ ㅜㅔ ㅜㅣ ㅠ ㅡ ㅡㅣ"
                .split(' ')
                .nth(letter as usize - 0x116a),
            _ => None,
        };
        match keys {
            Some(keys) => typed.extend(keys.nfkd()),
            None => typed.push(letter),
        }
    }
    typed
}

pub(super) fn keys(document: &str) -> impl Iterator<Item = &str> {
    document.split('#').skip(1)
}

/// Returns each dense character, each pair of them, and the beginnings of other words, in the order of the text.
pub(super) fn word_grams(folded: &str) -> Vec<Gram> {
    let mut grams = Vec::with_capacity(folded.len());
    let mut previous = Class::Separator;
    let mut state = SEED;
    let mut length = 0;
    for character in folded.chars() {
        let class = Class::of(character);
        if class != std::mem::replace(&mut previous, class) {
            state = SEED;
            length = 0;
        }
        state = mix(state, character);
        length += 1;
        if class == Class::Dense && length > 1 {
            grams.push(gram(state));
            state = mix(SEED, character);
            length = 1;
        }
        if class != Class::Separator && length <= PREFIX_MAX {
            grams.push(gram(state));
        }
    }
    grams
}

/// This has more bits than other grams, so that a rare hashtag does not share the list of a common one.
pub(super) fn key_gram(key: &str) -> Gram {
    (hash(key) >> 32) as Gram | 1 << GRAM_BITS
}

/// Returns the dense characters of a name, and each pair of other characters that is adjacent in one of its
/// spellings. The first letter of each syllable also makes a pair with a space.
pub(super) fn spelling_grams<R>(name: &str, readings: impl Fn(char) -> R) -> Vec<Gram>
where
    R: IntoIterator<Item = &'static str>,
{
    let pair = |first, second| gram(mix(mix(!SEED, first), second));
    let mut grams = Vec::new();
    let mut ends = Vec::new();
    for character in name.chars() {
        let before = std::mem::take(&mut ends);
        if Class::of(character) == Class::Dense {
            grams.push(gram(mix(SEED, character)));
        } else {
            grams.extend(before.iter().map(|end| pair(*end, character)));
            ends.push(character);
        }
        for syllable in readings(character) {
            let at = |index: usize| char::from(syllable.as_bytes()[index]);
            grams.extend(before.iter().chain(&[' ']).map(|end| pair(*end, at(0))));
            grams.extend((1..syllable.len()).map(|index| pair(at(index - 1), at(index))));
            ends.extend([0, initial(syllable) - 1, syllable.len() - 1].map(at));
        }
        ends.sort_unstable();
        ends.dedup();
    }
    grams
}

/// Returns all pinyin syllables of a folded character, as they are typed. Names often use a rare one.
///
/// The crate's first reading would not do: for some traditional forms, such as 鯽, it is an obsolete one.
pub(super) fn readings(character: char) -> impl Iterator<Item = &'static str> {
    let known = character.to_pinyin_multi().into_iter().flatten();
    let typed = known.flat_map(|reading| match reading.plain() {
        "lü" => ["lv", "lu"],
        "nü" => ["nv", "nu"],
        "lüe" => ["lve", "lue"],
        "nüe" => ["nve", "nue"],
        plain => [plain, ""],
    });
    // The readings of 乾, 著 and 藉, which are folded to these.
    let lost = [('干', "qian"), ('着', "zhu"), ('借', "ji")].into_iter();
    let lost = lost.filter(move |it| it.0 == character).map(|it| it.1);
    typed
        .chain(lost)
        .filter(|it| !it.is_empty() && it.is_ascii())
}

/// Returns the length of a syllable's initial: 2 for `zh`, `ch` and `sh`, otherwise 1.
pub(super) fn initial(syllable: &str) -> usize {
    1 + usize::from(syllable.as_bytes().get(1) == Some(&b'h'))
}

/// A multiplicative hash that is the same on all nodes. Use its high bits.
pub(super) fn hash(text: &str) -> u64 {
    text.chars().fold(SEED, mix)
}

fn mix(state: u64, character: char) -> u64 {
    (state.rotate_left(23) ^ u64::from(character)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

fn gram(state: u64) -> Gram {
    Gram::try_from(state >> (u64::BITS - GRAM_BITS)).expect("a gram has few bits")
}
