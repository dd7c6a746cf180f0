//! Sends `Content-MD5` to the buckets that have demanded it, as those with an object lock do.
//!
//! Others get none, because it is a second hash of every byte. Unlike `x-amz-checksum-*`, it needs no announcement when
//! an upload in parts begins, so a single part can be repeated with it.
use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Method};
use http_body_util::BodyExt as _;
use md5::{Digest as _, Md5};
use object_store::client::{HttpError, HttpErrorKind, HttpRequest};
use parking_lot::Mutex;

use super::config::BucketConfig;
use super::transport::StoreRejection;

pub(super) const HEADER: &str = "content-md5";

/// By endpoint and name. It is static, because backups have a new client in each round.
static DEMANDING: Mutex<BTreeSet<(String, String)>> = Mutex::new(BTreeSet::new());

/// Returns whether `error` demands the header, and remembers that.
pub(super) fn note_demand(config: &BucketConfig, error: &HttpError) -> bool {
    let rejection =
        std::error::Error::source(error).and_then(|it| it.downcast_ref::<StoreRejection>());
    let is_demand = rejection
        .is_some_and(|it| it.status == 400 && it.to_string().to_lowercase().contains("md5"));
    if is_demand {
        DEMANDING.lock().insert(name(config));
    }
    is_demand
}

/// Adds the header if the bucket demands it, and returns whether it did. The request must then be signed again.
pub(super) async fn add(
    config: &BucketConfig,
    request: &mut HttpRequest,
) -> Result<bool, HttpError> {
    if request.method() != Method::PUT || !DEMANDING.lock().contains(&name(config)) {
        return Ok(false);
    }
    let mut body = request.body().clone();
    let mut hash = Md5::new();
    while let Some(frame) = body.frame().await {
        for chunk in frame?
            .data_ref()
            .into_iter()
            .flat_map(|it| it.chunks(256 << 10))
        {
            hash.update(chunk);
            tokio::task::yield_now().await;
        }
    }
    let value = HeaderValue::try_from(STANDARD.encode(hash.finalize()));
    let value = value.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
    request.headers_mut().insert(HEADER, value);
    Ok(true)
}

fn name(config: &BucketConfig) -> (String, String) {
    (config.endpoint.clone(), config.bucket.clone())
}
