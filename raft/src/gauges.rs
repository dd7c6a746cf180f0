//! A replica's gauges. They are updated only when metrics are scraped.
use std::collections::BTreeSet;
use std::time::Duration;

use metrics::gauge;
use model::id::NodeId;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::core::Core;
use crate::interface::{Role, Status};
use crate::status;

/// The nodes that have a gauge for their lag.
static SHOWN: Mutex<BTreeSet<NodeId>> = Mutex::new(BTreeSet::new());

/// Updates all gauges.
pub(crate) fn update(core: &Core) {
    let status = status::now(core);
    gauge!("yin_raft_is_leader").set(u8::from(status.role == Role::Leader));
    gauge!("yin_raft_has_leader").set(u8::from(has_leader(core, &status)));
    gauge!("yin_raft_term").set(status.term as f64);
    gauge!("yin_raft_committed_index").set(status.committed_index as f64);
    gauge!("yin_raft_applied_index").set(status.applied_index as f64);
    gauge!("yin_raft_voters").set(status.voters.len() as f64);
    gauge!("yin_disk_oldest_operation_seconds").set(core.applied.disk.age());
    update_lags(&status);
    let proposals = &core.proposals;
    let waiting = proposals.max_capacity() - proposals.capacity();
    gauge!("yin_raft_writes_waiting").set(waiting as f64);
    let write_permits = core.options.limits.writes_max.min(Semaphore::MAX_PERMITS);
    let in_flight = write_permits.saturating_sub(core.write_permits.available_permits());
    gauge!("yin_raft_writes_in_flight").set(in_flight as f64);
}

/// A node that cannot reach a majority begins no election, so it keeps naming its last leader. That leader only
/// counts if it sent a message within the time of two elections.
fn has_leader(core: &Core, status: &Status) -> bool {
    let timeout = Duration::from_millis(2 * core.options.timing.election_max_ms);
    let is_heard = core.leader_contact.last().elapsed() < timeout;
    status.role == Role::Leader || status.leader.is_some() && is_heard
}

/// A gauge cannot be removed. So a lag that this node does not know any more becomes "not a number". The last
/// number would look like a second leader's.
fn update_lags(status: &Status) {
    let mut shown = SHOWN.lock();
    shown.extend(status.replicated.keys().copied());
    for node in &*shown {
        let lag = status.replicated.get(node).map_or(f64::NAN, |replicated| {
            status.last_log_index.saturating_sub(*replicated) as f64
        });
        gauge!("yin_raft_follower_lag_entries", "node" => node.0.to_string()).set(lag);
    }
}
