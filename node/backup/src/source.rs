//! The parts of a running node that backups read, and the recording of their results in the log.
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use model::cluster::backup::{self, BackupEvent, ReportBackup};
use model::engine::command::{Operation, Reply};
use model::id::NodeId;
use raft::interface::{Consistency, Reading};
use raft::replica::Replica;
use storage::blob::Blobs;
use storage::free_space::Reserve;
use storage::log::LogStore as _;
use yin_data::backup_location::BackupLocation;
use yin_data::bucket::integrity::Integrity;
use yin_data::bucket::local::VideoPlace;
use yin_data::directory::DataDirectory;
use yin_data::disk_space;
use yin_data::log_and_state::LogAndState;

use crate::manifest::VideoStorage;
use crate::options::{BackupOptions, WithBlobs};
use crate::store::{BackupAccess, BackupStore};
use crate::video_archive::VideoArchive;

/// How long to wait for a quorum. Backups also work without one.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// What a backup copies.
#[derive(Clone)]
pub struct BackupSource {
    pub cluster_id: String,
    pub me: NodeId,
    pub stores: LogAndState,
    pub directory: Arc<DataDirectory>,
    pub replica: Replica,
    /// The bucket with the videos.
    pub blobs: Arc<dyn Blobs>,
    /// What must stay free on the disk with the node's data.
    pub reserve: Arc<Reserve>,
    pub access: BackupAccess,
    pub integrity: Arc<Integrity>,
    /// Locked while videos are archived, and while unused files are deleted from a location.
    pub video_archive: Arc<tokio::sync::Mutex<VideoArchive>>,
}

impl BackupSource {
    /// Returns whether backups in `location` copy the videos.
    pub fn copies_videos(&self, options: &BackupOptions, location: &BackupLocation) -> bool {
        let is_local = || self.video_storage() == VideoStorage::Disk;
        match options.with_blobs {
            Some(WithBlobs::Always) => true,
            Some(WithBlobs::Never) => false,
            Some(WithBlobs::Local) => is_local(),
            // Such copies would double the storage, and be lost together with the originals.
            None => !self.access.shares_server(location) || is_local(),
        }
    }

    /// Prepares a move to a bucket. The value that an upgrade has stored for sites with a bucket would end the copies
    /// of a site that has had them, so it is removed.
    pub async fn keep_copying_videos(&self) -> Result<()> {
        let reset = backup::reset_upgraded(&self.read_local().await?.view)?;
        let Some(mut change) = reset.filter(|_| self.blobs.on_disk().is_some()) else {
            return Ok(());
        };
        "yin bucket move".clone_into(&mut change.author);
        self.write(Operation::ChangeSettings(change)).await
    }

    /// Returns where this node has its videos.
    pub(crate) fn video_storage(&self) -> VideoStorage {
        if self.blobs.on_disk().is_some() {
            return VideoStorage::Disk;
        }
        match VideoPlace::read(&self.directory) {
            Ok(None) => VideoStorage::Bucket,
            Ok(Some(place)) if !place.is_moved() => VideoStorage::Disk,
            Ok(Some(_)) if self.access.videos.is_named() => VideoStorage::Bucket,
            Ok(Some(_)) => VideoStorage::StoredBucket,
            // Backups must continue on a faulty disk.
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(error, "backups assume that videos are still on this disk");
                VideoStorage::Disk
            }
        }
    }

    /// Checks that the node keeps its disk reserve when `store` grows by `bytes`.
    ///
    /// # Errors
    /// When the store is on the node's own disk, and that has too little free space.
    pub(crate) fn check_space(&self, store: &BackupStore, bytes: u64) -> Result<()> {
        let data = self.directory.path();
        match store.directory() {
            Some(path) if disk_space::is_same_disk(data, path)? => {
                disk_space::check_space(data, bytes, self.reserve.bytes())
            }
            _ => Ok(()),
        }
    }

    /// Returns the latest state that this node can get, and whether a quorum confirmed that it is current.
    pub async fn read(&self) -> Result<(Reading, bool)> {
        let timeout = self.replica.optional_wait(QUORUM_TIMEOUT);
        if let Ok(reading) = self.replica.read(Consistency::Linearizable, timeout).await {
            return Ok((reading, true));
        }
        Ok((self.read_local().await?, false))
    }

    /// Returns what this node has applied.
    pub async fn read_local(&self) -> Result<Reading> {
        Ok(self
            .replica
            .read(Consistency::Local, QUORUM_TIMEOUT)
            .await?)
    }

    /// Returns an encoded entry of this node's log; `None` if the log does not have it.
    pub(crate) fn entry(&self, index: u64) -> Result<Option<Bytes>> {
        let entries = self.stores.log.read(index..index.saturating_add(1), 1);
        Ok(entries
            .context("reading the log")?
            .pop()
            .map(|(_, bytes)| bytes))
    }

    /// Records results in the cluster's state.
    pub(crate) async fn report(&self, events: Vec<BackupEvent>) -> Result<()> {
        self.write(Operation::ReportBackup(ReportBackup { events }))
            .await
    }

    /// Commits an operation.
    pub(crate) async fn write(&self, operation: Operation) -> Result<()> {
        match self.replica.propose(operation, WRITE_TIMEOUT).await? {
            Reply::Rejected(rejection) => bail!(rejection),
            _ => Ok(()),
        }
    }
}
