//! Copies the journal of deletions and moderation decisions ([`model::privacy::journal`]) to a backup location, and
//! reads it for a restore.
use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use model::cluster::timeline::TimelineId;
use model::privacy::journal::{self, JournalEntry};

use crate::new_cluster::Replayed;
use crate::ownership::OwnedLocation;
use crate::source::BackupSource;
use crate::store::BackupStore;
use crate::{latest, manifest};

const JOURNAL: &str = "journal";
/// The number of entries in one file: about 15 MB.
const ENTRIES_MAX: u64 = 100_000;

/// A file with the entries from `first` to `last`, named `TIMELINE-FIRST-LAST-INDEX`. Each timeline has its own
/// copy of the journal, because a new one may reuse numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct JournalFile {
    timeline: TimelineId,
    first: u64,
    last: u64,
    /// The state contained all of them at this log index.
    index: u64,
}

impl JournalFile {
    fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('-');
        let file = Self {
            timeline: parts.next()?.parse().ok()?,
            first: parts.next()?.parse().ok()?,
            last: parts.next()?.parse().ok()?,
            index: parts.next()?.parse().ok()?,
        };
        (file.path() == format!("{JOURNAL}/{name}")).then_some(file)
    }

    fn path(self) -> String {
        let Self {
            timeline,
            first,
            last,
            index,
        } = self;
        format!("{JOURNAL}/{timeline}-{first}-{last}-{index}")
    }
}

async fn list(store: &BackupStore) -> Result<Vec<JournalFile>> {
    let mut files: Vec<_> = store.parse_names(JOURNAL, JournalFile::parse).await?;
    files.sort_unstable();
    Ok(files)
}

/// Writes the entries that the location lacks. With `is_checking`, it first reads the existing files, and writes
/// the entries of missing or corrupt ones again.
pub(crate) async fn extend(
    source: &BackupSource,
    owned: &OwnedLocation,
    is_checking: bool,
) -> Result<()> {
    let reading = source.read_local().await?;
    let length = journal::length(&reading.view)?;
    let timeline = owned.timeline.id;
    if length == 0 {
        return Ok(());
    }
    // The folder grows for the life of the site, so a round with a cached catalog does not list it for nothing.
    let state = (owned.listed, timeline, length);
    let journaled = &source.access.last_catalog.journaled;
    if !is_checking && *journaled.lock() == Some(state) {
        return Ok(());
    }
    let mut files = list(&owned.store).await?;
    files.retain(|file| file.timeline == timeline);
    let mut next = files.first().map_or(1, |file| file.first);
    for file in files {
        // A file within the range so far was replaced by a longer one.
        if file.first > next || file.last < next {
            continue;
        }
        if !is_checking || read(&owned.store, file).await.is_ok() {
            next = file.last + 1;
        }
    }
    while next <= length {
        let file = JournalFile {
            timeline,
            first: next,
            last: length.min(next + ENTRIES_MAX - 1),
            index: reading.position.index,
        };
        let entries = journal::entries(&reading.view, file.first..=file.last)?;
        manifest::write_json(&owned.store, &file.path(), &entries).await?;
        next = file.last + 1;
    }
    *journaled.lock() = Some(state);
    Ok(())
}

/// Returns whether the journal of `timeline` has more entries than `state`.
pub(crate) async fn is_ahead(
    store: &BackupStore,
    timeline: TimelineId,
    state: &Replayed,
) -> Result<bool> {
    let length = state.journal_length;
    let mut files = list(store).await?.into_iter();
    Ok(files.any(|file| file.timeline == timeline && file.last > length))
}

/// Returns the latest position at which a file was written.
pub(crate) async fn end(store: &BackupStore) -> Result<Option<(TimelineId, u64)>> {
    let files = list(store).await?;
    Ok(files.iter().map(|it| (it.timeline, it.index)).max())
}

async fn read(store: &BackupStore, file: JournalFile) -> Result<Vec<JournalEntry>> {
    manifest::read_json(store, &file.path()).await
}

/// Deletes the files whose entries are all in the backup at `start`, which is the oldest one. The last of them
/// stays, because it shows where the journal continues.
pub(crate) async fn prune(store: &BackupStore, start: (TimelineId, u64)) -> Result<()> {
    let mut files = list(store).await?;
    files.retain(|file| (file.timeline, file.index) <= start);
    files.sort_by_key(|file| (file.timeline, file.last));
    files.pop();
    for file in files {
        store.delete(&file.path()).await?;
    }
    Ok(())
}

/// Returns the changes of the site's access that `state` lacks, for an exact restore. That must work whatever is
/// missing, so an error only adds a line to `notes`.
pub(crate) async fn later_access(
    store: &BackupStore,
    state: &Replayed,
    notes: &mut Vec<String>,
) -> Vec<JournalEntry> {
    let mut later = Vec::new();
    let reading = async {
        let view = state.view()?;
        let own = model::cluster::timeline::current(&view)?.id;
        // All files, because a state that has continued on its own has reused their numbers.
        for file in list(store)
            .await?
            .into_iter()
            .filter(|it| it.timeline >= own)
        {
            for entry in read(store, file).await? {
                if entry.change.is_access() && !journal::contains(&view, &entry)? {
                    later.push(entry);
                }
            }
        }
        anyhow::Ok(())
    };
    notes.extend(reading.await.err().map(|it| latest::unknown_access(&it)));
    later
}

/// Returns the entries that the restored `state` lacks, in order, and why some are missing. They come from
/// its own timeline and all later ones.
pub(crate) async fn later_than(
    store: &BackupStore,
    state: &Replayed,
) -> Result<(Vec<JournalEntry>, Option<String>)> {
    let view = &state.view()?;
    let own = model::cluster::timeline::current(view)?.id;
    let length = state.journal_length;
    let mut later = Vec::new();
    let mut unreadable = BTreeMap::new();
    // The last number that was read in each timeline, or that the state has.
    let mut ends = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let mut files = list(store).await?;
    files.retain(|file| file.timeline >= own);
    for file in &files {
        let end = ends.entry(file.timeline).or_insert(length);
        if file.timeline == own && file.last <= *end {
            continue;
        }
        match read(store, *file).await {
            Ok(entries) => {
                for entry in entries {
                    if !journal::contains(view, &entry)? && seen.insert((entry.number, entry.time))
                    {
                        later.push(entry);
                    }
                }
                if file.first <= *end + 1 {
                    *end = file.last.max(*end);
                }
            }
            // Another file may have the same entries.
            Err(error) => drop(unreadable.insert(file.timeline, format!(" ({error:#})"))),
        }
    }
    let beyond = files.iter().find(|file| file.last > ends[&file.timeline]);
    let gap = beyond.map(|JournalFile { timeline, .. }| {
        format!(
            "the journal of timeline {timeline} lacks entry {}{}, so deleted or hidden content may reappear",
            ends[timeline] + 1,
            unreadable.remove(timeline).unwrap_or_default()
        )
    });
    Ok((later, gap))
}
