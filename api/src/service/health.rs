//! Determines whether this node is ready to serve clients, and why not.
use std::sync::Arc;
use std::time::Duration;

use api_common::options::{Options, READY_LAG_ENTRIES_MAX};
use model::cluster::setting;
use model::id::NodeId;
use raft::interface::{Consistency, Error, Reading, Role, Status};
use raft::replica::Replica;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::service::app::NodeParts;

/// Twice the interval at which an idle node confirms its state.
const LAG_KNOWN_FOR: Duration = Duration::from_secs(10);

/// The query parameters of `/readyz`. A load balancer that sends only reads uses
/// `/readyz?for=reads`.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub struct ReadyFor {
    #[serde(default, rename = "for")]
    requests: Requests,
}

/// Which requests a node should be able to serve.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Requests {
    #[default]
    All,
    /// Only those that do not need the latest data, such as the feed of a client without a login.
    Reads,
}

/// Checks whether a node is ready, and why not.
#[derive(Clone)]
pub struct Health {
    node: NodeId,
    replica: Replica,
    is_bucket_usable: Arc<dyn Fn() -> bool + Send + Sync>,
    /// See [`NodeParts::follows`].
    follows: Arc<dyn Fn(NodeId) -> bool + Send + Sync>,
    draining: watch::Receiver<bool>,
    /// The revision of the cluster's settings that this node uses; `None` before it has read them. A node that
    /// follows none has the highest number.
    settings: watch::Sender<Option<u64>>,
    lag_entries_max: u64,
    timeout_ms: u64,
}

/// A node's state for its operators, as JSON.
#[derive(Debug, Serialize)]
pub struct Readiness {
    /// Whether this node can serve clients.
    pub ready: bool,
    /// Why not; empty when ready.
    reasons: Vec<String>,
    node: u64,
    role: &'static str,
    leader: Option<u64>,
    term: u64,
    applied_index: u64,
    committed_index: u64,
    /// `None` if this node has not confirmed the commit index recently.
    lag_entries: Option<u64>,
    /// See [`staleness`].
    staleness_ms: Option<u128>,
    /// Writes that this node would have to store are rejected.
    disk_low: bool,
    /// Videos can't be stored or fetched. The node stays ready, since it serves everything else.
    bucket_unusable: bool,
    draining: bool,
}

/// Returns an upper bound on the age of this node's state, without waiting. It is `None` until the node has reached a
/// leader since it started. An idle node renews it every 5 s.
pub async fn staleness(replica: &Replica) -> Option<Duration> {
    let reading = replica.read(Consistency::Local, Duration::ZERO).await;
    replica.age(reading.ok()?.complete_until)
}

/// Returns whether a node with this [`staleness`] knows the end of the log, and so its lag in entries.
#[must_use]
pub fn knows_lag(staleness: Option<Duration>) -> bool {
    staleness.is_some_and(|it| it <= LAG_KNOWN_FOR)
}

impl Health {
    /// Makes the check for the node of `parts`.
    pub(crate) fn new(options: &Options, parts: &NodeParts) -> Self {
        Self {
            node: parts.node,
            replica: parts.replica.for_node(),
            is_bucket_usable: Arc::clone(&parts.is_bucket_usable),
            follows: Arc::clone(&parts.follows),
            draining: parts.draining.clone(),
            settings: watch::Sender::new(Some(u64::MAX)),
            lag_entries_max: READY_LAG_ENTRIES_MAX,
            timeout_ms: options.ready_timeout_ms,
        }
    }

    /// Records the revision of the cluster settings that this node uses. `None`: it has not read
    /// them since it started, so it is not ready.
    pub fn set_settings_revision(&self, revision: Option<u64>) {
        self.settings.send_replace(revision);
    }

    /// Returns whether this node has read the cluster's settings since it started.
    pub(crate) fn has_settings(&self) -> bool {
        self.settings.borrow().is_some()
    }

    /// Checks the node, and queries the quorum instead of trusting an earlier result. Without a quorum it takes
    /// `api.ready_timeout_ms`.
    pub async fn check(&self) -> Readiness {
        self.check_for(ReadyFor::default()).await
    }

    /// Checks readiness for one class of requests. Reads need no quorum, so the remaining nodes
    /// keep serving their local data after a majority is lost.
    pub async fn check_for(&self, ReadyFor { requests }: ReadyFor) -> Readiness {
        let is_for_all = requests == Requests::All;
        let deadline = Instant::now() + Duration::from_millis(self.timeout_ms);
        let read = if is_for_all {
            self.query_quorum().await
        } else {
            self.read_own_state().await
        };
        let staleness = staleness(&self.replica).await;
        let is_lag_known = read.is_ok() && knows_lag(staleness);
        let responded = match read {
            Ok(Some(reading)) => self.use_settings_of(&reading, deadline).await,
            Ok(None) => Ok(()),
            Err(reason) => Err(reason),
        };
        let status = self.replica.status();
        let draining = *self.draining.borrow();
        let mut reasons = Vec::new();
        if draining {
            reasons.push("this node is draining".to_owned());
        }
        if let Some(reason) = &status.stopped {
            reasons.push(format!("the replica has stopped: {reason}"));
        }
        if let Some(what) = &status.rejected {
            reasons.push(format!("this node's disk is failing reads: {what}"));
        }
        if let Some(age) = self.replica.disk().stall() {
            reasons.push(format!(
                "this node's disk has not responded for {} s",
                age.as_secs()
            ));
        }
        if status.role == Role::Outside {
            reasons.push("this node is not (or no longer) a member of the cluster".to_owned());
        }
        if is_for_all && let Some(voter) = self.replaced(&status) {
            reasons.push(format!(
                "this node replaces node {voter}, and is not a voter yet"
            ));
        }
        if let Err(reason) = responded {
            reasons.push(reason);
        }
        let lag = status.committed_index.saturating_sub(status.applied_index);
        if lag > self.lag_entries_max {
            reasons.push(format!("{lag} committed entries are not applied here yet"));
        }
        self.readiness(
            &status,
            reasons,
            is_lag_known.then_some(lag),
            staleness,
            draining,
        )
    }

    /// Requests a read barrier: a quorum confirmed the leader just now, and this node has applied what was
    /// committed then. Barriers at the same time share one round. Returns `None` when the replica has stopped.
    async fn query_quorum(&self) -> Result<Option<Reading>, String> {
        let timeout = Duration::from_millis(self.timeout_ms);
        match self.replica.read(Consistency::Linearizable, timeout).await {
            Ok(reading) => Ok(Some(reading)),
            Err(Error::Unavailable { reason, .. } | Error::Unknown { reason }) => Err(format!(
                "no quorum confirmed the leader, or this node did not catch up, within {} ms: {reason}",
                self.timeout_ms
            )),
            // Already among the reasons.
            Err(Error::Stopped { .. }) => Ok(None),
            Err(error @ Error::FuturePosition) => Err(error.to_string()),
        }
    }

    /// Reads what this node has applied. After a start this fails until the node has caught up. Returns `None`
    /// when the replica has stopped.
    async fn read_own_state(&self) -> Result<Option<Reading>, String> {
        let timeout = Duration::from_millis(self.timeout_ms);
        match self.replica.read(Consistency::Local, timeout).await {
            Ok(reading) if reading.is_stalled => {
                Err("this node lacks committed writes, because its disk is nearly full".to_owned())
            }
            Ok(reading) => Ok(Some(reading)),
            // Already among the reasons.
            Err(Error::Stopped { .. }) => Ok(None),
            Err(error) => Err(format!("this node's state is not ready: {error}")),
        }
    }

    /// Waits until this node uses the cluster's settings of this state. So a node that was away has the right
    /// ones when it is ready again. Once it uses any, a later change that takes too long does not end its
    /// readiness: otherwise one bad setting could do that on all nodes at once.
    async fn use_settings_of(&self, reading: &Reading, deadline: Instant) -> Result<(), String> {
        let revision = setting::revision(&reading.view).map_err(|fault| fault.to_string())?;
        let mut used = self.settings.subscribe();
        let in_force = used.wait_for(|used| *used >= Some(revision));
        let is_in_force = timeout_at(deadline, in_force).await.is_ok();
        if !is_in_force && !self.has_settings() {
            return Err("this node has not read the settings of the cluster yet".to_owned());
        }
        Ok(())
    }

    fn readiness(
        &self,
        status: &Status,
        reasons: Vec<String>,
        lag_entries: Option<u64>,
        staleness: Option<Duration>,
        draining: bool,
    ) -> Readiness {
        Readiness {
            ready: reasons.is_empty(),
            reasons,
            node: self.node.0,
            role: match status.role {
                Role::Leader => "leader",
                Role::Voter => "voter",
                Role::Learner => "learner",
                Role::Outside => "outside",
            },
            leader: status.leader.map(|leader| leader.0),
            term: status.term,
            applied_index: status.applied_index,
            committed_index: status.committed_index,
            lag_entries,
            staleness_ms: staleness.map(|it| it.as_millis()),
            disk_low: status.is_disk_low,
            bucket_unusable: !(self.is_bucket_usable)(),
            draining,
        }
    }

    /// Returns the voter that had this node's address or name before, while this node does not vote itself.
    /// Operators replace one machine after the other, so a node is ready only when it votes. During joint
    /// consensus the lost voter still counts, and losing another machine would stop the cluster.
    fn replaced(&self, status: &Status) -> Option<NodeId> {
        let address = status.addresses.get(&self.node)?;
        let is_voter = status.voters.contains(&self.node) && !status.is_changing;
        if is_voter || status.is_outbound_only(self.node) {
            return None;
        }
        let mut others = status.voters.iter().copied().filter(|it| *it != self.node);
        others.find(|voter| status.addresses.get(voter) == Some(address) || (self.follows)(*voter))
    }
}
