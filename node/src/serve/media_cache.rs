//! Opens the cache of videos and covers, and runs the jobs that delete cached files.
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use api::{CacheKeeper, CacheOptions, MediaCache, Tuner};
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use raft::replica::Replica;

use crate::config::settings::StorageConfig;

const DIRECTORY: &str = "cache";

/// Deletes the cache, which must not be open, to free disk space. Returns whether there was one.
pub(crate) fn delete(data: &Path) -> bool {
    match std::fs::remove_dir_all(data.join(DIRECTORY)) {
        Ok(()) => {
            tracing::info!("deleted the media cache to free its disk space");
            true
        }
        Err(error) => {
            if error.kind() != std::io::ErrorKind::NotFound {
                tracing::debug!(%error, "cannot delete the media cache");
            }
            false
        }
    }
}

/// Opens the cache in the data directory. If that fails, the node runs without one.
pub(crate) async fn open(
    data: &Path,
    storage: &StorageConfig,
    open_files_max: usize,
) -> Option<MediaCache> {
    let options = CacheOptions {
        directory: data.join(DIRECTORY),
        bytes_max: storage.media_cache_bytes,
        reserve_bytes: storage.disk_reserve_bytes.max(storage.spool_reserve_bytes),
        warm_bytes_per_second: storage.media_warm_bytes_per_second,
        open_files_max,
    };
    let opened = async { tokio::task::spawn_blocking(|| MediaCache::open(options)).await? };
    let report = |error: &std::io::Error| {
        tracing::error!(%error, "cannot open the media cache: videos are served without it");
    };
    opened.await.inspect_err(report).ok()
}

/// Returns the job that removes deleted videos from the cache, and shrinks it when disk space is short.
pub(crate) fn job(cache: MediaCache, replica: Replica) -> Box<dyn Job> {
    Box::new(KeepCache(CacheKeeper::new(cache, replica)))
}

/// Returns the job that deletes this node's copies of resumable uploads.
pub(crate) fn upload_copies_job(api: Tuner) -> Box<dyn Job> {
    let spec = Spec::every_node("upload-copies").every(Duration::from_secs(2));
    spec.run(move || {
        let api = api.clone();
        async move { api.trim_upload_copies().await.map_err(anyhow::Error::msg) }
    })
}

struct KeepCache(CacheKeeper);

impl Job for KeepCache {
    fn spec(&self) -> Spec {
        Spec::every_node("media-cache").every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            match self.0.work().await.context("cleaning the media cache")? {
                true => Ok(Progress::More),
                false => Ok(Progress::Done),
            }
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.0.wait().await;
        })
    }
}
