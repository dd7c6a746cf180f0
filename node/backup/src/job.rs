//! Runs the backup tasks inside a node: on demand, and by the cluster's settings `backup.…`.
//!
//! One node, the *archiver*, archives the log every `backup.log_every_s` and makes a backup whenever one is due:
//! by the schedule, on a new timeline, or because the archived log has a gap. If it dies, another takes over.
mod archiver;
mod deadline;
mod recovery;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use api_common::options::Current;
use gossip::members::MemberList;
use model::cluster::backup::{self, BackupEvent, BackupTask};
use parking_lot::{Mutex, MutexGuard};
use raft::interface::Consistency;
use raft::replica::Replica;
use storage::state::SharedView;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;
use yin_data::backup_location::BackupLocation;

use crate::create::BackupParams;
use crate::health::BackupHealth;
use crate::options::BackupOptions;
use crate::progress::BackupProgress;
use crate::source::BackupSource;
use crate::store::BackupAccess;
use crate::tasks::{Depth, Survey};
use crate::video_archive::VideoArchive;
use crate::{create, drill, retention, tasks};

/// How often a node checks whether a task is due.
const TICK: Duration = Duration::from_secs(1);
/// The pause after an automatic backup or a test restore, and after a failure of either.
const PAUSE: Duration = Duration::from_secs(5);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(300);
/// The longest interval of archiving while the location is not in order, in seconds.
const RETRY_S: u64 = 10;
/// With this many new log entries, archiving does not wait for its interval. A node keeps only 20,000 that are
/// older than its latest snapshot (`Limits::keep_entries`).
const BACKLOG_MAX: u64 = 5_000;
/// An idle site archives to a bucket only after this many entries, or with the next mark of the blob sweep.
const IDLE_BACKLOG_MAX: u64 = 100;
/// How often, and for how long, a round of archiving reads the contents of the location. A bucket is read daily.
const READ_EVERY: Duration = Duration::from_secs(3_600);
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a stopping node tries to archive the rest of the log, and to record that.
const FINAL_ARCHIVE_TIMEOUT: Duration = Duration::from_secs(15);
const FINAL_REPORT_TIMEOUT: Duration = Duration::from_secs(1);
const FINAL_MIB_PER_S: u64 = 10_000;
const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// The backups of this node. Clones share them.
#[derive(Clone, Default)]
pub struct Backups {
    pub access: BackupAccess,
    pub video_archive: Arc<tokio::sync::Mutex<VideoArchive>>,
    shared: Arc<SharedBackups>,
}

#[derive(Default)]
struct SharedBackups {
    /// What an operator requested, until it begins.
    order: Mutex<Option<BackupParams>>,
    ordered: Notify,
    /// The latest one that an operator requested.
    progress: watch::Sender<BackupProgress>,
    /// Held during a round of archiving.
    archiving: tokio::sync::Mutex<()>,
    /// The result of the latest round; `None` if it failed, or this node is not the archiver.
    survey: watch::Sender<Option<Survey>>,
    /// Why the latest round failed, if the cluster's state could not record that.
    unreported: watch::Sender<Option<String>>,
}

/// What the job needs of the running node.
pub struct BackupJob {
    pub source: BackupSource,
    pub settings: Current<BackupOptions>,
    pub members: watch::Receiver<Arc<MemberList>>,
    pub started: Instant,
}

impl BackupJob {
    fn options(&self) -> BackupOptions {
        (self.settings)()
    }
}

impl Backups {
    pub fn new(access: BackupAccess) -> Self {
        Self {
            access,
            ..Self::default()
        }
    }

    /// Returns the progress of the latest backup that an operator requested.
    pub fn progress(&self) -> BackupProgress {
        self.shared.progress.borrow().clone()
    }

    /// Returns the health of the cluster's backups.
    pub async fn health(&self, replica: &Replica, options: &BackupOptions) -> Result<BackupHealth> {
        let mut health = BackupHealth::of(&local_view(replica).await?, options)?;
        health
            .warnings
            .extend(self.shared.unreported.borrow().clone());
        Ok(health)
    }

    /// Requests a backup. Returns its number, see [`BackupProgress`]. A scheduled one that is in progress ends
    /// first.
    pub fn order(&self, order: BackupParams) -> Result<u64> {
        let mut waiting = self.waiting();
        // Read under the lock, because `begin_ordered` changes both under it.
        let progress = self.progress();
        if waiting.is_some() || progress.is_running {
            bail!(
                "this node is already creating a backup: wait until it finishes, or use another node"
            );
        }
        *waiting = Some(order);
        self.shared.ordered.notify_one();
        Ok(progress.number + 1)
    }

    /// Begins the backup that an operator requested, if there is one.
    fn begin_ordered(&self) -> Option<BackupParams> {
        let mut waiting = self.waiting();
        let order = waiting.take()?;
        self.shared.progress.send_modify(|progress| {
            *progress = BackupProgress {
                number: progress.number + 1,
                is_running: true,
                ..BackupProgress::default()
            };
        });
        Some(order)
    }

    fn waiting(&self) -> MutexGuard<'_, Option<BackupParams>> {
        self.shared.order.lock()
    }

    /// Works until `stop`.
    pub async fn run(self, job: BackupJob, stop: CancellationToken) {
        // A restored cluster has the settings of the old one, so it would make backups, too.
        match drill::is_drilled() {
            Ok(false) => {}
            Ok(true) => return,
            Err(error) => {
                tracing::error!(%error, "the node of this test restore may outlive its parent process");
                return;
            }
        }
        let data = job.source.directory.path();
        if let Err(error) = recovery::remove_leftovers(data) {
            tracing::warn!(
                error = format!("{error:#}"),
                "files of an interrupted backup or repair remain"
            );
        }
        let work = async {
            tokio::join!(
                self.make_backups(&job),
                self.archive_log(&job),
                self.record_writes(&job),
                self.publish_health(&job)
            )
        };
        tokio::select! {
            () = stop.cancelled() => {}
            _ = work => {}
        }
    }

    /// Archives the rest of the log. Call it after the last request of a client. Every node does so, because all
    /// may be stopping at the same time. A failure of the archiver is stored for `yin drain`.
    pub async fn finish(&self, job: &BackupJob) {
        let source = &job.source;
        let options = job.options();
        let is_archiver = job.duty(&options).await.is_some();
        let archiving = async {
            let Ok(Some(location)) = options.location() else {
                return Ok(());
            };
            let _round = self.shared.archiving.lock().await;
            // No client is left whom the copies could slow down.
            let options = BackupOptions {
                mib_per_s: FINAL_MIB_PER_S,
                ..options.clone()
            };
            let survey = tasks::archive_rest(source, &location, &options).await?;
            if let Some(survey) = survey.filter(|_| is_archiver) {
                // The next archiver reports it if this node cannot.
                let _ = timeout(
                    FINAL_REPORT_TIMEOUT,
                    tasks::report_archiving(source, &location, &Ok(survey)),
                )
                .await;
            }
            anyhow::Ok(())
        };
        let archived = timeout(FINAL_ARCHIVE_TIMEOUT, archiving).await;
        let archived = archived
            .context("the backup location does not respond, or is too slow for the new videos");
        let failure = archived.flatten().err().map(|error| format!("{error:#}"));
        match &failure {
            Some(error) if is_archiver => {
                tracing::error!(error, "the latest writes are not in the backup");
            }
            Some(error) => tracing::warn!(error, "the rest of the log is left to the archiver"),
            None => {}
        }
        if let Err(error) = source
            .directory
            .save_unarchived(failure.filter(|_| is_archiver))
        {
            tracing::warn!(
                error = format!("{error:#}"),
                "the result of archiving was not stored"
            );
        }
    }

    async fn make_backups(&self, job: &BackupJob) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // No automatic work before this time, unless the settings change.
        let mut pause: Option<(BackupOptions, Instant)> = None;
        let mut expired_at = None;
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.shared.ordered.notified() => {}
            }
            if let Some(order) = self.begin_ordered() {
                self.make_one(job, &order, &self.shared.progress).await;
                continue;
            }
            if let Err(error) = self.expire_backups(job, &mut expired_at).await {
                tracing::debug!(%error, "checking whether backups have expired");
            }
            let options = job.options();
            if pause
                .as_ref()
                .is_some_and(|(then, end)| *then == options && Instant::now() < *end)
            {
                continue;
            }
            match self.do_what_is_due(job, &options).await {
                Ok(Some(length)) => {
                    pause = Some((options, Instant::now() + length));
                    // A successful backup clears the recorded failure of the expiry, so repeat that.
                    expired_at = expired_at.filter(|_| length == PAUSE_AFTER_FAILURE);
                }
                Ok(None) => {}
                Err(error) => tracing::debug!(%error, "checking whether a backup is due"),
            }
        }
    }

    /// Makes a backup or a test restore, if one is due. Returns the pause after it.
    async fn do_what_is_due(
        &self,
        job: &BackupJob,
        options: &BackupOptions,
    ) -> Result<Option<Duration>> {
        let survey = self.shared.survey.borrow().clone();
        let location = options.location().map_err(anyhow::Error::msg)?;
        let Some(survey) = survey.filter(|it| Some(&it.location) == location.as_ref()) else {
            return Ok(None);
        };
        let (due, drilled_ms_ago) = {
            let view = local_view(&job.source.replica).await?;
            let drilled = backup::status(&view)?
                .drilled
                .map(|time| time.elapsed_ms(&view));
            (
                survey.due(&view, options)?,
                drilled.transpose()?.unwrap_or(u64::MAX),
            )
        };
        let is_success = if let Some(order) = due {
            self.make_one(job, &order, &watch::Sender::default()).await
        } else if options
            .drill_every_d
            .is_some_and(|days| drilled_ms_ago >= days * DAY_MS)
        {
            drill(&job.source, &survey.location, options).await
        } else {
            return Ok(None);
        };
        Ok(Some(if is_success {
            PAUSE
        } else {
            PAUSE_AFTER_FAILURE
        }))
    }

    /// Creates a backup. Returns whether it is complete.
    async fn make_one(
        &self,
        job: &BackupJob,
        order: &BackupParams,
        progress: &watch::Sender<BackupProgress>,
    ) -> bool {
        let source = &job.source;
        let options = job.options();
        let made = create::make(source, order, progress).await;
        let made = made.map_err(|error| failed("the backup failed", &error));
        if let Ok(name) = &made {
            tracing::info!(%name, location = %order.to, "a backup is complete");
        }
        // A failure in another location concerns only the operator who named it.
        if options
            .location()
            .is_ok_and(|it| it.as_ref() == Some(&order.to))
        {
            let outcome = |task, reason| tasks::outcome(source, &order.to, task, reason);
            let mut events = vec![outcome(BackupTask::Backup, made.as_ref().err().cloned())];
            if made.is_ok() && order.retention.is_some() {
                let warnings = progress.borrow().warnings.clone();
                events.push(outcome(
                    BackupTask::Prune,
                    warnings
                        .into_iter()
                        .find(|it| it.starts_with(retention::FAILED)),
                ));
            }
            record(source, events).await;
            if made.is_ok() && job.duty(&options).await.is_some() {
                self.archive_once(job, &order.to, &options, Depth::Manifest)
                    .await;
            }
        }
        let is_complete = made.is_ok();
        progress.send_modify(|progress| {
            progress.is_running = false;
            match made {
                Ok(name) => progress.name = Some(name.to_string()),
                Err(cause) => progress.error = Some(yin_data::permissions::with_user_id(cause)),
            }
        });
        is_complete
    }

    async fn archive_log(&self, job: &BackupJob) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The settings at the latest round, and its time; when contents were last read.
        let mut latest: Option<(BackupOptions, Instant)> = None;
        let mut read: Option<Instant> = None;
        let mut archived_key = None;
        loop {
            ticks.tick().await;
            let options = job.options();
            let Some(location) = job.duty(&options).await else {
                self.shared.survey.send_replace(None);
                self.shared.unreported.send_replace(None);
                latest = None;
                continue;
            };
            // Other servers reject a site that has lost its key, so a new one is archived at once.
            match federation_key(&job.source.replica).await {
                Ok(key) if key != archived_key => {
                    archived_key = key;
                    latest = None;
                }
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "checking for a new key of federation"),
            }
            let survey = self.shared.survey.borrow().clone();
            let applied = job.source.replica.status().applied_index;
            let backlog = survey
                .as_ref()
                .map_or(0, |it| applied.saturating_sub(it.applied));
            let is_in_order = survey.as_ref().is_some_and(|it| it.defect.is_none())
                && job.source.integrity.record.lock().corrupt_copies.is_empty();
            let every_s = options
                .log_every_s
                .min(if is_in_order { u64::MAX } else { RETRY_S });
            let is_early = latest
                .as_ref()
                .is_some_and(|(then, time)| *then == options && time.elapsed().as_secs() < every_s);
            if is_early && backlog < BACKLOG_MAX {
                continue;
            }
            // Requests to a bucket are billed. After an error, a full round reports what is wrong.
            let is_billed = !matches!(location, BackupLocation::Directory(_));
            if is_billed
                && is_in_order
                && backlog < IDLE_BACKLOG_MAX
                && let Some((survey, (then, time))) = survey.zip(latest.as_mut())
                && *then == options
                && survey
                    .confirm_if_idle(&job.source, applied)
                    .await
                    .is_ok_and(|is_idle| is_idle)
            {
                *time = Instant::now();
                continue;
            }
            let read_every = READ_EVERY * if is_billed { 24 } else { 1 };
            let depth = if !is_in_order || read.is_none_or(|time| time.elapsed() >= read_every) {
                read = Some(Instant::now());
                Depth::Contents(READ_TIMEOUT)
            } else if job.source.copies_videos(&options, &location) {
                // With copies of the videos, the listing of all files is long.
                Depth::Manifest
            } else {
                Depth::Names
            };
            latest = Some((options.clone(), Instant::now()));
            self.archive_once(job, &location, &options, depth).await;
        }
    }

    async fn archive_once(
        &self,
        job: &BackupJob,
        location: &BackupLocation,
        options: &BackupOptions,
        depth: Depth,
    ) {
        let _round = self.shared.archiving.lock().await;
        let result = tasks::archive_log(&job.source, location, options, depth).await;
        let reported = tasks::report_archiving(&job.source, location, &result).await;
        let failure = result.as_ref().err().map(tasks::archiving_failure);
        if let Some(error) = &failure {
            metrics::counter!("yin_backup_failures_total").increment(1);
            tracing::error!(error, "archiving failed; retrying");
        }
        self.shared
            .unreported
            .send_replace(failure.filter(|_| reported.is_err()));
        self.shared.survey.send_replace(result.ok());
    }

    async fn publish_health(&self, job: &BackupJob) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            match self.health(&job.source.replica, &job.options()).await {
                Ok(health) => health.publish(),
                Err(error) => tracing::debug!(%error, "reading the health of backups"),
            }
        }
    }
}

/// Restores the latest moment beside this node. Returns whether that succeeded and was recorded.
async fn drill(source: &BackupSource, location: &BackupLocation, options: &BackupOptions) -> bool {
    let drilled = drill::run(source, location, options).await;
    let failure = drilled
        .err()
        .map(|error| failed("the test restore failed", &error));
    let is_success = failure.is_none();
    let mut events = vec![tasks::outcome(source, location, BackupTask::Drill, failure)];
    events.extend(is_success.then_some(BackupEvent::Drilled));
    let is_recorded = source.report(events).await.inspect_err(|error| {
        tracing::warn!(%error, "the result of the test restore was not recorded");
    });
    is_success && is_recorded.is_ok()
}

async fn record(source: &BackupSource, events: Vec<BackupEvent>) {
    if let Err(error) = source.report(events).await {
        tracing::warn!(%error, "the result of the backup was not recorded");
    }
}

/// Logs and counts a failure. Returns it as `yin status` shows it.
fn failed(what: &str, error: &anyhow::Error) -> String {
    let error = format!("{error:#}");
    tracing::error!(error, "{what}");
    metrics::counter!("yin_backup_failures_total").increment(1);
    format!("{what}: {error}")
}

/// Identifies the key with which the site signs activities, if it has one.
async fn federation_key(replica: &Replica) -> Result<Option<u64>> {
    let site = model::federation::site::stored(&local_view(replica).await?)?;
    Ok(site.map(|it| it.rotation))
}

async fn local_view(replica: &Replica) -> Result<SharedView> {
    Ok(replica.read(Consistency::Local, TICK).await?.view)
}
