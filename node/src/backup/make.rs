//! Makes one backup of a running node.
//!
//! RocksDB's checkpoint gives a consistent copy of the state without stopping writes: links to files that never
//! change. Those that an earlier backup has are not copied again.
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
use model::{level, time};
use raft::replica::Replica;
use serde::{Deserialize, Serialize};
use storage::blob::{self, Blobs, ByteRange};
use storage::free_space::Reserve;
use tokio::sync::watch;

use crate::backup::manifest::{self, BEGUN, BackupManifest, BackupName};
use crate::backup::pace::Pace;
use crate::backup::place::BackupPlace;
use crate::backup::store::{self, BackupStore};
use crate::backup::stored_file::{Checksum, FILES, FileStream, StoredFile};
use crate::backup::{archive, retention, videos};
use crate::data::directory::DataDirectory;
use crate::data::disk_space;
use crate::data::log_and_state::LogAndState;

/// Where the links are while a backup is made, below the data directory.
const WORK: &str = "backup";
/// So many blobs are in one list of a backup: about 20 MB.
const BLOBS_LISTED: usize = 100_000;

/// What an operator or the schedule asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupOrder {
    pub(crate) to: BackupPlace,
    /// How many backups stay; `None`: all.
    pub(crate) keep: Option<usize>,
    /// Copies videos and covers, too.
    pub(crate) with_blobs: bool,
    pub(crate) mib_per_s: u64,
}

/// How far the latest backup of this node is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupProgress {
    /// Counts the backups that this node has begun since its start.
    pub(crate) number: u64,
    pub(crate) is_running: bool,
    pub(crate) done_bytes: u64,
    pub(crate) all_bytes: u64,
    /// The part of `done_bytes` that no earlier backup had.
    pub(crate) copied_bytes: u64,
    /// Videos and covers that the bucket does not have, and so the backup neither.
    pub(crate) missing_blobs: u64,
    /// The name of the complete backup.
    pub(crate) name: Option<String>,
    /// Why it is incomplete.
    pub(crate) error: Option<String>,
}

/// What a backup copies.
#[derive(Clone)]
pub(crate) struct BackupSource {
    pub(crate) stores: LogAndState,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) replica: Replica,
    /// The bucket with the videos.
    pub(crate) blobs: Arc<dyn Blobs>,
    /// What must stay free on the disk with the node's data.
    pub(crate) reserve: Arc<Reserve>,
}

impl BackupSource {
    /// Checks that the node keeps its reserve when `store` takes so many `bytes` more. Without that, its own log
    /// could not be written any more, and the node would end.
    ///
    /// # Errors
    /// When the store is on the node's own disk, and that has too little room.
    pub(crate) fn check_room(&self, store: &BackupStore, bytes: u64) -> Result<()> {
        let data = self.directory.path();
        match store {
            BackupStore::Directory(place) if disk_space::is_same_disk(data, place)? => {
                disk_space::check_room(data, bytes, self.reserve.bytes())
            }
            BackupStore::Directory(_) | BackupStore::Bucket { .. } => Ok(()),
        }
    }
}

/// One backup that is being made.
struct Making<'a> {
    source: &'a BackupSource,
    store: BackupStore,
    pace: Pace,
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
        std::fs::create_dir(&path).with_context(|| format!("making {}", path.display()))?;
        Ok(Self(path))
    }
}

impl Drop for WorkDirectory {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(%error, "the links of a backup stay until the next one");
        }
    }
}

/// Removes what a backup left behind that was killed.
///
/// # Errors
/// When the disk refuses.
pub(crate) fn remove_leftovers(data: &Path) -> Result<()> {
    let path = data.join(WORK);
    match std::fs::remove_dir_all(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("removing {}", path.display()))
        }
        _ => Ok(()),
    }
}

/// Makes a backup in `store`, the place that `order` names. Returns its manifest once it can be restored.
///
/// # Errors
/// When the disk, the place or the bucket with the videos fails. The backup is incomplete then.
pub(crate) async fn make(
    source: &BackupSource,
    store: &BackupStore,
    order: &BackupOrder,
    progress: &watch::Sender<BackupProgress>,
) -> Result<BackupManifest> {
    let identity = source.directory.identity()?;
    let identity = identity.context("this node has no identity")?;
    let store = store.folder(&identity.cluster_id);
    let mut manifest =
        BackupManifest::new(&identity.cluster_id, identity.node, identity.incarnation);
    let work = WorkDirectory::create(source.directory.path())?;
    let copy = work.0.join("state");
    let blobs = checkpoint(source, &copy, order.with_blobs, &mut manifest).await?;
    let name = manifest.name().to_string();
    let begun = format!("{BEGUN}/{name}");
    let note = Bytes::from_static(b"this backup is incomplete\n");
    store.write_whole(&begun, note).await?;

    let files = list(&copy, &copy)?;
    let state_bytes: u64 = files.iter().map(|(_, bytes)| bytes).sum();
    let blob_bytes: u64 = blobs.iter().flatten().map(|blob| blob.bytes).sum();
    progress.send_modify(|it| it.all_bytes = state_bytes + blob_bytes);
    let mut making = Making {
        source,
        known: store.folder(FILES).names().await?,
        store,
        pace: Pace::new(order.mib_per_s),
        progress,
    };
    making.keep_log(manifest.index).await?;
    if let Some(blobs) = blobs {
        manifest.blob_lists = Some(making.copy_blobs(&blobs).await?);
    }
    manifest.files = making.copy_state(&copy, files).await?;
    making.finish(&manifest).await?;
    if let Some(keep) = order.keep
        && let Err(error) = retention::tidy(&making.store, keep).await
    {
        let error = format!("{error:#}");
        tracing::error!(
            error,
            "the backup is complete, but old ones were not deleted"
        );
    }
    Ok(manifest)
}

/// Copies the state to `copy`, and notes in `manifest` how far it goes. Returns the videos and covers in it, if
/// they are wanted.
async fn checkpoint(
    source: &BackupSource,
    copy: &Path,
    with_blobs: bool,
    manifest: &mut BackupManifest,
) -> Result<Option<Vec<StoredFile>>> {
    let (state, path) = (source.stores.state.clone(), copy.to_owned());
    let copying = tokio::task::spawn_blocking(move || -> Result<_> {
        let copied = state.checkpoint(&path)?;
        let blobs = with_blobs
            .then(|| videos::named_by(&copied.view))
            .transpose()?;
        Ok((copied, blobs))
    });
    let (copied, blobs) = copying.await??;
    manifest.index = raft::refounding::last_index(&copied.marker)?;
    manifest.written_ms = time::last_stamp(&copied.view)?.0;
    manifest.level = level::of(&copied.view)?;
    // The view ends here, so that compactions may drop old values again.
    Ok(blobs)
}

impl Making<'_> {
    /// Keeps the log since the backup before this one, so that each moment in between can be restored.
    async fn keep_log(&self, index: u64) -> Result<()> {
        let log = &self.source.stores.log;
        let Some(mut next) = archive::next_entry(log, &self.store).await? else {
            return Ok(());
        };
        let last = index.max(self.source.replica.status().applied_index);
        let kept = archive::keep(self.source, &self.store, &mut next, last, &self.pace);
        let is_whole = kept.await?;
        if !is_whole {
            tracing::warn!(
                first = next,
                last = index,
                "this node's log does not have these entries any more: no moment among them can be restored"
            );
        }
        Ok(())
    }

    /// Writes the manifest, if the store still has all files. After a day, another node takes this backup for one
    /// that broke off, and may delete them.
    async fn finish(&self, manifest: &BackupManifest) -> Result<()> {
        let there = self.store.folder(FILES).names().await?;
        let blobs = manifest::blobs(&self.store, manifest).await?;
        let lists = manifest.blob_lists.iter().flatten();
        for file in manifest.files.iter().chain(lists).chain(&blobs) {
            ensure!(
                there.contains(&file.sha256),
                "{} was deleted meanwhile: make the backup again",
                file.name()
            );
        }
        let path = format!("{}/{}", manifest::BACKUPS, manifest.name());
        self.store.write_whole(&path, manifest.encode()?).await?;
        self.forget_begun(manifest.node).await
    }

    /// Removes the notes of this backup, and of earlier ones of this node that broke off.
    async fn forget_begun(&self, node: u64) -> Result<()> {
        for name in self.store.folder(BEGUN).names().await? {
            if BackupName::parse(&name).is_none_or(|name| name.node == node) {
                self.store.delete(&format!("{BEGUN}/{name}")).await?;
            }
        }
        Ok(())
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
            let file = StoredFile::measure(&path, open(&local).await?, &self.pace).await?;
            if !self.has(&file).await? {
                let copied = self.copy(&file, open(&local).await?).await?;
                ensure!(
                    copied == file,
                    "{path} changed while it was copied: is the disk damaged?"
                );
            }
            self.progress.send_modify(|it| it.done_bytes += bytes);
            stored.push(file);
        }
        Ok(stored)
    }

    /// Returns whether an earlier backup has the same file, undamaged.
    async fn has(&self, file: &StoredFile) -> Result<bool> {
        Ok(self.known.contains(&file.sha256) && self.store.holds(file, &self.pace).await?)
    }

    /// Copies `chunks` under the name of `file`. Returns what was copied: if it is something else, it is deleted
    /// again.
    async fn copy(&mut self, file: &StoredFile, chunks: FileStream) -> Result<StoredFile> {
        self.source.check_room(&self.store, file.bytes)?;
        let mut sum = Checksum::default();
        let chunks = self.pace.slow(chunks);
        let chunks = chunks.inspect_ok(|chunk| sum.update(chunk));
        let name = file.name();
        self.store.write(&name, chunks).await?;
        let copied = sum.finish(&file.path);
        if copied != *file {
            self.store.delete(&name).await?;
            return Ok(copied);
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
                stored.extend(self.copy_blob(blob).await?);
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
        let missing = self.progress.borrow().missing_blobs;
        if missing > 0 {
            tracing::warn!(
                missing,
                "the bucket lacks videos or covers, and so does the backup: `yin verify --blobs` names them"
            );
        }
        Ok(lists)
    }

    /// Copies a blob, unless an earlier backup has it. Returns `None` if the bucket does not have it.
    async fn copy_blob(&mut self, blob: &StoredFile) -> Result<Option<StoredFile>> {
        let mut file = blob.clone();
        for _ in 0..2 {
            // A blob never changes. To read all videos again for each backup would take hours.
            if self.known.contains(&file.sha256) {
                return Ok(Some(file));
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
                "a blob is not as its video's record says; it is copied as it is"
            );
            file = copied;
        }
        bail!("the blob {} changes while it is copied", file.path)
    }
}

async fn open(path: &Path) -> Result<FileStream> {
    let file = store::read_file(path).await?;
    file.with_context(|| format!("{} is gone", path.display()))
}

/// Returns all files below `directory` with their sizes. Their paths begin below `root`.
fn list(root: &Path, directory: &Path) -> Result<Vec<(String, u64)>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let (path, metadata) = {
            let entry = entry?;
            (entry.path(), entry.metadata()?)
        };
        if metadata.is_file() {
            let below = path.strip_prefix(root)?.to_str();
            let below = below.context("the state has a file with a strange name")?;
            files.push((below.to_owned(), metadata.len()));
        } else {
            files.extend(list(root, &path)?);
        }
    }
    files.sort();
    Ok(files)
}
