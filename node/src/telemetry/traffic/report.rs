//! Tells the cluster how many feeds clients got from this node.
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use model::command::{Operation, Reply, RequestId};
use model::time::Timestamp;
use model::{level, traffic};
use raft::clock::{Clock as _, SystemClock};
use raft::interface::Proposal;

use crate::random;
use crate::serve::background::BackgroundTasks;
use crate::telemetry::traffic::counter::FeedCounter;

/// How often a node looks whether an hour has ended and whether there is something to report.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The shortest time between two reports. Each is an entry in the log of all nodes.
const REPORT_EVERY: Duration = Duration::from_secs(10);
const WITHIN: Duration = Duration::from_secs(10);
/// The same when the node stops. What this report lacks is lost.
const LAST_WITHIN: Duration = Duration::from_secs(3);

impl BackgroundTasks {
    /// Reports the sums of `feeds` until the node stops, and then once more.
    pub(crate) async fn report_traffic(self, feeds: Arc<FeedCounter>) {
        let (last, counter) = (self.clone(), Arc::clone(&feeds));
        let mut reported_at: Option<Instant> = None;
        let what = "telling the cluster how many feeds clients got";
        self.every(LOOK_EVERY, what, move |node| {
            let feeds = Arc::clone(&counter);
            feeds.turn_to(node.hour());
            let is_early = reported_at.is_some_and(|at| at.elapsed() < REPORT_EVERY);
            let is_due = !is_early && !feeds.news(node.me).is_empty();
            if is_due {
                reported_at = Some(Instant::now());
            }
            async move {
                if is_due {
                    node.report_feeds(&feeds, WITHIN).await
                } else {
                    Ok(())
                }
            }
        })
        .await;
        if let Err(error) = last.report_feeds(&feeds, LAST_WITHIN).await {
            tracing::info!(
                error = format!("{error:#}"),
                "the last feeds before this stop are not counted"
            );
        }
    }

    /// Returns the present hour by the clocks of the majority, since the Unix epoch.
    fn hour(&self) -> u64 {
        let survey = self.replica.survey();
        let ahead_ms = survey.members.get(&self.me).map_or(0, |own| own.off_ms);
        let now = SystemClock.now().0.saturating_add_signed(-ahead_ms);
        traffic::hour_of(Timestamp(now))
    }

    async fn report_feeds(&self, feeds: &FeedCounter, within: Duration) -> Result<()> {
        if self.replica.level()? < level::TRAFFIC {
            // The sums wait until every node can store them.
            return Ok(());
        }
        for report in feeds.news(self.me) {
            let proposal = Proposal {
                request: RequestId(random::bytes()),
                issued: None,
                actor: None,
                operation: Operation::ReportTraffic(report.clone()),
            };
            let written = self.replica.write(proposal, within).await;
            let reply = written.context("proposing the sums of an hour")?.reply;
            // Also a refused report is not sent again.
            feeds.set_reported(&report);
            if let Reply::Rejected(why) = reply {
                bail!("the cluster does not store the sums of this hour: {why}");
            }
        }
        Ok(())
    }
}
