//! Turns a file that a person has saved into text.
use std::borrow::Cow;

/// A file has bytes that are not valid in its encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: the text is not UTF-8: save the file with the encoding UTF-8")]
pub struct NotText {
    /// The line of the first such byte, counted from 1.
    pub line: usize,
}

/// Decodes UTF-8, or the encoding that a byte order mark names. The result has no such mark.
///
/// # Errors
/// If the file has another encoding. A guess could change names and secrets unnoticed.
pub fn decode(file: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(file);
    if !is_malformed {
        return Ok(text);
    }
    let valid = text.split(char::REPLACEMENT_CHARACTER).next();
    let line = valid.unwrap_or_default().split('\n').count();
    Err(NotText { line })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_selects_the_encoding_and_is_dropped() {
        let marked = "\u{feff}crème\n官方";
        for file in [
            marked.as_bytes().to_vec(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ] {
            assert_eq!(decode(&file).unwrap(), "crème\n官方");
        }
    }

    #[test]
    fn another_encoding_is_rejected_with_its_line() {
        assert_eq!(decode(b"a\r\nb\ncr\xe8me\n"), Err(NotText { line: 3 }));
    }
}
