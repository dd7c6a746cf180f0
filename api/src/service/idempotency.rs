//! The `Idempotency-Key` header: a write that is retried with the same key takes effect once.
//!
//! Keys are stored in the replicated state, so the retry may go to any node.
use http::{HeaderMap, HeaderName};
use model::idempotency::IdempotencyKey;
use sha2::{Digest, Sha256};

use crate::http::error::{ApiError, Code};

const IDEMPOTENCY_HEADER: HeaderName = HeaderName::from_static("idempotency-key");

/// The longest key of a client. A UUID has 36 bytes.
const KEY_BYTES_MAX: usize = 255;

/// Returns the client's key, if the request has one.
pub(crate) fn idempotency_key(headers: &HeaderMap) -> Result<Option<IdempotencyKey>, ApiError> {
    let Some(value) = headers.get(IDEMPOTENCY_HEADER) else {
        return Ok(None);
    };
    let text = value.as_bytes().trim_ascii();
    if text.is_empty() || text.len() > KEY_BYTES_MAX {
        return Err(Code::IdempotencyKeyInvalid.into());
    }
    let hash: [u8; 32] = Sha256::digest(text).into();
    let (key, _) = hash
        .split_first_chunk()
        .expect("a hash is longer than a key");
    Ok(Some(IdempotencyKey(*key)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(value: &str) -> Result<Option<IdempotencyKey>, Code> {
        let headers = [(IDEMPOTENCY_HEADER, value.parse().unwrap())];
        idempotency_key(&headers.into_iter().collect()).map_err(|error| error.code)
    }

    #[test]
    fn a_key_has_a_limited_length() {
        assert_eq!(idempotency_key(&HeaderMap::new()), Ok(None));
        let longest = "x".repeat(KEY_BYTES_MAX);
        assert!(key(&longest).unwrap().is_some());
        for wrong in ["", "  ", &format!("{longest}x")] {
            assert_eq!(key(wrong), Err(Code::IdempotencyKeyInvalid), "{wrong:?}");
        }
        assert_eq!(key("one"), key(" one "));
        assert_ne!(key("one"), key("two"));
    }
}
