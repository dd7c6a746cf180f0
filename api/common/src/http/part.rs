//! Parses the headers of a multipart part and decodes its text, in the variants that HTTP libraries produce.
use bytes::Bytes;

/// What the headers of a part say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartHead {
    /// The field's name; empty if it has none.
    pub name: String,
    pub encoding: TextEncoding,
    /// Its bytes are not sent as they are, but for example as base64.
    pub(crate) is_transformed: bool,
}

/// How texts are sent, by their `Content-Type`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextEncoding {
    /// `None`: not named.
    pub charset: Option<String>,
    is_json: bool,
}

impl PartHead {
    pub(crate) fn parse(headers: &[u8]) -> Self {
        // A header may continue in the next line, which then begins with a space.
        let text = String::from_utf8_lossy(headers)
            .replace("\r\n ", " ")
            .replace("\r\n\t", " ");
        let mut head = Self::default();
        for (header, value) in text.split("\r\n").filter_map(|line| line.split_once(':')) {
            match header.trim().to_ascii_lowercase().as_str() {
                "content-disposition" => {
                    let (_, parameters) = value.split_once(';').unwrap_or_default();
                    head.name = parameter(parameters, "name").unwrap_or_default();
                }
                "content-type" => head.encoding = TextEncoding::of(value),
                "content-transfer-encoding" => {
                    let plain = ["7bit", "8bit", "binary"];
                    let is_plain = |one: &&str| one.eq_ignore_ascii_case(value.trim());
                    head.is_transformed = !plain.iter().any(is_plain);
                }
                _ => {}
            }
        }
        head
    }
}

impl TextEncoding {
    pub fn of(content_type: &str) -> Self {
        let (kind, parameters) = content_type.split_once(';').unwrap_or((content_type, ""));
        let kind = kind.trim().to_ascii_lowercase();
        Self {
            charset: parameter(parameters, "charset"),
            is_json: kind.ends_with("/json") || kind.ends_with("+json"),
        }
    }

    /// Returns a text as its sender means it. Retrofit's converters send each text as JSON, in quotes, and
    /// Apache's client sends Latin-1 by default.
    pub fn decode(&self, value: Bytes) -> Bytes {
        if self.is_json
            && let Ok(text) = serde_json::from_slice::<String>(&value)
        {
            return text.into();
        }
        let is_latin = self.charset.as_ref().is_some_and(|charset| {
            charset.eq_ignore_ascii_case("iso-8859-1") || charset.eq_ignore_ascii_case("latin1")
        });
        if is_latin && std::str::from_utf8(&value).is_err() {
            let text: String = value.iter().map(|byte| char::from(*byte)).collect();
            return text.into();
        }
        value
    }
}

/// The value of one of `a=b; c="d"`.
pub(crate) fn parameter(text: &str, wanted: &str) -> Option<String> {
    let mut rest = text;
    while let Some((key, after)) = rest.split_once('=') {
        let (value, after) = split_value(after.trim_start());
        // What stands before the last `;` belongs to a parameter without a value.
        let key = key.rsplit(';').next().unwrap_or(key).trim();
        if key.eq_ignore_ascii_case(wanted) {
            return Some(value);
        }
        rest = after;
    }
    None
}

/// Returns the value at the start of `text`, without its quotes if it has some, and the text after it.
fn split_value(text: &str) -> (String, &str) {
    let Some(quoted) = text.strip_prefix('"') else {
        let end = text.find(';').unwrap_or(text.len());
        return (text[..end].trim().to_owned(), &text[end..]);
    };
    let mut value = String::new();
    let mut letters = quoted.char_indices();
    while let Some((at, character)) = letters.next() {
        let after = &quoted[at + character.len_utf8()..];
        match character {
            '"' => return (value.replace("%22", "\""), after),
            // Some libraries send paths as they are (`"C:\clips\"`): such a backslash escapes nothing.
            '\\' if after.strip_prefix('"').is_some_and(is_next_parameter) => value.push(character),
            '\\' if after.starts_with(['"', '\\']) => {
                value.extend(letters.next().map(|(_, character)| character));
            }
            _ => value.push(character),
        }
    }
    (value, "")
}

/// Returns whether a value can have ended before `text`. A quoted value of the next parameter begins with a
/// quote, and within another value it would be escaped.
fn is_next_parameter(text: &str) -> bool {
    let text = text.trim_start();
    let Some(next) = text.strip_prefix(';') else {
        return text.is_empty();
    };
    // A search for `=` in the whole text would take quadratic time.
    let is_name = |character: char| character.is_ascii_alphanumeric() || character == '*';
    let after_key = next.trim_start().trim_start_matches(is_name).trim_start();
    match after_key.strip_prefix('=') {
        Some(value) => !value.trim_start().starts_with('\\'),
        None => after_key.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(disposition: &str) -> String {
        let headers = format!("Content-Disposition: {disposition}\r\nX: y");
        PartHead::parse(headers.as_bytes()).name
    }

    #[test]
    fn a_name_is_found_at_any_position() {
        for disposition in [
            r#"form-data; name="data""#,
            r#"form-data; name=data"#,
            r#"form-data;NAME = "data" ; filename="x""#,
            r#"form-data; filename="name=x.mp4"; name="data""#,
            r#"form-data; filename="C:\clips\"; name="data""#,
            r#"form-data; filename="C:\clips\" ; name=data"#,
            r#"form-data; filename="a\"b.mp4"; name="data""#,
            r#"form-data; filename="a\"; name=\"token"; name="data""#,
            r#"form-data; filename="a\\"; name="data""#,
            r#"form-data; filename*=UTF-8''a%3Bname%3Db; name="data""#,
            "form-data;\r\n name=\"data\"",
            "form-data; filename=\"x\";\r\n\tname=\"data\"",
        ] {
            assert_eq!(name(disposition), "data", "{disposition}");
        }
        assert_eq!(name(r#"form-data; name="a\"b%22c""#), "a\"b\"c");
        assert_eq!(name(r#"form-data; filename="data""#), "");
        assert_eq!(name("form-data"), "");
    }

    #[test]
    fn a_text_is_what_its_sender_means() {
        let text = |content_type: &str, value: &'static [u8]| {
            let decoded = TextEncoding::of(content_type).decode(value.into());
            String::from_utf8(decoded.to_vec()).ok()
        };
        let is = |expected: &str| Some(expected.to_owned());
        for json in [
            "application/json",
            " Application/JSON; charset=UTF-8",
            "a/b+json",
        ] {
            assert_eq!(text(json, br#""h\"i\u4f60""#), is("h\"i你"));
            assert_eq!(text(json, b"17"), is("17"));
            assert_eq!(text(json, b"hi"), is("hi"));
        }
        assert_eq!(text("text/plain", br#""hi""#), is("\"hi\""));
        let latin = "text/plain; charset=ISO-8859-1";
        assert_eq!(text(latin, b"caf\xe9"), is("café"));
        // Some libraries say Latin-1 and send UTF-8.
        assert_eq!(text(latin, "café".as_bytes()), is("café"));
        assert_eq!(text("text/plain; charset=GBK", b"\xc4\xe3"), None);
    }

    #[test]
    fn transformed_parts_are_known() {
        let is_transformed = |header: &str| PartHead::parse(header.as_bytes()).is_transformed;
        assert!(!is_transformed("Content-Transfer-Encoding: Binary"));
        assert!(!is_transformed("Content-Type: a/b"));
        assert!(is_transformed("content-transfer-encoding: base64"));
    }
}
