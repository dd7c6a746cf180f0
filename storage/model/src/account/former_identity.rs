//! The identities that accounts once had, by their hashes, so that a suspension holds them whatever its user does.
//!
//! They are removed with the account, or later: when it has no open case or suspension, or an operator releases them.
use serde::{Deserialize, Serialize};

use crate::account::methods::ExternalIdentity;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::moderation::{Subject, case};
use crate::privacy::visibility::{self, UserState};

/// Maximum number of former identities of one account. One more replaces one of them.
const FORMER_MAX: usize = 16;

/// An operator lets a former identity register or be linked again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseIdentity(pub ExternalIdentity);

/// Returns the account that last had `identity`, unless one has it now.
pub fn user(view: &impl View, identity: &ExternalIdentity) -> Result<Option<UserId>, Fault> {
    let hash = identity.digest();
    view.read(&key::UserByFormerIdentity { hash })
}

impl ReleaseIdentity {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        remove(tx, self.0.digest())?;
        Ok(Reply::Done)
    }
}

/// Rejects an identity that a suspension holds.
pub(super) fn check_not_held(view: &impl View, identity: &ExternalIdentity) -> Result<(), Error> {
    match user(view, identity)? {
        Some(user) if visibility::standing(view, user)?.state != UserState::Active => {
            Err(Rejection::IdentityHeld.into())
        }
        _ => Ok(()),
    }
}

pub(super) fn add(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    hash: u64,
) -> Result<(), Fault> {
    if let Some(&replaced) = hashes(&tx.db, user)?.get(FORMER_MAX - 1) {
        remove(tx, replaced)?;
    }
    remove(tx, hash)?;
    tx.db.put(&key::FormerIdentity { user, hash }, &());
    tx.db.put(&key::UserByFormerIdentity { hash }, &user);
    Ok(())
}

pub(super) fn remove(tx: &mut Transaction<'_, impl View>, hash: u64) -> Result<(), Fault> {
    if let Some(user) = tx.db.read(&key::UserByFormerIdentity { hash })? {
        tx.db.delete(&key::FormerIdentity { user, hash });
        tx.db.delete(&key::UserByFormerIdentity { hash });
    }
    Ok(())
}

/// Removes the identities of `user` if the account is deleted, and has neither an open case nor a suspension.
pub(crate) fn release_if_due(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
) -> Result<(), Fault> {
    if tx.db.has(&key::AccountOf { user })?
        || case::is_any_open(&tx.db, user)?
        || tx.db.has(&Subject::User(user).in_force())?
    {
        return Ok(());
    }
    hashes(&tx.db, user)?
        .into_iter()
        .try_for_each(|hash| remove(tx, hash))
}

fn hashes(view: &impl View, user: UserId) -> Result<Vec<u64>, Fault> {
    let listed = view.list::<key::FormerIdentity>(user, None);
    listed
        .map(|entry| entry.map(|(key, ())| key.hash))
        .collect()
}
