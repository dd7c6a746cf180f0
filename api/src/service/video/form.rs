//! The upload forms of both APIs, and the errors of their bodies.
use api_common::http::body::{describe_body, too_large};
use api_common::http::error::{ApiError, Code};
use api_common::http::multipart;
use api_common::http::part::PartHead;
use api_video::upload::body::UploadBodyError;
use bytes::Bytes;
use http::HeaderMap;
use model::privacy::Sharing;
use model::privacy::visibility::Labels;
use model::video::details::Changes;
use model::video::media::Trim;
use model::video::remix::NewRemix;

use crate::service::call::Call;
use crate::service::video::dates::Dates;

/// An API's upload form. Its fields may arrive in any order, and unknown fields are ignored.
pub(crate) trait UploadForm: Send + Sync + 'static {
    /// The name of the field with the video.
    const FILE: &'static str;
    /// The names of the fields that are passed to [`UploadForm::add`].
    const TEXTS: &'static [&'static str];
    /// Like `TEXTS`, for fields that may be absent.
    const OPTIONAL: &'static [&'static str] = &[];
    /// What else the route accepts, as the end of the error message for a body that is not a form.
    const ALTERNATIVE: &'static str = "";
    /// Whether the API's clients can agree to publish a file with hidden parts.
    const CAN_CONSENT: bool = false;

    fn call(&self) -> &Call;
    /// Records a text field. If it is a token, this sets the call's credential.
    fn add(&mut self, head: PartHead, value: Bytes);
    fn title(&self) -> Result<&str, ApiError>;
    /// Returns the author's choices. The caller adds the link.
    fn choices(&self) -> Result<(Sharing, Labels), ApiError> {
        Ok(Default::default())
    }
    fn trim(&self) -> Result<Trim, ApiError> {
        Ok(Trim::default())
    }
    fn remix(&self) -> Result<Option<NewRemix>, ApiError> {
        Ok(None)
    }
    fn dates(&self) -> Result<Dates, ApiError> {
        Ok(Dates::default())
    }
    /// Returns the details as they were sent.
    fn details(&self) -> Result<Changes, ApiError> {
        Ok(Changes::default())
    }
}

pub(super) fn not_a_form<F: UploadForm>(headers: &HeaderMap) -> ApiError {
    let body = describe_body(headers);
    let file = F::FILE;
    let texts = F::TEXTS.join(" and ");
    let message = format!(
        "{body} is not supported: send {file}, {texts} as uncompressed multipart/form-data{}",
        F::ALTERNATIVE
    );
    ApiError::invalid(Code::ParameterMissing, file, message)
}

pub(super) fn body_error(error: multipart::Error<UploadBodyError>, bytes_max: u64) -> ApiError {
    match error {
        multipart::Error::Broken(reason) => ApiError::new(Code::BodyMalformed, reason),
        multipart::Error::Stream(UploadBodyError::TooLarge) => too_large(bytes_max),
        multipart::Error::Stream(UploadBodyError::Stalled | UploadBodyError::Trickled) => {
            Code::TooSlow.into()
        }
        multipart::Error::Stream(UploadBodyError::Cut) => ApiError::new(
            Code::BodyMalformed,
            "the upload was interrupted: send it again",
        ),
    }
}
