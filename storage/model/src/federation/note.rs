//! Comments that were written on other servers, where they are *notes*.
//!
//! The hash of a note's id outlives its comment, so that a repeated `Create` cannot bring the comment back. Some
//! servers do not announce deletions, so each note is fetched again several times within the erasure deadline.
//!
//! A `Delete` or an `Update` may also overtake an earlier activity. Storing unknown ids would let any server fill the
//! log, so from level 14 on, each version is checked soon after it arrives, and then at growing intervals.
use serde::{Deserialize, Serialize};

use super::post::Post;
use super::{member, remote};
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault};
use crate::id::{CommentId, UserId, VideoId};
use crate::privacy::erasure;
use crate::social::comment::change::EditComment;
use crate::social::comment::{self, AddComment, AddReply};
use crate::text::MENTIONS_MAX;
use crate::time::{self, Timestamp};
use crate::video;

/// The maximum number of comments in each list of [`CheckNotes`]. Further ones are ignored.
pub const CHECKED_MAX: usize = 100;
/// How often a note is due within one erasure deadline, so that its server may be down for some attempts.
const CHECKS_PER_DEADLINE: u64 = 4;
/// A version is first checked at this age, because its server may not serve it at once.
const FIRST_CHECK_MS: u64 = 60 * 1000;
/// The next check follows after this multiple of the comment's age, unless the regular one is earlier.
const BACKOFF: u64 = 16;

/// A public note as it was received. The entry node has validated its text like that of a member's comment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    pub id: String,
    /// The note's page.
    pub url: String,
    pub text: String,
    /// The members that its tags name. Names in the text mention nobody.
    pub mentions: Vec<UserId>,
    /// The time of this version, by its server's clock.
    pub updated: Option<Timestamp>,
}

/// What is stored in addition to the comment. See [`Note`] for the fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteNote {
    pub video: VideoId,
    pub author: UserId,
    pub id: String,
    pub url: String,
    pub mentions: Vec<UserId>,
    pub updated: Option<Timestamp>,
    /// The request time of its arrival or of its latest check, or an earlier one if the next check is brought forward.
    pub checked: Timestamp,
}

/// The leader reports on the notes that were [`due`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckNotes {
    /// These still exist, or could not be fetched.
    pub kept: Vec<CommentId>,
    /// These are deleted, with their replies.
    pub gone: Vec<CommentId>,
}

/// Returns the note of a comment; `None` if the comment is deleted or a member's.
pub fn get(view: &impl View, comment: CommentId) -> Result<Option<RemoteNote>, Fault> {
    view.read(&key::NoteOf { comment })
}

/// Returns up to `limit` notes whose [`RemoteNote::checked`] is a quarter of the erasure deadline ago, oldest first.
pub fn due(view: &impl View, limit: usize) -> Result<Vec<(CommentId, RemoteNote)>, Fault> {
    let interval_ms = interval_ms(view)?;
    let now = time::request_time(view)?;
    let mut notes = Vec::new();
    for entry in view.list((), None).take(limit) {
        let (key::NoteAge { checked, comment }, ()) = entry?;
        if checked.0.saturating_add(interval_ms) > now.0 {
            break;
        }
        notes.extend(get(view, comment)?.map(|it| (comment, it)));
    }
    Ok(notes)
}

pub(crate) fn id_key(id: &str) -> key::NoteByUrl {
    key::NoteByUrl {
        hash: remote::hash(id),
    }
}

/// Returns the note with this id, unless it is unknown or its comment is deleted.
pub(super) fn find(view: &impl View, id: &str) -> Result<Option<(CommentId, RemoteNote)>, Fault> {
    let Some(comment) = view.read(&id_key(id))? else {
        return Ok(None);
    };
    Ok(get(view, comment)?.map(|it| (comment, it)))
}

/// Removes the note of a comment, and returns it.
pub(crate) fn remove(
    tx: &mut Transaction<'_, impl View>,
    comment: CommentId,
) -> Result<Option<RemoteNote>, Fault> {
    let note = get(&tx.db, comment)?;
    if let Some(RemoteNote { checked, .. }) = note {
        tx.db.delete(&key::NoteOf { comment });
        tx.db.delete(&key::NoteAge { checked, comment });
    }
    Ok(note)
}

impl Note {
    /// Posts the note as the actor's comment. Returns false if its id was used before.
    pub(super) fn create(
        self,
        tx: &mut Transaction<'_, impl View>,
        parent: Post,
    ) -> Result<bool, Error> {
        if tx.db.has(&id_key(&self.id))? {
            return Ok(false);
        }
        let note = self.prepare(tx, parent.video)?;
        let video = parent.video;
        let text = self.text;
        let reply = match parent.comment {
            Some(reply_to) => AddReply {
                video,
                reply_to,
                text,
            }
            .apply(tx)?,
            None => AddComment { video, text }.apply(tx)?,
        };
        let (Reply::Commented { comment } | Reply::Replied { comment, .. }) = &reply else {
            return Err(Fault(format!("a note became {reply:?}")).into());
        };
        tx.db.put(&id_key(&note.id), &comment.id);
        store(tx, comment.id, &note);
        Ok(true)
    }

    /// Edits the actor's comment. Returns false if it is missing, has this text, or is a later version.
    pub(super) fn update(self, tx: &mut Transaction<'_, impl View>) -> Result<bool, Error> {
        let Some((comment, RemoteNote { video, updated, .. })) = find(&tx.db, &self.id)? else {
            return Ok(false);
        };
        let is_older = self.updated.is_some() && self.updated < updated;
        if is_older || comment::referenced(&tx.db, video, comment)?.text == self.text {
            return Ok(false);
        }
        let mut note = self.prepare(tx, video)?;
        let text = self.text;
        note.updated = note.updated.or(updated);
        EditComment {
            video,
            comment,
            text,
        }
        .apply(tx)?;
        remove(tx, comment)?;
        store(tx, comment, &note);
        Ok(true)
    }

    /// Returns the record of this version, and passes its mentions to the rules of comments.
    fn prepare(
        &self,
        tx: &mut Transaction<'_, impl View>,
        video: VideoId,
    ) -> Result<RemoteNote, Error> {
        let mut mentions = Vec::new();
        for &user in self.mentions.iter().take(MENTIONS_MAX) {
            if !mentions.contains(&user) && member::is_federated(&tx.db, user)? {
                mentions.push(user);
            }
        }
        // Other servers tag the video's author in every reply. That user is told about a comment instead.
        let host = video::record(&tx.db, video)?.map(|it| it.author);
        tx.tagged = Vec::from_iter(mentions.iter().copied().filter(|it| Some(*it) != host));
        let age_ms = self.updated.map_or(0, |it| tx.stamp.0.saturating_sub(it.0));
        Ok(RemoteNote {
            video,
            author: tx.actor()?,
            id: self.id.clone(),
            url: self.url.clone(),
            mentions,
            updated: self.updated,
            checked: due_in(tx, FIRST_CHECK_MS.saturating_sub(age_ms))?,
        })
    }
}

impl CheckNotes {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        for comment in self.kept.into_iter().take(CHECKED_MAX) {
            if let Some(note) = remove(tx, comment)? {
                let created = comment::referenced(&tx.db, note.video, comment)?.created;
                let delay_ms = tx.stamp.0.saturating_sub(created.0).saturating_mul(BACKOFF);
                let checked = due_in(tx, delay_ms.max(FIRST_CHECK_MS))?;
                store(tx, comment, &RemoteNote { checked, ..note });
            }
        }
        for comment in self.gone.into_iter().take(CHECKED_MAX) {
            // Each deleted reply is an event. Notes beyond the work of one full thread stay due.
            if (tx.events.len() as u64) < comment::REPLIES_MAX
                && let Some(note) = get(&tx.db, comment)?
            {
                comment::delete(tx, note.video, comment)?;
            }
        }
        Ok(Reply::Done)
    }
}

fn interval_ms(view: &impl View) -> Result<u64, Fault> {
    Ok(erasure::deadline_ms(view)? / CHECKS_PER_DEADLINE)
}

/// Returns the [`RemoteNote::checked`] that makes a note due after `delay_ms`, or the regular interval if that is less.
fn due_in(tx: &Transaction<'_, impl View>, delay_ms: u64) -> Result<Timestamp, Fault> {
    if !tx.has_v0_13() {
        return Ok(tx.request_time);
    }
    let advance_ms = interval_ms(&tx.db)?.saturating_sub(delay_ms);
    Ok(Timestamp(tx.request_time.0.saturating_sub(advance_ms)))
}

fn store(tx: &mut Transaction<'_, impl View>, comment: CommentId, note: &RemoteNote) {
    let checked = note.checked;
    tx.db.put(&key::NoteOf { comment }, note);
    tx.db.put(&key::NoteAge { checked, comment }, &());
}
