//! The job that delivers the queue of changes to other servers, at least once and in order for each inbox.
//!
//! Each activity is rendered from a linearizable read just before it is sent. A leader that is cut off therefore stops
//! sending, and a repeated change never brings back what was withdrawn since.
use std::sync::Arc;

use anyhow::{Context as _, Result};
use futures_util::future::BoxFuture;
use jobs::{ClusterState as _, Job, Progress, Spec};
use model::federation::delivery::{self, SettleDeliveries};
use model::federation::policy::Policy;
use model::federation::{change, site};
use raft::interface::Consistency;
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;

use super::cursors::{CursorId, Cursors, Outcome};
use super::queue::{StoredQueue, Updates};
use super::request::Sender;
use super::{Federation, TIMEOUT};
use crate::federation::client;

pub(super) struct Deliver {
    node: Federation,
    term: Option<Term>,
}

/// The state of one term as the leader.
struct Term {
    number: Option<u64>,
    cursors: Cursors,
    updates: Updates,
    requests: JoinSet<(CursorId, Outcome)>,
    /// The request whose end has woken the job.
    ended: Option<Result<(CursorId, Outcome), JoinError>>,
    settled_at: Instant,
}

impl Deliver {
    pub(super) fn new(node: Federation) -> Self {
        Self { node, term: None }
    }
}

impl Job for Deliver {
    fn spec(&self) -> Spec {
        Spec::leader("federation-deliver").every(self.node.timing.poll)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let node = &self.node;
            let number = self.node.replica.leader_term();
            let mut term = match self.term.take().filter(|it| it.number == number) {
                Some(term) => term,
                None => Term::begin(node, number).await?,
            };
            while let Some(ended) = term.ended.take().or_else(|| term.requests.try_join_next()) {
                // After a panic, the next run resumes from the stored progress.
                let (id, outcome) = ended.context("sending an activity")?;
                term.cursors.finish(&id, outcome, Instant::now());
            }
            self.term.insert(term).work(node).await
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match self.term.as_mut().filter(|it| !it.requests.is_empty()) {
                Some(term) => term.ended = term.requests.join_next().await,
                None => std::future::pending().await,
            }
        })
    }
}

impl Term {
    async fn begin(node: &Federation, number: Option<u64>) -> Result<Self> {
        let view = node
            .replica
            .read(Consistency::Linearizable, TIMEOUT)
            .await?
            .view;
        let stored = delivery::progress(&view)?;
        let end = change::bounds(&view)?.next;
        Ok(Self {
            number,
            cursors: Cursors::resume(stored, end, node.timing, Instant::now()),
            updates: Updates::default(),
            requests: JoinSet::new(),
            ended: None,
            settled_at: Instant::now(),
        })
    }

    async fn work(&mut self, node: &Federation) -> Result<Progress> {
        let view = node.replica.read(Consistency::Local, TIMEOUT).await?.view;
        if site::active(&view)?.is_none() {
            return Ok(Progress::Done);
        }
        let bounds = change::bounds(&view)?;
        let hosts = delivery::hosts(&view).map(|host| host.map(|(name, it)| (name, it.since)));
        self.cursors.extend(bounds.next, hosts, Instant::now())?;
        let mut next = Progress::Done;
        if self.cursors.is_due(Instant::now()) {
            self.start_requests(node).await?;
            next = Progress::More;
        }
        if self.settled_at.elapsed() >= node.timing.settle {
            self.settled_at = Instant::now();
            let progress = self.cursors.progress();
            if progress != delivery::progress(&view)? || bounds.first < progress.lowest() {
                let settled = node.propose(SettleDeliveries { progress }.into()).await;
                settled.context("storing the progress of deliveries")?;
            }
        }
        Ok(next)
    }

    async fn start_requests(&mut self, node: &Federation) -> Result<()> {
        let read_at = Instant::now();
        let view = node
            .replica
            .read(Consistency::Linearizable, TIMEOUT)
            .await?
            .view;
        // The read also succeeds on a follower.
        let is_leader = self.number.is_some() && self.number == node.replica.leader_term();
        let Some(site) = site::active(&view)?.filter(|_| is_leader) else {
            return Ok(());
        };
        let sender = Arc::new(Sender {
            node: node.clone(),
            site,
            allow_private: client::allows_private(&view)?,
            read_at,
        });
        self.updates.refresh(&view)?;
        let queue = StoredQueue {
            view: &view,
            policy: Policy::read(&view)?,
            updates: &self.updates,
        };
        self.cursors.plan(&queue, Instant::now(), |id, message| {
            let outcome = sender.clone().deliver(message);
            self.requests.spawn(async move { (id, outcome.await) });
        })?;
        Ok(())
    }
}
