//! The values of the key table: one version byte, then postcard.
//!
//! A record that changes its form gets the next version and a [`Record::migrate`] that still reads
//! the older ones. So no upgrade has to rewrite the store. `tests/suite/formats.rs` freezes the
//! bytes.
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::backup::BackupStatus;
use crate::bucket::Bucket;
use crate::cluster::{Identity, Node, Renewal};
use crate::command::Reply;
use crate::error::Fault;
use crate::id::{MessageId, UserId, VideoId};
use crate::idempotency::KeyedReply;
use crate::time::Timestamp;
use crate::timeline::Timeline;
use crate::traffic::Traffic;
use crate::video::BlobRef;

/// A value as it is stored.
pub trait Record: Serialize + DeserializeOwned {
    /// The version that this build writes.
    const VERSION: u8 = 1;

    /// Reads a record of an older version. By default there is none.
    ///
    /// # Errors
    /// [`Fault`] if this build does not know the version, for example after a downgrade.
    fn migrate(version: u8, _body: &[u8]) -> Result<Self, Fault> {
        Err(unknown_version(version, Self::VERSION))
    }

    /// Returns the stored form.
    fn encode(&self) -> Vec<u8> {
        encode_as(Self::VERSION, self)
    }

    /// Reads the stored form of any version.
    ///
    /// # Errors
    /// [`Fault`] when the bytes are not such a record.
    fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        let (version, body) = bytes
            .split_first()
            .ok_or_else(|| Fault("a record is empty, without even its version".to_owned()))?;
        if *version != Self::VERSION {
            return Self::migrate(*version, body);
        }
        read_body(body)
    }
}

fn encode_as(version: u8, record: &impl Serialize) -> Vec<u8> {
    // Small records, such as counters, then need only one allocation.
    let mut bytes = Vec::with_capacity(64);
    bytes.push(version);
    postcard::to_extend(record, bytes)
        .expect("our records are plain data, which postcard always encodes")
}

fn unknown_version(found: u8, known: u8) -> Fault {
    Fault(format!(
        "a record has version {found}, but this program knows {known} at most: was it downgraded?"
    ))
}

/// Reads a postcard body and checks that no bytes are left.
///
/// # Errors
/// [`Fault`] when the body is cut off, too long or has another form.
pub fn read_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, Fault> {
    match postcard::take_from_bytes(body) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(Fault(format!("a record has {} bytes too many", rest.len()))),
        Err(error) => Err(Fault(format!("a record is damaged: {error}"))),
    }
}

/// Declares which types are records.
macro_rules! records {
    ($($type:ty),* $(,)?) => { $( impl Record for $type {} )* };
}

records! {
    (), u64, UserId, VideoId, Timestamp, Reply, Identity, Node,
    Account, Bucket, Comment, Conversation, Expiring, JoinToken, KeyedReply, Message, Renewal, Setting,
    BackupStatus, Timeline, Token, Traffic, User, UserCounts, Video, VideoCounts,
}

/// What nearly every command changes: one record, so one put.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Log time: the latest stamp of a command that was not rejected.
    pub clock: Timestamp,
    /// How many ids of each noun were assigned.
    pub users: u64,
    pub videos: u64,
    pub comments: u64,
    pub messages: u64,
    pub nodes: u64,
    /// Counts follows and likes, and so orders them in all lists.
    pub sequence: u64,
    /// Counts changes of settings.
    pub revision: u64,
    /// Publish time of the newest video.
    pub newest: Timestamp,
    /// All remembered requests that were issued before this are deleted.
    pub requests_swept: Timestamp,
    /// All tokens that expired before this are deleted.
    pub expiries_swept: Timestamp,
    /// The feature level; see [`crate::level`]. This field and the next two came with version 2.
    pub level: u32,
    /// The stamp of the last command that was not rejected. Unlike `clock` it may run back.
    pub stamped: Timestamp,
    /// The time by which remembered requests expire; see [`crate::time`].
    pub request_time: Timestamp,
}

/// Builds before levels know only version 1, so it is written while the level is 0. It lacks the
/// last three fields. Each of them is one zero byte when its value is zero.
impl Record for Totals {
    const VERSION: u8 = 2;

    fn encode(&self) -> Vec<u8> {
        let is_old = self.level == 0;
        let version = if is_old { 1 } else { Self::VERSION };
        let mut totals = self.clone();
        if is_old {
            (totals.stamped, totals.request_time) = Default::default();
        }
        let mut bytes = encode_as(version, &totals);
        if is_old {
            bytes.truncate(bytes.len() - TOTALS_ADDED);
        }
        bytes
    }

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        if version != 1 {
            return Err(unknown_version(version, Self::VERSION));
        }
        let body = [body, &[0; TOTALS_ADDED]].concat();
        let totals: Self = read_body(&body)?;
        Ok(Self {
            stamped: totals.clock,
            request_time: totals.clock,
            ..totals
        })
    }
}

/// How many fields version 2 of [`Totals`] added at the end.
const TOTALS_ADDED: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    pub registered: Timestamp,
}

/// Each is the size of a set that is stored as well.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserCounts {
    pub follow_count: u64,
    pub follower_count: u64,
    /// Likes that this user's videos received.
    pub total_favorited: u64,
    pub work_count: u64,
    /// Videos that this user likes.
    pub favorite_count: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// PHC string.
    pub password_hash: String,
    /// How many session tokens the user has.
    pub tokens: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    pub user: UserId,
    pub expires: Timestamp,
}

/// Which kind of token expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiring {
    Session,
    Joining,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Video {
    pub author: UserId,
    pub title: String,
    pub video: BlobRef,
    pub cover: BlobRef,
    pub published: Timestamp,
}

/// Each is the size of a set that is stored as well.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VideoCounts {
    pub favorite_count: u64,
    pub comment_count: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comment {
    pub author: UserId,
    pub text: String,
    pub created: Timestamp,
}

/// The summary of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversation {
    /// The number of the last message, and so the count of messages.
    pub messages: u64,
    pub last: MessageId,
    pub last_created: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub id: MessageId,
    pub from: UserId,
    pub text: String,
    pub created: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    pub expires: Timestamp,
    /// How many more nodes may join.
    pub uses: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    pub value: String,
    pub revision: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingChange {
    pub name: String,
    /// `None`: the setting had its default.
    pub old: Option<String>,
    /// Empty: the default holds again.
    pub new: String,
    pub changed: Timestamp,
    /// The operator. This field and the next one came with version 2.
    pub author: String,
    pub reason: String,
}

/// Builds before level 5 know only version 1, so it is written while both new fields are empty. Each of
/// them is one zero byte then.
impl Record for SettingChange {
    const VERSION: u8 = 2;

    fn encode(&self) -> Vec<u8> {
        if !self.author.is_empty() || !self.reason.is_empty() {
            return encode_as(Self::VERSION, self);
        }
        let mut bytes = encode_as(1, self);
        bytes.truncate(bytes.len() - SETTING_CHANGE_ADDED);
        bytes
    }

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        if version != 1 {
            return Err(unknown_version(version, Self::VERSION));
        }
        read_body(&[body, &[0; SETTING_CHANGE_ADDED]].concat())
    }
}

/// How many fields version 2 of [`SettingChange`] added at the end.
const SETTING_CHANGE_ADDED: usize = 2;
