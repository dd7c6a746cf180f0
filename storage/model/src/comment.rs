//! Comments under videos, with one level of replies.
//!
//! A reply is stored like any comment, counts in its video's `comment_count`, and appears in the flat
//! list of [`of_video`]. It also has an entry in its thread.
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::command::Reply;
use crate::error::{Error, Fault, Rejection};
use crate::event::Event;
use crate::id::{CommentId, UserId, VideoId};
use crate::key::{self, Key, Newest};
use crate::read::Read;
use crate::record;
use crate::slot;
use crate::time::Timestamp;
use crate::transaction::{RuleResult, Transaction, down, up};
use crate::user::{self, Profile};
use crate::video;
use crate::view::View;

/// Maximum number of replies to one comment. It bounds the work of deleting a thread.
pub const REPLIES_MAX: u64 = 1_000;
/// Maximum number of comments that [`top_level`] reads for one page.
const SCAN_MAX: usize = 2_000;

/// The actor comments on a video. The text is already trimmed and checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddComment {
    pub video: VideoId,
    pub text: String,
}

/// The actor replies to a comment. A reply to a reply joins the same thread.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddReply {
    pub video: VideoId,
    pub reply_to: CommentId,
    pub text: String,
}

/// The actor deletes a comment and its replies, as its author or as the author of its video.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteComment {
    pub video: VideoId,
    pub comment: CommentId,
}

/// A comment as its author gets it in the reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostedComment {
    pub id: CommentId,
    pub video: VideoId,
    pub author: UserId,
    pub text: String,
    pub created: Timestamp,
}

/// A comment as one viewer sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommentItem {
    pub id: CommentId,
    pub author: Profile,
    pub text: String,
    pub created: Timestamp,
    /// The top-level comment, if this is a reply.
    pub reply_to: Option<CommentId>,
    pub reply_count: u64,
}

/// A page of top-level comments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommentPage {
    /// May be short or empty before the end, if many replies were skipped.
    pub items: Vec<CommentItem>,
    /// The `after` of the next page; `None` at the end.
    pub next: Option<CommentId>,
}

/// Returns the comments under `video`, newest first; `None` when there is no such video.
///
/// `after` is the last comment of the previous page. It may have been deleted since.
///
/// # Errors
/// [`Fault`] when this machine could not read its state.
pub fn of_video(
    view: &impl View,
    viewer: Option<UserId>,
    video: VideoId,
    after: Option<CommentId>,
    limit: usize,
) -> Result<Option<Vec<CommentItem>>, Fault> {
    if !video::exists(view, video)? {
        return Ok(None);
    }
    let listed = newest_first(view, video, after).take(limit);
    items(view, viewer, listed.collect::<Result<_, _>>()?).map(Some)
}

/// Like [`of_video`], without replies.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn top_level(
    view: &impl View,
    viewer: Option<UserId>,
    video: VideoId,
    after: Option<CommentId>,
    limit: usize,
) -> Result<Option<CommentPage>, Fault> {
    if !video::exists(view, video)? {
        return Ok(None);
    }
    let (mut listed, mut last, mut next) = (Vec::new(), after, None);
    for (scanned, entry) in newest_first(view, video, after).enumerate() {
        let (id, comment) = entry?;
        let is_top_level = comment.reply_to.is_none();
        if scanned == SCAN_MAX || (is_top_level && listed.len() == limit) {
            next = last;
            break;
        }
        last = Some(id);
        if is_top_level {
            listed.push((id, comment));
        }
    }
    let items = items(view, viewer, listed)?;
    Ok(Some(CommentPage { items, next }))
}

/// Returns up to `limit` replies to `parent` with ids above `after`, oldest first; `None` if `video`
/// has no such comment.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn replies(
    view: &impl View,
    viewer: Option<UserId>,
    video: VideoId,
    parent: CommentId,
    after: Option<CommentId>,
    limit: usize,
) -> Result<Option<Vec<CommentItem>>, Fault> {
    if !view.has(&comment_key(video, parent))? {
        return Ok(None);
    }
    let after = after.map(|reply| reply_key(video, parent, reply));
    let entries = view.list((video, parent), after.as_ref()).take(limit);
    let listed = entries.map(|entry| {
        let id = entry?.0.reply;
        Ok((id, referenced(view, video, id)?))
    });
    items(view, viewer, listed.collect::<Result<_, Fault>>()?).map(Some)
}

fn newest_first(
    view: &impl View,
    video: VideoId,
    after: Option<CommentId>,
) -> impl Iterator<Item = Result<(CommentId, record::Comment), Fault>> {
    let from = after.map_or_else(Vec::new, |id| {
        [comment_key(video, id).encode(), vec![0]].concat()
    });
    view.list_from::<key::CommentOn>(video, from)
        .map(|entry| entry.map(|(key, comment)| (key.comment.0, comment)))
}

fn items(
    view: &impl View,
    viewer: Option<UserId>,
    listed: Vec<(CommentId, record::Comment)>,
) -> Result<Vec<CommentItem>, Fault> {
    let authors: BTreeSet<_> = listed.iter().map(|(_, comment)| comment.author).collect();
    let authors: Vec<_> = authors.into_iter().collect();
    let profiles = user::named_profiles(view, viewer, &authors)?;
    let profiles: BTreeMap<_, _> = authors.into_iter().zip(profiles).collect();
    let items = listed.into_iter().map(|(id, comment)| CommentItem {
        id,
        author: profiles[&comment.author].clone(),
        text: comment.text,
        created: comment.created,
        reply_to: comment.reply_to,
        reply_count: comment.reply_count,
    });
    Ok(items.collect())
}

fn comment_key(video: VideoId, comment: CommentId) -> key::CommentOn {
    let comment = Newest(comment);
    key::CommentOn { video, comment }
}

fn reply_key(video: VideoId, parent: CommentId, reply: CommentId) -> key::ReplyTo {
    key::ReplyTo {
        video,
        parent,
        reply,
    }
}

/// Returns a comment that a thread refers to.
fn referenced(view: &impl View, video: VideoId, id: CommentId) -> Result<record::Comment, Fault> {
    view.read(&comment_key(video, id))?
        .ok_or_else(|| Fault(format!("comment {id} is referenced but not stored")))
}

/// Returns the actor, if `video` exists.
fn commenter(at: &Transaction<'_, impl View>, video: VideoId) -> Result<UserId, Error> {
    let author = at.actor()?;
    if !video::exists(&at.db, video)? {
        return Err(Rejection::VideoNotFound.into());
    }
    Ok(author)
}

fn post(
    at: &mut Transaction<'_, impl View>,
    video: VideoId,
    author: UserId,
    text: String,
    reply_to: Option<CommentId>,
) -> Result<PostedComment, Fault> {
    let id = CommentId(at.next_id(|totals| &mut totals.comments, slot::of_id(video.0))?);
    let record = record::Comment {
        author,
        text,
        created: at.stamp,
        reply_to,
        reply_count: 0,
    };
    at.db.put(&comment_key(video, id), &record);
    at.emit(Event::CommentAdded { video, comment: id });
    at.count_video(video, |counts| up(&mut counts.comment_count))?;
    Ok(PostedComment {
        id,
        video,
        author,
        text: record.text,
        created: record.created,
    })
}

fn remove(
    at: &mut Transaction<'_, impl View>,
    video: VideoId,
    comment: CommentId,
) -> Result<(), Fault> {
    at.db.delete(&comment_key(video, comment));
    at.emit(Event::CommentDeleted { video, comment });
    at.count_video(video, |counts| down(&mut counts.comment_count))
}

impl AddComment {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        let author = commenter(at, self.video)?;
        let comment = post(at, self.video, author, self.text, None)?;
        Ok(Reply::Commented { comment })
    }
}

impl AddReply {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        let video = self.video;
        let author = commenter(at, video)?;
        let target = at.db.read(&comment_key(video, self.reply_to))?;
        let target = target.ok_or(Rejection::CommentNotFound)?;
        let (reply_to, mut parent) = match target.reply_to {
            Some(parent) => (parent, referenced(&at.db, video, parent)?),
            None => (self.reply_to, target),
        };
        if parent.reply_count >= REPLIES_MAX {
            return Err(Rejection::ThreadFull.into());
        }

        let comment = post(at, video, author, self.text, Some(reply_to))?;
        up(&mut parent.reply_count)?;
        at.db.put(&comment_key(video, reply_to), &parent);
        at.db.put(&reply_key(video, reply_to, comment.id), &());
        Ok(Reply::Replied { comment, reply_to })
    }
}

impl DeleteComment {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { video, comment } = self;
        let actor = at.actor()?;
        // The key contains the video, so a comment under another video is not found.
        let record = at.db.read(&comment_key(video, comment))?;
        let record = record.ok_or(Rejection::CommentNotFound)?;
        if actor != record.author {
            let video = at.db.read(&key::VideoById { video })?;
            if video.is_none_or(|video| video.author != actor) {
                return Err(Rejection::NotTheAuthor.into());
            }
        }

        if let Some(id) = record.reply_to {
            let mut parent = referenced(&at.db, video, id)?;
            down(&mut parent.reply_count)?;
            at.db.put(&comment_key(video, id), &parent);
            at.db.delete(&reply_key(video, id, comment));
        }
        if record.reply_count > 0 {
            let replies = at.db.list::<key::ReplyTo>((video, comment), None);
            for (entry, ()) in replies.collect::<Result<Vec<_>, _>>()? {
                at.db.delete(&entry);
                remove(at, video, entry.reply)?;
            }
        }
        remove(at, video, comment)?;
        Ok(Reply::Done)
    }
}
