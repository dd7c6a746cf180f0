//! Reasons why an operation does not count as done.

/// An operation that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Trouble {
    /// The contract's own refusal: HTTP 200 with a `status_code` other than 0.
    #[error("status_code {0}")]
    Code(i64),
    /// An HTTP status other than 2xx.
    #[error("HTTP {0}")]
    Http(u16),
    /// The connection could not be made, or it broke.
    #[error("connection: {0}")]
    Broken(String),
    /// No answer within [`crate::client::ANSWER_MAX`].
    #[error("no answer in time")]
    Late,
    /// An answer that breaks a promise of the contract or is not its JSON.
    #[error("wrong answer: {0}")]
    Wrong(&'static str),
}
