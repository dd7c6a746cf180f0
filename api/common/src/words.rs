//! The filter for sensitive words in names, titles, comments and messages.
//!
//! A [list] has words or phrases. An entry that begins with `+` is an exception: it is allowed although it
//! contains a listed word. `#` begins a comment:
//!
//! ```text
//! # finds "spam", "SPAM", "ｓｐａｍ" and "s p a m", but not "spammer"
//! spam
//! # finds "coño" and "COÑO", but not "cono"; without its accent it would find all three
//! coño
//! # finds these characters anywhere
//! 敏感词
//! # finds "$pam", but not "pam"
//! $pam
//! # says nothing about "不敏感词典"
//! +敏感词典
//! ```
//!
//! The node that receives a request applies the filter, so the command contains the final text.
mod folded;
mod review;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::path::Path;

use aho_corasick::{AhoCorasick, AhoCorasickKind};

use self::folded::{Accents, FoldedText};
pub use self::review::{WordReview, file_checksum};
use crate::list::{self, Entry, List, ListKind};
use crate::options::WordOptions;
use crate::{redact, text};

/// The largest file with words: about a million.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// At the ends of a word, these stand for letters or belong to it: `$pam`, `c++`.
const SIGNS: [char; 8] = ['$', '@', '!', '+', '#', '*', '€', '£'];

/// Finds the words of a list.
#[derive(Default)]
pub struct WordFilter {
    /// `None` without words. The allowed ones come last.
    words: Option<AhoCorasick>,
    sensitive: usize,
    /// For the few words that have some, by their number.
    signs: BTreeMap<usize, EndSigns>,
    /// For the words that have some, by their number. A text must have the same.
    accents: BTreeMap<usize, Accents>,
    /// A word has the Turkish `ı`, so a text's `I` may stand for that.
    has_dotless_i: bool,
}

/// Where a text has listed words, in bytes.
#[derive(Default)]
struct Matches {
    /// Each with whether the listed word has accents.
    sensitive: Vec<(Range<usize>, bool)>,
    allowed: Vec<Range<usize>>,
    /// Those of `allowed` where the text has the same accents as the list.
    allowed_exactly: Vec<Range<usize>>,
}

/// The [`SIGNS`] at the two ends of a word. Folding drops them, but a text must have them: otherwise `a$$` in the
/// list would find each `a`.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct EndSigns {
    before: String,
    after: String,
}

impl EndSigns {
    /// Returns those around the `letters` of a word.
    fn around(word: &str, letters: Range<usize>) -> Self {
        let before = &word[..letters.start];
        let after = &word[letters.end..];
        Self {
            before: before[before.trim_end_matches(SIGNS).len()..].to_owned(),
            after: after[..after.len() - after.trim_start_matches(SIGNS).len()].to_owned(),
        }
    }

    /// Returns the place of the `letters` of a text with these signs; `None` if the text lacks them there.
    fn widen(&self, text: &str, letters: Range<usize>) -> Option<Range<usize>> {
        let has_them = text[..letters.start].ends_with(&self.before)
            && text[letters.end..].starts_with(&self.after);
        has_them.then(|| letters.start - self.before.len()..letters.end + self.after.len())
    }
}

impl fmt::Debug for WordFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WordFilter")
            .field("sensitive", &self.sensitive)
            .finish_non_exhaustive()
    }
}

impl WordFilter {
    /// Builds the filter for these entries. 100,000 of them take about 0.3 s and 20 MB.
    ///
    /// # Errors
    /// If there are too many words.
    pub fn new<'a>(entries: impl IntoIterator<Item = &'a str>) -> Result<Self, String> {
        let mut sensitive = Vec::new();
        let mut allowed = Vec::new();
        for entry in entries {
            let (words, word) = match exception(entry) {
                Some(word) => (&mut allowed, word),
                None => (&mut sensitive, entry),
            };
            let folded = FoldedText::new(word, 'i');
            // A word without letters would be found everywhere.
            if let Some(letters) = folded.whole() {
                words.push((folded.text, EndSigns::around(word, letters), folded.accents));
            }
        }
        for words in [&mut sensitive, &mut allowed] {
            words.sort_unstable();
            words.dedup();
        }
        if sensitive.is_empty() {
            return Ok(Self::default());
        }
        let words = AhoCorasick::builder()
            // The others take five times the memory, or much more.
            .kind(Some(AhoCorasickKind::ContiguousNFA))
            .build(sensitive.iter().chain(&allowed).map(|(word, ..)| word))
            .map_err(|error| format!("the list of words cannot be used: {error}"))?;
        let mut filter = Self {
            words: Some(words),
            sensitive: sensitive.len(),
            ..Self::default()
        };
        for (number, (word, signs, accents)) in sensitive.into_iter().chain(allowed).enumerate() {
            filter.has_dotless_i |= word.contains('ı');
            if signs != EndSigns::default() {
                filter.signs.insert(number, signs);
            }
            if !accents.is_empty() {
                filter.accents.insert(number, accents);
            }
        }
        Ok(filter)
    }

    /// Makes the filter for the words in the settings and in their file. This blocks the thread.
    ///
    /// # Errors
    /// Reports why the file cannot be used.
    pub fn load(options: &WordOptions) -> Result<Self, String> {
        let text = options.file.as_deref().map(read).transpose()?;
        let text = text.unwrap_or_default();
        let in_file = List::read(&text, ListKind::WordFile).entries;
        Self::new(in_file.into_iter().chain(listed(options)).map(|it| it.text))
    }

    /// Returns the first sensitive word, as the text has it.
    #[must_use]
    pub fn find<'a>(&self, text: &'a str) -> Option<&'a str> {
        let first = self.all(text).into_iter().min_by_key(|place| place.start)?;
        text.get(first)
    }

    /// Returns the text with a `*` for each character of a sensitive word; `None` if it has none.
    #[must_use]
    pub fn masked(&self, text: &str) -> Option<String> {
        let mut places = self.all(text);
        if places.is_empty() {
            return None;
        }
        places.sort_unstable_by_key(|place| place.start);
        let mut places = places.into_iter().peekable();
        let mut hidden_until = 0;
        let letters = text.char_indices();
        let masked = letters.map(|(at, character)| {
            while let Some(place) = places.next_if(|place| place.start <= at) {
                hidden_until = hidden_until.max(place.end);
            }
            let is_shown = character.is_whitespace() || at >= hidden_until;
            if is_shown { character } else { '*' }
        });
        Some(masked.collect())
    }

    /// Returns where the text has sensitive words, in bytes.
    fn all(&self, text: &str) -> Vec<Range<usize>> {
        let Some(words) = &self.words else {
            return Vec::new();
        };
        let mut matches = Matches::default();
        self.search(words, text, 'i', &mut matches);
        if self.has_dotless_i && text.contains('I') {
            self.search(words, text, 'ı', &mut matches);
        }
        let is_allowed = covered_by(matches.allowed);
        // `+cac` does not allow a listed `cặc`.
        let is_allowed_exactly = covered_by(matches.allowed_exactly);
        let sensitive = matches
            .sensitive
            .into_iter()
            .filter(|(place, has_accents)| {
                !if *has_accents {
                    is_allowed_exactly(place)
                } else {
                    is_allowed(place)
                }
            });
        sensitive.map(|(place, _)| place).collect()
    }

    /// Adds the matches in a text whose `I` is the capital of `small_i`.
    fn search(&self, words: &AhoCorasick, text: &str, small_i: char, matches: &mut Matches) {
        let folded = FoldedText::new(text, small_i);
        for found in words.find_overlapping_iter(&folded.text) {
            let number = found.pattern().as_usize();
            let place = folded.word(found.range());
            let place = place.and_then(|letters| match self.signs.get(&number) {
                Some(signs) => signs.widen(text, letters),
                None => Some(letters),
            });
            let Some(place) = place else {
                continue;
            };
            let accents = self.accents.get(&number).map_or(&[][..], Vec::as_slice);
            let is_exact = folded.has_accents(found.range(), accents);
            if !is_exact && !accents.is_empty() {
                continue;
            }
            if number < self.sensitive {
                matches.sensitive.push((place, !accents.is_empty()));
            } else {
                matches
                    .allowed_exactly
                    .extend(is_exact.then(|| place.clone()));
                matches.allowed.push(place);
            }
        }
    }
}

/// Returns a test for whether a range lies within one of `places`.
fn covered_by(mut places: Vec<Range<usize>>) -> impl Fn(&Range<usize>) -> bool {
    // For each one: the furthest end of those that begin with it or before it.
    places.sort_unstable_by_key(|place| place.start);
    let mut furthest = 0;
    for place in &mut places {
        furthest = place.end.max(furthest);
        place.end = furthest;
    }
    move |place| {
        let count = places.partition_point(|other| other.start <= place.start);
        let last = places[..count].last();
        last.is_some_and(|other| place.end <= other.end)
    }
}

/// Checks that this node can use a word list file. This blocks the thread.
///
/// # Errors
/// The reason why it cannot.
pub fn check_file(path: &str) -> Result<(), String> {
    read(path).map(drop)
}

/// Like [`check_file`], for a file that is about to be used for the first time.
///
/// # Errors
/// Also its first doubtful entry.
pub fn check_new_file(path: &str) -> Result<(), String> {
    let text = read(path)?;
    let entries = List::read_new(&text, ListKind::WordFile);
    entries
        .map(drop)
        .map_err(|doubt| format!("{path}, {doubt}"))
}

fn read(path: &str) -> Result<String, String> {
    let path = Path::new(path);
    text::read(path, FILE_BYTES_MAX).map_err(|error| {
        let path = redact::path(path);
        format!("{path} cannot be read on this node: {error}")
    })
}

/// Returns the entries of the setting `words.list`.
fn listed(options: &WordOptions) -> impl Iterator<Item = Entry<'_>> {
    let all = list::stored(options.list.as_deref().unwrap_or_default());
    all.filter_map(|mut entry| {
        if !entry.is_quoted {
            entry.text = list::without_comment(entry.text);
        }
        (!entry.text.is_empty()).then_some(entry)
    })
}

/// Returns the word that an entry allows.
fn exception(entry: &str) -> Option<&str> {
    entry.strip_prefix(list::PLUS_SIGNS)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use unicode_normalization::UnicodeNormalization as _;

    use super::*;

    fn filter(lines: &str) -> WordFilter {
        let list = List::read(lines, ListKind::WordFile);
        WordFilter::new(list.entries.iter().map(|it| it.text)).unwrap()
    }

    #[test]
    fn all_spellings_are_found() {
        let filter = filter("spam\n敏感词\nbad word\n加vx\nnaive\n# comment");
        for (text, word) in [
            ("buy SPAM now", "SPAM"),
            ("ｓＰａｍ!", "ｓＰａｍ"),
            ("𝓼𝓹𝓪𝓶", "𝓼𝓹𝓪𝓶"),
            ("a s p a m b", "s p a m"),
            ("s.p-a_m", "s.p-a_m"),
            ("sp\u{200b}am", "sp\u{200b}am"),
            ("spám", "spám"),
            ("spa\u{301}m", "spa\u{301}m"),
            ("这是敏感词吗", "敏感词"),
            ("敏 感　词", "敏 感　词"),
            ("敏*感*词", "敏*感*词"),
            ("这是敏 感 词吗", "敏 感 词"),
            ("这是敏*感*词吗", "敏*感*词"),
            ("a Bad,  word.", "Bad,  word"),
            ("请加VX", "加VX"),
            ("Naïve", "Naïve"),
        ] {
            assert_eq!(filter.find(text), Some(word), "{text}");
        }
    }

    #[test]
    fn innocent_texts_pass() {
        let filter = filter("spam\ncunt\nass\nab\n89\n敏感词\n+敏感词典\ntwat\n不吃");
        for text in [
            "",
            "Scunthorpe",
            "smartwatch",
            "a classic assassin",
            "spammer",
            "1989",
            "what wat",
            "plan a b c",
            "this pam",
            "敏感",
            "敏感的词",
            "查敏感词典",
            "他说不，吃了再走",
            "他说不 吃了再走",
            "他说：不，吃了再走",
            "comment",
        ] {
            assert_eq!(filter.find(text), None, "{text}");
        }
        // An allowed word says nothing about the same word elsewhere.
        assert_eq!(filter.find("敏感词典和敏感词"), Some("敏感词"));
        assert_eq!(WordFilter::default().find("spam"), None);
        assert_eq!(
            WordFilter::new(["", " ", "!", "+"]).unwrap().find("a !"),
            None
        );
    }

    /// Each row has a list, texts that it finds, and texts that pass. All are tried in NFC and in NFD.
    #[test]
    fn accents_and_signs_distinguish_words() {
        let rows = [
            ("cặc,coño", "cặc,CẶC,c ặ c,COÑO,c̶o̶ñ̶o̶", "các,cac,cạc,cono"),
            ("cac,+các", "cac,cặc", "các,CÁC"),
            ("cặc,+các,+cac", "cặc", "các,cac"),
            ("cafe,+cafe au lait", "café", "café au lait"),
            ("dâm,đĩ", "dâm,ĐĨ", "đâm,dấm,đi,dĩ"),
            ("dit", "địt,dít", ""),
            ("хуй,мои,ёб", "ХУЙ,ху\u{301}й,ЁБ", "хуи,мой,еб"),
            ("еб", "ёб", ""),
            ("μαλακας", "μαλάκας,ΜΑΛΑΚΑΣ", ""),
            (
                "バカ,かき",
                "バカ,ﾊﾞｶ,ハ゛カ,バ カ",
                "ハカ,パカ,バガ,かぎ,がき",
            ),
            ("시바,ㅅㅂ", "시바,시 바,ㅅㅂ", "시발,시방"),
            ("ขี,หี", "ขี,หี", "ขี้,ขี่,หู"),
            ("कम,लंड", "कम,लंड", "काम,कमी,लड"),
            (
                "sik,amcık,göt",
                "SİK,AMCIK,amcık,GÖT",
                "sık,amcik,AMCİK,got",
            ),
            ("كلب", "كَلْب,كـلب", ""),
        ];
        let forms = |text: &str| [text.nfc().collect::<String>(), text.nfd().collect()];
        let mut wrong = Vec::new();
        for (list, found, passing) in rows {
            for filter in forms(list).map(|it| WordFilter::new(it.split(',')).unwrap()) {
                let found = found.split(',').flat_map(forms);
                wrong.extend(found.filter(|text| filter.find(text) != Some(text.as_str())));
                let passing = passing.split(',').flat_map(forms);
                wrong.extend(passing.filter(|text| filter.find(text).is_some()));
            }
        }
        assert_eq!(wrong, [""; 0]);
    }

    #[test]
    fn signs_at_the_ends_belong_to_a_word() {
        let filter = filter("a$$\n$pam\nc++\n18+\n\u{feff}scam,");
        for (text, masked) in [
            ("I have a dog", None),
            ("Pam learns C at 18", None),
            ("an A$$!", Some("an ***!")),
            ("no $pam, 18+", Some("no ****, ***")),
            // Lists often have a comma behind each word.
            ("a scam", Some("a ****")),
        ] {
            assert_eq!(filter.masked(text).as_deref(), masked, "{text}");
        }
    }

    #[test]
    fn allowed_words_may_overlap() {
        let filter = filter("bad\nword\n+a bad\n+bad word here\n+a bad word");
        for (text, word) in [
            ("a bad word, a bad", None),
            ("a bad word here", None),
            ("a bad word. Bad!", Some("Bad")),
            ("a bad a word", Some("word")),
            ("bad word", Some("bad")),
        ] {
            assert_eq!(filter.find(text), word, "{text}");
        }
    }

    #[test]
    fn masks_keep_the_length_and_the_spaces() {
        let filter = filter("spam\n敏感词\nstraße\nii");
        for (text, masked) in [
            ("buy spam and SPAM", "buy **** and ****"),
            ("这是敏感词吗", "这是***吗"),
            ("s p a m", "* * * *"),
            ("STRAẞE", "******"),
            ("an İi", "an **"),
        ] {
            assert_eq!(filter.masked(text).as_deref(), Some(masked), "{text}");
        }
        assert_eq!(filter.masked("fine"), None);
    }

    #[test]
    fn quoted_entries_filter_as_they_were_entered() {
        let entered = r##""win 1,000", "#ad", junk, "+junk, food""##;
        let options = WordOptions {
            list: Some(list::stored_form("api.words.list", entered).unwrap()),
            ..WordOptions::default()
        };
        let filter = WordFilter::load(&options).unwrap();
        for word in ["win 1,000", "#ad", "junk"] {
            assert_eq!(filter.find(word), Some(word));
        }
        assert_eq!(filter.find("win 1 ad for junk food"), None);
        assert_eq!(WordReview::new(&options).unwrap().of_list, None);
    }

    #[test]
    fn a_file_and_a_list_are_one() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines =
            "\u{feff}# ours\nspam\r\n敏感词\rjunk # since May\n\u{feff}+junk food\n＋junk bond";
        std::fs::write(file.path(), lines).unwrap();
        let path = file.path().to_str().unwrap().to_owned();
        let options = WordOptions {
            list: Some("scam, 坏词，worse".to_owned()),
            file: Some(path.clone()),
            ..WordOptions::default()
        };
        let filter = WordFilter::load(&options).unwrap();
        for word in ["spam", "敏感词", "scam", "坏词", "worse", "junk"] {
            assert_eq!(filter.find(word), Some(word));
        }
        assert_eq!(filter.find("ours: junk food, junk bond"), None);
        assert_eq!(check_file(&path), Ok(()));
        std::fs::write(file.path(), b"s\0p\0a\0m\0").unwrap();
        assert!(check_file(&path).unwrap_err().contains("UTF-16"));
        std::fs::write(file.path(), b"sp\xffam").unwrap();
        let folder = std::env::temp_dir();
        for wrong in ["/no/such/file", &path, folder.to_str().unwrap()] {
            let reason = check_file(wrong).unwrap_err();
            assert!(reason.contains(wrong), "{reason}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        /// Any text can be masked: places are those of the original, however long its folded form is.
        #[test]
        fn masks_fit_any_text(text in "(\\PC|[ a-cİẞﬁ敏感词€\u{301}]){0,40}") {
            let filter = filter("€b€\na\nfi\n敏感\nb c\nss");
            if let Some(masked) = filter.masked(&text) {
                prop_assert_eq!(masked.chars().count(), text.chars().count());
                prop_assert!(filter.find(&text).is_some());
            }
        }
    }
}
