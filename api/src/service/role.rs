//! Authorisation by role, and tokens for service accounts.
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use model::moderation::{IssueServiceToken, role};
use model::privacy::visibility::Role;

use crate::http::error::{ApiError, Code};
use crate::limits::rate_limit::LimitScope;
use crate::runtime::{self, Random};
use crate::service::call::Call;
use crate::service::session::{Caller, NewToken, Reader};

impl Call {
    /// Returns a view for a caller who has at least the role `needed`. The view has every committed write, so a
    /// demotion takes effect at once on all nodes.
    pub(crate) async fn read_as(&self, needed: Role) -> Result<Reader, ApiError> {
        let caller = self.authenticate().await?;
        self.limit_user(LimitScope::ReadPerUser, caller)?;
        self.authorize(caller, needed).await
    }

    /// Like [`Call::authenticate_writer`], for a caller who has at least the role `needed`. The command must check
    /// the role again when it is applied.
    pub(crate) async fn authenticate_as(&self, needed: Role) -> Result<Caller, ApiError> {
        let caller = self.authenticate_writer().await?;
        self.authorize(caller, needed).await?;
        Ok(caller)
    }

    async fn authorize(&self, caller: Caller, needed: Role) -> Result<Reader, ApiError> {
        let mut reader = self.read_behind_barrier().await?;
        model::account::token::user(&reader.view, caller.token)?.ok_or(Code::TokenInvalid)?;
        if role::effective(&reader.view, caller.user)? < needed {
            let message = format!("this requires the role {}: ask an admin", needed.name());
            return Err(ApiError::new(Code::RoleRequired, message));
        }
        reader.caller = Some(caller);
        Ok(reader)
    }
}

/// Returns the command that issues a token for the service account `name`, and a function that returns the token,
/// given a log index at or after that command.
pub fn service_token(
    name: String,
    random: &dyn Random,
) -> (IssueServiceToken, impl FnOnce(u64) -> String + use<>) {
    let token = NewToken::new(random);
    // The hash is random, so no password is known for it.
    let [salt, hash] = [(); 2].map(|()| STANDARD_NO_PAD.encode(runtime::random::<32>(random)));
    let issue = IssueServiceToken {
        name,
        password_hash: format!("$argon2id$v=19$m=19456,t=2,p=1${salt}${hash}"),
        token: token.hash(),
    };
    (issue, move |birth| token.text_at(birth))
}
