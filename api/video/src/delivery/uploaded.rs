//! Fills the cache from an upload, so that the node that received it need not fetch it.
use std::time::Duration;

use model::id::VideoId;
use tokio::io::AsyncReadExt as _;
use tokio::time;

use crate::delivery::cache::{MediaCache, Stored, report};
use crate::delivery::fetch::{Fetcher, unused_slices_max};
use crate::delivery::slice::{MediaFile, Owner};
use crate::upload::video::StoredVideo;

/// At most this many slices of an upload are kept: 64 MiB.
const UPLOAD_SLICES_MAX: u64 = 128;
const KEEP_UPLOAD_TIMEOUT: Duration = Duration::from_secs(5);

impl Fetcher {
    /// Caches a video that this node has just stored in the bucket, and its cover.
    pub async fn keep_upload(&self, video: VideoId, stored: &StoredVideo) {
        let Some(cache) = self.active_cache() else {
            return;
        };
        let [file, cover] = [&stored.video, &stored.cover].map(|blob| MediaFile {
            owner: Some(Owner::Video(video)),
            blob: blob.clone(),
            generation: cache.generation(),
        });
        let kept = async {
            keep(
                cache,
                &file,
                tokio::fs::File::open(&stored.video_file).await?,
            )
            .await?;
            keep(cache, &cover, &stored.cover_bytes[..]).await
        };
        // The uploader is waiting for the response. What is not cached by then is fetched when it is played.
        if let Ok(Err(error)) = time::timeout(KEEP_UPLOAD_TIMEOUT, kept).await {
            report(&error);
        }
    }
}

async fn keep(
    cache: &MediaCache,
    file: &MediaFile,
    mut source: impl tokio::io::AsyncRead + Unpin,
) -> std::io::Result<()> {
    let slices = file.slices().min(UPLOAD_SLICES_MAX);
    for index in 0..slices.min(unused_slices_max(cache)) {
        let mut data = vec![0; file.slice_bytes(index)];
        source.read_exact(&mut data).await?;
        if cache.store(file, index, data).await != Stored::Kept {
            break;
        }
    }
    Ok(())
}
