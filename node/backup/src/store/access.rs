//! Opens backup locations with this node's servers, credentials and key.
use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use parking_lot::Mutex;
use storage::blob::rules::BucketRule;
use yin_data::backup_location::BackupLocation;
use yin_data::bucket::{self, BucketSlot};
use yin_data::config::S3Config;

use super::{Backend, BackupStore};
use crate::catalog_cache::CatalogCache;
use crate::config::BackupConfig;
use crate::encryption::BackupKey;

/// The servers, credentials and key with which one node opens locations. None of it is replicated.
#[derive(Clone, Debug, Default)]
pub struct BackupAccess {
    /// The bucket with the videos. Its server also holds backups, unless `backup` names another.
    pub videos: S3Config,
    /// The bucket that replaces `videos` if that is not named.
    pub moved_to: BucketSlot,
    pub backup: BackupConfig,
    pub(crate) last_catalog: CatalogCache,
    /// The location of this node's latest backup and the evidence, if that bucket has retained a deleted file.
    retaining: Arc<Mutex<Option<(BackupLocation, String)>>>,
}

impl BackupAccess {
    pub fn of(videos: &S3Config, backup: &BackupConfig) -> Self {
        Self {
            videos: videos.clone(),
            moved_to: BucketSlot::default(),
            backup: backup.clone(),
            last_catalog: CatalogCache::default(),
            retaining: Arc::default(),
        }
    }

    fn server(&self) -> &S3Config {
        let moved_to = self.moved_to.get().filter(|_| !self.videos.is_named());
        moved_to.map_or(&self.videos, |(s3, _)| s3)
    }

    /// Returns the URLs of the S3 servers for videos and for backups.
    pub fn endpoints(&self) -> BTreeSet<String> {
        let configured = [self.server()].into_iter().filter(|it| it.is_named());
        let url = |s3: &S3Config| match s3.endpoint.as_deref() {
            None | Some("") => format!("https://s3.{}.amazonaws.com", s3.region),
            Some(endpoint) => endpoint.to_owned(),
        };
        configured.chain(&self.backup.s3).map(url).collect()
    }

    /// Remembers what the responses to `store`, which has written and deleted files, have revealed.
    pub(crate) fn note_rules(&self, location: &BackupLocation, store: &BackupStore) {
        if let Backend::Bucket { blobs, .. } = &store.backend {
            let rules = [BucketRule::ObjectLock, BucketRule::Versioning];
            let evidence = rules.into_iter().find_map(|it| blobs.evidence_of(it));
            *self.retaining.lock() = evidence.map(|it| (location.clone(), it));
        }
    }

    /// Returns advice for operators, if `location` is known to retain the backups that this node deletes.
    pub fn describe_rules(&self, location: &BackupLocation) -> Option<String> {
        let (_, evidence) = self
            .retaining
            .lock()
            .clone()
            .filter(|it| it.0 == *location)?;
        Some(format!(
            "{location} retains deleted backups as versions ({evidence}). They use space and outlive the erasure \
             deadline, unless a lifecycle rule expires noncurrent versions and no object lock lasts longer"
        ))
    }

    /// Returns whether `location` is on the S3 server of the video bucket.
    pub(crate) fn shares_server(&self, location: &BackupLocation) -> bool {
        let videos = self.moved_to.get().map_or(&self.videos, |(s3, _)| s3);
        let backups = self.backup.s3.as_ref().unwrap_or(self.server());
        matches!(location, BackupLocation::Bucket { .. }) && backups.server() == videos.server()
    }

    /// Opens a location, without sending a request.
    pub fn open(&self, location: &BackupLocation) -> Result<BackupStore> {
        let backend = match location {
            BackupLocation::Directory(path) => Backend::Directory(path.clone()),
            BackupLocation::Bucket { bucket, folder } => {
                let s3 = S3Config {
                    bucket: bucket.clone(),
                    is_for_backups: self.backup.s3.is_some(),
                    ..self.backup.s3.as_ref().unwrap_or(self.server()).clone()
                };
                Backend::Bucket {
                    blobs: bucket::build(&s3)?,
                    folder: folder.clone(),
                }
            }
        };
        let key = self.backup.key_file.as_deref().map(BackupKey::read);
        let key = key.transpose()?.map(Arc::new);
        Ok(BackupStore { backend, key })
    }

    /// Opens a location for new backups.
    ///
    /// # Errors
    /// As [`BackupAccess::open`]. Also when a node would delete what is stored there.
    pub(crate) fn open_for_writing(&self, location: &BackupLocation) -> Result<BackupStore> {
        let other = self.backup.s3.as_ref();
        let videos = self.moved_to.get().map_or(&self.videos, |(s3, _)| s3);
        let is_same_server = other.unwrap_or(self.server()).endpoint == videos.endpoint;
        location.check_is_permanent(is_same_server.then_some(&videos.bucket))?;
        self.open(location)
    }
}
