//! `yin video`: manages videos.
use anyhow::Result;
use clap::{Args, Subcommand};

use crate::admin::deletion::Deleted;
use crate::cli::client::{self, AdminArgs};
use crate::cli::{moderation, output};

#[derive(Debug, Subcommand)]
pub(crate) enum VideoCommand {
    /// Deletes a video with its likes and comments. This cannot be undone.
    Delete(DeleteArgs),
    #[command(flatten)]
    Moderate(moderation::VideoAction),
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    admin: AdminArgs,
    /// The id of the video, as in its address `/v/ID`.
    id: u64,
}

pub(crate) async fn run(command: &VideoCommand) -> Result<()> {
    let flags = match command {
        VideoCommand::Delete(flags) => flags,
        VideoCommand::Moderate(action) => return moderation::run_for_video(action).await,
    };
    let deleted: Deleted = client::post(&flags.admin.data, "/video/delete", &flags.id).await?;
    output::print(&flags.admin, &deleted, |it| it.text("video"))
}
