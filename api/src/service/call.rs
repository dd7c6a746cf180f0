//! A request as all APIs see it: authentication, consistent reads, and writes through the log.
pub(crate) mod admission;
mod authentication;
pub(crate) mod idempotency;
pub(crate) mod members;
pub(crate) mod precheck;
pub(crate) mod role;
pub(crate) mod session;
pub(crate) mod withdrawal;

use std::net::IpAddr;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use api_common::http::address::{ConnectionInfo, Origin};
use api_common::http::base_url::BaseUrl;
use api_common::http::error::{ApiError, Code};
use api_common::http::route::RouteClass;
use api_common::http::trace::{RequestTrace, WriteStatus};
use api_common::limits::fair_share::Share;
use api_common::runtime;
use api_common::traces::{TimedStep, WrittenEntry};
use http::request::Parts;
use model::account::token::TokenHash;
use model::engine::command::{Operation, Reply, RequestId};
use model::engine::idempotency::{IdempotencyKey, Idempotent};
use model::engine::level;
use model::error::Fault;
use model::id::UserId;
use raft::interface::{Consistency, Error as ReplicaError, Proposal, Reading, Written};
use raft::position::Position;
use storage::state::SharedView;

use crate::service::app::{App, RequestSlot};
use crate::service::call::idempotency::idempotency_key;
use crate::service::call::members::Closed;
use crate::service::call::session::{
    Caller, ConsistencyLevel, POSITION_HEADER, Reader, UnverifiedToken,
};

/// A request that has passed the rate limits for its address.
pub(crate) struct Call {
    pub(crate) app: App,
    pub(crate) origin: Origin,
    /// From the `Authorization` header, unless the API has found a token elsewhere.
    pub(crate) credential: Credential,
    base: BaseUrl,
    /// The URL at which the client reached this node.
    own: Option<BaseUrl>,
    pub(super) level: Option<ConsistencyLevel>,
    /// The position that the client sent.
    sent: Option<Position>,
    /// The client's key for this request, which [`Call::write`] adds to the command.
    pub(crate) idempotency_key: Option<IdempotencyKey>,
    pub(crate) trace: RequestTrace,
    pub(crate) user_agent: Option<http::HeaderValue>,
    /// The memory that the body occupies, counted against the client's address.
    pub(crate) body_memory: Share<IpAddr>,
    slot: Option<RequestSlot>,
    /// The rejection by the write limit, which only a withdrawal escapes.
    pub(super) exceeded_limit: OnceLock<Box<ApiError>>,
    /// Set once a view has shown that the site is members-only.
    closed: OnceLock<Box<Closed>>,
    /// Whether the trace has the request's user, if there is one.
    is_identified: AtomicBool,
}

/// The token of a request, not yet verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// The request has none. If it needs one, it fails with this error instead of the default.
    Missing(Option<Box<ApiError>>),
    Malformed,
    /// The request may have one, but cannot be parsed.
    Unreadable(Box<ApiError>),
    Token(UnverifiedToken),
}

impl Credential {
    pub(crate) fn parse(token: &str) -> Self {
        UnverifiedToken::parse(token).map_or(Self::Malformed, Self::Token)
    }

    pub(crate) fn is_missing(&self) -> bool {
        matches!(self, Self::Missing(_))
    }
}

impl Call {
    /// Parses the headers, and checks the limits that do not depend on the user.
    pub(crate) fn of_head(app: &App, head: &Parts) -> Result<Self, ApiError> {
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
            origin,
            base: app.media_base(own.clone()),
            own,
            credential: UnverifiedToken::bearer(&head.headers)
                .map_or(Credential::Missing(None), Credential::parse),
            level: ConsistencyLevel::of(&head.headers)?,
            sent,
            idempotency_key: idempotency_key(&head.headers)?,
            trace: RequestTrace::current(),
            user_agent: head.headers.get(http::header::USER_AGENT).cloned(),
            body_memory: app.bodies.share(origin.client),
            slot: None,
            exceeded_limit: OnceLock::new(),
            closed: OnceLock::new(),
            is_identified: AtomicBool::new(false),
            app: app.clone(),
        };
        call.admit(head)?;
        Ok(call)
    }

    /// Takes one of the node's request slots. Call it once the body has arrived, so that slow clients hold none.
    pub(crate) fn take_slot(&mut self) -> Result<(), ApiError> {
        self.slot = Some(self.app.enter(&self.origin, self.trace.steps().route)?);
        Ok(())
    }

    /// Returns a view as fresh as the client requests. Without a valid token, the reader is
    /// anonymous.
    pub(crate) async fn read(&self) -> Result<Reader, ApiError> {
        let reader = match &self.credential {
            Credential::Token(token) => self.read_with(*token).await,
            Credential::Missing(_) | Credential::Malformed => self.read_anonymously().await,
            Credential::Unreadable(error) => Err(ApiError::clone(error)),
        }?;
        if let Some(caller) = reader.caller {
            self.limit_reader(caller)?;
        }
        Ok(reader)
    }

    /// As [`Call::read`], but fails without a valid token.
    pub(crate) async fn read_as_caller(&self) -> Result<(Reader, Caller), ApiError> {
        let reader = self.read_with(self.token()?).await?;
        let caller = reader.caller.ok_or(Code::TokenInvalid)?;
        self.limit_reader(caller)?;
        Ok((reader, caller))
    }

    /// Finds the user of a write. The command carries the token along, and is checked again when it
    /// is applied.
    pub(crate) async fn authenticate(&self) -> Result<Caller, ApiError> {
        let token = self.token()?;
        let reader = self.reader(Consistency::Local).await?;
        let reader = self.identify(reader, token).await?;
        reader.caller.ok_or_else(|| Code::TokenInvalid.into())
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
    ///
    /// # Errors
    /// [`Code::TokenInvalid`] if the caller's session has ended since.
    pub(crate) async fn read_again(&self, caller: Caller) -> Result<Reader, ApiError> {
        let reader = match session::consistency(self.level, self.sent, Some(caller.token)) {
            // The session may be elsewhere by now.
            token @ Consistency::Token(_) => self.reader(token).await?,
            _ => self.read_locally().await?,
        };
        model::account::token::user(&reader.view, caller.token)?.ok_or(Code::TokenInvalid)?;
        Ok(reader)
    }

    /// As [`Call::read_after`], to show the caller more than it wrote.
    pub(crate) async fn read_on(
        &self,
        caller: Caller,
        written: &Written,
    ) -> Result<Reader, ApiError> {
        let reader = match session::consistency(self.level, self.sent, Some(caller.token)) {
            // This node has applied the write.
            token @ Consistency::Token(_) => self.reader(token).await?,
            _ => self.read_after(written).await?,
        };
        Ok(Reader {
            caller: Some(caller),
            ..reader
        })
    }

    /// Returns `reader`, or a newer one if it is before the log index `index`.
    ///
    /// # Errors
    /// [`Code::PositionFuture`] if the log does not have that index.
    pub(crate) async fn catch_up(&self, reader: Reader, index: u64) -> Result<Reader, ApiError> {
        if index <= reader.position.index {
            return Ok(reader);
        }
        let position = Position {
            index,
            ..reader.position
        };
        let newer = self.reader(Consistency::Session(Some(position))).await?;
        Ok(Reader {
            caller: reader.caller,
            ..newer
        })
    }

    /// Runs a query for one object. If that is missing, this node catches up and tries again, because the client
    /// may have its id from elsewhere, such as a shared link. `local` and `bounded` requests do not wait for that.
    pub(crate) async fn find<T>(
        &self,
        reader: Reader,
        query: impl Fn(&SharedView, Option<UserId>) -> Result<Option<T>, Fault>,
    ) -> Result<Option<(Reader, T)>, ApiError> {
        if let Some(found) = query(&reader.view, reader.viewer())? {
            return Ok(Some((reader, found)));
        }
        if matches!(
            self.level,
            Some(ConsistencyLevel::Local | ConsistencyLevel::Bounded(_))
        ) {
            return Ok(None);
        }
        let reader = Reader {
            caller: reader.caller,
            ..self.read_behind_barrier().await?
        };
        Ok(query(&reader.view, reader.viewer())?.map(|found| (reader, found)))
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
        self.write_with(actor, None, operation).await
    }

    /// Like [`Call::write`]. `sent` is the fingerprint of the client's request, if that may differ from `operation`.
    pub(super) async fn write_with(
        &self,
        actor: Option<TokenHash>,
        sent: Option<u64>,
        operation: Operation,
    ) -> Result<Written, ApiError> {
        // An older leader could not even decode a newer command.
        self.require_level(operation.level()).await?;
        let operation = self.with_key(actor, sent, operation);
        let _permit = match self.admit_write(actor, &operation).await {
            Ok(permit) => permit,
            Err(error) => return Box::pin(self.replay_withdrawal(&operation, error)).await,
        };
        let parts = &self.app.parts;
        let proposal = Proposal {
            request: RequestId(runtime::id(&*parts.random)),
            issued: None,
            actor,
            operation,
        };
        self.trace.set_write(WriteStatus::Unknown);
        let timeout = self.app.options().write_timeout();
        let started = Instant::now();
        let began = parts.clock.since_boot();
        let route = self.trace.steps().route;
        let replica = if route.is_some_and(|route| route.class == RouteClass::Upload) {
            // Its client may have sent a video for minutes. So it waits for the leader, also while the breaker lets
            // other requests fail at once.
            parts.replica.for_node()
        } else {
            parts.replica.clone()
        };
        let result = replica.write(proposal, timeout).await;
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
                responded_after: written.responded_after,
            }),
            ..self.trace.step_since("write", began, written.is_none())
        });
    }

    /// Releases the request's slot, because it will only wait from now on.
    pub(crate) fn release_slot(&mut self) {
        self.slot = None;
    }

    pub(crate) fn write_status(&self) -> WriteStatus {
        self.trace.steps().write
    }

    /// Returns the start of absolute URLs for this client.
    pub(crate) fn base(&self) -> &BaseUrl {
        &self.base
    }

    /// Returns the prefix of the URLs of pages. Unlike [`Call::base`], it is never a CDN's.
    pub(crate) fn site(&self) -> &BaseUrl {
        let public = self.app.parsed.public.as_ref();
        public.or(self.own.as_ref()).unwrap_or(&self.base)
    }

    /// Fails with [`Code::UpgradeInProgress`] unless the cluster has reached the feature level `needed`.
    pub(crate) async fn require_level(&self, needed: u32) -> Result<(), ApiError> {
        let is_reached = needed <= level::PREVIOUS
            || level::of(&self.read_locally().await?.view)? >= needed
            // This node may not have applied the new level yet.
            || level::of(&self.read_behind_barrier().await?.view)? >= needed;
        is_reached
            .then_some(())
            .ok_or(Code::UpgradeInProgress.into())
    }

    /// For a reply that does not fit its command: this node and the leader run different versions.
    pub(crate) fn unexpected(&self, reply: &Reply) -> ApiError {
        tracing::error!(?reply, "unexpected reply to a command");
        Code::Internal.into()
    }

    /// Adds the client's idempotency key to the write of a user. Without a user, the key has no effect.
    fn with_key(
        &self,
        actor: Option<TokenHash>,
        fingerprint: Option<u64>,
        operation: Operation,
    ) -> Operation {
        let route = self.trace.steps().route;
        let applies = actor.is_some() && route.is_none_or(|it| it.class.takes_idempotency_key());
        let Some(key) = self.idempotency_key.filter(|_| applies) else {
            return operation;
        };
        Operation::Idempotent(Idempotent {
            key,
            operation: Box::new(operation),
            fingerprint,
        })
    }

    pub(super) async fn reader(&self, consistency: Consistency) -> Result<Reader, ApiError> {
        let timeout = self.app.options().read_timeout();
        let replica = &self.app.parts.replica;
        // A local read never waits.
        let began = (consistency != Consistency::Local).then(Instant::now);
        if let (Consistency::Bounded(_), Some(_)) = (consistency, self.sent) {
            // Later views of this node are no older, so they have the client's position, too.
            let session = Consistency::Session(self.sent);
            replica.read(session, timeout).await?;
        }
        let reading = replica.read(consistency, timeout).await;
        if let Some(began) = began {
            self.trace.read(began, reading.is_err());
        }
        self.see(reading?, consistency)
    }

    pub(crate) fn see(
        &self,
        reading: Reading,
        consistency: Consistency,
    ) -> Result<Reader, ApiError> {
        if reading.is_stalled {
            return Err(Code::DiskLow.into());
        }
        self.check_access(&reading)?;
        // The client never gets a position older than its own, even if a `local` read is older.
        let sent = self
            .sent
            .filter(|sent| sent.epoch == reading.position.epoch);
        let seen = sent.map_or(reading.position, |sent| sent.max(reading.position));
        self.trace.saw(seen, reading.complete_until);
        Ok(Reader {
            view: reading.view,
            position: reading.position,
            covers_session: !matches!(consistency, Consistency::Local | Consistency::Bounded(_)),
            caller: None,
        })
    }
}

/// Begins the call of a request without a body, and takes its slot.
pub(crate) fn admit(app: &App, head: &Parts) -> Result<Call, ApiError> {
    let mut call = Call::of_head(app, head)?;
    call.take_slot()?;
    Ok(call)
}
