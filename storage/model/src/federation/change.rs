//! The queue of changes that peers must learn about. It holds ids only: activities are rendered when they are sent.
use serde::{Deserialize, Serialize};

use super::post::Post;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{Transaction, down};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::time::Timestamp;

/// A change that is not [durable](Change::is_durable) is dropped after this many later ones.
pub const QUEUED_MAX: u64 = 100_000;
/// The number of changes that one command removes.
const REMOVED_MAX: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// Log time.
    pub time: Timestamp,
    /// Unlike its number in the queue, this is not used again after a restore.
    pub sequence: u64,
    pub kind: Kind,
}

/// `id` is that of a publication, and `follow` that of a `Follow` activity. The order of variants is a stored format:
/// append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    Create {
        author: UserId,
        post: Post,
        id: u64,
    },
    Update {
        author: UserId,
        post: Post,
        id: u64,
    },
    Delete {
        author: UserId,
        post: Post,
        id: u64,
    },
    Profile {
        user: UserId,
    },
    /// Follows the deletions of all posts of the user.
    AccountDeleted {
        user: UserId,
    },
    Accept {
        follower: UserId,
        followee: UserId,
        follow: String,
    },
    Reject {
        follower: UserId,
        followee: UserId,
        follow: String,
    },
    /// All actors have a new key.
    KeyReplaced,
    /// Replaces the profile with an empty one. Unlike the deletion of the actor, that can be reversed.
    ProfileWithdrawn {
        user: UserId,
    },
    /// Repeats a deletion for one server, which became known too late for it.
    DeleteAt {
        host: String,
        author: UserId,
        post: Post,
        id: u64,
    },
    /// Updates a profile that is no longer searchable, at every known server.
    SearchWithdrawn {
        user: UserId,
    },
}

/// The queued changes have numbers in `first..next`, possibly with gaps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    pub first: u64,
    pub next: u64,
    /// How many of them are deletions.
    pub deletions: u64,
}

impl Change {
    #[must_use]
    pub fn is_deletion(&self) -> bool {
        matches!(
            self.kind,
            Kind::Delete { .. }
                | Kind::DeleteAt { .. }
                | Kind::AccountDeleted { .. }
                | Kind::ProfileWithdrawn { .. }
                | Kind::SearchWithdrawn { .. }
        )
    }

    /// Returns whether it stays queued despite an overflow.
    #[must_use]
    pub fn is_durable(&self) -> bool {
        self.is_deletion() || self.kind == Kind::KeyReplaced
    }
}

pub fn bounds(view: &impl View) -> Result<Bounds, Fault> {
    Ok(view.read(&key::ChangeQueue {})?.unwrap_or_default())
}

/// Returns the changes with their numbers, in order, from the number `from` on.
pub fn list(view: &impl View, from: u64) -> impl Iterator<Item = Result<(u64, Change), Fault>> {
    let listed = view.list_from::<key::QueuedChange>((), key::QueuedChange::prefix(from));
    listed.map(|entry| entry.map(|(key, change)| (key.number, change)))
}

pub(super) fn push(tx: &mut Transaction<'_, impl View>, kind: Kind) -> Result<(), Fault> {
    let mut bounds = bounds(&tx.db)?;
    if bounds.next - bounds.first >= QUEUED_MAX {
        let number = bounds.next - QUEUED_MAX;
        let oldest = key::QueuedChange { number };
        if tx.db.read(&oldest)?.is_some_and(|it| !it.is_durable()) {
            tx.db.delete(&oldest);
        }
    }
    let change = Change {
        time: tx.now,
        sequence: tx.next_sequence(),
        kind,
    };
    let number = bounds.next;
    bounds.next += 1;
    bounds.deletions += u64::from(change.is_deletion());
    tx.db.put(&key::QueuedChange { number }, &change);
    tx.db.put(&key::ChangeQueue {}, &bounds);
    Ok(())
}

/// Removes the first [`REMOVED_MAX`] changes below the number `end`, which is within the bounds.
pub(super) fn remove_before(tx: &mut Transaction<'_, impl View>, end: u64) -> Result<(), Fault> {
    let mut bounds = bounds(&tx.db)?;
    let due = list(&tx.db, bounds.first).take_while(|it| !it.as_ref().is_ok_and(|it| it.0 >= end));
    let due = due.take(REMOVED_MAX).collect::<Result<Vec<_>, _>>()?;
    bounds.first = due.get(REMOVED_MAX - 1).map_or(end, |it| it.0 + 1);
    for (number, change) in due {
        tx.db.delete(&key::QueuedChange { number });
        if change.is_deletion() {
            down(&mut bounds.deletions)?;
        }
    }
    tx.db.put(&key::ChangeQueue {}, &bounds);
    Ok(())
}
