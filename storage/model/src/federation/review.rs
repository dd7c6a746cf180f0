//! Evaluates all posts of a site, a user or a video again, in bounded steps.
//!
//! A review only queues changes. [`post::current`] hides a post as soon as it may not leave.
use serde::{Deserialize, Serialize};

use super::post::{self, Cause, Post};
use super::{member, policy};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::page::next_keys;
use crate::time;

/// The maximum number of keys that one step visits.
pub const REVIEW_MAX: u32 = 500;
/// After this many withdrawals, a member's videos return only on the next UTC day. Each costs a request to every known
/// server, and one command can cause thousands.
pub const WITHDRAWALS_PER_DAY: u64 = 1_000;
/// From level 13 on, hiding one video or the whole account counts as this many, so it can be reversed twice a day.
pub(super) const HIDING_COST: u64 = WITHDRAWALS_PER_DAY / 3 + 1;
/// The number of keys that the command which queues a review visits itself.
pub(super) const FIRST_STEP: usize = 50;

/// Where the next step of a review begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Review {
    /// A user's publications are checked, and the user's videos are being visited.
    pub is_publishing: bool,
    /// An encoded key; empty at the start.
    pub from: Vec<u8>,
}

/// Continues the due reviews for at most `limit` keys, which is clamped to 1 to [`REVIEW_MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReviewPosts {
    pub limit: u32,
}

#[derive(Clone, Copy)]
pub(crate) enum Scope {
    /// Queues a review of each member.
    Site,
    Comments(VideoId),
    User(UserId),
}

/// Returns whether [`ReviewPosts`] has work to do.
pub fn is_due(view: &impl View) -> Result<bool, Fault> {
    Ok(policy::is_on(view)? && next(view)?.is_some())
}

/// Queues a review. An unfinished one starts again.
pub(super) fn enqueue(tx: &mut Transaction<'_, impl View>, scope: Scope) {
    tx.db.put(&scope.key(), &Review::default());
}

/// Queues a review of all members, if there are any.
pub(crate) fn enqueue_site(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let first = member::list(&tx.db, UserId(0)).next().transpose()?;
    if first.is_some() {
        enqueue(tx, Scope::Site);
    }
    Ok(())
}

pub(super) fn run(tx: &mut Transaction<'_, impl View>, mut budget: usize) -> Result<(), Fault> {
    while budget > 0
        && let Some((scope, mut review)) = next(&tx.db)?
    {
        review.step(tx, scope, &mut budget)?;
        let mut is_done = review.from.is_empty();
        if let (Scope::User(user), true) = (scope, is_done && !review.is_publishing) {
            member::announce_deletion(tx, user)?;
            review.is_publishing = true;
            is_done = !member::is_federated(&tx.db, user)?;
        }
        match is_done {
            true => tx.db.delete(&scope.key()),
            false => tx.db.put(&scope.key(), &review),
        }
    }
    Ok(())
}

impl ReviewPosts {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        if policy::is_on(&tx.db)? {
            run(tx, self.limit.clamp(1, REVIEW_MAX) as usize)?;
        }
        Ok(Reply::Done)
    }
}

impl Scope {
    pub(crate) fn key(self) -> key::QueuedReview {
        let (user, video) = match self {
            Self::Site => (UserId(0), VideoId(0)),
            Self::Comments(video) => (UserId(0), video),
            Self::User(user) => (user, VideoId(0)),
        };
        key::QueuedReview { user, video }
    }
}

impl Review {
    fn step(
        &mut self,
        tx: &mut Transaction<'_, impl View>,
        scope: Scope,
        budget: &mut usize,
    ) -> Result<(), Fault> {
        match scope {
            Scope::Site => {
                for key in next_keys::<key::MemberOf>(&tx.db, (), &mut self.from, budget)? {
                    member::reconcile(tx, key.user)?;
                    enqueue(tx, Scope::User(key.user));
                }
            }
            Scope::Comments(video) => {
                let keys = next_keys::<key::PublicationOf>(&tx.db, video, &mut self.from, budget)?;
                for key in keys.iter().filter(|it| it.comment.0 != 0) {
                    post::reconcile(tx, Post::comment(video, key.comment), Cause::Checked)?;
                }
            }
            Scope::User(user) if self.is_publishing => {
                if tx.has_v0_12() {
                    // The profile may have waited too.
                    member::reconcile(tx, user)?;
                }
                let keys = next_keys::<key::PublishedBy>(&tx.db, user, &mut self.from, budget)?;
                for key in keys.iter().rev() {
                    post::reconcile(tx, Post::video(key.video.0), Cause::Listed)?;
                }
            }
            Scope::User(user) => {
                for key in next_keys::<key::PublicationBy>(&tx.db, user, &mut self.from, budget)? {
                    post::reconcile(tx, Post::comment(key.video, key.comment), Cause::Checked)?;
                }
            }
        }
        Ok(())
    }
}

/// Returns the first review that does not have to wait.
fn next(view: &impl View) -> Result<Option<(Scope, Review)>, Fault> {
    for entry in view.list::<key::QueuedReview>((), None) {
        let (key, review) = entry?;
        if review.is_publishing
            && let Some(member) = member::of(view, key.user)?
            && member.exceeds_allowance(time::log_time(view)?)
        {
            continue;
        }
        let scope = match (key.user, key.video) {
            (UserId(0), VideoId(0)) => Scope::Site,
            (UserId(0), video) => Scope::Comments(video),
            (user, _) => Scope::User(user),
        };
        return Ok(Some((scope, review)));
    }
    Ok(None)
}
