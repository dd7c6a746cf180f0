//! Finds the history in a backup location that a node's own data lacks, and where the two part.
use anyhow::{Context as _, Result};
use bytes::Bytes;
use model::cluster::backup::{self, BackupTask};
use model::cluster::timeline::{self, Cause, Timeline, TimelineId};
use raft::rebootstrap::entry_stamp;
use storage::log::LogStore as _;
use storage::log::segment::SegmentLog;
use storage::state::SharedView;
use yin_data::backup_location::BackupLocation;
use yin_data::directory::{DataDirectory, UNARCHIVED, is_there};

use super::{OUTDATED, UNCOMPARED, Uncompared};
use crate::archive::digest;
use crate::catalog::{Catalog, History};
use crate::log_end;
use crate::ownership::{FOREIGN, verified_index};
use crate::store::{BackupAccess, BackupStore};

/// A node's data.
pub(super) struct OwnHistory<'a> {
    pub(super) cluster_id: &'a str,
    pub(super) view: &'a SharedView,
    pub(super) log: &'a SegmentLog,
    /// The last entry in `view`. The log may have later ones.
    pub(super) applied: u64,
}

/// What a location shows of a node's data.
pub(super) enum Finding {
    /// It has no history of this cluster, or has lost the earlier one.
    Nothing,
    /// The node has all that the location has.
    Current,
    Later(LaterHistory),
}

/// What a location has beyond a node's data.
pub(super) struct LaterHistory {
    pub(super) location: BackupLocation,
    pub(super) root: BackupStore,
    /// The highest timeline number of the location and the node.
    pub(super) number: u32,
    /// The node's timeline that it continues.
    pub(super) shared: TimelineId,
    pub(super) branch: Branch,
}

/// Where the later history leaves the node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Branch {
    /// It continues the node's last entry.
    AtEnd,
    /// After the entry `index`; the node has continued too.
    Earlier {
        index: u64,
        /// The last shared entry with a write. Two starts append the same blank entries after it.
        last_write: u64,
        /// Whether the other history has writes after the node's first own one, so that both may have been running.
        is_concurrent: bool,
    },
    Unknown,
}

/// The result of comparing the node's log with the archived one.
#[derive(Default)]
struct Agreement {
    /// The last entry that is known to be in both.
    shared: Option<u64>,
    has_difference: bool,
}

impl LaterHistory {
    /// Returns whether the node in `view`, which is starting, is an older copy of the site. Otherwise it is one of two
    /// clusters that have run side by side, and only the operator knows which is the original.
    pub(super) fn shows_older_copy(
        &self,
        view: &SharedView,
        directory: &DataDirectory,
    ) -> Result<bool> {
        let ran_beside =
            stopped_outside(directory)? || (self.branch != Branch::AtEnd && was_kept_out(view)?);
        Ok(!ran_beside || self.was_missed(view, directory)?)
    }

    /// Returns whether this history had ended when the node started without seeing it.
    pub(super) fn was_missed(&self, view: &SharedView, directory: &DataDirectory) -> Result<bool> {
        let Some(Uncompared { index: start, .. }) = directory.load(UNCOMPARED)? else {
            return Ok(false);
        };
        Ok(match self.branch {
            Branch::Earlier {
                last_write,
                is_concurrent,
                ..
            } => last_write <= start && !is_concurrent,
            Branch::AtEnd => verified_index(view, &self.location)? <= start,
            // A location that this node never wrote to may be that of a test copy.
            Branch::Unknown => (1..=start).contains(&verified_index(view, &self.location)?),
        })
    }

    /// Records that the node in `directory` must not serve until it is rolled back.
    pub(super) fn note(&self, directory: &DataDirectory) -> Result<()> {
        directory.save(OUTDATED, &self.number)
    }
}

/// Returns whether `timeline` began with the claim of an emptied location, by a node that may be an older copy.
pub(super) fn is_claim_unchecked(timeline: &Timeline) -> bool {
    timeline.cause == Cause::Claim && timeline.supersedes.1 != u64::MAX
}

/// Returns whether the latest round of archiving found another cluster's history in the location.
pub(super) fn was_kept_out(view: &SharedView) -> Result<bool> {
    let failure = backup::status(view)?.failures.remove(&BackupTask::Archive);
    Ok(failure.is_some_and(|it| it.reason.contains(FOREIGN)))
}

/// Returns whether the node's last attempt to archive, when it stopped, found another cluster's history.
fn stopped_outside(directory: &DataDirectory) -> Result<bool> {
    let path = directory.path().join(UNARCHIVED);
    Ok(is_there(&path)? && std::fs::read_to_string(path)?.contains(FOREIGN))
}

impl OwnHistory<'_> {
    /// Compares this history with the one in `location`.
    pub(super) async fn find_in(
        &self,
        location: BackupLocation,
        access: &BackupAccess,
    ) -> Result<Finding> {
        let root = access.open(&location)?;
        let store = root.folder(self.cluster_id);
        let catalog = Catalog::load(&store).await?;
        let mut own = timeline::current(self.view)?;
        let Some(archived) = catalog.end() else {
            return Ok(Finding::Nothing);
        };
        let proven = log_end::proven(&store).await?;
        let proven = proven.filter(|it| *it > archived.max((own.id, self.last_index())));
        let (timeline, end) = proven.unwrap_or(archived);
        let number = timeline.number.max(own.id.number);
        if timeline.number < own.id.number {
            let parent = own.ancestors.first().map(|it| it.id);
            if !is_claim_unchecked(&own)
                || parent != Some(timeline)
                || (timeline.number, end) <= own.supersedes
            {
                return Ok(Finding::Current);
            }
            own = catalog.timeline(&store, timeline).await?;
        }
        let history = catalog.history(self.cluster_id, &own);
        if timeline == own.id && end <= self.last_index() {
            let digests = history.digest_at(&store, end).await?.zip(self.entry(end)?);
            if digests.is_none_or(|(archived, entry)| archived == digest(&entry)) {
                // The node may have written to the mount point of a missing disk.
                return Ok(match catalog.resets.contains(&own.id) {
                    true => Finding::Nothing,
                    false => Finding::Current,
                });
            }
        }
        let branch = self
            .branch(&store, &catalog, &history, [own.id, timeline])
            .await;
        // The names show a later history, so a file that cannot be read must not make the node look current.
        let branch = branch.unwrap_or_else(|error| {
            let error = format!("{error:#}");
            tracing::warn!(
                error,
                "the backup location has a later history, which cannot be read"
            );
            Branch::Unknown
        });
        Ok(Finding::Later(LaterHistory {
            location,
            root,
            number,
            shared: own.id,
            branch,
        }))
    }

    pub(super) fn last_index(&self) -> u64 {
        self.applied.max(self.log.status().last.unwrap_or(0))
    }

    async fn branch(
        &self,
        store: &BackupStore,
        catalog: &Catalog,
        history: &History,
        [own, latest]: [TimelineId; 2],
    ) -> Result<Branch> {
        let last = self.last_index();
        let mut limit = last;
        if latest != own {
            let ancestors = catalog.timeline(store, latest).await?.ancestors;
            let Some(ancestor) = ancestors.iter().find(|it| it.id == own) else {
                return Ok(Branch::Unknown);
            };
            limit = limit.min(ancestor.shared_index);
        }
        let agreement = self.compare(store, history, limit).await?;
        // Retention may have deleted the entries to compare with. A node whose writes were all archived has no others.
        let has_failed = backup::status(self.view)?
            .failures
            .contains_key(&BackupTask::Archive);
        let has_parted = agreement.has_difference || limit < last || has_failed;
        if agreement.shared == Some(last) || !has_parted {
            return Ok(Branch::AtEnd);
        }
        let Some(index) = agreement.shared else {
            return Ok(Branch::Unknown);
        };
        let segments = catalog.segments.iter().filter_map(|it| it.written_ms());
        let last_ms = segments
            .chain(catalog.backups.iter().map(|it| it.written_s * 1_000))
            .max();
        for next in index + 1..=last {
            let Some(entry) = self.entry(next)? else {
                return Ok(Branch::Unknown);
            };
            if let Some(stamp) = entry_stamp(&entry)? {
                let is_concurrent = Some(stamp.0) < last_ms;
                return Ok(Branch::Earlier {
                    index,
                    last_write: self.last_write(index)?,
                    is_concurrent,
                });
            }
        }
        Ok(Branch::AtEnd)
    }

    /// Returns the last entry up to `limit` that has a write, or that the log no longer has.
    fn last_write(&self, limit: u64) -> Result<u64> {
        for index in (1..=limit).rev() {
            match self.entry(index)? {
                Some(entry) if entry_stamp(&entry)?.is_none() => {}
                _ => return Ok(index),
            }
        }
        Ok(0)
    }

    /// Compares the entries up to `limit`, from the end.
    async fn compare(
        &self,
        store: &BackupStore,
        history: &History,
        limit: u64,
    ) -> Result<Agreement> {
        let mut agreement = Agreement::default();
        for segment in history.segments.iter().rev().filter(|it| it.first <= limit) {
            let first = self.entry(segment.first)?.map(|it| digest(&it));
            if first.is_some() && first != Some(segment.first_digest(store).await?) {
                agreement.has_difference = true;
                continue;
            }
            let entries = match segment.read(store).await {
                // The name shows one shared entry, so the journal can still be repeated.
                Err(error) if first.is_some() => {
                    tracing::warn!(
                        error = format!("{error:#}"),
                        "a log segment cannot be compared"
                    );
                    agreement.shared = Some(segment.first);
                    break;
                }
                entries => entries?,
            };
            for (index, archived) in entries {
                match self.entry(index)?.filter(|_| index <= limit) {
                    Some(entry) if entry == archived => agreement.shared = Some(index),
                    Some(_) => {
                        agreement.has_difference = true;
                        break;
                    }
                    None => {}
                }
            }
            break;
        }
        for name in history.backups.iter().filter(|it| it.index <= limit) {
            if backup::is_own(self.view, name.id)? {
                agreement.shared = agreement.shared.max(Some(name.index));
            }
        }
        Ok(agreement)
    }

    fn entry(&self, index: u64) -> Result<Option<Bytes>> {
        let mut entries = self
            .log
            .read(index..index + 1, 1)
            .context("reading the log")?;
        Ok(entries.pop().map(|(_, bytes)| bytes))
    }
}
