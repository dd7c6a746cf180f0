//! The last phase of startup: waits until the data is at a feature level at which this build serves.
//!
//! A new node passes it with the first entries that it receives, and a node with old data when the leader has raised
//! the level. Meanwhile only the replica runs, with the jobs that connect it to its peers.
use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::Result;
use model::id::NodeId;
use tokio::time::{Instant, sleep};

use super::{ExitReason, RunningNode};
use crate::admin::drain;
use crate::membership::feature_level;
use crate::serve::startup::Startup;

const CHECK_EVERY: Duration = Duration::from_millis(50);
/// A shorter wait is normal, and is not logged.
const LOG_AFTER: Duration = Duration::from_secs(5);
const LOG_EVERY: Duration = Duration::from_secs(60);

impl RunningNode {
    /// Waits until this node may serve, or has to end.
    pub(super) async fn wait_for_level(
        &self,
        startup: &Startup,
    ) -> ControlFlow<Result<ExitReason>> {
        let ended = tokio::select! {
            biased;
            () = self.reach_level(startup) => return ControlFlow::Continue(()),
            ended = self.wait_for_end() => ended,
        };
        let departure = *self.tasks.leave.borrow();
        drain::finish(departure, &self.replica, NodeId(self.identity.node)).await;
        ControlFlow::Break(ended)
    }

    async fn reach_level(&self, startup: &Startup) {
        let mut log_at = Instant::now() + LOG_AFTER;
        let mut reported = String::new();
        while let Some(obstacle) = feature_level::obstacle(&self.replica) {
            if obstacle != reported {
                startup.report(&obstacle);
                log_at = log_at.min(Instant::now() + LOG_AFTER);
                reported = obstacle;
            }
            if Instant::now() >= log_at {
                match reported == feature_level::COPYING {
                    true => tracing::info!("{reported}"),
                    false => tracing::warn!("startup is blocked: {reported}"),
                }
                log_at = Instant::now() + LOG_EVERY;
            }
            sleep(CHECK_EVERY).await;
        }
        // The bucket of old data is presumed only until the identity has the new level.
        if let Err(error) = self.bucket.integrity.save(&self.directory) {
            tracing::warn!(
                error = format!("{error:#}"),
                "the bucket will be recorded later"
            );
        }
    }
}
