//! Runs a [`Scenario`] while probes measure every node.
use checkers::availability::timeline::{Disruption, Span, Timeline};
use checkers::availability::{self, Rating};
use checkers::verdict::Verdict;

use super::{STAGE_TIMEOUT_MS, StepResult, Stop, World};
use crate::clients::stage::Setup;
use crate::clock;
use crate::network::{Cut, Link};
use crate::scenario::{Effect, Role, Scenario};
use crate::trace::note;

/// The time before the fault, which the seed extends by up to as much.
const QUIET_MS: u64 = 1_000;
/// Longer than any gap budget plus a probe's timeout, so that failures after the gap count too.
const FAULT_MS: u64 = 13_000;

impl World {
    /// Injects and heals the fault, and returns the measurements.
    pub(super) fn play_scenario(
        &mut self,
        scenario: &Scenario,
        stage: &Setup,
    ) -> StepResult<Timeline> {
        let context = self.context.clone();
        let video = stage.videos[0];
        let preparing = self.outside.spawn(context.prober(video));
        let prober = self.wait_for(preparing, STAGE_TIMEOUT_MS, "preparing the probes")?;
        let from_ms = clock::now_ms() + QUIET_MS + self.faults.below(QUIET_MS);
        let mut disruption = Disruption {
            name: scenario.name.into(),
            kind: scenario.kind,
            span: Span::new(from_ms, from_ms + FAULT_MS),
            ..Disruption::default()
        };
        let recovery_ms = scenario.kind.budget(scenario.is_wan).recovery_ms;
        let end_ms = disruption.span.until_ms + recovery_ms + QUIET_MS;
        let probing = self
            .outside
            .spawn(prober.map_err(Stop::Broken)?.run(end_ms));
        while clock::now_ms() < from_ms {
            self.tick()?;
        }
        let effects = self.start_effects(scenario, &mut disruption)?;
        self.continue_effects(&effects, disruption.span.until_ms)?;
        self.mend()?;
        Ok(Timeline {
            probes: self.wait_for(probing, STAGE_TIMEOUT_MS, "the probes")?,
            disruptions: vec![disruption],
            voters: vec![(
                0,
                (1..=self.run_config.voters)
                    .map(|it| Some(name(it)))
                    .collect(),
            )],
            starved: Vec::new(),
            is_wan: scenario.is_wan,
        })
    }

    /// Enforces the budgets, and keeps the outages for the output.
    pub(super) fn evaluate_availability(&mut self, timeline: &Timeline) -> StepResult {
        let series = availability::measure(timeline);
        let outages = series.iter().flat_map(|it| &it.outages);
        let judged = outages.filter(|it| it.rating != Rating::Exempt);
        self.outages = judged.map(ToString::to_string).collect();
        match availability::verdict(&series) {
            Verdict::Valid => Ok(()),
            Verdict::Unknown { reason } => Err(Stop::Broken(reason)),
            Verdict::Invalid { reason, .. } => {
                self.watch
                    .evaluate("outages are within their budgets", Err(reason));
                Err(Stop::Violated)
            }
        }
    }

    /// Returns each effect with its node.
    fn start_effects(
        &mut self,
        scenario: &Scenario,
        disruption: &mut Disruption,
    ) -> StepResult<Vec<(Effect, u64)>> {
        let no_leader = || Stop::Broken("no node leads before the fault".into());
        let leader = self.leader().ok_or_else(no_leader)?;
        let mut followers = self.peers(leader);
        self.faults.shuffle(&mut followers);
        let mut started = Vec::new();
        for &(effect, role) in scenario.effects {
            let nodes = match role {
                Role::Leader => &[leader],
                Role::Successor => {
                    while self.leader().is_none() && clock::now_ms() < disruption.span.until_ms {
                        self.tick()?;
                    }
                    &[self.leader().unwrap_or(followers[0])]
                }
                Role::Follower => &followers[..1],
                Role::Learner => &[self.run_config.nodes],
                Role::Followers => &followers[..],
            };
            for &node in nodes {
                self.start_effect(effect, node, leader)?;
                started.push((effect, node));
                match effect {
                    Effect::SlowDisk
                    | Effect::Lag
                    | Effect::Restart
                    | Effect::Distant
                    | Effect::Nat => {}
                    Effect::Hub => {
                        let links = self.links_without(node).into_iter();
                        disruption
                            .cut
                            .extend(links.map(|(from, to)| (name(from), name(to))));
                    }
                    Effect::CutFromLeader => disruption.cut.push((name(node), name(leader))),
                    _ => disruption.down.push(name(node)),
                }
            }
        }
        Ok(started)
    }

    fn start_effect(&mut self, effect: Effect, node: u64, leader: u64) -> StepResult {
        note!(self.trace, "inject {effect:?} at n{node}, leader {leader}");
        self.watch.count(|it| it.faults += 1);
        let peers = self.peers(node).into_iter();
        let host = self.hosts.get_mut(&node).expect("scenarios remove no host");
        let cut = Link {
            cut: Cut::Silent,
            ..self.run_config.usual
        };
        match effect {
            Effect::Kill => {
                host.kill(false).map_err(Stop::Broken)?;
                self.context.endpoints.look(host);
            }
            Effect::Pause | Effect::Bursts | Effect::Stalls => host.pause(),
            Effect::Flap | Effect::Nat => {}
            Effect::Distant => self.change_links(node, |link| link.delay_ms = 90),
            Effect::Isolate | Effect::CutFromLeader => {
                for peer in peers.filter(|it| effect == Effect::Isolate || *it == leader) {
                    self.net.set_link(node, peer, cut);
                    self.net.set_link(peer, node, cut);
                }
            }
            Effect::Hub => {
                for (from, to) in self.links_without(node) {
                    self.net.set_link(from, to, cut);
                }
            }
            Effect::Lag => {
                self.net.set_link(leader, node, cut);
                let until_ms = clock::now_ms() + 400;
                while clock::now_ms() < until_ms {
                    self.tick()?;
                }
            }
            Effect::Restart => {
                host.kill(false).map_err(Stop::Broken)?;
                self.context.endpoints.look(host);
                host.start()?;
            }
            Effect::SlowDisk => host.disk.disk_state.delay_syncs(350),
            Effect::HungDisk => host.disk.disk_state.delay_syncs(u64::MAX),
            Effect::Throttle => peers.for_each(|peer| self.net.throttle(node, peer, 8)),
        }
        Ok(())
    }

    /// Runs until `until_ms`, and switches the effects that vary.
    fn continue_effects(&mut self, effects: &[(Effect, u64)], until_ms: u64) -> StepResult {
        let term = self.latest_term();
        let mut due_ms = vec![0; effects.len()];
        while clock::now_ms() < until_ms {
            for (&(effect, node), due_ms) in effects.iter().zip(&mut due_ms) {
                if *due_ms <= clock::now_ms() {
                    *due_ms = clock::now_ms() + self.switch_effect(effect, node);
                }
            }
            self.tick()?;
        }
        if effects.iter().all(|(effect, _)| *effect == Effect::Stalls) && self.latest_term() != term
        {
            self.watch.evaluate(
                "equally slow nodes keep their leader",
                Err("the term changed".to_owned()),
            );
            return Err(Stop::Violated);
        }
        Ok(())
    }

    /// Starts the next phase of an effect, and returns its duration in milliseconds.
    fn switch_effect(&mut self, effect: Effect, node: u64) -> u64 {
        let host = self.hosts.get_mut(&node).expect("scenarios remove no host");
        match effect {
            Effect::Bursts => {
                match clock::now_ms() % 800 {
                    0..700 => host.pause(),
                    _ => host.resume(),
                }
                1
            }
            Effect::Stalls if host.is_awake() => {
                host.pause();
                self.faults.between(1, 600)
            }
            Effect::Stalls => {
                host.resume();
                self.faults.between(1, 150)
            }
            Effect::Flap => {
                self.change_links(node, |link| {
                    link.cut = if link.cut == Cut::No {
                        Cut::Silent
                    } else {
                        Cut::No
                    }
                });
                200
            }
            Effect::Nat => {
                self.net.rebind(node);
                4_000
            }
            _ => FAULT_MS,
        }
    }

    fn latest_term(&self) -> Option<u64> {
        let running = self.hosts.values().filter_map(|host| host.running());
        running.map(|it| it.replica.status().term).max()
    }

    /// Changes all links from and to `node`.
    fn change_links(&self, node: u64, change: impl Fn(&mut Link)) {
        for peer in self.peers(node) {
            for (from, to) in [(node, peer), (peer, node)] {
                let mut link = self.net.link(from, to);
                change(&mut link);
                self.net.set_link(from, to, link);
            }
        }
    }

    fn links_without(&self, node: u64) -> Vec<(u64, u64)> {
        let others = self.peers(node);
        let links = others
            .iter()
            .flat_map(|from| others.iter().map(|to| (*from, *to)));
        links.filter(|(from, to)| from != to).collect()
    }

    fn peers(&self, node: u64) -> Vec<u64> {
        self.hosts
            .keys()
            .copied()
            .filter(|it| *it != node)
            .collect()
    }
}

fn name(node: u64) -> String {
    format!("n{node}")
}
