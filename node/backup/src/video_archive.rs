//! Copies new videos with each round of archiving, so that they are as safe as the log that names them.
//!
//! The copies are ordinary files of the location, which the next backup reuses. A list in `videos/`, named
//! `TIMELINE-INDEX-CHECKSUM`, keeps them for as long as a restore can end before that log index.
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result};
use api_video::delivery::faults::FileFaults as _;
use model::cluster::bucket;
use model::cluster::timeline::TimelineId;
use tokio::time::Instant;

use crate::catalog::BackupName;
use crate::manifest::BackupManifest;
use crate::ownership::OwnedLocation;
use crate::source::BackupSource;
use crate::store::BackupStore;
use crate::stored_file::{Checksum, StoredFile};
use crate::throttle::Throttle;
use crate::{manifest, videos};

const LISTS: &str = "videos";
/// The number of keys per read from the state.
const PAGE: usize = 1_000;
/// A round begins no copy after this time, so that the log is not held up.
const ROUND_MAX: Duration = Duration::from_secs(60);

/// What this node remembers about the location, so that a round without new videos sends no request for them.
#[derive(Default)]
pub struct VideoArchive {
    /// The backup from which `copied` was initialised.
    base: Option<BackupName>,
    /// Hashes of the keys that the location has.
    copied: BTreeSet<u64>,
    hasher: RandomState,
    /// Whether a backup has copies of the videos, by its name.
    has_videos: BTreeMap<String, bool>,
}

impl VideoArchive {
    /// Starts from the videos in the latest backup, if that has changed. With `is_checking`, the next round also
    /// compares the sizes of all later copies again.
    pub(crate) async fn rebase(
        &mut self,
        store: &BackupStore,
        name: &BackupName,
        manifest: &BackupManifest,
        is_checking: bool,
    ) -> Result<()> {
        if is_checking || self.base.as_ref() != Some(name) {
            let files = manifest.blobs(store).await?;
            self.copied = files
                .iter()
                .map(|file| self.hasher.hash_one(&file.path))
                .collect();
            self.base = Some(name.clone());
        }
        Ok(())
    }

    /// Copies the videos, covers and avatars that the location lacks, or of which it has a corrupt copy.
    ///
    /// # Errors
    /// When the location or the bucket fails, or files are left for the next round.
    pub(crate) async fn extend(
        &mut self,
        source: &BackupSource,
        owned: &OwnedLocation,
        throttle: &Throttle,
    ) -> Result<()> {
        let store = &owned.store;
        let deadline = Instant::now() + ROUND_MAX;
        let reading = source.read_local().await?;
        let record = source.integrity.record.lock().clone();
        let mut files = Vec::new();
        let mut after = None;
        loop {
            tokio::task::yield_now().await;
            let mut page = bucket::used(&reading.view, after.as_deref(), PAGE)?;
            for (key, owner) in &page {
                let is_copied = self.contains(key) && !record.corrupt_copies.contains(key);
                if !is_copied && !record.lost.contains(key) {
                    files.push(StoredFile::of_blob(&bucket::blob(
                        &reading.view,
                        key,
                        *owner,
                    )?));
                }
            }
            let Some((last, _)) = page.pop() else { break };
            after = Some(last);
        }
        let name = format!(
            "{LISTS}/{}-{}-{:.16}",
            owned.timeline.id,
            reading.position.index,
            Checksum::of(&serde_json::to_vec(&files)?)
        );
        drop(reading);
        if !files.is_empty() {
            manifest::write_json(store, &name, &files).await?;
        }
        for (done, file) in files.iter().enumerate() {
            anyhow::ensure!(
                Instant::now() < deadline,
                "{} files are still to be copied",
                files.len() - done
            );
            let is_there =
                !record.corrupt_copies.contains(&file.path) && store.check_size(file).await.is_ok();
            if is_there || copy(source, store, file, throttle).await? {
                self.copied.insert(self.hasher.hash_one(&file.path));
            }
        }
        Ok(())
    }

    /// Returns whether this node, as the archiver, takes the blob `key` to be in the location.
    pub(crate) fn contains(&self, key: &str) -> bool {
        self.copied.contains(&self.hasher.hash_one(key))
    }

    /// Returns the backups that have no copies of their videos.
    pub(crate) async fn without_videos<'a>(
        &mut self,
        store: &BackupStore,
        backups: &'a [BackupName],
    ) -> Vec<&'a BackupName> {
        let known = std::mem::take(&mut self.has_videos);
        let mut found = Vec::new();
        for name in backups {
            let has_videos = match known.get(&name.to_string()) {
                Some(has_videos) => Some(*has_videos),
                // An unreadable backup may need any file, and is read again next time.
                None => BackupManifest::read(store, name)
                    .await
                    .ok()
                    .map(|it| it.blob_lists.is_some()),
            };
            self.has_videos
                .extend(has_videos.map(|it| (name.to_string(), it)));
            found.extend((has_videos != Some(true)).then_some(name));
        }
        found
    }
}

/// Copies a blob to the location, and reads it back. Returns false, and changes nothing, if the original is missing
/// or corrupt.
pub(crate) async fn copy(
    source: &BackupSource,
    store: &BackupStore,
    file: &StoredFile,
    throttle: &Throttle,
) -> Result<bool> {
    source.check_space(store, file.bytes)?;
    let written = async {
        let chunks = file.verified(videos::read(file, &*source.blobs).await?);
        store.write(&file.name(), throttle.slow(chunks)).await
    };
    if let Err(error) = written.await {
        if videos::is_intact(file, &*source.blobs, Some(throttle)).await? {
            return Err(error);
        }
        source.integrity.suspect(&file.path);
        return Ok(false);
    }
    let checked = store.check(file, throttle).await;
    let mut record = source.integrity.record.lock();
    match checked {
        Ok(()) => record.corrupt_copies.remove(&file.path),
        Err(_) => yin_data::bucket::integrity::insert(&mut record.corrupt_copies, &file.path),
    };
    checked.map(|()| true).context("reading a copy back")
}

/// Returns the checksums of the files that the rounds at these log indexes set out to copy. A round has ended if the
/// archived log continues after its index.
pub(crate) async fn listed(
    store: &BackupStore,
    timeline: TimelineId,
    indexes: Range<u64>,
) -> Result<BTreeSet<String>> {
    let mut checksums = BTreeSet::new();
    for ((its, index), path) in lists(store).await? {
        if its == timeline && indexes.contains(&index) {
            let files: Vec<StoredFile> = manifest::read_json(store, &path).await?;
            checksums.extend(files.into_iter().map(|file| file.sha256));
        }
    }
    Ok(checksums)
}

/// Deletes the lists up to `start`, the position of the oldest backup. Returns the checksums in the other lists.
pub(crate) async fn prune(store: &BackupStore, start: (TimelineId, u64)) -> Result<Vec<String>> {
    let mut needed = Vec::new();
    for (position, path) in lists(store).await? {
        if position <= start {
            store.delete(&path).await?;
        } else {
            let files: Vec<StoredFile> = manifest::read_json(store, &path).await?;
            needed.extend(files.into_iter().map(|file| file.sha256));
        }
    }
    Ok(needed)
}

/// Returns the position and the path of each list.
async fn lists(store: &BackupStore) -> Result<Vec<((TimelineId, u64), String)>> {
    let parse = |name: &str| {
        let mut parts = name.split('-');
        let position = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some((position, format!("{LISTS}/{name}")))
    };
    store.parse_names(LISTS, parse).await
}
