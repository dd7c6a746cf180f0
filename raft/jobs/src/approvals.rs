//! The leader's job that accepts the follow requests of accounts that have become public; see [`approval`].
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use model::social::relation::approval::{self, ApproveRequests};
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};
use crate::step::{self, TIMEOUT};

/// Works through the queued approvals, one step at a time.
pub struct Approver {
    pub replica: Replica,
}

impl Job for Approver {
    fn spec(&self) -> Spec {
        Spec::leader("approve-requests").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            if !approval::is_due(&view)? {
                return Ok(Progress::Done);
            }
            drop(view);
            let proposed = step::propose(&self.replica, ApproveRequests {}.into()).await;
            proposed.context("accepting follow requests")
        })
    }
}
