//! Decodes `application/x-www-form-urlencoded` to bytes. A value is checked for UTF-8 only when it
//! is used.
use bytes::Bytes;
use http::request::Parts;
use percent_encoding::percent_decode;

use crate::http::error::{ApiError, Code};

/// The limit for a query string, and for a form in either encoding. A field takes far more memory than its text.
pub const FIELDS_MAX: usize = 200;

/// A name and a value, decoded.
pub type Field = (Vec<u8>, Bytes);

/// Returns all pairs, in order. An invalid escape stays as it is, as in browsers.
///
/// # Errors
/// If there are more than [`FIELDS_MAX`].
pub fn decode(text: &[u8]) -> Result<Vec<Field>, ApiError> {
    let pairs = text.split(|byte| *byte == b'&');
    let mut fields = Vec::new();
    for pair in pairs.filter(|pair| !pair.is_empty()) {
        if fields.len() == FIELDS_MAX {
            let message = format!("a query string or a form has more than {FIELDS_MAX} fields");
            return Err(ApiError::new(Code::BodyMalformed, message));
        }
        let (name, value) = match pair.iter().position(|byte| *byte == b'=') {
            Some(at) => (&pair[..at], &pair[at + 1..]),
            None => (pair, &[][..]),
        };
        fields.push((unescape(name), unescape(value).into()));
    }
    Ok(fields)
}

fn unescape(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    for (index, part) in text.split(|byte| *byte == b'+').enumerate() {
        if index > 0 {
            out.push(b' ');
        }
        out.extend(percent_decode(part));
    }
    out
}

/// Returns the first query parameter `name`.
pub fn parameter(head: &Parts, name: &str) -> Option<String> {
    let mut pairs = url::form_urlencoded::parse(head.uri.query()?.as_bytes());
    pairs
        .find(|(key, _)| key == name)
        .map(|(_, value)| value.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(String, String)> {
        decode(text.as_bytes())
            .unwrap()
            .into_iter()
            .map(|(name, value)| {
                (
                    String::from_utf8(name).unwrap(),
                    String::from_utf8_lossy(&value).into_owned(),
                )
            })
            .collect()
    }

    fn pair(name: &str, value: &str) -> (String, String) {
        (name.to_owned(), value.to_owned())
    }

    #[test]
    fn pairs_are_split_and_unescaped() {
        assert_eq!(
            pairs("a=1&b=x+y%20z&&c&d=&%61=%E4%BD%A0&e=a=b"),
            [
                pair("a", "1"),
                pair("b", "x y z"),
                pair("c", ""),
                pair("d", ""),
                pair("a", "你"),
                pair("e", "a=b"),
            ]
        );
    }

    #[test]
    fn broken_escapes_stand_for_themselves() {
        assert_eq!(
            pairs("a=%&b=%1&c=%zz&d=100%25"),
            [
                pair("a", "%"),
                pair("b", "%1"),
                pair("c", "%zz"),
                pair("d", "100%"),
            ]
        );
        assert_eq!(pairs("a=+%2B%+1+"), [pair("a", " +% 1 ")]);
        assert_eq!(&decode(b"a=%ff").unwrap()[0].1[..], b"\xff");
    }

    #[test]
    fn the_number_of_fields_is_limited() {
        let most = "a&&".repeat(FIELDS_MAX);
        assert_eq!(pairs(&most).len(), FIELDS_MAX);
        let error = decode(format!("{most}b").as_bytes()).unwrap_err();
        assert!(error.message.contains("more than 200 fields"), "{error:?}");
    }
}
