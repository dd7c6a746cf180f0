//! Keeps entries of the log beside the backups. With them a later moment than that of a backup can be
//! restored.
//!
//! A part of the log is one file with consecutive entries: index (u64), length (u32), both little-endian,
//! then the bytes of the entry, and so on. Its first entry is the last one of the part before, or of the
//! backup. If the two differ, they belong to different histories, which `yin recover` can leave behind.
use anyhow::{Context as _, Result, ensure};
use bytes::{Buf as _, Bytes};
use storage::log::LogStore as _;
use storage::log::segment::SegmentLog;

use crate::backup::make::BackupSource;
use crate::backup::manifest::{self, BEGUN, BackupName};
use crate::backup::pace::Pace;
use crate::backup::store::BackupStore;
use crate::backup::stored_file::Checksum;

const LOG: &str = "log";
/// A part has about this many bytes at most, unless a single entry is longer.
const PART_BYTES: usize = 8 << 20;
const HEAD_BYTES: usize = 12;

/// A file with the entries from `first` to `last`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogPart {
    pub(crate) first: u64,
    pub(crate) last: u64,
    sha256: String,
}

impl LogPart {
    fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let part = Self {
            first: parts.next()?.parse().ok()?,
            last: parts.next()?.parse().ok()?,
            sha256: parts.next()?.to_owned(),
        };
        parts.next().is_none().then_some(part)
    }

    fn name(&self) -> String {
        format!("{LOG}/{}-{}-{}", self.first, self.last, self.sha256)
    }

    /// Reads its entries.
    ///
    /// # Errors
    /// When it is missing or damaged, or cannot be read.
    pub(crate) async fn read(&self, store: &BackupStore) -> Result<Vec<(u64, Bytes)>> {
        let name = self.name();
        let bytes = store.read_whole(&name).await?;
        let bytes = bytes.with_context(|| format!("{name} is missing in the backup"))?;
        ensure!(
            Checksum::of(&bytes) == self.sha256,
            "{name} is damaged: its bytes do not fit its name"
        );
        decode(bytes).with_context(|| format!("reading {name}"))
    }
}

/// Returns all parts in the folder of a cluster, in order.
///
/// # Errors
/// When the store does not answer.
pub(crate) async fn parts(store: &BackupStore) -> Result<Vec<LogPart>> {
    let names = store.folder(LOG).names().await?;
    let mut parts: Vec<_> = names
        .iter()
        .filter_map(|name| LogPart::parse(name))
        .collect();
    parts.sort();
    Ok(parts)
}

/// Returns the last entry that can be restored from a backup that ends with entry `index`.
pub(crate) fn reach(index: u64, parts: &[LogPart]) -> u64 {
    parts.iter().fold(index, |reach, part| {
        let follows = part.first <= reach;
        if follows { reach.max(part.last) } else { reach }
    })
}

/// Returns the first entry of `log` that the store lacks; `None` if it has no backup yet.
///
/// # Errors
/// When the log cannot be read, or the store does not answer.
pub(crate) async fn next_entry(log: &SegmentLog, store: &BackupStore) -> Result<Option<u64>> {
    let Some(newest) = manifest::complete(store).await?.pop() else {
        return Ok(None);
    };
    next_after(newest.index, log, store).await.map(Some)
}

/// Returns the first entry of `log` that the store lacks behind the backup that is being made; `None` if there is
/// none. A long backup is complete only after the log has dropped the entries that follow it.
///
/// # Errors
/// As [`next_entry`].
pub(crate) async fn next_after_begun(log: &SegmentLog, store: &BackupStore) -> Result<Option<u64>> {
    let names = store.folder(BEGUN).names().await?;
    let begun = names.iter().filter_map(|name| BackupName::parse(name));
    // Node 0 stands for a restore.
    let Some(newest) = begun.filter(|name| name.node > 0).max() else {
        return Ok(None);
    };
    let next = next_after(newest.index, log, store).await?;
    // Without the entry before it, this is a backup that broke off long ago.
    let before = log.read(next - 1..next, 1).context("reading the log")?;
    Ok((!before.is_empty()).then_some(next))
}

/// Returns the first entry of `log` that the store lacks, for a backup that ends with entry `index`.
async fn next_after(index: u64, log: &SegmentLog, store: &BackupStore) -> Result<u64> {
    let parts = parts(store).await?;
    let reach = reach(index, &parts);
    if let Some(part) = parts.iter().find(|part| part.last == reach) {
        let kept = match part.read(store).await {
            Ok(kept) => kept,
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(error, "the log since the latest backup is kept again");
                return Ok(index + 1);
            }
        };
        let own = log.read(reach..reach + 1, 1).context("reading the log")?;
        if kept.last() != own.last() {
            // Another history, or this node is behind. Then some entries are kept twice.
            return Ok(index + 1);
        }
    }
    Ok(reach + 1)
}

/// Copies the entries from `next` to `last`, which must be committed, and moves `next` behind them. Returns
/// false if the log of the node does not have them any more.
///
/// # Errors
/// When the log cannot be read, the node's disk has little room, or the store does not answer.
pub(crate) async fn keep(
    source: &BackupSource,
    store: &BackupStore,
    next: &mut u64,
    last: u64,
    pace: &Pace,
) -> Result<bool> {
    while *next <= last {
        let (log, first) = (source.stores.log.clone(), *next);
        let reading = tokio::task::spawn_blocking(move || {
            let before = log.read(first - 1..first, 1)?;
            let entries = log.read(first..last + 1, PART_BYTES)?;
            std::io::Result::Ok((before, entries))
        });
        let (mut entries, new) = reading.await?.context("reading the log")?;
        if entries.is_empty() || new.is_empty() {
            return Ok(false);
        }
        let end = first + new.len() as u64 - 1;
        entries.extend(new);
        let bytes = encode(&entries)?;
        source.check_room(store, bytes.len() as u64)?;
        pace.pass(bytes.len()).await;
        let part = LogPart {
            first: first - 1,
            last: end,
            sha256: Checksum::of(&bytes),
        };
        store.write_whole(&part.name(), bytes).await?;
        *next = end + 1;
    }
    Ok(true)
}

/// Deletes the parts that no kept backup needs: those that end at `index` or before.
///
/// # Errors
/// When the store does not answer.
pub(crate) async fn forget(store: &BackupStore, index: u64) -> Result<()> {
    for part in parts(store).await? {
        if part.last <= index {
            store.delete(&part.name()).await?;
        }
    }
    Ok(())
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
        ensure!(bytes.len() >= HEAD_BYTES, "its last entry is cut off");
        let (index, length) = (bytes.get_u64_le(), bytes.get_u32_le());
        let length = usize::try_from(length)?;
        ensure!(bytes.len() >= length, "entry {index} is cut off");
        entries.push((index, bytes.split_to(length)));
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(first: u64, last: u64) -> LogPart {
        LogPart {
            first,
            last,
            sha256: "a".to_owned(),
        }
    }

    #[test]
    fn a_hole_ends_what_can_be_restored() {
        let parts = [part(3, 5), part(5, 9), part(9, 10), part(11, 20)];
        let reached = [2, 3, 7, 10, 11, 30].map(|index| reach(index, &parts));
        assert_eq!(reached, [2, 10, 10, 10, 20, 30]);
    }

    #[test]
    fn entries_are_read_as_they_were_written() {
        let entries = vec![(7, Bytes::from_static(b"one")), (8, Bytes::new())];
        let bytes = encode(&entries).unwrap();
        assert_eq!(decode(bytes.clone()).unwrap(), entries);
        assert!(decode(bytes.slice(..bytes.len() - 1)).is_err());
        assert!(decode(bytes.slice(..14)).is_err());
    }

    #[test]
    fn a_name_tells_the_entries() {
        let name = part(3, 5).name();
        let name = name.strip_prefix("log/").unwrap();
        assert_eq!(LogPart::parse(name), Some(part(3, 5)));
        assert_eq!(LogPart::parse("3-5"), None);
    }
}
