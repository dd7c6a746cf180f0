//! Comments under videos, with one level of replies.
//!
//! A reply is stored like any comment, counts in its video's `comment_count`, and appears in the flat
//! list of [`of_video`]. It also has an entry in its thread.
pub mod change;
pub mod ranking;
pub mod top;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::account::quota;
use crate::account::user::{self, Profile};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction, down, up};
use crate::engine::view::View;
use crate::engine::{level, record, slot};
use crate::error::{Error, Fault, Rejection};
use crate::federation::note;
use crate::id::{CommentId, UserId, VideoId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::link;
use crate::privacy::visibility::{self, Context, VideoRef, Viewpoint};
use crate::social::notification;
use crate::time::Timestamp;

/// Maximum number of replies to one comment. It bounds the work of deleting a thread.
pub const REPLIES_MAX: u64 = 1_000;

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
    pub like_count: u64,
    pub edited: Option<Timestamp>,
    /// Only [`top_level`], [`top::page`], [`get`] and [`item`] set it.
    pub is_pinned: bool,
}

/// Where a later page of [`top_level`] begins.
#[derive(Clone, Copy, Debug)]
pub struct Continuation {
    /// The previous page's [`Page::next`].
    pub after: CommentId,
    /// The first page's pinned comment. Later pages omit it, so a change of the pin neither repeats nor skips one.
    pub first: Option<CommentId>,
}

impl CommentItem {
    pub(crate) fn new(id: CommentId, author: Profile, comment: record::Comment) -> Self {
        Self {
            id,
            author,
            text: comment.text,
            created: comment.created,
            reply_to: comment.reply_to,
            reply_count: comment.reply_count,
            like_count: comment.like_count,
            edited: comment.edited,
            is_pinned: false,
        }
    }

    /// Returns whether `user` likes this comment.
    pub fn is_liked(&self, view: &impl View, user: UserId) -> Result<bool, Fault> {
        let comment = self.id;
        Ok(self.like_count > 0 && view.has(&key::CommentLikeBy { user, comment })?)
    }
}

/// Returns a comment as its author sees it; `None` if it is missing.
pub fn item(view: &impl View, video: VideoId, id: CommentId) -> Result<Option<CommentItem>, Fault> {
    let Some(record) = view.read(&comment_key(video, id))? else {
        return Ok(None);
    };
    let is_pinned = pinned(view, video)? == Some(id);
    let item = items(view, Some(record.author), false, vec![(id, record)])?.pop();
    Ok(item.map(|it| CommentItem { is_pinned, ..it }))
}

/// Returns a comment or a reply as `viewer` sees it; `None` if it or its video is missing or hidden.
pub fn get(
    view: &impl View,
    viewer: Option<UserId>,
    video: VideoRef,
    id: CommentId,
) -> Result<Option<CommentItem>, Fault> {
    let Some(record) = visibility::video(view, viewer, video, Context::Direct)? else {
        return Ok(None);
    };
    let Some(comment) = view.read(&comment_key(video.id, id))? else {
        return Ok(None);
    };
    let is_host = viewer == Some(record.author);
    let is_pinned = pinned(view, video.id)? == Some(id);
    let item = items(view, viewer, is_host, vec![(id, comment)])?.pop();
    Ok(item.map(|it| CommentItem { is_pinned, ..it }))
}

/// Returns the comments under a video that `viewer` may see, newest first; `None` if the video is missing or
/// hidden.
///
/// The sort key is the comment's id.
pub fn of_video(
    view: &impl View,
    viewer: Option<UserId>,
    video: impl Into<VideoRef>,
    after: Option<CommentId>,
    limit: usize,
) -> Result<Option<Page<CommentItem>>, Fault> {
    let from = after.map(|after| Continuation { after, first: None });
    newest_first(view, viewer, video.into(), from, limit, true)
}

/// Returns the id of a video's pinned comment, which may be hidden.
fn pinned(view: &impl View, video: VideoId) -> Result<Option<CommentId>, Fault> {
    view.read(&key::PinnedComment { video })
}

/// Like [`of_video`], without replies, and with the pinned comment first.
pub fn top_level(
    view: &impl View,
    viewer: Option<UserId>,
    video: impl Into<VideoRef>,
    from: Option<Continuation>,
    limit: usize,
) -> Result<Option<Page<CommentItem>>, Fault> {
    newest_first(view, viewer, video.into(), from, limit, false)
}

/// Returns the replies to `parent` with ids above `after`, oldest first; `None` if the video or that comment is
/// missing or hidden.
pub fn replies(
    view: &impl View,
    viewer: Option<UserId>,
    video: impl Into<VideoRef>,
    parent: CommentId,
    after: Option<CommentId>,
    limit: usize,
) -> Result<Option<Page<CommentItem>>, Fault> {
    let video = video.into();
    let Some(record) = visibility::video(view, viewer, video, Context::Direct)? else {
        return Ok(None);
    };
    let video = video.id;
    let is_host = viewer == Some(record.author);
    let top = view.read(&comment_key(video, parent))?;
    if items(
        view,
        viewer,
        is_host,
        Vec::from_iter(top.map(|it| (parent, it))),
    )?
    .is_empty()
    {
        return Ok(None);
    }
    let after = after.map(|reply| reply_key(video, parent, reply));
    let entries = view.list((video, parent), after.as_ref()).map(|entry| {
        let id = entry?.0.reply;
        Ok((id.0, (id, referenced(view, video, id)?)))
    });
    Page::collect(entries, limit, |batch| items(view, viewer, is_host, batch)).map(Some)
}

/// Returns a comment unless it is missing, or its author is hidden from `viewer`. The caller checks the video.
pub(crate) fn visible(
    view: &impl View,
    viewer: Option<UserId>,
    video: VideoId,
    id: CommentId,
) -> Result<Option<record::Comment>, Fault> {
    let Some(comment) = view.read(&comment_key(video, id))? else {
        return Ok(None);
    };
    let from = Viewpoint::read(view, viewer, comment.author)?;
    let is_listed = !from.barrier.separates()
        && from.lists_user(&visibility::shown_standing(view, comment.author)?);
    Ok(is_listed.then_some(comment))
}

fn newest_first(
    view: &impl View,
    viewer: Option<UserId>,
    video: VideoRef,
    from: Option<Continuation>,
    limit: usize,
    with_replies: bool,
) -> Result<Option<Page<CommentItem>>, Fault> {
    let Some(record) = visibility::video(view, viewer, video, Context::Direct)? else {
        return Ok(None);
    };
    let pinned = pinned(view, video.id)?.filter(|_| !with_replies);
    let omitted = from.map_or(pinned, |it| it.first);
    // Its sort key makes the next page begin with the newest comment.
    let first = pinned.filter(|_| from.is_none());
    let first = first.map(|id| Ok((u64::MAX, (id, referenced(view, video.id, id)?))));
    let after = from.map(|it| comment_key(video.id, it.after));
    let is_host = viewer == Some(record.author);
    let is_wanted = |comment: &record::Comment| with_replies || comment.reply_to.is_none();
    let filter = Filter::new(
        viewer,
        Rule::Comments {
            is_host,
            with_replies,
        },
        limit,
    );
    let entries = filter.scan(view, video.id, after, |_, it| {
        if is_wanted(it) {
            Subject::User(it.author)
        } else {
            Subject::Listed(false)
        }
    });
    let entries =
        entries.map(|entry| entry.map(|(key, it)| (key.comment.0.0, (key.comment.0, it))));
    // Also skips the replies to the pinned comment. If only they remained, the last page would have a needless cursor.
    let is_pinned = |(_, (id, it)): &(u64, (CommentId, record::Comment))| {
        omitted == Some(it.reply_to.unwrap_or(*id))
    };
    let entries = entries.filter(|entry| !entry.as_ref().is_ok_and(is_pinned));
    let page = Page::collect(first.into_iter().chain(entries), limit, |mut batch| {
        batch.retain(|(_, comment)| is_wanted(comment));
        let mut items = items(view, viewer, is_host, batch)?;
        items
            .iter_mut()
            .for_each(|it| it.is_pinned = pinned == Some(it.id));
        Ok(items)
    });
    page.map(Some)
}

/// Adds the authors, and removes the comments of those that are hidden. `is_host`: the video is the viewer's.
fn items(
    view: &impl View,
    viewer: Option<UserId>,
    is_host: bool,
    listed: Vec<(CommentId, record::Comment)>,
) -> Result<Vec<CommentItem>, Fault> {
    let authors: BTreeSet<_> = listed.iter().map(|(_, comment)| comment.author).collect();
    let authors: Vec<_> = authors.into_iter().collect();
    let mut profiles = user::named_profiles(view, viewer, &authors)?;
    profiles.retain(|it| {
        // Despite any block, the host sees what guests see, and so can report or delete it.
        it.is_listed(viewer) || (is_host && Viewpoint::default().lists_user(&it.standing))
    });
    let profiles: BTreeMap<_, _> = profiles.into_iter().map(|it| (it.id, it)).collect();
    let mut items = Vec::with_capacity(listed.len());
    items.extend(listed.into_iter().filter_map(|(id, comment)| {
        let author = profiles.get(&comment.author)?.clone();
        Some(CommentItem::new(id, author, comment))
    }));
    Ok(items)
}

pub(crate) fn comment_key(video: VideoId, comment: CommentId) -> key::CommentOn {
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
pub(crate) fn referenced(
    view: &impl View,
    video: VideoId,
    id: CommentId,
) -> Result<record::Comment, Fault> {
    view.read(&comment_key(video, id))?
        .ok_or_else(|| Fault(format!("comment {id} is referenced but not stored")))
}

/// Returns the actor, if that user may comment on `video`.
fn commenter(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<UserId, Error> {
    let author = tx.active_actor()?;
    let record = tx.visible_video(author, video, Context::Interaction)?;
    if record.access.comments_off {
        return Err(Rejection::CommentsOff.into());
    }
    link::remember(tx, author, video, &record);
    Ok(author)
}

fn post(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    author: UserId,
    text: String,
    reply_to: Option<CommentId>,
    parent_authors: &[UserId],
) -> Result<PostedComment, Error> {
    quota::spend_comment(tx, author, &text)?;
    let id = CommentId(tx.next_id(|totals| &mut totals.comments, slot::of_id(video.0))?);
    let record = record::Comment {
        author,
        text,
        created: tx.stamp,
        reply_to,
        reply_count: 0,
        like_count: 0,
        edited: None,
    };
    tx.db.put(&comment_key(video, id), &record);
    let comment = id;
    if tx.has(level::COMMUNITY) {
        tx.db.put(&key::CommentBy { author, comment }, &video);
    }
    tx.emit(Event::CommentAdded { video, comment: id });
    tx.count_video(video, |counts| up(&mut counts.comment_count))?;
    notification::commented(tx, (video, id), &record, parent_authors)?;
    Ok(PostedComment {
        id,
        video,
        author,
        text: record.text,
        created: record.created,
    })
}

/// Returns the authors of a comment and of each of its replies; none if it does not exist.
pub(crate) fn authors(
    view: &impl View,
    video: VideoId,
    id: CommentId,
) -> Result<Vec<UserId>, Fault> {
    let found = with_replies(view, video, id)?;
    Ok(found.iter().map(|(_, comment)| comment.author).collect())
}

/// Deletes a comment and its replies. Returns false if it does not exist.
pub(crate) fn delete(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    id: CommentId,
) -> Result<bool, Fault> {
    let found = with_replies(&tx.db, video, id)?;
    if let [(_, only)] = &found[..]
        && let Some(parent) = only.reply_to
    {
        let mut record = referenced(&tx.db, video, parent)?;
        down(&mut record.reply_count)?;
        tx.db.put(&comment_key(video, parent), &record);
    }
    for (id, record) in &found {
        remove(tx, video, *id, record)?;
    }
    Ok(!found.is_empty())
}

/// Returns the replies to a comment, followed by the comment; nothing if it does not exist.
fn with_replies(
    view: &impl View,
    video: VideoId,
    id: CommentId,
) -> Result<Vec<(CommentId, record::Comment)>, Fault> {
    let mut found = Vec::new();
    if let Some(comment) = view.read(&comment_key(video, id))? {
        if comment.reply_count > 0 {
            for entry in view.list::<key::ReplyTo>((video, id), None) {
                let reply = entry?.0.reply;
                found.push((reply, referenced(view, video, reply)?));
            }
        }
        found.push((id, comment));
    }
    Ok(found)
}

fn remove(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    comment: CommentId,
    record: &record::Comment,
) -> Result<(), Fault> {
    tx.db.delete(&comment_key(video, comment));
    if let Some(parent) = record.reply_to {
        tx.db.delete(&reply_key(video, parent, comment));
    }
    change::unpin(tx, video, comment)?;
    ranking::remove(tx, video, comment, record);
    let author = record.author;
    tx.db.delete(&key::CommentBy { author, comment });
    if author.is_remote() {
        note::remove(tx, comment)?;
    }
    tx.emit(Event::CommentDeleted { video, comment });
    tx.count_video(video, |counts| down(&mut counts.comment_count))
}

impl AddComment {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let author = commenter(tx, self.video)?;
        let comment = post(tx, self.video, author, self.text, None, &[])?;
        Ok(Reply::Commented { comment })
    }
}

impl AddReply {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let video = self.video;
        let author = commenter(tx, video)?;
        let find = |id| {
            let found = visible(&tx.db, Some(author), video, id)?;
            found.ok_or(Error::Rejected(Rejection::CommentNotFound))
        };
        let target = find(self.reply_to)?;
        let target_author = target.author;
        let (reply_to, mut parent) = match target.reply_to {
            Some(parent) => (parent, find(parent)?),
            None => (self.reply_to, target),
        };
        if parent.reply_count >= REPLIES_MAX {
            return Err(Rejection::ThreadFull.into());
        }

        tx.answered = Some(self.reply_to);
        let parent_authors = [target_author, parent.author];
        let comment = post(
            tx,
            video,
            author,
            self.text,
            Some(reply_to),
            &parent_authors,
        )?;
        up(&mut parent.reply_count)?;
        tx.db.put(&comment_key(video, reply_to), &parent);
        tx.db.put(&reply_key(video, reply_to, comment.id), &());
        Ok(Reply::Replied { comment, reply_to })
    }
}
