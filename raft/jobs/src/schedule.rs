//! The leader's job that publishes scheduled videos; see [`model::video::schedule`].
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use futures_util::future::BoxFuture;
use model::engine::command::Reply;
use model::video::schedule::{self, PublishDue};
use raft::clock::Clock;
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Proposes one command per second while a video is due. That keeps a second of the feed below the 30 videos which
/// clients with cursors in seconds can see.
pub struct PublishScheduled {
    replica: Replica,
    clock: Arc<dyn Clock>,
}

impl PublishScheduled {
    #[must_use]
    pub fn job(replica: Replica, clock: Arc<dyn Clock>) -> Box<dyn Job> {
        Box::new(Self { replica, clock })
    }
}

impl Job for PublishScheduled {
    fn spec(&self) -> Spec {
        Spec::leader("publish-scheduled").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let due =
                schedule::next_due(&self.replica.read(Consistency::Local, TIMEOUT).await?.view)?;
            if due.is_some_and(|at| at <= self.clock.now())
                && let Reply::Rejected(rejection) =
                    self.replica.propose(PublishDue {}.into(), TIMEOUT).await?
            {
                bail!(rejection);
            }
            Ok(Progress::Done)
        })
    }
}
