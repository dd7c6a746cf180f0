//! The leader's job that notifies the subscribers of new videos; see [`delivery`].
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use model::engine::level;
use model::id::UserId;
use model::social::post_alert::delivery::{self, Matcher};
use model::social::push::{Lane, QUEUED_MAX};
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};
use crate::step::{self, TIMEOUT};

/// The job waits while this many alerts are queued for Web Push, because a full queue would drop the oldest.
const BACKLOG_MAX: u64 = QUEUED_MAX / 2;

/// Works through the queued announcements, one step at a time.
pub struct Announcer {
    replica: Replica,
    is_muted: Matcher,
    /// The author of the previous step.
    after: UserId,
}

impl Announcer {
    /// `is_muted` must match words as the feeds do.
    #[must_use]
    pub fn new(replica: Replica, is_muted: Matcher) -> Self {
        Self {
            replica,
            is_muted,
            after: UserId(0),
        }
    }
}

impl Job for Announcer {
    fn spec(&self) -> Spec {
        let spec = Spec::leader("send-alerts").from_level(level::V0_14);
        spec.every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            let pushes = Lane::Alerts.bounds(&view)?;
            if pushes.next - pushes.first >= BACKLOG_MAX {
                return Ok(Progress::Done);
            }
            let Some(next) = delivery::next_step(&view, self.after, self.is_muted)? else {
                return Ok(Progress::Done);
            };
            drop(view);
            self.after = next.author;
            let proposed = step::propose(&self.replica, next.into()).await;
            proposed.context("sending alerts for a new video")
        })
    }
}
