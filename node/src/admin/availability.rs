//! Queries the current state of the members, before a command relies on them.
//!
//! Gossip is not sufficient: it reports a failed or draining node only after seconds, and an operator's next
//! command may come sooner.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::join_all;
use model::id::NodeId;
use raft::interface::Consistency;
use raft::plan::{PROMOTION_LAG_MAX, Standing};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use transport::network::{Handler, HandlerError, HandlerFuture, PeerId, Service, TrafficClass};
use transport::rpc::{self, Responder, Rpc};

use crate::admin::context::{AdminContext, AdminState};
use crate::admin::setting_warnings::{self, SettingsReport};

/// How long `yin status` waits for a node's report. An unresponsive node is soon reported as down.
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(1);

/// Queries a node for its [`NodeCondition`]. The request is a JSON boolean: whether to include the settings.
const CHECKUP: Rpc<bool, NodeCondition, rpc::Json> = Rpc::new(76, TrafficClass::Forward, "checkup");
/// How long a command waits for a member, and for a change of the voters to end.
const TIMEOUT: Duration = Duration::from_secs(2);

/// What a node reports about itself. It is encoded as JSON, so builds may add fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NodeCondition {
    /// It is draining, or is checking whether it may.
    is_leaving: bool,
    is_disk_low: bool,
    is_disk_stalled: bool,
    /// See [`maintenance_failure`].
    maintenance_failure: Option<String>,
    erasure_failure: Option<String>,
    /// `None` from a build without this service.
    last_log_index: Option<u64>,
    pub(crate) settings: SettingsReport,
}

/// The members, and which of them a command can rely on.
#[derive(Clone, Debug, Default)]
pub(crate) struct Availability {
    /// Its `alive` has the members that responded just now.
    pub(crate) standing: Standing,
    /// Why a member cannot be relied on for a majority, for example "is draining".
    pub(crate) unavailable: BTreeMap<NodeId, &'static str>,
    pub(crate) low_on_disk: BTreeSet<NodeId>,
}

impl Availability {
    /// Queries all members. Takes 2 s if one does not respond.
    pub(crate) async fn now(state: &AdminState, admin: &AdminContext) -> Result<Self> {
        // During a change, `voters` has the old and the new ones. If it does not end, all of them count.
        let mut status = admin.replica.watch();
        drop(timeout(TIMEOUT, status.wait_for(|it| !it.is_changing)).await);
        let committed = admin.replica.status().committed_index;
        let mut found = Self {
            standing: admin.observer.standing().await?,
            ..Self::default()
        };
        let members: Vec<NodeId> = found.standing.addresses.keys().copied().collect();
        let conditions = query_all(state, admin, &members, false, TIMEOUT).await;
        found.standing.alive = conditions.keys().copied().collect();
        for node in members {
            let Some(condition) = conditions.get(&node) else {
                found.unavailable.insert(node, "does not respond");
                continue;
            };
            let lag = committed.saturating_sub(condition.last_log_index.unwrap_or(committed));
            if condition.is_leaving || found.standing.retired.contains(&node) {
                found.unavailable.insert(node, "is leaving");
            } else if condition.is_disk_stalled {
                found
                    .unavailable
                    .insert(node, "has a disk that does not respond");
            } else if lag > PROMOTION_LAG_MAX {
                found.unavailable.insert(node, "is still catching up");
            }
            if condition.is_disk_low {
                found.low_on_disk.insert(node);
            }
        }
        Ok(found)
    }

    /// Checks that a majority of `voters` is available, not counting the node `without`.
    ///
    /// # Errors
    /// Names the unavailable voters, for example `node 3 does not respond`. Empty if there are none.
    pub(crate) fn check_majority(
        &self,
        voters: &BTreeSet<NodeId>,
        without: NodeId,
    ) -> Result<(), String> {
        let others = voters.iter().filter(|node| **node != without);
        let reason = |node: &NodeId| Some(format!("node {node} {}", self.unavailable.get(node)?));
        let missing: Vec<String> = others.clone().filter_map(reason).collect();
        if 2 * (others.count() - missing.len()) > voters.len() {
            return Ok(());
        }
        Err(missing.join(", "))
    }
}

struct ConditionHandler(AdminState);

/// Returns the service that other nodes query.
pub(crate) fn service(state: &AdminState) -> (Service, Arc<dyn Handler>) {
    CHECKUP.handler(Arc::new(ConditionHandler(state.clone())))
}

/// Queries all live members, and returns one warning for each setting that lacks its full effect.
pub(crate) async fn setting_warnings(
    state: &AdminState,
    admin: &AdminContext,
) -> Result<Vec<String>> {
    let reading = admin
        .replica
        .read(Consistency::Local, WARNINGS_TIMEOUT)
        .await?;
    let mut stored = model::cluster::setting::stored(&reading.view)?;
    let of_federation =
        api::federation::status::warning(&reading.view, admin.public_url.as_deref())?;
    drop(reading);
    stored.retain(|_, setting| !setting.value.is_empty());
    // A node's own configuration can have doubtful words, too.
    let words = &admin.settings.used().words;
    if stored.is_empty() && words.of_list.is_none() && words.of_file.is_none() {
        return Ok(Vec::new());
    }
    let status = admin.replica.status();
    let members: BTreeSet<NodeId> = status.addresses.into_keys().collect();
    let gossip = admin.members.borrow().clone();
    let mut alive: Vec<NodeId> = members.iter().copied().collect();
    alive.retain(|node| *node != admin.me && admin.is_alive(*node, &gossip));
    alive.push(admin.me);
    let conditions = query_all(state, admin, &alive, true, WARNINGS_TIMEOUT).await;
    let reports = conditions.into_iter().map(|(node, it)| (node, it.settings));
    let mut warnings = setting_warnings::merge(reports);
    warnings.extend(of_federation);
    warnings.extend(setting_warnings::of_membership(
        &stored,
        &members,
        status.voters.len(),
    ));
    Ok(warnings)
}

/// Returns the warning if this node cannot write snapshots, on which backups and erasure depend too.
pub(crate) fn maintenance_failure(admin: &AdminContext) -> Option<String> {
    let error = admin.state.write_failure()?;
    Some(format!(
        "node {} cannot write its state to disk, so its snapshots, backups and erasure fail: {error}. It recovers \
         when the disk does: check `sudo dmesg` and the quota there",
        admin.me
    ))
}

/// Returns the [`maintenance_failure`] of each other live member, and its erasure job's if that keeps failing.
pub(crate) async fn failures_of_others(state: &AdminState, admin: &AdminContext) -> Vec<String> {
    let gossip = admin.members.borrow().clone();
    let members = admin.replica.status().addresses.into_keys();
    let alive =
        Vec::from_iter(members.filter(|it| *it != admin.me && admin.is_alive(*it, &gossip)));
    let conditions = query_all(state, admin, &alive, false, WARNINGS_TIMEOUT).await;
    let failures = conditions.into_iter().filter_map(|(node, it)| {
        let of_erasure = it
            .erasure_failure
            .map(|text| format!("on node {node}, {text}"));
        it.maintenance_failure.or(of_erasure)
    });
    failures.collect()
}

/// Queries `nodes` concurrently. Returns the responses that arrived within `time_limit`.
pub(crate) async fn query_all(
    state: &AdminState,
    admin: &AdminContext,
    nodes: &[NodeId],
    with_settings: bool,
    time_limit: Duration,
) -> BTreeMap<NodeId, NodeCondition> {
    let requested = nodes.iter().map(|&node| async move {
        let pending = timeout(
            time_limit,
            fetch_condition(state, admin, node, with_settings, time_limit),
        );
        match pending.await.context("timed out").and_then(|it| it) {
            Ok(condition) => Some((node, condition)),
            Err(error) => {
                tracing::debug!(%error, peer = node.0, "a member did not report its state");
                None
            }
        }
    });
    let requested: Vec<_> = requested.collect();
    join_all(requested).await.into_iter().flatten().collect()
}

async fn fetch_condition(
    state: &AdminState,
    admin: &AdminContext,
    node: NodeId,
    with_settings: bool,
    timeout: Duration,
) -> Result<NodeCondition> {
    if node == admin.me {
        return own(state, admin, with_settings).await;
    }
    let peer = PeerId(node.0);
    let response = CHECKUP.call(&*admin.network, peer, &with_settings, timeout);
    Ok(response.await?)
}

async fn own(
    state: &AdminState,
    admin: &AdminContext,
    with_settings: bool,
) -> Result<NodeCondition> {
    let status = admin.replica.status();
    // In this order: a drain sets `leave` before it releases the lock.
    let is_leaving = state.drain_check.try_read().is_err()
        || admin.leave.borrow().is_some()
        || *admin.draining.borrow()
        || status.stopped.is_some();
    let settings = if with_settings {
        setting_warnings::on_this_node(admin.settings.used(), state.node_limits).await?
    } else {
        SettingsReport::default()
    };
    let mut erasure_jobs = admin.jobs.statuses();
    erasure_jobs.retain(|it| it.name == yin_backup::erasure::JOB);
    Ok(NodeCondition {
        is_leaving,
        is_disk_low: status.is_disk_low,
        is_disk_stalled: admin.replica.disk().stall().is_some(),
        maintenance_failure: maintenance_failure(admin),
        erasure_failure: super::jobs::warnings(&erasure_jobs).next(),
        last_log_index: Some(status.last_log_index),
        settings,
    })
}

impl Responder<bool, NodeCondition> for ConditionHandler {
    fn respond(
        &self,
        _from: PeerId,
        with_settings: bool,
        _left: Duration,
    ) -> HandlerFuture<'_, NodeCondition> {
        Box::pin(async move {
            let starting = || HandlerError("this node is starting".to_owned());
            let admin = self.0.running().ok_or_else(starting)?;
            let condition = own(&self.0, admin, with_settings).await;
            condition.map_err(|error| HandlerError(format!("{error:#}")))
        })
    }
}

#[cfg(test)]
impl Availability {
    /// Returns a cluster in which only the nodes in `alive` respond.
    pub(crate) fn of(voters: &[u64], learners: &[u64], alive: &[u64]) -> Self {
        let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let members = || voters.iter().chain(learners);
        let silent = members().filter(|node| !alive.contains(node));
        Self {
            standing: Standing {
                voters: ids(voters),
                learners: ids(learners),
                alive: ids(alive),
                zones: members().map(|it| (NodeId(*it), String::new())).collect(),
                voters_wanted: 3,
                ..Standing::default()
            },
            unavailable: silent.map(|it| (NodeId(*it), "does not respond")).collect(),
            low_on_disk: BTreeSet::new(),
        }
    }
}
