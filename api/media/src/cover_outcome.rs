//! The results of cover extraction, by the built-in decoder or by ffmpeg.

use serde::{Deserialize, Serialize};

use crate::invalid::InvalidVideo;

/// What the output file contains. Except after `Made`, [`crate::Transcoder::cover`] may produce a better cover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CoverOutcome {
    /// The output file contains a JPEG.
    Made,
    /// The output file contains a JPEG of a dark picture, usually the first. The video may fade in, but the
    /// search for a light picture ended early: the time was up, or a picture could not be decoded.
    Dark,
    /// The output file contains a JPEG with wrong colours, because their correction timed out.
    Uncorrected,
    /// The output file contains nothing useful.
    None(CoverError),
}

/// Why there is no picture of a video; the caller shows a [`crate::poster`] instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CoverError {
    #[error("no cover: {0}")]
    Invalid(InvalidVideo),
    #[error("no cover: there is no built-in decoder for {codec}")]
    Codec { codec: String },
    #[error("no cover: the first frame cannot be decoded: {reason}")]
    Undecodable { reason: String },
}

impl From<InvalidVideo> for CoverError {
    fn from(invalid: InvalidVideo) -> Self {
        CoverError::Invalid(invalid)
    }
}

impl CoverError {
    pub(crate) fn undecodable(reason: impl ToString) -> Self {
        CoverError::Undecodable {
            reason: reason.to_string(),
        }
    }
}
