//! Writes this node's feed request counts to the replicated log.
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use model::cluster::traffic;
use model::engine::command::{Operation, Reply};
use model::id::NodeId;
use model::time::Timestamp;
use raft::clock::Clock;
use raft::replica::Replica;
use tokio::time::{Instant, sleep, sleep_until};

use crate::telemetry::traffic::counter::FeedCounter;

/// How often a node checks for a new hour and for unreported counts.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The minimum interval between reports. Each report is a log entry.
const REPORT_EVERY: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of the report on shutdown. Counts that it misses are lost.
const FINAL_TIMEOUT: Duration = Duration::from_secs(3);

/// Reports new counts periodically, and once more on shutdown.
pub(crate) struct ReportTraffic {
    me: NodeId,
    replica: Replica,
    feeds: Arc<FeedCounter>,
    not_before: Instant,
}

impl ReportTraffic {
    pub(crate) fn job(me: NodeId, replica: Replica, feeds: Arc<FeedCounter>) -> Box<dyn Job> {
        Box::new(Self {
            me,
            replica,
            feeds,
            not_before: Instant::now(),
        })
    }

    async fn report(&mut self, timeout: Duration) -> Result<()> {
        for report in self.feeds.news(self.me) {
            self.not_before = Instant::now() + REPORT_EVERY;
            let operation = Operation::ReportTraffic(report.clone());
            let reply = self.replica.propose(operation, timeout).await;
            let reply = reply.context("proposing a traffic report")?;
            // A rejected report is not resent either.
            self.feeds.set_reported(&report);
            if let Reply::Rejected(reason) = reply {
                bail!("the cluster rejected a traffic report: {reason}");
            }
        }
        Ok(())
    }
}

impl Job for ReportTraffic {
    fn spec(&self) -> Spec {
        Spec::every_node("report-traffic").first_retry(REPORT_EVERY)
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move { self.report(TIMEOUT).await.map(|()| Progress::Done) })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            sleep_until(self.not_before).await;
            while self.feeds.news(self.me).is_empty() {
                sleep(POLL_EVERY).await;
            }
        })
    }

    fn finish(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Err(error) = self.report(FINAL_TIMEOUT).await {
                let error = format!("{error:#}");
                tracing::info!(
                    error,
                    "the last feed requests before shutdown were not counted"
                );
            }
        })
    }
}

/// Returns the job that advances `feeds` to the current hour, according to the clocks of the majority.
pub(crate) fn track_hour(
    me: NodeId,
    replica: Replica,
    clock: Arc<dyn Clock>,
    feeds: Arc<FeedCounter>,
) -> Box<dyn Job> {
    let spec = Spec::every_node("traffic-hour").every(POLL_EVERY);
    spec.run(move || {
        let ahead_ms = replica
            .survey()
            .members
            .get(&me)
            .map_or(0, |own| own.off_ms);
        let now = clock.now().0.saturating_add_signed(-ahead_ms);
        feeds.turn_to(traffic::hour_of(Timestamp(now)));
        ready(Ok(()))
    })
}
