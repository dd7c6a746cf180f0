//! Range requests and conditional requests (RFC 9110 §13, §14).
use std::ops::Range;

use http::header::{IF_NONE_MATCH, IF_RANGE, RANGE};
use http::{HeaderMap, Method};

/// What to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestedBytes {
    /// 200.
    Whole,
    /// 206: from the first to the last byte, both included, within the file.
    Slice(u64, u64),
    /// 304.
    NotModified,
    /// 416.
    Outside,
}

impl RequestedBytes {
    /// `etag` is strong and quoted; `bytes` is the file's size. Ranges are defined for GET only.
    pub fn of(method: &Method, headers: &HeaderMap, etag: &str, bytes: u64) -> Self {
        if is_cached_by_client(headers, etag) {
            return Self::NotModified;
        }
        let range = headers.get(RANGE).and_then(|value| value.to_str().ok());
        match range {
            Some(range) if *method == Method::GET && is_same(headers, etag) => slice(range, bytes),
            _ => Self::Whole,
        }
    }

    /// The bytes to send, of a file of this size.
    pub fn range(self, bytes: u64) -> Range<u64> {
        match self {
            Self::Whole => 0..bytes,
            Self::Slice(first, last) => first..last + 1,
            Self::NotModified | Self::Outside => 0..0,
        }
    }
}

fn is_cached_by_client(headers: &HeaderMap, etag: &str) -> bool {
    let tags = headers.get_all(IF_NONE_MATCH);
    tags.iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .map(str::trim)
        .any(|tag| tag == "*" || tag.strip_prefix("W/").unwrap_or(tag) == etag)
}

/// Returns whether the client has a part of this version. A date never matches: files here have none.
fn is_same(headers: &HeaderMap, etag: &str) -> bool {
    headers.get(IF_RANGE).is_none_or(|value| value == etag)
}

/// Anything but a single range of bytes is ignored, as the standard allows.
fn slice(range: &str, bytes: u64) -> RequestedBytes {
    let Some((unit, set)) = range.split_once('=') else {
        return RequestedBytes::Whole;
    };
    let Some((first, last)) = set.trim().split_once('-') else {
        return RequestedBytes::Whole;
    };
    if !unit.trim().eq_ignore_ascii_case("bytes") {
        return RequestedBytes::Whole;
    }
    match (number(first), number(last)) {
        (Some(Some(first)), Some(last)) => {
            let last = last.unwrap_or(u64::MAX);
            if last < first {
                RequestedBytes::Whole
            } else if first >= bytes {
                RequestedBytes::Outside
            } else {
                RequestedBytes::Slice(first, last.min(bytes - 1))
            }
        }
        (Some(None), Some(Some(count))) => {
            if count == 0 || bytes == 0 {
                RequestedBytes::Outside
            } else {
                RequestedBytes::Slice(bytes.saturating_sub(count), bytes - 1)
            }
        }
        _ => RequestedBytes::Whole,
    }
}

/// `None`: not a number; `Some(None)`: no text. Too large a number becomes the largest one.
fn number(text: &str) -> Option<Option<u64>> {
    let text = text.trim();
    if text.is_empty() {
        return Some(None);
    }
    text.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then(|| Some(text.parse().unwrap_or(u64::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested(pairs: &[(&str, &str)], bytes: u64) -> RequestedBytes {
        requested_by(&Method::GET, pairs, bytes)
    }

    fn requested_by(method: &Method, pairs: &[(&str, &str)], bytes: u64) -> RequestedBytes {
        let headers = pairs
            .iter()
            .map(|(name, value)| {
                (
                    name.parse::<http::HeaderName>().unwrap(),
                    value.parse().unwrap(),
                )
            })
            .collect();
        RequestedBytes::of(method, &headers, "\"e\"", bytes)
    }

    fn range(text: &str) -> RequestedBytes {
        requested(&[("range", text)], 100)
    }

    #[test]
    fn single_ranges_are_cut_to_the_file() {
        assert_eq!(range("bytes=0-0"), RequestedBytes::Slice(0, 0));
        assert_eq!(range("bytes=10-19"), RequestedBytes::Slice(10, 19));
        assert_eq!(range("Bytes = 90-"), RequestedBytes::Slice(90, 99));
        assert_eq!(range("bytes=90-1000"), RequestedBytes::Slice(90, 99));
        assert_eq!(range("bytes=-10"), RequestedBytes::Slice(90, 99));
        assert_eq!(range("bytes=-1000"), RequestedBytes::Slice(0, 99));
        assert_eq!(
            range("bytes=0-99999999999999999999999"),
            RequestedBytes::Slice(0, 99)
        );
    }

    #[test]
    fn ranges_outside_of_the_file_are_reported() {
        for outside in [
            "bytes=100-",
            "bytes=100-200",
            "bytes=-0",
            "bytes=99999999999999999999-",
        ] {
            assert_eq!(range(outside), RequestedBytes::Outside, "{outside}");
        }
        assert_eq!(
            requested(&[("range", "bytes=0-")], 0),
            RequestedBytes::Outside
        );
        assert_eq!(
            requested(&[("range", "bytes=-5")], 0),
            RequestedBytes::Outside
        );
    }

    #[test]
    fn an_unsupported_range_gets_the_whole_file() {
        for odd in [
            "",
            "bytes",
            "bytes=",
            "bytes=-",
            "bytes=5-2",
            "bytes=0-1,5-6",
            "lines=1-2",
            "bytes=a-b",
            "bytes=+1-2",
            "bytes=0x1-",
        ] {
            assert_eq!(range(odd), RequestedBytes::Whole, "{odd}");
        }
        assert_eq!(requested(&[], 100), RequestedBytes::Whole);
    }

    #[test]
    fn only_get_has_ranges() {
        let head = |pair| requested_by(&Method::HEAD, &[pair], 100);
        assert_eq!(head(("range", "bytes=0-1")), RequestedBytes::Whole);
        assert_eq!(head(("range", "bytes=200-")), RequestedBytes::Whole);
        let known = head(("if-none-match", "\"e\""));
        assert_eq!(known, RequestedBytes::NotModified);
    }

    #[test]
    fn a_cached_version_is_not_sent_again() {
        for has in ["\"e\"", "W/\"e\"", "*", "\"a\", \"e\""] {
            assert_eq!(
                requested(&[("if-none-match", has), ("range", "bytes=0-1")], 100),
                RequestedBytes::NotModified,
                "{has}"
            );
        }
        for other in ["\"a\"", "e", "\"E\""] {
            assert_eq!(
                requested(&[("if-none-match", other)], 100),
                RequestedBytes::Whole,
                "{other}"
            );
        }
    }

    #[test]
    fn a_range_of_another_version_gets_everything() {
        let range = ("range", "bytes=0-1");
        assert_eq!(
            requested(&[range, ("if-range", "\"e\"")], 100),
            RequestedBytes::Slice(0, 1)
        );
        for other in ["\"a\"", "W/\"e\"", "Sat, 01 Jan 2022 00:00:00 GMT"] {
            assert_eq!(
                requested(&[range, ("if-range", other)], 100),
                RequestedBytes::Whole,
                "{other}"
            );
        }
    }
}
