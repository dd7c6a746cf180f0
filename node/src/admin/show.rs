//! `yin show`: what is stored of a user, a video or a conversation, and any record by its key. For support;
//! it only reads.
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::key::{self, Row};
use model::read::Read as _;
use model::user;
use model::video::BlobRef;
use model::view::View;
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};

use crate::admin::server::{ReadyNode, failure, unavailable};
use crate::admin::{client, table};
use crate::config::cli::show::{ShowArgs, ShowCommand};

const WITHIN: Duration = Duration::from_secs(10);
/// How many messages of a conversation are listed.
const MESSAGES: u64 = 10;
/// Values that are not shown: hashes of passwords and codes, email addresses, and the encrypted key of the CA.
const SECRET: [&str; 3] = ["AccountOf", "Founded", "RecoveryOf"];

/// What to show.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShowRequest {
    subject: ShowSubject,
    is_local: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ShowSubject {
    User(u64),
    UserNamed(String),
    Video(u64),
    Conversation(u64, u64),
    Records {
        kind: String,
        parts: Vec<String>,
        limit: usize,
    },
}

/// What was found.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShowShape {
    /// The log index of the state.
    index: u64,
    #[serde(flatten)]
    found: FoundShape,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum FoundShape {
    User(StoredUserShape),
    Video(StoredVideoShape),
    Conversation(ConversationShape),
    Records(RecordsShape),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoredUserShape {
    id: u64,
    name: String,
    registered_ms: u64,
    follow_count: u64,
    follower_count: u64,
    /// Likes that the user's videos received.
    total_favorited: u64,
    work_count: u64,
    favorite_count: u64,
    /// Logins that have not expired.
    session_count: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoredVideoShape {
    id: u64,
    author: u64,
    title: String,
    published_ms: u64,
    favorite_count: u64,
    comment_count: u64,
    video: BlobShape,
    cover: BlobShape,
}

/// A file in the bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct BlobShape {
    key: String,
    bytes: u64,
    content_type: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct ConversationShape {
    users: [u64; 2],
    message_count: u64,
    /// The last ones, without their texts.
    messages: Vec<StoredMessageShape>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoredMessageShape {
    /// Counted from 1 in each conversation.
    number: u64,
    id: u64,
    from: u64,
    created_ms: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct RecordsShape {
    /// Keys and values as text.
    list: Vec<[String; 2]>,
    has_more: bool,
}

/// The status and the reason of an answer that shows nothing.
struct NotShown(StatusCode, String);

impl From<Fault> for NotShown {
    fn from(fault: Fault) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, fault.to_string())
    }
}

/// # Errors
/// When there is no such record, or the node does not answer.
pub(crate) async fn run(command: ShowCommand) -> Result<()> {
    let (args, request) = request(command);
    let shown: ShowShape = client::request(&args.admin.data, "/show", Some(&request)).await?;
    crate::print(&args.admin, &shown, table)
}

/// Returns the flags of a command that all of them have, and its request.
fn request(command: ShowCommand) -> (ShowArgs, ShowRequest) {
    let (args, subject) = match command {
        ShowCommand::User { args, user, name } => {
            let by_id = || ShowSubject::User(user.expect("clap wants an id or a name"));
            (args, name.map_or_else(by_id, ShowSubject::UserNamed))
        }
        ShowCommand::Video { args, video } => (args, ShowSubject::Video(video)),
        ShowCommand::Conversation { args, user, other } => {
            (args, ShowSubject::Conversation(user, other))
        }
        ShowCommand::Key {
            args,
            kind,
            parts,
            limit,
        } => {
            let limit = usize::from(limit);
            (args, ShowSubject::Records { kind, parts, limit })
        }
    };
    let is_local = args.local;
    (args, ShowRequest { subject, is_local })
}

pub(crate) async fn show(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<ShowRequest>,
) -> Result<Json<ShowShape>, Response> {
    let ShowRequest { subject, is_local } = request;
    let reading = if is_local {
        let reading = admin.replica.read(Consistency::Local, WITHIN).await;
        reading.map_err(unavailable)?
    } else {
        let reading = admin.replica.read(Consistency::Linearizable, WITHIN).await;
        let hint = "with --local, this node shows what it has";
        reading.map_err(|error| unavailable(format!("{error}; {hint}")))?
    };
    let index = reading.position.index;
    let finding = tokio::task::spawn_blocking(move || find(&reading.view, subject));
    match finding.await.map_err(unavailable)? {
        Ok(found) => Ok(Json(ShowShape { index, found })),
        Err(NotShown(status, why)) => Err(failure(status, why)),
    }
}

fn find(view: &impl View, subject: ShowSubject) -> Result<FoundShape, NotShown> {
    match subject {
        ShowSubject::User(id) => stored_user(view, UserId(id)).map(FoundShape::User),
        ShowSubject::UserNamed(name) => {
            let account = user::account(view, &name)?;
            let account = account.ok_or_else(|| missing(format!("user with the name {name:?}")))?;
            stored_user(view, account.id).map(FoundShape::User)
        }
        ShowSubject::Video(id) => stored_video(view, VideoId(id)).map(FoundShape::Video),
        ShowSubject::Conversation(one, other) => {
            let users = [one.min(other), one.max(other)];
            conversation(view, users).map(FoundShape::Conversation)
        }
        ShowSubject::Records { kind, parts, limit } => {
            records(view, &kind, &parts, limit).map(FoundShape::Records)
        }
    }
}

fn missing(what: String) -> NotShown {
    NotShown(StatusCode::NOT_FOUND, format!("there is no {what}"))
}

fn stored_user(view: &impl View, user: UserId) -> Result<StoredUserShape, NotShown> {
    let record = view.read(&key::UserById { user })?;
    let record = record.ok_or_else(|| missing(format!("user {user}")))?;
    let counts = view.read(&key::UserCount { user })?.unwrap_or_default();
    let account = view.read(&key::AccountOf { user })?;
    Ok(StoredUserShape {
        id: user.0,
        name: record.name,
        registered_ms: record.registered.0,
        follow_count: counts.follow_count,
        follower_count: counts.follower_count,
        total_favorited: counts.total_favorited,
        work_count: counts.work_count,
        favorite_count: counts.favorite_count,
        session_count: account.map_or(0, |account| account.tokens),
    })
}

fn stored_video(view: &impl View, video: VideoId) -> Result<StoredVideoShape, NotShown> {
    let record = view.read(&key::VideoById { video })?;
    let record = record.ok_or_else(|| missing(format!("video {video}")))?;
    let counts = view.read(&key::VideoCount { video })?.unwrap_or_default();
    let blob = |blob: BlobRef| BlobShape {
        key: blob.key,
        bytes: blob.bytes,
        content_type: blob.content_type,
    };
    Ok(StoredVideoShape {
        id: video.0,
        author: record.author.0,
        title: record.title,
        published_ms: record.published.0,
        favorite_count: counts.favorite_count,
        comment_count: counts.comment_count,
        video: blob(record.video),
        cover: blob(record.cover),
    })
}

fn conversation(view: &impl View, users: [u64; 2]) -> Result<ConversationShape, NotShown> {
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
        Some(StoredMessageShape {
            number,
            id: message.id.0,
            from: message.from.0,
            created_ms: message.created.0,
        })
    });
    Ok(ConversationShape {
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
) -> Result<RecordsShape, NotShown> {
    let wrong = |why| NotShown(StatusCode::BAD_REQUEST, why);
    let mut rows = key::TABLE.iter();
    let Some(row) = rows.find(|row| row.name.eq_ignore_ascii_case(kind)) else {
        let kinds: Vec<String> = key::TABLE.iter().map(Row::usage).collect();
        let kinds = kinds.join("\n  ");
        return Err(wrong(format!(
            "{kind:?} is none of the kinds of keys:\n  {kinds}"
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
            value.unwrap_or_else(|| "(damaged: run `yin verify`)".to_owned())
        };
        list.push([key::describe(&key), value]);
    }
    let has_more = list.len() > limit;
    list.truncate(limit);
    Ok(RecordsShape { list, has_more })
}

fn table(shown: &ShowShape) -> String {
    let mut text = match &shown.found {
        FoundShape::User(user) => table::table([
            ["user".to_owned(), user.id.to_string()],
            ["name".to_owned(), user.name.clone()],
            ["registered".to_owned(), time(user.registered_ms)],
            ["follows".to_owned(), user.follow_count.to_string()],
            ["followers".to_owned(), user.follower_count.to_string()],
            ["videos".to_owned(), user.work_count.to_string()],
            [
                "likes received".to_owned(),
                user.total_favorited.to_string(),
            ],
            ["likes given".to_owned(), user.favorite_count.to_string()],
            ["logins".to_owned(), user.session_count.to_string()],
        ]),
        FoundShape::Video(video) => table::table([
            ["video".to_owned(), video.id.to_string()],
            ["title".to_owned(), video.title.clone()],
            ["author".to_owned(), format!("user {}", video.author)],
            ["published".to_owned(), time(video.published_ms)],
            ["likes".to_owned(), video.favorite_count.to_string()],
            ["comments".to_owned(), video.comment_count.to_string()],
            ["file".to_owned(), blob(&video.video)],
            ["cover".to_owned(), blob(&video.cover)],
        ]),
        FoundShape::Conversation(conversation) => messages(conversation),
        FoundShape::Records(records) if records.list.is_empty() => "no such record".to_owned(),
        FoundShape::Records(records) => {
            let lines = records
                .list
                .iter()
                .map(|[key, value]| format!("{key}\n  {value}"));
            let mut lines: Vec<String> = lines.collect();
            if records.has_more {
                lines.push("there are more: name more parts of the key, or set --limit".to_owned());
            }
            lines.join("\n")
        }
    };
    text.push_str(&format!("\nas of log index {}", shown.index));
    text
}

fn messages(conversation: &ConversationShape) -> String {
    let [low, high] = conversation.users;
    let header = ["message", "id", "from", "sent"].map(str::to_owned);
    let rows = conversation.messages.iter().map(|message| {
        [
            message.number.to_string(),
            message.id.to_string(),
            format!("user {}", message.from),
            time(message.created_ms),
        ]
    });
    let count = conversation.message_count;
    let rows = table::table(std::iter::once(header).chain(rows));
    format!("users {low} and {high}: {count} messages. The last ones:\n{rows}")
}

fn blob(blob: &BlobShape) -> String {
    format!("{}, {} bytes, {}", blob.content_type, blob.bytes, blob.key)
}

/// Formats a time of the log, in UTC.
fn time(ms: u64) -> String {
    let time = i64::try_from(ms).map(jiff::Timestamp::from_millisecond);
    match time {
        Ok(Ok(time)) => time.to_string(),
        Ok(Err(_)) | Err(_) => format!("{ms} ms after 1970"),
    }
}
