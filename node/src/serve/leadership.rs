//! Moves leadership to the zone where most writes enter, and away from a node that stops.
//! [`raft::leader_placement`] decides on the zone.
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use raft::interface::Role;
use raft::leader_placement::{LeaderMove, LeaderPlacement};
use raft::replica::Replica;

use crate::serve::background::BackgroundTasks;

/// [`LeaderPlacement`] counts in seconds.
const OBSERVE_EVERY: Duration = Duration::from_secs(1);
/// How long a stopping node tries to hand leadership over.
const HAND_OVER_WITHIN: Duration = Duration::from_secs(5);

/// Hands leadership to another voter, if this node leads and there is one.
pub(crate) async fn hand_over(replica: &Replica) {
    let status = replica.status();
    if status.role != Role::Leader || status.voters.len() < 2 {
        return;
    }
    let handed_over = tokio::time::timeout(HAND_OVER_WITHIN, replica.transfer_leader(None));
    match handed_over.await {
        Ok(Ok(())) => tracing::info!("handed leadership over"),
        Ok(Err(error)) => tracing::warn!(%error, "could not hand leadership over"),
        Err(_) => tracing::warn!("handing leadership over took too long"),
    }
}

impl BackgroundTasks {
    /// Hands leadership to another zone when that has made writes clearly faster for some time.
    pub(crate) async fn follow_writes(self) {
        let placement = Arc::<Mutex<LeaderPlacement>>::default();
        let what = "moving leadership to where most writes enter";
        self.every(OBSERVE_EVERY, what, move |node| {
            node.observe_writes(Arc::clone(&placement))
        })
        .await;
    }

    async fn observe_writes(self, placement: Arc<Mutex<LeaderPlacement>>) -> Result<()> {
        let status = self.replica.status();
        let writes = self.replica.take_write_origins();
        let lock = || placement.lock().unwrap_or_else(PoisonError::into_inner);
        lock().tick(status.leader);
        if status.role != Role::Leader {
            return Ok(());
        }
        let standing = self.observer.standing().await?;
        let advice = lock().advise(&standing, &self.replica.survey(), &writes);
        let Some(LeaderMove { to, now, then }) = advice else {
            return Ok(());
        };
        tracing::info!(
            to = to.0,
            zone = standing.zone(to),
            write_ms_now = now.as_millis(),
            write_ms_then = then.as_millis(),
            "writes are faster with a leader in another zone: handing leadership over"
        );
        let moved = self.replica.transfer_leader(Some(to)).await;
        moved.with_context(|| format!("to node {to}"))?;
        metrics::counter!("yin_leader_moves_total").increment(1);
        Ok(())
    }
}
