//! `yin show`: prints a stored user, video, conversation or legal hold, or records by key.
use anyhow::{Result, bail};
use api_common::calendar::calendar_time;
use clap::{Args, Subcommand};

use crate::admin::hold::HoldPage;
use crate::admin::show::{
    BlobInfo, ConversationInfo, FoundRecord, ShowRequest, ShowResponse, ShowSubject,
};
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, table};

#[derive(Debug, Subcommand)]
pub(crate) enum ShowCommand {
    /// Shows a user's record and counters.
    User {
        #[command(flatten)]
        args: ShowArgs,
        /// The user's id.
        #[arg(required_unless_present = "name")]
        user: Option<u64>,
        /// The user's name, instead of the id.
        #[arg(long, conflicts_with = "user")]
        name: Option<String>,
    },
    /// Shows a video's record, counters and files.
    Video {
        #[command(flatten)]
        args: ShowArgs,
        /// The video's id.
        video: u64,
    },
    /// Shows the number of messages between two users and the times of the latest ones, without their text.
    Conversation {
        #[command(flatten)]
        args: ShowArgs,
        /// The id of one user.
        user: u64,
        /// The id of the other user.
        other: u64,
    },
    /// Shows what a legal hold has kept: earlier versions of records, deleted videos, and replaced files.
    Hold {
        #[command(flatten)]
        args: ShowArgs,
        /// The id of the user under legal hold.
        #[arg(required_unless_present = "name")]
        user: Option<u64>,
        /// The user's name, instead of the id. A deleted account has none.
        #[arg(long, conflicts_with = "user")]
        name: Option<String>,
    },
    /// Shows raw records. For example, `Favorite 1025` shows all likes of video 1025.
    Key {
        #[command(flatten)]
        args: ShowArgs,
        /// The key type. An unknown type prints all types with their parts.
        kind: String,
        /// The leading parts of the key: numbers, strings, and hashes in hexadecimal.
        parts: Vec<String>,
        /// Maximum number of records to show.
        #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1_000))]
        limit: u16,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Reads this node's local state, which may be stale. Works without a quorum.
    #[arg(long)]
    pub(crate) local: bool,
}

pub(crate) async fn run(command: ShowCommand) -> Result<()> {
    let (args, request) = request(command);
    let mut shown: ShowResponse = client::post(&args.admin.data, "/show", &request).await?;
    if let FoundRecord::Hold(hold) = &mut shown.found {
        add_pages(&args, hold).await?;
    }
    output::print(&args.admin, &shown, text)
}

/// Appends the remaining pages to the first one.
async fn add_pages(args: &ShowArgs, hold: &mut HoldPage) -> Result<()> {
    while let Some(from) = hold.next.take() {
        let request = ShowRequest {
            subject: ShowSubject::Hold {
                user: hold.user,
                from,
            },
            is_local: args.local,
        };
        let shown: ShowResponse = client::post(&args.admin.data, "/show", &request).await?;
        let FoundRecord::Hold(page) = shown.found else {
            bail!("the node responded with another kind of record");
        };
        hold.kept.extend(page.kept);
        hold.next = page.next;
    }
    hold.kept.sort_by_key(|it| it.time_ms);
    Ok(())
}

/// Splits a subcommand into the common flags and the request.
fn request(command: ShowCommand) -> (ShowArgs, ShowRequest) {
    let (args, subject) = match command {
        ShowCommand::User { args, user, name } => {
            let by_id = || ShowSubject::User(user.expect("clap requires an id or a name"));
            (args, name.map_or_else(by_id, ShowSubject::UserNamed))
        }
        ShowCommand::Video { args, video } => (args, ShowSubject::Video(video)),
        ShowCommand::Conversation { args, user, other } => {
            (args, ShowSubject::Conversation(user, other))
        }
        ShowCommand::Hold { args, user, name } => {
            let by_id = || ShowSubject::Hold {
                user: user.expect("clap requires an id or a name"),
                from: Vec::new(),
            };
            (args, name.map_or_else(by_id, ShowSubject::HoldNamed))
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

fn text(shown: &ShowResponse) -> String {
    let mut text = match &shown.found {
        FoundRecord::User(user) => table([
            ["user".to_owned(), user.id.to_string()],
            ["name".to_owned(), user.name.clone()],
            ["state".to_owned(), user.state.clone()],
            [
                "registered".to_owned(),
                calendar_time(user.registered_ms).to_string(),
            ],
            ["follows".to_owned(), user.follow_count.to_string()],
            ["followers".to_owned(), user.follower_count.to_string()],
            ["videos".to_owned(), user.work_count.to_string()],
            [
                "likes received".to_owned(),
                user.total_favorited.to_string(),
            ],
            ["likes given".to_owned(), user.favorite_count.to_string()],
            ["logins".to_owned(), user.session_count.to_string()],
            [
                "identity".to_owned(),
                user.identity.as_ref().map_or("none".to_owned(), |it| {
                    format!("{:?} at {}", it.subject, it.issuer)
                }),
            ],
        ]),
        FoundRecord::Video(video) => table([
            ["video".to_owned(), video.id.to_string()],
            ["title".to_owned(), video.title.clone()],
            ["state".to_owned(), video.state.clone()],
            ["author".to_owned(), format!("user {}", video.author)],
            [
                "published".to_owned(),
                calendar_time(video.published_ms).to_string(),
            ],
            ["likes".to_owned(), video.favorite_count.to_string()],
            ["comments".to_owned(), video.comment_count.to_string()],
            ["file".to_owned(), blob(&video.video)],
            ["cover".to_owned(), blob(&video.cover)],
        ]),
        FoundRecord::Conversation(conversation) => messages(conversation),
        FoundRecord::Hold(hold) => kept(hold),
        FoundRecord::Records(records) if records.list.is_empty() => "no such record".to_owned(),
        FoundRecord::Records(records) => {
            let lines = records
                .list
                .iter()
                .map(|[key, value]| format!("{key}\n  {value}"));
            let mut lines: Vec<String> = lines.collect();
            if records.has_more {
                lines.push(
                    "more records exist: specify more parts of the key, or raise --limit"
                        .to_owned(),
                );
            }
            lines.join("\n")
        }
    };
    text.push_str(&format!("\nas of log index {}", shown.index));
    text
}

fn messages(conversation: &ConversationInfo) -> String {
    let [low, high] = conversation.users;
    let header = ["message", "id", "from", "sent"].map(str::to_owned);
    let rows = conversation.messages.iter().map(|message| {
        [
            message.number.to_string(),
            message.id.to_string(),
            format!("user {}", message.from),
            calendar_time(message.created_ms).to_string(),
        ]
    });
    let count = conversation.message_count;
    let rows = table(std::iter::once(header).chain(rows));
    format!(
        "users {low} and {high}: {count} messages. Most recent:\n\
             {rows}"
    )
}

fn kept(hold: &HoldPage) -> String {
    let since = calendar_time(hold.since_ms);
    let count = hold.kept.len();
    let mut lines = vec![format!(
        "user {} is under legal hold since {since}; kept records: {count}",
        hold.user
    )];
    for record in &hold.kept {
        let time = calendar_time(record.time_ms);
        let fate = format!("{:?}", record.fate).to_lowercase();
        let by = record
            .by
            .map_or_else(String::new, |user| format!(" by user {user}"));
        lines.push(format!(
            "{time} {fate}{by}: {}\n  {}",
            record.key, record.value
        ));
    }
    lines.join("\n")
}

fn blob(blob: &BlobInfo) -> String {
    format!("{}, {} bytes, {}", blob.content_type, blob.bytes, blob.key)
}
