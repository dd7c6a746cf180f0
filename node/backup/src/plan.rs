//! Chooses the backup and the log segments for a restore, and verifies them before anything is written.
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, bail, ensure};
use api_common::calendar::calendar_time;
use bytes::Bytes;
use model::cluster::timeline::TimelineId;
use model::engine::level;
use model::error::Fault;
use raft::rebootstrap::{LeftOut, ReplayTarget, entry_stamp};

use crate::archive::{Segment, digest};
use crate::catalog::{BackupName, Catalog, FIRST, History, Moment, UNNAMED};
use crate::log_end::LogEnd;
use crate::manifest::{BackupManifest, VideoStorage};
use crate::store::BackupStore;
use crate::throttle::Throttle;
use crate::{listing, log_end};

/// What to restore from a location. The default is the latest restorable moment of the only cluster.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The cluster's id, or its beginning, as `yin backup list` shows it.
    pub cluster: Option<String>,
    /// `None`: the latest timeline, or that of `backup`.
    pub timeline: Option<TimelineId>,
    /// The name of the backup to begin with. `None`: the latest usable one before the target.
    pub backup: Option<String>,
    /// `None`: the end of the archived log; with `backup`, the moment of that backup.
    pub target: Option<ReplayTarget>,
}

/// A verified way to one moment.
pub(crate) struct Plan {
    /// The folder of the cluster.
    pub(crate) store: BackupStore,
    pub(crate) name: BackupName,
    pub(crate) manifest: BackupManifest,
    pub(crate) chain: Chain,
    pub(crate) timeline: TimelineId,
    /// What the location says about the end of that timeline's log. A missing end is among the warnings.
    pub(crate) log_end: LogEnd,
    /// Where the site last had its videos, if its latest backup says so.
    pub(crate) video_storage: Option<VideoStorage>,
    /// The highest timeline number in the location.
    pub(crate) latest_number: u32,
    /// What else the location offers.
    pub(crate) notes: Vec<String>,
    /// Why the result may not be what the operator expects.
    pub(crate) warnings: Vec<String>,
}

/// Segments that continue one log entry without a gap, and agree in content.
pub struct Chain {
    pub segments: Vec<Segment>,
    /// The last entry to apply. The segments may go further.
    pub end: Moment,
    /// The first entry after the target, if there is one.
    pub(crate) left_out: Option<LeftOut>,
    /// Why it ends before the target, although the location has later data.
    pub shortfall: Option<String>,
}

/// Names the clusters that were restored from `cluster`. Their deletions are not applied, because such a cluster
/// may be a test copy.
async fn descendants(root: &BackupStore, all: &[(String, Catalog)], cluster: &str) -> Vec<String> {
    let mut notes = Vec::new();
    for (other, catalog) in all.iter().filter(|(other, _)| other != cluster) {
        let ancestors = catalog.ancestors(&root.folder(other)).await;
        if ancestors.iter().any(|it| it == cluster) {
            notes.push(format!(
                "cluster {other} was restored from this one. What was deleted, revoked or restricted there will return"
            ));
        }
    }
    notes
}

/// Plans a restore from the location `root`, and reads everything that it needs.
///
/// # Errors
/// When the selection is ambiguous, the key is wrong, or no intact backup matches.
pub(crate) async fn plan(
    root: &BackupStore,
    selection: &Selection,
    throttle: &Throttle,
) -> Result<Plan> {
    let all = Catalog::load_all(root).await?;
    let (cluster, catalog) = choose_cluster(root, &all, selection).await?;
    let store = root.folder(cluster);
    catalog.check_key(&store).await?;
    let mut notes = descendants(root, &all, cluster).await;
    let mut warnings = Vec::new();
    let id = choose_timeline(catalog, selection)?;
    if catalog.conflicts.contains(&id) {
        warnings.push(format!(
            "two histories: a second cluster with the same id also tried to write to this location. Timeline \
             {id} is the history of the one that wrote first, which may be a copy: check the restored data"
        ));
    }
    let history = catalog.history(cluster, &catalog.timeline(&store, id).await?);
    notes.extend(abandoned(catalog, &history));
    let (name, manifest) =
        first_intact(&store, &history, selection, throttle, &mut warnings).await?;
    let start = Moment {
        index: manifest.index,
        written_ms: manifest.written_ms,
    };
    let implied = selection
        .backup
        .as_ref()
        .map(|_| ReplayTarget::Index(start.index));
    let target = selection.target.or(implied).unwrap_or(ReplayTarget::End);
    let chain = follow(&store, &history, start, manifest.entry_digest, target).await?;
    warnings.extend(chain.ends_before(target));
    let log_end = log_end::check(&store, cluster, id, &history).await?;
    warnings.extend(log_end.warning());
    let newest = history
        .backups
        .last()
        .filter(|it| it.state_timeline() == id);
    if let (Some(_), Some(newest)) = (chain.left_out, newest) {
        notes.push(format!(
            "--latest would restore up to {}",
            history.timed_reach(&store, newest).await
        ));
    }
    let ends = all.iter().filter_map(|(_, catalog)| catalog.end());
    let latest_number = ends.map(|(id, _)| id.number).max().unwrap_or(0);
    Ok(Plan {
        video_storage: video_storage(&store, &history, &manifest).await,
        log_end,
        store,
        name,
        manifest,
        chain,
        timeline: id,
        latest_number,
        notes,
        warnings,
    })
}

/// Returns where the latest backup of `history` had its videos. If it is unreadable, the `chosen` one decides.
async fn video_storage(
    store: &BackupStore,
    history: &History,
    chosen: &BackupManifest,
) -> Option<VideoStorage> {
    let name = history.backups.last()?;
    // The local disk came after timelines.
    if name.timeline == UNNAMED {
        return Some(VideoStorage::Bucket);
    }
    let latest = BackupManifest::read(store, name).await;
    latest.map_or(chosen.video_storage, |it| it.video_storage)
}

/// Reads the segments of `history` from the entry `start` up to `target`. `start_digest` is the digest of that
/// entry, if it is known.
///
/// # Errors
/// When an entry cannot be decoded. Missing and corrupt segments end the chain instead.
pub async fn follow(
    store: &BackupStore,
    history: &History,
    start: Moment,
    start_digest: Option<u64>,
    target: ReplayTarget,
) -> Result<Chain> {
    let mut chain = Chain {
        segments: Vec::new(),
        end: start,
        left_out: None,
        shortfall: None,
    };
    // Two segments are compared at the last entry that both have, which is the end of one of them.
    let ends: BTreeSet<u64> = history.segments.iter().map(|it| it.end).collect();
    let mut digests: BTreeMap<u64, u64> = start_digest
        .map(|it| (start.index, it))
        .into_iter()
        .collect();
    let mut reach = start.index;
    let mut unreadable = None;
    for segment in history.segments.iter().filter(|it| it.end > start.index) {
        let shared = segment.first.max(start.index);
        let is_at_target =
            chain.left_out.is_some() || target == ReplayTarget::Index(chain.end.index);
        if segment.first > reach || (is_at_target && shared >= chain.end.index) {
            break;
        }
        let entries = match segment.read(store).await {
            Ok(entries) => entries,
            // Another segment may have the same entries.
            Err(error) => {
                unreadable = Some(format!("{error:#}"));
                continue;
            }
        };
        let differs = |(index, entry): &(u64, Bytes)| {
            digests.get(index).is_some_and(|it| *it != digest(entry))
        };
        if entries.iter().any(differs) {
            chain.end.index = chain.end.index.min(shared);
            chain.shortfall = Some(format!(
                "the archived log has two histories that differ after entry {shared}"
            ));
            return Ok(chain);
        }
        for (index, entry) in &entries {
            if ends.contains(index) {
                digests.insert(*index, digest(entry));
            }
            if *index > reach && chain.left_out.is_none() {
                chain.advance(*index, entry, target)?;
            }
        }
        if segment.end > reach {
            reach = segment.end;
            unreadable = None;
            chain.segments.push(segment.clone());
        }
    }
    chain.conclude(history, target, unreadable);
    Ok(chain)
}

impl Chain {
    /// Takes the next entry, unless it lies beyond the target.
    fn advance(&mut self, index: u64, entry: &Bytes, target: ReplayTarget) -> Result<()> {
        let time = entry_stamp(entry)?;
        let is_beyond = match target {
            ReplayTarget::End => false,
            ReplayTarget::Index(last) => index > last,
            ReplayTarget::Time(last) => time.is_some_and(|time| time > last),
        };
        if is_beyond {
            self.left_out = Some(LeftOut { index, time });
        } else {
            let written_ms = time.map_or(self.end.written_ms, |time| time.0);
            self.end = Moment { index, written_ms };
        }
        Ok(())
    }

    /// Returns a warning if `target` is a time after the end of a log without gaps.
    fn ends_before(&self, target: ReplayTarget) -> Option<String> {
        let ReplayTarget::Time(time) = target else {
            return None;
        };
        let is_at_end = self.left_out.is_none() && self.shortfall.is_none();
        (is_at_end && time.0 > self.end.written_ms).then(|| {
            format!(
                "{} was requested, but the archived log ends with {}. Any later writes are missing",
                calendar_time(time.0),
                self.end
            )
        })
    }

    /// Compares where the segments ended with the target, and with what else the history has.
    fn conclude(&mut self, history: &History, target: ReplayTarget, unreadable: Option<String>) {
        let index = self.end.index + 1;
        let last = history.last_index();
        self.shortfall = match target {
            _ if self.left_out.is_some() => None,
            ReplayTarget::Index(wanted) if wanted < index => {
                self.left_out = (index <= last).then_some(LeftOut { index, time: None });
                None
            }
            _ if index <= last => Some(unreadable.unwrap_or_else(|| {
                format!("the archived log has a gap at entry {index}, and the location has data up to entry {last}")
            })),
            ReplayTarget::Index(wanted) => Some(format!("the archived log ends before entry {wanted}")),
            ReplayTarget::End | ReplayTarget::Time(_) => None,
        };
    }
}

async fn choose_cluster<'a>(
    root: &BackupStore,
    all: &'a [(String, Catalog)],
    selection: &Selection,
) -> Result<&'a (String, Catalog)> {
    let matches = |(cluster, catalog): &&(String, Catalog)| {
        let mut names = catalog.backups.iter().map(BackupName::to_string);
        selection
            .cluster
            .as_ref()
            .is_none_or(|it| cluster.starts_with(it))
            && names.any(|name| selection.backup.as_ref().is_none_or(|it| *it == name))
    };
    match all.iter().filter(matches).collect::<Vec<_>>()[..] {
        [only] => Ok(only),
        [] => bail!(
            "no complete backup matches: `yin backup list --from LOCATION` shows what can be restored"
        ),
        _ => bail!(
            "the location has backups of several clusters: choose one with --cluster\n{}",
            listing::timelines(&listing::of_catalogs(root, all).await)
        ),
    }
}

fn choose_timeline(catalog: &Catalog, selection: &Selection) -> Result<TimelineId> {
    if let Some(wanted) = selection.timeline {
        return Ok(wanted);
    }
    let (latest, _) = catalog.end().context("the location is empty")?;
    let named = selection.backup.as_deref().and_then(BackupName::parse);
    if let (Some(named), None) = (named, selection.target) {
        return Ok(named.state_timeline());
    }
    let mut timelines = catalog.positions().map(|(id, _)| id);
    match timelines.find(|id| id.number == latest.number && *id != latest) {
        Some(other) => bail!(
            "the location has two histories, the timelines {other} and {latest}: choose one with --timeline"
        ),
        None => Ok(latest),
    }
}

/// Describes the timelines that have entries outside of `history`.
fn abandoned(catalog: &Catalog, history: &History) -> Vec<String> {
    let mut outside = BTreeMap::new();
    let shared = history.segments.iter().map(|it| (it.timeline, it.end));
    let shared: BTreeSet<_> = shared
        .chain(history.backups.iter().map(|it| (it.timeline, it.index)))
        .map(|(id, index)| (id.max(FIRST), index))
        .collect();
    let positions = catalog.positions().filter(|it| it.1 > 0);
    for (id, index) in positions.filter(|it| !shared.contains(it)) {
        outside
            .entry(id)
            .and_modify(|last| *last = index.max(*last))
            .or_insert(index);
    }
    let describe = |(id, last)| {
        format!(
            "timeline {id} has another history, up to log entry {last}: --timeline {id} restores that"
        )
    };
    outside.into_iter().map(describe).collect()
}

/// Returns the backups that may precede the target, the latest first.
fn candidates<'a>(
    history: &'a History,
    selection: &'a Selection,
) -> impl Iterator<Item = &'a BackupName> {
    history.backups.iter().rev().filter(|name| {
        let is_before = match selection.target {
            Some(ReplayTarget::Index(index)) => name.index <= index,
            Some(ReplayTarget::Time(time)) => {
                name.timeline == UNNAMED || name.written_s * 1_000 <= time.0
            }
            Some(ReplayTarget::End) | None => true,
        };
        is_before
            && selection
                .backup
                .as_ref()
                .is_none_or(|it| *it == name.to_string())
    })
}

/// Returns the latest backup before the target whose state is intact. The log may lead from there past a corrupt
/// one.
async fn first_intact(
    store: &BackupStore,
    history: &History,
    selection: &Selection,
    throttle: &Throttle,
    warnings: &mut Vec<String>,
) -> Result<(BackupName, BackupManifest)> {
    let mut unusable = Vec::new();
    for name in candidates(history, selection) {
        let checking = async {
            let manifest = BackupManifest::read(store, name).await?;
            if matches!(selection.target, Some(ReplayTarget::Time(time)) if manifest.written_ms > time.0)
            {
                return Ok(None);
            }
            for file in &manifest.files {
                store.check(file, throttle).await?;
            }
            anyhow::Ok(Some(manifest))
        };
        match checking.await {
            Ok(Some(manifest)) => {
                if let Err(Fault(reason)) = level::check(manifest.level) {
                    unusable.push(format!("backup {name}: {reason}"));
                    break;
                }
                warnings.extend(
                    unusable
                        .iter()
                        .map(|reason| format!("{reason}. An older backup was used")),
                );
                return Ok((name.clone(), manifest));
            }
            Ok(None) => {}
            Err(error) => unusable.push(format!("backup {name} is unusable: {error:#}")),
        }
    }
    ensure!(unusable.is_empty(), "{}", unusable.join("\n"));
    bail!(
        "no complete backup of this timeline precedes the requested moment: `yin backup list --from LOCATION` shows \
         what can be restored, and --timeline selects another timeline"
    )
}
