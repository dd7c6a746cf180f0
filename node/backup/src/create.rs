//! Makes one backup of a running node.
//!
//! RocksDB's checkpoint gives a consistent copy of the state without stopping writes: links to files that never
//! change. Those that an earlier backup has are not copied again. Every file is read back before the manifest is
//! written.
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use api_video::delivery::faults::FileFaults as _;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
use model::cluster::backup::{BackupEvent, CompletedBackup};
use model::engine::level;
use model::privacy::erasure::{Place, Schedule};
use model::time::{self, Timestamp};
use storage::blob::local::LocalBlobs;
use storage::blob::{self, ByteRange};
use tokio::sync::watch;
use yin_data::backup_location::BackupLocation;
use yin_data::random;

use crate::catalog::{BACKUPS, BEGUN, BackupName, Catalog};
use crate::manifest::BackupManifest;
use crate::ownership::OwnedLocation;
use crate::progress::BackupProgress;
use crate::retention::Retention;
use crate::source::BackupSource;
use crate::store::BackupStore;
use crate::stored_file::{Checksum, FILES, FileStream, StoredFile};
use crate::throttle::Throttle;
use crate::{
    archive, journal, manifest, ownership, retention, rollback, store, unrecorded, video_archive,
    videos,
};

/// Where the links are while a backup is made, below the data directory.
const WORK: &str = "checkpoint.tmp";
/// The number of blobs in one list of a backup: about 20 MB.
const BLOBS_LISTED: usize = 100_000;

/// What an operator or the schedule requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupParams {
    pub to: BackupLocation,
    pub is_scheduled: bool,
    /// Takes the location over first: see [`ownership::claim`].
    pub is_claim: bool,
    /// `None`: nothing is deleted.
    pub retention: Option<Retention>,
    /// Copies videos and covers, too.
    pub with_blobs: bool,
    pub mib_per_s: u64,
}

/// One backup that is being made.
struct BackupWriter<'a> {
    source: &'a BackupSource,
    store: BackupStore,
    throttle: Throttle,
    progress: &'a watch::Sender<BackupProgress>,
    /// The names of the files that the store has.
    known: BTreeSet<String>,
}

/// A directory that is removed in the end, because its links keep deleted files on the disk.
struct WorkDirectory(PathBuf);

impl WorkDirectory {
    fn create(data: &Path) -> Result<Self> {
        remove_leftovers(data)?;
        let path = data.join(WORK);
        std::fs::create_dir(&path).with_context(|| format!("creating {}", path.display()))?;
        Ok(Self(path))
    }
}

impl Drop for WorkDirectory {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(%error, "could not delete the checkpoint of a backup; the next backup will");
        }
    }
}

/// Removes what a backup left behind that was killed.
pub(crate) fn remove_leftovers(data: &Path) -> Result<()> {
    let path = data.join(WORK);
    match std::fs::remove_dir_all(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("removing {}", path.display()))
        }
        _ => Ok(()),
    }
}

/// Creates a backup, records it in the cluster's state, and applies the retention. Returns its name. What fails
/// after it is complete is added to the warnings in `progress`.
///
/// # Errors
/// When another cluster owns the location, or the disk, the location or the bucket with the videos fails. The
/// backup is incomplete then.
pub async fn make(
    source: &BackupSource,
    order: &BackupParams,
    progress: &watch::Sender<BackupProgress>,
) -> Result<BackupName> {
    if order.is_claim {
        ownership::claim(source, &order.to, rollback::unchecked_end(source)?).await?;
    }
    let owned = ownership::acquire(source, &order.to).await?;
    let id = announce(source, &owned, order, progress).await?;
    // On a local disk, a backup with videos places no hold.
    let _running = source.blobs.on_disk().map(LocalBlobs::begin_backup);
    let work = WorkDirectory::create(source.directory.path())?;
    let copy = work.0.join("state");
    let (mut manifest, blobs) = checkpoint(source, &owned, &copy, order.with_blobs).await?;
    let name = BackupName {
        timeline: owned.timeline.id,
        index: manifest.index,
        written_s: manifest.written_ms / 1_000,
        node: manifest.node,
        id,
        is_scheduled: order.is_scheduled,
    };
    let note = Bytes::from_static(b"this backup is incomplete\n");
    owned
        .store
        .write_whole(&format!("{BEGUN}/{name}"), note)
        .await?;

    let files = list(&copy, &copy)?;
    let state_bytes: u64 = files.iter().map(|(_, bytes)| bytes).sum();
    let blob_bytes: u64 = blobs.iter().flatten().map(|blob| blob.bytes).sum();
    progress.send_modify(|it| it.all_bytes = state_bytes + blob_bytes);
    let mut writer = BackupWriter {
        source,
        known: owned.store.folder(FILES).names().await?,
        store: owned.store,
        throttle: Throttle::new(order.mib_per_s),
        progress,
    };
    if let Some(blobs) = blobs {
        manifest.blob_lists = Some(writer.copy_blobs(&blobs).await?);
    }
    manifest.files = writer.copy_state(&copy, files).await?;
    writer.finish(order, &name, &manifest).await?;
    Ok(name)
}

/// Checks that the store has every file of a backup, without reading them.
pub(crate) async fn check_is_complete(
    store: &BackupStore,
    manifest: &BackupManifest,
) -> Result<()> {
    let there = store.folder(FILES).names().await?;
    for file in manifest.all_files(store).await? {
        ensure!(
            there.contains(&file.sha256),
            "{} was deleted from the backup location",
            file.name()
        );
    }
    Ok(())
}

/// Commits a random id for the backup, and its hold on replaced blobs. An operator may also make a backup without a quorum. The schedule must
/// not: it could not record the result, and its repeated backups would displace the older ones.
async fn announce(
    source: &BackupSource,
    owned: &OwnedLocation,
    order: &BackupParams,
    progress: &watch::Sender<BackupProgress>,
) -> Result<u64> {
    let id = u64::from_ne_bytes(random::bytes());
    let announced = async {
        source.report(vec![BackupEvent::Started { id }]).await?;
        let needs_originals = !order.with_blobs || source.blobs.on_disk().is_none();
        retention::hold_blobs(source, &order.to, &owned.catalog, needs_originals).await
    };
    match announced.await {
        Err(error) if order.is_scheduled => return Err(error),
        Err(error) => {
            tracing::warn!(%error, "creating a backup without a quorum");
            unrecorded::note_backup(source, id);
            let warning = "the cluster has no quorum, so it may delete videos and images that this backup \
                           references once they are replaced: back up to this location again later";
            progress.send_modify(|it| it.warnings.push(warning.to_owned()));
        }
        Ok(()) => {}
    }
    Ok(id)
}

/// Copies the state to `copy`. Returns a manifest without files, and the videos and covers if they are wanted.
async fn checkpoint(
    source: &BackupSource,
    owned: &OwnedLocation,
    copy: &Path,
    with_blobs: bool,
) -> Result<(BackupManifest, Option<Vec<StoredFile>>)> {
    let identity = source.directory.identity()?;
    let identity = identity.context("this node has no identity")?;
    let state = source.stores.state.clone();
    let path = copy.to_owned();
    let copying = tokio::task::spawn_blocking(move || -> Result<_> {
        let copied = state.checkpoint(&path)?;
        let blobs = with_blobs
            .then(|| videos::named_by(&copied.view))
            .transpose()?;
        Ok((copied, blobs))
    });
    let (copied, blobs) = copying.await??;
    let index = raft::rebootstrap::last_index(&copied.marker)?;
    let manifest = BackupManifest {
        format: manifest::FORMAT,
        cluster_id: identity.cluster_id,
        node: identity.node,
        incarnation: identity.incarnation,
        made_ms: manifest::now_ms(),
        index,
        written_ms: time::last_stamp(&copied.view)?.0,
        level: level::of(&copied.view)?,
        files: Vec::new(),
        blob_lists: None,
        timeline: Some(owned.timeline.clone()),
        entry_digest: source.entry(index)?.map(|entry| archive::digest(&entry)),
        clean_before: Schedule::of(&copied.view)?
            .and_then(|schedule| schedule.reported(Place::Node(source.me))),
        video_storage: Some(source.video_storage()),
    };
    // The view ends here, so that compactions may drop old values again.
    Ok((manifest, blobs))
}

impl BackupWriter<'_> {
    /// Writes the manifest, if this cluster still owns the location and all files are still there.
    async fn finish(
        &self,
        order: &BackupParams,
        name: &BackupName,
        manifest: &BackupManifest,
    ) -> Result<()> {
        let source = self.source;
        let store = &self.store;
        let mut owned = ownership::acquire(source, &order.to).await?;
        ensure!(
            owned.timeline.id == name.timeline,
            "a new timeline started during the backup: repeat the backup"
        );
        check_is_complete(store, manifest).await?;
        manifest::write_json(store, &format!("{BACKUPS}/{name}"), manifest).await?;
        owned.catalog.backups.push(name.clone());
        owned.catalog.backups.sort_by_key(BackupName::order);
        // Also the notes of this node's interrupted backups.
        for begun in owned
            .catalog
            .begun
            .extract_if(.., |it| it.node == name.node)
            .collect::<Vec<_>>()
        {
            store.discard(&format!("{BEGUN}/{begun}")).await;
        }
        source.access.note_rules(&order.to, store);

        let journaled = journal::extend(source, &owned, true).await;
        self.warn(
            "a restore of an earlier backup may bring back deleted content",
            journaled.err(),
        );
        let archived = archive::extend(source, &mut owned, name.index, &self.throttle).await;
        self.warn(
            "point-in-time recovery is not possible between the previous backup and this one",
            archived.err(),
        );
        let backup = CompletedBackup {
            location: order.to.to_string(),
            name: name.to_string(),
            index: name.index,
            written: Timestamp(manifest.written_ms),
            has_blobs: order.with_blobs,
        };
        let is_scheduled = order.is_scheduled;
        let reported = source
            .report(vec![BackupEvent::Completed {
                backup,
                is_scheduled,
            }])
            .await;
        self.warn("`yin status` does not show this backup", reported.err());
        if let Some(retention) = order.retention {
            let archive = source.video_archive.lock().await;
            let pruned = retention::prune(&owned, retention).await;
            drop(archive);
            self.warn(retention::FAILED, pruned.err());
            let released = async {
                let left = Catalog::load(store).await?;
                retention::hold_blobs(source, &order.to, &left, false).await
            };
            self.warn("replaced files are kept for now", released.await.err());
        }
        Ok(())
    }

    fn warn(&self, consequence: &str, error: Option<anyhow::Error>) {
        if let Some(error) = error {
            let warning = format!("{consequence}: {error:#}");
            tracing::warn!(warning, "the backup is complete, with a warning");
            self.progress.send_modify(|it| it.warnings.push(warning));
        }
    }

    /// Copies the `files` below `copy`, except those that an earlier backup has.
    async fn copy_state(
        &mut self,
        copy: &Path,
        files: Vec<(String, u64)>,
    ) -> Result<Vec<StoredFile>> {
        let mut stored = Vec::new();
        for (path, bytes) in files {
            let local = copy.join(&path);
            let file = StoredFile::measure(&path, open(&local).await?, &self.throttle).await?;
            if !self.has(&file).await {
                let copied = self.copy(&file, open(&local).await?).await?;
                ensure!(
                    copied == file,
                    "{path} changed while it was copied: check the disk for errors"
                );
            }
            self.progress.send_modify(|it| it.done_bytes += bytes);
            stored.push(file);
        }
        Ok(stored)
    }

    /// Returns whether an earlier backup has the same file intact. A corrupt one would spoil all later backups,
    /// so it is copied again.
    async fn has(&self, file: &StoredFile) -> bool {
        self.known.contains(&file.sha256) && self.store.check(file, &self.throttle).await.is_ok()
    }

    /// Copies `chunks` under the name of `file`, and reads them back. Returns what was copied: if it is
    /// something else, it is deleted again.
    async fn copy(&mut self, file: &StoredFile, chunks: FileStream) -> Result<StoredFile> {
        self.source.check_space(&self.store, file.bytes)?;
        let mut sum = Checksum::default();
        let chunks = self.throttle.slow(chunks);
        let chunks = chunks.inspect_ok(|chunk| sum.update(chunk));
        let name = file.name();
        self.store.write(&name, chunks.boxed()).await?;
        let copied = sum.finish(&file.path);
        if copied != *file {
            self.store.discard(&name).await;
            return Ok(copied);
        }
        if let Err(error) = self.store.check(file, &self.throttle).await {
            self.store.discard(&name).await;
            return Err(error.context("reading a file back"));
        }
        self.known.insert(file.sha256.clone());
        self.progress
            .send_modify(|it| it.copied_bytes += file.bytes);
        Ok(copied)
    }

    /// Copies the blobs that no earlier backup has. Returns files that list all of them.
    async fn copy_blobs(&mut self, blobs: &[StoredFile]) -> Result<Vec<StoredFile>> {
        let mut lists = Vec::new();
        for blobs in blobs.chunks(BLOBS_LISTED) {
            let mut stored = Vec::new();
            for blob in blobs {
                let copied = self.copy_blob(blob).await?;
                let originals = &*self.source.blobs;
                let is_lost = self
                    .source
                    .integrity
                    .record
                    .lock()
                    .lost
                    .contains(&blob.path);
                if is_lost
                    || copied.as_ref() != Some(blob)
                    || (originals.on_disk().is_some()
                        && !videos::is_intact(blob, originals, None).await?)
                {
                    self.source.integrity.suspect(&blob.path);
                    self.progress
                        .send_modify(|it| it.corrupt_blobs += u64::from(copied.is_some()));
                }
                stored.extend(copied);
                self.progress.send_modify(|it| it.done_bytes += blob.bytes);
            }
            let missing = (blobs.len() - stored.len()) as u64;
            self.progress.send_modify(|it| it.missing_blobs += missing);
            let list = Bytes::from(serde_json::to_vec(&stored)?);
            let mut sum = Checksum::default();
            sum.update(&list);
            let file = sum.finish("blobs.json");
            self.store.write_whole(&file.name(), list).await?;
            lists.push(file);
        }
        if let Some(warning) = self.progress.borrow().blob_warning() {
            tracing::warn!("{warning}");
        }
        Ok(lists)
    }

    /// Copies a blob, unless an earlier backup has it. Returns `None` if the bucket does not have it.
    async fn copy_blob(&mut self, blob: &StoredFile) -> Result<Option<StoredFile>> {
        let mut file = blob.clone();
        for _ in 0..2 {
            // A blob never changes. To read all videos again for each backup would take hours.
            if self.known.contains(&file.sha256) {
                let is_corrupt = self
                    .source
                    .integrity
                    .record
                    .lock()
                    .corrupt_copies
                    .contains(&file.path);
                let is_there = (!is_corrupt && self.store.check_size(&file).await.is_ok())
                    || video_archive::copy(self.source, &self.store, &file, &self.throttle).await?;
                return Ok(is_there.then_some(file));
            }
            let read = self.source.blobs.read(&file.path, ByteRange::Whole).await;
            let chunks = match read {
                Ok(found) => found.stream.err_into::<anyhow::Error>().boxed(),
                Err(blob::Error::NotFound { .. }) => return Ok(None),
                Err(error) => return Err(error).context("reading a video"),
            };
            let copied = self.copy(&file, chunks).await?;
            if copied == file {
                return Ok(Some(file));
            }
            let key = &file.path;
            tracing::warn!(
                key,
                "a blob does not match its video's record; it is copied unchanged"
            );
            file = copied;
        }
        bail!("the blob {} changed while it was copied", file.path)
    }
}

async fn open(path: &Path) -> Result<FileStream> {
    let file = store::read_file(path).await?;
    file.with_context(|| format!("{} is gone", path.display()))
}

/// Returns all files below `directory` with their sizes. Their paths begin below `root`.
pub(crate) fn list(root: &Path, directory: &Path) -> Result<Vec<(String, u64)>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let (path, metadata) = {
            let entry = entry?;
            (entry.path(), entry.metadata()?)
        };
        if metadata.is_file() {
            let below = path.strip_prefix(root)?.to_str();
            let below = below.context("the state contains a file with an invalid name")?;
            files.push((below.to_owned(), metadata.len()));
        } else if !path.ends_with("lost+found") {
            files.extend(list(root, &path)?);
        }
    }
    files.sort();
    Ok(files)
}
