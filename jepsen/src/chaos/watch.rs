//! Polls each node's status twice a second for the report, and detects unexpected process exits.
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::evidence::{NodeStatus, Sample};
use crate::nemesis::fault_claims::FaultClaims;
use crate::nemesis::journal::{HarnessViolation, Journal};
use crate::world::World;
use crate::world::node::Node;

const EVERY: Duration = Duration::from_millis(500);
/// Enough for five nodes and three days.
const KEPT_MAX: usize = 3_000_000;

/// From the last log line of a node that gave up joining. Without a quorum that is correct.
const EXPECTED_EXITS: [&str; 2] = ["no voter readmitted this node", "joining the cluster"];

/// It ends with [`Monitor::end`], or when it is dropped.
pub(super) struct Monitor {
    samples: Arc<Mutex<Vec<Sample>>>,
    task: JoinHandle<()>,
}

impl Monitor {
    pub(super) fn start(world: Arc<World>, fault_claims: FaultClaims, journal: Journal) -> Self {
        let samples = Arc::<Mutex<Vec<Sample>>>::default();
        let task = tokio::spawn(watch(world, fault_claims, journal, samples.clone()));
        Self { samples, task }
    }

    pub(super) fn end(self) -> Vec<Sample> {
        self.task.abort();
        std::mem::take(&mut *self.samples.lock())
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn watch(
    world: Arc<World>,
    fault_claims: FaultClaims,
    journal: Journal,
    samples: Arc<Mutex<Vec<Sample>>>,
) {
    let mut ticks = tokio::time::interval(EVERY);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        look(&world, &samples).await;
        ended_by_themselves(&world, &fault_claims, &journal);
    }
}

async fn look(world: &World, samples: &Mutex<Vec<Sample>>) {
    let time_ns = world.begun.elapsed_ns();
    let statuses = world.statuses().await.into_iter();
    let now = statuses.map(|(node, status)| Sample {
        time_ns,
        node: node.name.clone(),
        status: status.as_ref().map(NodeStatus::from),
    });
    let mut samples = samples.lock();
    if samples.len() < KEPT_MAX {
        samples.extend(now);
    }
}

fn last_words(node: &Node) -> String {
    let log = std::fs::read(&node.log).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let last = log.lines().rev().find(|line| !line.trim().is_empty());
    last.unwrap_or_default().to_owned()
}

/// Reports processes that ended without a fault, and starts them again.
fn ended_by_themselves(world: &World, fault_claims: &FaultClaims, journal: &Journal) {
    for node in world.nodes() {
        // The claim keeps faults away from the node.
        let Ok(_claim) = fault_claims.claim(&[&node.name]) else {
            continue;
        };
        let Some(status) = node.ended() else {
            continue;
        };
        let last_words = last_words(&node);
        if !EXPECTED_EXITS
            .iter()
            .any(|excuse| last_words.contains(excuse))
        {
            journal.violation(HarnessViolation {
                check: "exits",
                node: Some(node.name.clone()),
                reason: format!("{} exited unexpectedly ({status}): {last_words}", node.name),
                from_ns: journal.now_ns(),
                until_ns: journal.now_ns(),
            });
        }
        if let Err(error) = node.start(world) {
            journal.failure(format!("restarting {}: {error:#}", node.name));
        }
    }
}
