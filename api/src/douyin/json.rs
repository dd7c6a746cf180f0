//! Handwritten JSON in a single buffer, for frequent responses.
//!
//! The caller writes names and punctuation; [`Json`] writes each value as serde would.
use bytes::Bytes;

/// A buffer of JSON text.
#[derive(Debug, Default)]
pub(crate) struct Json(Vec<u8>);

impl Json {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }

    /// Appends JSON, or text that needs no escape within a string.
    pub(crate) fn raw(&mut self, text: &str) {
        self.0.extend_from_slice(text.as_bytes());
    }

    /// Appends JSON that another [`Json`] wrote before.
    pub(crate) fn copy(&mut self, json: &[u8]) {
        self.0.extend_from_slice(json);
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn number(&mut self, number: u64) {
        self.raw(itoa::Buffer::new().format(number));
    }

    pub(crate) fn flag(&mut self, flag: bool) {
        self.raw(if flag { "true" } else { "false" });
    }

    /// Appends a string with quotes and escapes.
    pub(crate) fn text(&mut self, text: &str) {
        serde_json::to_writer(&mut self.0, text).expect("a text in memory can be written there");
    }

    /// Returns the buffer, to append text that needs no escaping.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }

    pub(crate) fn into_bytes(self) -> Bytes {
        self.0.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_written_as_serde_writes_them() {
        for text in ["", "a\"b\\c", "\u{1}\n\u{7f}", "\u{2028}你好😀</script>"] {
            let mut json = Json::default();
            json.text(text);
            assert_eq!(json.into_bytes(), serde_json::to_string(text).unwrap());
        }
        let mut json = Json::default();
        json.number(0);
        json.raw(",");
        json.number(u64::MAX);
        json.raw(",");
        json.flag(true);
        json.flag(false);
        assert_eq!(json.into_bytes(), "0,18446744073709551615,truefalse");
    }
}
