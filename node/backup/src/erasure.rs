//! The job that removes deleted data from this node's own files: see [`model::privacy::erasure`].
//!
//! A pass begins a new log segment, and waits until followers and backups no longer need the earlier ones. It
//! then builds a snapshot, purges the log, and rewrites the files of the state. After a restart it begins again.
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use api_common::options::Current;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::cluster::backup;
use model::privacy::erasure::{Place, ReportErasure, Schedule};
use model::time::Timestamp;
use storage::log::LogStore as _;
use storage::state::SharedView;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::options::BackupOptions;
use crate::source::BackupSource;

pub const JOB: &str = "erase-files";
/// Followers get at most this long to fetch the entries before they are purged. Later they need a snapshot.
const GRACE_MAX: Duration = Duration::from_secs(600);
/// In a directory with corrupt data: the request time at which a pass first saw it.
const SEEN: &str = "seen";

/// Runs a pass whenever an eighth of the deadline has passed.
pub struct EraseFiles {
    source: BackupSource,
    settings: Current<BackupOptions>,
    pass: Option<Pass>,
}

#[derive(Clone, Copy)]
struct Pass {
    /// Its start, in request time.
    clean_before: Timestamp,
    begun: Instant,
    /// The log is purged up to this entry, which is in the new segment.
    cut: u64,
    /// When followers and backups no longer needed the entries up to the cut.
    released: Option<Instant>,
}

impl EraseFiles {
    pub fn job(source: BackupSource, settings: Current<BackupOptions>) -> Box<dyn Job> {
        Box::new(Self {
            source,
            settings,
            pass: None,
        })
    }

    async fn begin(&self, schedule: &Schedule) -> Result<Pass> {
        let log = &self.source.stores.log;
        log.seal().await.context("starting a log segment")?;
        let applied = self.source.replica.status().applied_index;
        Ok(Pass {
            clean_before: schedule.now,
            begun: Instant::now(),
            cut: log.status().last.unwrap_or(applied) + 1,
            released: None,
        })
    }

    /// Returns whether backups no longer need the entries up to the cut. The entry after it links the next
    /// archived segment to the last one, so it stays.
    fn is_archived(&self, view: &SharedView, schedule: &Schedule, pass: Pass) -> Result<bool> {
        let status = backup::status(view)?;
        let location = (self.settings)().location();
        Ok(match location.map_err(anyhow::Error::msg)? {
            Some(location) => status
                .restorable
                .is_some_and(|it| it.location == location.to_string() && it.index > pass.cut),
            // The next manual backup would archive them, but there may never be one.
            None => {
                status.latest.is_none_or(|it| it.index > pass.cut)
                    || schedule.age_ms(Some(pass.clean_before)) >= 2 * schedule.step_ms()
            }
        })
    }

    /// Returns false while the log is not purged yet.
    async fn complete(&self, schedule: &Schedule, pass: Pass) -> Result<bool> {
        let BackupSource {
            replica, stores, ..
        } = &self.source;
        if replica.status().snapshot_index < pass.cut {
            replica.snapshot_now().await?;
        }
        replica.purge_log(pass.cut).await?;
        if stores.log.has_sealed_segments()? {
            return Ok(false);
        }
        let state = stores.state.clone();
        let scrubbing = spawn_blocking(move || state.scrub()).await??;
        scrubbing.await.context("compacting the state")??;
        for path in self.source.directory.kept_corruption()? {
            let schedule = schedule.clone();
            let shown = path.display().to_string();
            let expired = spawn_blocking(move || expire_corrupt(&path, &schedule)).await?;
            expired.with_context(|| format!("deleting {shown}"))?;
        }
        let report = ReportErasure {
            place: Place::Node(self.source.me),
            clean_before: pass.clean_before,
        };
        self.source.write(report.into()).await?;
        tracing::info!(
            purged_index = pass.cut,
            "removed deleted data from the files of this node"
        );
        Ok(true)
    }
}

impl Job for EraseFiles {
    fn spec(&self) -> Spec {
        let spec = Spec::every_node(JOB);
        spec.every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let reading = self.source.read_local().await?;
            let Some(schedule) = Schedule::of(&reading.view)? else {
                return Ok(Progress::Done);
            };
            let backlog_ms = schedule.backlog_ms(&reading.view, Place::Node(self.source.me))?;
            let status = self.source.replica.status();
            // A node that replays old entries would purge its log again and again.
            if backlog_ms < schedule.step_ms() || !status.is_recovered {
                self.pass = None;
                return Ok(Progress::Done);
            }
            ensure!(
                !status.is_disk_low,
                "deleted data cannot be removed from the files while the disk is nearly full"
            );
            // A purge before the start of the pass does not release the segments that it sealed.
            if self.pass.is_some_and(|it| status.purged_index >= it.cut)
                && self.source.stores.log.has_sealed_segments()?
            {
                self.pass = None;
            }
            let Some(mut pass) = self.pass else {
                self.pass = Some(self.begin(&schedule).await?);
                return Ok(Progress::Done);
            };
            let grace = match status.addresses.len() {
                1 => Duration::ZERO,
                _ => Duration::from_millis(schedule.step_ms() / 8).min(GRACE_MAX),
            };
            let is_ready = pass.begun.elapsed() >= grace
                && reading.position.index > pass.cut
                && self.is_archived(&reading.view, &schedule, pass)?;
            // An open view would keep deleted data.
            drop(reading);
            pass.released = pass.released.or(is_ready.then(Instant::now));
            self.pass = Some(pass);
            // Rewriting the state slows a node down, so voters take turns, and a majority stays fast.
            let earlier = status
                .voters
                .iter()
                .filter(|voter| **voter < self.source.me)
                .count();
            let delay = grace * u32::try_from(earlier)?;
            let is_turn = pass.released.is_some_and(|it| it.elapsed() >= delay);
            if is_ready && is_turn && self.complete(&schedule, pass).await? {
                self.pass = None;
            }
            Ok(Progress::Done)
        })
    }
}

/// Deletes a `damaged-N` directory a quarter of the deadline after this function first saw it.
fn expire_corrupt(path: &Path, schedule: &Schedule) -> std::io::Result<()> {
    let seen = match std::fs::read_to_string(path.join(SEEN)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        text => text?.parse().ok().map(Timestamp),
    };
    if seen.is_none() {
        return std::fs::write(path.join(SEEN), schedule.now.0.to_string());
    }
    if schedule.age_ms(seen) >= 2 * schedule.step_ms() {
        std::fs::remove_dir_all(path)?;
        tracing::warn!(path = %path.display(), "deleted corrupt data because of the erasure deadline");
    }
    Ok(())
}
