//! A cluster of nodes that a test can start, cut off, kill and restart.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use model::engine::command::Operation;
use model::id::{NodeId, UserId};
use storage::log::memory::{MemoryLog, Syncing};
use storage::metadata::MemoryMetadata;
use storage::state::memory::MemoryState;
use tokio::time::Instant;
use transport::memory::{Hub, Link, LinkFault, MemoryNetwork, address_of};
use transport::network::{Network, PeerId};

use super::clock::TestClock;
use super::commands;
use super::flaky::{Builds, FlakyState};
use super::wait::{eventually, until};
use crate::interface::{Consistency, Error, MembershipId, Reading, Role, Written};
use crate::options::{DiskProbe, DiskSpace, Options, Parts};
use crate::replica::Replica;

/// Long enough that only a request which cannot succeed fails by it.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) log: MemoryLog,
    /// In its own `Arc`, so that a test can count references.
    pub(crate) state: Arc<MemoryState>,
    /// This many of the next commits fail.
    pub(crate) failures: Arc<AtomicU64>,
    pub(crate) builds: Arc<Builds>,
    pub(crate) clock: Arc<TestClock>,
    pub(crate) is_low: Arc<AtomicBool>,
    pub(crate) network: Arc<MemoryNetwork>,
    pub(crate) metadata: MemoryMetadata,
    pub(crate) replica: Replica,
}

impl Node {
    pub(crate) async fn write(&self, operation: Operation) -> Result<Written, Error> {
        self.replica
            .write(commands::proposal(operation), TIMEOUT)
            .await
    }

    pub(crate) async fn read(&self, consistency: Consistency) -> Result<Reading, Error> {
        self.replica.read(consistency, TIMEOUT).await
    }

    pub(crate) fn set_low(&self, is_low: bool) {
        self.is_low.store(is_low, Ordering::Relaxed);
    }
}

pub(crate) struct Cluster {
    pub(crate) hub: Hub,
    pub(crate) nodes: BTreeMap<u64, Node>,
    pub(crate) make: fn(NodeId) -> Options,
    began: Instant,
    /// The sender and the receiver of all messages.
    pub(crate) ann: UserId,
    pub(crate) bob: UserId,
}

impl Cluster {
    /// Starts `count` voters.
    pub(crate) async fn of(count: u64) -> Self {
        Self::with(count, Options::new).await
    }

    /// Starts `count` voters at the latest feature level.
    pub(crate) async fn raised(count: u64) -> Self {
        let cluster = Self::of(count).await;
        for node in cluster.nodes.values() {
            eventually("the latest level", || async {
                (node.replica.survey().level == model::engine::level::LATEST).then_some(())
            })
            .await;
        }
        cluster
    }

    pub(crate) async fn with(count: u64, make: fn(NodeId) -> Options) -> Self {
        let hub = Hub::new();
        let began = Instant::now();
        let log = MemoryLog::new(Syncing::AtOnce);
        let first = start(&hub, make(NodeId(1)), log, Place::New(began)).await;
        let address = address_of(PeerId(1));
        first.replica.bootstrap(address).await.unwrap();
        first.write(commands::bootstrap()).await.unwrap();
        let ann = first.write(commands::register("ann")).await.unwrap();
        let bob = first.write(commands::register("bob")).await.unwrap();
        let mut cluster = Self {
            hub,
            nodes: BTreeMap::from([(1, first)]),
            make,
            began,
            ann: commands::user_of(&ann.reply),
            bob: commands::user_of(&bob.reply),
        };
        for id in 2..=count {
            cluster.join(id).await;
        }
        let voters = (1..=count).map(NodeId).collect();
        cluster
            .node(1)
            .replica
            .set_voters(voters, cluster.membership().await)
            .await
            .unwrap();
        for node in cluster.nodes.values() {
            let is_voter = |role| matches!(role, Role::Leader | Role::Voter);
            until("a voter", &node.replica, |it| {
                is_voter(it.role) && it.is_recovered
            })
            .await;
        }
        cluster
    }

    /// Starts a new node and makes it a learner.
    pub(crate) async fn join(&mut self, id: u64) {
        let log = MemoryLog::new(Syncing::AtOnce);
        let place = Place::New(self.began);
        let node = start(&self.hub, (self.make)(NodeId(id)), log, place).await;
        let leader = self.leader().await;
        let address = address_of(PeerId(id));
        self.node(leader)
            .replica
            .add_learner(NodeId(id), address)
            .await
            .unwrap();
        until("a learner", &node.replica, |it| it.role == Role::Learner).await;
        self.nodes.insert(id, node);
    }

    pub(crate) fn node(&self, id: u64) -> &Node {
        &self.nodes[&id]
    }

    /// Returns the leader, once all nodes agree on one.
    pub(crate) async fn leader(&self) -> u64 {
        self.leader_among(&self.nodes.keys().copied().collect())
            .await
    }

    pub(crate) async fn leader_among(&self, ids: &BTreeSet<u64>) -> u64 {
        eventually("one leader", || async {
            let statuses: Vec<_> = ids
                .iter()
                .map(|id| (*id, self.node(*id).replica.status()))
                .collect();
            let (leader, _) = statuses.iter().find(|(_, it)| it.role == Role::Leader)?;
            let agreed = |it: &crate::interface::Status| it.leader == Some(NodeId(*leader));
            statuses.iter().all(|(_, it)| agreed(it)).then_some(*leader)
        })
        .await
    }

    /// Returns the membership that the leader of the latest term has, once there is one.
    pub(crate) async fn membership(&self) -> MembershipId {
        eventually("a leader", || async {
            let statuses = self.nodes.values().map(|node| node.replica.status());
            let leaders = statuses.filter(|it| it.role == Role::Leader);
            leaders.max_by_key(|it| it.term).map(|it| it.membership)
        })
        .await
    }

    pub(crate) async fn follower(&self) -> u64 {
        let leader = self.leader().await;
        *self.nodes.keys().find(|id| **id != leader).unwrap()
    }

    /// Returns all nodes except `id`.
    pub(crate) fn others(&self, id: u64) -> BTreeSet<u64> {
        self.nodes.keys().copied().filter(|it| *it != id).collect()
    }

    /// Cuts `id` off: requests get no response.
    pub(crate) fn isolate(&self, id: u64) {
        for other in self.others(id) {
            self.hub.cut(PeerId(id), PeerId(other));
        }
    }

    /// Makes all requests from and to `id` fail at once.
    pub(crate) fn unplug(&self, id: u64) {
        let link = Link {
            fault: LinkFault::Unreachable,
            ..Link::default()
        };
        for other in self.others(id) {
            self.hub.set_link(PeerId(id), PeerId(other), link);
            self.hub.set_link(PeerId(other), PeerId(id), link);
        }
    }

    /// Ends a node like `kill -9` at the worst moment for its state, and restarts it on the remaining data.
    pub(crate) async fn restart(&mut self, id: u64) {
        let node = self.kill(id).await;
        let log = node.log.kill();
        let state = node.state.crash();
        self.start_again(node, log, state).await;
    }

    pub(crate) async fn kill(&mut self, id: u64) -> Node {
        let node = self.nodes.remove(&id).unwrap();
        self.hub.leave(PeerId(id));
        node.replica.stop().await;
        node
    }

    pub(crate) async fn start_again(&mut self, mut old: Node, log: MemoryLog, state: MemoryState) {
        let id = old.id.0;
        old.state = Arc::new(state);
        let place = Place::Old(Box::new(old));
        let node = start(&self.hub, (self.make)(NodeId(id)), log, place).await;
        self.nodes.insert(id, node);
    }

    /// Sends `text` through node `id`.
    pub(crate) async fn send_message(&self, id: u64, text: &str) -> Result<Written, Error> {
        self.node(id)
            .write(commands::send_message(self.bob, text))
            .await
    }

    pub(crate) async fn messages(&self, id: u64, consistency: Consistency) -> Vec<String> {
        let reading = self.node(id).read(consistency).await.unwrap();
        commands::messages(&reading, self.ann, self.bob)
    }

    /// Waits until all nodes have applied the same, and returns the messages.
    pub(crate) async fn settled(&self) -> Vec<String> {
        let leader = self.leader().await;
        let reading = self.node(leader).read(Consistency::Linearizable).await;
        let reading = reading.unwrap();
        let output = commands::messages(&reading, self.ann, self.bob);
        for node in self.nodes.values() {
            let position = Consistency::Session(Some(reading.position));
            let theirs = node.read(position).await.unwrap();
            assert_eq!(
                commands::messages(&theirs, self.ann, self.bob),
                output,
                "node {}",
                node.id
            );
        }
        output
    }
}

/// Where a node starts.
enum Place {
    /// On a new machine; all clocks began at this time.
    New(Instant),
    /// On the machine of this node.
    Old(Box<Node>),
}

/// Gives each start another name.
static STARTS: AtomicU64 = AtomicU64::new(1);

async fn start(hub: &Hub, options: Options, log: MemoryLog, place: Place) -> Node {
    let id = options.node;
    let network = hub.join(PeerId(id.0));
    for other in 1..=9 {
        network.set_address(PeerId(other), address_of(PeerId(other)));
    }
    let (state, clock, is_low, metadata) = match place {
        Place::Old(old) => (old.state, old.clock, old.is_low, old.metadata),
        Place::New(began) => {
            let clock = Arc::new(TestClock::since(began));
            (
                Arc::default(),
                clock,
                Arc::default(),
                MemoryMetadata::default(),
            )
        }
    };
    let failures = Arc::<AtomicU64>::default();
    let builds = Arc::<Builds>::default();
    let space: DiskProbe = {
        let is_low = Arc::clone(&is_low);
        Arc::new(move || {
            if is_low.load(Ordering::Relaxed) {
                DiskSpace::Low
            } else {
                DiskSpace::Sufficient
            }
        })
    };
    let parts = Parts {
        network: Arc::clone(&network) as Arc<dyn Network>,
        log: Arc::new(log.clone()),
        state: Arc::new(FlakyState {
            inner: Arc::clone(&state),
            failures: Arc::clone(&failures),
            builds: Arc::clone(&builds),
        }),
        clock: Arc::clone(&clock) as Arc<dyn crate::time::clock::Clock>,
        space: Some(space),
        metadata: Arc::new(metadata.clone()),
        start: STARTS.fetch_add(1, Ordering::Relaxed),
    };
    let (replica, handlers) = Replica::start(options, parts).await.unwrap();
    network.serve(handlers);
    Node {
        id,
        log,
        state,
        failures,
        builds,
        clock,
        is_low,
        network,
        metadata,
        replica,
    }
}
