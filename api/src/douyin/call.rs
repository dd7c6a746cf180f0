//! A request to the Douyin API: a [`Call`] with parameters, and the ways to respond to it.
use std::ops::Deref;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::json;
use api_common::options::BODY_BYTES_MAX;
use axum::extract::{FromRequest, Request};
use bytes::Bytes;
use http::request;
use model::engine::command::Operation;
use model::error::Fault;
use model::time::Timestamp;
use serde::Serialize;
use storage::state::SharedView;

use crate::douyin::Douyin;
use crate::douyin::json::Json;
use crate::douyin::params::Params;
use crate::douyin::wire::{self, RenderContext, Shape};
use crate::service::call::session::Caller;
use crate::service::call::{Call, Credential};
use crate::service::video::media_access::MediaUrls;

pub(crate) struct DouyinCall {
    pub(crate) shared: Call,
    pub(crate) api: Douyin,
    pub(crate) params: Params,
}

impl DouyinCall {
    /// Parses the request without its body. Call [`DouyinCall::find_token`] next.
    pub(crate) fn of_head(api: &Douyin, head: &request::Parts) -> Result<Self, ApiError> {
        Ok(Self {
            shared: Call::of_head(&api.app, head)?,
            api: api.clone(),
            params: Params::of_query(head.uri.query())?,
        })
    }

    /// Looks for the parameter `token`, which takes precedence over the `Authorization` header.
    pub(crate) fn find_token(&mut self) {
        self.shared.credential = match self.params.text("token") {
            Ok(Some(token)) => Credential::parse(token),
            Err(error) if error.code == Code::ParameterNotUtf8 => Credential::Malformed,
            _ if !self.credential.is_missing() => return,
            Err(error) => Credential::Unreadable(Box::new(error)),
            Ok(None) => {
                let error = self.params.unread_body(Code::TokenMissing, "token");
                Credential::Missing(error.map(Box::new))
            }
        };
    }

    /// Like [`Call::write`], and responds with the status only.
    pub(crate) async fn write_and_respond(
        &self,
        caller: Caller,
        operation: Operation,
    ) -> HandlerResult {
        self.write(Some(caller.token), operation).await?;
        respond(&NoFields {})
    }

    /// Returns a successful response with one field, whose value `write` produces.
    pub(crate) fn respond_with(
        &self,
        name: &str,
        write: impl FnOnce(&RenderContext, &mut Json),
    ) -> HandlerResult {
        let mut text = Json::with_capacity(2 * wire::ITEM_BYTES);
        wire::start(name, &mut text);
        write(&self.render_context(), &mut text);
        text.raw("}");
        Ok(json(text.into_bytes()))
    }

    /// Returns the body of a successful response with one list.
    pub(crate) fn list_body(&self, name: &str, items: &[impl Shape]) -> Bytes {
        let mut text = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
        wire::start(name, &mut text);
        text.raw("[");
        wire::write_all(items, &self.render_context(), &mut text);
        text.raw(wire::LIST_END);
        text.into_bytes()
    }

    pub(crate) fn render_context(&self) -> RenderContext {
        RenderContext {
            base: self.base().clone(),
            media: MediaUrls::of_published(self),
            zone: self.app.parsed.zone.clone(),
        }
    }

    /// Estimates the time on the leader's clock.
    pub(crate) fn leader_time(&self, view: &SharedView) -> Result<Timestamp, Fault> {
        let parts = &self.app.parts;
        let survey = parts.replica.survey();
        let own = survey.members.get(&parts.node);
        let ahead_ms = own.map_or(0, |clock| clock.off_ms);
        self.api.leader_time.now(view, &*parts.clock, ahead_ms)
    }
}

impl Deref for DouyinCall {
    type Target = Call;

    fn deref(&self) -> &Call {
        &self.shared
    }
}

impl FromRequest<Douyin> for DouyinCall {
    type Rejection = ApiError;

    async fn from_request(request: Request, api: &Douyin) -> Result<Self, ApiError> {
        let (head, body) = request.into_parts();
        let app = &api.app;
        let mut call = match Self::of_head(api, &head) {
            Ok(call) => call,
            Err(error) => {
                app.drain.leave(&head.headers, body);
                return Err(error);
            }
        };
        let memory = &mut call.shared.body_memory;
        call.params
            .read_body(&head.headers, body, &app.drain, BODY_BYTES_MAX, memory)
            .await?;
        call.find_token();
        call.shared.take_slot()?;
        Ok(call)
    }
}

/// Returns a successful response with the members of `fields`.
pub(crate) fn respond(fields: &impl Serialize) -> HandlerResult {
    let body = wire::success(fields).map_err(|error| {
        tracing::error!(%error, "cannot serialize a response");
        ApiError::from(Code::Internal)
    })?;
    Ok(json(body))
}

#[derive(Serialize)]
pub(crate) struct NoFields {}
