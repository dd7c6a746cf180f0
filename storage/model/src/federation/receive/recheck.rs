//! Schedules the fetches of an actor that follow its `Update`.
//!
//! An `Update` of an actor rarely has a date, so only the actor's server knows whether it was the latest.
use serde::{Deserialize, Serialize};

use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::federation::policy::Policy;
use crate::federation::remote::{self, RemoteAccount};
use crate::id::UserId;
use crate::privacy::visibility::{self, UserState};
use crate::time::{self, Timestamp};

const FIRST_DELAY_MS: u64 = 20 * 1000;
/// The second fetch outlasts a short outage, and a cache in front of the server.
const SECOND_DELAY_MS: u64 = 5 * 60 * 1000;

/// The next fetch of an actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recheck {
    /// Request time.
    pub due: Timestamp,
    pub is_last: bool,
}

/// Returns up to `limit` accounts for which [`Activity::Rechecked`](super::Activity::Rechecked) is due. Reads all
/// scheduled fetches, which are those of the last minutes and those of excluded domains.
pub fn due(view: &impl View, limit: usize) -> Result<Vec<RemoteAccount>, Fault> {
    let now = time::request_time(view)?;
    let policy = Policy::read(view)?;
    let mut accounts = Vec::new();
    for entry in view.list((), None) {
        let (key::RecheckOf { user }, recheck) = entry?;
        if recheck.due <= now && visibility::standing(view, user)?.state != UserState::Deleted {
            accounts.extend(remote::account(view, user)?.filter(|it| policy.permits(&it.host())));
        }
        if accounts.len() >= limit {
            break;
        }
    }
    Ok(accounts)
}

/// Returns whether a fetch is due. It is not if an `Update` has arrived during the fetch.
pub(super) fn is_due(view: &impl View, user: UserId) -> Result<bool, Fault> {
    let now = time::request_time(view)?;
    let recheck = view.read(&key::RecheckOf { user })?;
    Ok(recheck.is_some_and(|it| it.due <= now))
}

/// Schedules the first fetch, from level 14 on.
pub(super) fn start(tx: &mut Transaction<'_, impl View>, user: UserId) {
    if tx.has_v0_13() {
        schedule(tx, user, FIRST_DELAY_MS, false);
    }
}

/// Schedules the second fetch after the first, and nothing after that.
pub(super) fn advance(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    let key = key::RecheckOf { user };
    match tx.db.read(&key)?.is_some_and(|it| it.is_last) {
        true => tx.db.delete(&key),
        false => schedule(tx, user, SECOND_DELAY_MS, true),
    }
    Ok(())
}

fn schedule(tx: &mut Transaction<'_, impl View>, user: UserId, delay_ms: u64, is_last: bool) {
    let due = Timestamp(tx.request_time.0.saturating_add(delay_ms));
    tx.db
        .put(&key::RecheckOf { user }, &Recheck { due, is_last });
}
