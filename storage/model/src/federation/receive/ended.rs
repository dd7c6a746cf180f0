//! The ids of a remote account's recent activities that no longer count, so that an `Undo` works in any order.
//!
//! An account has one record of bounded size, which is pruned when it is written.
use serde::{Deserialize, Serialize};

use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::time::Timestamp;
use crate::video::statistics::DAY_MS;

/// Mastodon retries a delivery for about two days.
const LIFETIME_MS: u64 = 3 * DAY_MS;
const IDS_MAX: usize = 16;
/// An `Undo` that changes nothing else costs a log entry only while fewer ids are awaited.
const AWAITED_MAX: usize = 8;

/// Oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedIds(Vec<EndedId>);

/// Why an activity does not count. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Ending {
    /// It has arrived, and was undone or replaced.
    Settled,
    /// Only its `Undo` has arrived.
    Awaited,
    /// Only its `Undo` has arrived, and has removed the edge of the activity with this hash. Some servers name another
    /// id in an `Undo`, so that was a mistake only if the awaited activity arrives.
    Displaced(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct EndedId {
    hash: u64,
    /// Request time.
    time: Timestamp,
    ending: Ending,
}

/// Returns the ending of the activity whose id has this hash, if it is recent.
pub(super) fn find(
    tx: &Transaction<'_, impl View>,
    user: UserId,
    hash: u64,
) -> Result<Option<Ending>, Fault> {
    let mut ids = recent(tx, user)?.into_iter();
    Ok(ids.find(|it| it.hash == hash).map(|it| it.ending))
}

/// Records an ending, from level 14 on. If the list is full, awaited ids are dropped last.
pub(super) fn record(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    hash: u64,
    ending: Ending,
) -> Result<(), Fault> {
    if !tx.has_v0_13() {
        return Ok(());
    }
    let mut ids = recent(tx, user)?;
    ids.retain(|it| it.hash != hash);
    if ids.len() >= IDS_MAX {
        let dropped = ids.iter().position(|it| it.ending != Ending::Awaited);
        ids.remove(dropped.unwrap_or(0));
    }
    let time = tx.request_time;
    ids.push(EndedId { hash, time, ending });
    tx.db.put(&key::EndedBy { user }, &EndedIds(ids));
    Ok(())
}

/// Records an `Undo` whose activity is unknown. Returns false if it is a repeat, or too many are awaited.
pub(super) fn await_activity(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    hash: u64,
) -> Result<bool, Fault> {
    let ids = recent(tx, user)?;
    let awaited = ids.iter().filter(|it| it.ending == Ending::Awaited).count();
    if !tx.has_v0_13() || awaited >= AWAITED_MAX || ids.iter().any(|it| it.hash == hash) {
        return Ok(false);
    }
    record(tx, user, hash, Ending::Awaited)?;
    Ok(true)
}

/// Returns whether `id` ends with a random UUID. Other ids may be derived from the actor and the object, so that a
/// server uses them again after an `Undo`.
pub(super) fn is_unique(id: &str) -> bool {
    let last = id.rsplit(['/', '#']).next().unwrap_or_default();
    let groups = Vec::from_iter(last.split('-'));
    groups.iter().map(|it| it.len()).eq([8, 4, 4, 4, 12])
        && groups[2].starts_with('4')
        && last.bytes().all(|it| it == b'-' || it.is_ascii_hexdigit())
}

fn recent(tx: &Transaction<'_, impl View>, user: UserId) -> Result<Vec<EndedId>, Fault> {
    let EndedIds(mut ids) = tx.db.read(&key::EndedBy { user })?.unwrap_or_default();
    ids.retain(|it| tx.request_time.0 < it.time.0.saturating_add(LIFETIME_MS));
    Ok(ids)
}
