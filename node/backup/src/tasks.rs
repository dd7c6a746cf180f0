//! The steps that keep a cluster's backups current. Each records its result in the cluster's state. `job`
//! decides when, and on which node, they run.
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use model::cluster::backup::{self, BackupEvent, BackupFailure, BackupTask, RestorePoint};
use model::time::{self, Timestamp};
use raft::rebootstrap::ReplayTarget;
use storage::state::SharedView;
use yin_data::backup_location::BackupLocation;

use crate::catalog::{BackupName, Catalog, Moment};
use crate::create::BackupParams;
use crate::manifest::{BackupManifest, VideoStorage};
use crate::options::BackupOptions;
use crate::ownership::{NotOwner, OwnedLocation};
use crate::retention::Retention;
use crate::source::BackupSource;
use crate::throttle::Throttle;
use crate::{archive, create, journal, ownership, plan, retention, unrecorded};

/// How long a stopping node reads the latest backup before it takes the rest to be intact.
const FINAL_CHECK_TIMEOUT: Duration = Duration::from_secs(4);

/// How closely a round of archiving checks the latest backup. Each depth includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    Manifest,
    /// All its files exist.
    Names,
    /// The files of the state are not truncated, and the log after it is intact, as far as this time allows.
    Contents(Duration),
}

/// What one round of archiving found in the location.
#[derive(Clone, Debug)]
pub struct Survey {
    pub(crate) location: BackupLocation,
    /// The last log entry that this node had applied.
    pub(crate) applied: u64,
    /// `None`: the location has no backup of this history.
    pub(crate) restorable: Option<Moment>,
    /// Why only a new backup makes the latest writes restorable.
    pub(crate) defect: Option<String>,
    /// Why new videos are not in the location.
    video_failure: Option<String>,
    /// Whether backups in this location copy the videos.
    with_blobs: bool,
    /// Whether the latest backup belongs to this timeline, has the videos if they are wanted, and is not from before
    /// their move to a bucket.
    is_current: bool,
    /// The latest backup that counts toward `backup.keep`, or else the latest of any kind.
    scheduled: Option<BackupName>,
    /// What an operator has to acknowledge with `yin backup claim`.
    incident: Option<&'static str>,
    /// The location's backups, without its segments.
    catalog: Catalog,
}

/// Archives the log, and checks the latest backup.
///
/// # Errors
/// [`NotOwner`]. Also when the log or the location fails.
pub async fn archive_log(
    source: &BackupSource,
    location: &BackupLocation,
    options: &BackupOptions,
    depth: Depth,
) -> Result<Survey> {
    let throttle = Throttle::new(options.mib_per_s);
    let owned = extend(source, location, depth, &throttle).await?;
    let applied = owned.applied;
    let history = owned.history();
    let backups = &owned.catalog.backups;
    let mut survey = Survey {
        location: location.clone(),
        applied,
        restorable: None,
        defect: None,
        video_failure: None,
        with_blobs: source.copies_videos(options, location),
        is_current: false,
        scheduled: backups
            .iter()
            .rfind(|it| it.is_scheduled)
            .or(backups.last())
            .cloned(),
        incident: incident(&owned),
        catalog: Catalog {
            backups: backups.clone(),
            begun: owned.catalog.begun.clone(),
            ..Catalog::default()
        },
    };
    let Some(newest) = history.backups.last() else {
        survey.defect = Some("the location has no complete backup of this cluster".to_owned());
        return Ok(survey);
    };
    let reach = history.reach(newest);
    // If a segment is lost, the report moves the restore point back, and no longer covers those behind the gap.
    for tip in owned.tips().filter(|it| it.last > reach.index) {
        unrecorded::note_segment(source, tip);
    }
    match check_backup(&owned, newest, depth).await {
        Ok(manifest) => {
            let written_ms = if reach.index == newest.index {
                manifest.written_ms
            } else {
                reach.written_ms
            };
            survey.restorable = Some(Moment {
                written_ms,
                ..reach
            });
            survey.is_current = newest.timeline == owned.timeline.id
                && (manifest.blob_lists.is_some() || !survey.with_blobs)
                && !precedes_move(source, &manifest);
            if survey.with_blobs && manifest.blob_lists.is_some() {
                let copied = archive_videos(source, &owned, (newest, &manifest), depth, &throttle);
                survey.video_failure = copied.await.err().map(|error| format!("{error:#}"));
            }
            if reach.index < applied && source.entry(reach.index)?.is_none() {
                survey.defect = Some(format!(
                    "this node's log no longer has entry {}",
                    reach.index
                ));
            }
        }
        Err(error) => survey.defect = Some(format!("the latest backup is unusable: {error:#}")),
    }
    Ok(survey)
}

/// Writes what the location lacks of the log and the journal.
async fn extend(
    source: &BackupSource,
    location: &BackupLocation,
    depth: Depth,
    throttle: &Throttle,
) -> Result<OwnedLocation> {
    let cache = &source.access.last_catalog;
    let cached = cache
        .take(location)
        .filter(|_| !matches!(depth, Depth::Contents(_)));
    let mut owned = ownership::acquire_again(source, location, cached).await?;
    let known = owned.catalog.segments.len();
    let applied = owned.applied;
    archive::extend(source, &mut owned, applied, throttle).await?;
    journal::extend(source, &owned, false)
        .await
        .context("writing the journal of deletions")?;
    cache.keep(location, &owned, owned.catalog.segments.len() - known);
    Ok(owned)
}

/// Returns whether a restore of this backup would put the videos on the disk, although they have moved since.
fn precedes_move(source: &BackupSource, manifest: &BackupManifest) -> bool {
    manifest.video_storage == Some(VideoStorage::Disk)
        && source.video_storage() != VideoStorage::Disk
}

/// Copies the videos that are newer than the latest backup.
async fn archive_videos(
    source: &BackupSource,
    owned: &OwnedLocation,
    (name, manifest): (&BackupName, &BackupManifest),
    depth: Depth,
    throttle: &Throttle,
) -> Result<()> {
    let mut archive = source.video_archive.lock().await;
    let is_checking = matches!(depth, Depth::Contents(_));
    let copied = async {
        archive
            .rebase(&owned.store, name, manifest, is_checking)
            .await?;
        archive.extend(source, owned, throttle).await
    };
    copied.await.context("new videos are not in the backup")
}

fn incident(owned: &OwnedLocation) -> Option<&'static str> {
    let OwnedLocation {
        catalog, timeline, ..
    } = owned;
    let conflict = catalog.conflicts.contains(&timeline.id).then_some(
        "a copy of this cluster tried to write to the backup location, and was kept out. Stop the copy or change \
         its backup.to, then run `yin backup claim` on the original",
    );
    conflict.or(catalog.resets.contains(&timeline.id).then_some(
        "all earlier backups have disappeared from the backup location, so earlier moments cannot be restored. \
         Check its mount or lifecycle rules, then run `yin backup claim`",
    ))
}

async fn check_backup(
    owned: &OwnedLocation,
    name: &BackupName,
    depth: Depth,
) -> Result<BackupManifest> {
    let manifest = BackupManifest::read(&owned.store, name).await?;
    if depth != Depth::Manifest {
        create::check_is_complete(&owned.store, &manifest).await?;
    }
    if let Depth::Contents(timeout) = depth {
        let checking = tokio::time::timeout(timeout, check_contents(owned, &manifest));
        // What is too large for this time is left to test restores.
        checking.await.unwrap_or(Ok(()))?;
    }
    Ok(manifest)
}

async fn check_contents(owned: &OwnedLocation, manifest: &BackupManifest) -> Result<()> {
    for file in &manifest.files {
        owned.store.check_size(file).await?;
    }
    let start = Moment {
        index: manifest.index,
        written_ms: manifest.written_ms,
    };
    let history = owned.history();
    let chain = plan::follow(
        &owned.store,
        &history,
        start,
        manifest.entry_digest,
        ReplayTarget::End,
    );
    match chain.await?.shortfall {
        Some(shortfall) => bail!(shortfall),
        None => Ok(()),
    }
}

/// Records the result of [`archive_log`] in the cluster's state.
pub async fn report_archiving(
    source: &BackupSource,
    location: &BackupLocation,
    result: &Result<Survey>,
) -> Result<()> {
    let failure = match result {
        Ok(survey) => survey
            .defect
            .as_ref()
            .map(|reason| {
                format!(
                    "the latest writes cannot be restored until a new backup is complete: {reason}"
                )
            })
            .or(survey.video_failure.clone()),
        Err(error) => Some(archiving_failure(error)),
    };
    let mut events = vec![outcome(source, location, BackupTask::Archive, failure)];
    if let Ok(survey) = result {
        let incident = survey.incident.map(str::to_owned);
        events.push(outcome(source, location, BackupTask::Ownership, incident));
        events.extend(survey.archived(source));
    }
    source.report(events).await?;
    match result {
        Ok(survey) => retention::hold_blobs(source, location, &survey.catalog, false).await,
        Err(_) => Ok(()),
    }
}

/// Describes an error of [`archive_log`] for operators.
pub(crate) fn archiving_failure(error: &anyhow::Error) -> String {
    format!("new writes cannot be restored, because the log is not archived: {error:#}")
}

/// Returns the event for a task that failed for `reason`, or succeeded.
pub(crate) fn outcome(
    source: &BackupSource,
    location: &BackupLocation,
    task: BackupTask,
    reason: Option<String>,
) -> BackupEvent {
    let failure = reason.map(|reason| BackupFailure {
        location: location.to_string(),
        node: source.me,
        reason,
    });
    BackupEvent::Outcome { task, failure }
}

/// Archives the rest of the log before a node stops.
pub async fn archive_rest(
    source: &BackupSource,
    location: &BackupLocation,
    options: &BackupOptions,
) -> Result<Option<Survey>> {
    match archive_log(
        source,
        location,
        options,
        Depth::Contents(FINAL_CHECK_TIMEOUT),
    )
    .await
    {
        // Another node has archived more than this one has.
        Err(error) if matches!(error.downcast_ref(), Some(NotOwner::Behind)) => Ok(None),
        Ok(Survey {
            defect: Some(defect),
            ..
        }) => Err(anyhow::anyhow!(defect)).context("a new backup is needed"),
        Ok(Survey {
            video_failure: Some(failure),
            ..
        }) => bail!(failure),
        result => result.map(Some),
    }
}

impl Survey {
    fn archived(&self, source: &BackupSource) -> Option<BackupEvent> {
        self.restorable.map(|moment| {
            BackupEvent::Archived(RestorePoint {
                location: self.location.to_string(),
                node: source.me,
                index: moment.index,
                written: Timestamp(moment.written_ms),
            })
        })
    }

    /// Confirms the restorable moment without a request to the location, if the log up to `applied` has had only
    /// periodic commands since. Returns whether it did.
    pub(crate) async fn confirm_if_idle(
        &self,
        source: &BackupSource,
        applied: u64,
    ) -> Result<bool> {
        let (Some(moment), None, None) = (self.restorable, &self.video_failure, self.incident)
        else {
            return Ok(false);
        };
        for index in moment.index + 1..=applied {
            if !source
                .entry(index)?
                .map_or(Ok(false), |entry| raft::rebootstrap::is_periodic(&entry))?
            {
                return Ok(false);
            }
        }
        source.report(Vec::from_iter(self.archived(source))).await?;
        Ok(true)
    }

    /// Returns the backup that is due as of `view`, if any. The schedule follows the cluster's time.
    pub fn due(&self, view: &SharedView, options: &BackupOptions) -> Result<Option<BackupParams>> {
        let age_ms = match (&self.scheduled, backup::status(view)?.scheduled) {
            (None, _) => u64::MAX,
            (Some(_), Some(time)) => time.elapsed_ms(view)?,
            (Some(name), _) => time::last_stamp(view)?.0.abs_diff(name.written_s * 1_000),
        };
        let is_scheduled = age_ms >= options.every_ms();
        let is_due = is_scheduled || self.defect.is_some() || !self.is_current;
        Ok(is_due.then(|| BackupParams {
            to: self.location.clone(),
            is_scheduled,
            is_claim: false,
            retention: Some(Retention::Scheduled(options.keep)),
            with_blobs: self.with_blobs,
            mib_per_s: options.mib_per_s,
        }))
    }
}
