//! Validates user-supplied text: names, passwords, titles, comments and messages.
use api_common::http::error::{ApiError, Code};
use model::text::is_visible;

/// The maximum length of a report's text, a reason and an appeal.
pub(crate) const REPORT_CHARACTERS_MAX: usize = 1000;

/// An unvalidated text, with the name of its field for error messages. The APIs use different names.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Input<'a> {
    pub(crate) field: &'static str,
    pub(crate) value: &'a str,
}

impl<'a> Input<'a> {
    pub(crate) fn new(field: &'static str, value: &'a str) -> Self {
        Self { field, value }
    }
}

/// Checks a text of one line. It must show something, and have no control characters.
pub(crate) fn check_line(name: &str, text: &str, characters_max: usize) -> Result<(), ApiError> {
    check_characters(name, text, characters_max, &[])?;
    check_visible(name, text)
}

/// Checks that a text reads as it is stored. Behind a character that turns the direction, `atreb` looks like
/// `berta`.
pub(crate) fn check_direction(name: &str, text: &str) -> Result<(), ApiError> {
    if text.contains(['\u{202d}', '\u{202e}']) {
        return invalid(
            name,
            format!("{name} contains a text direction override: remove it"),
        );
    }
    Ok(())
}

/// Checks a password. Only its owner reads it, so it may consist of spaces.
pub(crate) fn check_password(
    name: &str,
    text: &str,
    characters_max: usize,
) -> Result<(), ApiError> {
    check_characters(name, text, characters_max, &[])
}

/// Checks a text that may have several lines, and returns it as it is stored: each line break is one `\n`.
/// Forms send `\r\n`.
pub(crate) fn lines(name: &str, text: &str, characters_max: usize) -> Result<String, ApiError> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    check_characters(name, &text, characters_max, &['\n'])?;
    check_visible(name, &text)?;
    Ok(text)
}

fn check_characters(
    name: &str,
    text: &str,
    characters_max: usize,
    allowed: &[char],
) -> Result<(), ApiError> {
    if text.is_empty() {
        return invalid(name, format!("{name} is empty"));
    }
    // A character has at most four bytes: far too long texts need no counting.
    if text.len() > characters_max * 4 || text.chars().count() > characters_max {
        return invalid(
            name,
            format!("{name} is longer than {characters_max} characters"),
        );
    }
    let is_rejected = |character: char| character.is_control() && !allowed.contains(&character);
    if text.chars().any(is_rejected) {
        return invalid(name, format!("{name} contains control characters"));
    }
    Ok(())
}

fn check_visible(name: &str, text: &str) -> Result<(), ApiError> {
    if is_visible(text) {
        return Ok(());
    }
    invalid(name, format!("{name} must contain a visible character"))
}

fn invalid(name: &str, reason: String) -> Result<(), ApiError> {
    Err(ApiError::invalid(Code::TextInvalid, name, reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code<T>(checked: Result<T, ApiError>) -> Option<Code> {
        checked.err().map(|error| error.code)
    }

    #[test]
    fn texts_are_counted_in_characters() {
        let long = "你".repeat(33);
        assert_eq!(check_line("t", &"你".repeat(32), 32), Ok(()));
        for wrong in [
            "",
            long.as_str(),
            "a\u{0}b",
            "a\nb",
            "a\tb",
            " ",
            "\u{200b}",
        ] {
            let rejected = code(check_line("t", wrong, 32));
            assert_eq!(rejected, Some(Code::TextInvalid), "{wrong:?}");
        }
        assert_eq!(check_password("p", "   ", 3), Ok(()));
        for wrong in ["", "    ", "a\n"] {
            assert!(check_password("p", wrong, 3).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_name_reads_as_it_is_stored() {
        for fine in ["berta", "\u{200f}שלום", "می\u{200c}خواهم"] {
            assert_eq!(check_direction("n", fine), Ok(()), "{fine:?}");
        }
        let rejected = code(check_direction("n", "\u{202e}atreb"));
        assert_eq!(rejected, Some(Code::TextInvalid));
    }

    #[test]
    fn line_breaks_are_stored_in_one_way() {
        let stored = lines("t", "a\r\nb\rc\nd", 7);
        assert_eq!(stored.as_deref(), Ok("a\nb\nc\nd"));
        for wrong in ["a\tb", "a\u{85}b", "\r\n\r\n", "a\u{0}", "12345678"] {
            let rejected = code(lines("t", wrong, 7));
            assert_eq!(rejected, Some(Code::TextInvalid), "{wrong:?}");
        }
    }
}
