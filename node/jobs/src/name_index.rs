//! The leader's job that extends look-alike protection to imported names.
use std::time::Duration;

use anyhow::{Result, bail};
use futures_util::future::BoxFuture;
use model::account::registration::{self, IndexNames};
use model::engine::command::Reply;
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of names in one command.
const NAMES_MAX: usize = 500;

pub struct NameIndexer {
    pub replica: Replica,
}

impl Job for NameIndexer {
    fn spec(&self) -> Spec {
        Spec::leader("index-names").every(Duration::from_secs(5))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            let names = registration::unindexed_names(&view, NAMES_MAX)?;
            let Some(&(last, _)) = names.last() else {
                return Ok(Progress::Done);
            };
            let forms = names
                .iter()
                .flat_map(|it| api::names::own_forms(&it.1))
                .collect();
            drop(view);
            match self
                .replica
                .propose(IndexNames { last, forms }.into(), TIMEOUT)
                .await?
            {
                Reply::Rejected(rejection) => bail!(rejection),
                _ => Ok(Progress::More),
            }
        })
    }
}
