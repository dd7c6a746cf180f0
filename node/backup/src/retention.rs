//! Deletes old backups, and the segments and files that no remaining backup needs.
//!
//! Backups are ordered by timeline and log index only, so a wrong clock deletes nothing.
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result};
use model::engine::level;
use model::time::{self, Timestamp};
use model::video::replaced::{self, HoldBlobs};
use raft::interface::Consistency;
use yin_data::backup_location::BackupLocation;

use crate::catalog::{BACKUPS, BEGUN, BackupName, Catalog};
use crate::manifest::BackupManifest;
use crate::ownership::OwnedLocation;
use crate::source::BackupSource;
use crate::store::BackupStore;
use crate::stored_file::FILES;
use crate::{journal, video_archive};

const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Begins the warning after a failure of [`prune`].
pub(crate) const FAILED: &str = "old backups cannot be deleted";

/// Which backups are retained. The latest one always is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// This many scheduled backups, and all others since the oldest of them: `backup.keep`.
    Scheduled(usize),
    /// This many backups of any kind: `yin backup --keep`.
    Latest(usize),
    /// All but this many of the oldest: the erasure deadline.
    Without(usize),
}

/// Deletes what `retention` does not cover.
///
/// # Errors
/// When a retained manifest is corrupt, or the store fails. Then nothing more is deleted.
pub(crate) async fn prune(owned: &OwnedLocation, retention: Retention) -> Result<()> {
    let OwnedLocation { store, catalog, .. } = owned;
    let (old, kept) = catalog.backups.split_at(first_retained(owned, retention));
    for name in old {
        store.delete(&format!("{BACKUPS}/{name}")).await?;
        tracing::info!(%name, "deleted an old backup");
    }
    let (Some(oldest), Some(first)) = (catalog.backups.first(), kept.first()) else {
        return Ok(());
    };
    // A backup that is older than all complete ones, or of an earlier timeline, was interrupted.
    for name in &catalog.begun {
        if name.order() < oldest.order() || name.timeline < owned.timeline.id {
            store.delete(&format!("{BEGUN}/{name}")).await?;
        }
    }
    let same_timeline = kept.iter().filter(|name| name.timeline == first.timeline);
    let start = (
        first.timeline,
        same_timeline.map(|name| name.index).min().unwrap_or(0),
    );
    for segment in &catalog.segments {
        if (segment.timeline, segment.last) <= start {
            store.delete(&segment.path()).await?;
        }
    }
    journal::prune(store, start).await?;
    // Before the lists of videos are read, because a list is written before its files.
    let mut present = store.folder(FILES).names().await?;
    present.retain(|name| name.len() == 64 && name.bytes().all(|digit| digit.is_ascii_hexdigit()));
    let mut needed = BTreeSet::from_iter(video_archive::prune(store, start).await?);
    for name in kept {
        let files = BackupManifest::read(store, name)
            .await?
            .all_files(store)
            .await?;
        needed.extend(files.into_iter().map(|file| file.sha256));
    }
    if is_idle(store, kept).await? {
        store.folder(FILES).delete_unfinished().await?;
    }
    for name in present.difference(&needed) {
        if !is_idle(store, kept).await? {
            break;
        }
        store.delete(&format!("{FILES}/{name}")).await?;
    }
    Ok(())
}

/// Keeps the blobs in the bucket that the backups in `location` may reference: see [`model::video::replaced`]. With
/// `is_starting`, this includes a backup that is about to begin and needs them.
pub(crate) async fn hold_blobs(
    source: &BackupSource,
    location: &BackupLocation,
    catalog: &Catalog,
    is_starting: bool,
) -> Result<()> {
    let view = source
        .replica
        .read(Consistency::Local, READ_TIMEOUT)
        .await?
        .view;
    // A local disk is too small to keep files of which the backups have their own copies.
    let is_local = source.blobs.on_disk().is_some();
    let names = if is_local {
        let store = source.access.open(location)?.folder(&source.cluster_id);
        source
            .video_archive
            .lock()
            .await
            .without_videos(&store, &catalog.backups)
            .await
    } else {
        catalog.backups.iter().chain(&catalog.begun).collect()
    };
    let times = names
        .into_iter()
        .map(|name| Timestamp(name.written_s * 1_000));
    let now = Timestamp(time::last_stamp(&view)?.0 / 1_000 * 1_000);
    let oldest = times.chain(is_starting.then_some(now)).min();
    // Another node may have other backups under the same path.
    let node = matches!(location, BackupLocation::Directory(_)).then_some(source.me);
    let location = location.to_string();
    let holds = replaced::holds(&view)?.0;
    let is_change = match oldest {
        Some(oldest) => {
            // The command merges the holds of a shared directory, which the previous release kept apart.
            let is_same =
                |((held, _), time): (&(String, _), _)| (held, time) == (&location, &oldest);
            let is_shared = holds.iter().filter(|it| is_same(*it)).count() > 1;
            holds.get(&(location.clone(), node)) != Some(&oldest)
                || (is_shared && level::of(&view)? >= level::V0_14)
        }
        None => {
            is_local
                && !catalog.backups.is_empty()
                && holds.keys().any(|(held, _)| *held == location)
        }
    };
    if !is_change {
        return Ok(());
    }
    drop(view);
    let hold = HoldBlobs {
        location,
        node,
        oldest,
    };
    source
        .write(hold.into())
        .await
        .context("keeping replaced files for the backups")
}

/// Returns the place in the catalog of the oldest backup that is retained.
fn first_retained(owned: &OwnedLocation, retention: Retention) -> usize {
    let (count, only_scheduled) = match retention {
        Retention::Scheduled(count) => (count, true),
        Retention::Latest(count) => (count, false),
        Retention::Without(count) => {
            return count.min(owned.catalog.backups.len().saturating_sub(1));
        }
    };
    // Backups of an abandoned history do not count.
    let history = owned.history().backups;
    let counts =
        |name: &BackupName| (name.is_scheduled || !only_scheduled) && history.contains(name);
    let newest_first = owned.catalog.backups.iter().enumerate().rev();
    let first = newest_first
        .filter(|(_, name)| counts(name))
        .nth(count.saturating_sub(1));
    first.map_or(0, |(place, _)| place)
}

/// Returns whether no backup has begun besides `kept`. Another node's backup may rely on any file.
async fn is_idle(store: &BackupStore, kept: &[BackupName]) -> Result<bool> {
    // In this order, because a manifest is written before its note is deleted.
    for folder in [BEGUN, BACKUPS] {
        let names: Vec<_> = store.parse_names(folder, BackupName::parse).await?;
        if names.iter().any(|name| !kept.contains(name)) {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use model::cluster::timeline::Timeline;

    use super::*;
    use crate::manifest;
    use crate::stored_file::Checksum;

    /// Writes a backup whose files contain these texts. The clock runs backward as the index rises.
    async fn write_backup(
        store: &BackupStore,
        index: u64,
        is_scheduled: bool,
        texts: [&'static str; 2],
    ) -> BackupName {
        let mut files = Vec::new();
        for text in texts {
            let mut sum = Checksum::default();
            sum.update(text.as_bytes());
            let file = sum.finish(text);
            store.write_whole(&file.name(), text.into()).await.unwrap();
            files.push(file);
        }
        let manifest = serde_json::json!({
            "format": 1, "cluster_id": "c", "node": 1, "incarnation": "", "made_ms": 0, "index": index,
            "written_ms": 0, "level": 10, "files": files,
        });
        let timeline = Timeline::default().id;
        let written_s = 1_000 - index;
        let name = BackupName {
            timeline,
            index,
            written_s,
            node: 1,
            id: index,
            is_scheduled,
        };
        manifest::write_json(store, &format!("{BACKUPS}/{name}"), &manifest)
            .await
            .unwrap();
        name
    }

    /// Prunes. Returns the indexes of the backups, and the numbers of files and segments that are left.
    async fn pruned(store: &BackupStore, retention: Retention) -> (Vec<u64>, usize, usize) {
        let owned = OwnedLocation {
            cluster_id: "c".to_owned(),
            store: store.clone(),
            catalog: Catalog::load(store).await.unwrap(),
            listed: tokio::time::Instant::now(),
            timeline: Timeline::default(),
            applied: 0,
        };
        prune(&owned, retention).await.unwrap();
        let left = Catalog::load(store).await.unwrap();
        let files = store.folder(FILES).names().await.unwrap().len();
        (
            left.backups.iter().map(|name| name.index).collect(),
            files,
            left.segments.len(),
        )
    }

    #[tokio::test]
    async fn old_backups_are_deleted_with_what_only_they_need() {
        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::in_directory(dir.path());
        write_backup(&store, 10, true, ["a", "b"]).await;
        write_backup(&store, 20, true, ["b", "c"]).await;
        write_backup(&store, 25, false, ["b", "c"]).await;
        let last = write_backup(&store, 30, true, ["c", "d"]).await;
        for range in ["10-20", "20-30", "30-35"] {
            let name = format!("log/{range}-a-1-{0:012}-{0:012}-9", 0);
            store.write_whole(&name, Bytes::new()).await.unwrap();
        }
        let unfinished = dir.path().join(FILES).join("e.new");
        std::fs::write(&unfinished, "half").unwrap();
        let running = format!("{BEGUN}/{}", BackupName { node: 2, ..last });
        store.write_whole(&running, Bytes::new()).await.unwrap();

        let two = Retention::Scheduled(2);
        assert_eq!(
            pruned(&store, two).await,
            (vec![20, 25, 30], 4, 2),
            "another node may need any file"
        );
        assert!(unfinished.exists());
        store.delete(&running).await.unwrap();
        assert_eq!(pruned(&store, two).await, (vec![20, 25, 30], 3, 2));
        assert!(!unfinished.exists());
        let without = |count| pruned(&store, Retention::Without(count));
        assert_eq!(without(1).await, (vec![25, 30], 3, 2));
        assert_eq!(without(2).await, (vec![30], 2, 1), "the latest stays");
        assert_eq!(pruned(&store, Retention::Latest(0)).await, (vec![30], 2, 1));
    }

    #[tokio::test]
    async fn backups_without_a_timeline_are_kept_and_deleted_like_others() {
        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::in_directory(dir.path());
        let named = write_backup(&store, 10, true, ["a", "b"]).await;
        let backups = dir.path().join(BACKUPS);
        let unnamed = backups.join("20251222T071500Z-10-1");
        std::fs::rename(backups.join(named.to_string()), unnamed).unwrap();
        write_backup(&store, 20, true, ["b", "c"]).await;
        for name in ["log/10-15-a", "begun/20251222T081500Z-0-0"] {
            store.write_whole(name, Bytes::new()).await.unwrap();
        }
        let both = pruned(&store, Retention::Scheduled(2)).await;
        assert_eq!(both, (vec![10, 20], 3, 1));
        let expired = pruned(&store, Retention::Without(1)).await;
        assert_eq!(expired, (vec![20], 2, 0));
    }
}
