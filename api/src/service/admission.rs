//! Admission control: checks the node's load first, then the rate limits.
use api_common::http::address::subnet;
use api_common::http::error::{ApiError, Code};
use api_common::http::route::{Route, RouteClass, Tag};
use api_common::limits::rate_limit::{Allowance, LimitKey, LimitScope};
use api_common::limits::rejections::OVERLOAD;

use crate::service::call::Call;
use crate::service::session::Caller;

impl Call {
    /// Checks what can be checked without the body or the state, so that a rejection is cheap.
    ///
    /// # Errors
    /// [`Code::Overloaded`] when requests wait too long for this node, or it gets more than it should.
    /// [`Code::RateLimited`] when this client's address has to wait.
    pub(super) fn admit(&self) -> Result<(), ApiError> {
        let Some(route) = self.trace.steps().route else {
            return Ok(());
        };
        let wait_max = self.app.options().overload_wait();
        if self.app.waits.rejects(route.is_write(), wait_max) {
            return Err(ApiError::from(Code::Overloaded).by(OVERLOAD));
        }
        // The client's own limit comes first, so that its rejected requests consume no shared limit.
        if let Some(scope) = scope_per_address(route) {
            self.limit_address(scope)?;
        }
        self.limit(LimitScope::Requests, LimitKey::AllClients)?;
        let nodes = self.app.parts.edge.living();
        let counted = self.app.options().limiter.count_route(route.path, nodes);
        self.evaluate(counted, Code::Overloaded)
    }

    /// Counts this request for the client's address.
    ///
    /// # Errors
    /// [`Code::RateLimited`] when the client has to wait.
    pub(crate) fn limit_address(&self, scope: LimitScope) -> Result<(), ApiError> {
        self.limit(scope, LimitKey::Address(subnet(self.origin.address)))
    }

    /// Counts this request for its user.
    ///
    /// # Errors
    /// [`Code::RateLimited`] when the user has to wait.
    pub(crate) fn limit_user(&self, scope: LimitScope, caller: Caller) -> Result<(), ApiError> {
        self.limit(scope, LimitKey::User(caller.user))
    }

    fn limit(&self, scope: LimitScope, key: LimitKey) -> Result<(), ApiError> {
        let nodes = self.app.parts.edge.living();
        let counted = self.app.options().limiter.count(scope, key, nodes);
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
