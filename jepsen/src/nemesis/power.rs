//! Power loss: the disk keeps only synced data.
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use harness::rng::Rng;
use rustix::process::Signal;

use super::fault_claims::Claim;
use super::process::{Targets, choose, names};
use super::{Class, Fault, FaultContext, InjectionError, Nemesis};
use crate::world::capabilities::Capabilities;
use crate::world::disk::Disk;
use crate::world::node::Node;

/// Cuts off the disks, and kills the processes a moment later. Meanwhile, a node that ignores disk
/// errors would acknowledge writes.
struct PowerCut(&'static str, Targets);

struct Cut {
    nodes: Vec<Arc<Node>>,
    /// How many disks are mounted again.
    mounted: usize,
    /// How many disks lost the canary.
    lost: usize,
    _claim: Claim,
}

impl Nemesis for PowerCut {
    fn name(&self) -> &'static str {
        self.0
    }

    fn class(&self) -> Class {
        Class::Power
    }

    fn length_ms(&self) -> (u64, u64) {
        (500, 5_000)
    }

    fn is_possible(&self, capabilities: &Capabilities, _: usize) -> Result<(), String> {
        capabilities.mounts.clone()
    }

    fn install<'a>(
        &'a self,
        cx: &'a FaultContext,
        rng: &'a mut Rng,
    ) -> BoxFuture<'a, Result<Box<dyn Fault>, InjectionError>> {
        Box::pin(async move {
            let (nodes, claim) = choose(cx, self.1, rng).await?;
            for node in &nodes {
                disk(node)?.cut_power()?;
            }
            tokio::time::sleep(Duration::from_millis(rng.below(150))).await;
            for node in &nodes {
                // A node that noticed the cut may have ended by itself.
                if node.is_running() {
                    node.signal(Signal::KILL)?;
                }
            }
            Ok(Box::new(Cut {
                nodes,
                mounted: 0,
                lost: 0,
                _claim: claim,
            }) as Box<dyn Fault>)
        })
    }
}

fn disk(node: &Node) -> Result<&Disk> {
    let disk = node.disk.as_ref();
    disk.with_context(|| format!("{} has no disk of its own", node.name))
}

impl Cut {
    async fn mount(&mut self) -> Result<()> {
        for node in &self.nodes[self.mounted..] {
            node.end().await?;
            let disk = disk(node)?;
            disk.power_up().await?;
            self.mounted += 1;
            self.lost += usize::from(disk.was_canary_lost());
        }
        Ok(())
    }
}

impl Fault for Cut {
    fn targets(&self) -> Vec<String> {
        names(&self.nodes)
    }

    fn detail(&self) -> String {
        "disk cut off, kill -9".into()
    }

    fn effect<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            if let Err(error) = self.mount().await {
                cx.journal.failure(format!("power up: {error:#}"));
                return None;
            }
            let all = self.nodes.len();
            (self.lost == all).then(|| format!("unsynced bytes were lost on {all} disks"))
        })
    }

    fn heal<'a>(&'a mut self, cx: &'a FaultContext) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            self.mount().await?;
            for node in &self.nodes {
                node.start(&cx.world)?;
            }
            Ok("power restored".into())
        })
    }
}

pub(super) fn all() -> Vec<Arc<dyn Nemesis>> {
    vec![
        Arc::new(PowerCut("power-one", Targets::One)),
        Arc::new(PowerCut("power-leader", Targets::Leader)),
        Arc::new(PowerCut("power-majority", Targets::Majority)),
        Arc::new(PowerCut("power-all", Targets::All)),
    ]
}
