//! Compresses responses: JSON of known size with zstd if the client accepts it, and other text with gzip.
//!
//! `tower-http` creates a compression context for each response. For zstd, each thread keeps one instead.
use std::cell::RefCell;
use std::convert::Infallible;
use std::io;
use std::task::{Context, Poll};

use api_common::http::error::{ApiError, Code};
use api_common::http::response::Unbuffered;
use api_video::delivery::playlist;
use axum::body::HttpBody as _;
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::{BoxFuture, Either};
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, VARY};
use http::{Extensions, HeaderMap, HeaderValue, StatusCode, Version};
use tower::Service;
use tower_http::compression::predicate::{Predicate, SizeAbove};
use tower_http::compression::{CompressionLayer, CompressionLevel};
use zstd::bulk::Compressor;

/// A shorter body fits into one packet anyway.
const BYTES_MIN: u64 = 1_024;
/// A body is compressed in one call, so this bounds the time without yielding, and the size of a context.
const ZSTD_BYTES_MAX: u64 = 256 << 10;
const ZSTD_LEVEL: i32 = 1;

thread_local! {
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = const { RefCell::new(None) };
}

/// The service for zstd. It belongs inside [`gzip`], which passes encoded responses on unchanged.
#[derive(Clone)]
pub(crate) struct Zstd<S>(pub(crate) S);

impl<S> Service<Request> for Zstd<S>
where
    S: Service<Request, Response = Response, Error = Infallible, Future: Send + 'static>,
{
    type Response = Response;
    type Error = Infallible;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response, Infallible>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        if !accepts_zstd(request.headers()) {
            return Either::Left(self.0.call(request));
        }
        let handled = self.0.call(request);
        Either::Right(Box::pin(async move {
            let response = handled.await?;
            if !suits_zstd(&response) {
                return Ok(response);
            }
            Ok(encode(response).await.unwrap_or_else(|error| {
                tracing::error!(%error, "a response could not be compressed");
                ApiError::from(Code::Internal).into_response()
            }))
        }))
    }
}

/// Returns the layer for gzip. Videos and pictures are compressed already, and byte ranges must not change.
pub(crate) fn gzip() -> CompressionLayer<impl Predicate> {
    let is_text = |_: StatusCode, _: Version, headers: &HeaderMap, extensions: &Extensions| {
        let kind = headers
            .get(CONTENT_TYPE)
            .map_or(&[][..], |it| it.as_bytes());
        let compressed = [&b"video/"[..], b"image/", b"application/octet-stream"];
        !compressed.iter().any(|start| kind.starts_with(start))
            && extensions.get::<Unbuffered>().is_none()
    };
    let worthwhile = LargeOrPlaylist.and(is_text);
    CompressionLayer::new()
        .quality(CompressionLevel::Fastest)
        .compress_when(worthwhile)
}

/// Apple requires gzip for HLS playlists of any size.
#[derive(Clone)]
struct LargeOrPlaylist;

impl Predicate for LargeOrPlaylist {
    fn should_compress<B: http_body::Body>(&self, response: &Response<B>) -> bool {
        let kind = response.headers().get(CONTENT_TYPE);
        kind.is_some_and(|it| it == playlist::CONTENT_TYPE)
            || SizeAbove::new(BYTES_MIN).should_compress(response)
    }
}

/// Returns whether the client names zstd with a weight above 0.
fn accepts_zstd(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT_ENCODING).iter();
    let lists = values.filter_map(|it| it.to_str().ok());
    lists.flat_map(|it| it.split(',')).any(|coding| {
        let (name, parameter) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let weight = || parameter.split_once('=')?.1.trim().parse::<f32>().ok();
        name.trim().eq_ignore_ascii_case("zstd") && weight().is_some_and(|it| it > 0.0)
    })
}

fn suits_zstd(response: &Response) -> bool {
    let kind = response.headers().get(CONTENT_TYPE);
    let bytes = response.body().size_hint().exact();
    response.status() == StatusCode::OK
        && kind.is_some_and(|it| it.as_bytes().starts_with(b"application/json"))
        && bytes.is_some_and(|it| (BYTES_MIN..=ZSTD_BYTES_MAX).contains(&it))
        && !response.headers().contains_key(CONTENT_ENCODING)
}

async fn encode(response: Response) -> Result<Response, axum::BoxError> {
    let (mut parts, body) = response.into_parts();
    let plain = axum::body::to_bytes(body, ZSTD_BYTES_MAX.try_into()?).await?;
    let compressed = compress(&plain)?;
    let headers = &mut parts.headers;
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("zstd"));
    headers.insert(CONTENT_LENGTH, compressed.len().into());
    headers.append(VARY, ACCEPT_ENCODING.into());
    Ok(Response::from_parts(parts, compressed.into()))
}

/// Returns one frame, which does not depend on earlier ones.
fn compress(plain: &[u8]) -> io::Result<Vec<u8>> {
    COMPRESSOR.with_borrow_mut(|kept| match kept {
        Some(compressor) => compressor.compress(plain),
        None => kept.insert(Compressor::new(ZSTD_LEVEL)?).compress(plain),
    })
}

#[cfg(test)]
mod tests {
    use api_common::http::response::json;
    use axum::body::Body;

    use super::*;

    #[test]
    fn a_client_must_name_zstd() {
        let accepts = |value| {
            let header = (ACCEPT_ENCODING, HeaderValue::from_static(value));
            accepts_zstd(&HeaderMap::from_iter([header]))
        };
        for value in ["gzip, deflate, br, zstd", "ZSTD ; q=0.5, br"] {
            assert!(accepts(value), "{value}");
        }
        for value in [
            "",
            "*",
            "gzip",
            "zstd;q=0",
            "zstd; q=0.000",
            "zstd;q=nan",
            "xzstd",
        ] {
            assert!(!accepts(value), "{value}");
        }
    }

    #[test]
    fn only_json_of_moderate_and_known_size_is_buffered() {
        let text = |bytes| " ".repeat(bytes);
        assert!(suits_zstd(&json(text(2_000))));
        assert!(!suits_zstd(&json(text(100))));
        assert!(!suits_zstd(&json(text(300_000))));
        assert!(!suits_zstd(&text(2_000).into_response()));
        let stream = Body::from(text(2_000)).into_data_stream();
        assert!(!suits_zstd(&json(Body::from_stream(stream))));
    }
}
