//! Polls each node's status twice a second for the report, and detects unexpected process exits.
use std::collections::BTreeMap;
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

/// What the nodes have reported.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) samples: Vec<Sample>,
    /// Each change of the voters, as the availability checker needs it.
    pub(super) voters: Vec<(u64, Vec<Option<String>>)>,
    /// The latest id of each node. It changes when the node loses its data.
    ids: BTreeMap<String, u64>,
}

/// It ends with [`Monitor::end`], or when it is dropped.
pub(super) struct Monitor {
    observed: Arc<Mutex<Observed>>,
    task: JoinHandle<()>,
}

impl Monitor {
    pub(super) fn start(world: Arc<World>, fault_claims: FaultClaims, journal: Journal) -> Self {
        let observed = Arc::<Mutex<Observed>>::default();
        let task = tokio::spawn(watch(world, fault_claims, journal, observed.clone()));
        Self { observed, task }
    }

    pub(super) fn end(self) -> Observed {
        self.task.abort();
        std::mem::take(&mut *self.observed.lock())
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
    observed: Arc<Mutex<Observed>>,
) {
    let mut ticks = tokio::time::interval(EVERY);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        look(&world, &observed).await;
        ended_by_themselves(&world, &fault_claims, &journal);
    }
}

async fn look(world: &World, observed: &Mutex<Observed>) {
    let time_ns = world.begun.elapsed_ns();
    let statuses = world.statuses().await;
    let now = statuses.iter().map(|(node, status)| Sample {
        time_ns,
        node: node.name.clone(),
        status: status.as_ref().map(NodeStatus::from),
    });
    let mut observed = observed.lock();
    if observed.samples.len() < KEPT_MAX {
        observed.samples.extend(now);
    }
    let statuses = statuses
        .iter()
        .filter_map(|(node, it)| Some((node, it.as_ref()?)));
    observed.ids.extend(
        statuses
            .clone()
            .map(|(node, it)| (node.name.clone(), it.node)),
    );
    let leaders = statuses.map(|(_, it)| it).filter(|it| it.role == "leader");
    if let Some(leader) = leaders.max_by_key(|it| it.term) {
        let name = |id| Some(observed.ids.iter().find(|(_, it)| *it == id)?.0.clone());
        let voters: Vec<_> = leader.voters.iter().map(name).collect();
        if observed
            .voters
            .last()
            .is_none_or(|(_, last)| *last != voters)
        {
            observed.voters.push((world.begun.elapsed_ms(), voters));
        }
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
