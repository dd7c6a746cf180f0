//! Likes, edits and pins of comments.
//!
//! A comment can have any number of likes, so its deletion leaves them. The purge of their video or user removes them.
use serde::{Deserialize, Serialize};

use super::{comment_key, commenter, ranking, visible};
use crate::account::quota;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record;
use crate::engine::transaction::{RuleResult, Transaction, down, up};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{CommentId, UserId, VideoId};
use crate::privacy::visibility::{self, Context};
use crate::video;

/// The actor likes a comment, or no longer does. Doing either twice changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LikeComment {
    pub video: VideoId,
    pub comment: CommentId,
    pub is_on: bool,
}

/// The author of a comment replaces its text, which is already trimmed and checked. The rules and quotas for new
/// comments apply, but nobody is notified. A pin ends, unless the video is the actor's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditComment {
    pub video: VideoId,
    pub comment: CommentId,
    pub text: String,
}

/// The author of a video pins a top-level comment in place of any other, or unpins it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinComment {
    pub video: VideoId,
    pub comment: CommentId,
    pub is_on: bool,
}

/// Removes a like. Returns whether it existed.
pub(crate) fn unlike(
    tx: &mut Transaction<'_, impl View>,
    like: &key::CommentLike,
) -> Result<bool, Fault> {
    let key::CommentLike {
        video,
        comment,
        user,
    } = *like;
    if !tx.db.has(like)? {
        return Ok(false);
    }
    tx.db.delete(like);
    tx.db.delete(&key::CommentLikeBy { user, comment });
    if let Some(record) = tx.db.read(&comment_key(video, comment))? {
        ranking::count_like(tx, (video, comment), record, down)?;
    }
    Ok(true)
}

pub(super) fn unpin(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    comment: CommentId,
) -> Result<(), Fault> {
    if tx.db.read(&key::PinnedComment { video })? == Some(comment) {
        tx.db.delete(&key::PinnedComment { video });
    }
    Ok(())
}

fn find(
    view: &impl View,
    actor: UserId,
    video: VideoId,
    id: CommentId,
) -> Result<record::Comment, Error> {
    Ok(visible(view, Some(actor), video, id)?.ok_or(Rejection::CommentNotFound)?)
}

impl LikeComment {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let Self {
            video,
            comment,
            is_on,
        } = self;
        let like = key::CommentLike {
            video,
            comment,
            user,
        };
        // A like can be removed even if its comment is hidden now.
        if !is_on && unlike(tx, &like)? {
            return Ok(Reply::Done);
        }
        tx.visible_video(tx.active_actor()?, video, Context::Interaction)?;
        let record = find(&tx.db, user, video, comment)?;
        if is_on && !tx.db.has(&like)? {
            ranking::count_like(tx, (video, comment), record, up)?;
            tx.db.put(&like, &());
            tx.db.put(&key::CommentLikeBy { user, comment }, &video);
        }
        Ok(Reply::Done)
    }
}

impl EditComment {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {
            video,
            comment,
            text,
        } = self;
        let actor = commenter(tx, video)?;
        let mut record = find(&tx.db, actor, video, comment)?;
        if record.author != actor {
            return Err(Rejection::NotTheAuthor.into());
        }
        if let Some(parent) = record.reply_to {
            find(&tx.db, actor, video, parent)?;
        }
        if record.text == text {
            return Ok(Reply::Done);
        }
        quota::spend_comment(tx, actor, &text)?;

        record.text = text;
        record.edited = Some(tx.stamp);
        tx.db.put(&comment_key(video, comment), &record);
        if video::record(&tx.db, video)?.is_some_and(|it| it.author != actor) {
            unpin(tx, video, comment)?;
        }
        tx.emit(Event::CommentEdited { video, comment });
        Ok(Reply::Done)
    }
}

impl PinComment {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self {
            video,
            comment,
            is_on,
        } = self;
        video::own(tx, video)?;
        if !is_on {
            unpin(tx, video, comment)?;
        } else if find(&tx.db, tx.active_actor()?, video, comment)?
            .reply_to
            .is_some()
        {
            return Err(Rejection::CannotPinReply.into());
        } else {
            tx.db.put(&key::PinnedComment { video }, &comment);
        }
        Ok(Reply::Done)
    }
}

impl super::DeleteComment {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { video, comment } = self;
        let actor = tx.actor()?;
        // The key contains the video, so a comment under another video is not found.
        let record = tx.db.read(&comment_key(video, comment))?;
        let record = record.ok_or(Rejection::CommentNotFound)?;
        // Users can delete their own comments even under a video that is hidden from them now.
        if actor != record.author {
            let link = tx.link;
            let reference = visibility::VideoRef { id: video, link };
            let seen = visibility::video(&tx.db, Some(actor), reference, Context::Direct)?;
            if seen.ok_or(Rejection::CommentNotFound)?.author != actor {
                visible(&tx.db, Some(actor), video, comment)?.ok_or(Rejection::CommentNotFound)?;
                return Err(Rejection::NotTheAuthor.into());
            }
        }

        super::delete(tx, video, comment)?;
        Ok(Reply::Done)
    }
}
