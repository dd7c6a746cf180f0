//! The values of the key table: one version byte, then postcard.
//!
//! A record whose format changes gets the next version and a [`Record::migrate`] that still reads
//! the older ones. So no upgrade has to rewrite the store. `tests/suite/formats.rs` freezes the
//! bytes.
mod message;
mod totals;
mod video;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

pub use self::message::{Conversation, Message};
pub use self::totals::Totals;
pub use self::video::{Video, VideoCounts};
use crate::account::Recovery;
use crate::account::alert::Mail;
use crate::account::api_token::Scopes;
use crate::account::methods::LoginMethods;
use crate::account::profile::AvatarId;
use crate::account::quota::DailyUse;
use crate::account::registration::Invitation;
use crate::account::registration::UsedInvitation;
use crate::cluster::backup::{BackupStatus, ReportTime};
use crate::cluster::bucket::Bucket;
use crate::cluster::timeline::Timeline;
use crate::cluster::traffic::Traffic;
use crate::cluster::{Identity, Node, Renewal};
use crate::engine::command::Reply;
use crate::engine::idempotency::KeyedReply;
use crate::error::Fault;
use crate::federation::{
    change, delivery, note, post,
    receive::{edge, ended, recheck},
    review, site,
};
use crate::id::{CommentId, UserId, VideoId};
use crate::moderation::Progress;
use crate::moderation::action::{Action, Appeal};
use crate::moderation::bar::Bar;
use crate::moderation::case::{CaseSummary, Evidence};
use crate::moderation::outbox::{QueuedEvent, Webhook};
use crate::moderation::report::{Case, Report};
use crate::moderation::reversal::Prior;
use crate::privacy::block::Barrier;
use crate::privacy::erasure::ErasureProgress;
use crate::privacy::journal::JournalEntry;
use crate::privacy::visibility::{Standing, VideoRef};
use crate::social::conversation::Folder;
use crate::social::push::{PushBounds, PushEntry, Subscriptions};
use crate::social::saved::Saved;
use crate::time::Timestamp;
use crate::video::BlobRef;
use crate::video::job::{Job, Transcoders};
use crate::video::replaced::Holds;
use crate::video::statistics::{PlayList, Statistics};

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
        let (version, body) = split_version(bytes)?;
        if version != Self::VERSION {
            return Self::migrate(version, body);
        }
        read_body(body)
    }
}

pub(crate) fn split_version(bytes: &[u8]) -> Result<(u8, &[u8]), Fault> {
    let (version, body) = bytes
        .split_first()
        .ok_or_else(|| Fault("a record is empty: it has no version byte".to_owned()))?;
    Ok((*version, body))
}

pub(crate) fn encode_as(version: u8, record: &impl Serialize) -> Vec<u8> {
    // Small records, such as counters, then need only one allocation.
    let mut bytes = Vec::with_capacity(64);
    bytes.push(version);
    postcard::to_extend(record, &mut bytes)
        .expect("our records are plain data, which postcard always encodes");
    bytes
}

pub(crate) fn unknown_version(found: u8, known: u8) -> Fault {
    Fault(format!(
        "a record has version {found}, but this build supports at most {known}: was it downgraded?"
    ))
}

/// Reads a postcard body and checks that no bytes are left.
///
/// # Errors
/// [`Fault`] when the body is truncated, too long or malformed.
pub fn read_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, Fault> {
    match postcard::take_from_bytes(body) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(Fault(format!("a record has {} trailing bytes", rest.len()))),
        Err(error) => Err(Fault(format!("a record is corrupt: {error:?}"))),
    }
}

/// Declares which types are records.
macro_rules! records {
    ($($type:ty),* $(,)?) => { $( impl Record for $type {} )* };
}

records! {
    (), u64, UserId, VideoId, Timestamp, Reply, Identity, Node,
    Account, Bucket, Conversation, Expiring, JoinToken, KeyedReply, Renewal, Setting,
    BackupStatus, ReportTime, Timeline, Traffic, UserCounts,
    AvatarId, BlobRef, Recovery, SessionOrigin, Unread, Holds, Job, Transcoders,
    Barrier, LoginMethods, crate::account::regain::Regained,

    // Membership through an OpenID provider.
    crate::account::provider::Admission, crate::account::ticket::Ticket,

    // Federation.
    change::Bounds, change::Change, delivery::Host, delivery::Progress, post::Publication,
    review::Review, site::Site, edge::Edge, edge::Receipt, ended::EndedIds, recheck::Recheck, note::RemoteNote,

    // Automatic HTTPS.
    crate::cluster::acme::AcmeState,

    // Key rotation.
    crate::cluster::secrets::Rotation, Vec<crate::cluster::secrets::NodeKey>, crate::account::CodeHash,

    // The admin area.
    Vec<u8>, crate::moderation::admin::Warnings,

    // Views and feeds.
    crate::video::viewing::Batch, crate::video::viewing::Progress, Vec<String>, PlayList, Statistics,
    crate::video::recall::Outcomes, crate::video::recall::Seen,

    // Bookmarks, reposts, pinned comments and message requests.
    Saved, VideoRef, CommentId, Folder,

    // Groups, and muted and cleared conversations.
    crate::social::group::Group, Vec<UserId>,
    crate::moderation::group::GroupMessage,

    // Web Push.
    PushBounds, PushEntry, Subscriptions,

    // Deletion.
    crate::privacy::purge::Pending,

    // Notifications.
    crate::social::notification::Summary,
    Vec<crate::social::post_alert::announcement::Announcement>,
    // Descriptions and captions.
    crate::video::details::Cues,

    // Pinned videos.
    Vec<VideoId>,

    // Popular videos.
    Option<crate::video::media::Rendition>,

    // Resumable uploads.
    crate::video::upload::Upload,

    // Legal holds.
    crate::privacy::hold::Kept, crate::video::replaced::ReplacedFile,

    // Erasure.
    ErasureProgress, JournalEntry,

    // Moderation.
    Action, Appeal, Case, Progress, Report, String, CaseSummary, Evidence, Prior, Mail, Bar,

    // Registration, quotas and webhooks.
    UsedInvitation, Webhook, QueuedEvent,
}

/// Declares a record whose later versions appended fields; `;` separates the versions. Each new field must be of a
/// type whose default is one zero byte in postcard. The oldest version that has all other values is written, so the
/// stored bytes change only once a command of the new feature level sets a field.
macro_rules! extended_record {
    ($type:ty: $($($field:ident),+);+) => {
        impl Record for $type {
            const VERSION: u8 = 1 $(+ { let _ = stringify!($($field)+); 1 })+;

            fn encode(&self) -> Vec<u8> {
                let added: &[&[bool]] = &[$(&[$(is_default(&self.$field)),+]),+];
                let mut bytes = encode_as(Self::VERSION, self);
                for fields in added.iter().rev().take_while(|it| !it.contains(&false)) {
                    bytes[0] -= 1;
                    bytes.truncate(bytes.len() - fields.len());
                }
                bytes
            }

            fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
                if !(1..Self::VERSION).contains(&version) {
                    return Err(unknown_version(version, Self::VERSION));
                }
                let added = [$([$(stringify!($field)),+].len()),+];
                let missing: usize = added[usize::from(version) - 1..].iter().sum();
                // Old versions stay common, so short records are converted without an allocation.
                let mut padded = SmallVec::<u8, 256>::from(body);
                padded.resize(body.len() + missing, 0);
                read_body(&padded)
            }
        }
    };
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

extended_record!(Invitation: creator; follows);
extended_record!(crate::social::participation::Participation: added_by);
extended_record!(crate::social::notification::Notification: earlier);
extended_record!(Token: scopes);
extended_record!(DailyUse: new_account_actions; imports);
extended_record!(Message: video; kind, reply_to, reactions);
extended_record!(Comment: reply_to, reply_count; like_count, edited);
extended_record!(SettingChange: author, reason);
extended_record!(VideoCounts: view_count; guest_play_count; remix_count);
extended_record!(crate::video::details::Details: allows_downloads, allows_remixes);
extended_record!(crate::video::viewing::Preferences: cleared);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    pub registered: Timestamp,
    /// Empty if unset. This field and the following ones came with version 2.
    pub display_name: String,
    pub bio: String,
    /// The [`AvatarId::tag`] of the uploaded avatar.
    pub avatar: Option<u64>,
    /// This field came with version 3.
    pub standing: Standing,
}

/// The oldest version that has all fields with other values than their defaults is written.
impl Record for User {
    const VERSION: u8 = 3;

    fn encode(&self) -> Vec<u8> {
        let first = (&self.name, self.registered);
        let second = (&self.display_name, &self.bio, self.avatar);
        if !is_default(&self.standing) {
            encode_as(Self::VERSION, self)
        } else if second != (&String::new(), &String::new(), None) {
            encode_as(2, &(first, second))
        } else {
            encode_as(1, &first)
        }
    }

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        let ((name, registered), (display_name, bio, avatar)) = match version {
            1 => (read_body(body)?, Default::default()),
            2 => read_body(body)?,
            _ => return Err(unknown_version(version, Self::VERSION)),
        };
        Ok(Self {
            display_name,
            bio,
            avatar,
            ..Self::new(name, registered)
        })
    }
}

impl User {
    /// Returns the record of a user with an empty profile.
    #[must_use]
    pub fn new(name: String, registered: Timestamp) -> Self {
        Self {
            name,
            registered,
            display_name: String::new(),
            bio: String::new(),
            avatar: None,
            standing: Standing::default(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionOrigin {
    pub created: Timestamp,
    /// The client's `User-Agent` header, truncated by the entry node; may be empty. For an API token, its name.
    pub user_agent: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unread {
    /// Messages with a smaller number are read.
    pub first: u64,
    /// The number of messages from the peer that are not deleted, from `first` on. Never zero.
    pub count: u64,
}

/// Each is the size of a set that is stored as well.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserCounts {
    pub follow_count: u64,
    pub follower_count: u64,
    /// Likes that this user's videos received.
    pub total_favorited: u64,
    /// Videos that are live and public.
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
    /// This field came with version 2.
    pub scopes: Scopes,
}

/// Which kind of token expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiring {
    Session,
    Joining,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comment {
    pub author: UserId,
    pub text: String,
    pub created: Timestamp,
    /// The top-level comment, if this is a reply. This field and the next one came with version 2.
    pub reply_to: Option<CommentId>,
    pub reply_count: u64,
    /// This field and the next one came with version 3.
    pub like_count: u64,
    /// The time of the last edit.
    pub edited: Option<Timestamp>,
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
    /// Empty: the setting was reset to its default.
    pub new: String,
    pub changed: Timestamp,
    /// The operator. This field and the next one came with version 2.
    pub author: String,
    pub reason: String,
}
