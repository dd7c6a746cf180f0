//! The queue of purges, which remove the data of [deleted](crate::privacy::deletion) videos and accounts.
//!
//! The leader proposes one [`Purge`] step after another. A step visits a bounded number of keys, leaves all
//! counters and indexes consistent, and stores its position, so any later leader can continue. A purge waits
//! while its owner is under legal hold, and skips the comments of other users who are.
mod stages;
mod step;

use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::key::{self, Key as _};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::legacy;
use crate::moderation::{Subject, case};
use crate::privacy::erasure;
use crate::time::{self, Timestamp};
use crate::video::job::{self, Task};

/// How long the purge of a removed video waits for its fingerprint.
const FINGERPRINT_WAIT_MS: u64 = 60 * 60 * 1000;

/// The maximum number of keys that one step visits, regardless of the command's limit. A step that ends with a
/// top-level comment also removes its replies, of which there are at most [`crate::social::comment::REPLIES_MAX`].
pub const PURGE_MAX: u32 = 1_000;

/// What a purge does. The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Part {
    /// Removes a video's title, files, likes and comments.
    Video,
    /// Removes a user's profile, likes, follows and message texts, and deletes the user's videos.
    Account,
    /// Removes a user's comments.
    Comments,
    /// Follows [`Part::Account`], and scans the kinds of keys that cannot be found by user. One scan serves
    /// many accounts.
    References,
    /// Removes nothing: at levels 9 and 10, adds the earlier comments to the index by author.
    CommentIndex,
    /// Takes down the videos of a spam account, removes its comments, likes and follows, and closes its cases that are
    /// neither urgent nor about a group's name. It ends early if the suspension is lifted.
    Spam,
    /// Removes the name and the message texts of a group that has no members. Its owner is the group.
    Group,
    /// Releases the files of a remix that contain a deleted or removed source. Its owner is the remix's author.
    Remix,
    /// Removes the copies that a released [legal hold](super::hold) has kept, and releases its files.
    Kept,
}

/// Identifies a purge. `owner` and `video` are zero where they do not apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PurgeId {
    pub part: Part,
    pub owner: UserId,
    pub video: VideoId,
}

/// An unfinished purge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pending {
    /// The log time of the deletion.
    pub queued: Timestamp,
    /// The number of comment ids assigned until then. [`Part::Comments`] keeps later comments.
    pub comments: u64,
    pub position: Position,
    /// A user under legal hold whose comment was skipped. The purge starts again when that hold ends.
    pub skipped: Option<UserId>,
}

/// Where the next step begins. Without it, each step would read the tombstones of all earlier ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The number of a stage of the purge's [`Part`], as listed in `stages.rs`.
    pub stage: u8,
    /// The encoded key from which the stage continues; empty at its start.
    pub from: Vec<u8>,
    /// Within a conversation, the number of messages that have been visited.
    pub messages: u64,
}

/// Does one step of a purge, of at most `limit` keys, which is clamped to 1 to [`PURGE_MAX`].
/// Rejected with `JobTaken` if the purge is finished or has to wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purge {
    pub id: PurgeId,
    pub limit: u32,
}

impl Part {
    pub const ALL: [Self; 9] = [
        Self::Video,
        Self::Account,
        Self::Comments,
        Self::References,
        Self::CommentIndex,
        Self::Spam,
        Self::Group,
        Self::Remix,
        Self::Kept,
    ];

    /// Returns the name that operators see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Video => "video",
            Self::Account => "account",
            Self::Comments => "comments",
            Self::References => "references",
            Self::CommentIndex => "comment-index",
            Self::Spam => "spam",
            Self::Group => "group",
            Self::Remix => "remix",
            Self::Kept => "kept",
        }
    }
}

impl PurgeId {
    #[must_use]
    pub const fn of_user(part: Part, owner: UserId) -> Self {
        let video = VideoId(0);
        Self { part, owner, video }
    }

    #[must_use]
    pub const fn of_video(owner: UserId, video: VideoId) -> Self {
        let part = Part::Video;
        Self { part, owner, video }
    }

    #[must_use]
    pub const fn of_remix(owner: UserId, video: VideoId) -> Self {
        let part = Part::Remix;
        Self { part, owner, video }
    }

    pub(crate) fn key(self) -> key::QueuedPurge {
        let Self { part, owner, video } = self;
        key::QueuedPurge { part, owner, video }
    }
}

/// Returns the unfinished purges of one part, from the owner `from` on.
pub fn list(
    view: &impl View,
    part: Part,
    from: UserId,
) -> impl Iterator<Item = Result<(PurgeId, Pending), Fault>> {
    let listed = view.list_from(part, key::QueuedPurge::prefix((part, from)));
    listed.map(|entry| {
        let (key::QueuedPurge { part, owner, video }, pending) = entry?;
        Ok((PurgeId { part, owner, video }, pending))
    })
}

/// Returns all unfinished purges.
pub fn pending(view: &impl View) -> impl Iterator<Item = Result<(PurgeId, Pending), Fault>> {
    Part::ALL
        .into_iter()
        .flat_map(|part| list(view, part, UserId(0)))
}

/// Returns the log time of the oldest deletion whose purge is unfinished, including those that wait for a legal
/// hold. Reads the whole queue.
pub fn oldest(view: &impl View) -> Result<Option<Timestamp>, Fault> {
    pending(view).try_fold(None, |oldest: Option<Timestamp>, entry| {
        let queued = entry?.1.queued;
        Ok(Some(oldest.map_or(queued, |oldest| oldest.min(queued))))
    })
}

/// Returns the user for whose legal hold a purge waits, if any.
pub fn hold(view: &impl View, id: PurgeId, pending: &Pending) -> Result<Option<UserId>, Fault> {
    let has_ended = pending.position == Position::default();
    let skipped = pending.skipped.filter(|_| has_ended);
    Ok(held_owner(view, id)?.or(first_held(view, skipped)?))
}

/// Returns a purge that does not have to wait. The search begins at the owner `from`, and wraps around.
pub fn next(view: &impl View, part: Part, from: UserId) -> Result<Option<PurgeId>, Fault> {
    for entry in [from, UserId(0)]
        .into_iter()
        .flat_map(|from| list(view, part, from))
    {
        let (id, pending) = entry?;
        if hold(view, id, &pending)?.is_none() && !awaits_moderator(view, id, pending.queued)? {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Returns whether a purge that is queued at the log time `now` would wait for a legal hold or a moderator.
pub(crate) fn would_wait(view: &impl View, id: PurgeId, now: Timestamp) -> Result<bool, Fault> {
    Ok(held_owner(view, id)?.is_some() || awaits_moderator(view, id, now)?)
}

/// Returns the owner of a purge, if it waits for that user's legal hold.
///
/// From level 15 on, the purge of a remix does not. Its author would notice that, and the hold keeps all that it removes.
fn held_owner(view: &impl View, id: PurgeId) -> Result<Option<UserId>, Fault> {
    if id.part == Part::Remix && level::of(view)? >= level::V0_14 {
        return Ok(None);
    }
    first_held(view, [id.owner])
}

/// A reported video or account keeps its data for a tenth of the erasure deadline, or until its case is closed. Otherwise its
/// author could destroy the evidence before a moderator can place a legal hold.
fn awaits_moderator(view: &impl View, id: PurgeId, queued: Timestamp) -> Result<bool, Fault> {
    let waited_ms = time::log_time(view)?.0.saturating_sub(queued.0);
    let is_reported = match id.part {
        Part::Video | Part::Remix => {
            view.has(&Subject::Video(id.video).open_case())?
                || (waited_ms < FINGERPRINT_WAIT_MS
                    && view.has(&Task::Fingerprint.of(id.owner, id.video).key())?
                    && job::has_transcoder(view, time::request_time(view)?)?)
        }
        Part::Account => case::is_any_open(view, id.owner)?,
        _ => false,
    };
    Ok(is_reported && waited_ms < erasure::deadline_ms(view)? / 10)
}

fn first_held(
    view: &impl View,
    users: impl IntoIterator<Item = UserId>,
) -> Result<Option<UserId>, Fault> {
    for user in users {
        if view.has(&key::LegalHold { user })? {
            return Ok(Some(user));
        }
    }
    Ok(None)
}

/// Queues a purge. An unfinished one starts again, and keeps its age.
pub(crate) fn enqueue(tx: &mut Transaction<'_, impl View>, id: PurgeId) -> Result<(), Fault> {
    let pending = Pending {
        queued: tx.db.read(&id.key())?.map_or(tx.now, |it| it.queued),
        comments: tx.totals.comments,
        position: Position::default(),
        skipped: None,
    };
    tx.db.put(&id.key(), &pending);
    Ok(())
}

impl Purge {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let pending = tx.db.read(&self.id.key())?.ok_or(Rejection::JobTaken)?;
        if hold(&tx.db, self.id, &pending)?.is_some() || legacy::indexes::delays(tx, self.id)? {
            return Err(Rejection::JobTaken.into());
        }

        let limit = self.limit.clamp(1, PURGE_MAX) as usize;
        step::run(tx, self.id, pending, limit)?;
        Ok(Reply::Done)
    }
}
