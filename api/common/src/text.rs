//! Turns a file that a person has saved into text.
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use model::text::is_hidden;

/// The largest file with certificates. All public roots together have about 200 kB.
const PEM_BYTES_MAX: u64 = 4 << 20;

/// Why a file is not text, with the line of the first such byte, counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    #[error("line {line}: the text is not UTF-8: save the file with the encoding UTF-8")]
    Malformed { line: usize },
    #[error(
        "line {line}: the file has NUL bytes, as UTF-16 does: save it as plain text with the encoding UTF-8"
    )]
    Nul { line: usize },
}

/// Decodes UTF-8, or the encoding that a byte order mark names. The result has no such mark.
///
/// # Errors
/// If the file has another encoding, or NUL characters. A guess could change names and secrets unnoticed.
pub fn decode(file: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(file);
    if text.contains('\0') {
        let line = line_of('\0', &text);
        return Err(NotText::Nul { line });
    }
    if is_malformed {
        let line = line_of(char::REPLACEMENT_CHARACTER, &text);
        return Err(NotText::Malformed { line });
    }
    Ok(text)
}

/// Returns `text` with LF at the end of each line. Converting CRLF twice leaves CR CR LF.
#[must_use]
pub fn with_line_feeds(text: &str) -> String {
    text.replace("\r\r\n", "\n")
        .replace("\r\n", "\n")
        .replace('\r', "\n")
}

fn line_of(character: char, text: &str) -> usize {
    let before = text.split(character).next().unwrap_or_default();
    with_line_feeds(before).split('\n').count()
}

/// Reads and [`decode`]s a file, which may also be a pipe. This blocks the thread.
///
/// # Errors
/// If it cannot be read, has more than `bytes_max` bytes, or is not text. No error quotes the file.
pub fn read(path: &Path, bytes_max: u64) -> io::Result<String> {
    let file = read_bytes(path, bytes_max)?;
    let text = decode(&file).map_err(io::Error::other)?;
    Ok(text.into_owned())
}

/// Like [`read`], for a PEM parser. That ignores the comments between its blocks, so they may have any encoding.
///
/// # Errors
/// If the file cannot be read, or is too large.
pub fn read_pem(path: &Path) -> io::Result<Vec<u8>> {
    let file = read_bytes(path, PEM_BYTES_MAX)?;
    let (text, ..) = encoding_rs::UTF_8.decode(&file);
    Ok(text.into_owned().into_bytes())
}

/// Removes white space and invisible characters around a text. Copied text has them, and so do joined files.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || is_hidden(it))
}

fn read_bytes(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(bytes_max + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        let reason = format!("the file has more than {bytes_max} bytes, which is the limit");
        return Err(io::Error::other(reason));
    }
    Ok(bytes)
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
    fn a_file_is_read_only_up_to_its_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\u{feff}key").unwrap();
        assert_eq!(read(file.path(), 6).unwrap(), "key");
        assert_eq!(read_pem(file.path()).unwrap(), b"key");
        let error = read(Path::new("/dev/zero"), 6).unwrap_err();
        assert!(error.to_string().contains("more than 6 bytes"), "{error}");
    }

    #[test]
    fn another_encoding_is_rejected_with_its_line() {
        for end in ["\n", "\r\n", "\r", "\r\r\n"] {
            let start = format!("a{end}{end}cr");
            let latin1 = [start.as_bytes(), b"\xe8me"].concat();
            assert_eq!(decode(&latin1), Err(NotText::Malformed { line: 3 }));
            let binary = [start.as_bytes(), b"\0"].concat();
            assert_eq!(decode(&binary), Err(NotText::Nul { line: 3 }));
        }
        for text in ["cream", "crème"] {
            let unmarked = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
            assert_eq!(decode(&unmarked), Err(NotText::Nul { line: 1 }));
        }
    }
}
