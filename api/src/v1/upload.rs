//! `/v1/uploads`: the tus protocol, version 1.0.0. Applications use a tus library, so the OpenAPI document omits
//! these routes; `docs/guides/resumable-uploads.md` describes them.
use api_common::http::body::{content_type, declared, too_large};
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::route::{Route, RouteClass, Row, Tag, UPLOAD, row};
use api_common::limits::rate_limit::LimitScope;
use api_common::options::UPLOAD_TIMEOUT;
use api_common::runtime;
use api_video::upload::body::UploadBody;
use axum::extract::{Request, State};
use axum::response::{AppendHeaders, IntoResponse, NoContent, Response};
use http::{HeaderMap, HeaderValue, Method, StatusCode, request};
use model::engine::command::Reply;
use model::engine::idempotency::fingerprint;
use model::id::ID_MAX;
use model::time::Timestamp;
use model::video::upload::{CreateUpload, Upload, expected_bytes};
use tokio::time;

use crate::service::app::App;
use crate::service::call::Call;
use crate::service::video::resumable::Resumable;
use crate::v1::V1;
use crate::v1::call::V1Call;
use crate::v1::scalar::parse_id;

const VERSION: &str = "1.0.0";
const EXTENSIONS: &str = "creation,creation-defer-length,termination,expiration";
const ONE: &str = "/v1/uploads/{id}";
const HTTP_DATE: &str = "%a, %d %b %Y %H:%M:%S GMT";
const HEADER_BYTES_MAX: usize = 2_048;
/// For this long after its creation, an upload has priority for the disk space that it has announced.
const SPACE_RESERVED_S: u64 = 3_600;

pub(super) fn routes() -> [Row<V1>; 5] {
    let rows = [
        row(RouteClass::Upload, Method::POST, "/v1/uploads", create),
        row(RouteClass::Read, Method::HEAD, ONE, resume),
        row(RouteClass::Upload, Method::PATCH, ONE, resume),
        row(RouteClass::Upload, Method::POST, ONE, resume),
        row(RouteClass::Write, Method::DELETE, ONE, resume),
    ];
    rows.map(|row| row.tag(Tag::Tus).needs(UPLOAD))
}

/// Returns the HTTP status of an error. After most statuses that mean "retry", tus clients give up or start again
/// from zero. Only after 423 do all of them continue.
pub(super) fn status(route: Option<&Route>, code: Code) -> StatusCode {
    let status = code.status();
    let is_transient =
        status.is_server_error() || matches!(code, Code::RateLimited | Code::TooSlow);
    if is_transient && route.is_some_and(Route::is_resumption) {
        return StatusCode::LOCKED;
    }
    status
}

/// Adds the headers that describe this server to a response, including errors and `OPTIONS`.
pub(crate) fn describe_server(app: &App, headers: &mut HeaderMap) {
    headers.insert("tus-resumable", HeaderValue::from_static(VERSION));
    headers.insert("tus-version", HeaderValue::from_static(VERSION));
    headers.insert("tus-extension", HeaderValue::from_static(EXTENSIONS));
    headers.insert("tus-max-size", app.options().upload.bytes_max.into());
}

/// `POST /v1/uploads`
async fn create(State(api): State<V1>, request: Request) -> HandlerResult {
    let headers = request.headers().clone();
    let has_slash = request.uri().path().ends_with('/');
    let call = V1Call::receive(&api, request, 0).await?;
    let caller = call.authenticate().await?;
    call.limit_user(LimitScope::UploadPerUser, caller)?;
    check_version(&headers)?;
    let length = number(&headers, "Upload-Length")?;
    if text(&headers, "Upload-Defer-Length")? != length.is_none().then_some("1") {
        let message = "send either Upload-Length or `Upload-Defer-Length: 1`";
        return Err(ApiError::new(Code::ParameterMissing, message));
    }
    let metadata = text(&headers, "Upload-Metadata")?.unwrap_or_default();
    let lifetime_s = call.app.options().upload.resumable_lifetime_s;
    let create = CreateUpload {
        upload: u64::from_be_bytes(runtime::random(&*call.app.parts.random)) & ID_MAX,
        length,
        metadata: metadata.to_owned(),
        lifetime_ms: lifetime_s.saturating_mul(1_000),
    };
    let create = create.into();
    let sent = fingerprint(&create);
    let admitted = admit(&call, &headers).await;
    let written = call
        .write_checked(caller, sent, admitted.map(|()| create))
        .await?;
    let Reply::Recorded { id } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    let upload = Resumable::find_in(&call.read_after(&written).await?.view, &call, caller, id)?;
    let response = respond(StatusCode::CREATED, &upload.state);
    // A relative URL, so that the client stays at the balancer or the path prefix that it came through.
    let folder = if has_slash { "" } else { "uploads/" };
    Ok(([("location", format!("{folder}{id}"))], response).into_response())
}

/// Checks a new upload against the size limit, and against the disk space that other uploads leave.
async fn admit(call: &Call, headers: &HeaderMap) -> Result<(), ApiError> {
    let length = length(call, headers)?.unwrap_or(0);
    call.app.parts.blobs.check_writable().await?;
    let mut piece_bytes = length;
    if call.app.parts.blobs.on_disk().is_some() {
        let view = call.read_locally().await?.view;
        let rest_s = call
            .app
            .options()
            .upload
            .resumable_lifetime_s
            .saturating_sub(SPACE_RESERVED_S);
        let expires_min = Timestamp(
            call.now(&view)?
                .0
                .saturating_add(rest_s.saturating_mul(1_000)),
        );
        // Announcing an upload costs nothing, so that must not take all space from other users.
        let expected_max = (call.app.parts.space)().spare_bytes / 4 * 3;
        piece_bytes = length.saturating_add(expected_bytes(&view, expires_min)?.min(expected_max));
    }
    call.app.uploads.check_space_for_video(length, piece_bytes)
}

/// `HEAD`, `PATCH` and `DELETE /v1/uploads/{id}`, or `POST` with one of these in `X-HTTP-Method-Override`.
async fn resume(State(api): State<V1>, request: Request) -> HandlerResult {
    let (head, body) = request.into_parts();
    let options = api.app.options().upload.clone();
    let drain = &api.app.drain;
    let body = UploadBody::of(&head.headers, body, options.bytes_max, &options, drain);
    let mut call = Call::of_head(&api.app, &head)?;
    // The offset makes a retry safe, and one request can need several commands.
    call.idempotency_key = None;
    // In a separate task, so that the bytes of a client that disconnects are still stored.
    let task = tokio::spawn(call.trace.clone().within(async move {
        let handled = time::timeout(UPLOAD_TIMEOUT, handle(&mut call, &head, body)).await;
        handled.unwrap_or_else(|_| Err(Code::TooSlow.into()))
    }));
    task.await.unwrap_or_else(|_| Err(runtime::GivenUp.into()))
}

async fn handle(call: &mut Call, head: &request::Parts, body: UploadBody) -> HandlerResult {
    let headers = &head.headers;
    let method = text(headers, "X-HTTP-Method-Override")?.unwrap_or(head.method.as_str());
    if method != "PATCH" {
        call.take_slot()?;
    }
    let caller = match method {
        "DELETE" => call.authenticate_for_withdrawal().await?,
        _ => call.authenticate_writer().await?,
    };
    check_version(headers)?;
    let id = head.uri.path().trim_end_matches('/').rsplit('/').next();
    let id = parse_id("id", id.unwrap_or_default()).map_err(|_| Code::UploadNotFound)?;
    let mut upload = Resumable::find(call, caller, id).await?;
    match method {
        "HEAD" => return Ok(respond(StatusCode::OK, &upload.state)),
        "DELETE" => return upload.end().await.map(|()| NoContent.into_response()),
        "PATCH" => {}
        _ => return Err(Code::MethodUnknown.into()),
    }
    if content_type(headers) != "application/offset+octet-stream" {
        return Err(Code::UploadContentType.into());
    }
    let offset = number(headers, "Upload-Offset")?.ok_or(ApiError::missing("Upload-Offset"))?;
    let size = declared(headers).unwrap_or(0);
    call.app.parts.blobs.check_writable().await?;
    upload.begin(offset, length(call, headers)?, size).await?;
    let _user_slot = call.app.uploads.enter_as(caller.user).await?;
    let _slot = call.app.uploads.enter(call.origin.client).await?;
    upload.append(body).await?;
    if upload.state.offset() > offset {
        upload.reject_if_invalid().await?;
    }
    Ok(respond(StatusCode::NO_CONTENT, &upload.state))
}

fn check_version(headers: &HeaderMap) -> Result<(), ApiError> {
    if text(headers, "Tus-Resumable")? != Some(VERSION) {
        return Err(Code::TusVersion.into());
    }
    Ok(())
}

fn respond(status: StatusCode, upload: &Upload) -> Response {
    let millis = i64::try_from(upload.expires.0).unwrap_or(i64::MAX);
    let expires = jiff::Timestamp::from_millisecond(millis).unwrap_or(jiff::Timestamp::MAX);
    let mut headers = vec![
        ("upload-offset", upload.offset().to_string()),
        ("upload-expires", expires.strftime(HTTP_DATE).to_string()),
        ("upload-metadata", upload.metadata.clone()),
        match upload.length {
            Some(length) => ("upload-length", length.to_string()),
            None => ("upload-defer-length", "1".to_owned()),
        },
    ];
    headers.retain(|(_, value)| !value.is_empty());
    (status, AppendHeaders(headers)).into_response()
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, ApiError> {
    match headers.get(name).map(HeaderValue::to_str).transpose() {
        Ok(text) if text.map_or(0, str::len) <= HEADER_BYTES_MAX => Ok(text),
        _ => Err(ApiError::from(Code::TextInvalid).about(name)),
    }
}

fn number(headers: &HeaderMap, name: &str) -> Result<Option<u64>, ApiError> {
    let invalid = |_| ApiError::from(Code::NumberInvalid).about(name);
    let parse = |text| parse_id(name, text).map_err(invalid);
    text(headers, name)?.map(parse).transpose()
}

fn length(call: &Call, headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let bytes_max = call.app.options().upload.bytes_max;
    match number(headers, "Upload-Length")? {
        Some(length) if length > bytes_max => Err(too_large(bytes_max).about("Upload-Length")),
        length => Ok(length),
    }
}
