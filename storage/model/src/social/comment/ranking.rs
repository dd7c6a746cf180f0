//! The index of a video's top-level comments by their likes, from level 15 on.
//!
//! Each change of a comment's likes moves its entry. The comments that were liked before that level are added in bounded
//! steps: the upgrade does the first, and the leader proposes the others.
use serde::{Deserialize, Serialize};

use super::comment_key;
use crate::engine::command::Reply;
use crate::engine::key::{self, Key as _, Newest};
use crate::engine::read::Read;
use crate::engine::record::Comment;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{CommentId, VideoId};

/// The maximum number of comments that one step visits.
pub const STEP_MAX: usize = 200;

/// Adds the next [`STEP_MAX`] comments that were liked before level 15.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RankComments {}

/// Returns whether [`RankComments`] has work to do.
pub fn is_due(view: &impl View) -> Result<bool, Fault> {
    view.has(&key::UnrankedFrom {})
}

/// Returns the key of a comment in the index; `None` for a reply, and without likes.
pub(crate) fn entry(video: VideoId, id: CommentId, record: &Comment) -> Option<key::TopComment> {
    (record.reply_to.is_none() && record.like_count > 0).then_some(key::TopComment {
        video,
        likes: Newest(record.like_count),
        comment: Newest(id),
    })
}

/// Stores a comment after `change` has counted a like up or down, and moves its entry.
pub(super) fn count_like(
    tx: &mut Transaction<'_, impl View>,
    (video, id): (VideoId, CommentId),
    mut record: Comment,
    change: fn(&mut u64) -> Result<(), Fault>,
) -> Result<(), Fault> {
    remove(tx, video, id, &record);
    change(&mut record.like_count)?;
    tx.db.put(&comment_key(video, id), &record);
    add(tx, video, id, &record);
    Ok(())
}

/// Removes the entry of a comment.
pub(super) fn remove(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    id: CommentId,
    record: &Comment,
) {
    if let Some(key) = entry(video, id, record).filter(|_| tx.has_v0_14()) {
        tx.db.delete(&key);
    }
}

fn add(tx: &mut Transaction<'_, impl View>, video: VideoId, id: CommentId, record: &Comment) {
    if let Some(key) = entry(video, id, record).filter(|_| tx.has_v0_14()) {
        tx.db.put(&key, &record.author);
    }
}

/// Begins to add the comments that were liked before level 15.
pub(crate) fn upgrade(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    if let Some(rest) = step(tx, Vec::new())? {
        tx.db.put(&key::UnrankedFrom {}, &rest);
    }
    Ok(())
}

/// Adds the comments of the likes from the encoded key `from` on. It reads one like of each, and so no comment without
/// likes. Returns where the next step begins, or `None` at the end.
fn step(tx: &mut Transaction<'_, impl View>, mut from: Vec<u8>) -> Result<Option<Vec<u8>>, Fault> {
    for _ in 0..STEP_MAX {
        let first = tx.db.list_from::<key::CommentLike>((), from).next();
        let Some((key::CommentLike { video, comment, .. }, ())) = first.transpose()? else {
            return Ok(None);
        };
        // The likes of a deleted comment remain.
        if let Some(record) = tx.db.read_once(&comment_key(video, comment))? {
            add(tx, video, comment, &record);
        }
        from = key::CommentLike::prefix((video, comment.0 + 1));
    }
    Ok(Some(from))
}

impl RankComments {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let key = key::UnrankedFrom {};
        if let Some(from) = tx.db.read(&key)? {
            match step(tx, from)? {
                Some(rest) => tx.db.put(&key, &rest),
                None => tx.db.delete(&key),
            }
        }
        Ok(Reply::Done)
    }
}
