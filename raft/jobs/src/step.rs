//! Proposes the bounded steps of work that is queued in the state.
use std::time::Duration;

use anyhow::{Result, bail};
use model::engine::command::{Operation, Reply};
use raft::replica::Replica;
use tokio::time::{Instant, sleep};

use crate::job::Progress;
use crate::purge::PAUSE_FACTOR;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// Proposes one step, and then pauses, so that other writes get most of the time.
pub(crate) async fn propose(replica: &Replica, step: Operation) -> Result<Progress> {
    let started = Instant::now();
    if let Reply::Rejected(rejection) = replica.propose(step, TIMEOUT).await? {
        bail!(rejection);
    }
    sleep(started.elapsed() * PAUSE_FACTOR).await;
    Ok(Progress::More)
}
