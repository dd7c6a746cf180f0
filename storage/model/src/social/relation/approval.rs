//! Accepts follow requests: one for the account's owner, or all of them, in bounded steps, when the account becomes public.
use serde::{Deserialize, Serialize};

use super::{add_follow, end_request};
use crate::engine::command::Reply;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::visibility::{self, UserState};
use crate::social::notification::{self, Kind};

/// The maximum number of requests that one log entry accepts.
pub const STEP_MAX: usize = 50;

/// Accepts the next [`STEP_MAX`] requests of an account that has become public.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApproveRequests {}

/// Returns whether [`ApproveRequests`] has work to do.
pub fn is_due(view: &impl View) -> Result<bool, Fault> {
    Ok(next(view)?.is_some())
}

/// Returns a queued account, and the follower with whom its next step begins.
fn next(view: &impl View) -> Result<Option<(UserId, UserId)>, Fault> {
    let first = view.list::<key::QueuedApproval>((), None).next();
    Ok(first.transpose()?.map(|(key, from)| (key.user, from)))
}

/// Turns a request into a follow, and notifies both users.
pub(super) fn accept(
    tx: &mut Transaction<'_, impl View>,
    follower: UserId,
    followee: UserId,
) -> Result<(), Fault> {
    add_follow(tx, follower, followee)?;
    if tx.has_v0_14() {
        let accepted = Kind::FollowAccepted.about(None, followee.0);
        notification::add(tx, follower, accepted, Some((followee, None)))?;
        let followed = Kind::Follow.about(None, 0);
        notification::add(tx, followee, followed, Some((follower, None)))?;
    }
    Ok(())
}

/// Accepts the first requests of `user`, whose account is public, and queues the others.
pub(crate) fn begin(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    step(tx, user, UserId(0))
}

/// Continues with the request of `from`. A scan from the start would step over the tombstones of all earlier steps.
fn step(tx: &mut Transaction<'_, impl View>, user: UserId, from: UserId) -> Result<(), Fault> {
    let from = key::FollowRequest::prefix((user, from));
    let listed = tx.db.list_from::<key::FollowRequest>(user, from);
    let followers = listed.map(|entry| entry.map(|(key, _)| key.follower));
    let followers = followers
        .take(STEP_MAX + 1)
        .collect::<Result<Vec<_>, _>>()?;
    for &follower in followers.iter().take(STEP_MAX) {
        // Nothing may be added behind a purge.
        if visibility::standing(&tx.db, follower)?.state == UserState::Deleted {
            end_request(tx, follower, user)?;
        } else {
            accept(tx, follower, user)?;
        }
    }
    let Some(next) = followers.get(STEP_MAX) else {
        return cancel(tx, user);
    };
    tx.db.put(&key::QueuedApproval { user }, next);
    Ok(())
}

/// Queues the accounts that became public before that accepted their requests. It reads one request of each account.
pub(crate) fn upgrade(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let mut from = Vec::new();
    loop {
        let first = tx.db.list_from::<key::FollowRequest>((), from).next();
        let Some((request, _)) = first.transpose()? else {
            return Ok(());
        };
        let user = request.followee;
        if !visibility::standing(&tx.db, user)?.privacy.is_private {
            tx.db.put(&key::QueuedApproval { user }, &UserId(0));
        }
        from = key::FollowRequest::prefix(user.0 + 1);
    }
}

/// Leaves the remaining requests of `user` undecided.
pub(crate) fn cancel(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    let key = key::QueuedApproval { user };
    if tx.db.has(&key)? {
        tx.db.delete(&key);
    }
    Ok(())
}

impl ApproveRequests {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        if let Some((user, from)) = next(&tx.db)? {
            let standing = visibility::standing(&tx.db, user)?;
            match standing.privacy.is_private || standing.state == UserState::Deleted {
                true => cancel(tx, user)?,
                false => step(tx, user, from)?,
            }
        }
        Ok(Reply::Done)
    }
}
