//! Records how far the log was archived, so that a restore notices when the last segments are lost.
//!
//! Segments are chained, which reveals a gap but not a missing end. So each timeline has one file outside the folder
//! of the log, which is replaced after a segment is written. It may lag behind the log, and is never ahead of it.
use std::collections::BTreeSet;

use anyhow::Result;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use model::cluster::timeline::TimelineId;
use model::engine::command::Operation;
use raft::rebootstrap::has_operation;

use crate::archive::Segment;
use crate::catalog::{Catalog, History};
use crate::new_cluster::Replayed;
use crate::store::BackupStore;
use crate::{journal, manifest};

/// It sorts before the folder of the log, so a copy of a location in use reads it first.
const ARCHIVED: &str = "archived";
const MISSING: &str = "the end of the archived log is missing";
const CONSEQUENCE: &str = "The last writes are lost, so revoked credentials may work again, and restricted \
    content may be visible. If this is a copy of the location, complete it and restore again";

/// What a location says about the end of a timeline's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogEnd {
    Complete,
    /// The text gives the evidence.
    InDoubt(String),
    /// The log of this timeline was archived without a record, as before release 0.14.
    Unrecorded(TimelineId),
}

impl LogEnd {
    pub(crate) fn warning(&self) -> Option<String> {
        match self {
            Self::InDoubt(evidence) => Some(evidence.clone()),
            Self::Complete | Self::Unrecorded(_) => None,
        }
    }
}

/// Records the end of a `segment` that was just written from `entries`, unless the site was idle.
///
/// # Errors
/// When an entry cannot be decoded. A failure to write is only logged, because a location may forbid replacing files.
pub(crate) async fn record(
    store: &BackupStore,
    segment: &Segment,
    entries: &[(u64, Bytes)],
) -> Result<()> {
    // The first entry repeats the end of the previous segment.
    for (_, entry) in entries.iter().skip(1) {
        if has_operation(entry, is_activity)? {
            let text = stream::iter([manifest::encode_json(&segment.last)]).boxed();
            // It is not read back, because another node may replace it at the same time.
            if let Err(error) = store.write(&path(segment.timeline), text).await {
                let error = format!("{error:#}");
                tracing::warn!(error, "a restore cannot notice if this segment is lost");
            }
            break;
        }
    }
    Ok(())
}

/// Compares the record of `timeline` with its `history` in the folder of `cluster`.
///
/// # Errors
/// When the location cannot be listed.
pub(crate) async fn check(
    store: &BackupStore,
    cluster: &str,
    timeline: TimelineId,
    history: &History,
) -> Result<LogEnd> {
    let recorded: BTreeSet<TimelineId> = store.parse_names(ARCHIVED, |it| it.parse().ok()).await?;
    if let Some(&latest) = recorded.last().filter(|it| it.number > timeline.number)
        && Catalog::load(store).await?.end() < Some((latest, 0))
    {
        return Ok(LogEnd::InDoubt(format!(
            "{MISSING}: the site continued on timeline {latest}, of which the location has nothing. {CONSEQUENCE}"
        )));
    }
    if !recorded.contains(&timeline) {
        // Manual backups alone archive nothing after their own moment.
        let is_archived = history.backups.iter().any(|it| it.is_scheduled);
        return Ok(match is_archived {
            true => LogEnd::Unrecorded(timeline),
            false => LogEnd::Complete,
        });
    }
    let archived: u64 = match manifest::read_json(store, &path(timeline)).await {
        Ok(index) => index,
        Err(error) => {
            let doubt = format!("it is unknown whether the archived log is complete: {error:#}");
            return Ok(LogEnd::InDoubt(doubt));
        }
    };
    let mut last = history.last_index();
    if archived > last {
        // A running site may have archived more since `history` was listed.
        let catalog = Catalog::load(store).await?;
        let origin = catalog.timeline(store, timeline).await?;
        last = catalog.history(cluster, &origin).last_index();
    }
    if archived <= last {
        return Ok(LogEnd::Complete);
    }
    Ok(LogEnd::InDoubt(format!(
        "{MISSING}: it was archived up to entry {archived}, but the location has it only up to entry {last}. \
         {CONSEQUENCE}"
    )))
}

/// Returns the latest position that the records or the journal prove, even if the log has lost it.
///
/// # Errors
/// When the location cannot be listed.
pub(crate) async fn proven(store: &BackupStore) -> Result<Option<(TimelineId, u64)>> {
    let recorded: BTreeSet<TimelineId> = store.parse_names(ARCHIVED, |it| it.parse().ok()).await?;
    let mut end = None;
    if let Some(&timeline) = recorded.last() {
        let index = manifest::read_json(store, &path(timeline)).await;
        let index = index.unwrap_or_else(|error| {
            let error = format!("{error:#}");
            tracing::warn!(error, "it is unknown how far the log was archived");
            0
        });
        end = Some((timeline, index));
    }
    Ok(end.max(journal::end(store).await?))
}

/// Returns a warning if the journal of a `timeline` without a record proves writes after `end`, its latest state.
///
/// # Errors
/// When the location cannot be listed, or the state cannot be read.
pub(crate) async fn check_journal(
    store: &BackupStore,
    timeline: TimelineId,
    end: &Replayed,
) -> Result<Option<String>> {
    if !journal::is_ahead(store, timeline, end).await? {
        return Ok(None);
    }
    // A running site may have archived more while `end` was built.
    let catalog = Catalog::load(store).await?;
    let continues = |(id, index)| id == timeline && index > end.moment.index;
    let is_missing = !catalog.positions().any(continues);
    Ok(is_missing.then(|| {
        format!(
            "{MISSING}: it ends with {}, but the journal has later deletions or moderation decisions. {CONSEQUENCE}",
            end.moment
        )
    }))
}

fn path(timeline: TimelineId) -> String {
    format!("{ARCHIVED}/{timeline}")
}

/// Returns false for what the nodes of an idle site propose by themselves. Requests to a bucket are billed.
fn is_activity(operation: &Operation) -> bool {
    !operation.is_periodic()
        && !matches!(
            operation,
            Operation::AdvanceClock(_)
                | Operation::HoldBlobs(_)
                | Operation::MarkBucket(_)
                | Operation::RenewNode(_)
                | Operation::ReportErasure(_)
                | Operation::ReportTraffic(_)
                | Operation::ReportWarnings(_)
                | Operation::UpdateAcme(_)
        )
}

#[cfg(test)]
mod tests {
    use model::cluster::bucket::{Mark, MarkBucket};
    use model::cluster::setting::ChangeSettings;
    use model::cluster::timeline::Timeline;

    use super::*;
    use crate::catalog::TIMELINES;

    #[test]
    fn the_marks_of_an_idle_site_need_no_record() {
        let mark = Mark([0; 16]);
        assert!(!is_activity(&Operation::MarkBucket(MarkBucket { mark })));
        assert!(is_activity(&ChangeSettings::one("review", "all", 0).into()));
    }

    #[tokio::test]
    async fn a_segment_that_is_archived_during_a_restore_is_not_missing() {
        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::in_directory(dir.path());
        let timeline = Timeline::default();
        let id = timeline.id;
        let origin = format!("{TIMELINES}/{id}");
        manifest::write_json(&store, &origin, &timeline)
            .await
            .unwrap();
        let listed = Catalog::load(&store).await.unwrap().history("c", &timeline);

        let segment = format!("log/10-20-a-{id}-{0:012}-{0:012}-9", 0);
        store.write_whole(&segment, Bytes::new()).await.unwrap();
        manifest::write_json(&store, &path(id), &20).await.unwrap();
        let end = || check(&store, "c", id, &listed);
        assert_eq!(end().await.unwrap(), LogEnd::Complete);
        store.delete(&segment).await.unwrap();
        let warning = end().await.unwrap().warning().unwrap();
        assert!(warning.contains("up to entry 20"), "{warning}");
    }

    #[tokio::test]
    async fn a_later_timeline_of_which_only_the_record_is_left_is_missing() {
        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::in_directory(dir.path());
        let first = Timeline::default();
        let history = Catalog::default().history("c", &first);
        let later: TimelineId = "2.0000000b".parse().unwrap();
        manifest::write_json(&store, &path(later), &20)
            .await
            .unwrap();
        let end = || check(&store, "c", first.id, &history);
        let warning = end().await.unwrap().warning().unwrap();
        assert!(warning.contains("continued on timeline 2."), "{warning}");

        let origin = format!("{TIMELINES}/{later}");
        store.write_whole(&origin, Bytes::new()).await.unwrap();
        assert_eq!(end().await.unwrap(), LogEnd::Complete);
    }
}
