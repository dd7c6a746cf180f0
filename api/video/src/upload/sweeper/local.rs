//! Sweeps the videos on the disk of a single node.
//!
//! A file that the state does not know may be the only copy of a video: the state may be new, restored, or older than
//! the directory. So a file is deleted only if the state has released it, or if this node wrote it and never saw it
//! published. All others are kept, and reported.
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use model::cluster::{bucket, timeline};
use model::engine::key;
use model::engine::read::Read as _;
use model::error::Fault;
use raft::interface::Consistency;
use storage::blob::Blobs as _;
use storage::blob::local::{LocalBlobs, StoredBlob};
use storage::state::SharedView;

use super::{Error, REPLACED_AT_ONCE, Sweeper, Swept};
use crate::upload::blob_key::{self, BlobKind};

/// While space is short, an unpublished file is kept only this long, which is enough for any upload or media job.
const UNPUBLISHED_MAX: Duration = Duration::from_secs(3_600);

impl Sweeper {
    /// Confirms new files, and deletes those of interrupted uploads. If space `is_short`, also deletes released files
    /// without their grace period, unless a backup is running. It does not list the videos, so it can run every few
    /// seconds.
    pub async fn reclaim(&self, disk: &LocalBlobs, is_short: bool) -> Result<(), Error> {
        let age_min = if is_short {
            self.age_min.min(UNPUBLISHED_MAX)
        } else {
            self.age_min
        };
        let view = self.read(Consistency::Linearizable).await?.view;
        let folders = self.folders();
        for (key, age_s) in disk.unconfirmed().await? {
            if bucket::is_known(&view, &key)?
                || !folders.iter().any(|folder| key.starts_with(folder))
            {
                disk.confirm(&key).await?;
            } else if age_s >= age_min.as_secs() && self.retire(&key, Duration::MAX).await? {
                disk.delete(&key).await?;
                tracing::info!(key, age_s, "deleted a file that was never published");
            }
        }
        if !is_short {
            return Ok(());
        }
        let mut pieces = self.ended_pieces();
        while let Some(key) = pieces.try_next().await? {
            disk.delete(&key).await?;
        }
        // A backup that begins after this check references none of the files that `view` lists.
        if disk.is_backup_running() {
            return Ok(());
        }
        let without_grace = Self {
            age_min: Duration::ZERO,
            ..self.clone()
        };
        let mut after = None;
        loop {
            let page = view
                .list::<key::ReplacedBlob>((), after.as_ref())
                .take(REPLACED_AT_ONCE)
                .collect::<Result<Vec<_>, _>>()?;
            for (key::ReplacedBlob { key }, _) in &page {
                if without_grace.retire(key, Duration::MAX).await? {
                    disk.delete(key).await?;
                }
            }
            let Some((last, _)) = page.last() else {
                return Ok(());
            };
            after = Some(last.clone());
        }
    }

    /// Returns the files that belong to nothing in the state, in the order of their keys. No sweep deletes them.
    pub async fn unknown_files(&self, disk: &LocalBlobs) -> Result<Vec<StoredBlob>, Error> {
        // In this order, because a file is marked before it appears, and is in the state before its marker is removed.
        let files = disk.unmoved().await?;
        let new: BTreeSet<_> = disk
            .unconfirmed()
            .await?
            .into_iter()
            .map(|(key, _)| key)
            .collect();
        let view = self.read(Consistency::Linearizable).await?.view;
        let mut temporary = self.former_folders(&view)?;
        temporary.extend(
            [BlobKind::Piece, BlobKind::Mark].map(|kind| blob_key::folder(&self.cluster, kind)),
        );
        let mut unknown = Vec::new();
        for file in files {
            tokio::task::consume_budget().await;
            let is_expected = new.contains(&file.key)
                || temporary.iter().any(|folder| file.key.starts_with(folder));
            // A rejected upload may have removed its file since the listing.
            if !is_expected
                && !bucket::is_known(&view, &file.key)?
                && !matches!(
                    disk.size(&file.key).await,
                    Err(storage::blob::Error::NotFound { .. })
                )
            {
                unknown.push(file);
            }
        }
        unknown.sort_by(|one, other| one.key.cmp(&other.key));
        Ok(unknown)
    }

    pub(super) async fn sweep_disk(&self, disk: &LocalBlobs) -> Result<Swept, Error> {
        let view = self.read(Consistency::Local).await?.view;
        let mut swept = Swept::default();
        let former = self.former_folders(&view)?;
        for StoredBlob { key, .. } in disk.unmoved().await? {
            tokio::task::consume_budget().await;
            swept.seen += 1;
            if former.iter().any(|folder| key.starts_with(folder))
                || (bucket::is_known(&view, &key)? && self.retire(&key, Duration::MAX).await?)
            {
                disk.delete(&key).await?;
                swept.deleted += 1;
            }
        }
        let mut pieces = self.ended_pieces();
        while let Some(key) = pieces.try_next().await? {
            disk.delete(&key).await?;
            swept.deleted += 1;
        }
        Ok(swept)
    }

    /// Returns the folders with the marks and unfinished uploads of the clusters from which this one was restored.
    fn former_folders(&self, view: &SharedView) -> Result<Vec<String>, Fault> {
        let clusters = timeline::current(view)?
            .ancestors
            .into_iter()
            .map(|it| it.cluster_id);
        let former = clusters.filter(|cluster| *cluster != self.cluster);
        Ok(former
            .flat_map(|cluster| {
                [BlobKind::Piece, BlobKind::Mark].map(|kind| blob_key::folder(&cluster, kind))
            })
            .collect())
    }
}
