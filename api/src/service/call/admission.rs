//! Admission control: checks the node's load first, then the rate limits.
use api_common::http::address::subnet;
use api_common::http::error::{ApiError, Code};
use api_common::http::route::{PUBLIC, Route, RouteClass, SESSION, Tag};
use api_common::limits::rate_limit::{Allowance, Cost, LimitKey, LimitScope, UNIT_BYTES};
use api_common::limits::rejections::OVERLOAD;
use http::request::Parts;
use model::account::token::TokenHash;
use model::engine::command::Operation;
use model::id::UserId;
use tokio::sync::OwnedSemaphorePermit;

use crate::service::call::Call;
use crate::service::call::session::Caller;

/// The limit for uploads covers this much of the command that publishes a video. The write limit thus cannot reject
/// an ordinary video after it has been received.
const PUBLISH_BYTES_INCLUDED: u64 = 1_024;

impl Call {
    /// Checks what can be checked without the body or the leader, so that a rejection is cheap.
    ///
    /// # Errors
    /// [`Code::Overloaded`] when requests wait too long for this node, or it gets more than it should.
    /// [`Code::RateLimited`] when this client's address has to wait.
    pub(super) fn admit(&self, head: &Parts) -> Result<(), ApiError> {
        let Some(route) = self.trace.steps().route else {
            return Ok(());
        };
        let wait_max = self.app.options().overload_wait();
        if self.app.waits.rejects(route.is_write(), wait_max) {
            return Err(ApiError::from(Code::Overloaded).by(OVERLOAD));
        }
        // The client's own limit comes first, so that its rejected requests consume no shared limit.
        if let Some(scope) = scope_per_address(route)
            && let Err(limited) = self.limit_address(scope)
        {
            let may_withdraw = scope == LimitScope::WritePerAddress && route.access != PUBLIC;
            if !may_withdraw || !self.may_try_withdrawal(head)? {
                return Err(limited);
            }
            self.exceeded_limit.get_or_init(|| Box::new(limited));
        }
        self.limit(LimitScope::Requests, LimitKey::AllClients, Cost::Request)?;
        let nodes = self.app.parts.edge.living();
        let counted = self.app.options().limiter.count_route(route.path, nodes);
        self.evaluate(counted, Code::Overloaded)
    }

    /// Counts this request for the client's address.
    ///
    /// # Errors
    /// [`Code::RateLimited`] when the client has to wait.
    pub(crate) fn limit_address(&self, scope: LimitScope) -> Result<(), ApiError> {
        self.limit(
            scope,
            LimitKey::Address(subnet(self.origin.address)),
            Cost::Request,
        )
    }

    /// Counts this request for its user.
    ///
    /// # Errors
    /// [`Code::RateLimited`] when the user has to wait.
    pub(crate) fn limit_user(&self, scope: LimitScope, caller: Caller) -> Result<(), ApiError> {
        self.limit(scope, LimitKey::User(caller.user), Cost::Request)
    }

    /// Counts this request against the limit of its user's reads. The account itself, and the lists of its sessions,
    /// tokens and passkeys are exempt, because the owner needs them to lock out a thief.
    ///
    /// # Errors
    /// [`Code::RateLimited`] when the user has to wait.
    pub(super) fn limit_reader(&self, caller: Caller) -> Result<(), ApiError> {
        let is_exempt = |route: &Route| {
            route.class == RouteClass::Read && (route.access == SESSION || route.path == "/v1/me")
        };
        if caller.scopes.is_session() && self.trace.steps().route.is_some_and(is_exempt) {
            return Ok(());
        }
        self.limit_user(LimitScope::ReadPerUser, caller)
    }

    /// As [`Call::authenticate`], and counts against the limit of the user's writes.
    pub(crate) async fn authenticate_writer(&self) -> Result<Caller, ApiError> {
        self.check_write_limit()?;
        let caller = self.authenticate().await?;
        self.limit_user(LimitScope::WritePerUser, caller)?;
        Ok(caller)
    }

    /// As [`Call::authenticate_writer`], for a request that may be a [withdrawal](crate::service::call::withdrawal). Beyond
    /// the limit, only [`Call::write`] rejects it, so the handler must do nothing expensive before that.
    pub(crate) async fn authenticate_for_withdrawal(&self) -> Result<Caller, ApiError> {
        let caller = self.authenticate().await?;
        if let Err(limited) = self.limit_user(LimitScope::WritePerUser, caller) {
            self.exceeded_limit.get_or_init(|| Box::new(limited));
        }
        Ok(caller)
    }

    /// Fails if this request has exceeded the write limit of its address, or that of its user in
    /// [`Call::authenticate_for_withdrawal`].
    ///
    /// # Errors
    /// [`Code::RateLimited`].
    pub(crate) fn check_write_limit(&self) -> Result<(), ApiError> {
        self.exceeded_limit
            .get()
            .map_or(Ok(()), |it| Err(ApiError::clone(it)))
    }

    /// Counts `cost` against the write limit of `user`, in addition to the request itself.
    ///
    /// # Errors
    /// [`Code::RateLimited`] when the user has to wait.
    pub(crate) fn charge(&self, user: UserId, cost: Cost) -> Result<(), ApiError> {
        self.limit(LimitScope::WritePerUser, LimitKey::User(user), cost)
    }

    /// Decides whether `operation` may enter the log, exactly as it will be proposed. If it passes only as a
    /// withdrawal, the result is a permit to hold until the write has ended.
    ///
    /// # Errors
    /// The operation's rejection, or [`Code::RateLimited`].
    pub(super) async fn admit_write(
        &self,
        actor: Option<TokenHash>,
        operation: &Operation,
    ) -> Result<Option<OwnedSemaphorePermit>, ApiError> {
        let limited = match self.count_write(actor, operation).await {
            Err(error) if error.code == Code::RateLimited => error,
            counted => return counted.map(|()| None),
        };
        let Some((user, actor)) = self.trace.steps().user.zip(actor) else {
            return Err(limited);
        };
        let permit = Box::pin(self.admit_withdrawal(user, actor, operation)).await?;
        permit.map(Some).ok_or(limited)
    }

    /// Counts `operation` against the limits of its user. A large one is tried on this node's state first, and counts
    /// by its size.
    async fn count_write(
        &self,
        actor: Option<TokenHash>,
        operation: &Operation,
    ) -> Result<(), ApiError> {
        self.check_write_limit()?;
        let bytes = operation.encoded_bytes();
        if bytes >= UNIT_BYTES {
            // Boxed, so that the future of a small write stays small.
            Box::pin(self.dry_run(actor, operation)).await?;
        }
        // Apart from the write limit, which somebody with a stolen token can use up.
        let count_login = |user| {
            self.limit(
                LimitScope::LoginPerAddress,
                LimitKey::User(user),
                Cost::Request,
            )
        };
        let user = || self.trace.steps().user;
        let charged = match operation.inner().unwrap_or(operation) {
            Operation::Login(login) => return count_login(login.user),
            Operation::ChangePassword(_)
            | Operation::SecureAccount(_)
            | Operation::SetRecoveryCodes(_) => {
                return user().map_or(Ok(()), count_login);
            }
            Operation::Publish(_) => bytes.saturating_sub(PUBLISH_BYTES_INCLUDED),
            // It stores as much as adding each member would.
            Operation::CreateGroup(it) => bytes + it.members.len() as u64 * UNIT_BYTES,
            _ => bytes,
        };
        if charged >= UNIT_BYTES
            && let Some(user) = user()
        {
            self.charge(user, Cost::Bytes(charged))?;
        }
        Ok(())
    }

    /// Counts `cost` against one limit.
    ///
    /// # Errors
    /// [`Code::RateLimited`] when the client has to wait, or [`Code::Overloaded`] if all clients have to.
    pub(crate) fn limit(
        &self,
        scope: LimitScope,
        key: LimitKey,
        cost: Cost,
    ) -> Result<(), ApiError> {
        let nodes = self.app.parts.edge.living();
        let counted = self.app.options().limiter.count(scope, key, cost, nodes);
        let code = match key {
            LimitKey::AllClients => Code::Overloaded,
            LimitKey::Address(_) | LimitKey::User(_) => Code::RateLimited,
        };
        self.evaluate(counted, code)
    }

    fn evaluate(
        &self,
        counted: Result<Option<Allowance>, Allowance>,
        code: Code,
    ) -> Result<(), ApiError> {
        match counted {
            Ok(allowance) => {
                if let Some(allowance) = allowance.filter(Allowance::is_low) {
                    self.trace.set_allowance(allowance);
                }
                Ok(())
            }
            Err(rejected) => {
                self.trace.set_allowance(rejected);
                Err(ApiError::after(code, rejected.wait).by(rejected.limit))
            }
        }
    }
}

/// Returns the limit for requests to this route from one address.
fn scope_per_address(route: &Route) -> Option<LimitScope> {
    match route.class {
        RouteClass::Read => Some(LimitScope::ReadPerAddress),
        RouteClass::Write => Some(LimitScope::WritePerAddress),
        RouteClass::Login if route.is(Tag::Registration) => Some(LimitScope::RegisterPerAddress),
        RouteClass::Login => Some(LimitScope::LoginPerAddress),
        // One upload takes many of these requests.
        RouteClass::Upload if route.is_resumption() => Some(LimitScope::WritePerAddress),
        RouteClass::Upload => Some(LimitScope::UploadPerAddress),
        RouteClass::File | RouteClass::Health => None,
    }
}
