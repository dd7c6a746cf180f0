//! Schedules the deletion of backups for the erasure deadline.
use std::time::Duration;

use anyhow::Result;
use model::cluster::backup::BackupTask;
use model::privacy::erasure::{Place, Schedule};
use tokio::sync::watch;
use tokio::time::Instant;

use super::{BackupJob, Backups, record};
use crate::create::BackupParams;
use crate::expiry::Expiry;
use crate::throttle::Throttle;
use crate::{expiry, retention, tasks};

impl Backups {
    /// Deletes expired backups if this node is the archiver, and first makes a new one if all are expired.
    /// `attempted` is the time of the previous attempt; each one reads a whole backup.
    pub(super) async fn expire_backups(
        &self,
        job: &BackupJob,
        attempted: &mut Option<Instant>,
    ) -> Result<()> {
        let source = &job.source;
        let options = job.options();
        let location = options.location().map_err(anyhow::Error::msg)?;
        let survey = self.shared.survey.borrow().clone();
        // While the latest writes cannot be restored, an older backup may be the best one.
        let survey =
            survey.filter(|it| it.defect.is_none() && Some(&it.location) == location.as_ref());
        let Some(location) = survey.map(|it| it.location) else {
            return Ok(());
        };
        let Some(schedule) = Schedule::of(&source.read_local().await?.view)? else {
            return Ok(());
        };
        let pause = Duration::from_millis(schedule.step_ms() / 4);
        if !schedule.is_expired(schedule.reported(Place::Backups))
            || attempted.is_some_and(|time| time.elapsed() < pause)
        {
            return Ok(());
        }
        *attempted = Some(Instant::now());

        let throttle = Throttle::new(options.mib_per_s);
        let expiring = async {
            let round = self.shared.archiving.lock().await;
            expiry::remove_unfinished(source, &location).await?;
            drop(round);
            let expiry = expiry::run(source, &location, &schedule, &throttle).await?;
            // A new backup is no better while this node's own files are as old.
            let own = schedule.reported(Place::Node(source.me));
            let order = BackupParams {
                to: location.clone(),
                is_scheduled: false,
                is_claim: false,
                retention: None,
                with_blobs: source.copies_videos(&options, &location),
                mib_per_s: options.mib_per_s,
            };
            if expiry == Expiry::NeedsBackup
                && !schedule.is_expired(own)
                && self.make_one(job, &order, &watch::Sender::default()).await
            {
                expiry::run(source, &location, &schedule, &throttle).await?;
            }
            anyhow::Ok(())
        };
        let failure = expiring.await.err();
        let failure = failure.map(|error| format!("{}: {error:#}", retention::FAILED));
        if let Some(error) = &failure {
            tracing::warn!(error, "backups remain despite the erasure deadline");
        }
        let outcome = tasks::outcome(source, &location, BackupTask::Prune, failure);
        record(source, vec![outcome]).await;
        Ok(())
    }
}
