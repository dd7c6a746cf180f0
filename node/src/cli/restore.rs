//! `yin restore`: creates a new cluster from a backup, or tests that this is possible.
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use api_common::calendar::calendar_time;
use clap::Args;
use model::cluster::timeline::TimelineId;
use model::time::{JUMP_MS_MAX, Timestamp};
use raft::rebootstrap::ReplayTarget;
use yin_backup::latest::Repeat;
use yin_backup::new_cluster::Restored;
use yin_backup::plan::Selection;
use yin_backup::restore::{RestoreParams, RestoreSource, Videos, restore};
use yin_backup::{drill, manifest};
use yin_data::backup_location::BackupLocation;
use yin_data::bucket::local;
use yin_data::directory::is_there;

use crate::admin::protocol::StatusResponse;
use crate::admin::settings::SettingsResponse;
use crate::cli::backup::AccessArgs;
use crate::cli::{client, output};
use crate::config::settings::Config;

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The data directory of the new cluster's first node. It must be empty or not exist.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// The backup location (a directory, or s3://BUCKET/FOLDER), or the data directory of a stopped node. It is
    /// not modified. With --dry-run or --drill on a running node, the default is that cluster's `backup.to`.
    #[arg(long, value_name = "LOCATION")]
    pub(crate) from: Option<String>,
    /// The id of the cluster to restore, if the location has several.
    #[arg(long)]
    pub(crate) cluster: Option<String>,
    /// The timeline to restore, as `yin backup list` shows it. Default: the latest.
    #[arg(long)]
    pub(crate) timeline: Option<TimelineId>,
    /// Restores this backup; with --index, --time or --latest, also the log after it.
    #[arg(long)]
    pub(crate) backup: Option<String>,
    /// Restores everything up to and including this log entry.
    #[arg(long, conflicts_with_all = ["time", "latest"])]
    pub(crate) index: Option<u64>,
    /// Restores everything written up to this time, which needs a UTC offset: 2026-12-22T07:15:00Z, or …+08:00.
    #[arg(long, conflicts_with = "latest")]
    pub(crate) time: Option<jiff::Timestamp>,
    /// Restores up to the end of the archived log. This is the default, except with --backup.
    #[arg(long)]
    pub(crate) latest: bool,
    /// Brings back all accounts, videos, comments and messages that were deleted after the chosen moment. Other
    /// revocations and restrictions stay in effect.
    #[arg(long, conflicts_with = "exact")]
    pub(crate) undelete: bool,
    /// Restores exactly the chosen moment, including old passwords, revoked tokens and earlier audiences. By default,
    /// later deletions, moderation decisions, revocations and restrictions are applied too.
    #[arg(long)]
    pub(crate) exact: bool,
    /// Stays at the feature level of the previous release, so that it can run on the result. Older data is
    /// upgraded to that level.
    #[arg(long)]
    pub(crate) keep_level: bool,
    /// Restores into a temporary directory, reports the result, and deletes the directory.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Like --dry-run, but also verifies the copied videos, and starts and queries the restored cluster on
    /// loopback, without a bucket.
    #[arg(long)]
    pub(crate) drill: bool,
    /// Copies missing videos and covers from the backup to the bucket or, if no bucket is named, into the data
    /// directory. Videos that were on the local disk are copied without this.
    #[arg(long)]
    pub(crate) with_blobs: bool,
    /// Restores as much as possible if parts of the backup are missing or corrupt, and exits with 0 despite
    /// warnings, if the result can start. Without this, such a restore fails, and one with warnings exits with 3.
    #[arg(long)]
    pub(crate) allow_incomplete: bool,
    /// The zone of the new node, for example a data centre.
    #[arg(long, default_value = "")]
    pub(crate) zone: String,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

/// Exits with 3 if it ended with warnings that the operator has not accepted, or if the result cannot start yet.
///
/// # Errors
/// When the requested moment cannot be restored, or the data directory is not empty.
pub(crate) async fn run(flags: &RestoreArgs) -> Result<ExitCode> {
    let order = order(flags).await?;
    let restored = if flags.dry_run || flags.drill {
        let rehearsed = drill::rehearse(&flags.data, drill::ON_DEMAND, &order, flags.drill).await;
        let restored = rehearsed.inspect_err(|_| mention_default_endpoint(&order))?;
        println!("{}", describe(&restored));
        if flags.drill {
            println!("The restored cluster started, and passed its checks.");
        }
        println!("The restored data was deleted again.");
        restored
    } else {
        let restored = restore(&flags.data, &order).await;
        let restored = restored.inspect_err(|_| mention_default_endpoint(&order))?;
        let shown = flags.data.display();
        println!(
            "{}\nStart it:           yin up --data {shown} … (or yin serve …)\nAdd further nodes:  yin token --data {shown}\n\
             Sessions from before that moment stay valid unless they were ended. Nodes of the old cluster cannot join with their old data.",
            describe(&restored)
        );
        if manifest::now_ms().saturating_sub(restored.moment.written_ms) > JUMP_MS_MAX {
            println!(
                "The last write is more than a week old. If `yin status` warns of the clocks after the start, check them and run \
                 `yin clock --accept`."
            );
        }
        restored
    };
    for warning in restored.warnings.iter().chain(&restored.obstacles) {
        eprintln!("warning: {warning}");
    }
    let is_accepted = restored.warnings.is_empty() || flags.allow_incomplete;
    Ok(output::exit_code(
        is_accepted && restored.obstacles.is_empty(),
    ))
}

/// Explains a failure that may come from a missing flag: a location names only its bucket.
fn mention_default_endpoint(order: &RestoreParams) {
    let is_bucket = matches!(
        order.from,
        RestoreSource::Backups(BackupLocation::Bucket { .. })
    );
    let access = &order.access;
    if is_bucket && access.backup.s3.is_none() && access.videos.endpoint.is_none() {
        eprintln!(
            "note: no S3 endpoint is set, so AWS was used. For another server, add the node's --config or --s3-endpoint"
        );
    }
}

/// Converts the flags. Without `--from`, queries the node that runs in the data directory for its location.
async fn order(flags: &RestoreArgs) -> Result<RestoreParams> {
    let target = match (flags.index, flags.time) {
        (Some(index), _) => Some(ReplayTarget::Index(index)),
        (None, Some(time)) => {
            let ms = u64::try_from(time.as_millisecond()).context("--time is before 1970")?;
            Some(ReplayTarget::Time(Timestamp(ms)))
        }
        (None, None) => flags.latest.then_some(ReplayTarget::End),
    };
    let mut cluster = flags.cluster.clone();
    let from = match &flags.from {
        Some(from) if is_there(&Path::new(from).join("identity.json"))? => {
            let has_local_videos = is_there(&Path::new(from).join(local::FILE))?;
            ensure!(
                cluster.is_none()
                    && flags.timeline.is_none()
                    && flags.backup.is_none()
                    && (has_local_videos || !flags.with_blobs),
                "{from} is the data directory of a node, not a backup location: omit --cluster, --timeline, \
                     --backup and --with-blobs"
            );
            RestoreSource::Node(PathBuf::from(from))
        }
        Some(from) => RestoreSource::Backups(BackupLocation::from_argument(from)?),
        None => {
            let scheduled = scheduled_location(&flags.data).await;
            let (own, to) = scheduled.context("specify the backup location with --from")?;
            cluster = cluster.or(Some(own));
            RestoreSource::Backups(BackupLocation::from_argument(&to)?)
        }
    };
    let is_rehearsal = flags.dry_run || flags.drill;
    let videos = if flags.drill || (flags.dry_run && flags.with_blobs) {
        Videos::Verify
    } else if flags.with_blobs {
        Videos::Copy
    } else if flags.access.names_video_bucket() {
        Videos::Sample
    } else {
        Videos::Skip
    };
    let mut storage = Config::default().storage;
    storage.volume_bytes = yin_data::disk_space::volume_bytes(&flags.data);
    let reserve = storage.disk_reserve();
    Ok(RestoreParams {
        from,
        selection: Selection {
            cluster,
            timeline: flags.timeline,
            backup: flags.backup.clone(),
            target,
        },
        access: flags.access.read()?,
        videos,
        is_test: is_rehearsal,
        allow_incomplete: flags.allow_incomplete,
        repeat: Repeat::of_flags(flags.exact, flags.undelete),
        keeps_level: flags.keep_level,
        mib_per_s: None,
        spare_bytes: if is_rehearsal { reserve } else { 0 },
        zone: flags.zone.clone(),
        report: |text| eprintln!("{text}"),
    })
}

/// Returns the id of the cluster of the running node in `data`, and where it keeps its backups.
///
/// # Errors
/// When no node is running there, or its cluster has no backup location.
async fn scheduled_location(data: &Path) -> Result<(String, String)> {
    let status: StatusResponse = client::get(data, "/status").await?;
    let all: SettingsResponse = client::get(data, "/config").await?;
    let mut settings = all.settings.into_iter();
    let place = settings.find(|setting| setting.name == "backup.to");
    let place = place.map(|setting| setting.value);
    let place = place.filter(|place| !place.is_empty());
    Ok((
        status.cluster_id,
        place.context("this cluster has no backup location")?,
    ))
}

fn describe(restored: &Restored) -> String {
    let Restored {
        cluster_id,
        moment,
        left_out,
        report,
        ..
    } = restored;
    let left_out = left_out.map(|entry| {
        let time = entry
            .time
            .map(|time| format!(", written {}", calendar_time(time.0)));
        format!(
            "\nFirst entry not restored: {}{}",
            entry.index,
            time.unwrap_or_default()
        )
    });
    let verdict = if report.difference_count == 0 {
        "; all counters are correct"
    } else {
        ""
    };
    format!(
        "cluster {cluster_id}: restored up to {moment}{}\n\
         Recounted: {} users, {} videos, {} comments, {} follows, {} favorites, {} messages{verdict}\n{}",
        left_out.unwrap_or_default(),
        report.users,
        report.videos,
        report.comments,
        report.follows,
        report.favorites,
        report.messages,
        restored.summary.join("\n")
    )
}
