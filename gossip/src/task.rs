//! The task that keeps chitchat running and updates the member list from its state.
//!
//! This task determines liveness instead of chitchat's failure detector. That detector counts reports, and a
//! node in a larger cluster receives more reports per round, so it tolerates ever shorter gaps. Here a node is
//! dead once its heartbeat counter has not increased for [`ROUNDS_MISSED`] rounds that were not skipped.
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use chitchat::{
    Chitchat, ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, Heartbeat,
    NodeState, Serializable as _, spawn_chitchat,
};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use transport::network::{Network, PeerId};

use crate::chitchat_transport::{ChitchatTransport, peer};
use crate::handle::{Options, add};
use crate::members::{MemberList, MemberView, NodeReport, slowdown};

/// A node is dead when its heartbeat has not grown for this many rounds.
const ROUNDS_MISSED: u32 = 6;
/// Shortest silence of a dead node. A busy machine may stall for a second.
const DEAD_AFTER_MIN: Duration = Duration::from_secs(2);
/// chitchat's own detector only chooses the nodes to gossip with, so it may be slow.
const PHI: f64 = 24.0;
/// Every node sets this key at its start. A state without it has not arrived yet.
const FORMAT_KEY: &str = "format";
const FORMAT: &str = "1";

pub(crate) struct GossipTask {
    options: Options,
    network: Arc<dyn Network>,
    transport: ChitchatTransport,
    seeds: Arc<Mutex<BTreeSet<SocketAddr>>>,
    publish: watch::Sender<Arc<MemberList>>,
}

/// What the task has seen in earlier rounds.
#[derive(Default)]
struct Observations {
    heartbeats: HashMap<PeerId, LastHeartbeat>,
    /// The generation of each node with which its address was given to the network.
    passed_on: HashMap<PeerId, u64>,
    rounds: usize,
    has_warned_of_duplicate: bool,
}

/// When a node's heartbeat last grew.
struct LastHeartbeat {
    generation: u64,
    heartbeat: Heartbeat,
    grew: Option<Instant>,
}

/// One generation of a node, as chitchat knows it.
struct NodeGeneration {
    peer: PeerId,
    id: ChitchatId,
    heartbeat: Heartbeat,
    report: NodeReport,
}

/// Why the task gives up a chitchat instance.
enum EndReason {
    Stopped,
    Broken(String),
}

impl GossipTask {
    pub(crate) fn new(
        options: Options,
        network: Arc<dyn Network>,
        transport: ChitchatTransport,
        seeds: Arc<Mutex<BTreeSet<SocketAddr>>>,
        publish: watch::Sender<Arc<MemberList>>,
    ) -> GossipTask {
        GossipTask {
            options,
            network,
            transport,
            seeds,
            publish,
        }
    }

    pub(crate) async fn start_chitchat(&self) -> anyhow::Result<ChitchatHandle> {
        let interval = self.options.interval;
        let address = self.network.local_addr();
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new(
                self.network.me().to_string(),
                self.options.generation,
                address,
            ),
            cluster_id: self.options.cluster_id.clone(),
            gossip_interval: interval,
            listen_addr: address,
            // This task contacts the seeds, because chitchat's own list cannot grow.
            seed_nodes: Vec::new(),
            failure_detector_config: FailureDetectorConfig {
                phi_threshold: PHI,
                initial_interval: interval,
                dead_node_grace_period: self.options.dead_grace,
                ..FailureDetectorConfig::default()
            },
            marked_for_deletion_grace_period: self.options.dead_grace,
            catchup_callback: None,
            extra_liveness_predicate: None,
        };
        let keys = vec![(FORMAT_KEY.to_owned(), FORMAT.to_owned())];
        spawn_chitchat(config, keys, &self.transport).await
    }

    /// Runs until it is stopped, no handle is left, or the network is closed.
    pub(crate) async fn run(
        mut self,
        first: ChitchatHandle,
        mut report: watch::Receiver<Option<NodeReport>>,
        mut stop: watch::Receiver<bool>,
    ) {
        let mut chitchat = first;
        let mut observations = Observations::default();
        loop {
            let end = self
                .run_until_end(&chitchat, &mut observations, &mut report, &mut stop)
                .await;
            // The task has ended or ends now. Its error was already reported.
            let _ = chitchat.shutdown().await;
            match end {
                EndReason::Stopped => return,
                EndReason::Broken(_) if self.transport.is_closed() => return,
                EndReason::Broken(reason) => {
                    tracing::error!(reason, "gossip failed; restarting it");
                }
            }
            // The other nodes already know the versions of this generation.
            self.options.generation += 1;
            tokio::select! {
                () = stopped(&mut stop) => return,
                () = sleep(self.options.interval) => {}
            }
            chitchat = match self.start_chitchat().await {
                Ok(chitchat) => chitchat,
                Err(error) => {
                    tracing::error!(%error, "could not restart gossip");
                    return;
                }
            };
            report.mark_changed();
        }
    }

    /// Updates the members until this chitchat instance ends, or the task is stopped.
    async fn run_until_end(
        &self,
        chitchat: &ChitchatHandle,
        observations: &mut Observations,
        report: &mut watch::Receiver<Option<NodeReport>>,
        stop: &mut watch::Receiver<bool>,
    ) -> EndReason {
        let mut rounds = interval(self.options.interval);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut updated = Instant::now();
        let ended = chitchat.termination_watcher();
        tokio::pin!(ended);
        let mut news = chitchat
            .with_chitchat(|chitchat| chitchat.live_nodes_watcher())
            .await;
        loop {
            tokio::select! {
                () = stopped(stop) => return EndReason::Stopped,
                ended = &mut ended => {
                    return match ended {
                        Ok(()) => EndReason::Broken("the gossip task exited".into()),
                        Err(error) => EndReason::Broken(error.to_string()),
                    };
                }
                Ok(()) = report.changed() => {
                    let report = report.borrow_and_update().clone();
                    if let Some(report) = report {
                        chitchat.with_chitchat(|chitchat| write_report(chitchat, &report)).await;
                    }
                }
                Ok(()) = news.changed() => {}
                _ = rounds.tick() => {
                    observations.rounds += 1;
                    self.contact_seed(chitchat, observations.rounds);
                    self.contact_connected(chitchat, observations.rounds);
                }
            }
            // An update parses every report, so a large cluster has about two for each round that it runs.
            let pause = self.options.interval * (slowdown(self.publish.borrow().len()) - 1) / 2;
            if updated.elapsed() >= pause {
                updated = Instant::now();
                let bytes = chitchat.with_chitchat(|it| digest_bytes(it)).await;
                if bytes > self.options.digest_bytes_max {
                    return EndReason::Broken("it lists too many nodes".into());
                }
                self.update_members(chitchat, observations).await;
            }
        }
    }

    /// Gossips with one seed that is not a living member. So separated clusters find each other
    /// again.
    fn contact_seed(&self, chitchat: &ChitchatHandle, round: usize) {
        let own = self.network.local_addr();
        let members = self.publish.borrow().clone();
        let is_met = |seed: &SocketAddr| {
            let mut living = members.values().filter(|member| member.is_alive);
            *seed == own || living.any(|member| member.address == *seed)
        };
        let unknown: Vec<SocketAddr> = {
            let seeds = self.seeds.lock();
            seeds.iter().copied().filter(|seed| !is_met(seed)).collect()
        };
        self.contact_in_turn(chitchat, &unknown, round);
    }

    /// Gossips with one connected member, if most living ones are not connected. A node behind a NAT cannot reach
    /// others like it, so chitchat's random choices could fail for enough rounds to make it seem dead.
    fn contact_connected(&self, chitchat: &ChitchatHandle, round: usize) {
        let members = self.publish.borrow().clone();
        let living = members
            .values()
            .filter(|it| it.is_alive && it.peer != self.network.me());
        let connected = living.clone().filter(|it| it.round_trip.is_some());
        let connected = Vec::from_iter(connected.map(|it| it.address));
        if 2 * connected.len() < living.count() {
            self.contact_in_turn(chitchat, &connected, round);
        }
    }

    fn contact_in_turn(&self, chitchat: &ChitchatHandle, addresses: &[SocketAddr], round: usize) {
        if addresses.is_empty() {
            return;
        }
        // Each address is chosen for long enough to include a round that is not skipped.
        let turn = round / slowdown(self.publish.borrow().len()) as usize;
        if let Err(error) = chitchat.gossip(addresses[turn % addresses.len()]) {
            tracing::debug!(%error, "could not start a gossip exchange");
        }
    }

    /// Updates the members.
    async fn update_members(&self, chitchat: &ChitchatHandle, observations: &mut Observations) {
        let (states, duplicate) = chitchat
            .with_chitchat(|chitchat| (newest_states(chitchat), duplicate_of_this_node(chitchat)))
            .await;
        if let Some(address) = duplicate
            && !std::mem::replace(&mut observations.has_warned_of_duplicate, true)
        {
            let node = self.network.me();
            tracing::error!(peer = %node, %address, "another process is gossiping with this node's id; was the data directory copied?");
        }
        let me = self.network.me();
        let now = Instant::now();
        observations
            .heartbeats
            .retain(|peer, _| states.contains_key(peer));
        let mut members = MemberList::new();
        for state in states.into_values() {
            let is_me = state.peer == me;
            let is_alive = is_me || observations.is_alive(&state, now, self.dead_after());
            if is_alive && !is_me {
                self.pass_on_address(&state, observations);
            }
            let member = MemberView {
                peer: state.peer,
                address: if is_me {
                    self.network.local_addr()
                } else {
                    state.id.gossip_advertise_addr
                },
                is_alive,
                report: state.report,
                round_trip: if is_me {
                    None
                } else {
                    self.network.round_trip(state.peer)
                },
            };
            members.insert(member.peer, member);
        }
        self.publish.send_if_modified(|current| {
            let is_news = **current != members;
            if is_news {
                *current = Arc::new(members);
            }
            is_news
        });
    }

    /// Gives a living node's address to the network, once per generation. Later corrections from
    /// the log stay in force.
    fn pass_on_address(&self, state: &NodeGeneration, observations: &mut Observations) {
        let peer = state.peer;
        let generation = state.id.generation_id;
        if observations
            .passed_on
            .get(&peer)
            .is_some_and(|passed_on| *passed_on >= generation)
        {
            return;
        }
        observations.passed_on.insert(peer, generation);
        let address = state.id.gossip_advertise_addr;
        if self.network.address(peer) != Some(address) {
            tracing::info!(%peer, %address, "learned a node's address from gossip");
            self.network.set_address(peer, address);
        }
        // After a long separation both sides have forgotten each other. Then only seeds reunite
        // them.
        add(&self.seeds, vec![address]);
    }

    fn dead_after(&self) -> Duration {
        let rounds = ROUNDS_MISSED * slowdown(self.publish.borrow().len());
        DEAD_AFTER_MIN.max(self.options.interval.saturating_mul(rounds))
    }
}

impl Observations {
    fn is_alive(&mut self, state: &NodeGeneration, now: Instant, dead_after: Duration) -> bool {
        let fresh = || LastHeartbeat {
            generation: state.id.generation_id,
            heartbeat: state.heartbeat,
            // A node in its first report may have been dead for long.
            grew: None,
        };
        let last = self.heartbeats.entry(state.peer).or_insert_with(fresh);
        if last.generation != state.id.generation_id {
            *last = fresh();
        }
        if last.heartbeat < state.heartbeat {
            last.heartbeat = state.heartbeat;
            last.grew = Some(now);
        }
        last.grew.is_some_and(|grew| now - grew < dead_after)
    }
}

/// Waits until a handle asks to stop, or until none is left.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    // An error means that no handle is left.
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Writes this node's report into chitchat.
fn write_report(chitchat: &mut Chitchat, report: &NodeReport) {
    let state = chitchat.self_node_state();
    for (key, value) in report.keys() {
        // An unchanged value is not sent again.
        state.set(key, value);
    }
}

/// Returns the address of another process that gossips under this node's id with a later
/// generation.
fn duplicate_of_this_node(chitchat: &Chitchat) -> Option<SocketAddr> {
    let own = chitchat.self_chitchat_id();
    let mut ids = chitchat.node_states().keys();
    let duplicate =
        ids.find(|id| id.node_id == own.node_id && id.generation_id > own.generation_id)?;
    Some(duplicate.gossip_advertise_addr)
}

/// A digest has each node's id and three counters.
fn digest_bytes(chitchat: &Chitchat) -> usize {
    let ids = chitchat.node_states().keys();
    ids.map(|id| id.serialized_len() + 3 * size_of::<u64>())
        .sum()
}

/// Returns the newest generation of each node with a complete state; for this node, its own.
fn newest_states(chitchat: &Chitchat) -> HashMap<PeerId, NodeGeneration> {
    let own = chitchat.self_chitchat_id();
    let mut newest: HashMap<PeerId, NodeGeneration> = HashMap::new();
    for (id, state) in chitchat.node_states() {
        if id.node_id == own.node_id && id != own {
            continue;
        }
        let Some(state) = read_state(id, state) else {
            continue;
        };
        let is_older = newest
            .get(&state.peer)
            .is_some_and(|known| known.id.generation_id > id.generation_id);
        if !is_older {
            newest.insert(state.peer, state);
        }
    }
    newest
}

fn read_state(id: &ChitchatId, state: &NodeState) -> Option<NodeGeneration> {
    state.get(FORMAT_KEY)?;
    Some(NodeGeneration {
        peer: peer(id)?,
        id: id.clone(),
        heartbeat: state.heartbeat(),
        report: NodeReport::from_keys(|key| state.get(key)),
    })
}
