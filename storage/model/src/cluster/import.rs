//! Imports records from another system, preserving their order and timestamps.
//!
//! `yin import` sends them in batches, oldest first. Each object gets a new id, because old ids may
//! be too large for clients. The state maps old ids to new ones, so later records can refer to an
//! object by its old id, and a repeated import skips existing records:
//!
//! ```text
//! user 77, "ann"            Taken: 77 is user 1536 from now on
//! user 77 likes video 99    Rejected(VideoNotFound): no video was imported as 99
//! user 77, "ann"            Known
//! ```
//!
//! The rules for ordinary writes apply. Only the actor and the timestamp come from the record.
use serde::{Deserialize, Serialize};

use crate::account::user;
use crate::engine::command::Reply;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::engine::{key, level};
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::social::comment::AddComment;
use crate::social::favorite::{self, Like};
use crate::social::message::SendMessage;
use crate::social::relation::{self, Follow};
use crate::time::Timestamp;
use crate::video::media::Properties;
use crate::video::{BlobRef, Publish};

/// A time that is off by less than this counts as kept, in milliseconds. Times of videos and of a
/// conversation's messages must differ, so some move by a few milliseconds.
const LATE_MS: u64 = 1_000;

/// Imports records in order. Each has its own result, and a rejected record does not stop the rest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    pub records: Vec<OldRecord>,
}

/// A record of the other system. All ids in it are those of that system. Texts are already checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OldRecord {
    User(OldUser),
    Video(OldVideo),
    Comment(OldComment),
    Message(OldMessage),
    Like {
        user: u64,
        video: u64,
    },
    Follow {
        follower: u64,
        followee: u64,
    },
    /// A video whose file is clean and has these properties, so that one with hidden parts is never public. It needs
    /// feature level 14.
    ExaminedVideo(OldVideo, Properties),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldUser {
    pub old: u64,
    pub name: String,
    /// The password hash, derived from the old one by the entry node.
    pub password_hash: String,
    pub registered: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldVideo {
    pub old: u64,
    pub author: u64,
    pub title: String,
    pub video: BlobRef,
    pub cover: BlobRef,
    pub published: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldComment {
    pub old: u64,
    pub video: u64,
    pub author: u64,
    pub text: String,
    pub created: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldMessage {
    pub old: u64,
    pub from: u64,
    pub to: u64,
    pub text: String,
    pub created: Timestamp,
}

/// The result of importing one record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImportResult {
    Taken,
    /// Imported with a later timestamp, because newer videos, or newer messages in the same
    /// conversation, already exist.
    Late,
    /// It already exists, or its user has since removed it.
    Known,
    Rejected(Rejection),
}

/// The nouns whose old ids are remembered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OldNoun {
    User,
    Video,
    Comment,
    Message,
}

/// Returns for each of the ids `old` whether such an object was imported.
pub fn known(view: &impl View, noun: OldNoun, old: &[u64]) -> Result<Vec<bool>, Fault> {
    let keys = old.iter().map(|&old| noun.key(old));
    let found = view.read_many(keys)?;
    Ok(found.iter().map(Option::is_some).collect())
}

/// Returns the newest video that was imported.
pub(crate) fn last_video(view: &impl View) -> Result<Option<VideoId>, Fault> {
    let mut imported = view.list::<key::Imported>(OldNoun::Video.number(), None);
    imported.try_fold(None, |last, entry| Ok(last.max(Some(VideoId(entry?.1)))))
}

impl OldNoun {
    /// The number in the key. It must never change.
    pub(crate) const fn number(self) -> u64 {
        match self {
            Self::User => 1,
            Self::Video => 2,
            Self::Comment => 3,
            Self::Message => 4,
        }
    }

    fn key(self, old: u64) -> key::Imported {
        let noun = self.number();
        key::Imported { noun, old }
    }
}

impl Import {
    /// Returns the feature level that its records need.
    pub(crate) fn level(&self) -> u32 {
        let is_examined = |it: &OldRecord| matches!(it, OldRecord::ExaminedVideo(..));
        match self.records.iter().any(is_examined) {
            true => level::V0_13,
            false => level::UNSET,
        }
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let stamp = tx.stamp;
        let mut results = Vec::with_capacity(self.records.len());
        for record in self.records {
            // Every rule makes all checks before its first write, so a rejection leaves no changes.
            let result = match take(tx, record, stamp) {
                Ok(result) => result,
                Err(Error::Rejected(reason)) => ImportResult::Rejected(reason),
                Err(Error::Fault(fault)) => return Err(fault.into()),
            };
            results.push(result);
        }
        tx.stamp = stamp;
        Ok(Reply::Imported { results })
    }
}

/// Imports one record. Timestamps are capped at `stamp`.
fn take(
    tx: &mut Transaction<'_, impl View>,
    record: OldRecord,
    stamp: Timestamp,
) -> Result<ImportResult, Error> {
    match record {
        OldRecord::User(it) => add_user(tx, it, stamp),
        OldRecord::Video(it) => add_video(tx, it, None, stamp),
        OldRecord::ExaminedVideo(it, properties) => add_video(tx, it, Some(properties), stamp),
        OldRecord::Comment(it) => {
            let key = OldNoun::Comment.key(it.old);
            let video = video_of(tx, it.video)?;
            let text = it.text;
            let comment = AddComment { video, text };
            create(tx, &key, it.author, it.created.min(stamp), |tx| {
                comment.apply(tx)
            })
        }
        OldRecord::Message(it) => {
            let key = OldNoun::Message.key(it.old);
            let to = user_of(tx, it.to)?;
            let text = it.text;
            let message = SendMessage::text(to, text);
            create(tx, &key, it.from, it.created.min(stamp), |tx| {
                message.apply(tx)
            })
        }
        OldRecord::Like { user, video } => {
            let user = user_of(tx, user)?;
            let video = video_of(tx, video)?;
            if favorite::place(&tx.db, user, video)?.is_some() {
                return Ok(ImportResult::Known);
            }
            tx.act_as(user, stamp);
            Like { video }.apply(tx)?;
            Ok(ImportResult::Taken)
        }
        OldRecord::Follow { follower, followee } => {
            let follower = user_of(tx, follower)?;
            let followee = user_of(tx, followee)?;
            if relation::place(&tx.db, follower, followee)?.is_some() {
                return Ok(ImportResult::Known);
            }
            tx.act_as(follower, stamp);
            Follow { user: followee }.apply(tx)?;
            Ok(ImportResult::Taken)
        }
    }
}

fn add_user(
    tx: &mut Transaction<'_, impl View>,
    user: OldUser,
    stamp: Timestamp,
) -> Result<ImportResult, Error> {
    let key = OldNoun::User.key(user.old);
    if tx.db.has(&key)? {
        return Ok(ImportResult::Known);
    }
    let registered = user.registered.min(stamp);
    let new = user::create(tx, user.name, user.password_hash, registered)?;
    tx.db.put(&key, &new.0);
    Ok(ImportResult::Taken)
}

/// A video without `properties` is cleaned and examined later.
fn add_video(
    tx: &mut Transaction<'_, impl View>,
    old: OldVideo,
    properties: Option<Properties>,
    stamp: Timestamp,
) -> Result<ImportResult, Error> {
    let key = OldNoun::Video.key(old.old);
    let mut publish = Publish {
        title: old.title,
        video: old.video,
        cover: old.cover,
        ..Publish::default()
    };
    create(tx, &key, old.author, old.published.min(stamp), |tx| {
        if let Some(properties) = properties {
            publish.properties = properties;
            return publish.apply(tx);
        }
        let (video, published) = publish.insert(tx, None)?;
        Ok(Reply::Published { video, published })
    })
}

/// Creates an object as if the user with the old id `by` did so at `time`, unless `key` exists.
fn create<V: View>(
    tx: &mut Transaction<'_, V>,
    key: &key::Imported,
    by: u64,
    time: Timestamp,
    rule: impl FnOnce(&mut Transaction<'_, V>) -> RuleResult,
) -> Result<ImportResult, Error> {
    if tx.db.has(key)? {
        return Ok(ImportResult::Known);
    }
    let user = user_of(tx, by)?;
    tx.act_as(user, time);
    let (id, created) = match rule(tx)? {
        Reply::Published { video, published } => (video.0, published),
        Reply::Commented { comment } => (comment.id.0, comment.created),
        Reply::Sent { message, created } => (message.0, created),
        other => return Err(Fault(format!("an imported object became {other:?}")).into()),
    };
    tx.db.put(key, &id);
    if created.0 >= time.0.saturating_add(LATE_MS) {
        return Ok(ImportResult::Late);
    }
    Ok(ImportResult::Taken)
}

fn user_of(tx: &Transaction<'_, impl View>, old: u64) -> Result<UserId, Error> {
    let user = tx.db.read(&OldNoun::User.key(old))?;
    Ok(UserId(user.ok_or(Rejection::UserNotFound)?))
}

fn video_of(tx: &Transaction<'_, impl View>, old: u64) -> Result<VideoId, Error> {
    let video = tx.db.read(&OldNoun::Video.key(old))?;
    Ok(VideoId(video.ok_or(Rejection::VideoNotFound)?))
}
