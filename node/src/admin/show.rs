//! The handler for `yin show`: reads a user, a video, a conversation, a legal hold, or raw records by key.
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use model::account::methods::{self, ExternalIdentity};
use model::account::user;
use model::engine::key::{self, Row};
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::video::BlobRef;
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};

use crate::admin::context::{ReadyNode, failure, unavailable};
use crate::admin::hold::{self, HoldPage};

const TIMEOUT: Duration = Duration::from_secs(10);
/// How many messages of a conversation are listed.
const MESSAGES: u64 = 10;
/// Values that are not shown: hashes of passwords and codes, email addresses, and secret keys.
const SECRET: &[&str] = &[
    "AccountOf",
    "ClusterIdentity",
    "RotatedKeys",
    "ExportLink",
    "Invited",
    "MethodsOf",
    "PushOf",
    "RecoveryOf",
    "WebhookOf",
];

/// What to show.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShowRequest {
    pub(crate) subject: ShowSubject,
    pub(crate) is_local: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ShowSubject {
    User(u64),
    UserNamed(String),
    Video(u64),
    Conversation(u64, u64),
    /// `from` is empty, or the `next` of the previous page.
    Hold {
        user: u64,
        from: Vec<u8>,
    },
    HoldNamed(String),
    Records {
        kind: String,
        parts: Vec<String>,
        limit: usize,
    },
}

/// What was found.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShowResponse {
    /// The log index of the state.
    pub(crate) index: u64,
    #[serde(flatten)]
    pub(crate) found: FoundRecord,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FoundRecord {
    User(StoredUser),
    Video(StoredVideo),
    Conversation(ConversationInfo),
    Hold(HoldPage),
    Records(RecordList),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredUser {
    pub(crate) id: u64,
    pub(crate) name: String,
    pub(crate) state: String,
    pub(crate) registered_ms: u64,
    pub(crate) follow_count: u64,
    pub(crate) follower_count: u64,
    /// Likes that the user's videos received.
    pub(crate) total_favorited: u64,
    pub(crate) work_count: u64,
    pub(crate) favorite_count: u64,
    /// Logins that have not expired.
    pub(crate) session_count: u32,
    pub(crate) identity: Option<ExternalIdentity>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredVideo {
    pub(crate) id: u64,
    pub(crate) author: u64,
    pub(crate) title: String,
    pub(crate) state: String,
    pub(crate) published_ms: u64,
    pub(crate) favorite_count: u64,
    pub(crate) comment_count: u64,
    pub(crate) video: BlobInfo,
    pub(crate) cover: BlobInfo,
}

/// A file in the bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BlobInfo {
    pub(crate) key: String,
    pub(crate) bytes: u64,
    pub(crate) content_type: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ConversationInfo {
    pub(crate) users: [u64; 2],
    pub(crate) message_count: u64,
    /// The last ones, without their texts.
    pub(crate) messages: Vec<StoredMessage>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredMessage {
    /// Counted from 1 in each conversation.
    pub(crate) number: u64,
    pub(crate) id: u64,
    pub(crate) from: u64,
    pub(crate) created_ms: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RecordList {
    /// Keys and values as text.
    pub(crate) list: Vec<[String; 2]>,
    pub(crate) has_more: bool,
}

/// The HTTP status and message of a failed lookup.
struct NotShown(StatusCode, String);

impl From<Fault> for NotShown {
    fn from(fault: Fault) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, fault.to_string())
    }
}

pub(crate) async fn show(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<ShowRequest>,
) -> Result<Json<ShowResponse>, Response> {
    let ShowRequest { subject, is_local } = request;
    let reading = if is_local {
        let reading = admin.replica.read(Consistency::Local, TIMEOUT).await;
        reading.map_err(unavailable)?
    } else {
        let reading = admin.replica.read(Consistency::Linearizable, TIMEOUT).await;
        let hint = "use --local to read this node's possibly stale state";
        reading.map_err(|error| unavailable(format!("{error}; {hint}")))?
    };
    let index = reading.position.index;
    let finding = tokio::task::spawn_blocking(move || find(&reading.view, subject));
    match finding.await.map_err(unavailable)? {
        Ok(found) => Ok(Json(ShowResponse { index, found })),
        Err(NotShown(status, reason)) => Err(failure(status, reason)),
    }
}

fn find(view: &impl View, subject: ShowSubject) -> Result<FoundRecord, NotShown> {
    match subject {
        ShowSubject::User(id) => stored_user(view, UserId(id)).map(FoundRecord::User),
        ShowSubject::UserNamed(name) => {
            stored_user(view, named(view, &name)?).map(FoundRecord::User)
        }
        ShowSubject::Hold { user, from } => held(view, UserId(user), &from),
        ShowSubject::HoldNamed(name) => held(view, named(view, &name)?, &[]),
        ShowSubject::Video(id) => stored_video(view, VideoId(id)).map(FoundRecord::Video),
        ShowSubject::Conversation(one, other) => {
            let users = [one.min(other), one.max(other)];
            conversation(view, users).map(FoundRecord::Conversation)
        }
        ShowSubject::Records { kind, parts, limit } => {
            records(view, &kind, &parts, limit).map(FoundRecord::Records)
        }
    }
}

fn missing(what: String) -> NotShown {
    NotShown(StatusCode::NOT_FOUND, format!("{what} not found"))
}

fn named(view: &impl View, name: &str) -> Result<UserId, NotShown> {
    let account = user::account(view, name)?;
    let account = account.ok_or_else(|| missing(format!("user with the name {name:?}")))?;
    Ok(account.id)
}

fn held(view: &impl View, user: UserId, from: &[u8]) -> Result<FoundRecord, NotShown> {
    let page = hold::page(view, user, from)?;
    let page = page.ok_or_else(|| missing(format!("legal hold on user {user}")))?;
    Ok(FoundRecord::Hold(page))
}

fn stored_user(view: &impl View, user: UserId) -> Result<StoredUser, NotShown> {
    let record = view.read(&key::UserById { user })?;
    let record = record.ok_or_else(|| missing(format!("user {user}")))?;
    let counts = view.read(&key::UserCount { user })?.unwrap_or_default();
    let account = view.read(&key::AccountOf { user })?;
    Ok(StoredUser {
        id: user.0,
        name: record.name,
        state: format!("{:?}", record.standing.state),
        registered_ms: record.registered.0,
        follow_count: counts.follow_count,
        follower_count: counts.follower_count,
        total_favorited: counts.total_favorited,
        work_count: counts.work_count,
        favorite_count: counts.favorite_count,
        session_count: account.map_or(0, |account| account.tokens),
        identity: methods::of(view, user)?.identity,
    })
}

fn stored_video(view: &impl View, video: VideoId) -> Result<StoredVideo, NotShown> {
    let record = view.read(&key::VideoById { video })?;
    let record = record.ok_or_else(|| missing(format!("video {video}")))?;
    let counts = view.read(&key::VideoCount { video })?.unwrap_or_default();
    let blob = |blob: BlobRef| BlobInfo {
        key: blob.key,
        bytes: blob.bytes,
        content_type: blob.content_type,
    };
    let source = record.source().clone();
    Ok(StoredVideo {
        id: video.0,
        author: record.author.0,
        title: record.title,
        state: format!("{:?}", record.access.state),
        published_ms: record.published.0,
        favorite_count: counts.favorite_count,
        comment_count: counts.comment_count,
        video: blob(source),
        cover: blob(record.cover),
    })
}

fn conversation(view: &impl View, users: [u64; 2]) -> Result<ConversationInfo, NotShown> {
    let [low, high] = users.map(UserId);
    let head = view.read(&key::ConversationOf { low, high })?;
    let head = head.ok_or_else(|| missing(format!("conversation of {low} and {high}")))?;
    let numbers = head.messages.saturating_sub(MESSAGES) + 1..=head.messages;
    let keys = numbers
        .clone()
        .map(|number| key::MessageIn { low, high, number });
    let stored = view.read_many(keys)?;
    let messages = numbers.zip(stored).filter_map(|(number, message)| {
        let message = message?;
        Some(StoredMessage {
            number,
            id: message.id.0,
            from: message.from.0,
            created_ms: message.created.0,
        })
    });
    Ok(ConversationInfo {
        users,
        message_count: head.messages,
        messages: messages.collect(),
    })
}

fn records(
    view: &impl View,
    kind: &str,
    parts: &[String],
    limit: usize,
) -> Result<RecordList, NotShown> {
    let wrong = |reason| NotShown(StatusCode::BAD_REQUEST, reason);
    let mut rows = key::TABLE.iter();
    let Some(row) = rows.find(|row| row.name.eq_ignore_ascii_case(kind)) else {
        let kinds: Vec<String> = key::TABLE.iter().map(Row::usage).collect();
        let kinds = kinds.join("\n  ");
        return Err(wrong(format!(
            "unknown key type {kind:?}; the types are:\n  {kinds}"
        )));
    };
    let prefix = row.prefix(parts).map_err(wrong)?;
    let mut list = Vec::new();
    for pair in view.scan(&prefix, &[]).take(limit + 1) {
        let (key, value) = pair?;
        let value = if SECRET.contains(&row.name) {
            "(not shown)".to_owned()
        } else {
            let value = (row.describe_value)(&value);
            value.unwrap_or_else(|| "(corrupt: run `yin verify`)".to_owned())
        };
        list.push([key::describe(&key), value]);
    }
    let has_more = list.len() > limit;
    list.truncate(limit);
    Ok(RecordList { list, has_more })
}
