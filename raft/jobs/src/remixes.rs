//! The leader's job that reviews remixes after their sources have changed; see [`model::video::remix::review`].
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use futures_util::future::BoxFuture;
use model::engine::command::Reply;
use model::video::remix::review::{self, ReviewRemixes};
use raft::interface::Consistency;
use raft::replica::Replica;
use tokio::time::{Instant, sleep};

use crate::job::{Job, Progress, Spec};
use crate::purge::PAUSE_FACTOR;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Works through the queued reviews, one step at a time.
pub struct RemixReviewer {
    pub replica: Replica,
    /// How often an idle job looks for work.
    pub interval: Duration,
    /// The number of remixes that a step visits; other writes wait while it is applied.
    pub limit: u32,
}

impl Job for RemixReviewer {
    fn spec(&self) -> Spec {
        Spec::leader("review-remixes").every(self.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            if !review::is_due(&view)? {
                return Ok(Progress::Done);
            }
            drop(view);
            let started = Instant::now();
            let step = ReviewRemixes { limit: self.limit };
            let reply = self.replica.propose(step.into(), TIMEOUT).await;
            if let Reply::Rejected(rejection) = reply.context("proposing a review of remixes")? {
                bail!(rejection);
            }
            sleep(started.elapsed() * PAUSE_FACTOR).await;
            Ok(Progress::More)
        })
    }
}
