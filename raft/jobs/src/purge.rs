//! The leader's job that works through the queue of purges ([`model::privacy::purge`]).
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use model::engine::command::Reply;
use model::id::UserId;
use model::privacy::purge::{self, Part, Purge};
use raft::interface::Consistency;
use raft::replica::Replica;
use tokio::time::{Instant, sleep};

use crate::job::{Job, Progress, Spec};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a step, as a multiple of the step's duration. Purges thus slow down in a busy cluster.
pub const PAUSE_FACTOR: u32 = 3;
/// The scan for references changes few of the keys that it visits, so its steps visit this many times as many.
const SCAN_FACTOR: u32 = 4;

/// Removes the data of deleted videos and accounts, one step at a time.
pub struct Purger {
    replica: Replica,
    interval: Duration,
    limit: u32,
    /// For each part, the owner of the latest purge. The next step continues there.
    owners: [UserId; Part::ALL.len()],
}

impl Purger {
    /// An idle job looks for work every `interval`. A step removes about `limit` keys; other writes wait while it is
    /// applied.
    #[must_use]
    pub fn new(replica: Replica, interval: Duration, limit: u32) -> Self {
        Self {
            replica,
            interval,
            limit,
            owners: [UserId(0); Part::ALL.len()],
        }
    }
}

impl Job for Purger {
    fn spec(&self) -> Spec {
        Spec::leader("purge-deleted").every(self.interval)
    }

    /// Does one step of each part, so that a long scan does not delay the purges of videos.
    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let mut progress = Progress::Done;
            for (part, owner) in Part::ALL.into_iter().zip(&mut self.owners) {
                let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
                let next = purge::next(&view, part, *owner)?;
                drop(view);
                let Some(id) = next else { continue };
                *owner = id.owner;
                let limit = match part {
                    Part::References => self.limit * SCAN_FACTOR,
                    _ => self.limit,
                };
                let started = Instant::now();
                let reply = self.replica.propose(Purge { id, limit }.into(), TIMEOUT);
                // A rejection means that this node's view was stale.
                if reply.await.context("proposing a purge step")? == Reply::Done {
                    progress = Progress::More;
                }
                sleep(started.elapsed() * PAUSE_FACTOR).await;
            }
            Ok(progress)
        })
    }
}
