//! Confirms regularly that this node's state is current.
//!
//! Media requests accept a state of a bounded age. Without this job, a node that is cut off from the leader would
//! count that age from its last consistent read, which may be long ago.
use std::time::Duration;

use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Spec};

const INTERVAL: Duration = Duration::from_secs(5);

/// Returns the job. It costs nothing on a node that has served a consistent read in the last few seconds.
#[must_use]
pub fn job(replica: Replica) -> Box<dyn Job> {
    Spec::every_node("confirm-state")
        .every(INTERVAL)
        .run(move || {
            let replica = replica.for_node();
            async move {
                // Readiness and alerts already report a missing quorum.
                if let Err(error) = replica.read(Consistency::Bounded(INTERVAL), INTERVAL).await {
                    tracing::debug!(%error, "cannot confirm that the state is current");
                }
                Ok(())
            }
        })
}
