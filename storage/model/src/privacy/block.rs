//! Blocks and mutes.
//!
//! A block hides two users from each other, and ends their follows and follow requests. Their earlier likes,
//! comments and messages stay. The blocker leaves the groups that have only these two members. A mute only removes a user
//! from the viewer's feeds and notifications.
//!
//! Both are stored under both users, so a page needs one packed list ([`crate::social::adjacency`]) of its viewer.
use serde::{Deserialize, Serialize};

use crate::account::user::{self, Profile};
use crate::engine::command::Reply;
use crate::engine::event::{ConversationChange, Event};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::UserId;
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::visibility::UserState;
use crate::social::{group, relation};

/// The blocks and mutes between a user and another, from the first one's side. The default is not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Barrier {
    pub blocks: bool,
    pub mutes: bool,
    pub is_blocked: bool,
    pub is_muted: bool,
}

/// The actor blocks or unblocks `user`. This works even if `user` is suspended or has blocked the actor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetBlock {
    pub user: UserId,
    pub is_on: bool,
}

/// The actor mutes or unmutes `user`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetMute {
    pub user: UserId,
    pub is_on: bool,
}

impl Barrier {
    /// Returns whether either user blocks the other.
    #[must_use]
    pub fn separates(self) -> bool {
        self.blocks || self.is_blocked
    }

    /// Returns the same barrier from the other user's side.
    pub(crate) fn reversed(self) -> Self {
        Self {
            blocks: self.is_blocked,
            mutes: self.is_muted,
            is_blocked: self.blocks,
            is_muted: self.mutes,
        }
    }
}

/// Returns the users with ids above `after` for whose barrier with `user` `is_wanted` holds, by id. It selects
/// either blocks or mutes.
pub fn list(
    view: &impl View,
    user: UserId,
    is_wanted: fn(Barrier) -> bool,
    after: Option<u64>,
    limit: usize,
) -> Result<Page<Profile>, Fault> {
    let after = after.map(|other| barrier_key(user, UserId(other)));
    let blocks = is_wanted(Barrier {
        blocks: true,
        ..Barrier::default()
    });
    let entries = Filter::new(Some(user), Rule::Barriers { blocks }, limit).scan(
        view,
        user,
        after,
        |_, it| Subject::Listed(is_wanted(*it)),
    );
    let entries = entries.map(|entry| entry.map(|(key, it)| (key.other.0, (key.other, it))));
    Page::collect(entries, limit, |batch| {
        let wanted = batch.iter().filter(|(_, barrier)| is_wanted(*barrier));
        let others: Vec<_> = wanted.map(|(other, _)| *other).collect();
        let mut profiles = user::named_profiles(view, Some(user), &others)?;
        profiles.retain(|it| it.standing.state != UserState::Deleted);
        // Anybody can be blocked by id, so this list must not reveal more than a name.
        profiles
            .iter_mut()
            .for_each(|it| it.reduce_to_name_if_hidden(user));
        Ok(profiles)
    })
}

pub(crate) fn between(view: &impl View, user: UserId, other: UserId) -> Result<Barrier, Fault> {
    Ok(view.read(&barrier_key(user, other))?.unwrap_or_default())
}

/// Stores both sides of a barrier. The default removes them.
pub(crate) fn store(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    other: UserId,
    barrier: Barrier,
) {
    for (key, side) in [
        (barrier_key(user, other), barrier),
        (barrier_key(other, user), barrier.reversed()),
    ] {
        if side == Barrier::default() {
            tx.db.delete(&key);
        } else {
            tx.db.put(&key, &side);
        }
    }
    tx.emit(Event::BarrierChanged { user, other });
}

fn barrier_key(user: UserId, other: UserId) -> key::BarrierOf {
    key::BarrierOf { user, other }
}

/// Changes the barrier between the actor and `other`, and returns the actor.
fn change(
    tx: &mut Transaction<'_, impl View>,
    other: UserId,
    change: impl FnOnce(&mut Barrier),
) -> Result<UserId, Error> {
    let user = tx.actor()?;
    if user == other {
        return Err(Rejection::CannotBlockSelf.into());
    }
    let record = tx.db.read(&key::UserById { user: other })?;
    if record.is_none_or(|it| it.standing.state == UserState::Deleted) {
        return Err(Rejection::UserNotFound.into());
    }
    let old = between(&tx.db, user, other)?;
    let mut new = old;
    change(&mut new);
    if new != old {
        store(tx, user, other, new);
    }
    if new.blocks != old.blocks {
        // Only the actor's devices are told: the other user must not learn of a block by an event.
        for peer in group::common(&tx.db, user, other)? {
            tx.emit(Event::ConversationChanged {
                users: vec![user],
                peer,
                change: ConversationChange::Edited,
            });
        }
    }
    Ok(user)
}

impl SetBlock {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = change(tx, self.user, |barrier| barrier.blocks = self.is_on)?;
        if self.is_on {
            for (follower, followee) in [(user, self.user), (self.user, user)] {
                relation::end_follow(tx, follower, followee)?;
                relation::end_request(tx, follower, followee)?;
            }
            if tx.has_v0_14() {
                group::leave_pairs(tx, user, self.user)?;
            }
        }
        Ok(Reply::Done)
    }
}

impl SetMute {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        change(tx, self.user, |barrier| barrier.mutes = self.is_on)?;
        Ok(Reply::Done)
    }
}
