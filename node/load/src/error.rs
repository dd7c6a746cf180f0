//! The ways in which an operation can fail.

/// An operation that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// A rejection: HTTP 200 with a `status_code` other than 0.
    #[error("status_code {0}")]
    Code(i64),
    /// An HTTP status other than 2xx.
    #[error("HTTP {0}")]
    Http(u16),
    /// The connection could not be established, or was lost.
    #[error("connection: {0}")]
    Broken(String),
    /// No response within [`crate::client::RESPONSE_MAX`].
    #[error("timeout")]
    Late,
    /// A response that is malformed or violates the contract.
    #[error("invalid response: {0}")]
    Wrong(&'static str),
}
