//! Test restores: restores a backup beside a running node, starts and queries the restored cluster, and deletes
//! it. The restored cluster has no bucket, so it cannot change the videos.
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::Deserialize;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};
use yin_data::backup_location::BackupLocation;
use yin_data::directory::is_there;

use crate::latest::Repeat;
use crate::new_cluster::Restored;
use crate::options::BackupOptions;
use crate::plan::Selection;
use crate::restore;
use crate::restore::{RestoreParams, RestoreSource, Videos};
use crate::source::BackupSource;

/// Tells a node that it is part of a drill, and makes no backups.
const DRILL: &str = "YIN_DRILL";
/// Below the data directory: where a running node restores, and where the command does.
const SCHEDULED: &str = "drill";
pub const ON_DEMAND: &str = "restore-test";
const LOG: &str = "drill.log";
/// A busy machine is no reason to call a backup bad.
const READY_TIMEOUT: Duration = Duration::from_secs(300);
const REQUEST_EVERY: Duration = Duration::from_millis(250);
/// Any free port of this machine, which no other machine reaches.
const ANY_PORT: &str = "127.0.0.1:0";
/// No S3 server listens there.
const NO_SERVER: &str = "http://127.0.0.1:1";
const LAST_LINES: usize = 5;
/// Leads to the running program even if its file was replaced meanwhile.
const THIS_PROGRAM: &str = "/proc/self/exe";

/// The fields of `yin verify --output json` that a drill compares.
#[derive(Deserialize)]
struct Recount {
    users: u64,
    videos: u64,
    comments: u64,
    messages: u64,
    difference_count: u64,
}

/// A folder in a data directory that is removed in the end.
struct DrillFolder {
    path: PathBuf,
    /// The data directory, if it was made for the drill.
    around: Option<PathBuf>,
}

impl Drop for DrillFolder {
    fn drop(&mut self) {
        let removed = std::fs::remove_dir_all(&self.path);
        let removed = removed.and_then(|()| self.around.iter().try_for_each(std::fs::remove_dir));
        if let Err(error) = removed {
            tracing::warn!(%error, "could not delete the data of a test restore; the next one will");
        }
    }
}

/// Returns whether this process is the restored node of a drill. Then it also ends as soon as the process that
/// started it is gone, even if that was killed.
pub(crate) fn is_drilled() -> std::io::Result<bool> {
    if std::env::var_os(DRILL).is_none() {
        return Ok(false);
    }
    let watch = std::thread::Builder::new().name("drill-end".to_owned());
    let watching = watch.spawn(|| {
        // The other end is open as long as that process lives. Nothing is ever written there.
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        std::process::exit(0);
    })?;
    // It continues without its handle.
    drop(watching);
    Ok(true)
}

/// Removes what a drill left behind whose node was killed.
pub(crate) fn remove_leftovers(data: &Path) -> Result<()> {
    remove(&data.join(SCHEDULED))
}

/// Removes a directory, if it exists.
pub(super) fn remove(path: &Path) -> Result<()> {
    match std::fs::remove_dir_all(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("removing {}", path.display()))
        }
        _ => Ok(()),
    }
}

/// Restores the latest moment in `location` beside the running node, and queries the result.
///
/// # Errors
/// When anything in it is missing or corrupt, or its counters are wrong.
pub(crate) async fn run(
    source: &BackupSource,
    location: &BackupLocation,
    options: &BackupOptions,
) -> Result<()> {
    let order = RestoreParams {
        from: RestoreSource::Backups(location.clone()),
        selection: Selection {
            cluster: Some(source.cluster_id.clone()),
            ..Selection::default()
        },
        access: source.access.clone(),
        // `yin status` has its own note about videos that are not copied.
        videos: match source.copies_videos(options, location) {
            true => Videos::Verify,
            false => Videos::Skip,
        },
        is_test: true,
        allow_incomplete: false,
        repeat: Repeat::All,
        keeps_level: false,
        mib_per_s: Some(options.mib_per_s),
        spare_bytes: source.reserve.bytes(),
        zone: String::new(),
        report: |text| tracing::info!("{text}"),
    };
    let began = Instant::now();
    let restored = rehearse(source.directory.path(), SCHEDULED, &order, true).await?;
    ensure!(
        restored.warnings.is_empty(),
        "{}",
        restored.warnings.join("; ")
    );
    tracing::info!(
        index = restored.moment.index,
        seconds = began.elapsed().as_secs(),
        "the test restore succeeded"
    );
    Ok(())
}

/// Restores into the folder `name` in `data`, starts the result if `is_drill`, and deletes it.
pub async fn rehearse(
    data: &Path,
    name: &str,
    order: &RestoreParams,
    is_drill: bool,
) -> Result<Restored> {
    let path = data.join(name);
    remove(&path)?;
    let around = (!is_there(data)?).then(|| data.to_owned());
    std::fs::create_dir_all(&path).with_context(|| format!("creating {}", path.display()))?;
    let folder = DrillFolder { path, around };
    let rehearsed = rehearse_in(&folder.path, data, order, is_drill).await;
    // Many files are deleted, and the node continues meanwhile.
    let deleted = tokio::task::spawn_blocking(move || drop(folder)).await;
    deleted.context("deleting the restored data")?;
    rehearsed
}

/// Restores into the empty folder `path`, and asks the result if `is_drill`. `data` is that of the running node.
async fn rehearse_in(
    path: &Path,
    data: &Path,
    order: &RestoreParams,
    is_drill: bool,
) -> Result<Restored> {
    let restored = restore::restore(path, order).await?;
    let count = restored.report.difference_count;
    ensure!(count == 0, "the restored data has {count} wrong counters");
    if is_drill {
        let found = query_restored(path).await?;
        compare(&found, &restored)?;
        if let Ok(live) = recount(data).await {
            compare_with_running(&found, &live)?;
        }
    }
    Ok(restored)
}

/// Starts the restored node and lets it recount its state.
async fn query_restored(data: &Path) -> Result<Recount> {
    let log = data.join(LOG);
    let mut node = start(data, &log)?;
    let began = Instant::now();
    loop {
        if query(data, &["status", "--ready"]).await?.status.success() {
            break;
        }
        let ended = node.try_wait().context("watching the restored node")?;
        if ended.is_some() || began.elapsed() > READY_TIMEOUT {
            let log = std::fs::read_to_string(&log).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let last = lines[lines.len().saturating_sub(LAST_LINES)..].join("\n");
            bail!(
                "the restored node did not become ready. The end of its log:\n\
                   {last}"
            );
        }
        sleep(REQUEST_EVERY).await;
    }
    let found = recount(data).await;
    node.kill().await.context("stopping the restored node")?;
    found
}

/// Runs `yin verify` on the node in `data`.
async fn recount(data: &Path) -> Result<Recount> {
    // The exit code is 1 both for errors and for wrong counters. Only the latter come with a report.
    let output = query(data, &["verify", "--output", "json"]).await?;
    serde_json::from_slice(&output.stdout).with_context(|| {
        let error = String::from_utf8_lossy(&output.stderr);
        format!("`yin verify` failed: {}", error.trim())
    })
}

/// Runs a `yin` command against the node in `data`. The command has its own timeout.
async fn query(data: &Path, arguments: &[&str]) -> Result<Output> {
    let mut command = Command::new(THIS_PROGRAM);
    command.arg0("yin").args(arguments).arg("--data").arg(data);
    let output = command.kill_on_drop(true).output().await;
    output.with_context(|| format!("running `yin {}`", arguments.join(" ")))
}

fn start(data: &Path, log: &Path) -> Result<Child> {
    let output = std::fs::File::create(log).context("creating the log file of the test restore")?;
    let mut command = Command::new(THIS_PROGRAM);
    // These configure the running node.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("YIN_") {
            command.env_remove(name);
        }
    }
    command
        .arg0("yin")
        .env(DRILL, "1")
        .env("YIN_S3_ACCESS_KEY", "none")
        .env("YIN_S3_SECRET_KEY", "none")
        .args(["serve", "--http-listen", ANY_PORT, "--cluster-listen"])
        .args([ANY_PORT, "--s3-path-style", "--s3-endpoint", NO_SERVER])
        .args(["--disk-reserve-bytes", "0", "--data"])
        .arg(data)
        // Its end tells the restored node that this process is gone.
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(output)
        .kill_on_drop(true);
    command.spawn().context("starting the restored node")
}

/// Compares what the restored node counted with what was counted before its start.
fn compare(found: &Recount, restored: &Restored) -> Result<()> {
    let report = &restored.report;
    let counted = [found.users, found.videos, found.comments, found.messages];
    let expected = [
        report.users,
        report.videos,
        report.comments,
        report.messages,
    ];
    ensure!(
        found.difference_count == 0 && counted == expected,
        "the restored node counts {counted:?} users, videos, comments and messages, and has {} wrong counters; \
         the backup has {expected:?}",
        found.difference_count
    );
    Ok(())
}

/// Users, videos and messages are never deleted, so the running cluster has at least as many.
fn compare_with_running(found: &Recount, live: &Recount) -> Result<()> {
    let nouns = [
        ("users", found.users, live.users),
        ("videos", found.videos, live.videos),
        ("messages", found.messages, live.messages),
    ];
    for (noun, restored, running) in nouns {
        ensure!(
            restored <= running,
            "the backup has {restored} {noun}, and the running cluster only {running}"
        );
    }
    Ok(())
}
