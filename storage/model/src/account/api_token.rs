//! API tokens. One is stored like a session, with scopes, and with its name in place of a user agent.
use serde::{Deserialize, Serialize};

use crate::account;
use crate::account::alert::Alert;
use crate::account::token::{self, TokenHash};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::record::{SessionOrigin, Token};
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Rejection;
use crate::time::Timestamp;

/// Maximum number of API tokens of one account.
pub const API_TOKENS_MAX: usize = 50;
/// The expiry time of a token that does not expire. It is in the year 2527, and fits into a list's cursor.
pub const NEVER: Timestamp = Timestamp((1 << 44) - 1);

crate::named! {
    /// The order of variants is a stored format: append only.
    pub enum Scope {
        Read = "read",
        Write = "write",
        Upload = "upload",
        Moderate = "moderate",
    }
}

/// One bit for each [`Scope`]. The default is that of a session, which has no restriction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Scopes(u8);

/// The actor creates an API token. [`token::EndSession`] revokes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateApiToken {
    pub verified_hash: String,
    pub token: TokenHash,
    pub name: String,
    pub scopes: Scopes,
    pub lifetime_days: Option<u32>,
}

impl Scopes {
    #[must_use]
    pub fn is_session(self) -> bool {
        self.0 == 0
    }

    #[must_use]
    pub fn allows(self, scope: Scope) -> bool {
        self.is_session() || self.0 >> scope as u8 & 1 == 1
    }
}

impl FromIterator<Scope> for Scopes {
    fn from_iter<I: IntoIterator<Item = Scope>>(scopes: I) -> Self {
        Self(scopes.into_iter().fold(0, |bits, it| bits | 1 << it as u8))
    }
}

impl CreateApiToken {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = account::verified_actor(tx, &self.verified_hash)?;
        token::check_unused(tx, self.token)?;
        if self.scopes.is_session() {
            return Err(Rejection::InvalidToken.into());
        }
        let mut existing = token::all(&tx.db, user)?;
        existing.retain(|(_, it)| !it.scopes.is_session() && it.expires > tx.now);
        if existing.len() >= API_TOKENS_MAX {
            return Err(Rejection::TooManyCredentials.into());
        }

        let lifetime = self.lifetime_days;
        let record = Token {
            user,
            expires: lifetime.map_or(NEVER, |days| token::expiry(tx.now, days).min(NEVER)),
            scopes: self.scopes,
        };
        let mut account = account::of(&tx.db, user)?;
        account.tokens = token::insert(tx, self.token, record, account.tokens)?;
        tx.db.put(&key::AccountOf { user }, &account);
        let origin = SessionOrigin {
            created: tx.stamp,
            user_agent: self.name,
        };
        tx.db.put(&key::SessionStart { token: self.token }, &origin);
        Alert::ApiTokenCreated.send(tx, user)?;
        Ok(Reply::Done)
    }
}
