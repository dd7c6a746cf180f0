//! Classifies the failures of media jobs as permanent or transient.
use api_common::http::error::ApiError;
use media::{InvalidVideo, TranscodeError};
use storage::blob;

/// Why a video could not be processed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProcessError {
    /// A retry would fail too. The text is shown to the author.
    #[error("{0}")]
    Permanent(String),
    /// A retry, perhaps on another node, may succeed.
    #[error("{0}")]
    Transient(String),
}

impl From<InvalidVideo> for ProcessError {
    fn from(error: InvalidVideo) -> Self {
        match error {
            InvalidVideo::Unreadable { reason } => Self::Transient(reason),
            invalid => Self::Permanent(invalid.to_string()),
        }
    }
}

impl From<TranscodeError> for ProcessError {
    fn from(error: TranscodeError) -> Self {
        match error {
            TranscodeError::Unsupported { reason } => Self::Permanent(reason),
            TranscodeError::Retry { cause } => Self::Transient(cause),
        }
    }
}

impl From<ApiError> for ProcessError {
    fn from(error: ApiError) -> Self {
        Self::Transient(error.message)
    }
}

impl From<blob::Error> for ProcessError {
    fn from(error: blob::Error) -> Self {
        Self::Transient(error.to_string())
    }
}

impl From<std::io::Error> for ProcessError {
    fn from(error: std::io::Error) -> Self {
        Self::Transient(format!("using the spool directory: {error}"))
    }
}
