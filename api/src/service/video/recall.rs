//! The leader's job that keeps the quality of videos, and what users have seen, before the stored views expire.
use std::time::Duration;

use anyhow::Result;
use api_common::runtime;
use futures_util::future::BoxFuture;
use index::feed::{FeedIndex, Recall, Unremembered};
use jobs::{Job, Progress, Spec};
use model::engine::command::Reply;
use model::engine::level;
use model::video::{recall, viewing};
use raft::interface::{Consistency, Reading};

use crate::service::app::App;

const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct RememberViews {
    pub(super) app: App,
    pub(super) interval: Duration,
    pub(super) recall: Recall,
}

impl Job for RememberViews {
    fn spec(&self) -> Spec {
        let spec = Spec::leader("remember-views").from_level(level::V0_14);
        spec.every(self.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let replica = self.app.parts.replica.for_node();
            let index = &self.app.views.index;
            let Reading { view, position, .. } = replica.read(Consistency::Local, TIMEOUT).await?;
            let progress = viewing::progress(&view)?;
            if progress.last <= recall::remembered(&view)?.max(progress.expired) {
                return Ok(Progress::Done);
            }
            let Some(unindexed) = index.read(position, FeedIndex::expired).await else {
                return Ok(Progress::Done);
            };
            let read = move || Unremembered::read(&view, unindexed);
            let Some(step) = runtime::run(&self.app.parts.blocking, read).await?? else {
                return Ok(Progress::Done);
            };
            // It is kept only if all commands succeed.
            let mut recall = std::mem::take(&mut self.recall);
            let commands = index.read(position, |it| recall.commands(it, &step));
            let Some((seen, outcomes)) = commands.await else {
                return Ok(Progress::Done);
            };
            for command in seen {
                replica.propose(command.into(), TIMEOUT).await?;
            }
            // A rejection means that another leader was first.
            if replica.propose(outcomes.into(), TIMEOUT).await? != Reply::Done {
                return Ok(Progress::Done);
            }
            self.recall = recall;
            Ok(Progress::More)
        })
    }
}
