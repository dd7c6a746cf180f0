//! `/v1/uploads`: the tus protocol, version 1.0.0. Applications use a tus library, so the OpenAPI document omits
//! these routes; `docs/guides/resumable-uploads.md` describes them.
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderValue, Method, StatusCode, request};
use jiff::fmt::rfc2822::DateTimePrinter;
use model::command::Reply;
use model::id::ID_MAX;
use model::upload::{CreateUpload, Upload};
use tokio::time;

use crate::http::body::{content_type, declared, too_large};
use crate::http::error::{ApiError, Code, HandlerResult};
use crate::http::route::{Route, RouteClass, Row, Tag, row};
use crate::limits::rate_limit::LimitScope;
use crate::seam;
use crate::service::app::App;
use crate::service::call::Call;
use crate::service::resumable::Resumable;
use crate::service::session::Caller;
use crate::upload::body::UploadBody;
use crate::v1::V1;
use crate::v1::call::V1Call;
use crate::v1::scalar::parse_id;

const VERSION: &str = "1.0.0";
const EXTENSIONS: &str = "creation,creation-defer-length,termination,expiration";
const ONE: &str = "/v1/uploads/{id}";
const METADATA_BYTES_MAX: usize = 2_048;

pub(super) fn routes() -> [Row<V1>; 5] {
    let rows = [
        row(RouteClass::Upload, Method::POST, "/v1/uploads", create),
        row(RouteClass::Read, Method::HEAD, ONE, resume),
        row(RouteClass::Upload, Method::PATCH, ONE, resume),
        row(RouteClass::Upload, Method::POST, ONE, resume),
        row(RouteClass::Write, Method::DELETE, ONE, resume),
    ];
    rows.map(|row| row.tag(Tag::Tus))
}

/// Returns the HTTP status of an error. After most statuses that mean "retry", tus clients give up or start again
/// from zero. Only after 423 do all of them continue.
pub(super) fn status(route: Option<&Route>, code: Code) -> StatusCode {
    let status = code.status();
    let is_transient = status.is_server_error() || matches!(code, Code::TooOften | Code::TooSlow);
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
    // A relative URL, so that the client stays at the balancer or the path prefix that it came through.
    let folder = if request.uri().path().ends_with('/') {
        ""
    } else {
        "uploads/"
    };
    let call = V1Call::receive(&api, request, 0).await?;
    let caller = authenticate(&call, &headers, LimitScope::UploadPerUser).await?;
    let length = length(&call, &headers)?;
    if text(&headers, "Upload-Defer-Length")? != length.is_none().then_some("1") {
        let message = "send either Upload-Length or `Upload-Defer-Length: 1`";
        return Err(ApiError::invalid(
            Code::ParameterMissing,
            "Upload-Length",
            message,
        ));
    }
    let metadata = text(&headers, "Upload-Metadata")?.unwrap_or_default();
    let create = CreateUpload {
        upload: u64::from_be_bytes(seam::random(&*call.app.parts.random)) & ID_MAX,
        length,
        metadata: metadata.to_owned(),
        lifetime_ms: call
            .app
            .options()
            .upload
            .resumable_lifetime_s
            .saturating_mul(1_000),
    };
    let written = call.write(Some(caller.token), create.into()).await?;
    let Reply::Recorded { id } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    let view = call.read_after(&written).await?.view;
    let upload = model::upload::unfinished(&view, caller.user, id, call.now(&view)?)?;
    let location = [("location", format!("{folder}{id}"))];
    Ok((
        location,
        respond(StatusCode::CREATED, &upload.ok_or(Code::UploadNotFound)?),
    )
        .into_response())
}

/// `HEAD`, `PATCH` and `DELETE /v1/uploads/{id}`, or `POST` with one of these in `X-HTTP-Method-Override`.
async fn resume(State(api): State<V1>, request: Request) -> HandlerResult {
    let (head, body) = request.into_parts();
    let options = api.app.options().upload.clone();
    let body = UploadBody::of(
        &head.headers,
        body,
        options.bytes_max,
        &options,
        &api.app.drain,
    );
    let mut call = Call::of_head(&api.app, &head)?;
    // The offset makes a retry safe, and one request can need several commands.
    call.idempotency_key = None;
    let trace = call.trace.clone();
    // In a separate task, so that the bytes of a client that disconnects are still stored.
    let task = tokio::spawn(async move {
        let handled = handle(&mut call, &head, body);
        let handled = time::timeout(
            Duration::from_millis(options.timeout_ms),
            trace.within(handled),
        );
        handled.await.unwrap_or_else(|_| Err(Code::TooSlow.into()))
    });
    task.await.unwrap_or_else(|_| Err(seam::GivenUp.into()))
}

async fn handle(call: &mut Call, head: &request::Parts, body: UploadBody) -> HandlerResult {
    let headers = &head.headers;
    let method = text(headers, "X-HTTP-Method-Override")?.unwrap_or(head.method.as_str());
    if method != "PATCH" {
        call.take_slot()?;
    }
    let caller = authenticate(call, headers, LimitScope::WritePerUser).await?;
    let id = head.uri.path().trim_end_matches('/').rsplit('/').next();
    let id = parse_id("id", id.unwrap_or_default()).map_err(|_| Code::UploadNotFound)?;
    if method == "HEAD" {
        return Ok(respond(
            StatusCode::OK,
            &Resumable::find(call, caller, id).await?.state,
        ));
    } else if method == "DELETE" {
        Resumable::find(call, caller, id).await?.end().await?;
        return Ok(StatusCode::NO_CONTENT.into_response());
    } else if method != "PATCH" {
        return Err(Code::MethodUnknown.into());
    }
    if content_type(headers) != "application/offset+octet-stream" {
        return Err(Code::UploadContentType.into());
    }
    let offset =
        number(headers, "Upload-Offset")?.ok_or_else(|| ApiError::missing("Upload-Offset"))?;
    let length = length(call, headers)?;
    let uploads = &call.app.uploads;
    let _slots = (
        uploads.enter_as(caller.user).await?,
        uploads.enter(call.origin.client).await?,
    );
    let mut upload = Resumable::find(call, caller, id).await?;
    upload
        .begin(offset, length, declared(headers).unwrap_or(0))
        .await?;
    upload.append(body).await?;
    Ok(respond(StatusCode::NO_CONTENT, &upload.state))
}

async fn authenticate(
    call: &Call,
    headers: &HeaderMap,
    limit: LimitScope,
) -> Result<Caller, ApiError> {
    let caller = call.authenticate().await?;
    call.limit_user(limit, caller)?;
    if text(headers, "Tus-Resumable")? != Some(VERSION) {
        return Err(Code::TusVersion.into());
    }
    Ok(caller)
}

fn respond(status: StatusCode, upload: &Upload) -> Response {
    let expires = i64::try_from(upload.expires.0).ok();
    let expires = expires.and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    let expires =
        expires.and_then(|it| DateTimePrinter::new().timestamp_to_rfc9110_string(&it).ok());
    let headers = [
        ("upload-offset", Some(upload.offset().to_string())),
        ("upload-length", upload.length.map(|it| it.to_string())),
        (
            "upload-defer-length",
            upload.length.is_none().then(|| "1".to_owned()),
        ),
        (
            "upload-metadata",
            Some(upload.metadata.clone()).filter(|it| !it.is_empty()),
        ),
        ("upload-expires", expires),
    ];
    let present = headers
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    (status, axum::response::AppendHeaders(present)).into_response()
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, ApiError> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    let text = value
        .to_str()
        .ok()
        .filter(|it| it.len() <= METADATA_BYTES_MAX);
    text.map(Some).ok_or_else(|| {
        let message = format!("{name} must be ASCII text of at most {METADATA_BYTES_MAX} bytes");
        ApiError::invalid(Code::TextInvalid, name, message)
    })
}

fn number(headers: &HeaderMap, name: &str) -> Result<Option<u64>, ApiError> {
    let invalid = |_| ApiError::from(Code::NumberInvalid).about(name);
    text(headers, name)?
        .map(|text| parse_id(name, text).map_err(invalid))
        .transpose()
}

fn length(call: &Call, headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let bytes_max = call.app.options().upload.bytes_max;
    match number(headers, "Upload-Length")? {
        Some(length) if length > bytes_max => Err(too_large(bytes_max).about("Upload-Length")),
        length => Ok(length),
    }
}
