//! Extracts the requested range from a response that has extra bytes, or status 200 instead of 206.
//!
//! A server may ignore a range. rclone sends the correct bytes, but labels them as the whole blob. Some caches
//! send the whole blob, and s3rver 3.7.1 labels it as partial when only the first byte is requested.
//! object_store rejects all three.

use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use http::header::{CONTENT_LENGTH, CONTENT_RANGE};
use http::{HeaderMap, HeaderValue, StatusCode};
use http_body::{Body, Frame};
use object_store::client::{HttpError, HttpResponse, HttpResponseBody};

use super::ByteRange;
use super::transport::{rejected, rejection};

/// Returns the response to a request with the header `Range: {range}` as a partial one with just these bytes. A response
/// that does not have all of them, or does not report which it has, stays as it is.
pub(super) fn partial(
    response: HttpResponse,
    range: &HeaderValue,
) -> Result<HttpResponse, HttpError> {
    let is_content = match response.status() {
        StatusCode::OK => true,
        StatusCode::PARTIAL_CONTENT => response.headers().contains_key(CONTENT_RANGE),
        _ => false,
    };
    let wanted = range.to_str().ok().and_then(parse).filter(|_| is_content);
    let (Some(wanted), Some((sent, bytes))) = (wanted, sent_part(response.headers())) else {
        return Ok(response);
    };
    let range = wanted.of(bytes);
    if range.is_empty() {
        return Err(rejected(rejection(416, b"")));
    }
    if range.start < sent.start || sent.end < range.end {
        return Ok(response);
    }
    let (mut parts, body) = response.into_parts();
    parts.status = StatusCode::PARTIAL_CONTENT;
    if range == sent && parts.headers.contains_key(CONTENT_RANGE) {
        return Ok(HttpResponse::from_parts(parts, body));
    }
    let shown = format!("bytes {}-{}/{bytes}", range.start, range.end - 1);
    if let Ok(shown) = HeaderValue::from_str(&shown) {
        parts.headers.insert(CONTENT_RANGE, shown);
    }
    let body = HttpResponseBody::new(RangeOfBody {
        body,
        skip: range.start - sent.start,
        left: range.end - range.start,
    });
    Ok(HttpResponse::from_parts(parts, body))
}

/// The part of a body that was requested. What comes after it is not read.
struct RangeOfBody {
    body: HttpResponseBody,
    /// Bytes that come before the part.
    skip: u64,
    /// Bytes of the part that are still to come.
    left: u64,
}

impl Body for RangeOfBody {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        while self.left > 0 {
            let frame = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => frame,
                end => return Poll::Ready(end),
            };
            let Ok(mut data) = frame.into_data() else {
                continue;
            };
            let skipped = at_most(self.skip, data.len());
            data.advance(skipped);
            self.skip -= skipped as u64;
            data.truncate(at_most(self.left, data.len()));
            self.left -= data.len() as u64;
            if !data.is_empty() {
                return Poll::Ready(Some(Ok(Frame::data(data))));
            }
        }
        Poll::Ready(None)
    }
}

fn at_most(bytes: u64, limit: usize) -> usize {
    usize::try_from(bytes).map_or(limit, |bytes| bytes.min(limit))
}

/// Returns which bytes of the blob a response has, and how many the whole blob has.
fn sent_part(headers: &HeaderMap) -> Option<(Range<u64>, u64)> {
    let Some(shown) = headers.get(CONTENT_RANGE) else {
        let bytes = headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()?;
        return Some((0..bytes, bytes));
    };
    let (range, bytes) = shown
        .to_str()
        .ok()?
        .strip_prefix("bytes ")?
        .split_once('/')?;
    let (first, last) = range.split_once('-')?;
    let end = last.parse::<u64>().ok()?.checked_add(1)?;
    Some((first.parse().ok()?..end, bytes.parse().ok()?))
}

/// Reads a range as object_store writes it.
fn parse(range: &str) -> Option<ByteRange> {
    let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
    Some(match (first, last) {
        ("", last) => ByteRange::Last(last.parse().ok()?),
        (first, "") => ByteRange::From(first.parse().ok()?),
        (first, last) => ByteRange::Bounded(first.parse().ok()?, last.parse().ok()?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response_with(status: u16, range: Option<&str>, body: &'static str) -> HttpResponse {
        let mut response = http::Response::builder()
            .status(status)
            .header(CONTENT_LENGTH, body.len());
        if let Some(range) = range {
            response = response.header(CONTENT_RANGE, range);
        }
        response.body(Bytes::from(body).into()).unwrap()
    }

    #[tokio::test]
    async fn the_range_is_taken_from_the_whole() {
        for (range, shown, expected) in [
            ("bytes=0-0", "bytes 0-0/10", "0"),
            ("bytes=3-5", "bytes 3-5/10", "345"),
            ("bytes=8-99", "bytes 8-9/10", "89"),
            ("bytes=7-", "bytes 7-9/10", "789"),
            ("bytes=-2", "bytes 8-9/10", "89"),
        ] {
            let whole = response_with(200, None, "0123456789");
            let part = partial(whole, &HeaderValue::from_static(range)).unwrap();
            assert_eq!(part.status(), 206);
            assert_eq!(part.headers()[CONTENT_RANGE], shown);
            assert_eq!(part.into_body().bytes().await.unwrap(), expected, "{range}");
        }
        let beyond = HeaderValue::from_static("bytes=10-12");
        let rejected = partial(response_with(200, None, "0123456789"), &beyond);
        assert!(rejected.is_err(), "{rejected:?}");
    }

    #[tokio::test]
    async fn a_larger_part_is_cut_and_another_one_is_left_alone() {
        for (range, shown, expected) in [
            ("bytes=2-2", "bytes 2-2/10", "2"),
            ("bytes=3-5", "bytes 3-5/10", "345"),
            // object_store rejects these two.
            ("bytes=1-3", "bytes 2-6/10", "23456"),
            ("bytes=-5", "bytes 2-6/10", "23456"),
        ] {
            let sent = response_with(206, Some("bytes 2-6/10"), "23456");
            let part = partial(sent, &HeaderValue::from_static(range)).unwrap();
            assert_eq!(part.headers()[CONTENT_RANGE], shown);
            assert_eq!(part.into_body().bytes().await.unwrap(), expected, "{range}");
        }
    }

    #[tokio::test]
    async fn a_part_that_is_called_the_whole_is_taken_as_it_is() {
        let range = HeaderValue::from_static("bytes=3-5");
        for status in [200, 206] {
            let part = response_with(status, Some("bytes 3-5/10"), "345");
            let part = partial(part, &range).unwrap();
            assert_eq!(part.status(), 206);
            assert_eq!(part.into_body().bytes().await.unwrap(), "345");
        }
    }
}
