//! Bounds redirects, which repeat parts of the request's URL.
//!
//! nginx takes a node for failed if a response has more than 4,096 bytes of headers. One client could otherwise remove
//! all nodes from the proxy.
use api_common::http::error::{ApiError, Code};
use axum::response::{IntoResponse, Response};
use http::header::LOCATION;

/// Leaves room for the headers of every response.
pub(crate) const LOCATION_BYTES_MAX: usize = 3_072;

/// Replaces a response whose `Location` is too long with an error.
pub(crate) fn bounded(response: Response) -> Response {
    let is_too_long = |it: &http::HeaderValue| it.len() > LOCATION_BYTES_MAX;
    if response.status().is_redirection()
        && response.headers().get(LOCATION).is_some_and(is_too_long)
    {
        let reason = "the URL is too long for a redirect: shorten its query";
        return ApiError::new(Code::TooLarge, reason).into_response();
    }
    response
}
