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
use crate::world::disk::Disk;
use crate::world::node::Node;

struct Cut {
    nodes: Vec<Arc<Node>>,
    /// How many disks are mounted again.
    mounted: usize,
    /// How many disks lost the canary.
    lost: usize,
    _claim: Claim,
}

/// Cuts off the disks, and kills the processes a moment later. Meanwhile, a node that ignores disk
/// errors would acknowledge writes.
async fn cut(cx: &FaultContext, rng: &mut Rng, who: Targets) -> Result<Cut, InjectionError> {
    let (nodes, claim) = choose(cx, who, rng).await?;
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
    Ok(Cut {
        nodes,
        mounted: 0,
        lost: 0,
        _claim: claim,
    })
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

pub(super) fn all() -> Vec<Nemesis> {
    let power = |name, who| {
        Nemesis::new(name, Class::Power, move |cx, rng| {
            Box::pin(cut(cx, rng, who))
        })
        .lasting_ms(500, 5_000)
        .requiring(|capabilities, _| capabilities.mounts.clone())
    };
    vec![
        power("power-one", Targets::One),
        power("power-leader", Targets::Leader),
        power("power-majority", Targets::Majority),
        power("power-all", Targets::All),
    ]
}
