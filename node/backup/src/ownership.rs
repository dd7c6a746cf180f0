//! Decides whether this cluster may write to a backup location.
//!
//! A cluster that was started from a copy of another's data has the same id, and cannot know that it is the
//! copy. So before each write, a node checks that the location holds only its own history: no later timeline,
//! no backup that its log did not announce, and no archived entry that differs from its log. The first cluster to
//! write after the copy was taken keeps the location. The other leaves one notice there, so that both alert, and
//! writes and deletes nothing else.
use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Result, bail};
use model::cluster::backup::{self, BackupEvent};
use model::cluster::timeline::{self, Cause, StartTimeline, Timeline, TimelineId};
use model::engine::command::Operation;
use storage::state::SharedView;
use tokio::time::Instant;
use yin_data::backup_location::BackupLocation;
use yin_data::random;

use crate::archive::Segment;
use crate::catalog::{CONFLICTS, Catalog, History, RESETS, TIMELINES};
use crate::catalog_cache::{self, Cached};
use crate::manifest::BackupManifest;
use crate::source::BackupSource;
use crate::store::BackupStore;
use crate::{archive, manifest, unrecorded};

/// Begins the text of [`NotOwner::Foreign`].
pub(crate) const FOREIGN: &str = "another cluster with the same id owns the location";

/// The folder of this cluster in a location that holds only its own history.
pub(crate) struct OwnedLocation {
    pub(crate) cluster_id: String,
    pub(crate) store: BackupStore,
    pub(crate) catalog: Catalog,
    /// When all of the catalog was listed.
    pub(crate) listed: Instant,
    pub(crate) timeline: Timeline,
    /// The last log entry that this node had applied when it checked.
    pub(crate) applied: u64,
}

/// Why a node must not write to a location.
#[derive(Debug)]
pub enum NotOwner {
    /// Another cluster has written there; the text gives the evidence.
    Foreign(String),
    /// The location has later data than this node, which cannot catch up without a quorum.
    Behind,
}

impl OwnedLocation {
    pub(crate) fn history(&self) -> History {
        self.catalog.history(&self.cluster_id, &self.timeline)
    }

    /// Returns the segments of this cluster's timeline that no other segment continues.
    pub(crate) fn tips(&self) -> impl Iterator<Item = &Segment> {
        let own = self.timeline.id;
        let segments = || {
            self.catalog
                .segments
                .iter()
                .filter(move |it| it.timeline == own)
        };
        let continued: BTreeSet<_> = segments().map(|it| (it.first, it.digests.0)).collect();
        segments().filter(move |it| !continued.contains(&(it.last, it.digests.1)))
    }

    /// Returns evidence of a later timeline.
    fn later_timeline(&self) -> Option<String> {
        let own = self.timeline.id;
        let mut timelines = self.catalog.positions().map(|(id, _)| id);
        if let Some(other) = timelines.find(|id| *id != own && id.number >= own.number) {
            return Some(format!(
                "it has timeline {other}, and this cluster is on timeline {own}"
            ));
        }
        let (last, index) = self.catalog.end()?;
        // This cluster may have written to the emptied location before it claimed that.
        let is_own = self.timeline.cause == Cause::Claim && self.catalog.resets.contains(&last);
        (last != own && !is_own && (last.number, index) > self.timeline.supersedes).then(|| {
            format!("timeline {last} has continued to log entry {index} since this cluster branched from it")
        })
    }

    /// Returns evidence of another history within this cluster's timeline.
    async fn other_history(
        &self,
        source: &BackupSource,
        view: &SharedView,
    ) -> Result<Option<String>> {
        let own = self.timeline.id;
        let mut verified = backup::status(view)?
            .restorable
            .map_or(0, |point| point.index);
        for name in self.catalog.backups.iter().filter(|it| it.timeline == own) {
            if !unrecorded::is_own(source, view, name.id)? {
                // It may have been made without a quorum.
                let stored = BackupManifest::read(&self.store, name).await?.entry_digest;
                if stored.is_none() || stored != self.own_digest(source, name.index)? {
                    return Ok(Some(format!("this cluster did not make the backup {name}")));
                }
                if let Err(error) = source
                    .report(vec![BackupEvent::Started { id: name.id }])
                    .await
                {
                    tracing::debug!(%error, "the backup will be compared with the log again in the next round");
                }
            }
            verified = verified.max(name.index);
        }
        // Segments are chained, so only those that no other continues need a comparison.
        for tip in self.tips() {
            match self.own_digest(source, tip.last)? {
                Some(digest) if digest == tip.digests.1 => {}
                None if tip.last <= verified.min(self.applied) => {}
                None if tip.last <= self.applied
                    && unrecorded::is_own(source, view, tip.digests.1)? => {}
                None if tip.last <= self.applied => bail!(
                    "this node cannot verify that the archived log entry {} is its cluster's, because its log no \
                     longer has that entry. If no copy of this cluster is running, run `yin backup claim`",
                    tip.last
                ),
                _ => {
                    return Ok(Some(format!(
                        "this cluster did not write the archived log entry {}",
                        tip.last
                    )));
                }
            }
        }
        Ok(None)
    }

    fn own_digest(&self, source: &BackupSource, index: u64) -> Result<Option<u64>> {
        let entry = source.entry(index)?.filter(|_| index <= self.applied);
        Ok(entry.map(|entry| archive::digest(&entry)))
    }

    /// Tells the owner of the location that another cluster wants to write there.
    async fn leave_notice(&self) -> Result<()> {
        let owner = self.catalog.end().map(|(id, _)| id);
        let Some(owner) = owner.filter(|id| !self.catalog.conflicts.contains(id)) else {
            return Ok(());
        };
        let text = format!(
            "A cluster with the same id, on timeline {} at log entry {}, stopped writing here.\n",
            self.timeline.id, self.applied
        );
        self.store
            .write_whole(&format!("{CONFLICTS}/{owner}"), text.into())
            .await
    }
}

/// Checks that this cluster owns its folder in `location`, and records its timeline there.
///
/// # Errors
/// [`NotOwner`]. Also when the location fails, has another key, or would be cleared by a node.
pub(crate) async fn acquire(
    source: &BackupSource,
    location: &BackupLocation,
) -> Result<OwnedLocation> {
    // The caller may change the location.
    drop(source.access.last_catalog.take(location));
    acquire_again(source, location, None).await
}

/// Like [`acquire`], but lists only what may have changed since `cached`.
pub(crate) async fn acquire_again(
    source: &BackupSource,
    location: &BackupLocation,
    cached: Option<Cached>,
) -> Result<OwnedLocation> {
    let (store, (catalog, listed)) = open(source, location, cached).await?;
    // After the listing, so that the state has everything that this cluster wrote there.
    let (reading, is_current) = source.read().await?;
    let timeline = timeline::current(&reading.view)?;
    let mut owned = OwnedLocation {
        cluster_id: source.cluster_id.clone(),
        store,
        catalog,
        listed,
        timeline,
        applied: reading.position.index,
    };
    let id = owned.timeline.id;
    if !is_current && owned.catalog.end() > Some((id, owned.applied)) {
        bail!(NotOwner::Behind);
    }
    let evidence = match owned.later_timeline() {
        None => owned.other_history(source, &reading.view).await?,
        evidence => evidence,
    };
    if let Some(evidence) = evidence {
        if let Err(error) = owned.leave_notice().await {
            tracing::warn!(
                error = format!("{error:#}"),
                "the owner of the backup location was not notified"
            );
        }
        bail!(NotOwner::Foreign(evidence));
    }
    // A directory that another node wrote to may be on that node's own disk.
    let was_written = backup::status(&reading.view)?
        .restorable
        .is_some_and(|point| {
            point.location == location.to_string()
                && (point.node == source.me || owned.store.directory().is_none())
        });
    if was_written && owned.catalog.end().is_none() && owned.catalog.resets.insert(id) {
        let note = "The earlier backups of this cluster had disappeared from this location.\n";
        owned
            .store
            .write_whole(&format!("{RESETS}/{id}"), note.into())
            .await?;
    }
    if owned.catalog.timelines.insert(id) {
        manifest::write_json(&owned.store, &format!("{TIMELINES}/{id}"), &owned.timeline).await?;
    }
    Ok(owned)
}

/// Starts a timeline that supersedes everything in `location`, so that this cluster owns it from now on. If it has
/// lost its contents, that holds only up to the log index `unchecked_end`.
pub(crate) async fn claim(
    source: &BackupSource,
    location: &BackupLocation,
    unchecked_end: Option<u64>,
) -> Result<()> {
    let (_, (catalog, _)) = open(source, location, None).await?;
    let view = source.read().await?.0.view;
    let latest = catalog.end().map_or(0, |(id, _)| id.number);
    let own = timeline::current(&view)?.id;
    let latest = latest.max(own.number);
    let was_emptied = catalog.end().is_none() || catalog.resets.contains(&own);
    let start = StartTimeline {
        id: timeline_after(latest),
        cause: Cause::Claim,
        shared_index: verified_index(&view, location)?,
        supersedes: (
            latest,
            unchecked_end.filter(|_| was_emptied).unwrap_or(u64::MAX),
        ),
    };
    source.write(Operation::StartTimeline(start)).await?;
    tracing::warn!(target: "audit", %location, "an operator claimed the backup location for this cluster");
    Ok(())
}

/// Returns a new timeline id whose number follows `number`.
pub fn timeline_after(number: u32) -> TimelineId {
    TimelineId {
        number: number.saturating_add(1),
        tag: u32::from_ne_bytes(random::bytes()).max(1),
    }
}

/// Returns the last log index up to which the cluster of `view` has verified `location`; 0 if it never has.
pub fn verified_index(view: &SharedView, location: &BackupLocation) -> Result<u64> {
    let status = backup::status(view)?;
    let location = location.to_string();
    let archived = status.restorable.filter(|it| it.location == location);
    let latest = status.latest.filter(|it| it.location == location);
    Ok(archived
        .map(|it| it.index)
        .max(latest.map(|it| it.index))
        .unwrap_or(0))
}

async fn open(
    source: &BackupSource,
    location: &BackupLocation,
    cached: Option<Cached>,
) -> Result<(BackupStore, (Catalog, Instant))> {
    // Such a location follows `s3.endpoint`, so it is on the wrong server if that is wrong.
    if matches!(location, BackupLocation::Bucket { .. }) && source.access.backup.s3.is_none() {
        let is_authoritative = source.integrity.standing.borrow().is_authoritative();
        if !is_authoritative {
            source.blobs.check_writable().await?;
        }
    }
    let store = source
        .access
        .open_for_writing(location)?
        .folder(&source.cluster_id);
    let (catalog, listed) = catalog_cache::load(&store, cached).await?;
    catalog.check_key_for_writing(&store).await?;
    Ok((store, (catalog, listed)))
}

impl fmt::Display for NotOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Foreign(evidence) => write!(
                f,
                "{FOREIGN} ({evidence}), so this one writes nothing there. If this cluster is a test copy, give it \
                 its own backup.to. If it is the original, or a single node that was rolled back, stop the other and \
                 run `yin backup claim`. If older data was put back on several nodes, stop them and run `yin restore`"
            ),
            Self::Behind => {
                f.write_str("the location has later data than this node, and there is no quorum")
            }
        }
    }
}

impl std::error::Error for NotOwner {}
