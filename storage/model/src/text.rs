//! Invisible characters and mentions.
//!
//! Names that differ only in invisible characters are the same name, and text without a visible
//! character counts as empty.

/// Unicode's `Default_Ignorable_Code_Point`: joiners, direction marks, fillers and variation
/// selectors. The name index omits them, so this table must never change.
const IGNORABLE: [(char, char); 17] = [
    ('\u{ad}', '\u{ad}'),
    ('\u{34f}', '\u{34f}'),
    ('\u{61c}', '\u{61c}'),
    ('\u{115f}', '\u{1160}'),
    ('\u{17b4}', '\u{17b5}'),
    ('\u{180b}', '\u{180f}'),
    ('\u{200b}', '\u{200f}'),
    ('\u{202a}', '\u{202e}'),
    ('\u{2060}', '\u{206f}'),
    ('\u{3164}', '\u{3164}'),
    ('\u{fe00}', '\u{fe0f}'),
    ('\u{feff}', '\u{feff}'),
    ('\u{ffa0}', '\u{ffa0}'),
    ('\u{fff0}', '\u{fff8}'),
    ('\u{1bca0}', '\u{1bca3}'),
    ('\u{1d173}', '\u{1d17a}'),
    ('\u{e0000}', '\u{e0fff}'),
];

/// Other characters that render as blank: the empty Braille pattern, annotation marks, the null
/// notehead, and blank hieroglyphs. This table must never change either.
const BLANK: [(char, char); 4] = [
    ('\u{2800}', '\u{2800}'),
    ('\u{fff9}', '\u{fffb}'),
    ('\u{1d159}', '\u{1d159}'),
    ('\u{13441}', '\u{13442}'),
];

/// Spaces, punctuation and emoji outside ASCII, which end a mention. Notifications depend on this table, so it must
/// never change. It omits `·`, `・` and `々`, which occur in names.
const NAME_ENDS: [(char, char); 19] = [
    ('\u{80}', '\u{b6}'),
    ('\u{b8}', '\u{bf}'),
    ('\u{60c}', '\u{60c}'),
    ('\u{61b}', '\u{61f}'),
    ('\u{964}', '\u{965}'),
    ('\u{1680}', '\u{1680}'),
    ('\u{2000}', '\u{200b}'),
    ('\u{200e}', '\u{206f}'),
    ('\u{2190}', '\u{2bff}'),
    ('\u{3000}', '\u{3004}'),
    ('\u{3008}', '\u{3020}'),
    ('\u{fe10}', '\u{fe1f}'),
    ('\u{fe30}', '\u{fe6f}'),
    ('\u{ff01}', '\u{ff0f}'),
    ('\u{ff1a}', '\u{ff20}'),
    ('\u{ff3b}', '\u{ff3e}'),
    ('\u{ff40}', '\u{ff40}'),
    ('\u{ff5b}', '\u{ff64}'),
    ('\u{1f000}', '\u{1faff}'),
];
pub(crate) const MENTIONS_MAX: usize = 10;
/// The length limit of user names.
const MENTION_CHARACTERS_MAX: usize = 32;

/// Returns the first ten distinct names that follow `@` or `＠` in `text`, as written. They need not exist.
///
/// A name ends at a space, an emoji or punctuation other than `_` and an inner `.` or `-`. The `@` of an email
/// address or a URL begins none. Commands depend on this function, so its results must never change.
///
/// With `own_domain`, the address `@name@example.org` yields `name` if it has that domain, and otherwise nothing.
/// Without it, an address is two names.
pub(crate) fn mentions<'a>(text: &'a str, own_domain: Option<&str>) -> Vec<&'a str> {
    let ends_name = |character: char| match character {
        '\0'..='\x7f' => {
            !character.is_ascii_alphanumeric() && !matches!(character, '_' | '.' | '-')
        }
        _ => NAME_ENDS
            .iter()
            .any(|it| (it.0..=it.1).contains(&character)),
    };
    let mut names = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(['@', '＠']) {
        if before.ends_with(|it: char| it.is_ascii_alphanumeric() || matches!(it, '_' | '/')) {
            rest = after;
            continue;
        }
        let name = after.split(ends_name).next().unwrap_or_default();
        let name = name.trim_end_matches(['.', '-']);
        rest = &after[name.len()..];
        if let Some(own) = own_domain
            && !name.is_empty()
            && name.is_ascii()
            && let Some(domain) = rest.strip_prefix('@').and_then(leading_domain)
        {
            rest = &rest[1 + domain.len()..];
            if !domain.eq_ignore_ascii_case(own) {
                continue;
            }
        }
        let is_name = (1..=MENTION_CHARACTERS_MAX).contains(&name.chars().count());
        if is_name && names.len() < MENTIONS_MAX && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Returns the parts of `name` that end at a change of script, longest first. Commands use it, so it has its own
/// fixed ranges instead of Unicode's tables.
pub(crate) fn script_prefixes(name: &str) -> impl Iterator<Item = &str> {
    let script = |character: char| match character {
        '\0'..='\u{36f}' | '\u{1e00}'..='\u{1eff}' => "Latin",
        '\u{e00}'..='\u{eff}' => "Thai and Lao",
        '\u{3040}'..='\u{309f}' => "hiragana",
        '\u{30a0}'..='\u{30ff}' => "katakana",
        '\u{3400}'..='\u{9fff}' => "Han",
        '\u{ac00}'..='\u{d7af}' => "Hangul",
        _ => "other",
    };
    let pairs = name.char_indices().rev().zip(name.chars().rev().skip(1));
    pairs
        .filter(move |((_, next), last)| script(*next) != script(*last))
        .map(|((end, _), _)| &name[..end])
}

/// Returns whether `text` has a character that a reader can see.
#[must_use]
pub fn is_visible(text: &str) -> bool {
    text.chars().any(|character| {
        !character.is_whitespace() && !character.is_control() && !is_hidden(character)
    })
}

/// Returns `text` as a reader sees it: without hidden characters, and without spaces at its ends.
pub(crate) fn visible_part(text: &str) -> String {
    let shown: String = text
        .chars()
        .filter(|character| !is_hidden(*character))
        .collect();
    shown.trim().to_owned()
}

/// Returns whether a character is invisible, although it is neither a space nor a control
/// character.
#[must_use]
pub fn is_hidden(character: char) -> bool {
    let mut ranges = IGNORABLE.iter().chain(&BLANK);
    !character.is_ascii() && ranges.any(|(first, last)| (*first..=*last).contains(&character))
}

/// Returns the domain at the start of `text`, with any port. It needs a dot, because `@ann@bob` mentions two users.
fn leading_domain(text: &str) -> Option<&str> {
    let separators = ['.', '-', ':'];
    let mut parts = text.split(|it: char| !it.is_ascii_alphanumeric() && !separators.contains(&it));
    let domain = parts
        .next()?
        .split("..")
        .next()?
        .trim_end_matches(separators);
    domain.contains('.').then_some(domain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_needs_something_to_see() {
        for shown in ["a", "\u{200b}a", "李", "👩\u{200d}💻", "❤\u{fe0f}"] {
            assert!(is_visible(shown), "{shown:?}");
        }
        let hidden =
            "\n \u{a0}\u{3000}\u{ad}\u{200b}\u{202e}\u{feff}\u{1160}\u{3164}\u{2800}\u{e0041}";
        for character in hidden.chars() {
            assert!(!is_visible(&character.to_string()), "{character:?}");
        }
        assert!(!is_visible(hidden) && !is_visible(""));
    }

    #[test]
    fn invisible_characters_are_omitted() {
        for alike in [
            "anna",
            "anna\u{2060}",
            "\u{202e}anna",
            "an\u{200d}na",
            "anna \u{200b}",
            "\u{2800}anna",
        ] {
            assert_eq!(visible_part(alike), "anna", "{alike:?}");
        }
        assert_eq!(visible_part("an na"), "an na");
    }

    #[test]
    fn mentions_are_frozen() {
        for (text, names) in [
            ("@alice, and @Bob_1's. Thanks @j.r-r.", "alice Bob_1 j.r-r"),
            ("好看@李雷，＠韩梅梅\u{2005}来@小明😀！", "李雷 韩梅梅 小明"),
            ("@佐々木さん、@玛丽·居里(O123)", "佐々木さん 玛丽·居里"),
            ("@a@b #tag @a#tag @José", "a b José"),
            ("a@example.org https://example.org/@bob @ @@ @...", ""),
            ("@0@1@2@3@4@5@6@7@8@9@10", "0 1 2 3 4 5 6 7 8 9"),
            ("@abcdefghijklmnopqrstuvwxyz0123456", ""),
        ] {
            for domain in [None, Some("")] {
                assert_eq!(mentions(text, domain).join(" "), names, "{text}");
            }
        }
        let text = "@a@x.org @b@Y.org: @c@y.org.uk好@d@e...f @李@j.r";
        assert_eq!(mentions(text, Some("y.org")).join(" "), "b d e...f 李 j.r");
        assert_eq!(mentions("@a@x.org", None), ["a", "x.org"]);
    }

    /// Stored names depend on these tables.
    #[test]
    fn the_tables_are_frozen() {
        let hidden = ('\0'..=char::MAX).filter(|character| is_hidden(*character));
        assert_eq!(hidden.count(), 4_181);
        // The compiler's own table, by which names lose the spaces at their ends.
        let spaces = ('\0'..=char::MAX).filter(|character| character.is_whitespace());
        assert_eq!(spaces.count(), 25);
    }
}
