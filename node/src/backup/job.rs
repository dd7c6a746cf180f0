//! Makes backups inside a running node: on demand, and by the cluster's settings `backup.…`.
//!
//! One node makes the scheduled ones: `backup.node`, or the first living member that does not lead. In
//! between it keeps the log, every `backup.log_every_s`. If its log lacks an entry that was not kept yet, no
//! moment after the last backup can be restored, so it makes a new backup at once.
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use futures_util::future::join_all;
use model::id::NodeId;
use tokio::sync::{Notify, watch};
use tokio::time::{MissedTickBehavior, interval};
use transport::network::{Handler, PeerId, Service};

use crate::backup::make::{self, BackupOrder, BackupProgress, BackupSource};
use crate::backup::manifest::{self, BackupManifest, BackupName};
use crate::backup::options::BackupOptions;
use crate::backup::pace::Pace;
use crate::backup::safety::{self, BackupRecord, SafetyHandler};
use crate::backup::store::BackupStore;
use crate::backup::{archive, drill};
use crate::config::settings::S3Config;
use crate::data::bucket::MonitoredBucket;
use crate::data::log_and_state::LogAndState;
use crate::serve::background::BackgroundTasks;
use crate::serve::settings::ClusterSettings;

/// How often a node looks at the settings.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often it looks into the place of the backups, whether one is due.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// How long it waits after a failure.
const PAUSE: Duration = Duration::from_secs(300);
/// How often it asks the other nodes for their latest backup.
const ASK_EVERY: Duration = Duration::from_secs(10);
const DAY_MS: u64 = 24 * 3_600 * 1_000;
/// How often a node looks for a backup behind which it can keep the log, in seconds.
const FIND_EVERY_S: u64 = 10;
/// So many log entries are kept at once, even if it is not time for that. A node has only the last 20,000 that
/// are older than its latest snapshot (`raft.keep_entries`).
const ENTRIES_WAITING_MAX: u64 = 5_000;

/// The backups of this node. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Backups {
    shared: Arc<SharedBackups>,
}

#[derive(Default)]
struct SharedBackups {
    /// What an operator asked for, until it begins.
    order: Mutex<Option<BackupOrder>>,
    ordered: Notify,
    /// The latest one that an operator asked for.
    progress: watch::Sender<BackupProgress>,
    /// Why the latest backup or test restore failed, if it did.
    failure: watch::Sender<Option<String>>,
    /// Why the log is not kept, while that lasts.
    log_failure: watch::Sender<Option<String>>,
    /// The latest one that this node made.
    own: watch::Sender<Option<BackupRecord>>,
    /// The latest one that any node made.
    latest: watch::Sender<Option<BackupRecord>>,
    /// The log has a hole behind the latest backup.
    has_hole: AtomicBool,
}

/// What the job needs of the running node.
pub(crate) struct BackupJob {
    pub(crate) background: BackgroundTasks,
    source: BackupSource,
    settings: ClusterSettings,
    s3: S3Config,
}

impl BackupJob {
    pub(crate) fn new(
        background: &BackgroundTasks,
        stores: &LogAndState,
        bucket: &MonitoredBucket,
        settings: &ClusterSettings,
    ) -> Self {
        Self {
            background: background.clone(),
            source: BackupSource {
                stores: stores.clone(),
                directory: background.directory.clone(),
                replica: background.replica.clone(),
                blobs: bucket.blobs.clone(),
                reserve: background.reserve.clone(),
            },
            settings: settings.clone(),
            s3: bucket.s3().clone(),
        }
    }

    fn options(&self) -> BackupOptions {
        self.settings.used().backup.clone()
    }

    /// Returns the folder of this cluster in the place of the scheduled backups, if this node makes them.
    fn scheduled(&self, options: &BackupOptions) -> Result<Option<BackupStore>> {
        let place = options.place().map_err(anyhow::Error::msg)?;
        let Some(place) = place.filter(|_| self.is_chosen(options)) else {
            return Ok(None);
        };
        let store = BackupStore::open(&place, &self.s3)?;
        Ok(Some(store.folder(&self.cluster_id()?)))
    }

    fn cluster_id(&self) -> Result<String> {
        let identity = self.source.directory.identity()?;
        Ok(identity.context("this node has no identity")?.cluster_id)
    }

    fn is_chosen(&self, options: &BackupOptions) -> bool {
        let me = self.background.me;
        let status = self.background.replica.status();
        // A restored cluster has the setting of the old one, but not its nodes.
        let named = options.node.map(NodeId);
        if let Some(node) = named.filter(|node| status.addresses.contains_key(node)) {
            return me == node;
        }
        let members = self.background.members.borrow();
        let is_alive = |node: &NodeId| {
            *node == me || members.get(&PeerId(node.0)).is_some_and(|it| it.is_alive)
        };
        let mut others = status.addresses.keys().copied();
        let first = others.find(|node| is_alive(node) && status.leader != Some(*node));
        status.leader.is_some() && first.or(status.leader) == Some(me)
    }
}

impl Backups {
    /// Returns the service that tells other nodes about this one.
    pub(crate) fn service(&self, stores: &LogAndState) -> (Service, Arc<dyn Handler>) {
        SafetyHandler::service(stores, self.shared.own.subscribe())
    }

    /// Returns how far the latest backup is that an operator asked for.
    pub(crate) fn progress(&self) -> BackupProgress {
        self.shared.progress.borrow().clone()
    }

    /// Returns why the latest backup or test restore of this node failed, and why it cannot keep the log.
    pub(crate) fn failures(&self) -> Vec<String> {
        let failures = [&self.shared.failure, &self.shared.log_failure].into_iter();
        failures.filter_map(|why| why.borrow().clone()).collect()
    }

    /// Returns the latest complete backup of the cluster, as far as this node knows.
    pub(crate) fn latest(&self) -> Option<BackupRecord> {
        self.shared.latest.borrow().clone()
    }

    /// Asks for a backup. Returns its number, see [`BackupProgress`]. A scheduled one that is under way ends
    /// first.
    ///
    /// # Errors
    /// When another one was asked for and is not complete.
    pub(crate) fn order(&self, order: BackupOrder) -> Result<u64> {
        let mut waiting = self.waiting();
        // Read under the lock, because `begin_ordered` changes both under it.
        let progress = self.progress();
        if waiting.is_some() || progress.is_running {
            bail!("this node is making a backup: wait for its end, or ask another node");
        }
        *waiting = Some(order);
        self.shared.ordered.notify_one();
        Ok(progress.number + 1)
    }

    /// Begins the backup that an operator asked for, if there is one.
    fn begin_ordered(&self) -> Option<BackupOrder> {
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

    fn waiting(&self) -> MutexGuard<'_, Option<BackupOrder>> {
        // Nothing under this lock can panic half way through a change.
        let order = self.shared.order.lock();
        order.unwrap_or_else(PoisonError::into_inner)
    }

    /// Works until the node stops.
    pub(crate) async fn run(self, job: BackupJob) {
        // A restored cluster has the settings of the old one, so it would make backups, too.
        match drill::is_drilled() {
            Ok(false) => {}
            Ok(true) => return,
            Err(error) => {
                tracing::error!(%error, "this node of a drill may stay when its starter is gone");
                return;
            }
        }
        let directory = &job.source.directory;
        let data = directory.path();
        let begun = make::remove_leftovers(data).and_then(|()| drill::remove_leftovers(data));
        match begun.and_then(|()| directory.last_backup()) {
            Ok(last) => drop(self.shared.own.send_replace(last)),
            Err(error) => tracing::warn!(
                error = format!("{error:#}"),
                "this node has forgotten its latest backup"
            ),
        }
        let stop = job.background.stop.clone();
        let work = async {
            tokio::join!(
                self.make_backups(&job),
                self.keep_log(&job),
                self.ask_others(&job)
            )
        };
        tokio::select! {
            () = stop.cancelled() => {}
            _ = work => {}
        }
    }

    async fn make_backups(&self, job: &BackupJob) {
        let mut ticks = interval(LOOK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The settings at the last look into the place, and when the next one is due.
        let mut checked: Option<(BackupOptions, Instant)> = None;
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.shared.ordered.notified() => {}
            }
            if let Some(order) = self.begin_ordered() {
                self.make_one(job, &order, &self.shared.progress).await;
                continue;
            }
            let options = job.options();
            let is_early = checked
                .as_ref()
                .is_some_and(|(then, next)| *then == options && Instant::now() < *next);
            if is_early {
                continue;
            }
            let is_well = match self.due(job, &options).await {
                Ok(Some(order)) => {
                    let progress = watch::Sender::default();
                    self.make_one(job, &order, &progress).await
                }
                Ok(None) => {
                    if options.to.is_none() || !job.is_chosen(&options) {
                        // Another node makes the backups now, or none does.
                        self.shared.failure.send_replace(None);
                    }
                    self.drill_if_due(job, &options).await
                }
                Err(error) => {
                    self.fail("no backup was made", &error);
                    false
                }
            };
            let pause = if is_well { CHECK_EVERY } else { PAUSE };
            checked = Some((options, Instant::now() + pause));
        }
    }

    /// Returns the scheduled backup, if it is time for it and this node makes it.
    async fn due(&self, job: &BackupJob, options: &BackupOptions) -> Result<Option<BackupOrder>> {
        let (Some(store), Ok(Some(to))) = (job.scheduled(options)?, options.place()) else {
            return Ok(None);
        };
        let complete = manifest::complete(&store).await;
        let complete = complete.context("looking for the latest backup")?;
        let (now_ms, every_ms) = (
            manifest::now_ms(),
            u64::try_from(options.every().as_millis())?,
        );
        // A node whose clock was far ahead must not end all further backups.
        let made = complete.iter().filter_map(BackupName::made_ms);
        let made = made.filter(|made_ms| *made_ms < now_ms.saturating_add(every_ms));
        let is_due = now_ms >= made.max().unwrap_or(0).saturating_add(every_ms);
        let must_renew = self.shared.has_hole.load(Ordering::Relaxed);
        Ok((is_due || must_renew).then_some(BackupOrder {
            to,
            keep: Some(options.keep),
            with_blobs: options.with_blobs,
            mib_per_s: options.mib_per_s,
        }))
    }

    /// Makes a backup. Returns whether it is complete.
    async fn make_one(
        &self,
        job: &BackupJob,
        order: &BackupOrder,
        progress: &watch::Sender<BackupProgress>,
    ) -> bool {
        let making = async {
            let store = BackupStore::open(&order.to, &job.s3)?;
            make::make(&job.source, &store, order, progress).await
        };
        let made = making
            .await
            .map(|manifest| self.succeed(job, order, &manifest));
        let made = made.map_err(|error| self.fail("no backup was made", &error));
        let is_complete = made.is_ok();
        progress.send_modify(|progress| {
            progress.is_running = false;
            match made {
                Ok(name) => progress.name = Some(name),
                Err(why) => progress.error = Some(why),
            }
        });
        is_complete
    }

    /// Remembers a complete backup. Returns its name.
    fn succeed(&self, job: &BackupJob, order: &BackupOrder, manifest: &BackupManifest) -> String {
        let name = manifest.name().to_string();
        tracing::info!(name, index = manifest.index, place = %order.to, "a backup is complete");
        self.shared.has_hole.store(false, Ordering::Relaxed);
        self.shared.failure.send_replace(None);
        let record = BackupRecord {
            made_ms: manifest.made_ms,
            index: manifest.index,
            name: name.clone(),
            place: order.to.to_string(),
            drilled_ms: self.latest().and_then(|latest| latest.drilled_ms),
        };
        self.remember(job, record);
        name
    }

    /// Reports a failure. Returns it as `yin status` shows it.
    fn fail(&self, what: &str, error: &anyhow::Error) -> String {
        let error = format!("{error:#}");
        tracing::error!(error, "{what}");
        metrics::counter!("yin_backup_failures_total").increment(1);
        let why = format!("{what}: {error}");
        self.shared.failure.send_replace(Some(why.clone()));
        why
    }

    fn remember(&self, job: &BackupJob, record: BackupRecord) {
        if let Err(error) = job.source.directory.save_last_backup(&record) {
            let error = format!("{error:#}");
            tracing::warn!(error, "the latest backup is forgotten at the next start");
        }
        self.shared.own.send_replace(Some(record.clone()));
        self.shared.latest.send_replace(Some(record));
    }

    /// Restores the latest backup beside this node, if it is time for that. Returns false after a failure.
    async fn drill_if_due(&self, job: &BackupJob, options: &BackupOptions) -> bool {
        let (Some(every_d), Some(latest)) = (options.drill_every_d, self.latest()) else {
            return true;
        };
        let last_ms = latest.drilled_ms.unwrap_or(0);
        let is_due = manifest::now_ms() >= last_ms.saturating_add(every_d * DAY_MS);
        if !is_due || !job.is_chosen(options) {
            return true;
        }
        let Ok(Some(place)) = options.place() else {
            return true;
        };
        let drilled = async {
            let data = job.source.directory.path();
            let cluster_id = job.cluster_id()?;
            let (pace, spare) = (options.mib_per_s, job.source.reserve.bytes());
            drill::run(data, &place, &cluster_id, &job.s3, pace, spare).await
        };
        if let Err(error) = drilled.await {
            self.fail("the latest backup cannot be restored", &error);
            return false;
        }
        self.shared.failure.send_replace(None);
        let drilled_ms = Some(manifest::now_ms());
        self.remember(
            job,
            BackupRecord {
                drilled_ms,
                ..latest
            },
        );
        true
    }

    async fn keep_log(&self, job: &BackupJob) {
        let mut ticks = interval(LOOK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut next, mut last) = (None, Instant::now());
        loop {
            ticks.tick().await;
            let options = job.options();
            let applied = job.source.replica.status().applied_index;
            let waiting = next.map_or(0, |next| applied.saturating_sub(next));
            let every_s = match next {
                Some(_) => options.log_every_s,
                None => options.log_every_s.min(FIND_EVERY_S),
            };
            let is_early = last.elapsed() < Duration::from_secs(every_s);
            if is_early && waiting < ENTRIES_WAITING_MAX {
                continue;
            }
            last = Instant::now();
            let kept = self.keep_log_once(job, &options, &mut next).await;
            let why = kept.err().map(|error| {
                format!("writes since the latest backup cannot be restored, since the log is not kept: {error:#}")
            });
            let before = self.shared.log_failure.send_replace(why.clone());
            if let Some(why) = why {
                next = None;
                metrics::counter!("yin_backup_failures_total").increment(1);
                if before.is_none() {
                    tracing::error!(why, "the log is not kept beside the backups; trying again");
                }
            }
        }
    }

    /// Keeps the entries from `next` on; `None`: from the first one that the place lacks.
    async fn keep_log_once(
        &self,
        job: &BackupJob,
        options: &BackupOptions,
        next: &mut Option<u64>,
    ) -> Result<()> {
        let Some(store) = job.scheduled(options)? else {
            *next = None;
            return Ok(());
        };
        let log = &job.source.stores.log;
        // Behind a hole, the log can only be kept for the next backup.
        if next.is_none() && !self.shared.has_hole.load(Ordering::Relaxed) {
            *next = archive::next_entry(log, &store).await?;
        }
        if next.is_none() {
            *next = archive::next_after_begun(log, &store).await?;
        }
        let Some(first) = next else {
            return Ok(());
        };
        let last = job.source.replica.status().applied_index;
        let pace = Pace::new(options.mib_per_s);
        if !archive::keep(&job.source, &store, first, last, &pace).await? {
            let first = *first;
            tracing::error!(
                first,
                "the log lacks entries that were not kept yet: this node makes a new backup at once"
            );
            self.shared.has_hole.store(true, Ordering::Relaxed);
            *next = None;
        }
        Ok(())
    }

    /// Finds out which backup is the latest, for `yin status` and the metrics.
    async fn ask_others(&self, job: &BackupJob) {
        let mut ticks = interval(ASK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let background = &job.background;
            let members = background.replica.status().addresses;
            let others = members.into_keys().filter(|node| *node != background.me);
            let asked = others.map(|node| safety::ask(&*background.network, PeerId(node.0)));
            // Nodes that are down or run an older build know nothing that matters here.
            let reports = join_all(asked).await.into_iter().flatten();
            let own = self.shared.own.borrow().clone();
            let backups: Vec<_> = reports.filter_map(|it| it.backup).chain(own).collect();
            let drilled_ms = backups.iter().filter_map(|backup| backup.drilled_ms).max();
            let latest = backups.into_iter().max_by_key(|backup| backup.made_ms);
            let made_s = latest.as_ref().map_or(0, |backup| backup.made_ms / 1_000);
            metrics::gauge!("yin_backup_time_seconds").set(made_s as f64);
            let latest = latest.map(|backup| BackupRecord {
                drilled_ms,
                ..backup
            });
            self.shared.latest.send_replace(latest);
        }
    }
}
