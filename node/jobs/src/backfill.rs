//! The leader's job that extends look-alike protection and storage quotas to data that lacks them: names and
//! videos from before [`level::COMMUNITY`], and imported names.
use std::time::Duration;

use anyhow::{Result, bail};
use async_trait::async_trait;
use model::command::{Operation, Reply};
use model::level;
use model::quota::{self, CountVideos};
use model::registration::{self, IndexNames};
use raft::interface::Consistency;
use raft::replica::Replica;

use crate::job::{Job, Progress, Spec};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of names in one command.
const NAMES_MAX: usize = 500;

pub struct Backfill {
    pub replica: Replica,
}

#[async_trait]
impl Job for Backfill {
    fn spec(&self) -> Spec {
        Spec::leader("index-names-and-sizes")
            .from_level(level::COMMUNITY)
            .every(Duration::from_secs(5))
    }

    async fn work(&mut self) -> Result<Progress> {
        let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
        let names = registration::unindexed_names(&view, NAMES_MAX)?;
        let operation: Operation = if let Some(&(last, _)) = names.last() {
            let forms = names.iter().flat_map(|it| api::names::own_forms(&it.1));
            let forms = forms.collect();
            IndexNames { last, forms }.into()
        } else if quota::counted_until(&view)?.is_some() {
            CountVideos {}.into()
        } else {
            return Ok(Progress::Done);
        };
        drop(view);
        match self.replica.propose(operation, TIMEOUT).await? {
            Reply::Rejected(rejection) => bail!(rejection),
            _ => Ok(Progress::More),
        }
    }
}
