//! `yin bucket`: commands for the bucket that stores the videos.
use anyhow::Result;
use clap::Subcommand;

use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Declares that a copy of this cluster that shared the bucket is permanently gone. Deletion of orphaned blobs
    /// with this cluster's id then resumes.
    Claim {
        #[command(flatten)]
        admin: AdminArgs,
        /// Also deletes orphaned blobs written before feature level 1. Their names contain no cluster id, so any
        /// other cluster that uses the bucket loses its old videos.
        #[arg(long)]
        old_names: bool,
        /// Claims the bucket even if the copy used it in the last 20 minutes.
        #[arg(long)]
        force: bool,
    },
}

pub(crate) async fn run(command: BucketCommand) -> Result<()> {
    let BucketCommand::Claim {
        admin,
        old_names,
        force,
    } = command;
    let path = format!("/bucket/claim?force={force}");
    client::post::<()>(&admin.data, &path, &old_names).await?;
    output::print(&admin, &(), |()| claimed(old_names))
}

fn claimed(old_names: bool) -> String {
    let old = if old_names {
        ", including those that older builds stored without a cluster id"
    } else {
        ""
    };
    format!("deletion of this cluster's orphaned blobs has resumed{old}")
}
