//! The `Idempotency-Key` header: a write that is retried with the same key takes effect once.
//!
//! Keys are stored in the replicated state, so the retry may go to any node. A retry is recognised by what the
//! client sent, so it gets the first reply even if a setting would now change or reject the request.
use api_common::http::error::{ApiError, Code};
use api_common::http::trace::WriteStatus;
use http::{HeaderMap, HeaderName};
use model::engine::command::Operation;
use model::engine::idempotency::{IdempotencyKey, KeyedReply, fingerprint};
use model::engine::key;
use model::engine::read::Read as _;
use model::error::Rejection;
use model::id::UserId;
use raft::interface::Written;
use sha2::{Digest, Sha256};

use crate::service::call::Call;
use crate::service::call::session::Caller;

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

/// Returns the fingerprint of a request that includes a file. Only the last part, and one that is JSON, may
/// vary in length.
pub(crate) fn fingerprint_of(parts: &[&[u8]]) -> u64 {
    let hash = parts
        .iter()
        .fold(Sha256::new(), Sha256::chain_update)
        .finalize();
    bytes::Buf::get_u64(&mut &hash[..])
}

impl Call {
    /// Writes an operation that settings may have changed or rejected. `sent` is the fingerprint of the request
    /// before that.
    pub(crate) async fn write_checked(
        &self,
        caller: Caller,
        sent: u64,
        checked: Result<Operation, ApiError>,
    ) -> Result<Written, ApiError> {
        let error = match checked {
            Ok(operation) => match self
                .write_with(Some(caller.token), Some(sent), operation)
                .await
            {
                Err(error) if error.code == Code::DiskLow => error,
                written => return written,
            },
            Err(error) => error,
        };
        match self.first_write(caller.user).await? {
            Some((first, written)) if first == sent => {
                self.trace.set_write(WriteStatus::Applied);
                Ok(written)
            }
            Some(_) => Err(Rejection::KeyReused.into()),
            None => Err(error),
        }
    }

    /// Returns the first result if `operation` is the retry of a possible withdrawal, and otherwise `rejection`. A client
    /// beyond its limit thus learns that its deletion has succeeded, and nothing enters the log.
    pub(super) async fn replay_withdrawal(
        &self,
        operation: &Operation,
        rejection: ApiError,
    ) -> Result<Written, ApiError> {
        if rejection.code == Code::RateLimited
            && operation.is_essential()
            && let Operation::Idempotent(retry) = operation
            && let Some(user) = self.trace.steps().user
            && let Some((first, written)) = self.first_write(user).await?
            && first
                == retry
                    .fingerprint
                    .unwrap_or_else(|| fingerprint(&retry.operation))
        {
            self.trace.set_write(WriteStatus::Applied);
            return Ok(written);
        }
        Err(rejection)
    }

    /// Returns the fingerprint and the result of the write that has used this request's key, if any.
    pub(crate) async fn first_write(
        &self,
        user: UserId,
    ) -> Result<Option<(u64, Written)>, ApiError> {
        let Some(key) = self.idempotency_key else {
            return Ok(None);
        };
        let reader = self.read_behind_barrier().await?;
        let first = reader.view.read(&key::UsedKey { user, key })?;
        Ok(first.map(|KeyedReply { fingerprint, reply }| {
            (
                fingerprint,
                Written {
                    reply,
                    position: reader.position,
                    responded_after: std::time::Duration::ZERO,
                },
            )
        }))
    }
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
