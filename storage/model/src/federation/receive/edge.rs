//! The follows, likes and blocks of remote accounts, and the ids by which an `Undo` may name them.
//!
//! A server that has lost its state repeats an activity, often with a new id. A repeat therefore replaces the stored
//! id, and a repeated `Follow` is accepted again. Each costs a log entry, so both are limited.
//!
//! An `Undo` may overtake its activity, or arrive after the next one. The [ended ids](super::ended) show that.
use serde::{Deserialize, Serialize};

use super::ended::{self, Ending};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::federation::change::{self, Kind};
use crate::federation::{follow, remote};
use crate::id::{CommentId, UserId, VideoId};
use crate::privacy::block::{self, SetBlock};
use crate::social::comment::change::LikeComment;
use crate::social::favorite::{Like, Unlike};
use crate::social::relation::{Follow, Unfollow};
use crate::time::Timestamp;

/// The period of the limits on repeats. Before level 14, a like or a block gets at most one new id in it.
const PERIOD_MS: u64 = 60 * 1000;
/// How often within a period one follow is accepted again, or a like or a block gets a new id.
const REPEATS_MAX: u64 = 2;

/// A relation of a remote account to something here. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Edge {
    Follow(UserId),
    Block(UserId),
    Like(VideoId),
    CommentLike(VideoId, CommentId),
}

/// The latest activity that added an edge. It stays if the edge ends other than by an `Undo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The hash of the activity's id.
    pub hash: u64,
    /// The request time at which the current period began.
    pub since: Timestamp,
    /// The number of repeats in that period.
    pub repeats: u64,
}

impl Edge {
    pub(crate) fn key(self, user: UserId) -> key::ReceiptOf {
        let (kind, object) = match self {
            Self::Follow(other) => (0, other.0),
            Self::Block(other) => (1, other.0),
            Self::Like(video) => (2, video.0),
            Self::CommentLike(_, comment) => (3, comment.0),
        };
        key::ReceiptOf { user, kind, object }
    }

    /// Returns the edge that `user` added with the activity `id`.
    pub(super) fn find(view: &impl View, user: UserId, id: &str) -> Result<Option<Self>, Fault> {
        let hash = remote::short_hash(id);
        view.read(&key::EdgeById { user, hash })
    }

    /// Adds the edge for the activity `id`, unless that was undone. Returns false for a repeat that is ignored.
    pub(super) fn add(
        self,
        tx: &mut Transaction<'_, impl View>,
        user: UserId,
        id: String,
    ) -> Result<bool, Error> {
        let mut hash = remote::short_hash(&id);
        let exists = self.exists(&tx.db, user)?;
        let old = tx.db.read(&self.key(user))?.filter(|_| exists);
        let replaced = old.map(|it| it.hash).filter(|it| *it != hash);
        match ended::find(tx, user, hash)? {
            Some(Ending::Settled) if replaced.is_some() || ended::is_unique(&id) => {
                return Ok(false);
            }
            None | Some(Ending::Settled) => {}
            Some(Ending::Displaced(other))
                if !exists && ended::find(tx, user, other)?.is_none() =>
            {
                ended::record(tx, user, hash, Ending::Settled)?;
                hash = other;
            }
            Some(Ending::Awaited | Ending::Displaced(_)) => {
                ended::record(tx, user, hash, Ending::Settled)?;
                // With a reused id, this may be a new request, whose sender waits for a response.
                if let Self::Follow(followee) = self
                    && !exists
                    && !ended::is_unique(&id)
                {
                    let reject = Kind::Reject {
                        follower: user,
                        followee,
                        follow: id,
                    };
                    change::push(tx, reject)?;
                }
                return Ok(true);
            }
        }
        let Some(receipt) = self.next_receipt(tx, old, hash) else {
            return Ok(false);
        };
        if let Some(replaced) = replaced {
            ended::record(tx, user, replaced, Ending::Settled)?;
        }
        self.set(tx, user, true)?;
        tx.db.put(&self.key(user), &receipt);
        tx.db.put(&key::EdgeById { user, hash }, &self);
        if let Self::Follow(followee) = self {
            follow::accept(tx, user, followee, id)?;
        }
        Ok(true)
    }

    /// Removes the edge, even if its object is hidden now. Returns whether it existed.
    pub(super) fn undo(
        self,
        tx: &mut Transaction<'_, impl View>,
        user: UserId,
    ) -> Result<bool, Error> {
        let exists = self.exists(&tx.db, user)?;
        if exists {
            self.set(tx, user, false)?;
        }
        Ok(exists)
    }

    /// Reverses the activity `id`, which may be a replaced one or not have arrived. Returns whether anything changed.
    pub(super) fn undo_activity(
        self,
        tx: &mut Transaction<'_, impl View>,
        user: UserId,
        id: &str,
    ) -> Result<bool, Error> {
        let hash = remote::short_hash(id);
        let current = tx.db.read(&self.key(user))?.map(|it| it.hash);
        let ending = match current {
            Some(current) if current == hash => Ending::Settled,
            _ if ended::find(tx, user, hash)? == Some(Ending::Settled) => return Ok(false),
            Some(current) => Ending::Displaced(current),
            None => Ending::Awaited,
        };
        if self.undo(tx, user)? {
            ended::record(tx, user, hash, ending)?;
            return Ok(true);
        }
        Ok(ending != Ending::Settled && ended::await_activity(tx, user, hash)?)
    }

    /// Returns the receipt of an activity; `None` if it repeats the one of `old`, and is ignored.
    fn next_receipt(
        self,
        tx: &Transaction<'_, impl View>,
        old: Option<Receipt>,
        hash: u64,
    ) -> Option<Receipt> {
        let mut receipt = Receipt {
            hash,
            since: tx.request_time,
            repeats: 0,
        };
        let Some(old) = old else {
            return Some(receipt);
        };
        let is_recent = tx.request_time.0 < old.since.0.saturating_add(PERIOD_MS);
        if is_recent {
            receipt.since = old.since;
            receipt.repeats = old.repeats;
        }
        receipt.repeats += 1;
        let is_ignored = match self {
            Self::Follow(_) => false,
            Self::Block(_) | Self::Like(_) | Self::CommentLike(..) => {
                old.hash == hash || (is_recent && !tx.has_v0_13())
            }
        };
        (!is_ignored && receipt.repeats <= REPEATS_MAX).then_some(receipt)
    }

    fn exists(self, view: &impl View, user: UserId) -> Result<bool, Fault> {
        match self {
            Self::Follow(followee) => view.has(&key::Follows {
                follower: user,
                followee,
            }),
            Self::Block(other) => Ok(block::between(view, user, other)?.blocks),
            Self::Like(video) => view.has(&key::Favorite { video, user }),
            Self::CommentLike(video, comment) => view.has(&key::CommentLike {
                video,
                comment,
                user,
            }),
        }
    }

    /// Forgets the earlier activity, and runs the rule for members.
    fn set(self, tx: &mut Transaction<'_, impl View>, user: UserId, is_on: bool) -> RuleResult {
        if let Some(Receipt { hash, .. }) = tx.db.read(&self.key(user))? {
            tx.db.delete(&self.key(user));
            tx.db.delete(&key::EdgeById { user, hash });
        }
        // A follow that the follower ends needs no `Reject`.
        if let Self::Follow(other) | Self::Block(other) = self {
            follow::forget(tx, user, other)?;
        }
        match self {
            Self::Follow(user) if is_on => Follow { user }.apply(tx),
            Self::Follow(user) => Unfollow { user }.apply(tx),
            Self::Block(user) => SetBlock { user, is_on }.apply(tx),
            Self::Like(video) if is_on => Like { video }.apply(tx),
            Self::Like(video) => Unlike { video }.apply(tx),
            Self::CommentLike(video, comment) => LikeComment {
                video,
                comment,
                is_on,
            }
            .apply(tx),
        }
    }
}
