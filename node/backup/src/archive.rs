//! Archives the log beside the backups, for point-in-time recovery.
//!
//! A segment is one file with consecutive entries: index (u64), length (u32), both little-endian, then the
//! bytes of the entry, and so on. Segments are chained by content: the first entry of each repeats the last
//! entry of a segment or a backup. A segment ends with a command, whose random request id makes that entry
//! unique to one history.
use std::ops::Range;

use anyhow::{Context as _, Result, ensure};
use bytes::{Buf as _, Bytes};
use model::cluster::timeline::{Timeline, TimelineId};
use model::time::Timestamp;
use raft::rebootstrap::entry_stamp;
use ring::digest::SHA256;
use storage::log::LogStore as _;

use crate::catalog::{LOG, UNNAMED};
use crate::ownership::OwnedLocation;
use crate::source::BackupSource;
use crate::store::BackupStore;
use crate::stored_file::Checksum;
use crate::throttle::Throttle;
use crate::{log_end, unrecorded};

/// A segment has about this many bytes at most, unless a single entry is longer.
const SEGMENT_BYTES: usize = 8 << 20;
/// The digits of the SHA-256 in a name. Names are short, because some S3 servers allow only 130 bytes in a key.
const CHECKSUM_DIGITS: usize = 16;
const HEAD_BYTES: usize = 12;

/// A file with the entries from `first` to `last`, named `FIRST-LAST-SHA256-TIMELINE-DIGEST-DIGEST-TIME`. The name
/// of an [`UNNAMED`] one ends after the checksum, and the other parts are 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    pub(crate) timeline: TimelineId,
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// The last entry to use: `last`, unless a later timeline branches off within this segment.
    pub(crate) end: u64,
    /// The [`digest`]s of the entries `first` and `last`.
    pub(crate) digests: (u64, u64),
    /// The cluster's time at `last`.
    written_ms: u64,
    sha256: String,
}

impl Segment {
    /// Parses the name of a segment; `None` for another file.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let first = parts.next()?.parse().ok()?;
        let last = parts.next()?.parse().ok()?;
        let sha256 = parts.next()?.to_owned();
        let mut next = || parts.next().unwrap_or("0");
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let segment = Self {
            timeline: next().parse().ok()?,
            digests: (hex(next())?, hex(next())?),
            written_ms: hex(next())?,
            first,
            last,
            end: last,
            sha256,
        };
        (segment.path() == format!("{LOG}/{name}")).then_some(segment)
    }

    /// Returns its path in the folder of its cluster.
    pub(crate) fn path(&self) -> String {
        let path = format!("{LOG}/{}-{}-{}", self.first, self.last, self.sha256);
        if self.timeline == UNNAMED {
            return path;
        }
        let (first, last) = self.digests;
        format!(
            "{path}-{}-{first:012x}-{last:012x}-{:x}",
            self.timeline, self.written_ms
        )
    }

    /// Returns the part of it up to the entry `limit`; `None` if that has no new entry.
    pub(crate) fn up_to(&self, limit: u64) -> Option<Self> {
        let end = self.last.min(limit);
        (self.first < end).then(|| Self {
            end,
            ..self.clone()
        })
    }

    /// Returns the cluster's time at `end`, if the name tells it.
    pub(crate) fn written_ms(&self) -> Option<u64> {
        (self.end == self.last && self.written_ms > 0).then_some(self.written_ms)
    }

    /// Returns the [`digest`] of the entry `first`. Reads the file only if the name lacks it.
    pub(crate) async fn first_digest(&self, store: &BackupStore) -> Result<u64> {
        if self.timeline != UNNAMED {
            return Ok(self.digests.0);
        }
        let entries = self.read(store).await?;
        Ok(digest(&entries.first().context("a segment is empty")?.1))
    }

    /// Reads the latest stamp of its commands; `None` if it has none.
    pub(crate) async fn latest_stamp(&self, store: &BackupStore) -> Result<Option<Timestamp>> {
        let mut latest = None;
        for (_, entry) in self.read(store).await? {
            latest = latest.max(entry_stamp(&entry)?);
        }
        Ok(latest)
    }

    /// Reads its entries from `first` to `end`.
    pub async fn read(&self, store: &BackupStore) -> Result<Vec<(u64, Bytes)>> {
        let path = self.path();
        let bytes = store.read_checked(&path, &self.sha256).await?;
        let mut entries = decode(bytes).with_context(|| format!("reading {path}"))?;
        ensure!(
            entries
                .iter()
                .map(|(index, _)| *index)
                .eq(self.first..=self.last),
            "{path} is corrupt: it does not contain the entries that it is named after"
        );
        entries.retain(|(index, _)| *index <= self.end);
        Ok(entries)
    }
}

/// Returns the first 48 bits of the SHA-256 of an encoded log entry.
pub fn digest(entry: &[u8]) -> u64 {
    ring::digest::digest(&SHA256, entry).as_ref().get_uint(6)
}

/// Archives the entries up to `last` that the location lacks and this node's log has. They must be committed.
///
/// # Errors
/// When the log cannot be read, the node's disk has little free space, or the store fails.
pub(crate) async fn extend(
    source: &BackupSource,
    owned: &mut OwnedLocation,
    last: u64,
    throttle: &Throttle,
) -> Result<()> {
    let timeline = owned.timeline.clone();
    if let Some(first) = first_missing(source, owned, &timeline)? {
        copy(source, owned, timeline.id, first..last, throttle).await?;
    }
    Ok(())
}

/// Writes segments that begin with the entry `range.start`, and end no later than the entry `range.end`.
async fn copy(
    source: &BackupSource,
    owned: &mut OwnedLocation,
    timeline: TimelineId,
    range: Range<u64>,
    throttle: &Throttle,
) -> Result<()> {
    let mut first = range.start;
    let last = range.end;
    while first < last {
        let log = source.stores.log.clone();
        let reading = tokio::task::spawn_blocking(move || {
            let mut entries = log.read(first..first + 1, 1)?;
            if !entries.is_empty() {
                entries.extend(log.read(first + 1..last + 1, SEGMENT_BYTES)?);
            }
            std::io::Result::Ok(entries)
        });
        let entries = reading.await?.context("reading the log")?;
        let Some((segment, bytes)) = build(timeline, &entries)? else {
            break;
        };
        source.check_space(&owned.store, bytes.len() as u64)?;
        throttle.pass(bytes.len()).await;
        unrecorded::write_segment(source, &owned.store, &segment, bytes).await?;
        log_end::record(&owned.store, &segment, &entries).await?;
        first = segment.last;
        owned.catalog.segments.push(segment);
    }
    Ok(())
}

/// Returns the entry with which the next segment begins. The backup before the latest counts, so that moments
/// between the two can be restored. So does a running backup, because the log may be purged before its end.
fn first_missing(
    source: &BackupSource,
    owned: &OwnedLocation,
    timeline: &Timeline,
) -> Result<Option<u64>> {
    let history = owned.catalog.history(&owned.cluster_id, timeline);
    let running = owned
        .catalog
        .begun
        .last()
        .filter(|name| name.timeline == timeline.id);
    let backups = history.backups.iter().rev().take(2).chain(running);
    let mut ends: Vec<u64> = backups.map(|name| history.reach(name).index).collect();
    ends.sort_unstable();
    for end in ends {
        if source.entry(end)?.is_some() {
            return Ok(Some(end));
        }
    }
    Ok(None)
}

/// Encodes `entries` up to the last one with a command; `None` if only the first has one.
fn build(timeline: TimelineId, entries: &[(u64, Bytes)]) -> Result<Option<(Segment, Bytes)>> {
    for (index, (last, entry)) in entries.iter().enumerate().skip(1).rev() {
        let Some(stamp) = entry_stamp(entry)? else {
            continue;
        };
        let bytes = encode(&entries[..=index])?;
        let mut sha256 = Checksum::of(&bytes);
        sha256.truncate(CHECKSUM_DIGITS);
        let segment = Segment {
            timeline,
            first: entries[0].0,
            last: *last,
            end: *last,
            digests: (digest(&entries[0].1), digest(entry)),
            written_ms: stamp.0,
            sha256,
        };
        return Ok(Some((segment, bytes)));
    }
    Ok(None)
}

fn encode(entries: &[(u64, Bytes)]) -> Result<Bytes> {
    let mut bytes = Vec::new();
    for (index, entry) in entries {
        let length = u32::try_from(entry.len()).context("an entry is too long")?;
        bytes.extend_from_slice(&index.to_le_bytes());
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(entry);
    }
    Ok(bytes.into())
}

fn decode(mut bytes: Bytes) -> Result<Vec<(u64, Bytes)>> {
    let mut entries = Vec::new();
    while !bytes.is_empty() {
        ensure!(bytes.len() >= HEAD_BYTES, "its last entry is truncated");
        let index = bytes.get_u64_le();
        let length = bytes.get_u32_le();
        let length = usize::try_from(length)?;
        ensure!(bytes.len() >= length, "entry {index} is truncated");
        entries.push((index, bytes.split_to(length)));
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_read_as_they_were_written() {
        let entries = vec![(7, Bytes::from_static(b"one")), (8, Bytes::new())];
        let bytes = encode(&entries).unwrap();
        assert_eq!(decode(bytes.clone()).unwrap(), entries);
        assert!(decode(bytes.slice(..bytes.len() - 1)).is_err());
        assert!(decode(bytes.slice(..14)).is_err());
    }

    #[test]
    fn names_are_parsed_as_they_are_written() {
        for name in ["3-5-a-2.0000000b-000000000001-000000000002-9", "3-5-a"] {
            assert_eq!(Segment::parse(name).unwrap().path(), format!("log/{name}"));
        }
        assert_eq!(Segment::parse("3-5"), None);
        assert_eq!(Segment::parse("3-5-a-2"), None);
    }
}
