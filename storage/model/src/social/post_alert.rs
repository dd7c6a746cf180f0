//! Alerts for new posts: which followers of an author are notified of new videos.
//!
//! A subscription needs a follow, and ends with it. Subscribers have their own list, so other followers cost nothing. No
//! query shows that list to the author. [`announcement`] decides which videos are announced, and [`delivery`] notifies
//! the subscribers in bounded steps.
pub mod announcement;
pub mod delivery;

use serde::{Deserialize, Serialize};

use crate::cluster::site;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{self, Context, UserState};
use crate::video::remix;

/// The actor turns the alerts for the posts of `user` on or off. Doing either twice changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAlerts {
    pub user: UserId,
    pub is_on: bool,
}

/// Returns whether `user` gets alerts for the posts of `author`.
pub fn is_on(view: &impl View, user: UserId, author: UserId) -> Result<bool, Fault> {
    view.has(&key::SubscribedTo { user, author })
}

/// Returns whether an alert may show `video` to `user`: the feed of followed users would show it, apart from muted
/// words.
pub(crate) fn may_show(view: &impl View, user: UserId, video: VideoId) -> Result<bool, Fault> {
    let standing = visibility::standing(view, user)?;
    if standing.state != UserState::Active {
        return Ok(false);
    }
    let context = Context::Following(standing.privacy.hidden_labels);
    match visibility::video(view, Some(user), video, context)? {
        Some(record) => Ok(!remix::shows_blocked(view, Some(user), &record)?),
        None => Ok(false),
    }
}

/// `follower` has just begun to follow `followee`. On a members-only site, that turns the alerts on.
pub(crate) fn followed(
    tx: &mut Transaction<'_, impl View>,
    follower: UserId,
    followee: UserId,
) -> Result<(), Fault> {
    if tx.has_v0_14() && !follower.is_remote() && site::is_members_only(&tx.db)? {
        subscribe(tx, follower, followee);
    }
    Ok(())
}

/// Ends a subscription. Returns whether it existed.
pub(crate) fn unsubscribe(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    author: UserId,
) -> Result<bool, Fault> {
    let exists = tx.has_v0_14() && is_on(&tx.db, user, author)?;
    if exists {
        tx.db.delete(&key::SubscribedTo { user, author });
        tx.db.delete(&key::Subscriber { author, user });
    }
    Ok(exists)
}

fn subscribe(tx: &mut Transaction<'_, impl View>, user: UserId, author: UserId) {
    let sequence = tx.next_sequence();
    tx.db.put(&key::SubscribedTo { user, author }, &sequence);
    tx.db.put(&key::Subscriber { author, user }, &sequence);
}

impl SetAlerts {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let author = self.user;
        if !self.is_on {
            let user = tx.actor()?;
            // The author may be hidden now.
            if !unsubscribe(tx, user, author)? {
                visibility::user(&tx.db, Some(user), author)?.ok_or(Rejection::UserNotFound)?;
            }
            return Ok(Reply::Done);
        }
        let user = tx.active_actor()?;
        let (_, from) = visibility::reachable_user(&tx.db, user, author)?;
        if !from.follows {
            return Err(Rejection::NotFollowing.into());
        }
        if !is_on(&tx.db, user, author)? {
            subscribe(tx, user, author);
        }
        Ok(Reply::Done)
    }
}
