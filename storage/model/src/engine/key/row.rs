//! Keys as text, for `yin show`, transcripts and error messages.
use super::TABLE;
use super::part::part_from_text;

/// One line of the key table, as text.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub tag: u8,
    pub name: &'static str,
    /// Name and type of each part.
    pub parts: &'static [(&'static str, &'static str)],
    pub value: &'static str,
    pub purpose: &'static str,
    /// Returns the key as text if the bytes are a key of this kind.
    pub describe: fn(&[u8]) -> Option<String>,
    /// Returns the value of such a key as text.
    pub describe_value: fn(&[u8]) -> Option<String>,
}

impl Row {
    /// Returns the common first bytes of all keys of this kind that begin with `parts`. These are texts:
    /// decimal numbers, hashes as hexadecimal digits, and names as they are.
    ///
    /// # Errors
    /// If `parts` do not fit this kind; the message lists the expected parts.
    pub fn prefix(&self, parts: &[String]) -> Result<Vec<u8>, String> {
        let mut out = vec![self.tag];
        let known = self.parts.iter().map(|(_, kind)| *kind);
        for (part, kind) in parts
            .iter()
            .zip(known.map(Some).chain(std::iter::repeat(None)))
        {
            let bytes = kind.and_then(|kind| part_from_text(kind, part));
            out.extend(bytes.ok_or_else(|| format!("{part:?} does not fit: {}", self.usage()))?);
        }
        Ok(out)
    }

    /// Returns the name of the kind and of its parts, for example `Favorite VIDEO USER`.
    #[must_use]
    pub fn usage(&self) -> String {
        let parts = self.parts.iter().map(|(name, _)| name.to_uppercase());
        let words: Vec<String> = std::iter::once(self.name.to_owned()).chain(parts).collect();
        words.join(" ")
    }
}

/// Returns the row of the kind that `key` belongs to.
#[must_use]
pub fn row(key: &[u8]) -> Option<&'static Row> {
    let tag = key.first()?;
    TABLE.iter().find(|row| row.tag == *tag)
}

/// Returns a key as text, for transcripts and error messages:
/// `Favorite { video: 1025, user: 2049 }`.
#[must_use]
pub fn describe(key: &[u8]) -> String {
    row(key)
        .and_then(|row| (row.describe)(key))
        .unwrap_or_else(|| format!("unknown key {key:02x?}"))
}
