//! One request as its handler sees it, and the three things to do with it: read, write, answer.
use std::net::IpAddr;
use std::time::Instant;

use axum::extract::{FromRequest, Request};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::request;
use model::command::{Operation, Reply, RequestId};
use model::idempotency::{IdempotencyKey, Idempotent};
use model::level;
use model::token::TokenHash;
use raft::interface::Error as ReplicaError;
use raft::interface::{Consistency, Proposal, Reading, Written};
use raft::position::Position;
use serde::Serialize;

use crate::answer::base_url::BaseUrl;
use crate::answer::error::{ApiError, Code, HandlerResult};
use crate::answer::json::Json;
use crate::answer::wire::{self, RenderContext, Shape, Urls};
use crate::request::address::{ConnectionInfo, Origin};
use crate::request::fair_share::Share;
use crate::request::idempotency::idempotency_key;
use crate::request::params::Params;
use crate::request::rate_limit::LimitScope;
use crate::request::session::{
    self, Caller, ConsistencyLevel, POSITION_HEADER, Reader, UnverifiedToken,
};
use crate::request::trace::{RequestTrace, WriteStatus};
use crate::seam;
use crate::server::app::{App, RequestPlace};
use crate::server::routes::RouteClass;
use crate::traces::{TimedStep, WrittenEntry};

pub(crate) struct Call {
    pub(crate) app: App,
    pub(crate) params: Params,
    pub(crate) origin: Origin,
    urls: Urls,
    bearer: Option<String>,
    level: Option<ConsistencyLevel>,
    /// The position that the client sent.
    sent: Option<Position>,
    /// The client's own key for this request. [`Call::write`] passes it on.
    pub(crate) idempotency_key: Option<IdempotencyKey>,
    pub(crate) trace: RequestTrace,
    /// What this request takes of its address's share: memory for the body, then a place.
    body: Share<IpAddr>,
    place: Option<RequestPlace>,
}

/// The identity that a request claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClaimedIdentity {
    Missing,
    /// Not a well-formed token.
    Malformed,
    Token(UnverifiedToken),
}

impl Call {
    /// A request without its body.
    pub(crate) fn of_head(app: &App, head: &request::Parts) -> Result<Self, ApiError> {
        let origin = Origin::of(&head.extensions, &head.headers, &app.parsed.proxies);
        let own = BaseUrl::of_request(&head.uri, &head.headers, &origin);
        // A proxy's clients cannot use the address that it reached.
        let peer = head
            .extensions
            .get::<ConnectionInfo>()
            .filter(|_| !origin.is_proxied);
        let own = own.or_else(|| Some(BaseUrl::at(peer?.here?, origin.is_secure)));
        let sent = match head.headers.get(POSITION_HEADER) {
            None => None,
            Some(value) => {
                let text = value
                    .to_str()
                    .map_err(|_| ApiError::from(Code::PositionForged))?;
                Some(app.parts.replica.decode_position(text.trim())?)
            }
        };
        let call = Self {
            params: Params::of_query(head.uri.query()),
            origin,
            urls: Urls(app.media_base(own)),
            bearer: UnverifiedToken::bearer(&head.headers).map(str::to_owned),
            level: ConsistencyLevel::of(&head.headers)?,
            sent,
            idempotency_key: idempotency_key(&head.headers)?,
            trace: RequestTrace::current(),
            body: app.bodies.share(origin.client),
            place: None,
            app: app.clone(),
        };
        call.admit()?;
        Ok(call)
    }

    pub(crate) fn claimed_identity(&self) -> Result<ClaimedIdentity, ApiError> {
        let text = match self.params.text("token") {
            Ok(text) => text.or(self.bearer.as_deref()),
            Err(error) if error.code == Code::ParameterNotUtf8 => {
                return Ok(ClaimedIdentity::Malformed);
            }
            // The body cannot be read, but it is not needed if the header has a token.
            Err(error) => Some(self.bearer.as_deref().ok_or(error)?),
        };
        Ok(text.map_or(ClaimedIdentity::Missing, |text| {
            UnverifiedToken::parse(text).map_or(ClaimedIdentity::Malformed, ClaimedIdentity::Token)
        }))
    }

    /// Returns a view as fresh as the client asks for. Without a valid token, the reader is
    /// anonymous.
    pub(crate) async fn read(&self) -> Result<Reader, ApiError> {
        let reader = match self.claimed_identity()? {
            ClaimedIdentity::Token(token) => self.read_with(token).await,
            ClaimedIdentity::Missing | ClaimedIdentity::Malformed => self.read_anonymously().await,
        }?;
        if let Some(caller) = reader.caller {
            self.limit_user(LimitScope::ReadPerUser, caller)?;
        }
        Ok(reader)
    }

    /// As [`Call::read`], but fails without a valid token.
    pub(crate) async fn read_as_caller(&self) -> Result<(Reader, Caller), ApiError> {
        let reader = self.read_with(self.token()?).await?;
        let caller = reader.caller.ok_or(Code::TokenInvalid)?;
        self.limit_user(LimitScope::ReadPerUser, caller)?;
        Ok((reader, caller))
    }

    /// Finds the user of a write. The command carries the token along, and is checked again when it
    /// is applied.
    pub(crate) async fn authenticate(&self) -> Result<Caller, ApiError> {
        let token = self.token()?;
        let reader = self.reader(Consistency::Local).await?;
        let reader = self.recognise(reader, token).await?;
        reader.caller.ok_or_else(|| Code::TokenInvalid.into())
    }

    /// As [`Call::authenticate`], and counts against the limit of the user's writes.
    pub(crate) async fn authenticate_writer(&self) -> Result<Caller, ApiError> {
        let caller = self.authenticate().await?;
        self.limit_user(LimitScope::WritePerUser, caller)?;
        Ok(caller)
    }

    /// Returns a view of what this node has applied.
    pub(crate) async fn read_locally(&self) -> Result<Reader, ApiError> {
        self.reader(Consistency::Local).await
    }

    /// Returns a view with at least what was committed when this began.
    pub(crate) async fn read_behind_barrier(&self) -> Result<Reader, ApiError> {
        self.reader(Consistency::Session(None)).await
    }

    /// Returns a newer view for a caller that has read before in this request.
    pub(crate) async fn read_again(&self, caller: Caller) -> Result<Reader, ApiError> {
        match session::consistency(self.level, self.sent, Some(caller.token)) {
            // The session may be elsewhere by now.
            token @ Consistency::Token(_) => self.reader(token).await,
            _ => self.read_locally().await,
        }
    }

    /// As [`Call::read_after`], to show the caller more than it wrote.
    pub(crate) async fn read_on(
        &self,
        caller: Caller,
        written: &Written,
    ) -> Result<Reader, ApiError> {
        match session::consistency(self.level, self.sent, Some(caller.token)) {
            // This node has applied the write.
            token @ Consistency::Token(_) => self.reader(token).await,
            _ => self.read_after(written).await,
        }
    }

    /// Returns a view that sees what this request wrote.
    pub(crate) async fn read_after(&self, written: &Written) -> Result<Reader, ApiError> {
        self.reader(Consistency::Session(Some(written.position)))
            .await
    }

    /// Writes through the log. A rejection is returned as an error. A repeat with the client's own
    /// key gets the first reply.
    pub(crate) async fn write(
        &self,
        actor: Option<TokenHash>,
        operation: Operation,
    ) -> Result<Written, ApiError> {
        let operation = self.with_key(actor, operation).await?;
        let parts = &self.app.parts;
        let proposal = Proposal {
            request: RequestId(seam::id(&*parts.random)),
            issued: None,
            actor,
            operation,
        };
        self.trace.set_write(WriteStatus::Unknown);
        let within = self.app.options().write_timeout();
        let (started, began) = (Instant::now(), parts.clock.since_boot());
        let route = self.trace.steps().route;
        let replica = if route.is_some_and(|route| route.class == RouteClass::Upload) {
            // Its client may have sent a video for minutes. So it waits for the leader, also while the breaker lets
            // other requests fail at once.
            parts.replica.for_node()
        } else {
            parts.replica.clone()
        };
        let result = replica.write(proposal, within).await;
        self.trace_write(started, result.as_ref().ok());
        match result {
            Ok(written) => {
                // What was committed before is in the log before this write.
                self.trace.saw(written.position, Some(began));
                if let Reply::Rejected(rejection) = written.reply {
                    self.trace.set_write(WriteStatus::NotApplied);
                    return Err(rejection.into());
                }
                self.trace.set_write(WriteStatus::Applied);
                Ok(written)
            }
            Err(error) => {
                if matches!(error, ReplicaError::Unavailable { .. }) {
                    self.trace.set_write(WriteStatus::NotApplied);
                    // The one cause that a retry on this node does not fix.
                    if parts.replica.status().is_disk_low {
                        return Err(Code::DiskLow.into());
                    }
                }
                Err(error.into())
            }
        }
    }

    fn trace_write(&self, began: Instant, written: Option<&Written>) {
        self.trace.add(TimedStep {
            entry: written.map(|written| WrittenEntry {
                index: written.position.index,
                answered_after: written.answered_after,
            }),
            ..self.trace.step_since("write", began, written.is_none())
        });
    }

    /// Gives the place among the handled requests back, for a request that only waits from now on.
    pub(crate) fn leave_place(&mut self) {
        self.place = None;
    }

    pub(crate) fn write_status(&self) -> WriteStatus {
        self.trace.steps().write
    }

    /// As [`Call::write`], answered with the status alone.
    pub(crate) async fn write_and_answer(
        &self,
        caller: Caller,
        operation: Operation,
    ) -> HandlerResult {
        self.write(Some(caller.token), operation).await?;
        self.answer(&NoFields {})
    }

    /// Returns a successful answer.
    pub(crate) fn answer(&self, fields: &impl Serialize) -> HandlerResult {
        let body = wire::success(fields).map_err(|error| {
            tracing::error!(%error, "an answer could not be written");
            ApiError::from(Code::Internal)
        })?;
        Ok(json(body))
    }

    /// As [`Call::answer`], with one field; `write` writes its value.
    pub(crate) fn answer_with(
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

    /// As [`Call::answer`], with one list.
    pub(crate) fn answer_list(&self, name: &str, items: &[impl Shape]) -> HandlerResult {
        Ok(json(self.list_body(name, items)))
    }

    /// Returns the body of a successful answer with one list.
    pub(crate) fn list_body(&self, name: &str, items: &[impl Shape]) -> Bytes {
        let mut text = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
        wire::start(name, &mut text);
        text.raw("[");
        wire::write_all(items, &self.render_context(), &mut text);
        text.raw(wire::LIST_END);
        text.into_bytes()
    }

    /// Returns the start of absolute URLs for this client.
    pub(crate) fn base(&self) -> &BaseUrl {
        &self.urls.0
    }

    pub(crate) fn render_context(&self) -> RenderContext {
        RenderContext {
            urls: self.urls.clone(),
            zone: self.app.parsed.zone.clone(),
        }
    }

    /// For a reply that does not fit its command: this node and the leader run different versions.
    pub(crate) fn unexpected(&self, reply: &Reply) -> ApiError {
        tracing::error!(?reply, "the log answered something else than was asked");
        Code::Internal.into()
    }

    /// Adds the client's own key to the write of a user. Without a user, or before the feature level,
    /// the key has no effect.
    async fn with_key(
        &self,
        actor: Option<TokenHash>,
        operation: Operation,
    ) -> Result<Operation, ApiError> {
        let Some(key) = self.idempotency_key.filter(|_| actor.is_some()) else {
            return Ok(operation);
        };
        let mut known = self.read_locally().await?;
        if level::of(&known.view)? < level::IDEMPOTENCY_KEYS {
            // This node may not have applied the rise of the level yet.
            known = self.read_behind_barrier().await?;
        }
        if level::of(&known.view)? < level::IDEMPOTENCY_KEYS {
            return Ok(operation);
        }
        Ok(Operation::Idempotent(Idempotent {
            key,
            operation: Box::new(operation),
        }))
    }

    async fn read_anonymously(&self) -> Result<Reader, ApiError> {
        self.reader(session::consistency(self.level, self.sent, None))
            .await
    }

    async fn read_with(&self, token: UnverifiedToken) -> Result<Reader, ApiError> {
        let wanted = session::consistency(self.level, self.sent, Some(token.hash));
        if let Consistency::Token(_) = wanted {
            if let Some(reading) = self.app.parts.replica.read_at_once(token.hash)? {
                return self.recognise(self.see(reading, wanted), token).await;
            }
            // An invented token must not cost a question to the leader, or a place in its table.
            let local = self.reader(Consistency::Local).await?;
            let local = self.recognise(local, token).await?;
            if local.caller.is_none() {
                return Ok(local);
            }
        }
        let reader = self.reader(wanted).await?;
        self.recognise(reader, token).await
    }

    fn token(&self) -> Result<UnverifiedToken, ApiError> {
        match self.claimed_identity()? {
            ClaimedIdentity::Token(token) => Ok(token),
            ClaimedIdentity::Malformed => Err(Code::TokenInvalid.into()),
            ClaimedIdentity::Missing => {
                Err(self.params.explained(Code::TokenMissing.into(), "token"))
            }
        }
    }

    /// Finds the user of a token. A node that is older than the token catches up first.
    async fn recognise(
        &self,
        mut reader: Reader,
        token: UnverifiedToken,
    ) -> Result<Reader, ApiError> {
        let mut user = model::token::user(&reader.view, token.hash)?;
        if user.is_none() && token.birth > reader.position.index {
            let birth = Position {
                index: token.birth,
                ..reader.position
            };
            match self.reader(Consistency::Session(Some(birth))).await {
                Ok(newer) => {
                    reader = newer;
                    user = model::token::user(&reader.view, token.hash)?;
                }
                // Beyond the end of the log: the client invented it.
                Err(error) if error.code == Code::PositionFuture => {}
                Err(error) => return Err(error),
            }
        }
        reader.caller = user.map(|user| Caller {
            user,
            token: token.hash,
        });
        self.trace.set_user(user);
        Ok(reader)
    }

    async fn reader(&self, consistency: Consistency) -> Result<Reader, ApiError> {
        let within = self.app.options().read_timeout();
        let replica = &self.app.parts.replica;
        // A local read never waits.
        let began = (consistency != Consistency::Local).then(Instant::now);
        if let (Consistency::Bounded(_), Some(_)) = (consistency, self.sent) {
            // Later views of this node are no older, so they have the client's position, too.
            let session = Consistency::Session(self.sent);
            replica.read(session, within).await?;
        }
        let reading = replica.read(consistency, within).await;
        if let Some(began) = began {
            self.trace.read(began, reading.is_err());
        }
        let reading = reading?;
        Ok(self.see(reading, consistency))
    }

    fn see(&self, reading: Reading, consistency: Consistency) -> Reader {
        // The client never gets a position older than its own, even if a `local` read is older.
        let sent = self
            .sent
            .filter(|sent| sent.epoch == reading.position.epoch);
        let seen = sent.map_or(reading.position, |sent| sent.max(reading.position));
        self.trace.saw(seen, reading.complete_until);
        Reader {
            view: reading.view,
            position: reading.position,
            covers_session: !matches!(consistency, Consistency::Local | Consistency::Bounded(_)),
            caller: None,
        }
    }
}

impl FromRequest<App> for Call {
    type Rejection = ApiError;

    async fn from_request(request: Request, app: &App) -> Result<Self, ApiError> {
        let (head, body) = request.into_parts();
        let mut call = match Self::of_head(app, &head) {
            Ok(call) => call,
            Err(error) => {
                app.drain.leave(&head.headers, body);
                return Err(error);
            }
        };
        let bytes_max = app.options().body_bytes_max;
        let Self {
            params,
            body: share,
            ..
        } = &mut call;
        params
            .read_body(&head.headers, body, &app.drain, bytes_max, share)
            .await?;
        call.place = Some(app.enter(&call.origin, call.trace.steps().route)?);
        Ok(call)
    }
}

/// About how many headers an answer has in the end.
const HEADERS: usize = 13;

pub(crate) fn json(body: impl Into<axum::body::Body>) -> Response {
    let mut response = body.into().into_response();
    // Room for the headers that the layers add.
    response.headers_mut().reserve(HEADERS);
    response.headers_mut().insert(CONTENT_TYPE, wire::JSON);
    response
}

#[derive(Serialize)]
pub(crate) struct NoFields {}
