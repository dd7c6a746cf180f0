//! `yin bucket`: commands for the bucket that stores the videos.
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Subcommand;
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use yin_data::bucket::local;
use yin_data::bucket::local::{Destination, MoveProgress};
use yin_data::directory::is_there;

use crate::admin::blobs::BlobsResponse;
use crate::cli::backup::BucketArgs;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

const POLL_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Moves the videos from the local disk to a bucket while the site runs. The keys are read from
    /// YIN_S3_ACCESS_KEY and YIN_S3_SECRET_KEY. The node stores the settings and the keys, and continues if this
    /// command or the node is interrupted. Run it again to see the progress, or to replace the keys.
    Move {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        to: BucketArgs,
    },
    /// Declares that a copy of this cluster that shared the bucket is permanently gone. Deletion of orphaned blobs
    /// with this cluster's id then resumes.
    Claim {
        #[command(flatten)]
        admin: AdminArgs,
        /// Claims the bucket even if the copy used it in the last 20 minutes. After a change of the bucket, also
        /// makes it the site's although nodes are down or files are missing.
        #[arg(long)]
        force: bool,
    },
}

pub(crate) async fn run(command: BucketCommand) -> Result<()> {
    match command {
        BucketCommand::Move { admin, to } => move_videos(&admin, &to).await,
        BucketCommand::Claim { admin, force } => {
            let path = format!("/bucket/claim?force={force}");
            client::post::<()>(&admin.data, &path, &()).await?;
            output::print(&admin, &(), |()| {
                "deletion of this cluster's orphaned blobs has resumed".to_owned()
            })
        }
    }
}

async fn move_videos(admin: &AdminArgs, to: &BucketArgs) -> Result<()> {
    let s3 = to.read()?.s3;
    let to = s3.is_named().then(|| Destination::of(&s3)).transpose()?;
    let progress: Option<MoveProgress> = client::get(&admin.data, "/bucket/move").await?;
    if to.is_some() && progress.is_none() && is_there(&admin.data.join(local::FILE))? {
        // Only local files are repaired from the backup.
        eprintln!("checking the videos before they move …");
        let checked: BlobsResponse =
            client::recount(&admin.data, "/verify/blobs?hashes=true").await?;
        if checked.missing_count > 0 {
            eprintln!(
                "warning: some files are missing or corrupt: `yin verify --blobs` lists them"
            );
        }
    }
    client::post::<()>(&admin.data, "/bucket/move", &to).await?;
    eprintln!("new uploads now go to the bucket. The move continues if you interrupt this command");
    let style = "{bar:30} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";
    let bar = ProgressBar::new(1).with_style(ProgressStyle::with_template(style)?);
    let done = loop {
        let progress = client::get::<Option<MoveProgress>>(&admin.data, "/bucket/move").await;
        let progress = progress.context("the move continues when the node runs again")?;
        let progress = progress.context("the node has no record of the move")?;
        if progress.is_done {
            break progress;
        }
        if let Some(error) = progress.error {
            bail!(
                "{error}. Nothing is lost, and the node keeps retrying: run this command again to see the progress"
            );
        }
        bar.set_length((progress.moved_bytes + progress.left_bytes).max(1));
        bar.set_position(progress.moved_bytes);
        tokio::time::sleep(POLL_EVERY).await;
    };
    bar.finish_and_clear();
    output::print(admin, &done, |done| {
        format!(
            "all videos are in the bucket ({} files, {} since the node's start). This node needs no S3 flags; new \
             nodes do. To add one, run `yin token`",
            done.moved_files,
            HumanBytes(done.moved_bytes)
        )
    })
}
