//! The command line of `yin show`.
use clap::{Args, Subcommand};

use crate::config::cli::AdminArgs;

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
    /// Shows how many messages two users have sent to each other, and when the last ones. Not their texts.
    Conversation {
        #[command(flatten)]
        args: ShowArgs,
        /// The id of one user.
        user: u64,
        /// The id of the other one.
        other: u64,
    },
    /// Shows records as they are stored, for example `Favorite 1025`: all likes of video 1025.
    Key {
        #[command(flatten)]
        args: ShowArgs,
        /// The kind of key. Any other word prints all kinds with their parts.
        kind: String,
        /// The first parts of the key: numbers, texts, and hashes in hexadecimal digits.
        parts: Vec<String>,
        /// The most records to show.
        #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1_000))]
        limit: u16,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Shows what this node has now, even if it is behind or has no majority.
    #[arg(long)]
    pub(crate) local: bool,
}
