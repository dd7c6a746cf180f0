//! Adds, moves and removes machines while the membership plan chooses the voters.
//!
//! In a real node, background jobs do this. Here the driver exchanges addresses, executes the plan for each
//! leader, and stops retired nodes.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use harness::rng::Rng;
use model::id::NodeId;
use raft::interface::{Consistency, Role};
use raft::plan::{self, MemberLiveness, Standing, Step};
use storage::state::StateStore as _;
use tokio::task::JoinHandle;
use transport::memory::address_of;
use transport::network::PeerId;

use super::{Host, StepResult, Stop, World};
use crate::clock;
use crate::endpoints::Endpoints;
use crate::faults::Kind;
use crate::network::Cut;
use crate::trace::note;

/// How often the driver looks after the machines.
pub(super) const LOOK_EVERY_MS: u64 = 100;
/// After this long without a word a node counts as silent, then as lost. Real clusters wait seconds,
/// and ten minutes.
const SILENT_AFTER_MS: u64 = 400;
const LOST_AFTER_MS: u64 = 2_500;
/// A node that is heard for this long may take a vote from another zone. Real clusters wait minutes.
const STEADY_AFTER_MS: u64 = 1_000;
/// The machines are in this many zones, by the ids of their nodes.
const ZONES: u64 = 3;
/// How often a node asks whether it is still a member.
const GREET_EVERY_MS: u64 = 2_000;
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// New addresses start at this number, above every node id of a run.
const ADDRESSES_FROM: u64 = 10_000;

/// Machine changes that are in progress.
#[derive(Default)]
pub(super) struct Machines {
    /// Addresses given out, and new machines started.
    addresses: u64,
    calls: u64,
    /// New machines that wait for the ids of their nodes.
    newcomers: Vec<(SocketAddr, JoinHandle<Option<u64>>)>,
    /// Nodes that an operator retired.
    leaving: BTreeSet<u64>,
    /// When one node last heard of another, by (listener, other).
    heard: BTreeMap<(u64, u64), u64>,
    /// Since when one node hears another without a break.
    heard_since: BTreeMap<(u64, u64), u64>,
    /// When each node last sent a greeting, and the current one. Its result: was the node retired?
    greeted: BTreeMap<u64, u64>,
    greetings: BTreeMap<u64, JoinHandle<bool>>,
    /// The step of the plan that each leader is taking.
    steps: BTreeMap<u64, JoinHandle<()>>,
}

impl World {
    pub(super) fn look_after_machines(&mut self) -> StepResult {
        self.start_newcomers()?;
        self.gossip();
        self.end_retired()?;
        self.greet()?;
        self.follow_plans();
        Ok(())
    }

    /// Changes a machine as an operator would. An operator waits until the cluster is complete.
    pub(super) fn operate(&mut self, kind: Kind, node: u64) -> StepResult {
        let is_taken = matches!(kind, Kind::Wipe | Kind::Replace | Kind::Retire);
        if is_taken && let Err(reason) = self.is_as_wanted() {
            note!(self.trace, "operators wait: {reason}");
            return Ok(());
        }
        self.watch.count(|it| it.memberships += 1);
        match kind {
            Kind::Wipe => self.take_away(node, None)?,
            Kind::Replace => {
                let address = self.new_address();
                self.take_away(node, Some(address))?;
            }
            Kind::Retire => {
                let rng = Rng::for_purpose(self.options.seed, &format!("retiring {node}"));
                let context = self.context.clone();
                self.machines.leaving.insert(node);
                self.outside
                    .spawn(async move { context.retire(node, rng).await });
                let address = self.new_address();
                self.call_newcomer(address);
            }
            Kind::Move => self.move_to_another_address(node)?,
            _ => {
                for node in self.hosts.keys().copied().collect::<Vec<_>>() {
                    self.move_to_another_address(node)?;
                }
            }
        }
        Ok(())
    }

    /// Ends a machine for good. A new node starts at `address`, or at the old one.
    fn take_away(&mut self, node: u64, address: Option<SocketAddr>) -> StepResult {
        let old = self.hosts[&node].address;
        self.end_for_good(node, true)?;
        self.call_newcomer(address.unwrap_or(old));
        Ok(())
    }

    fn end_for_good(&mut self, node: u64, is_power_cut: bool) -> StepResult {
        self.kill(node, is_power_cut)?;
        self.hosts.remove(&node);
        self.gone.insert(node);
        self.machines.leaving.remove(&node);
        note!(self.trace, "n{node} is permanently lost");
        Ok(())
    }

    fn move_to_another_address(&mut self, node: u64) -> StepResult {
        let address = self.new_address();
        self.kill(node, false)?;
        if let Some(host) = self.hosts.get_mut(&node).filter(|host| !host.is_up()) {
            host.address = address;
            note!(self.trace, "n{node} moves to {address}");
        }
        Ok(())
    }

    fn new_address(&mut self) -> SocketAddr {
        self.machines.addresses += 1;
        address_of(PeerId(ADDRESSES_FROM + self.machines.addresses))
    }

    fn call_newcomer(&mut self, address: SocketAddr) {
        self.machines.calls += 1;
        let purpose = format!("newcomer {}", self.machines.calls);
        let context = self.context.clone();
        let rng = Rng::for_purpose(self.options.seed, &purpose);
        let joining = self.outside.spawn(async move { context.admit(rng).await });
        self.machines.newcomers.push((address, joining));
    }

    fn start_newcomers(&mut self) -> StepResult {
        for (address, joining) in std::mem::take(&mut self.machines.newcomers) {
            if !joining.is_finished() {
                self.machines.newcomers.push((address, joining));
                continue;
            }
            let Some(id) = self.result_of(joining)? else {
                self.call_newcomer(address);
                continue;
            };
            let is_new = !self.hosts.contains_key(&id) && !self.gone.contains(&id);
            let evaluated = is_new.then_some(()).ok_or(format!("node {id}"));
            self.watch.evaluate("a node id is never reused", evaluated);
            note!(self.trace, "n{id} starts at {address}");
            self.add_host_at(id, address)?;
        }
        Ok(())
    }

    fn result_of<T: Send + 'static>(&self, task: JoinHandle<T>) -> StepResult<T> {
        let result = self.outside.block_on(task);
        result.map_err(|error| Stop::Broken(error.to_string()))
    }

    /// Lets nodes hear of each other if both are awake and not cut off.
    fn gossip(&mut self) {
        let now = clock::now_ms();
        let awake = self.awake();
        let Machines {
            heard, heard_since, ..
        } = &mut self.machines;
        heard.retain(|(listener, _), _| awake.contains(listener));
        heard_since.retain(|(listener, _), _| awake.contains(listener));
        for (listener, other) in pairs(&awake) {
            let is_open = |from, to| self.net.link(from, to).cut == Cut::No;
            if is_open(listener, other) && is_open(other, listener) {
                self.net.introduce(other, listener);
                let last = heard.insert((listener, other), now);
                let since = heard_since.entry((listener, other)).or_insert(now);
                if last.is_some_and(|last| now - last >= SILENT_AFTER_MS) {
                    *since = now;
                }
            }
        }
    }

    fn awake(&self) -> Vec<u64> {
        let awake = self.hosts.values().filter(|host| host.is_awake());
        awake.map(|host| host.id).collect()
    }

    /// What `listener` heard of `members`. For a member that it never heard of, the time starts
    /// now.
    fn heard_by(&mut self, listener: u64, members: impl Iterator<Item = NodeId>) -> MemberLiveness {
        let now = clock::now_ms();
        let mut heard = MemberLiveness::default();
        for member in members {
            heard
                .zones
                .insert(member, format!("zone {}", zone(member.0)));
            let since = self.machines.heard_since.get(&(listener, member.0));
            if since.is_some_and(|since| now - since >= STEADY_AFTER_MS) {
                heard.steady.insert(member);
            }
            let last = self.machines.heard.entry((listener, member.0));
            let quiet_ms = now - *last.or_insert(now);
            if member.0 == listener || quiet_ms < SILENT_AFTER_MS {
                heard.alive.insert(member);
                continue;
            }
            heard.silent.insert(member);
            if quiet_ms >= LOST_AFTER_MS {
                heard.lost.insert(member);
            }
        }
        heard
    }

    /// Ends each node that has no vote and knows that it was retired.
    fn end_retired(&mut self) -> StepResult {
        let mut retired = Vec::new();
        for host in self.hosts.values().filter(|host| host.is_awake()) {
            let me = NodeId(host.id);
            let voters = host.running().map(|it| it.replica.status().voters);
            if voters.is_none_or(|voters| voters.contains(&me)) {
                continue;
            }
            if let Ok(reading) = host.disk.state.read()
                && let Ok(nodes) = model::cluster::nodes(&reading.view)
                && nodes.get(&me).is_some_and(|node| node.is_retired)
            {
                retired.push(host.id);
            }
        }
        for node in retired {
            self.end_for_good(node, false)?;
        }
        Ok(())
    }

    /// Records each node's address, through the leader or another node. Ends a node that learns
    /// that it was retired.
    fn greet(&mut self) -> StepResult {
        let now = clock::now_ms();
        let awake = self.awake();
        for node in awake.iter().copied() {
            if let Some(greeting) = self.machines.greetings.remove(&node) {
                if !greeting.is_finished() {
                    self.machines.greetings.insert(node, greeting);
                    continue;
                }
                if self.result_of(greeting)? {
                    self.end_for_good(node, false)?;
                    continue;
                }
            }
            let Some((status, address)) = self.hosts.get(&node).and_then(stand) else {
                continue;
            };
            let is_known = status.addresses.get(&NodeId(node)) == Some(&address);
            let last = self.machines.greeted.get(&node);
            if is_known && last.is_some_and(|last| now < last + GREET_EVERY_MS) {
                continue;
            }
            let others: Vec<u64> = awake.iter().copied().filter(|it| *it != node).collect();
            let contact = match status.role {
                Role::Leader => Some(node),
                _ => self.turns.pick(&others).copied(),
            };
            if let Some(contact) = contact {
                self.net.correct_address(node, contact);
                let endpoints = self.context.endpoints.clone();
                let greeting = greeting(endpoints, contact, NodeId(node), address);
                let greeting = self.outside.spawn(greeting);
                self.machines.greetings.insert(node, greeting);
                self.machines.greeted.insert(node, now);
            }
        }
        Ok(())
    }

    /// Lets each node that leads, or believes so, take the next step of the plan.
    fn follow_plans(&mut self) {
        for node in self.awake() {
            let is_busy = |step: &JoinHandle<()>| !step.is_finished();
            if self.machines.steps.get(&node).is_some_and(is_busy) {
                continue;
            }
            let Some((status, _)) = self.hosts.get(&node).and_then(stand) else {
                continue;
            };
            if status.role != Role::Leader {
                continue;
            }
            let heard = self.heard_by(node, status.addresses.keys().copied());
            let Ok(reading) = self.hosts[&node].disk.state.read() else {
                continue;
            };
            let Ok(standing) = Standing::new(status, &reading.view, heard) else {
                continue;
            };
            let Some(step) = plan::next(&standing) else {
                continue;
            };
            note!(self.trace, "n{node} plans {step:?}");
            let planned_from = standing.membership;
            let endpoints = self.context.endpoints.clone();
            let trace = self.trace.clone();
            let stepping = self.outside.spawn(async move {
                let done = endpoints.on(node, move |replica| async move {
                    match step {
                        Step::Remove(node) => replica.remove(node, planned_from).await,
                        Step::SetVoters { voters, .. } => {
                            replica.set_voters(voters, planned_from).await
                        }
                    }
                });
                note!(trace, "n{node} took a step: {:?}", done.await);
            });
            self.machines.steps.insert(node, stepping);
        }
    }

    /// Are there three voters, one in each zone that has a node, and are the members exactly the running
    /// nodes?
    pub(super) fn is_as_wanted(&self) -> Result<(), String> {
        let leader = self.leader().and_then(|id| self.hosts.get(&id));
        let (status, _) = leader.and_then(stand).ok_or("no node leads")?;
        let lived = self
            .hosts
            .values()
            .map(|host| (NodeId(host.id), host.address));
        let lived: BTreeMap<NodeId, SocketAddr> = lived.collect();
        if status.addresses != lived {
            return Err(format!("members {:?}, nodes {lived:?}", status.addresses));
        }
        let voters: BTreeSet<u64> = status.voters.iter().map(|voter| voter.0).collect();
        if voters.len() != 3 || !self.watch.is_settled(&voters) {
            return Err(format!("voters {voters:?}"));
        }
        let zones_of = |nodes: &BTreeSet<u64>| -> BTreeSet<u64> {
            nodes.iter().map(|node| zone(*node)).collect()
        };
        let nodes = self.hosts.keys().copied().collect();
        if zones_of(&voters) != zones_of(&nodes) {
            return Err(format!("a zone has no voter: {voters:?} of {nodes:?}"));
        }
        if self.awake().len() < self.hosts.len() {
            return Err("not all nodes are running".to_owned());
        }
        let newcomers = self.machines.newcomers.len();
        let leaving = &self.machines.leaving;
        if newcomers > 0 || !leaving.is_empty() {
            return Err(format!("{newcomers} newcomers, {leaving:?} leave"));
        }
        Ok(())
    }
}

fn zone(node: u64) -> u64 {
    node % ZONES
}

/// A node's status and address.
fn stand(host: &Host) -> Option<(raft::interface::Status, SocketAddr)> {
    Some((host.running()?.replica.status(), host.address))
}

/// Lets `contact` record the address of `node`. Returns whether `node` was retired.
async fn greeting(endpoints: Endpoints, contact: u64, node: NodeId, address: SocketAddr) -> bool {
    let response = endpoints.on(contact, move |replica| async move {
        let reading = replica.read(Consistency::Linearizable, READ_TIMEOUT).await;
        let nodes = model::cluster::nodes(&reading.ok()?.view).ok()?;
        if nodes.get(&node)?.is_retired {
            return Some(true);
        }
        replica.settle(node, address).await.ok()?;
        Some(false)
    });
    response.await.flatten().unwrap_or(false)
}

fn pairs(nodes: &[u64]) -> impl Iterator<Item = (u64, u64)> {
    let all = nodes
        .iter()
        .flat_map(|one| nodes.iter().map(move |other| (*one, *other)));
    all.filter(|(one, other)| one != other)
}
