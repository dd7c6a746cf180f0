//! `yin verify`: checks the counters of a node, or that all videos are in the bucket.
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;

use crate::admin::blobs::BlobsResponse;
use crate::admin::protocol::VerifyResponse;
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, table};

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Checks instead that every video and cover is present, and counts orphaned blobs. Local files are also checked by
    /// size, and repaired from the backup.
    #[arg(long)]
    pub(crate) blobs: bool,
    /// With --blobs: reads every file and its copy in the backup, and compares their checksums.
    #[arg(long, requires = "blobs")]
    pub(crate) hashes: bool,
}

/// Exits with 1 if a counter is wrong or a blob is missing.
pub(crate) async fn run(flags: &VerifyArgs) -> Result<ExitCode> {
    let faults = if flags.blobs {
        let report: BlobsResponse = client::recount(
            &flags.admin.data,
            &format!("/verify/blobs?hashes={}", flags.hashes),
        )
        .await?;
        output::print(&flags.admin, &report, |it| {
            format!("checked {}\n", it.video_location)
                + &blobs(it)
                + &repairs(it)
                + &unknown_files(it)
        })?;
        report.missing_count
    } else {
        let report: VerifyResponse = client::recount(&flags.admin.data, "/verify").await?;
        output::print(&flags.admin, &report, verify)?;
        report.difference_count
    };
    Ok(ExitCode::from(u8::from(faults > 0)))
}

fn verify(report: &VerifyResponse) -> String {
    let mut text = format!(
        "node {} recounted its state at log index {}: {} users, {} videos, {} comments, {} follows, \
         {} favorites, {} messages\n",
        report.node,
        report.index,
        report.users,
        report.videos,
        report.comments,
        report.follows,
        report.favorites,
        report.messages
    );
    if report.difference_count == 0 {
        text.push_str("no differences: all counters are correct");
        return text;
    }
    let rows = report.differences.iter().map(|difference| {
        [&difference.what, &difference.stored, &difference.recounted].map(String::as_str)
    });
    text.push_str(&format!(
        "{} differences (the first {} are shown)\n{}",
        report.difference_count,
        report.differences.len(),
        table(std::iter::once(["what", "stored", "recounted"]).chain(rows)),
    ));
    text
}

/// `yin verify --blobs`.
fn blobs(blobs: &BlobsResponse) -> String {
    let orphaned = format!("{} orphaned blobs will be deleted", blobs.orphaned);
    if blobs.missing_count == 0 {
        return format!(
            "all {} videos and covers are present; {orphaned}",
            blobs.named
        );
    }
    let mut text = format!(
        "{} of {} videos and covers are missing or corrupt (the first {} are shown); {orphaned}",
        blobs.missing_count,
        blobs.named,
        blobs.missing.len()
    );
    for missing in &blobs.missing {
        let owner = match (missing.video, missing.user) {
            (Some(video), _) => format!("video {video}"),
            (None, user) => format!("avatar of user {}", user.unwrap_or_default()),
        };
        text.push_str(&format!("\n  {owner}: {}", missing.key));
        if missing.is_derived {
            text.push_str(" (will be made again)");
        }
    }
    text
}

fn repairs(report: &BlobsResponse) -> String {
    match (report.repaired, report.corrupt_copies) {
        (0, 0) => String::new(),
        (files, copies) => format!(
            "\nfiles restored from the backup: {files}; missing or corrupt copies there, which will be replaced: {copies}"
        ),
    }
}

fn unknown_files(BlobsResponse { unknown, .. }: &BlobsResponse) -> String {
    if unknown.count == 0 {
        return String::new();
    }
    format!(
        "\n{} files in the directory `videos` belong to no video, and are kept (the first {} are shown)\n  {}",
        unknown.count,
        unknown.keys.len(),
        unknown.keys.join("\n  ")
    )
}
