//! The leader's job that publishes scheduled videos; see [`model::video::schedule`].
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use futures_util::future::BoxFuture;
use model::engine::command::Reply;
use model::time::{self, Timestamp};
use model::video::schedule::{self, PublishDue};
use raft::clock::Clock;
use raft::interface::Consistency;
use raft::replica::Replica;
use tokio::time::Instant;

use crate::job::{Job, Progress, Spec};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Proposes one command per second while a video is due. That keeps a second of the feed below the 30 videos which
/// clients with cursors in seconds can see.
pub struct PublishScheduled {
    replica: Replica,
    clock: Arc<dyn Clock>,
    /// When the last command was applied, if cluster time was too far behind the clock for it to publish anything.
    futile: Option<Instant>,
}

impl PublishScheduled {
    #[must_use]
    pub fn job(replica: Replica, clock: Arc<dyn Clock>) -> Box<dyn Job> {
        Box::new(Self {
            replica,
            clock,
            futile: None,
        })
    }

    /// Returns the earliest scheduled time, and the stamp of the last command.
    async fn next_due(&self) -> Result<Option<(Timestamp, Timestamp)>> {
        let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
        let stamp = time::last_stamp(&view)?;
        Ok(schedule::next_due(&view)?.map(|due| (due, stamp)))
    }
}

impl Job for PublishScheduled {
    fn spec(&self) -> Spec {
        Spec::leader("publish-scheduled").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let Some((due, stamp)) = self.next_due().await? else {
                return Ok(Progress::Done);
            };
            let missing = Duration::from_millis(due.0.saturating_sub(stamp.0));
            if due > self.clock.now() || self.futile.is_some_and(|it| it.elapsed() < missing) {
                return Ok(Progress::Done);
            }
            if let Reply::Rejected(rejection) =
                self.replica.propose(PublishDue {}.into(), TIMEOUT).await?
            {
                bail!(rejection);
            }
            let is_futile = self
                .next_due()
                .await?
                .is_some_and(|(next, stamp)| next == due && stamp < due);
            self.futile = is_futile.then(Instant::now);
            Ok(Progress::Done)
        })
    }
}
