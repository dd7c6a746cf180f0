//! Authorisation by role, scope and the age of the login, and tokens for service accounts.
use std::time::Duration;

use api_common::http::error::{ApiError, Code};
use api_common::http::route::{Access, MODERATE, RECENT, SESSION};
use api_common::limits::rate_limit::LimitScope;
use api_common::runtime::Random;
use model::account::api_token::Scope;
use model::account::login;
use model::moderation::{IssueServiceToken, role};
use model::privacy::visibility::{self, Role, VideoRef};
use raft::interface::Consistency;
use storage::state::SharedView;

use crate::service::account::user::unusable_hash;
use crate::service::call::Call;
use crate::service::call::session::{Caller, ConsistencyLevel, NewToken, Reader};

impl Call {
    /// Returns a view for a caller who has at least the role `needed`. The view has every committed write, so a
    /// demotion takes effect at once on all nodes.
    pub(crate) async fn read_as(&self, needed: Role) -> Result<Reader, ApiError> {
        let caller = self.authenticate().await?;
        self.limit_user(LimitScope::ReadPerUser, caller)?;
        self.authorize(caller, needed).await
    }

    /// Like [`Call::read_as`], for a response about the nodes, which is needed most when they have no leader. It must
    /// contain replicated data only if the reader `covers_session`. Without a leader, the role is checked on a view as
    /// old as that of public media may be.
    pub(crate) async fn inspect_as(&self, needed: Role) -> Result<Reader, ApiError> {
        let caller = self.authenticate().await?;
        self.limit_user(LimitScope::ReadPerUser, caller)?;
        let replica = &self.app.parts.replica;
        let stale_max = Duration::from_secs(self.app.options().media_stale_s_max);
        let age = match self.level {
            None | Some(ConsistencyLevel::Local) => stale_max,
            Some(ConsistencyLevel::Bounded(age)) => age.min(stale_max),
            Some(ConsistencyLevel::Session | ConsistencyLevel::Linearizable) => {
                return self.authorize(caller, needed).await;
            }
        };
        let reader = if self.app.try_catch_up().await {
            Reader {
                covers_session: true,
                ..self.read_locally().await?
            }
        } else if replica.lacks_leader() {
            self.reader(Consistency::Bounded(age)).await?
        } else {
            // A leader that is only slow must still be asked.
            self.read_behind_barrier().await?
        };
        self.check_role(reader, caller, needed)
    }

    /// Like [`Call::authenticate_writer`], for a caller who has at least the role `needed`. The command must check
    /// the role again when it is applied.
    pub(crate) async fn authenticate_as(&self, needed: Role) -> Result<Caller, ApiError> {
        let caller = self.authenticate_writer().await?;
        self.authorize(caller, needed).await?;
        Ok(caller)
    }

    /// Checks the role, and what its use requires: the scope, a second factor, and on some routes a recent login.
    pub(crate) async fn authorize(&self, caller: Caller, needed: Role) -> Result<Reader, ApiError> {
        self.check_role(self.read_behind_barrier().await?, caller, needed)
    }

    fn check_role(
        &self,
        mut reader: Reader,
        caller: Caller,
        needed: Role,
    ) -> Result<Reader, ApiError> {
        model::account::token::user(&reader.view, caller.token)?.ok_or(Code::TokenInvalid)?;
        if role::effective(&reader.view, caller.user)? < needed {
            let message = format!("this requires the role {}: ask an admin", needed.name());
            return Err(ApiError::new(Code::RoleRequired, message));
        }
        check_scope(caller, MODERATE)?;
        if role::lacks_second_factor(&reader.view, caller.user)? {
            return Err(Code::StaffSecondFactor.into());
        }
        if self.access() == RECENT {
            self.check_recent_login(&reader.view, caller)?;
        }
        reader.caller = Some(caller);
        Ok(reader)
    }

    /// Fails with [`Code::LoginTooOld`] unless the caller has just logged in. `view` must be current.
    pub(crate) fn check_recent_login(
        &self,
        view: &SharedView,
        caller: Caller,
    ) -> Result<(), ApiError> {
        if !login::is_recent(view, caller.token)? {
            return Err(Code::LoginTooOld.into());
        }
        Ok(())
    }

    pub(crate) fn access(&self) -> Access {
        self.trace.steps().route.map_or(SESSION, |it| it.access)
    }
}

impl Reader {
    /// Returns whether the caller is an admin, for a reader from [`Call::read_as`].
    pub(crate) fn is_admin(&self) -> Result<bool, ApiError> {
        let role = self.viewer().map(|it| role::effective(&self.view, it));
        Ok(role.transpose()? == Some(Role::Admin))
    }

    /// Hides a video that only the caller's role would show, from an API token without the scope `moderate`.
    pub(crate) fn check_review(&self, video: VideoRef) -> Result<(), ApiError> {
        match self.caller.filter(|it| !it.scopes.allows(Scope::Moderate)) {
            Some(it) if visibility::needs_role(&self.view, it.user, video)? => {
                Err(Code::VideoNotFound.into())
            }
            _ => Ok(()),
        }
    }
}

/// Fails with [`Code::ScopeMissing`] unless the caller's token has `access`.
pub(crate) fn check_scope(caller: Caller, access: Access) -> Result<(), ApiError> {
    let message = match access {
        _ if caller.scopes.is_session() => return Ok(()),
        Access::Scope(scope) if caller.scopes.allows(scope) => return Ok(()),
        Access::Scope(scope) => format!(
            "this API token lacks the scope `{}`: create one that has it",
            scope.name()
        ),
        Access::Public | Access::Session | Access::Recent => {
            "no scope allows this request: log in, and use the token of that session".to_owned()
        }
    };
    Err(ApiError::new(Code::ScopeMissing, message))
}

/// Returns the command that issues a token for the service account `name`, and a function that returns the token,
/// given a log index at or after that command.
pub fn service_token(
    name: String,
    random: &dyn Random,
) -> (IssueServiceToken, impl FnOnce(u64) -> String + use<>) {
    let token = NewToken::new(random);
    let issue = IssueServiceToken {
        name,
        password_hash: unusable_hash(random),
        token: token.hash(),
    };
    (issue, move |birth| token.text_at(birth))
}
