//! Renders errors as problem details (RFC 9457).
use api_common::http::error::{ApiError, Code};
use api_common::http::route::Route;
use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, StatusCode, header};
use serde::Serialize;
use utoipa::ToSchema;

use crate::v1::upload;

pub(super) const CONTENT_TYPE: &str = "application/problem+json";

/// An error (RFC 9457).
#[derive(Serialize, ToSchema)]
pub(super) struct Problem {
    /// Always `about:blank`; `code` and `name` identify the error.
    r#type: &'static str,
    /// The phrase of the HTTP status.
    title: &'static str,
    /// The HTTP status.
    status: u64,
    /// What failed, and what to do. The wording may change.
    detail: String,
    /// The stable number of the error, such as 2004.
    code: u64,
    /// The stable name of the error, such as `name_taken`.
    name: String,
    /// The invalid inputs, if the request had any.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    errors: Option<Vec<FieldError>>,
}

/// An invalid input.
#[derive(Serialize, ToSchema)]
struct FieldError {
    /// The name of a member, parameter or header, or `body` for the body as a whole.
    field: String,
    detail: String,
}

/// Returns the input that causes an error whose origin does not know this API's names.
fn implied_field(code: Code) -> Option<&'static str> {
    Some(match code {
        Code::BodyMalformed | Code::TooLarge => "body",
        Code::ConsistencyUnknown => "X-Yin-Consistency",
        Code::IdempotencyKeyInvalid | Code::IdempotencyKeyReused => "Idempotency-Key",
        Code::PositionForged | Code::PositionOldEpoch | Code::PositionFuture => "X-Yin-Session",
        Code::NameTaken | Code::NameConfusable => "name",
        Code::InvalidCode => "code",
        Code::CannotFollowSelf => "id",
        Code::CannotMessageSelf => "user_id",
        Code::NotAVideo => "file",
        _ => return None,
    })
}

/// Sets the status and body of an error response.
pub(crate) fn render(error: &ApiError, route: Option<&Route>, response: &mut Response) {
    let status = upload::status(route, error.code);
    let field = error.field.as_deref().or(implied_field(error.code));
    let invalid = field.map(|field| FieldError {
        field: field.to_owned(),
        detail: error.message.clone(),
    });
    let problem = Problem {
        r#type: "about:blank",
        title: status.canonical_reason().unwrap_or_default(),
        status: status.as_u16().into(),
        detail: error.message.clone(),
        code: error.code.number().into(),
        name: error.code.name(),
        errors: invalid.map(|invalid| vec![invalid]),
    };
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    if status == StatusCode::UNAUTHORIZED {
        let is_signed = error.code == Code::SignatureInvalid;
        let scheme = if is_signed { "Signature" } else { "Bearer" };
        headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(scheme));
    }
    let body = serde_json::to_vec(&problem).expect("strings and numbers are JSON");
    *response.body_mut() = Body::from(body);
}
