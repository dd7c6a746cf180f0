//! Injects and heals faults.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::id::NodeId;
use raft::interface::Role;

use super::{StepResult, World};
use crate::clock;
use crate::faults::{self, FaultAction, Kind};
use crate::network::Link;
use crate::run_config::Profile;
use crate::trace::note;

/// The highest node id. A run adds only a few nodes.
const NODES_MAX: u64 = 12;
/// How often the driver checks for members that are gone.
const REPAIR_EVERY_MS: u64 = 700;

impl World {
    pub(super) fn perform_due(&mut self) -> StepResult {
        let now = clock::now_ms();
        while let Some(first) = self.actions.first_entry()
            && first.key().0 <= now
        {
            let action = first.remove();
            self.perform(action)?;
        }
        Ok(())
    }

    fn perform(&mut self, action: FaultAction) -> StepResult {
        note!(self.trace, "action {action:?}");
        match action {
            FaultAction::Inject => {
                if self.has_faults {
                    self.inject()?;
                    let (low, high) = self.run_config.fault_every_ms;
                    let next = self.faults.between(low, high);
                    self.later(next, FaultAction::Inject);
                }
            }
            FaultAction::Start(id) => {
                if let Some(host) = self.hosts.get_mut(&id)
                    && !host.is_up()
                {
                    host.start()?;
                }
            }
            FaultAction::Resume(id) => {
                if let Some(host) = self.hosts.get_mut(&id) {
                    host.resume();
                }
            }
            FaultAction::Heal => self.net.heal(),
            FaultAction::Repair => self.repair()?,
            FaultAction::CorrectClock(id) => {
                if let Some(host) = self.hosts.get(&id) {
                    host.clock.correct();
                }
            }
        }
        Ok(())
    }

    /// Returns the next fault and its node.
    fn next_fault(&mut self, nodes: &[u64], leader: Option<u64>) -> Option<(Kind, u64)> {
        if let Some(script) = self.options.script {
            let injected = usize::try_from(self.watch.coverage().faults).expect("a few faults");
            return Some(script.faults[injected % script.faults.len()]);
        }
        let kinds = Kind::of(self.options.profile);
        let kind = self.faults.pick(&kinds).copied()?;
        let kind = match kind {
            other if self.run_config.is_planned => other,
            Kind::Members | Kind::Wipe if self.run_config.is_resized => Kind::Members,
            Kind::Members | Kind::Wipe => Kind::Wipe,
            other => other,
        };
        Some((kind, self.target(nodes, leader)?))
    }

    fn inject(&mut self) -> StepResult {
        let nodes: Vec<u64> = self.hosts.keys().copied().collect();
        let leader = self.leader();
        let Some((kind, node)) = self.next_fault(&nodes, leader) else {
            return Ok(());
        };
        note!(self.trace, "inject {kind:?} at n{node}, leader {leader:?}");
        self.watch.count(|it| it.faults += 1);
        match kind {
            Kind::Kill => self.kill(node, false)?,
            Kind::PowerCut => self.kill(node, true)?,
            Kind::KillAll | Kind::PowerCutAll => {
                for id in nodes {
                    self.kill(id, kind == Kind::PowerCutAll)?;
                }
            }
            Kind::CutAtWrite => {
                let writes = self.faults.below(30);
                self.hosts[&node].disk.disk_state.cut_power_after(writes);
            }
            Kind::SyncError => self.hosts[&node].disk.disk_state.fail_next_sync(),
            Kind::Pause => self.pause(node),
            Kind::Partition | Kind::Isolate | Kind::OneWay | Kind::Bridge => {
                self.cut(kind, &nodes, leader);
            }
            Kind::SlowLinks => self.slow_down(&nodes),
            Kind::ClockJump | Kind::Drift | Kind::ClockStop => self.misset(kind, node),
            Kind::ClocksTogether => self.misset_together(&nodes),
            Kind::HandOver => self.order(node, Order::HandOver),
            Kind::Snapshot => self.order(node, Order::Snapshot),
            Kind::Members => self.change_members(node)?,
            Kind::Wipe if !self.run_config.is_planned => self.wipe(node)?,
            Kind::Wipe | Kind::Replace | Kind::Retire | Kind::Move | Kind::MoveAll => {
                self.operate(kind, node)?;
            }
            Kind::OldCopy => self.set_back(node)?,
            Kind::TimePasses => {
                let minutes = i64::try_from(self.faults.between(10, 120)).expect("a few hours");
                clock::skip_ms(minutes * 60_000);
            }
        }
        Ok(())
    }

    /// Picks a node, the leader more often than others.
    fn target(&mut self, nodes: &[u64], leader: Option<u64>) -> Option<u64> {
        let is_leader = self.faults.below(3) == 0;
        let anybody = self.faults.pick(nodes).copied();
        leader.filter(|_| is_leader).or(anybody)
    }

    /// The node that leads in the newest term.
    pub(super) fn leader(&self) -> Option<u64> {
        self.hosts
            .values()
            .filter_map(|host| Some((host.id, host.running()?.replica.status())))
            .filter(|(_, status)| status.role == Role::Leader)
            .max_by_key(|(_, status)| status.term)
            .map(|(id, _)| id)
    }

    fn pause(&mut self, node: u64) {
        let lasts = self.lasts();
        if let Some(host) = self.hosts.get_mut(&node) {
            host.pause();
            self.later(lasts, FaultAction::Resume(node));
        }
    }

    fn cut(&mut self, kind: Kind, nodes: &[u64], leader: Option<u64>) {
        let cut = faults::cut_mode(&mut self.faults);
        for (from, to) in faults::cuts(kind, nodes, leader, &mut self.faults) {
            let link = Link {
                cut,
                ..self.net.link(from, to)
            };
            self.net.set_link(from, to, link);
        }
        let lasts = self.lasts();
        self.later(lasts, FaultAction::Heal);
    }

    fn slow_down(&mut self, nodes: &[u64]) {
        for from in nodes {
            for to in nodes {
                if from != to && self.faults.below(2) == 0 {
                    let link = faults::bad_link(self.run_config.usual, &mut self.faults);
                    self.net.set_link(*from, *to, link);
                }
            }
        }
        let lasts = self.lasts();
        self.later(lasts, FaultAction::Heal);
    }

    fn misset(&mut self, kind: Kind, node: u64) {
        let amount = self.clock_error();
        let leap = self.clock_leap();
        let Some(host) = self.hosts.get(&node) else {
            return;
        };
        match kind {
            // Up to a tenth too fast or too slow.
            Kind::Drift => host.clock.drift(amount * 10),
            Kind::ClockStop => host.clock.stop(),
            _ => host.clock.jump(leap),
        }
        let lasts = self.lasts();
        self.later(lasts, FaultAction::CorrectClock(node));
    }

    /// Sets most clocks, or all, wrong by the same amount.
    fn misset_together(&mut self, nodes: &[u64]) {
        let leap = self.clock_leap();
        let few = self.faults.below(nodes.len() as u64 / 2);
        let hit: Vec<u64> = nodes.iter().copied().filter(|node| *node > few).collect();
        let lasts = self.lasts();
        for node in hit {
            if let Some(host) = self.hosts.get(&node) {
                host.clock.jump(leap);
            }
            self.later(lasts, FaultAction::CorrectClock(node));
        }
    }

    /// Up to 10 s in either direction.
    fn clock_error(&mut self) -> i64 {
        i64::try_from(self.faults.below(20_000)).expect("a small number") - 10_000
    }

    /// Seconds, hours (longer than requests are remembered), days or a year.
    fn clock_leap(&mut self) -> i64 {
        let error = self.clock_error();
        let size = self.faults.below(8);
        match size {
            0..=3 => error,
            4..=5 => error * 1_000,
            6 => error * 60_000,
            _ => error * 3_000_000,
        }
    }

    /// Gives an order to a node's replica and does not wait for the result.
    fn order(&self, node: u64, order: Order) {
        let endpoints = self.context.endpoints.clone();
        let trace = self.trace.clone();
        let removed = Arc::clone(&self.removed);
        let leaving = match order {
            Order::Remove(id) if self.hosts.contains_key(&id) => Some(id),
            _ => None,
        };
        self.outside.spawn(async move {
            let sent = order.clone();
            let done = endpoints.on(node, move |replica| async move {
                let timeout = Duration::from_secs(15);
                let membership = replica.status().membership;
                let doing = async {
                    match sent {
                        Order::HandOver => replica.transfer_leader(None).await,
                        Order::Snapshot => replica.snapshot_now().await,
                        Order::Learner(id) => {
                            let address =
                                transport::memory::address_of(transport::network::PeerId(id));
                            replica.add_learner(NodeId(id), address).await
                        }
                        Order::Voters(voters) => {
                            let voters = voters.into_iter().map(NodeId).collect();
                            replica.set_voters(voters, membership).await
                        }
                        Order::Remove(id) => replica.remove(NodeId(id), membership).await,
                    }
                };
                tokio::time::timeout(timeout, doing).await
            });
            let done = done.await;
            note!(trace, "n{node} was told {order:?}: {done:?}");
            if let (Some(Ok(Ok(()))), Some(id)) = (done, leaving) {
                let mut removed = removed.lock();
                removed.push(id);
            }
        });
    }

    /// Adds a learner, changes the voters, or removes a member.
    fn change_members(&mut self, node: u64) -> StepResult {
        let Some(running) = self.hosts.get(&node).and_then(super::Host::running) else {
            return Ok(());
        };
        let status = running.replica.status();
        let voters: BTreeSet<u64> = status.voters.iter().map(|id| id.0).collect();
        let learners: Vec<u64> = status.learners.iter().map(|id| id.0).collect();
        self.watch.count(|it| it.memberships += 1);
        let next = self.hosts.keys().next_back().map_or(1, |last| last + 1);
        match self.faults.below(4) {
            0 if next <= NODES_MAX && learners.is_empty() => {
                self.add_host(next)?;
                self.order(node, Order::Learner(next));
            }
            1 if !learners.is_empty() => {
                let promoted = voters
                    .iter()
                    .chain(learners.iter().take(2))
                    .copied()
                    .collect();
                self.order(node, Order::Voters(promoted));
            }
            2 if voters.len() > 2 => {
                let gone = self.pick_of(&voters);
                let rest = voters.iter().copied().filter(|id| Some(*id) != gone);
                self.order(node, Order::Voters(rest.collect()));
            }
            3 if voters.len() + learners.len() > 2 => {
                let gone = learners.first().copied().or_else(|| self.pick_of(&voters));
                if let Some(gone) = gone {
                    self.order(node, Order::Remove(gone));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Destroys a node's disk; a new node with a new id replaces it. Only one at a time, because
    /// Raft may not survive a second loss.
    fn wipe(&mut self, node: u64) -> StepResult {
        if self.spare().is_some() {
            self.lose(node)?;
        }
        Ok(())
    }

    /// Starts a node on an older copy of its disk, if all voters can recognise it. The node counts
    /// as lost.
    fn set_back(&mut self, node: u64) -> StepResult {
        let is_resized = self.run_config.is_resized && self.options.profile == Profile::Mixed;
        let Some(voters) = self.spare().filter(|_| !is_resized) else {
            return Ok(());
        };
        let copied_ms = self.hosts.get(&node).and_then(super::Host::copied_ms);
        let is_known = |since_ms| self.watch.know_a_start(&voters, node, since_ms);
        if !voters.contains(&node) || !copied_ms.is_some_and(is_known) {
            return Ok(());
        }
        self.kill(node, false)?;
        if let Some(host) = self.hosts.get_mut(&node).filter(|host| !host.is_up()) {
            note!(
                self.trace,
                "n{node} is reset to its disk copy from {copied_ms:?}"
            );
            host.restore();
            self.watch.count(|it| it.copies += 1);
            self.copy = Some(node);
        }
        Ok(())
    }

    /// Returns the voters if the cluster can bear to lose one of them.
    fn spare(&self) -> Option<BTreeSet<u64>> {
        let next = self.hosts.keys().next_back().map_or(1, |last| last + 1);
        let leader = self.leader().and_then(|id| self.hosts.get(&id)?.running());
        let voters = leader.map_or(Vec::new(), |leader| leader.replica.status().voters);
        let voters: BTreeSet<u64> = voters.iter().map(|voter| voter.0).collect();
        let is_there = |voter: &u64| self.hosts.contains_key(voter);
        // A membership change that is in progress may depend on the lost disk.
        let is_bearable =
            voters.len() >= 3 && voters.iter().all(is_there) && self.watch.is_settled(&voters);
        (next <= NODES_MAX && is_bearable && self.copy.is_none()).then_some(voters)
    }

    /// Destroys a node and adds a new one.
    pub(super) fn lose(&mut self, node: u64) -> StepResult {
        let next = self.hosts.keys().next_back().map_or(1, |last| last + 1);
        self.kill(node, true)?;
        self.hosts.remove(&node);
        // Its ledger stays: a response that it sent before may still arrive, and is valid.
        note!(self.trace, "n{node} is wiped");
        self.gone.insert(node);
        self.add_host(next)?;
        self.later(REPAIR_EVERY_MS, FaultAction::Repair);
        Ok(())
    }

    /// Replaces members that are gone, as an operator or the membership plan would.
    fn repair(&mut self) -> StepResult {
        self.later(REPAIR_EVERY_MS, FaultAction::Repair);
        let Some(leader) = self.leader() else {
            return Ok(());
        };
        let Some(running) = self.hosts.get(&leader).and_then(super::Host::running) else {
            return Ok(());
        };
        let status = running.replica.status();
        let voters: BTreeSet<u64> = status.voters.iter().map(|id| id.0).collect();
        let learners: BTreeSet<u64> = status.learners.iter().map(|id| id.0).collect();
        let known: BTreeSet<u64> = voters.union(&learners).copied().collect();
        let new = self.hosts.keys().copied().find(|id| !known.contains(id));
        if let Some(gone) = known.intersection(&self.gone).next() {
            self.order(leader, Order::Remove(*gone));
        } else if let Some(learner) = learners.first().filter(|_| voters.len() < 3) {
            let more = voters.iter().copied().chain([*learner]);
            self.order(leader, Order::Voters(more.collect()));
        } else if let Some(new) = new.filter(|_| voters.len() < 3) {
            self.order(leader, Order::Learner(new));
        }
        Ok(())
    }

    fn pick_of(&mut self, nodes: &BTreeSet<u64>) -> Option<u64> {
        let nodes: Vec<u64> = nodes.iter().copied().collect();
        self.faults.pick(&nodes).copied()
    }
}

/// An order to a replica.
#[derive(Clone, Debug)]
enum Order {
    HandOver,
    Snapshot,
    Learner(u64),
    Voters(BTreeSet<u64>),
    Remove(u64),
}
