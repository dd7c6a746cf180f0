//! Moves leadership to the zone where most writes enter, and away from a node that stops.
//! [`raft::leader_placement`] decides on the zone.
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use raft::interface::Role;
use raft::leader_placement::{LeaderMove, LeaderPlacement};
use raft::replica::Replica;

use crate::membership::observer::Observer;

/// [`LeaderPlacement`] counts in seconds.
const OBSERVE_EVERY: Duration = Duration::from_secs(1);
/// How long a stopping node tries to hand leadership over.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Hands leadership to another voter, if this node leads and there is one.
pub(crate) async fn hand_over(replica: &Replica) {
    let status = replica.status();
    if status.role != Role::Leader || status.voters.len() < 2 {
        return;
    }
    let handed_over = tokio::time::timeout(HAND_OVER_TIMEOUT, replica.transfer_leader(None));
    match handed_over.await {
        Ok(Ok(())) => tracing::info!("transferred leadership"),
        Ok(Err(error)) => tracing::warn!(%error, "could not transfer leadership"),
        Err(_) => tracing::warn!("the leadership transfer timed out"),
    }
}

/// Transfers leadership to another zone when that would have made writes clearly faster for some time.
pub(crate) struct PlaceLeader {
    pub(crate) replica: Replica,
    pub(crate) observer: Observer,
    pub(crate) placement: LeaderPlacement,
}

impl Job for PlaceLeader {
    fn spec(&self) -> Spec {
        // Followers track leader changes too, because they may be the next leader.
        Spec::every_node("place-leader").every(OBSERVE_EVERY)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let status = self.replica.status();
            let writes = self.replica.take_write_origins();
            self.placement.tick(status.leader);
            if status.role != Role::Leader {
                return Ok(Progress::Done);
            }
            let standing = self.observer.standing().await?;
            let advice = self
                .placement
                .advise(&standing, &self.replica.survey(), &writes);
            let Some(LeaderMove { to, now, then }) = advice else {
                return Ok(Progress::Done);
            };
            tracing::info!(
                to = to.0,
                zone = standing.zone(to),
                write_ms_now = now.as_millis(),
                write_ms_then = then.as_millis(),
                "transferring leadership to another zone to reduce write latency"
            );
            let moved = self.replica.transfer_leader(Some(to)).await;
            moved.with_context(|| format!("transferring leadership to node {to}"))?;
            metrics::counter!("yin_leader_moves_total").increment(1);
            Ok(Progress::Done)
        })
    }
}
