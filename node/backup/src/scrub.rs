//! Finds missing and corrupt video files, and repairs each copy from the other.
//!
//! Local files are checked by size at startup and every hour, and by checksum every 30 days, together with their copies
//! in the backup. A bucket checks itself, so its blobs are examined only after a read has failed, or on request.
//! [`bucket_contents`] checks that none is missing, and [`remake`] has derived files made again.
mod bucket_contents;
mod bucket_rules;
pub mod corrupt;
mod lost;
mod other_clusters;
mod remake;

use std::time::Duration;

use anyhow::Result;
use api_video::delivery::cache::MediaCache;
use api_video::delivery::faults::FileFaults as _;
use api_video::delivery::slice::Owner;
use api_video::upload::sweeper::Sweeper;
use jobs::{Job, Spec};
use model::cluster::bucket::BlobOwner;
use model::cluster::{backup, bucket, timeline};
use model::video::remake::{ConfirmFile, is_lost};
use yin_data::backup_location::BackupLocation;
use yin_data::bucket::integrity::{UnknownFiles, insert};
use yin_data::bucket::{MonitoredBucket, local};
use yin_data::disk_space;

use self::bucket_contents::CheckContents;
use self::bucket_rules::ReadRules;
use self::lost::CheckLost;
use self::other_clusters::FindOtherClusters;
use self::remake::RemakeLost;
use crate::source::BackupSource;
use crate::store::BackupStore;
use crate::stored_file::StoredFile;
use crate::throttle::Throttle;
use crate::{manifest, videos};

const HOUR: Duration = Duration::from_secs(3_600);
const HASH_EVERY_MS: u64 = 30 * 24 * 3_600_000;
/// A pass over 100 GiB and their copies takes seven hours.
const HASH_MIB_PER_S: u64 = 8;
/// The number of files per read from the state.
const PAGE: usize = 100;
/// A repair leaves this much of the disk free, for essential writes.
const SPARE_BYTES: u64 = 16 << 20;

#[derive(Clone)]
pub struct Scrub {
    pub source: BackupSource,
    pub sweeper: Sweeper,
    pub cache: Option<MediaCache>,
}

impl Scrub {
    pub fn jobs(&self, bucket: &MonitoredBucket) -> [Box<dyn Job>; 8] {
        let [suspects, sizes, hashes] = [(); 3].map(|()| self.clone());
        [
            Spec::every_node("check-failed-videos")
                .every(Duration::from_secs(1))
                .run(move || suspects.clone().check_suspects()),
            Spec::every_node("check-video-sizes")
                .every(HOUR)
                .run(move || sizes.clone().check_all(false)),
            Spec::every_node("scrub-videos")
                .every(HOUR)
                .run(move || hashes.clone().continue_pass()),
            CheckLost::job(self.clone()),
            RemakeLost::job(self.clone(), bucket.clone()),
            CheckContents::job(self.clone(), bucket.clone()),
            FindOtherClusters::job(self.clone(), bucket.clone()),
            ReadRules::job(self.clone(), bucket.clone()),
        ]
    }

    /// Checks the sizes of all local files, or `with_hashes` the contents of all blobs and their copies, at full speed.
    /// Tries again to repair lost files, and looks for unknown ones.
    ///
    /// # Errors
    /// When the state cannot be read, or the bucket does not respond.
    pub async fn check_all(self, with_hashes: bool) -> Result<()> {
        self.find_unknown().await?;
        let throttle = Throttle::unlimited();
        let lost = self.source.integrity.record.lock().lost.clone();
        if with_hashes || self.source.blobs.on_disk().is_some() {
            let mut after = None;
            while let Some(last) = self
                .check_page(after, with_hashes.then_some(&throttle))
                .await?
            {
                after = Some(last);
            }
        }
        self.check_keys(lost.into_iter().collect()).await
    }

    /// Updates and returns the list of local files that the state does not know.
    pub async fn find_unknown(&self) -> Result<UnknownFiles> {
        let files = match self.source.blobs.on_disk() {
            Some(disk) => self.sweeper.unknown_files(disk).await?,
            None => Vec::new(),
        };
        let unknown = UnknownFiles {
            count: files.len(),
            bytes: files.iter().map(|it| it.bytes).sum(),
            keys: files.into_iter().take(100).map(|it| it.key).collect(),
        };
        self.source.integrity.unknown.lock().clone_from(&unknown);
        Ok(unknown)
    }

    async fn check_suspects(self) -> Result<()> {
        let integrity = &self.source.integrity;
        let suspects = integrity.suspects.lock().clone();
        let record = integrity.record.lock().clone();
        // A known loss is left to `CheckLost`, or each request for it could cause a download.
        let mut keys: Vec<_> = suspects.difference(&record.lost).cloned().collect();
        for key in suspects.intersection(&record.lost) {
            self.check_size_of_lost(key).await?;
        }
        for key in record.lost.union(&record.corrupt_copies) {
            if !bucket::is_used(&self.source.read_local().await?.view, key)? {
                keys.push(key.clone());
            }
        }
        let checked = self.check_keys(keys).await;
        // Another bucket than the site's may lack any file, and has its own warning.
        if !integrity.lacks_bucket() {
            checked?;
        }
        integrity
            .suspects
            .lock()
            .retain(|key| !suspects.contains(key));
        Ok(())
    }

    /// Records a missing blob as corrupt if it is back with another size, so that it is not served.
    async fn check_size_of_lost(&self, key: &str) -> Result<()> {
        let integrity = &self.source.integrity;
        if integrity.is_corrupt(key) || !self.is_authoritative() {
            return Ok(());
        }
        let Some(file) = videos::named(&self.source.read_local().await?.view, key)? else {
            return Ok(());
        };
        // After an error, the blob remains lost, and `CheckLost` tries again.
        let size = self.source.blobs.size(key).await;
        if size.is_ok_and(|it| it != file.bytes) {
            integrity.record.lock().add_loss(key, true);
        }
        Ok(())
    }

    async fn continue_pass(self) -> Result<()> {
        let integrity = &self.source.integrity;
        let throttle = Throttle::new(HASH_MIB_PER_S);
        let completed_ms = integrity.record.lock().completed_ms;
        let mut is_due = manifest::now_ms().abs_diff(completed_ms) >= HASH_EVERY_MS;
        while is_due && self.source.blobs.on_disk().is_some() {
            let cursor = integrity.record.lock().cursor.clone();
            let cursor = self.check_page(cursor, Some(&throttle)).await?;
            let mut record = integrity.record.lock();
            is_due = cursor.is_some();
            record.cursor = cursor;
            if !is_due {
                record.completed_ms = manifest::now_ms();
            }
        }
        Ok(())
    }

    /// Checks the files that follow the key `after`; with a `throttle`, their contents and copies. Returns the last key.
    async fn check_page(
        &self,
        after: Option<String>,
        throttle: Option<&Throttle>,
    ) -> Result<Option<String>> {
        let page = bucket::used(
            &self.source.read_local().await?.view,
            after.as_deref(),
            PAGE,
        )?;
        for (key, _) in &page {
            if let Some((file, throttle)) = self.check(key, throttle).await?.zip(throttle) {
                self.check_copy(&file, throttle).await?;
            }
        }
        Ok(page.last().map(|(key, _)| key.clone()))
    }

    async fn check_keys(&self, keys: Vec<String>) -> Result<()> {
        for key in keys {
            self.check(&key, Some(&Throttle::unlimited())).await?;
        }
        let saved = self.source.integrity.save(&self.source.directory);
        // On a full disk, the results are stored later.
        saved.or_else(|error| {
            if self.source.replica.status().is_disk_low {
                Ok(())
            } else {
                Err(error)
            }
        })
    }

    /// Checks one blob, and repairs it or records its loss. Returns it if it is in use and intact.
    async fn check(&self, key: &str, throttle: Option<&Throttle>) -> Result<Option<StoredFile>> {
        let BackupSource {
            blobs, integrity, ..
        } = &self.source;
        let Some(file) = videos::named(&self.source.read_local().await?.view, key)? else {
            integrity.end_loss(key);
            integrity.record.lock().corrupt_copies.remove(key);
            return Ok(None);
        };
        if videos::is_intact(&file, &**blobs, throttle).await? {
            // The right size does not clear an earlier checksum mismatch.
            if throttle.is_some() {
                self.end_loss(key).await?;
            }
            return Ok(Some(file));
        }
        // The video may have been deleted meanwhile.
        if !bucket::is_used(&self.source.read().await?.0.view, key)? {
            return Ok(None);
        }
        let is_corrupt = blobs.size(key).await.is_ok();
        let restored = self.restore(&file).await;
        match restored {
            Ok(()) => {
                tracing::warn!(
                    key,
                    "a missing or corrupt file was restored from the backup"
                );
                self.end_loss(key).await?;
                integrity.record.lock().repaired += 1;
                return Ok(Some(file));
            }
            Err(error) if integrity.record.lock().add_loss(key, is_corrupt) => {
                tracing::error!(
                    key,
                    error = format!("{error:#}"),
                    "a video's file is missing or corrupt, and was not restored"
                );
            }
            Err(_) => {}
        }
        // The file that is made again may have the same hash, and would then be served from these slices.
        self.discard_if_corrupt(key).await?;
        Ok(None)
    }

    /// Serves an intact blob again. What was cached while it was corrupt is discarded first.
    async fn end_loss(&self, key: &str) -> Result<()> {
        self.discard_if_corrupt(key).await?;
        // First, so that the file is served even without a quorum.
        self.source.integrity.end_loss(key);
        if is_lost(&self.source.read_local().await?.view, key)? {
            let key = key.to_owned();
            self.source.write(ConfirmFile { key }.into()).await?;
        }
        Ok(())
    }

    async fn discard_if_corrupt(&self, key: &str) -> Result<()> {
        let integrity = &self.source.integrity;
        if let Some(cache) = self.cache.as_ref().filter(|_| integrity.is_corrupt(key)) {
            match bucket::owner(&self.source.read_local().await?.view, key)? {
                Some(BlobOwner::Video(video)) => cache.discard(Owner::Video(video)),
                Some(BlobOwner::Avatar(avatar)) => cache.discard(Owner::User(avatar.user)),
                None => {}
            }
        }
        Ok(())
    }

    fn is_authoritative(&self) -> bool {
        self.source.integrity.standing.borrow().is_authoritative()
    }

    async fn restore(&self, file: &StoredFile) -> Result<()> {
        anyhow::ensure!(
            self.source.blobs.on_disk().is_some(),
            "only local files are restored automatically"
        );
        disk_space::check_space(
            &self.source.directory.path().join(local::DIRECTORY),
            file.bytes,
            SPARE_BYTES,
        )?;
        let mut result = Err(anyhow::anyhow!("there is no backup"));
        for store in self.stores().await? {
            result = videos::copy(file, &store, &*self.source.blobs).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Only the node that writes the copies checks them. Archiving itself reports a location that does not respond.
    async fn check_copy(&self, file: &StoredFile, throttle: &Throttle) -> Result<()> {
        let is_copied = self.source.video_archive.lock().await.contains(&file.path);
        if (is_copied || self.source.blobs.on_disk().is_some())
            && let Some(store) = self.stores().await?.first()
            && (store.size(&file.name()).await.is_ok()
                || (is_copied && matches!(store.open_file(&file.name()).await, Ok(None))))
            && let Err(error) = store.check(file, throttle).await
        {
            tracing::warn!(
                key = file.path,
                error = format!("{error:#}"),
                "a copy in the backup is unusable"
            );
            insert(
                &mut self.source.integrity.record.lock().corrupt_copies,
                &file.path,
            );
        }
        Ok(())
    }

    /// Returns this cluster's folder in the backup location, then those of the clusters that it was restored from.
    async fn stores(&self) -> Result<Vec<BackupStore>> {
        let view = self.source.read_local().await?.view;
        let Some(location) = backup::location(&view)? else {
            return Ok(Vec::new());
        };
        let root = self
            .source
            .access
            .open(&BackupLocation::from_argument(&location)?)?;
        let mut clusters = vec![self.source.cluster_id.clone()];
        clusters.extend(
            timeline::current(&view)?
                .ancestors
                .into_iter()
                .map(|it| it.cluster_id),
        );
        clusters.dedup();
        Ok(clusters
            .iter()
            .map(|cluster| root.folder(cluster))
            .collect())
    }
}
