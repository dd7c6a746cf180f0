//! A request to `/v1`: a [`Call`] with path parameters, a query and a body. Parse errors name their field.
use std::ops::Deref;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::form;
use api_common::http::form::Field;
use api_common::http::json::check_values;
use api_common::http::response::json;
use api_common::options::BODY_BYTES_MAX;
use api_video::delivery::url;
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::StatusCode;
use model::engine::command::Operation;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::privacy::visibility::VideoRef;
use serde::Serialize;
use serde::de::DeserializeOwned;
use storage::state::SharedView;
use utoipa::IntoParams;
use utoipa::openapi::path::{Parameter, ParameterIn};

use crate::service::call::Call;
use crate::service::call::session::{Caller, Reader};
use crate::v1::V1;
use crate::v1::openapi::parameter;
use crate::v1::scalar::parse_id;

/// The maximum length of the client's own text in an error message.
const QUOTED_CHARACTERS_MAX: usize = 200;

pub(super) struct V1Call {
    pub(super) shared: Call,
    pub(super) api: V1,
    /// The path parameters. `None` if one is not UTF-8.
    pub(super) path: Option<RawPathParams>,
    query: Vec<Field>,
    pub(super) body: Bytes,
}

impl V1Call {
    /// Admits a request, and reads its body of at most `bytes_max` bytes. The extractor uses [`BODY_BYTES_MAX`].
    pub(super) async fn receive(
        api: &V1,
        request: Request,
        bytes_max: usize,
    ) -> Result<Self, ApiError> {
        let (mut head, body) = request.into_parts();
        let drain = &api.app.drain;
        let mut shared = match Call::of_head(&api.app, &head) {
            Ok(call) => call,
            Err(error) => {
                drain.leave(&head.headers, body);
                return Err(error);
            }
        };
        let body = drain
            .read(&head.headers, body, bytes_max, &mut shared.body_memory)
            .await?;
        shared.take_slot()?;
        Ok(Self {
            shared,
            api: api.clone(),
            path: RawPathParams::from_request_parts(&mut head, &()).await.ok(),
            query: form::decode(head.uri.query().unwrap_or_default().as_bytes())?,
            body,
        })
    }

    /// Returns what a long response still needs, without the request's slot and its buffers.
    pub(super) fn into_waiting(mut self) -> Call {
        self.shared.release_slot();
        self.shared.user_agent = None;
        self.shared
    }

    /// Returns the path parameter `name`.
    pub(super) fn path(&self, name: &str) -> Result<&str, ApiError> {
        let mut parameters = self.path.iter().flatten();
        let found = parameters.find(|(key, _)| *key == name);
        found.map(|(_, value)| value).ok_or_else(|| not_utf8(name))
    }

    /// Returns the path parameter `name` as an id, for example `call.id("id", UserId)`.
    pub(super) fn id<T>(&self, name: &str, make: fn(u64) -> T) -> Result<T, ApiError> {
        parse_id(name, self.path(name)?).map(make)
    }

    /// Returns the video in the path, with the secret in the query parameter `key`. A malformed key is a wrong one.
    pub(super) fn video(&self) -> Result<VideoRef, ApiError> {
        Ok(VideoRef {
            id: self.id("id", VideoId)?,
            link: self.query("key")?.and_then(url::link),
        })
    }

    /// Returns the first query parameter `name`.
    pub(super) fn query(&self, name: &str) -> Result<Option<&str>, ApiError> {
        let found = self.query.iter().find(|(key, _)| key == name.as_bytes());
        let text = found.map(|(_, value)| str::from_utf8(value));
        text.transpose().map_err(|_| not_utf8(name))
    }

    /// Parses the body as a JSON object, whatever its `Content-Type`. An empty body counts as `{}`.
    pub(super) fn json<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let body = match self.body.trim_ascii() {
            b"" => b"{}",
            body @ [b'{', ..] => body,
            // serde would accept an array of the members.
            _ => {
                return Err(ApiError::new(
                    Code::BodyMalformed,
                    "the body must be a JSON object",
                ));
            }
        };
        check_values(body)
            .map_err(|error| ApiError::new(Code::BodyMalformed, error.to_string()))?;
        let mut parser = serde_json::Deserializer::from_slice(body);
        let value = serde_path_to_error::deserialize(&mut parser)
            .map_err(|error| json_error(&error.path().to_string(), error.inner()))?;
        parser.end().map_err(|error| json_error(".", &error))?;
        Ok(value)
    }

    /// Like [`Call::read`], but a token that is not valid is an error.
    pub(super) async fn read(&self) -> Result<Reader, ApiError> {
        if self.credential.is_missing() {
            return self.shared.read().await;
        }
        Ok(self.read_as_caller().await?.0)
    }

    /// Reads one object; see [`Call::find`]. `missing` is the error if it does not exist.
    pub(super) async fn find<T>(
        &self,
        missing: Code,
        query: impl Fn(&SharedView, Option<UserId>) -> Result<Option<T>, Fault>,
    ) -> Result<(Reader, T), ApiError> {
        let found = self.shared.find(self.read().await?, query).await?;
        let (reader, found) = found.ok_or(missing)?;
        if self
            .trace
            .steps()
            .route
            .is_some_and(|it| it.path.starts_with("/v1/videos/{id}"))
        {
            reader.check_review(self.video()?)?;
        }
        Ok((reader, found))
    }

    /// Writes `operation`, and responds with 204.
    pub(super) async fn write_and_respond(
        &self,
        caller: Caller,
        operation: impl Into<Operation>,
    ) -> HandlerResult {
        self.write(Some(caller.token), operation.into()).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    }

    /// Authenticates the caller, writes an operation about the user in the path, and responds with 204.
    pub(super) async fn write_about_user<O: Into<Operation>>(
        &self,
        operation: fn(UserId) -> O,
    ) -> HandlerResult {
        let caller = self.authenticate_for_withdrawal().await?;
        let operation = operation(self.id("id", UserId)?);
        self.write_and_respond(caller, operation).await
    }
}

/// Describes the query parameter that [`V1Call::video`] reads.
pub(super) struct Link;

impl IntoParams for Link {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let key = "For an unlisted video: the `key` in its `share_url`.";
        vec![parameter(ParameterIn::Query, "key", Some(key))]
    }
}

/// Describes the query parameter that names the edited version of captions.
pub(super) struct Replaces;

impl IntoParams for Replaces {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let text = "The `version` of the captions that you have edited, or `none` if there were none in this language. \
            If they have changed since, the request fails with `captions_changed`.";
        vec![parameter(ParameterIn::Query, "replaces", Some(text))]
    }
}

impl Deref for V1Call {
    type Target = Call;

    fn deref(&self) -> &Call {
        &self.shared
    }
}

impl FromRequest<V1> for V1Call {
    type Rejection = ApiError;

    async fn from_request(request: Request, api: &V1) -> Result<Self, ApiError> {
        Self::receive(api, request, BODY_BYTES_MAX).await
    }
}

pub(super) fn not_utf8(name: &str) -> ApiError {
    ApiError::invalid(Code::ParameterNotUtf8, name, format!("{name} is not UTF-8"))
}

/// `path` is where in the body the error occurred; `.` is the top level.
fn json_error(path: &str, error: &serde_json::Error) -> ApiError {
    let quoted = |text: &str| -> String { text.chars().take(QUOTED_CHARACTERS_MAX).collect() };
    let message = quoted(&error.to_string());
    // serde reports a missing member only in its message.
    if let Some((name, _)) = message
        .strip_prefix("missing field `")
        .and_then(|rest| rest.split_once('`'))
    {
        return ApiError::missing(name);
    }
    if matches!(path, "." | "?") || error.is_eof() {
        return ApiError::new(
            Code::BodyMalformed,
            format!("the body is not valid: {message}"),
        );
    }
    let field = quoted(path);
    ApiError::invalid(
        Code::BodyMalformed,
        &field,
        format!("{field} is not valid: {message}"),
    )
}

/// Returns a 200 response with `body` as JSON.
pub(super) fn ok(body: &impl Serialize) -> Response {
    let mut text = Vec::with_capacity(1 << 10);
    write_json(body, &mut text);
    json(text)
}

/// Returns a 201 response with `body` as JSON.
pub(super) fn created(body: &impl Serialize) -> Response {
    let mut response = ok(body);
    *response.status_mut() = StatusCode::CREATED;
    response
}

pub(super) fn write_json(value: &impl Serialize, text: &mut Vec<u8>) {
    serde_json::to_writer(text, value).expect("response types are JSON");
}
