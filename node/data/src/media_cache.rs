//! Opens the cache of videos and covers in the data directory.
use std::path::Path;

use api_video::delivery::cache::{CacheOptions, MediaCache};

use crate::config::StorageConfig;

const DIRECTORY: &str = "cache";

/// Deletes the cache, which must not be open, to free disk space. Returns whether there was one.
pub fn delete(data: &Path) -> bool {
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
pub async fn open(
    data: &Path,
    storage: &StorageConfig,
    open_files_max: usize,
) -> Option<MediaCache> {
    let options = CacheOptions {
        directory: data.join(DIRECTORY),
        memory_bytes: storage.memory.media_bytes,
        bytes_max: storage.media_cache_bytes,
        reserve_bytes: storage.spool_reserve(),
        open_files_max,
    };
    let opened = async { tokio::task::spawn_blocking(|| MediaCache::open(options)).await? };
    let report = |error: &std::io::Error| {
        tracing::error!(%error, "cannot open the media cache: videos are served without it");
    };
    opened.await.inspect_err(report).ok()
}
