//! The leader's job that deletes expired records.
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use model::engine::command::{Operation, Reply};
use model::engine::sweep::Sweep;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};

const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Deletes records that have expired by cluster time, such as tokens and deduplication records.
pub struct ExpirySweep {
    pub replica: Replica,
    pub interval: Duration,
    /// The maximum number of records that one command deletes. Other writes wait while it is applied.
    pub limit: u32,
}

impl Job for ExpirySweep {
    fn spec(&self) -> Spec {
        Spec::leader("sweep-expired").every(self.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let sweep = Operation::Sweep(Sweep { limit: self.limit });
            let reply = self.replica.propose(sweep, WRITE_TIMEOUT).await;
            Ok(match reply.context("proposing the sweep")? {
                Reply::Swept { removed } if removed >= u64::from(self.limit) => Progress::More,
                _ => Progress::Done,
            })
        })
    }
}
