//! Applies the cluster settings to this node, and reports the applied revision to other nodes.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use api_common::options::{Current, Options};
use api_common::words::WordReview;
use futures_util::future::{BoxFuture, join_all};
use jobs::{Job, Progress, Spec};
use model::cluster::setting;
use model::id::NodeId;
use raft::interface::Consistency;
use raft::replica::Replica;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use transport::network::{Handler, HandlerFuture, Network, PeerId, Service, TrafficClass};
use transport::rpc::{Responder, Rpc};
use yin_backup::options::BackupOptions;
use yin_data::bucket::MonitoredBucket;

use crate::config::cluster_options::{ClusterOptions, OwnLimits};
use crate::telemetry;

/// Queries which settings a node uses.
const SETTINGS: Rpc<SettingsRequest, UsedSettings> =
    Rpc::new(75, TrafficClass::Forward, "settings");

/// How often a node looks for changed settings. This costs two reads of its state. Each write would cost more
/// if the node looked at the events of all commands instead.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// The same while another node waits for a change to be in force here.
const FAST_POLL_EVERY: Duration = Duration::from_millis(20);
/// How long a node may take to read its own state. After a start it first has to catch up.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a change may take to be in force on all nodes, before those that are late are named.
const REACH_TIMEOUT: Duration = Duration::from_secs(3);
/// A file that did not change for this long is taken to be completely copied.
const FILE_SETTLE_TIME: Duration = Duration::from_secs(2);

/// The request to a node. A new field must be the last one, because older builds ignore the rest.
#[derive(Debug, Serialize, Deserialize)]
struct SettingsRequest {
    /// The response may wait until the node uses settings of this revision.
    revision: u64,
}

/// The settings that a node uses. A new field must be the last one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UsedSettings {
    /// `None`: the node has not read them yet.
    pub(crate) revision: Option<u64>,
    /// Why it does not use a stored value, by its name.
    pub(crate) problems: BTreeMap<String, String>,
}

/// The cluster's settings on this node. Clones share them.
#[derive(Clone)]
pub(crate) struct ClusterSettings {
    own: Arc<Options>,
    bucket: MonitoredBucket,
    replica: Replica,
    network: Arc<dyn Network>,
    used: watch::Sender<Arc<ClusterOptions>>,
    /// What an operator wants to limit on this node only.
    own_limits: watch::Sender<OwnLimits>,
    look: Arc<Notify>,
}

impl ClusterSettings {
    /// `own`: the options in this node's own configuration.
    pub(crate) fn new(
        own: &Options,
        bucket: &MonitoredBucket,
        replica: &Replica,
        network: &Arc<dyn Network>,
    ) -> Self {
        Self {
            own: Arc::new(own.clone()),
            bucket: bucket.clone(),
            replica: replica.clone(),
            network: network.clone(),
            used: watch::Sender::new(Arc::new(ClusterOptions::new(own.clone()))),
            own_limits: watch::Sender::default(),
            look: Arc::default(),
        }
    }

    /// Returns the service that responds other nodes.
    pub(crate) fn service(&self) -> (Service, Arc<dyn Handler>) {
        SETTINGS.handler(Arc::new(self.clone()))
    }

    /// Returns what this node uses.
    pub(crate) fn used(&self) -> Arc<ClusterOptions> {
        self.used.borrow().clone()
    }

    /// Returns a function that reads the settings `backup.…` in force.
    pub(crate) fn backup_options(&self) -> Current<BackupOptions> {
        let used = self.used.subscribe();
        Arc::new(move || used.borrow().backup.clone())
    }

    /// Returns what this node would use without settings of the cluster.
    pub(crate) fn own(&self) -> ClusterOptions {
        ClusterOptions::new(Options::clone(&self.own))
    }

    /// Makes limits stricter on this node until it ends, without the other nodes. Returns once they hold.
    pub(crate) async fn limit_this_node(&self, limits: &OwnLimits) -> Result<()> {
        self.own_limits.send_replace(limits.clone());
        self.look.notify_one();
        let mut used = self.used.subscribe();
        let in_force = used.wait_for(|used| used.own_limits == *limits);
        let in_force = timeout(READ_TIMEOUT, in_force).await;
        in_force.context("this node cannot read its state")??;
        Ok(())
    }

    /// Waits until this node uses the latest settings of the cluster.
    pub(crate) async fn catch_up(&self) -> Result<()> {
        let reading = self.replica.read(Consistency::Linearizable, READ_TIMEOUT);
        let revision = setting::revision(&reading.await?.view)?;
        let used = self.reached(revision, READ_TIMEOUT).await;
        ensure!(
            used.revision >= Some(revision),
            "this node has not applied the latest settings yet: repeat the command"
        );
        Ok(())
    }

    /// Returns the job that applies changed settings to this node.
    pub(crate) fn job(&self, app: api::App) -> Box<dyn Job> {
        Box::new(ApplySettings(self.clone(), app))
    }

    async fn update(&self, app: &api::App) -> Result<()> {
        let reading = self.replica.read(Consistency::Local, READ_TIMEOUT).await?;
        let revision = setting::revision(&reading.view)?;
        let before = self.used();
        let own_limits = self.own_limits.borrow().clone();
        let is_same = before.revision == Some(revision) && before.own_limits == own_limits;
        if is_same && !has_arrived(before.awaited_file.clone()).await? {
            return Ok(());
        }
        let own = Arc::clone(&self.own);
        let me = NodeId(self.network.me().0);
        // A file with sensitive words may be long.
        let read = move || ClusterOptions::read(&own, me, &reading.view);
        let mut now = tokio::task::spawn_blocking(read).await??;
        now.tighten(&own_limits);
        if now.awaited_file.is_some() && before.revision.is_some() {
            // The words in use stay, even if their own file is gone, too.
            now.api.words.file.clone_from(&before.api.words.file);
        }
        review_words(&before, &mut now).await?;
        self.apply(app, &before, &mut now).await;
        for (setting, reason) in &now.problems {
            if before.problems.get(setting) != Some(reason) {
                tracing::warn!(setting, reason, "cannot apply a cluster setting");
            }
        }
        if revision > 0 {
            tracing::info!(revision, "applied changed cluster settings");
        }
        self.used.send_replace(Arc::new(now));
        app.health.set_settings_revision(Some(revision));
        Ok(())
    }

    /// Lets each part of this node use the options in `now`. If one part fails, that is a problem of its settings
    /// only: it must not keep the others back, or the node from being ready.
    async fn apply(&self, app: &api::App, before: &ClusterOptions, now: &mut ClusterOptions) {
        if now.api != before.api {
            let app = app.clone();
            let options = now.api.clone();
            // Building the search for many sensitive words takes a while.
            let set = tokio::task::spawn_blocking(move || app.set_options(options)).await;
            let set = set.map_err(anyhow::Error::from);
            if let Err(error) = set.and_then(|set| set.map_err(anyhow::Error::from)) {
                now.api = before.api.clone();
                now.problems.insert("api".to_owned(), format!("{error:#}"));
            }
        }
        self.replica.breaker().set_rules(now.breakers.leader);
        if let Some(breaker) = self.bucket.breaker() {
            breaker.set_rules(now.breakers.bucket);
        }
        if now.log_filter != before.log_filter
            && let Err(error) = telemetry::set_filter(now.log_filter.as_deref().unwrap_or_default())
        {
            let reason = format!("{error:#}");
            now.problems.insert("log.filter".to_owned(), reason);
        }
    }

    /// Waits until this node uses settings of `revision`, or `limit` has ended. Returns what it uses then.
    async fn reached(&self, revision: u64, limit: Duration) -> UsedSettings {
        let mut used = self.used.subscribe();
        let reached = async {
            loop {
                self.look.notify_one();
                let has_it = used.wait_for(|used| used.revision >= Some(revision));
                if timeout(FAST_POLL_EVERY, has_it).await.is_ok() {
                    return;
                }
            }
        };
        // The response tells whether it was reached.
        let _ = timeout(limit, reached).await;
        let used = self.used();
        UsedSettings {
            revision: used.revision,
            problems: used.problems.clone(),
        }
    }

    /// Waits until all of `nodes` use settings of `revision`, for some seconds at most. Returns what each
    /// uses then, or why it does not respond.
    pub(crate) async fn used_by(
        &self,
        nodes: Vec<NodeId>,
        revision: u64,
    ) -> Vec<(NodeId, Result<UsedSettings>)> {
        let requested = nodes.into_iter().map(|node| async move {
            let response = self.used_by_node(node, revision).await;
            (node, response)
        });
        join_all(requested).await
    }

    /// Like [`Self::used_by`], for one node.
    async fn used_by_node(&self, node: NodeId, revision: u64) -> Result<UsedSettings> {
        let peer = PeerId(node.0);
        if peer == self.network.me() {
            return Ok(self.reached(revision, REACH_TIMEOUT).await);
        }
        let request = SettingsRequest { revision };
        // The other node responds before this time has ended.
        let timeout = REACH_TIMEOUT + Duration::from_secs(1);
        let response = SETTINGS.call(&*self.network, peer, &request, timeout);
        Ok(response.await?)
    }
}

struct ApplySettings(ClusterSettings, api::App);

impl Job for ApplySettings {
    fn spec(&self) -> Spec {
        Spec::every_node("apply-settings").every(POLL_EVERY)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move { self.0.update(&self.1).await.map(|()| Progress::Done) })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.0.look.notified().await;
        })
    }
}

/// Checks the sensitive words in `now`, if they changed. List and file are loaded together, so while the file
/// cannot be read, both stay as they were `before`.
async fn review_words(before: &ClusterOptions, now: &mut ClusterOptions) -> Result<()> {
    let old = &before.api.words;
    let new = now.api.words.clone();
    now.words = before.words.clone();
    if before.revision.is_some() && (&old.list, &old.file) == (&new.list, &new.file) {
        return Ok(());
    }
    match tokio::task::spawn_blocking(move || WordReview::new(&new)).await? {
        Ok(review) => now.words = review,
        Err(reason) => {
            now.problems.insert("api.words.list".to_owned(), reason);
            now.cluster_values.remove("api.words.list");
            let file = std::mem::replace(&mut now.api.words.file, old.file.clone());
            now.awaited_file = now.awaited_file.take().or(file);
            now.api.words.list.clone_from(&old.list);
        }
    }
    Ok(())
}

/// Returns whether the file with sensitive words for which this node waits can be read now.
async fn has_arrived(awaited: Option<String>) -> Result<bool> {
    let Some(path) = awaited else {
        return Ok(false);
    };
    let look = move || {
        let changed = std::fs::metadata(&path).and_then(|file| file.modified());
        let is_growing =
            changed.is_ok_and(|time| time.elapsed().is_ok_and(|it| it < FILE_SETTLE_TIME));
        // `problems` has the reason already.
        !is_growing && api_common::words::check_file(&path).is_ok()
    };
    Ok(tokio::task::spawn_blocking(look).await?)
}

impl Responder<SettingsRequest, UsedSettings> for ClusterSettings {
    fn respond(
        &self,
        _from: PeerId,
        request: SettingsRequest,
        left: Duration,
    ) -> HandlerFuture<'_, UsedSettings> {
        Box::pin(async move {
            let limit = left.min(REACH_TIMEOUT);
            Ok(self.reached(request.revision, limit).await)
        })
    }
}
