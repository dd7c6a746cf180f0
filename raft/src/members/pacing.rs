//! Limits the leader's messages to learners that no client is waiting for.
//!
//! openraft treats a learner like a voter: it sends a heartbeat for each read index, and two appends for each entry.
//! No quorum includes a learner, so the network layer drops most of those heartbeats, and pauses between appends.
//! The pause ends as soon as a client of that learner writes, or reads an entry that the learner lacks.
//! Voters get each entry at once, and only [their commit index](crate::write::commit_index) waits for such a client.
//!
//! Pacing affects only latency. A dropped heartbeat is reported as failed, never as acknowledged.
use std::collections::BTreeMap;
use std::time::Duration;

use model::id::NodeId;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use transport::network::PeerId;

use crate::core::Core;

/// The pause between two appends. Local reads and event streams at an idle learner lag by up to two pauses.
const APPEND_PAUSE: Duration = Duration::from_millis(100);
/// A learner gets one of this many heartbeats. That is less than an election timeout in every profile.
const HEARTBEAT_DIVISOR: u32 = 5;

/// What the clients of each peer are waiting for.
#[derive(Default)]
pub(crate) struct Pacing(Mutex<BTreeMap<u64, watch::Sender<Demand>>>);

#[derive(Default)]
struct Demand {
    /// Forwarded batches of writes that are in progress.
    writes: usize,
    /// The highest index that a client has to wait for.
    index: u64,
    last_heartbeat: Option<Instant>,
}

/// Suspends the pacing of one peer until it is dropped.
pub(crate) struct WriteGuard(watch::Sender<Demand>);

impl Pacing {
    fn of(&self, node: u64) -> watch::Sender<Demand> {
        self.0.lock().entry(node).or_default().clone()
    }

    /// Records that a client of `node` waits until that node has applied `index`.
    pub(crate) fn require(&self, node: u64, index: u64) {
        self.of(node)
            .send_modify(|it| it.index = it.index.max(index));
    }

    /// Waits until a client of `node` needs an entry after `index`.
    pub(crate) fn until_required(&self, node: u64, index: u64) -> impl Future<Output = ()> + use<> {
        let mut demand = self.of(node).subscribe();
        async move {
            // Fails if the replica has stopped, which ends the wait too.
            let _ = demand.wait_for(|it| it.index > index).await;
        }
    }

    pub(crate) fn begin_write(&self, node: u64) -> WriteGuard {
        let demand = self.of(node);
        demand.send_modify(|it| it.writes += 1);
        WriteGuard(demand)
    }

    /// Lets the next heartbeat through, from which a restarted node learns who leads.
    pub(crate) fn on_start(&self, node: u64) {
        self.of(node).send_modify(|it| it.last_heartbeat = None);
    }
}

impl Drop for WriteGuard {
    fn drop(&mut self) {
        self.0.send_modify(|it| it.writes -= 1);
    }
}

pub(crate) fn is_learner(core: &Core, node: u64) -> bool {
    core.status.borrow().learners.contains(&NodeId(node))
}

/// Returns whether `peer` is a learner that catches up from the log. During a snapshot's transfer, dropped appends would
/// only make openraft back off.
pub(crate) fn awaits_entries(core: &Core, peer: PeerId) -> bool {
    is_learner(core, peer.0) && !core.outgoing_snapshots.is_sending(peer)
}

/// Returns how often `node` gets a heartbeat.
pub(crate) fn heartbeat_interval(core: &Core, node: u64) -> Duration {
    core.heartbeat()
        * if is_learner(core, node) {
            HEARTBEAT_DIVISOR
        } else {
            1
        }
}

/// Returns whether a heartbeat may be sent to `node` now, and if so, records it.
pub(crate) fn admit_heartbeat(core: &Core, node: u64) -> bool {
    let interval = core.heartbeat() * HEARTBEAT_DIVISOR;
    !is_learner(core, node)
        || core.pacing.of(node).send_if_modified(|it| {
            let is_due = it
                .last_heartbeat
                .is_none_or(|last| last.elapsed() >= interval);
            if is_due {
                it.last_heartbeat = Some(Instant::now());
            }
            is_due
        })
}

/// Returns the pause after an append to `node` that ends at index `last` and carries the commit index `committed`.
/// There is none for a voter, or for a learner that is catching up.
pub(crate) fn pause(
    core: &Core,
    node: u64,
    last: u64,
    committed: u64,
) -> Option<impl Future<Output = ()> + use<>> {
    (last >= committed && is_learner(core, node)).then(|| {
        let mut demand = core.pacing.of(node).subscribe();
        async move {
            let is_awaited = demand.wait_for(|it| it.writes > 0 || it.index > committed);
            // Each outcome ends the pause.
            let _ = timeout(APPEND_PAUSE, is_awaited).await;
        }
    })
}
