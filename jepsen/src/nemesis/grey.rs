//! Grey faults: a disk, a link or a process is very slow, but has not failed.
//!
//! Alone, each affects the leader. In its `-kill-leader` form, it affects followers, and the leader is killed.
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use checkers::availability::budget::FaultKind;
use checkers::availability::timeline::Disruption;
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use router::{Link, Member};
use rustix::process::Signal;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::disk::Tracer;
use super::fault_claims::{Claim, NETWORK};
use super::partition::{DirectedLink, network};
use super::process::{leader_and_followers, names};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::node::Node;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    SlowDisk,
    HungDisk,
    Throttle,
    Bursts,
}

struct Degraded {
    kind: Kind,
    nodes: Vec<Arc<Node>>,
    killed: Option<Arc<Node>>,
    tracers: Vec<Tracer>,
    /// Each throttled link, and the packets that it had delayed before.
    links: Vec<(DirectedLink, u64)>,
    /// The task ends when the sender is dropped.
    bursts: Option<(oneshot::Sender<()>, JoinHandle<Result<()>>)>,
    _claim: Claim,
}

async fn slow_down(
    cx: &FaultContext,
    rng: &mut Rng,
    kind: Kind,
    kills_leader: bool,
) -> Result<Degraded, InjectionError> {
    let (leader, followers) = leader_and_followers(cx, rng).await?;
    let (nodes, killed) = match (kills_leader, kind) {
        (false, _) => (vec![leader], None),
        (true, Kind::SlowDisk) => (followers, Some(leader)),
        (true, _) => (followers[..1].to_vec(), Some(leader)),
    };
    let mut claimed: Vec<&str> = nodes.iter().chain(&killed).map(|it| &*it.name).collect();
    claimed.extend((kind == Kind::Throttle).then_some(NETWORK));
    let mut fault = Degraded {
        _claim: cx.fault_claims.claim(&claimed)?,
        kind,
        nodes,
        killed,
        tracers: Vec::new(),
        links: Vec::new(),
        bursts: None,
    };
    for node in fault.nodes.clone() {
        fault.degrade(cx, node).await?;
    }
    if let Some(leader) = &fault.killed {
        leader.kill().await?;
    }
    Ok(fault)
}

impl Degraded {
    async fn degrade(&mut self, cx: &FaultContext, node: Arc<Node>) -> Result<()> {
        match self.kind {
            Kind::SlowDisk => self
                .tracers
                .push(Tracer::attach(cx, &node, "delay_enter=350ms").await?),
            Kind::HungDisk => self
                .tracers
                .push(Tracer::attach(cx, &node, "delay_enter=3600s").await?),
            Kind::Throttle => {
                let network = network(cx)?;
                let from = node.member;
                let link = Link {
                    bytes_per_second: Some(16_000),
                    ..Link::default()
                };
                for to in network.members() {
                    if to != from && to != Member::Clients {
                        self.links
                            .push(((from, to), network.count(from, to).delayed));
                        cx.world.set_link(from, to, link);
                    }
                }
            }
            Kind::Bursts => {
                let (stop, stopped) = oneshot::channel();
                self.bursts = Some((stop, tokio::spawn(run_in_bursts(node, stopped))));
            }
        }
        Ok(())
    }
}

/// The pauses are too short for an election, as under a CPU quota.
async fn run_in_bursts(node: Arc<Node>, mut stopped: oneshot::Receiver<()>) -> Result<()> {
    while tokio::time::timeout(Duration::from_millis(100), &mut stopped)
        .await
        .is_err()
    {
        node.signal(Signal::STOP)?;
        tokio::time::sleep(Duration::from_millis(700)).await;
        node.signal(Signal::CONT)?;
    }
    Ok(())
}

impl Fault for Degraded {
    fn targets(&self) -> Vec<String> {
        [names(&self.nodes), names(self.killed.as_slice())].concat()
    }

    fn detail(&self) -> String {
        let what = match self.kind {
            Kind::SlowDisk => "syncs take 350 ms",
            Kind::HungDisk => "syncs hang",
            Kind::Throttle => "can send 16 kB/s to each peer",
            Kind::Bursts => "runs for 100 of every 800 ms",
        };
        let killed = self
            .killed
            .as_ref()
            .map(|it| format!("; {}: kill -9", it.name));
        format!(
            "{}: {what}{}",
            names(&self.nodes).join(", "),
            killed.unwrap_or_default()
        )
    }

    fn disruptions(&self, mut whole: Disruption) -> Vec<Disruption> {
        if self.killed.is_some() {
            whole.kind = FaultKind::GreyCrash;
        }
        if self.kind == Kind::SlowDisk {
            whole.down = names(self.killed.as_slice());
        }
        vec![whole]
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            match self.kind {
                Kind::SlowDisk | Kind::HungDisk => {
                    let count: usize = self.tracers.iter().map(|it| it.count("sync(")).sum();
                    (count > 0).then(|| format!("{count} syncs affected"))
                }
                Kind::Throttle => {
                    let network = network(cx).ok()?;
                    let links = self.links.iter();
                    let count: u64 = links
                        .map(|&((from, to), before)| network.count(from, to).delayed - before)
                        .sum();
                    (count > 0).then(|| format!("{count} packets delayed"))
                }
                Kind::Bursts => {
                    let stopped =
                        || async { super::process::is_stopped(&self.nodes[0]).then_some(()) };
                    harness::wait::within(Duration::from_secs(2), stopped).await?;
                    Some("stopped with SIGSTOP".into())
                }
            }
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            for tracer in &mut self.tracers {
                tracer.detach().await?;
            }
            for &((from, to), _) in &self.links {
                cx.world.set_link(from, to, Link::default());
            }
            if let Some((stop, task)) = self.bursts.take() {
                drop(stop);
                task.await??;
            }
            if let Some(leader) = &self.killed {
                leader.start(&cx.world)?;
            }
            Ok("back to normal".into())
        })
    }
}

pub(super) fn all() -> Vec<Nemesis> {
    let grey = |name: &'static str, kind| {
        let kills_leader = name.ends_with("-kill-leader");
        Nemesis::new(name, Class::Grey, move |cx, rng| {
            Box::pin(slow_down(cx, rng, kind, kills_leader))
        })
        .lasting_ms(14_000, 18_000)
        .requiring(move |capabilities, nodes| match kind {
            _ if nodes < 3 => Err("needs three nodes".into()),
            Kind::SlowDisk | Kind::HungDisk => capabilities.tracing.clone(),
            Kind::Throttle => capabilities.network.clone(),
            Kind::Bursts => Ok(()),
        })
    };
    vec![
        grey("slow-disk-leader", Kind::SlowDisk),
        grey("hung-disk-leader", Kind::HungDisk),
        grey("throttle-leader", Kind::Throttle),
        grey("bursts-leader", Kind::Bursts),
        grey("slow-disks-kill-leader", Kind::SlowDisk),
        grey("hung-disk-kill-leader", Kind::HungDisk),
        grey("throttle-kill-leader", Kind::Throttle),
        grey("bursts-kill-leader", Kind::Bursts),
        super::snapshot::corrupt_snapshot(),
    ]
}
