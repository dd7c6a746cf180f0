//! The leader's job that ranks the comments that were liked before an upgrade; see [`ranking`].
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use model::engine::level;
use model::social::comment::ranking::{self, RankComments};
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};
use crate::step::{self, TIMEOUT};

/// Completes the ranking of comments, one step at a time.
pub struct CommentRanker {
    pub replica: Replica,
}

impl Job for CommentRanker {
    fn spec(&self) -> Spec {
        let spec = Spec::leader("rank-comments").from_level(level::V0_14);
        spec.every(Duration::from_secs(10))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            if !ranking::is_due(&view)? {
                return Ok(Progress::Done);
            }
            drop(view);
            let proposed = step::propose(&self.replica, RankComments {}.into()).await;
            proposed.context("ranking comments by their likes")
        })
    }
}
