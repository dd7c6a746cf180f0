//! Moderation: [reports](report), [actions and appeals](action), [roles](role), and review before publishing.
//!
//! Reports, cases and actions share one sequence of ids. An id is the log time of its creation, or the previous
//! id plus one, so ids are ordered and a restored cluster does not reuse them.
//!
//! The order of all variants in these modules is a stored format: append only.
pub mod action;
pub mod admin;
pub mod bar;
pub mod case;
pub(crate) mod case_index;
pub mod copies;
mod decide;
mod deleted;
mod enforce;
pub mod group;
pub mod outbox;
pub mod outcome;
pub mod queue;
pub mod report;
pub(crate) mod restored;
pub mod reversal;
pub mod role;
pub mod spam;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub use self::action::FileAppeal;
pub use self::decide::Decide;
pub(crate) use self::enforce::release_hold;
use self::outbox::Hook;
use self::queue::Queue;
pub use self::report::FileReport;
pub use self::role::IssueServiceToken;
use crate::cluster::setting::{self, SettingKind, SettingSpec};
use crate::engine::event::Event;
use crate::engine::key::{self, Key, KeyPart, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{CommentId, MessageId, UserId, VideoId};
use crate::legacy;
use crate::privacy::erasure;
use crate::privacy::visibility::{self, Audience, Role, Standing, UserState, VideoState};
use crate::time::Timestamp;
use crate::video;
use crate::video::BlobRef;

/// The maximum number of cases whose copied text one sweep visits.
const SWEPT_CASES_MAX: usize = 1000;
/// The number of latest videos that are checked again when their account becomes public.
const REVEALED_MAX: usize = 1000;
/// Scanning this many bars costs less than looking up those of one file.
const BARS_PER_LOOKUP: usize = 8;
/// An account is new unless one of this many of its latest videos is live.
const RECENT_VIDEOS: usize = 20;

pub(crate) const REVIEW: SettingSpec = SettingSpec {
    name: "review",
    kind: SettingKind::Word(&["off", "new_accounts", "all"]),
    unit: "",
    default: Some("off"),
    purpose: "Whose videos a moderator must approve before others see them. An account is new until it has a live video.",
};

/// The SHA-256 of a file.
pub type FileHash = [u8; 32];

crate::named! {
    /// What a report or an action names.
    #[derive(Serialize, Deserialize)]
    pub enum Subject {
        User(UserId = UserId(0)) = "user",
        Video(VideoId = VideoId(0)) = "video",
        Comment(VideoId = VideoId(0), CommentId = CommentId(0)) = "comment",
        /// A message and its sender.
        Message(UserId = UserId(0), MessageId = MessageId(0)) = "message",
    }
}

/// A subject and the user who is responsible for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub user: UserId,
    pub subject: Subject,
}

/// Positions in the sequence of ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The latest id that was assigned.
    pub last: u64,
    /// Cases up to this id have no copied text, unless their user is under legal hold.
    pub expired: u64,
}

impl Subject {
    /// Returns the ids that the subject contains, other than its user's.
    #[must_use]
    pub fn ids(self) -> (Option<VideoId>, Option<CommentId>, Option<MessageId>) {
        match self {
            Self::User(_) => (None, None, None),
            Self::Video(video) => (Some(video), None, None),
            Self::Comment(video, comment) => (Some(video), Some(comment), None),
            Self::Message(_, message) => (None, None, Some(message)),
        }
    }

    pub(crate) fn open_case(self) -> key::OpenCase {
        let (object, kind) = match self {
            Self::User(user) => (user.0, 0),
            Self::Video(video) => (video.0, 1),
            Self::Comment(_, comment) => (comment.0, 2),
            Self::Message(_, message) => (message.0, 3),
        };
        key::OpenCase { object, kind }
    }

    pub(crate) fn in_force(self) -> key::InForce {
        let key::OpenCase { object, kind } = self.open_case();
        key::InForce { object, kind }
    }
}

/// Applies the rules that hold for every command: a site keeps an admin, and a video is checked whenever it becomes
/// visible.
pub(crate) fn follow_events(tx: &mut Transaction<'_, impl View>) -> Result<(), Error> {
    let is_admin = |it: Standing| it.role == Role::Admin && it.state == UserState::Active;
    let is_public = |it: Standing| !it.privacy.is_private && it.state == UserState::Active;
    for index in 0..tx.events.len() {
        match tx.events[index] {
            Event::VideoPublished { video, .. } => copies::compare(tx, video)?,
            Event::Decided { target, .. } => {
                crate::account::former_identity::release_if_due(tx, target.user)?;
            }
            Event::VideoAccessChanged { video, old, .. } if old.audience == Audience::Private => {
                copies::compare(tx, video)?;
            }
            _ => {}
        }
        match tx.events[index] {
            Event::StandingChanged { user, old, new }
                if is_admin(old)
                    && !is_admin(new)
                    && !tx.db.has(&key::ServiceAccount { user })?
                    && role::holders(&tx.db, Role::Admin)?.is_empty() =>
            {
                return Err(Rejection::LastAdmin.into());
            }
            Event::StandingChanged { user, old, new } if is_public(new) && !is_public(old) => {
                reveal_all(tx, user)?;
            }
            // The outbox reports the other changes of audience.
            Event::VideoAccessChanged { video, old, new }
                if old.audience != new.audience
                    && new.audience != Audience::Private
                    && new.state == VideoState::Held =>
            {
                outbox::push(tx, Hook::Moderation, outbox::Subject::VideoUpdated(video))?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Reveals the latest videos of an account that has become public.
fn reveal_all(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Error> {
    let videos = first(tx.db.list::<key::PublishedBy>(user, None), REVEALED_MAX)?;
    let bars_max = videos.len() * BARS_PER_LOOKUP;
    let bars = first(tx.db.list::<key::BarredFile>((), None), bars_max)?;
    let barred = (tx.has_v0_11() && bars.len() < bars_max)
        .then(|| BTreeSet::from_iter(bars.iter().map(|it| it.0.sha256)));
    if barred.as_ref().is_some_and(BTreeSet::is_empty)
        && outbox::webhook(&tx.db, Hook::Moderation)?.target.is_none()
    {
        return Ok(());
    }
    videos
        .iter()
        .try_for_each(|(key, ())| reveal(tx, key.video.0, barred.as_ref()))
}

/// Informs the classifier about a video whose account has become public, and holds it if its file is barred. `barred`
/// has all barred files, if they are known.
fn reveal(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    barred: Option<&BTreeSet<FileHash>>,
) -> Result<(), Error> {
    let record = named(&tx.db, &key::VideoById { video })?;
    if !record.access.is_published() {
        return Ok(());
    }
    match tx.has_v0_11() {
        true if barred.is_some_and(|it| !it.contains(&record.video.sha256)) => {}
        true => bar::check(tx, video)?,
        false => legacy::bars::hold_if_barred(tx, video, record)?,
    }
    let subject = outbox::Subject::VideoUpdated(video);
    Ok(outbox::push(tx, Hook::Moderation, subject)?)
}

/// Holds a remix that is available again if its file is barred, and queues its comparison with the fingerprints.
pub(crate) fn check_returned(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
) -> Result<(), Error> {
    bar::check(tx, video)?;
    Ok(copies::compare(tx, video)?)
}

/// Checks an upload of `author`, and returns the state in which it starts.
pub(crate) fn admit(
    tx: &Transaction<'_, impl View>,
    author: UserId,
    file: &BlobRef,
) -> Result<VideoState, Error> {
    if !first(bar::on_file(&tx.db, file.sha256), 1)?.is_empty() {
        return Err(Rejection::FileBarred.into());
    }
    Ok(match is_reviewed(tx, author)? {
        true => VideoState::Held,
        false => VideoState::Live,
    })
}

/// Holds a live video whose title, description or captions have changed, if its author's uploads are reviewed.
pub(crate) fn review_again(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &mut record::Video,
) -> Result<(), Fault> {
    let mut access = record.access;
    if access.state == VideoState::Live && is_reviewed(tx, record.author)? {
        access.state = VideoState::Held;
        video::set_access(tx, video, record, access)?;
    }
    Ok(())
}

fn is_reviewed(tx: &Transaction<'_, impl View>, author: UserId) -> Result<bool, Fault> {
    if tx.is_import() || !tx.has(level::COMMUNITY) {
        return Ok(false);
    }
    let is_selected = match setting::applied::<String>(&tx.db, &REVIEW)?.as_str() {
        "all" => true,
        "new_accounts" => !has_live_video(&tx.db, author)?,
        _ => false,
    };
    Ok(is_selected && visibility::standing(&tx.db, author)?.role == Role::User)
}

/// An undecided video does not count, because no moderator could watch it.
fn has_live_video(view: &impl View, author: UserId) -> Result<bool, Fault> {
    let videos = view.list::<key::PublishedBy>(author, None);
    for entry in videos.take(RECENT_VIDEOS) {
        let video = entry?.0.video.0;
        let record = named(view, &key::VideoById { video })?;
        if record.access.state == VideoState::Live && !record.is_undecided() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Updates the review queue and the barred files after the state or the files of a video changed. Deleting a
/// video does not lift its bar.
pub(crate) fn track(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &record::Video,
) -> Result<(), Fault> {
    let state = record.access.state;
    set(tx, &Queue::Review.key(video.0), state == VideoState::Held)?;
    match tx.has_v0_11() {
        true => bar::track(tx, video, record),
        false => legacy::bars::track(tx, video, record),
    }
}

/// Ends the suspensions that are due, and removes copied texts that are older than the erasure deadline.
pub(crate) fn sweep(tx: &mut Transaction<'_, impl View>) -> Result<(), Error> {
    let Some(mut progress) = tx.db.read(&key::Moderated {})? else {
        return Ok(());
    };
    let due = tx.now.0.saturating_sub(erasure::deadline_ms(&tx.db)?);
    let after = key::CaseById {
        case: progress.expired,
    };
    let cases = tx.db.list((), Some(&after));
    let cases = cases.take_while(|entry| entry.as_ref().map_or(true, |(key, _)| key.case <= due));
    for (key::CaseById { case }, record) in first(cases, SWEPT_CASES_MAX)? {
        let user = record.target.user;
        if !tx.db.has(&key::LegalHold { user })? {
            tx.db.delete(&key::CopiedText { user, case });
        }
        progress.expired = case;
        tx.db.put(&key::Moderated {}, &progress);
    }
    case::sweep(tx, Timestamp(due))?;
    enforce::end_due_suspensions(tx)
}

/// Removes the text and the reporter from a report of a deleted user.
pub(crate) fn forget_report(
    tx: &mut Transaction<'_, impl View>,
    key: &key::ReportBy,
    report: u64,
) -> Result<(), Fault> {
    tx.db.delete(key);
    let key = key::ReportById { report };
    let mut report = named(&tx.db, &key)?;
    report.reporter = None;
    report.text = String::new();
    tx.db.put(&key, &report);
    Ok(())
}

/// Removes a notice of a deleted user, and its appeal. The audit log stays.
pub(crate) fn forget_notice(
    tx: &mut Transaction<'_, impl View>,
    key: &key::Notice,
) -> Result<(), Fault> {
    let action = key.action.0;
    tx.db.delete(key);
    tx.db.delete(&key::AppealOf { action });
    set(tx, &Queue::renewable_key(action), false)?;
    set(tx, &Queue::Appeals.key(action), false)
}

fn next_id(tx: &mut Transaction<'_, impl View>) -> Result<u64, Fault> {
    let mut progress = tx.db.read(&key::Moderated {})?.unwrap_or_default();
    progress.last = tx.now.0.max(progress.last + 1);
    tx.db.put(&key::Moderated {}, &progress);
    Ok(progress.last)
}

/// Reads a record that another one refers to.
pub(crate) fn named<K: Key>(view: &impl View, key: &K) -> Result<K::Value, Fault> {
    view.read(key)?.ok_or_else(|| {
        let key = key::describe(&key.encode());
        Fault(format!("{key} is referenced but not stored"))
    })
}

/// Returns the first possible key after the id `after`, in a list of `owner` that has the latest id first.
fn below<K: Key>(owner: impl KeyPart, after: Option<u64>) -> Vec<u8> {
    after.map_or_else(Vec::new, |id| {
        K::prefix((owner, Newest(id.saturating_sub(1))))
    })
}

pub(crate) fn first<T>(
    items: impl Iterator<Item = Result<T, Fault>>,
    limit: usize,
) -> Result<Vec<T>, Fault> {
    items.take(limit).collect()
}

/// Adds a key to a set, or removes it. Writes nothing if nothing changes.
pub(crate) fn set(
    tx: &mut Transaction<'_, impl View>,
    key: &impl Key<Value = ()>,
    is_member: bool,
) -> Result<(), Fault> {
    match (tx.db.has(key)?, is_member) {
        (false, true) => tx.db.put(key, &()),
        (true, false) => tx.db.delete(key),
        _ => {}
    }
    Ok(())
}
