//! Processes that are killed, paused or restarted.
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use checkers::availability::timeline::{Disruption, Span};
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use harness::wait;
use rustix::process::Signal;

use super::fault_claims::Claim;
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::node::Node;

/// The node itself stops waiting for requests after 30 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(45);
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// The nodes that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Targets {
    One,
    Leader,
    Majority,
    All,
    /// The first node that runs the old binary, once the upgraded ones are back.
    Old,
}

/// Chooses and claims nodes that run.
pub(super) async fn choose(
    cx: &FaultContext,
    who: Targets,
    rng: &mut Rng,
) -> Result<(Vec<Arc<Node>>, Claim), InjectionError> {
    let mut nodes = cx.world.nodes();
    let voters = cx.world.options.nodes;
    let chosen = match who {
        Targets::Leader => {
            let leader = cx.world.leader().await;
            vec![leader.ok_or_else(|| InjectionError::Skip("there is no leader".into()))?]
        }
        Targets::All => nodes,
        Targets::Old => {
            for node in nodes.iter().filter(|it| !it.is_old()) {
                let status = node.status().await;
                status.map_err(|_| InjectionError::Skip(format!("{} is not back", node.name)))?;
            }
            let old = nodes.into_iter().find(|it| it.is_old());
            vec![old.ok_or_else(|| InjectionError::Skip("no node runs an old binary".into()))?]
        }
        Targets::One | Targets::Majority => {
            nodes.truncate(voters);
            rng.shuffle(&mut nodes);
            nodes.truncate(match who {
                Targets::Majority => voters / 2 + 1,
                _ => 1,
            });
            nodes
        }
    };
    let mut names: Vec<&str> = chosen.iter().map(|node| node.name.as_str()).collect();
    names.extend((who == Targets::Old).then_some(super::UPGRADE));
    let claim = cx.fault_claims.claim(&names)?;
    match chosen.iter().find(|node| !node.is_running()) {
        Some(down) => Err(InjectionError::Skip(format!(
            "{} is not running",
            down.name
        ))),
        None => Ok((chosen, claim)),
    }
}

/// Returns the leader, and the other voters that respond: at least one, in random order.
pub(super) async fn leader_and_followers(
    cx: &FaultContext,
    rng: &mut Rng,
) -> Result<(Arc<Node>, Vec<Arc<Node>>), InjectionError> {
    let skip = || InjectionError::Skip("there is no leader with a follower".into());
    let leader = cx.world.leader().await.ok_or_else(skip)?;
    let mut followers = Vec::new();
    for (node, status) in cx.world.statuses().await {
        if node.name != leader.name && status.is_some_and(|it| it.voters.contains(&it.node)) {
            followers.push(node);
        }
    }
    rng.shuffle(&mut followers);
    (!followers.is_empty())
        .then_some((leader, followers))
        .ok_or_else(skip)
}

/// Returns whether a signal has stopped the node's process.
pub(super) fn is_stopped(node: &Node) -> bool {
    let path = node
        .pid()
        .map(|it| format!("/proc/{}/status", it.as_raw_nonzero()));
    path.is_some_and(|it| std::fs::read_to_string(it).is_ok_and(|it| it.contains("State:\tT")))
}

pub(super) fn names(nodes: &[Arc<Node>]) -> Vec<String> {
    nodes.iter().map(|node| node.name.clone()).collect()
}

struct Killed {
    nodes: Vec<Arc<Node>>,
    _claim: Claim,
}

/// `kill -9`, and a start some time later.
async fn kill(cx: &FaultContext, rng: &mut Rng, who: Targets) -> Result<Killed, InjectionError> {
    let (nodes, claim) = choose(cx, who, rng).await?;
    // All at once. `effect` waits for the ends.
    for node in &nodes {
        node.signal(Signal::KILL)?;
    }
    Ok(Killed {
        nodes,
        _claim: claim,
    })
}

impl Fault for Killed {
    fn targets(&self) -> Vec<String> {
        names(&self.nodes)
    }

    fn detail(&self) -> String {
        "kill -9".into()
    }

    fn effect<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            for node in &self.nodes {
                let status = node.end().await.ok()?;
                if std::os::unix::process::ExitStatusExt::signal(&status) != Some(9) {
                    return None;
                }
            }
            Some("killed by SIGKILL".into())
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            for node in &self.nodes {
                node.end().await?;
                node.start(&cx.world)?;
            }
            Ok("restarted".into())
        })
    }
}

struct Paused {
    nodes: Vec<Arc<Node>>,
    _claim: Claim,
}

/// SIGSTOP, and SIGCONT later: the easiest way to a stale read.
async fn pause(cx: &FaultContext, rng: &mut Rng, who: Targets) -> Result<Paused, InjectionError> {
    let (nodes, claim) = choose(cx, who, rng).await?;
    for node in &nodes {
        node.signal(Signal::STOP)?;
    }
    Ok(Paused {
        nodes,
        _claim: claim,
    })
}

impl Fault for Paused {
    fn targets(&self) -> Vec<String> {
        names(&self.nodes)
    }

    fn detail(&self) -> String {
        "SIGSTOP".into()
    }

    fn effect<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let stopped = wait::within(Duration::from_secs(2), || async {
                let mut nodes = self.nodes.iter();
                nodes.all(|node| is_stopped(node)).then_some(())
            });
            stopped.await?;
            for node in &self.nodes {
                if node.status().await.is_ok() {
                    return None;
                }
            }
            Some("stopped with SIGSTOP; it does not respond".into())
        })
    }

    fn heal<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            for node in &self.nodes {
                node.signal(Signal::CONT)?;
            }
            Ok("resumed".into())
        })
    }
}

#[derive(Clone, Copy)]
enum Round {
    Once,
    Rolling,
    Storm,
    /// One node that still runs the old binary.
    Upgrade,
}

/// The restarts run in a task; healing waits for it.
struct Restarting {
    nodes: Vec<Arc<Node>>,
    detail: &'static str,
    work: tokio::task::JoinHandle<Result<Vec<Span>>>,
    /// The time of each restart.
    done: Option<Vec<Span>>,
    _claim: Claim,
}

/// Restarts one node, all in turn, or one again and again while it starts.
async fn begin_restarts(
    cx: &FaultContext,
    rng: &mut Rng,
    round: Round,
) -> Result<Restarting, InjectionError> {
    let who = match round {
        Round::Once | Round::Storm => [Targets::One, Targets::Leader][rng.index(2)],
        Round::Rolling => Targets::All,
        Round::Upgrade => Targets::Old,
    };
    let (nodes, claim) = choose(cx, who, rng).await?;
    let its = nodes.clone();
    let cx = cx.clone();
    let (detail, work) = match round {
        Round::Once => ("SIGTERM and restart", tokio::spawn(restart(its, cx))),
        Round::Upgrade => {
            nodes[0].set_old(false);
            (
                "SIGTERM and restart with the new binary",
                tokio::spawn(restart(its, cx)),
            )
        }
        Round::Rolling => (
            "rolling restart with SIGTERM",
            tokio::spawn(restart(its, cx)),
        ),
        Round::Storm => {
            let rounds = rng.between(3, 6);
            (
                "repeatedly started and killed",
                tokio::spawn(storm(its, cx, rounds, Rng::new(rng.next_u64()))),
            )
        }
    };
    Ok(Restarting {
        nodes,
        detail,
        work,
        done: None,
        _claim: claim,
    })
}

/// Restarts one node after the other. Of several, each must be ready before the next one stops.
async fn restart(nodes: Vec<Arc<Node>>, cx: FaultContext) -> Result<Vec<Span>> {
    let mut done = Vec::new();
    for node in &nodes {
        let from_ms = cx.world.begun.elapsed_ms();
        node.terminate(STOP_TIMEOUT).await?;
        node.start(&cx.world)?;
        done.push(Span::new(from_ms, cx.world.begun.elapsed_ms()));
        if nodes.len() > 1 {
            node.ready(READY_TIMEOUT).await?;
        }
    }
    Ok(done)
}

/// Kills each node while it starts.
async fn storm(
    nodes: Vec<Arc<Node>>,
    cx: FaultContext,
    rounds: u64,
    mut rng: Rng,
) -> Result<Vec<Span>> {
    let mut done = Vec::new();
    for _ in 0..rounds {
        for node in &nodes {
            let from_ms = cx.world.begun.elapsed_ms();
            node.kill().await?;
            node.start(&cx.world)?;
            done.push(Span::new(from_ms, cx.world.begun.elapsed_ms()));
        }
        tokio::time::sleep(Duration::from_millis(rng.between(20, 800))).await;
    }
    Ok(done)
}

impl Fault for Restarting {
    fn targets(&self) -> Vec<String> {
        names(&self.nodes)
    }

    fn detail(&self) -> String {
        self.detail.into()
    }

    /// Each node is down only during its own restarts.
    fn disruptions(&self, whole: Disruption) -> Vec<Disruption> {
        let Some(done) = &self.done else {
            return vec![whole];
        };
        let each = done.iter().zip(self.nodes.iter().cycle());
        let each = each.map(|(span, node)| Disruption {
            span: *span,
            down: vec![node.name.clone()],
            ..whole.clone()
        });
        each.collect()
    }

    fn effect<'a>(&'a mut self, _: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let done = (&mut self.work).await.ok()?.ok()?;
            Some(format!("{} times", self.done.insert(done).len()))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            if self.done.is_none() && !self.work.is_finished() {
                (&mut self.work).await??;
            }
            for node in &self.nodes {
                if !node.is_running() {
                    node.start(&cx.world)?;
                }
            }
            Ok("all running".into())
        })
    }
}

fn restarts(name: &'static str, round: Round) -> Nemesis {
    Nemesis::new(name, Class::Restart, move |cx, rng| {
        Box::pin(begin_restarts(cx, rng, round))
    })
}

pub(super) fn upgrade() -> Nemesis {
    restarts(super::UPGRADE, Round::Upgrade)
}

pub(super) fn all() -> Vec<Nemesis> {
    let kills = |name, who| {
        Nemesis::new(name, Class::Kill, move |cx, rng| {
            Box::pin(kill(cx, rng, who))
        })
    };
    let pauses = |name, who| {
        Nemesis::new(name, Class::Pause, move |cx, rng| {
            Box::pin(pause(cx, rng, who))
        })
        .lasting_ms(200, 15_000)
    };
    vec![
        kills("kill-one", Targets::One),
        kills("kill-leader", Targets::Leader),
        kills("kill-majority", Targets::Majority),
        kills("kill-all", Targets::All),
        pauses("pause-one", Targets::One),
        pauses("pause-leader", Targets::Leader),
        pauses("pause-majority", Targets::Majority),
        restarts("restart", Round::Once),
        restarts("restart-rolling", Round::Rolling),
        restarts("restart-storm", Round::Storm),
    ]
}
