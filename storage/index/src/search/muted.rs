//! Finds a user's muted words and hashtags in a video, with the folding of the search.
use super::text::{self, Class};

/// `#tag` matches only that hashtag. Any other entry matches as whole words, which includes hashtags. In scripts
/// without spaces, it matches anywhere.
#[derive(Debug, Default)]
pub struct MutedWords {
    tags: Vec<String>,
    phrases: Vec<String>,
}

impl MutedWords {
    /// Ignores the entries without a letter, a digit or an emoji.
    pub fn new<'a>(entries: impl IntoIterator<Item = &'a String>) -> Self {
        let mut muted = Self::default();
        for entry in entries {
            // `#a-b` is no hashtag, because that ends at the hyphen.
            let tag = entry.strip_prefix(['#', '＃']);
            let (list, folded) = match tag.is_some_and(|it| text::tags(entry) == [it]) {
                true => (&mut muted.tags, text::key(entry)),
                false => (&mut muted.phrases, words(entry)),
            };
            list.extend(Some(folded).filter(|it| !it.is_empty()));
        }
        muted
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tags.is_empty() && self.phrases.is_empty()
    }

    /// Returns whether one of `entries` is in a video's title or description.
    #[must_use]
    pub fn any_in(entries: &[String], texts: [&str; 2]) -> bool {
        let muted = Self::new(entries);
        texts.iter().any(|text| muted.are_in(text))
    }

    /// Returns whether a title or a description has one of the entries.
    #[must_use]
    pub fn are_in(&self, text: &str) -> bool {
        let folded = words(text);
        self.phrases.iter().any(|it| has_phrase(&folded, it))
            || text::tags(text)
                .into_iter()
                .any(|it| self.tags.contains(&text::key(it)))
    }
}

/// Returns the folded words with one space between them.
fn words(text: &str) -> String {
    let folded: String = text::folded(text).collect();
    folded.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn has_phrase(text: &str, phrase: &str) -> bool {
    let is_boundary = |inner: Option<char>, outer: Option<char>| {
        let class = inner.map(Class::of);
        class == Some(Class::Dense) || class != outer.map(Class::of)
    };
    // A flag is a pair of regional indicators, so a match must not begin in the middle of one.
    let is_indicator = |it: &char| matches!(it, '\u{1f1e6}'..='\u{1f1ff}');
    let splits_flag = |at: usize| {
        phrase.chars().next().as_ref().is_some_and(is_indicator)
            && text[..at].chars().rev().take_while(is_indicator).count() % 2 == 1
    };
    text.match_indices(phrase).any(|(at, _)| {
        !splits_flag(at)
            && is_boundary(phrase.chars().next(), text[..at].chars().next_back())
            && is_boundary(
                phrase.chars().next_back(),
                text[at + phrase.len()..].chars().next(),
            )
    })
}

#[test]
fn whole_words_and_hashtags_match_in_any_spelling() {
    for (entry, found, passing) in [
        (
            "cat",
            "A CAT!|#cat|ｃａｔ|好看cat|c\u{200b}at",
            "category|cats|#catlife|bobcat",
        ),
        (
            "#cat",
            "a #Cat|好看＃cat#x",
            "cat|#cats|https://a.example/#cat",
        ),
        (
            "season  finale",
            "the Season\nfinale|season-finale",
            "season of the finale",
        ),
        ("#sci-fi", "#sci-fi|sci fi", "#sci"),
        ("café", "CAFE|cafe\u{301}", "cafeteria"),
        ("剧透", "别剧透啊|別劇透啊", "剧情透露"),
        ("🕷", "look🕷\u{fe0f}", "🕸"),
        ("🇸🇪", "🇺🇸🇸🇪|a🇸🇪🇸🇪", "🇺🇸🇪🇸"),
        ("c++", "c++", "abc"),
    ] {
        let muted = MutedWords::new([&entry.to_owned()]);
        assert!(found.split('|').all(|it| muted.are_in(it)), "{entry}");
        assert!(!passing.split('|').any(|it| muted.are_in(it)), "{entry}");
    }
    assert!(MutedWords::new(&["#", "?!"].map(str::to_owned)).is_empty());
}
