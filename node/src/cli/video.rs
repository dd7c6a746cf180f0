//! `yin video`: manages videos.
use anyhow::Result;
use clap::{Args, Subcommand};

use crate::admin::deletion::Deleted;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Subcommand)]
pub(crate) enum VideoCommand {
    /// Deletes a video with its likes and comments. This cannot be undone.
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    admin: AdminArgs,
    /// The id of the video, as in its address `/v/ID`.
    id: u64,
}

/// # Errors
/// When there is no such video, or the cluster is unavailable.
pub(crate) async fn run(VideoCommand::Delete(flags): &VideoCommand) -> Result<()> {
    let deleted: Deleted = client::post(&flags.admin.data, "/video/delete", &flags.id).await?;
    output::print(&flags.admin, &deleted, |it| it.text("video"))
}
