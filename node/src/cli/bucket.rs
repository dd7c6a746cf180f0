//! `yin bucket`: commands for the bucket that stores the videos.
use anyhow::Result;
use clap::Subcommand;

use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Declares that a copy of this cluster, which used the same bucket, is gone for good. After that, blobs
    /// with this cluster's id and without a video are deleted again.
    Claim {
        #[command(flatten)]
        admin: AdminArgs,
        /// Also deletes such blobs of builds before feature level 1. Their names have no cluster id: if
        /// another cluster uses the bucket, it loses its old videos.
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

/// `yin bucket claim`.
fn claimed(old_names: bool) -> String {
    let old = if old_names {
        ", also those that older builds named without a cluster's id"
    } else {
        ""
    };
    format!("blobs of this cluster that no video names are deleted again{old}")
}
