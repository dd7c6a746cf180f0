//! Which videos and comments may leave the site, and under which id.
//!
//! A *publication* lasts while the predicate, `evaluate`, holds without interruption. Peers reject an id that was once
//! deleted, so a video that returns gets a new publication. A comment is published only when it is written.
use serde::{Deserialize, Serialize};

use super::change::{self, Kind};
use super::member;
use super::review::{self, Scope};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::engine::{key, level, slot};
use crate::error::Fault;
use crate::id::{CommentId, UserId, VideoId};
use crate::privacy::journal;
use crate::privacy::visibility::{self, Context, Labels, UserState, VideoState};
use crate::social::comment::comment_key;
use crate::time::Timestamp;
use crate::video::job::Task;
use crate::video::media::{self, Media, Need, Status};
use crate::video::statistics::DAY_MS;
use crate::video::{self, BlobRef, details};

/// An attachment is smaller than this. GoToSocial shows only a link to a larger one.
const ATTACHMENT_BYTES: u64 = 40 << 20;
/// An older video is announced only if it becomes public by itself, and not with its whole account.
const RECENT_MS: u64 = 7 * DAY_MS;

/// A video, or a comment under it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Post {
    pub video: VideoId,
    pub comment: Option<CommentId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    pub author: UserId,
    /// A sequence number, which is part of the object's id.
    pub id: u64,
    /// The comment that a reply answers, which may be a reply too, or deleted.
    pub parent: Option<CommentId>,
    /// The time of the last edit. Each is at least a second after the one before, because peers may compare seconds.
    pub updated: Option<Timestamp>,
    pub version: Version,
    /// Whether a [`Kind::Create`] was queued. Otherwise peers have only fetched it.
    pub is_announced: bool,
    /// A restore has found that its deletion was already queued.
    pub has_ended: bool,
}

/// Hashes of what peers get.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// What people choose: texts and labels.
    pub text: u64,
    /// What jobs produce: the attachment and the cover.
    pub files: u64,
}

/// The file that peers get, with its size in pixels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attachment<'a> {
    pub file: &'a BlobRef,
    pub width: u32,
    pub height: u32,
}

/// A post that may leave.
#[derive(Clone, Copy)]
pub(crate) struct Eligible {
    author: UserId,
    pub(crate) version: Version,
    created: Timestamp,
    /// A publication with a lower id was interrupted, even if no review has removed it yet.
    lowest_id: u64,
}

/// Why a post is evaluated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The comment is new, or the video has become public.
    Shared,
    /// Its record was written otherwise.
    Written,
    /// A review checks an existing publication, and starts none.
    Checked,
    /// A review looks for videos without a publication.
    Listed,
    /// A source of the remix has changed. That is not its author's doing, so it counts as one withdrawal at most.
    Remixed,
}

impl Post {
    #[must_use]
    pub fn video(video: VideoId) -> Self {
        Self::comment(video, CommentId(0))
    }

    /// The id 0 stands for the video itself, as in keys.
    #[must_use]
    pub fn comment(video: VideoId, comment: CommentId) -> Self {
        let comment = (comment.0 != 0).then_some(comment);
        Self { video, comment }
    }

    pub(crate) fn key(self) -> key::PublicationOf {
        let video = self.video;
        let comment = self.comment.unwrap_or(CommentId(0));
        key::PublicationOf { video, comment }
    }

    pub(crate) fn index_key(self, author: UserId) -> key::PublicationBy {
        let key::PublicationOf { video, comment } = self.key();
        key::PublicationBy {
            author,
            video,
            comment,
        }
    }
}

impl Eligible {
    fn continues(self, publication: &Publication) -> bool {
        publication.id >= self.lowest_id && !publication.has_ended
    }
}

/// Returns the publication of a post that may leave now. The caller checks the mode.
pub fn current(view: &impl View, post: Post) -> Result<Option<Publication>, Fault> {
    let Some(stored) = view.read(&post.key())? else {
        return Ok(None);
    };
    let is_current = evaluate(view, post)?.is_some_and(|it| it.continues(&stored));
    Ok(is_current.then_some(stored))
}

/// Returns the largest file with H.264 below 40 MiB. A QuickTime upload is the last choice.
#[must_use]
pub fn attachment<'a>(original: &'a BlobRef, media: Option<&'a Media>) -> Option<Attachment<'a>> {
    let fitting = playable(original, media?).filter(|it| it.file.bytes < ATTACHMENT_BYTES);
    fitting.min_by_key(|it| it.file.content_type != "video/mp4")
}

/// Returns the files with H.264 that may be served, largest first.
fn playable<'a>(original: &'a BlobRef, media: &'a Media) -> impl Iterator<Item = Attachment<'a>> {
    let upload = &media.original;
    let plays = matches!(upload.need, Need::Nothing | Need::Smaller);
    let upload = plays.then_some((original, upload.width, upload.height));
    let renditions = media.renditions.iter().filter(|it| !it.is_av1());
    let renditions = renditions.map(|it| (&it.file, it.width, it.height));
    let files = upload.into_iter().chain(renditions);
    files.map(|(file, width, height)| Attachment {
        file,
        width,
        height,
    })
}

/// Returns whether a video without an attachment waits for a job that may make one. Otherwise it leaves as a link.
fn awaits_file(view: &impl View, author: UserId, video: VideoId) -> Result<bool, Fault> {
    let is_queued = |task: Task| view.has(&task.of(author, video).key());
    Ok((is_queued(Task::Backfill)? || is_queued(Task::Downscale)?)
        && !view.has(&Post::video(video).key())?)
}

/// The predicate: returns `None` unless `post` may leave. A write to any key that it reads must lead to [`reconcile`].
pub(crate) fn evaluate(view: &impl View, post: Post) -> Result<Option<Eligible>, Fault> {
    let found = match post.comment {
        None => evaluate_video(view, post.video)?,
        Some(comment) => evaluate_comment(view, post.video, comment)?,
    };
    let Some(mut found) = found else {
        return Ok(None);
    };
    let hidden_at = member::of(view, found.author)?.map_or(0, |it| it.hidden_at);
    found.lowest_id = found.lowest_id.max(hidden_at);
    Ok(Some(found))
}

fn evaluate_video(view: &impl View, video: VideoId) -> Result<Option<Eligible>, Fault> {
    if let Some(record) = visibility::video(view, None, video, Context::Feed(Labels::default()))?
        && member::is_federated(view, record.author)?
        && !video::remix::is_reach_limited(view, &record)?
        && let Some(media) = &record.media
        && media.status == Status::Ready
        && playable(&record.video, media).next().is_some()
        && !view.has(&key::WithdrawnVideo { video })?
    {
        let file = attachment(&record.video, Some(media));
        let file = file
            .map(|it| first_tag(view, video, media, it.file))
            .transpose()?;
        if file.is_none() && awaits_file(view, record.author, video)? {
            return Ok(None);
        }
        let details = details::get(view, video)?;
        let labels = record.access.labels;
        let text = hash(&(&record.title, details.description, details.language, labels));
        let files = hash(&(file, media::tag(&record.cover)));
        return Ok(Some(Eligible {
            author: record.author,
            version: Version { text, files },
            created: record.published,
            lowest_id: view.read(&key::ReachEnded {})?.unwrap_or_default(),
        }));
    }
    Ok(None)
}

/// Returns the tag of `file`, or that of the rendition which it has refined. Other servers would show an update as an edit.
fn first_tag(
    view: &impl View,
    video: VideoId,
    media: &Media,
    file: &BlobRef,
) -> Result<u64, Fault> {
    let predecessor = match media.renditions.first() {
        Some(largest) if largest.file == *file => video::popular::predecessor(view, video)?,
        _ => None,
    };
    Ok(media::tag(predecessor.as_ref().map_or(file, |it| &it.file)))
}

fn evaluate_comment(
    view: &impl View,
    video: VideoId,
    comment: CommentId,
) -> Result<Option<Eligible>, Fault> {
    if let Some(record) = view.read(&comment_key(video, comment))?
        && member::is_federated(view, record.author)?
        && let Some(parent) = current(view, Post::video(video))?
    {
        let stored = view.read(&Post::comment(video, comment).key())?;
        if !may_answer(view, video, stored.and_then(|it| it.parent))? {
            return Ok(None);
        }
        let text = hash(&record.text);
        return Ok(Some(Eligible {
            author: record.author,
            version: Version { text, files: 0 },
            created: record.created,
            lowest_id: parent.id,
        }));
    }
    Ok(None)
}

/// Returns whether other servers know the comment `parent`, so that an answer to it may leave.
fn may_answer(view: &impl View, video: VideoId, parent: Option<CommentId>) -> Result<bool, Fault> {
    let Some(comment) = parent else {
        return Ok(true);
    };
    Ok(view.has(&key::NoteOf { comment })?
        || view.has(&Post::comment(video, comment).key())?
        || level::of(view)? < level::V0_12)
}

/// Starts, updates or ends the publication of `post`, as the predicate requires.
pub(super) fn reconcile(
    tx: &mut Transaction<'_, impl View>,
    post: Post,
    cause: Cause,
) -> Result<(), Fault> {
    let is_video = post.comment.is_none();
    let marker = key::WithdrawnVideo { video: post.video };
    if cause == Cause::Shared && is_video && tx.db.has(&marker)? {
        tx.db.delete(&marker);
    }
    let eligible = evaluate(&tx.db, post)?;
    if let Some(stored) = tx.db.read(&post.key())? {
        match eligible.filter(|it| it.continues(&stored)) {
            Some(eligible) => return update(tx, post, stored, eligible),
            None => withdraw(tx, post, stored, cause)?,
        }
    } else if let Some(comment) = post.comment
        && !tx.db.has(&comment_key(post.video, comment))?
    {
        // It may have been a remote one.
        review_answers(tx, post)?;
    }
    let may_start = cause == Cause::Shared || (is_video && cause != Cause::Checked);
    let Some(eligible) = eligible.filter(|_| may_start) else {
        return Ok(());
    };
    let author = eligible.author;
    let parent = post.comment.and(tx.answered);
    if !may_answer(&tx.db, post.video, parent)? {
        return Ok(());
    }
    let former = key::FormerlyShared { video: post.video };
    if is_video && tx.db.has(&former)? {
        // A review lists videos only after it has waited for the allowance.
        if cause != Cause::Listed
            && member::of(&tx.db, author)?.is_some_and(|it| it.exceeds_allowance(tx.now))
        {
            review::enqueue(tx, Scope::User(author));
            return Ok(());
        }
        tx.db.delete(&former);
    }
    let id = tx.next_sequence();
    let publication = Publication {
        author,
        id,
        parent,
        updated: None,
        version: eligible.version,
        is_announced: !is_video || is_news(tx, post.video, cause)?,
        has_ended: false,
    };
    store(tx, post, &publication);
    if publication.is_announced {
        change::push(tx, Kind::Create { author, post, id })?;
    }
    Ok(())
}

pub(crate) fn store(tx: &mut Transaction<'_, impl View>, post: Post, publication: &Publication) {
    tx.db.put(&post.key(), publication);
    tx.db.put(&post.index_key(publication.author), &());
}

pub(super) fn hash(value: &impl Serialize) -> u64 {
    let bytes = postcard::to_vec(value);
    slot::fnv1a(&bytes.expect("postcard encodes all plain data"))
}

/// Returns whether followers are told about a new publication of `video`.
fn is_news(tx: &Transaction<'_, impl View>, video: VideoId, cause: Cause) -> Result<bool, Fault> {
    let record = video::named(&tx.db, video)?;
    let is_recent = tx.stamp.0.saturating_sub(record.published.0) < RECENT_MS;
    let is_first_opt_in = cause == Cause::Listed
        && member::of(&tx.db, record.author)?
            .is_some_and(|it| it.hidden_at == 0 && record.published <= it.since);
    Ok(!record.is_import() && (cause == Cause::Shared || (is_recent && !is_first_opt_in)))
}

fn update(
    tx: &mut Transaction<'_, impl View>,
    post: Post,
    mut stored: Publication,
    new: Eligible,
) -> Result<(), Fault> {
    let old = std::mem::replace(&mut stored.version, new.version);
    if old == new.version {
        return Ok(());
    }
    let earliest = stored
        .updated
        .unwrap_or(new.created)
        .0
        .saturating_add(1_000);
    stored.updated = Some(tx.stamp.max(Timestamp(earliest)));
    tx.db.put(&post.key(), &stored);
    // Some peers treat the update of an unknown object as its creation, so jobs must not announce a whole archive.
    if stored.is_announced || old.text != new.version.text {
        let Publication { author, id, .. } = stored;
        change::push(tx, Kind::Update { author, post, id })?;
    }
    Ok(())
}

fn withdraw(
    tx: &mut Transaction<'_, impl View>,
    post: Post,
    stored: Publication,
    cause: Cause,
) -> Result<(), Fault> {
    let Publication { author, id, .. } = stored;
    let video = post.video;
    tx.db.delete(&post.key());
    tx.db.delete(&post.index_key(author));
    change::push(tx, Kind::Delete { author, post, id })?;
    review_answers(tx, post)?;
    if post.comment.is_some() {
        return Ok(());
    }
    let state = video::named(&tx.db, video)?.access.state;
    let may_return = tx.has_v0_12() && state != VideoState::Deleted;
    if may_return {
        tx.db.put(&key::FormerlyShared { video }, &());
    }
    if let Some(mut member) = member::of(&tx.db, author)? {
        let cost = match may_return && cause == Cause::Written {
            true => review::HIDING_COST,
            false => 1,
        };
        member.count_withdrawals(tx.now, cost);
        tx.db.put(&key::MemberOf { user: author }, &member);
    }
    // The other causes have journal entries of their own.
    if matches!(state, VideoState::Live | VideoState::Held)
        && visibility::standing(&tx.db, author)?.state == UserState::Active
        && member::of(&tx.db, author)?.is_some_and(|it| it.is_on)
    {
        let sequence = tx.totals.sequence;
        journal::append(tx, vec![journal::Change::Withdrawn { video, sequence }])?;
    }
    Ok(())
}

/// Queues a review if a published comment may answer `post`, which other servers no longer have. An answer has a higher
/// id than its parent, so one pass withdraws a whole chain.
fn review_answers(tx: &mut Transaction<'_, impl View>, post: Post) -> Result<(), Fault> {
    if post.comment.is_none() || tx.has_v0_12() {
        let later = tx.db.list(post.video, Some(&post.key())).next();
        if later.transpose()?.is_some() {
            review::enqueue(tx, Scope::Comments(post.video));
        }
    }
    Ok(())
}
