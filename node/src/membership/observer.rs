//! Observes the members, and builds the input of the membership plan and of `yin retire`.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use api::operator::NodeRole;
use gossip::Gossip;
use gossip::members::MemberList;
use model::cluster::setting;
use model::id::NodeId;
use parking_lot::Mutex;
use raft::interface::{Consistency, Role};
use raft::plan::{self, MemberLiveness, Standing};
use raft::replica::Replica;
use raft::round_trips::RoundTrips;
use tokio::sync::watch;
use yin_data::directory::StoredIdentity;

use crate::config::settings::Config;
use crate::membership::extra_voters;

const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// A node must be continuously alive for this long before it replaces a voter of another zone. A shorter
/// `replace_after` takes precedence.
const STEADY_AFTER: Duration = Duration::from_secs(180);
/// A running member is reported after it has made no progress for this long.
pub(crate) const STUCK_AFTER: Duration = Duration::from_secs(10);

/// The role of a node that is about to stop.
pub(crate) const DRAINING: &str = NodeRole::Draining.name();

/// Since when each member is in a certain state.
type Since = Arc<Mutex<BTreeMap<NodeId, Instant>>>;

/// Tracks how long each member has been unreachable or alive. Clones share their observations.
#[derive(Clone)]
pub(crate) struct Observer {
    pub(crate) me: NodeId,
    pub(crate) replica: Replica,
    pub(crate) members: watch::Receiver<Arc<MemberList>>,
    /// A voter that is unreachable for this long is replaced by a learner.
    pub(crate) replace_after: Duration,
    silent_since: Since,
    alive_since: Since,
    stuck_since: Since,
    last_heard: Arc<Mutex<BTreeMap<NodeId, Instant>>>,
    /// The gossip reports at the previous observation.
    previous: Arc<Mutex<Arc<MemberList>>>,
}

impl Observer {
    pub(crate) fn new(
        config: &Config,
        identity: &StoredIdentity,
        replica: &Replica,
        gossip: &Gossip,
    ) -> Self {
        Self {
            me: NodeId(identity.node),
            replica: replica.clone(),
            members: gossip.members(),
            replace_after: Duration::from_secs(config.cluster.replace_after_s),
            silent_since: Since::default(),
            alive_since: Since::default(),
            stuck_since: Since::default(),
            last_heard: Arc::default(),
            previous: Arc::default(),
        }
    }

    /// Returns the nodes that are alive according to gossip, this one included.
    fn gossiping(&self) -> BTreeSet<NodeId> {
        let members = self.members.borrow();
        let alive = members.values().filter(|member| member.is_alive);
        let alive = alive.map(|member| NodeId(member.peer.0));
        alive.chain([self.me]).collect()
    }

    /// Returns the members that are dead according to gossip and have not responded to this node recently.
    fn silent(&self) -> BTreeSet<NodeId> {
        let gossiping = self.gossiping();
        let survey = self.replica.survey();
        let is_heard =
            |node: &NodeId| gossiping.contains(node) || survey.members.contains_key(node);
        let members = self.replica.status().addresses.into_keys();
        members.filter(|node| !is_heard(node)).collect()
    }

    /// Returns the nodes that are certainly alive: gossip reports it, and they respond to this node.
    fn alive(&self) -> BTreeSet<NodeId> {
        let mut alive = self.gossiping();
        alive.retain(|node| !self.replica.survey().silent.contains(node));
        alive
    }

    /// Records which members are unreachable and which are alive. Every node calls this regularly, because it may
    /// be the next leader.
    pub(crate) fn observe(&self) {
        self.lost();
        self.steady();
        self.stuck();
        let now = Instant::now();
        let mut heard = self.gossiping();
        heard.extend(self.replica.survey().members.keys());
        self.last_heard
            .lock()
            .extend(heard.into_iter().map(|node| (node, now)));
    }

    /// Returns the time since `node` last seemed alive; `None` if it has not since this node started.
    pub(crate) fn silence(&self, node: NodeId) -> Option<Duration> {
        self.last_heard.lock().get(&node).map(Instant::elapsed)
    }

    /// Returns the members that are alive according to gossip, but have received no log for [`STUCK_AFTER`].
    pub(crate) fn stuck(&self) -> BTreeSet<NodeId> {
        let members = self.members.borrow().clone();
        let previous = std::mem::replace(&mut *self.previous.lock(), members.clone());
        let status = self.replica.status();
        let mut unresponsive = self.replica.survey().silent.clone();
        // If a running leader does not respond, it is this node that is cut off.
        if let Some(leader) = status.leader.filter(|it| unresponsive.contains(it)) {
            let is_running = self.gossiping().contains(&leader);
            unresponsive = BTreeSet::from_iter(is_running.then_some(self.me));
        }
        let mut stuck = without_progress(&previous, &members, &unresponsive);
        stuck.retain(|node| status.addresses.contains_key(node) && status.leader != Some(*node));
        lasting(&self.stuck_since, &stuck, STUCK_AFTER)
    }

    /// Returns the members that were unreachable for [`Observer::replace_after`].
    fn lost(&self) -> BTreeSet<NodeId> {
        lasting(&self.silent_since, &self.silent(), self.replace_after)
    }

    /// Returns the nodes that were alive for [`STEADY_AFTER`].
    fn steady(&self) -> BTreeSet<NodeId> {
        let time = STEADY_AFTER.min(self.replace_after);
        lasting(&self.alive_since, &self.alive(), time)
    }

    /// Returns the nodes that should not become voters now, and why.
    fn unfit(&self, members: &MemberList) -> BTreeMap<NodeId, &'static str> {
        let draining = members.values();
        let draining = draining.filter(|it| it.is_alive && it.report.role == DRAINING);
        let draining = draining.map(|member| (NodeId(member.peer.0), "it is draining"));
        let survey = self.replica.survey();
        let full = survey.members.iter().filter(|(_, it)| it.is_disk_low);
        let full = full.map(|(node, _)| (*node, "its disk is nearly full"));
        draining.chain(full).collect()
    }

    /// Returns the nodes that are retired according to the log.
    pub(crate) async fn retired(&self) -> Result<BTreeSet<NodeId>> {
        let reading = self.replica.read(Consistency::Local, READ_TIMEOUT).await?;
        let nodes = model::cluster::nodes(&reading.view)?;
        let retired = nodes.iter().filter(|(_, node)| node.is_retired);
        Ok(retired.map(|(id, _)| *id).collect())
    }

    /// Returns everything that the membership plan needs.
    pub(crate) async fn standing(&self) -> Result<Standing> {
        let reading = self.replica.read(Consistency::Local, READ_TIMEOUT).await?;
        let members = self.members.borrow().clone();
        let reports = || members.values().map(|it| (NodeId(it.peer.0), &it.report));
        let voteless = reports().filter(|(_, report)| report.is_voteless);
        // The report of a node that starts is still empty.
        let zones = reports().filter(|(_, report)| !report.zone.is_empty());
        let liveness = MemberLiveness {
            alive: self.alive(),
            silent: self.silent(),
            lost: self.lost(),
            voteless: voteless.map(|(node, _)| node).collect(),
            steady: self.steady(),
            unfit: self.unfit(&members),
            zones: zones
                .map(|(node, report)| (node, report.zone.clone()))
                .collect(),
            names: names(&members),
            applied: reports()
                .map(|(node, report)| (node, report.applied))
                .collect(),
            round_trips: round_trips(&members),
        };
        let mut standing = Standing::new(self.replica.status(), &reading.view, liveness)?;
        let is_number_set = setting::is_set(&reading.view, "cluster.voters")?;
        extra_voters::apply(&mut standing, &members, is_number_set);
        Ok(standing)
    }
}

/// Returns the running nodes that have applied nothing since the `previous` reports, and are either behind or
/// `unresponsive`. The latter shows a fault while nobody writes. A stalled disk has its own warning.
fn without_progress(
    previous: &MemberList,
    members: &MemberList,
    unresponsive: &BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    let running = members
        .values()
        .filter(|it| it.is_alive && !it.report.is_disk_stalled);
    let latest = running.clone().map(|it| it.report.applied).max();
    let stuck = running.filter(|member| {
        let applied = Some(member.report.applied);
        let before = previous.get(&member.peer).map(|it| it.report.applied);
        applied == before && (applied < latest || unresponsive.contains(&NodeId(member.peer.0)))
    });
    stuck.map(|member| NodeId(member.peer.0)).collect()
}

/// Returns the host name and port of each node that has one.
fn names(members: &MemberList) -> BTreeMap<NodeId, String> {
    let reports = members.values().map(|it| (NodeId(it.peer.0), &it.report));
    let named = reports.filter(|(_, report)| !report.cluster_name.is_empty());
    named
        .map(|(node, report)| (node, report.cluster_name.clone()))
        .collect()
}

/// Returns whether `me` is a newer node with the name of `node`, which is dead.
pub(crate) fn is_namesake(members: &MemberList, me: NodeId, node: NodeId) -> bool {
    let alive = members.values().filter(|member| member.is_alive);
    let alive: BTreeSet<NodeId> = alive.map(|member| NodeId(member.peer.0)).collect();
    !alive.contains(&node) && plan::namesake(&names(members), &alive, node) == Some(me)
}

/// Records that exactly these `nodes` are in a state now. Returns those that were in it for at least `time`,
/// without a break.
fn lasting(since: &Since, nodes: &BTreeSet<NodeId>, time: Duration) -> BTreeSet<NodeId> {
    let now = Instant::now();
    let mut since = since.lock();
    since.retain(|node, _| nodes.contains(node));
    for node in nodes {
        since.entry(*node).or_insert(now);
    }
    let lasting = since.iter().filter(|(_, since)| now - **since >= time);
    lasting.map(|(node, _)| *node).collect()
}

/// Returns what all nodes report about their round trips.
fn round_trips(members: &MemberList) -> RoundTrips {
    let mut round_trips = RoundTrips::default();
    for member in members.values() {
        for (other, time) in &member.report.round_trips {
            round_trips.note(NodeId(member.peer.0), NodeId(other.0), *time);
        }
    }
    round_trips
}

/// Returns the name of a node's role, as gossip and `yin status` report it.
pub(crate) fn role_name(role: Role, is_draining: bool) -> &'static str {
    match role {
        _ if is_draining => DRAINING,
        Role::Leader => NodeRole::Leader.name(),
        Role::Voter => NodeRole::Voter.name(),
        Role::Learner => NodeRole::Learner.name(),
        Role::Outside => NodeRole::Joining.name(),
    }
}

#[cfg(test)]
mod tests {
    use gossip::members::{MemberView, NodeReport};
    use transport::network::PeerId;

    use super::*;

    #[test]
    fn a_node_is_stuck_if_it_neither_advances_nor_is_current() {
        let reports = |applied: [u64; 3]| {
            let members = (1..).zip(applied).map(|(id, applied)| MemberView {
                peer: PeerId(id),
                address: ([10, 0, 0, 1], 7001).into(),
                is_alive: true,
                report: NodeReport {
                    applied,
                    ..NodeReport::default()
                },
                round_trip: None,
            });
            MemberList::from_iter(members.map(|it| (it.peer, it)))
        };
        let none = BTreeSet::new();
        let third = BTreeSet::from([NodeId(3)]);
        let idle = reports([5, 5, 5]);
        assert_eq!(without_progress(&idle, &idle, &none), none);
        assert_eq!(without_progress(&idle, &idle, &third), third);
        assert_eq!(without_progress(&idle, &reports([9, 6, 5]), &none), third);
    }

    #[test]
    fn a_node_is_recognised_by_its_name() {
        let member = |id, name: &str, is_alive| {
            let view = MemberView {
                peer: PeerId(id),
                address: ([10, 0, 0, 1], 7001).into(),
                is_alive,
                report: NodeReport {
                    cluster_name: name.to_owned(),
                    ..NodeReport::default()
                },
                round_trip: None,
            };
            (view.peer, view)
        };
        let mut members = MemberList::from([
            member(1, "", false),
            member(2, "", true),
            member(3, "yin-2:7001", false),
            member(4, "yin-2:7001", true),
        ]);
        let follows =
            |members: &MemberList, me, node| is_namesake(members, NodeId(me), NodeId(node));
        assert!(follows(&members, 4, 3));
        assert!(!follows(&members, 3, 4));
        assert!(!follows(&members, 2, 1), "neither has a name");
        members.extend([member(3, "yin-2:7001", true)]);
        assert!(!follows(&members, 4, 3), "both live");
    }
}
