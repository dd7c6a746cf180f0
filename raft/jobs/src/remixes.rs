//! The leader's job that reviews remixes after their sources have changed; see [`model::video::remix::review`].
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use model::video::remix::review::{self, ReviewRemixes};
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};
use crate::step::{self, TIMEOUT};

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
            let step = ReviewRemixes { limit: self.limit };
            let proposed = step::propose(&self.replica, step.into()).await;
            proposed.context("proposing a review of remixes")
        })
    }
}
