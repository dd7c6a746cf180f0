//! The layout of a backup location, and the meaning of its file names.
//!
//! ```text
//! CLUSTER/timelines/2.9f3c01ab     the origin of a timeline; writing it takes the location over
//! CLUSTER/backups/NAME             a manifest; written last, so an interrupted backup has none
//! CLUSTER/begun/NAME               exists while that backup is incomplete
//! CLUSTER/files/SHA-256            a file of the state, or a video; backups share these
//! CLUSTER/log/FIRST-LAST-SHA-256-… a segment of the log
//! CLUSTER/archived/2.9f3c01ab      how far the log of this timeline was archived
//! CLUSTER/journal/2.9f3c01ab-…     deletions and takedowns, which a restore repeats
//! CLUSTER/conflicts/2.9f3c01ab     a copy of the cluster found this timeline here, and stopped writing
//! CLUSTER/resets/2.9f3c01ab        this timeline found its earlier backups gone
//! ```
//!
//! Each file contains its checksum or is named after it. Builds before 0.9.0 wrote no timeline into a name: see
//! [`UNNAMED`].
use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Result, ensure};
use api_common::calendar::calendar_time;
use model::cluster::timeline::{Timeline, TimelineId};
use yin_data::backup_location::is_cluster_id;

use crate::archive::Segment;
use crate::manifest::BackupManifest;
use crate::store::BackupStore;
use crate::{abandoned, manifest};

pub(crate) const BACKUPS: &str = "backups";
pub(crate) const BEGUN: &str = "begun";
pub(crate) const CONFLICTS: &str = "conflicts";
pub(crate) const LOG: &str = "log";
pub(crate) const RESETS: &str = "resets";
pub(crate) const TIMELINES: &str = "timelines";

/// Stands for the timeline of a name that has none. Such files are the beginning of the [`FIRST`] timeline. They are
/// kept apart from its own, because a quorum recovery may have left those of an abandoned history among them.
pub(crate) const UNNAMED: TimelineId = TimelineId { number: 0, tag: 0 };
/// The timeline with which every cluster begins.
pub(crate) const FIRST: TimelineId = TimelineId { number: 1, tag: 0 };

/// The format of the time in a name, which is UTC.
const TIME: &str = "%Y%m%dT%H%M%SZ";
/// The number of files on which a key is tried, in case some are corrupt.
const KEY_TRIES: usize = 3;

/// The name of a backup: `TIME-INDEX-NODE-TIMELINE-ID-KIND`, or `TIME-INDEX-NODE` without a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupName {
    pub(crate) timeline: TimelineId,
    /// The last log entry in it.
    pub(crate) index: u64,
    /// The cluster's time at that entry, in seconds since the Unix epoch. Without a timeline: when it was made.
    pub(crate) written_s: u64,
    /// The node that made it.
    pub(crate) node: u64,
    /// See [`model::cluster::backup::is_own`].
    pub(crate) id: u64,
    /// Only scheduled backups count toward `backup.keep`.
    pub(crate) is_scheduled: bool,
}

/// The names in the folder of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    /// Those with a file in `timelines`.
    pub(crate) timelines: BTreeSet<TimelineId>,
    /// Complete backups, the oldest first.
    pub(crate) backups: Vec<BackupName>,
    /// Backups that are running or were interrupted, the oldest first.
    pub(crate) begun: Vec<BackupName>,
    pub(crate) segments: Vec<Segment>,
    pub conflicts: BTreeSet<TimelineId>,
    pub(crate) resets: BTreeSet<TimelineId>,
}

/// The backups and segments of one timeline, with those that it shares with its ancestors.
pub struct History {
    /// The oldest first.
    pub(crate) backups: Vec<BackupName>,
    /// Sorted by their first entries.
    pub(crate) segments: Vec<Segment>,
}

/// A log entry, and the cluster's time at that entry or shortly before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    pub index: u64,
    pub written_ms: u64,
}

impl BackupName {
    /// Parses the name of a manifest; `None` for another file.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let time = jiff::civil::DateTime::strptime(TIME, parts.next()?).ok()?;
        let time = time
            .to_zoned_datetime(jiff::tz::TimeZone::UTC)
            .ok()?
            .timestamp();
        let parsed = Self {
            written_s: time.as_second().try_into().ok()?,
            index: parts.next()?.parse().ok()?,
            node: parts.next()?.parse().ok()?,
            timeline: parts.next().map_or(Ok(UNNAMED), str::parse).ok()?,
            id: u64::from_str_radix(parts.next().unwrap_or("0"), 16).ok()?,
            is_scheduled: parts.next().is_none_or(|kind| kind == "scheduled"),
        };
        (parsed.to_string() == name).then_some(parsed)
    }

    /// Returns its sort key: timeline, then log index. Without a timeline, only the time shows which of two
    /// histories is the later one.
    pub(crate) fn order(&self) -> (TimelineId, Option<u64>, u64) {
        let time = (self.timeline == UNNAMED).then_some(self.written_s);
        (self.timeline, time, self.index)
    }

    /// Returns the timeline of the state in it.
    pub(crate) fn state_timeline(&self) -> TimelineId {
        self.timeline.max(FIRST)
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = calendar_time(self.written_s.saturating_mul(1_000));
        write!(f, "{}-{}-{}", time.strftime(TIME), self.index, self.node)?;
        if self.timeline == UNNAMED {
            return Ok(());
        }
        let kind = if self.is_scheduled {
            "scheduled"
        } else {
            "extra"
        };
        write!(f, "-{}-{:016x}-{kind}", self.timeline, self.id)
    }
}

impl Catalog {
    /// Lists the folder of a cluster.
    pub async fn load(store: &BackupStore) -> Result<Self> {
        let mut catalog = Self::load_backups(store).await?;
        catalog.segments = store.parse_names(LOG, Segment::parse).await?;
        if let Some(latest) = catalog.backups.last().filter(|it| it.timeline == UNNAMED) {
            match abandoned::segments(store, latest, &catalog.segments).await {
                Ok(abandoned) => catalog.segments.retain(|it| !abandoned.contains(it)),
                // A restore reports the file again, if it needs it.
                Err(error) => {
                    tracing::warn!(error = format!("{error:#}"), "an old backup is unreadable");
                }
            }
        }
        catalog.with_notes(store).await
    }

    /// The first part of [`Self::load`].
    pub(crate) async fn load_backups(store: &BackupStore) -> Result<Self> {
        // In this order, because a manifest is written before its note is deleted.
        let mut begun: Vec<_> = store.parse_names(BEGUN, BackupName::parse).await?;
        let mut backups: Vec<_> = store.parse_names(BACKUPS, BackupName::parse).await?;
        begun.retain(|name| !backups.contains(name));
        begun.sort_by_key(BackupName::order);
        backups.sort_by_key(BackupName::order);
        Ok(Self {
            backups,
            begun,
            ..Self::default()
        })
    }

    /// The last part of [`Self::load`].
    pub(crate) async fn with_notes(self, store: &BackupStore) -> Result<Self> {
        let timeline = |name: &str| name.parse().ok();
        Ok(Self {
            timelines: store.parse_names(TIMELINES, timeline).await?,
            conflicts: store.parse_names(CONFLICTS, timeline).await?,
            resets: store.parse_names(RESETS, timeline).await?,
            ..self
        })
    }

    /// Returns the catalogs of all clusters in a location, by cluster id.
    pub(crate) async fn load_all(root: &BackupStore) -> Result<Vec<(String, Self)>> {
        let mut all = Vec::new();
        for cluster in root
            .names()
            .await?
            .into_iter()
            .filter(|it| is_cluster_id(it))
        {
            let catalog = Self::load(&root.folder(&cluster)).await?;
            all.push((cluster, catalog));
        }
        Ok(all)
    }

    /// Returns the timeline and last log index of every backup and segment, and index 0 for every timeline. The
    /// [`UNNAMED`] files count as one, and only until a later backup supersedes them.
    pub(crate) fn positions(&self) -> impl Iterator<Item = (TimelineId, u64)> {
        let backups = self.backups.iter().map(|it| (it.timeline, it.index));
        let segments = self.segments.iter().map(|it| (it.timeline, it.last));
        let timelines = self.timelines.iter().map(|id| (*id, 0));
        let named = backups.chain(segments).filter(|(id, _)| *id != UNNAMED);
        named.chain(timelines).chain(self.unnamed_end())
    }

    /// Returns how far the log continues the latest backup of the first timeline, if that is [`UNNAMED`].
    fn unnamed_end(&self) -> Option<(TimelineId, u64)> {
        let latest = self.backups.iter().rfind(|it| it.timeline <= FIRST);
        let latest = latest.filter(|it| it.timeline == UNNAMED)?;
        let history = self.history("", &Timeline::default());
        Some((FIRST, history.reach(latest).index))
    }

    /// Returns the latest timeline and its last log index; `None` for an empty folder.
    pub fn end(&self) -> Option<(TimelineId, u64)> {
        self.positions().max()
    }

    /// Reads the origin of a timeline from its own file, or else from one of its manifests.
    pub async fn timeline(&self, store: &BackupStore, id: TimelineId) -> Result<Timeline> {
        if id == FIRST && self.unnamed_end().is_some() {
            return Ok(Timeline::default());
        }
        let stored = manifest::read_json(store, &format!("{TIMELINES}/{id}")).await;
        if stored.is_err() {
            for name in self.backups.iter().filter(|name| name.timeline == id) {
                // If no manifest is readable either, the first error is returned.
                if let Ok(BackupManifest {
                    timeline: Some(timeline),
                    ..
                }) = BackupManifest::read(store, name).await
                {
                    return Ok(timeline);
                }
            }
        }
        stored
    }

    /// Returns the cluster ids in the ancestry of the latest timeline. An unrelated cluster may use another key, so
    /// a timeline that cannot be read has none.
    pub(crate) async fn ancestors(&self, store: &BackupStore) -> Vec<String> {
        let Some((id, _)) = self.end() else {
            return Vec::new();
        };
        let timeline = self.timeline(store, id).await;
        let timeline = timeline.inspect_err(|error| {
            let error = format!("{error:#}");
            tracing::warn!(
                error,
                "the origin of another cluster in the backup location is unknown"
            );
        });
        let ancestors = timeline.map(|it| it.ancestors).unwrap_or_default();
        ancestors.into_iter().map(|it| it.cluster_id).collect()
    }

    /// Returns what belongs to the history of `timeline`. `cluster_id` is the cluster of this folder.
    pub fn history(&self, cluster_id: &str, timeline: &Timeline) -> History {
        // An ancestor is shared no further than any of its descendants.
        let mut limits = vec![(timeline.id, u64::MAX)];
        let mut limit = u64::MAX;
        for ancestor in timeline
            .ancestors
            .iter()
            .take_while(|it| it.cluster_id == cluster_id)
        {
            limit = limit.min(ancestor.shared_index);
            limits.push((ancestor.id, limit));
        }
        if let Some(&(FIRST, shared)) = limits.last() {
            let named = self.backups.iter().find(|name| name.timeline == FIRST);
            limits.push((UNNAMED, named.map_or(shared, |it| it.index.min(shared))));
        }
        let limit_of = |id| {
            limits
                .iter()
                .find(|(its, _)| *its == id)
                .map(|(_, limit)| *limit)
        };
        let mut backups = self.backups.clone();
        backups.retain(|name| limit_of(name.timeline).is_some_and(|limit| name.index <= limit));
        let shared = |segment: &Segment| segment.up_to(limit_of(segment.timeline)?);
        let mut segments: Vec<_> = self.segments.iter().filter_map(shared).collect();
        segments.sort_by_key(|it| (it.first, it.end));
        History { backups, segments }
    }

    /// Checks that the key of `store` opens this folder. Returns whether it is encrypted; `None` if it is empty.
    pub async fn check_key(&self, store: &BackupStore) -> Result<Option<bool>> {
        let timelines = self
            .timelines
            .iter()
            .rev()
            .take(1)
            .map(|id| format!("{TIMELINES}/{id}"));
        let manifests = self
            .backups
            .iter()
            .rev()
            .map(|name| format!("{BACKUPS}/{name}"));
        let mut outcome = Ok(None);
        for name in timelines.chain(manifests).take(KEY_TRIES) {
            match store.open_file(&name).await {
                Ok(Some((_, is_encrypted))) => return Ok(Some(is_encrypted)),
                Ok(None) => {}
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    }

    /// Checks that `store` would write files in the same form as those that the folder has. Backups share
    /// files, so a folder has one key or none.
    pub(crate) async fn check_key_for_writing(&self, store: &BackupStore) -> Result<()> {
        ensure!(
            self.check_key(store).await? != Some(false) || store.key_fingerprint().is_none(),
            "this node has a backup key, but the location holds unencrypted backups: set backup.to to a new \
             location, or remove backup.key_file from this node's configuration"
        );
        Ok(())
    }
}

impl History {
    /// Returns the latest moment that can be restored from `backup`, judging by the names of the segments.
    pub(crate) fn reach(&self, backup: &BackupName) -> Moment {
        let mut reach = Moment {
            index: backup.index,
            written_ms: backup.written_s * 1_000,
        };
        for segment in &self.segments {
            if segment.first <= reach.index && segment.end > reach.index {
                reach.index = segment.end;
                reach.written_ms = segment.written_ms().unwrap_or(reach.written_ms);
            }
        }
        reach
    }

    /// Like [`Self::reach`], but reads the time from a segment whose name lacks it. An unreadable one keeps the earlier time.
    pub(crate) async fn timed_reach(&self, store: &BackupStore, backup: &BackupName) -> Moment {
        let mut reach = self.reach(backup);
        let is_last = |it: &&Segment| it.timeline == UNNAMED && it.end == reach.index;
        if let Some(segment) = self.segments.iter().find(is_last) {
            match segment.latest_stamp(store).await {
                Ok(stamp) => reach.written_ms = stamp.map_or(reach.written_ms, |it| it.0),
                Err(error) => {
                    tracing::warn!(error = format!("{error:#}"), "a segment is unreadable");
                }
            }
        }
        reach
    }

    /// Returns the digest of the entry `index`, if a segment or a backup ends there and has recorded it.
    pub async fn digest_at(&self, store: &BackupStore, index: u64) -> Result<Option<u64>> {
        let ends_there =
            |it: &&Segment| it.timeline != UNNAMED && (it.last, it.end) == (index, index);
        if let Some(segment) = self.segments.iter().find(ends_there) {
            return Ok(Some(segment.digests.1));
        }
        match self.backups.iter().find(|name| name.index == index) {
            Some(name) => Ok(BackupManifest::read(store, name).await?.entry_digest),
            None => Ok(None),
        }
    }

    /// Returns the last log index in the latest backup or any segment.
    pub fn last_index(&self) -> u64 {
        // An earlier backup can only be longer if it is `UNNAMED`, and of an abandoned history.
        let backups = self.backups.last().map(|it| it.index).into_iter();
        backups
            .chain(self.segments.iter().map(|it| it.end))
            .max()
            .unwrap_or(0)
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "log entry {}, written {}",
            self.index,
            calendar_time(self.written_ms)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_parsed_as_they_are_written() {
        for text in [
            "20251222T071500Z-5012-3-2.0000000a-00000000000000ff-scheduled",
            "20251222T071500Z-5012-3-2.0000000a-00000000000000ff-extra",
            "20251222T071500Z-5012-3",
        ] {
            let name = BackupName::parse(text).unwrap();
            assert_eq!((name.written_s, name.index), (1_766_387_700, 5012));
            assert_eq!(name.to_string(), text);
        }
        for other in [
            "",
            "a-1-2",
            "20251222T071500Z-1",
            "20251222T071500Z-01-2",
            "20251222T071500Z-1-2-3",
        ] {
            assert_eq!(BackupName::parse(other), None, "{other}");
        }
    }

    #[test]
    fn names_without_a_timeline_begin_the_first_one() {
        let backup = |name: &str| BackupName::parse(name).unwrap();
        let indexes = |catalog: &Catalog| {
            let history = catalog.history("c", &Timeline::default());
            let reached = |it: &BackupName| (it.index, history.reach(it).index);
            Vec::from_iter(history.backups.iter().map(reached))
        };
        // A quorum recovery has abandoned the first backup.
        let mut catalog = Catalog {
            backups: Vec::from(["20251222T071500Z-90-1", "20251222T081500Z-10-1"].map(backup)),
            segments: vec![Segment::parse("10-15-a").unwrap()],
            ..Catalog::default()
        };
        assert!(catalog.backups.is_sorted_by_key(BackupName::order));
        assert_eq!(catalog.end(), Some((FIRST, 15)));
        assert_eq!(catalog.history("c", &Timeline::default()).last_index(), 15);

        let continued = Segment::parse("15-25-a-1-000000000001-000000000002-9");
        catalog.segments.push(continued.unwrap());
        let upgraded = backup("20251222T091500Z-20-1-1-00000000000000ff-extra");
        catalog.backups.push(upgraded);
        assert_eq!(catalog.end(), Some((FIRST, 25)));
        assert_eq!(indexes(&catalog), [(10, 25), (20, 25)]);
    }

    #[test]
    fn a_gap_ends_what_can_be_restored() {
        let segments = ["3-5-a", "5-9-a", "9-10-a", "11-20-a"].map(|it| {
            Segment::parse(&format!("{it}-2.0000000b-000000000001-000000000001-9")).unwrap()
        });
        let history = History {
            backups: Vec::new(),
            segments: segments.to_vec(),
        };
        let reached = [2, 3, 7, 10, 11, 30].map(|index| {
            let backup = BackupName::parse(&format!(
                "20251222T071500Z-{index}-3-2.0000000b-00000000000000ff-extra"
            ));
            history.reach(&backup.unwrap()).index
        });
        assert_eq!(reached, [2, 10, 10, 10, 20, 30]);
    }
}
