//! Links that download a user's export. Only their hashes are stored, and each ends with the session that created it.
use serde::{Deserialize, Serialize};

use crate::account::{CodeHash, token};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;

/// Creates a link for the actor, in place of an earlier one of the same session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateExportLink {
    /// SHA-256 of the link's random secret, its expiry time and the password hash.
    pub hash: CodeHash,
}

/// Returns whether a valid session of `user` has this link. Reads at most [`token::SESSIONS_PER_USER_MAX`] keys.
pub fn is_valid(view: &impl View, user: UserId, hash: CodeHash) -> Result<bool, Fault> {
    for entry in view.list::<key::ExportLink>(user, None) {
        let (key, stored) = entry?;
        if stored == hash {
            return Ok(token::user(view, key.token)?.is_some());
        }
    }
    Ok(false)
}

impl CreateExportLink {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (token, user) = tx.session()?;
        tx.db.put(&key::ExportLink { user, token }, &self.hash);
        Ok(Reply::Done)
    }
}
