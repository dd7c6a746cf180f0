//! Fills the cache: from the zone or the bucket, with one fetch per slice for all viewers, and from uploads.
//!
//! A slice is read from the bucket at full speed into a buffer, from which viewers copy as the bytes arrive. The
//! buffer stays only while a viewer is reading, in case the cache lacks the slice. A paused player therefore holds
//! neither a connection to the bucket nor a buffer. The memory of all buffers is limited, and shared fairly among
//! client addresses.
use std::collections::HashMap;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api_common::limits::fair_share::{Pool, Share};
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use memmap2::MmapMut;
use model::id::VideoId;
use model::video::{BlobRef, VideoItem};
use parking_lot::Mutex;
use storage::blob::{Blobs, ByteRange, Error, trace_context};
use storage::breaker::OUTAGE_AFTER;
use tokio::io::AsyncReadExt as _;
use tokio::sync::watch;
use tokio::time::{self, Instant};

use crate::delivery::cache::{MediaCache, report};
use crate::delivery::eviction::PROBATION_SHARE;
use crate::delivery::slice::{COPY_BYTES, MediaFile, SLICE_BYTES, SliceKey, first};
use crate::delivery::zone::Zone;
use crate::upload::video::StoredVideo;

/// The maximum number of buffers: 512 MiB.
const BUFFERS_MAX: u64 = 1_024;
/// A buffer that no viewer has read for this long is freed.
pub(super) const PAUSE: Duration = Duration::from_secs(3);
/// Warming may use the budget of this much time at once, which by default covers a page of the feed.
const WARM_BURST: Duration = Duration::from_secs(4);
/// At most this many slices of an upload are kept: 64 MiB.
const UPLOAD_SLICES_MAX: u64 = 128;
const KEEP_UPLOAD_TIMEOUT: Duration = Duration::from_secs(5);
/// A slice that is arriving is passed on to peers in parts of at least this size.
const PEER_BYTES_MIN: usize = 32 << 10;

/// The source of all files that a node sends. Clones share it.
#[derive(Clone)]
pub struct Fetcher(Arc<Shared>);

struct Shared {
    blobs: Arc<dyn Blobs>,
    cache: Option<MediaCache>,
    zone: OnceLock<Zone>,
    fetches: Mutex<HashMap<SliceKey, watch::Sender<Buffer>>>,
    buffers: Pool<IpAddr>,
    /// The time up to which the budget for warming is spent.
    warmed_until: Mutex<Instant>,
}

struct Buffer {
    /// Pages of its own, which an allocator would keep after their use. `None` once the fetch has ended.
    data: Option<MmapMut>,
    filled: usize,
    error: Option<Error>,
    was_read: AtomicBool,
}

/// A viewer's subscription to the fetch of a slice.
pub(super) struct Fetch {
    buffer: watch::Receiver<Buffer>,
    /// Whether this viewer started the fetch.
    pub(super) is_own: bool,
}

/// Frees the buffer and ends the viewers' wait, however the task of a fetch ends.
pub(super) struct RunningFetch {
    fetcher: Fetcher,
    file: MediaFile,
    index: u64,
    buffer: watch::Sender<Buffer>,
    _share: Share<IpAddr>,
}

impl Fetcher {
    pub fn new(blobs: Arc<dyn Blobs>, cache: Option<MediaCache>) -> Self {
        Self(Arc::new(Shared {
            blobs,
            cache,
            zone: OnceLock::new(),
            fetches: Mutex::default(),
            buffers: Pool::new(BUFFERS_MAX),
            warmed_until: Mutex::new(Instant::now()),
        }))
    }

    /// Returns the cache, if it may have this file.
    pub(super) fn cache(&self, file: &MediaFile) -> Option<&MediaCache> {
        file.video.and(self.active_cache())
    }

    /// Videos on this node's disk are not cached: that would only halve its capacity.
    fn active_cache(&self) -> Option<&MediaCache> {
        self.0
            .cache
            .as_ref()
            .filter(|_| self.0.blobs.on_disk().is_none())
    }

    pub(super) fn is_cached(&self, file: &MediaFile, index: u64) -> bool {
        let cache = self.cache(file);
        cache.is_some_and(|cache| cache.contains(file.key(index)))
    }

    pub(super) fn set_zone(&self, zone: Zone) {
        self.0.zone.get_or_init(|| zone);
    }

    /// Returns the zone, if this file may come from there. After a wrong hash, peers might repeat the wrong bytes.
    fn zone(&self, file: &MediaFile) -> Option<&Zone> {
        let zone = self.0.zone.get()?;
        let cache = self.cache(file)?;
        (!cache.has_mismatched(file.key(0))).then_some(zone)
    }

    pub(super) async fn is_cached_by_peer(&self, file: &MediaFile, index: u64) -> bool {
        match self.zone(file) {
            Some(zone) => zone.find_holder(file.key(index), true).await.is_some(),
            None => false,
        }
    }

    /// Returns a slice if this node's cache has it, without counting a use.
    pub(crate) async fn read_cached(&self, file: &MediaFile, index: u64) -> Option<Bytes> {
        self.cache(file)?.read_verified(file, index).await
    }

    /// Returns whether this node could get a slice from the bucket, and keep it for the next peer.
    pub(super) fn can_fetch_for_peers(&self) -> bool {
        let has_space = self
            .active_cache()
            .is_some_and(|it| unused_slices_max(it) > 0);
        has_space && self.0.blobs.silence() < OUTAGE_AFTER
    }

    /// Joins the fetch of a slice, if one is running.
    pub(super) fn join(&self, key: SliceKey) -> Option<Fetch> {
        self.0.fetches.lock().get(&key).map(Fetch::joining)
    }

    #[cfg(test)]
    pub(super) fn is_idle(&self) -> bool {
        self.0.fetches.lock().is_empty()
    }

    /// Joins or starts the fetch of a slice. Waits for memory for at most `timeout`.
    pub(super) async fn fetch(
        &self,
        client: Option<IpAddr>,
        file: &MediaFile,
        index: u64,
        timeout: Duration,
    ) -> Result<Fetch, Error> {
        if let Some(running) = self.join(file.key(index)) {
            return Ok(running);
        }
        let share = self.0.buffers.slot_within(client, timeout).await;
        let share = share.ok_or_else(|| unavailable("too many videos are being sent"))?;
        self.start(file, index, share)
    }

    /// Joins or starts the fetch of a slice that is not needed yet, unless it is cached, or memory or file
    /// descriptors are short.
    pub(super) fn prefetch(
        &self,
        client: Option<IpAddr>,
        file: &MediaFile,
        index: u64,
    ) -> Option<Fetch> {
        let fetches = self.0.fetches.lock().len();
        let is_full = |cache: &MediaCache| fetches >= cache.options().open_files_max / 2;
        let is_full = self.0.cache.as_ref().is_some_and(is_full);
        if is_full || self.is_cached(file, index) || !self.0.buffers.has_plenty() {
            return None;
        }
        self.start(file, index, self.0.buffers.slot(client)?).ok()
    }

    fn start(&self, file: &MediaFile, index: u64, share: Share<IpAddr>) -> Result<Fetch, Error> {
        let mut fetches = self.0.fetches.lock();
        if let Some(running) = fetches.get(&file.key(index)) {
            return Ok(Fetch::joining(running));
        }
        let data = MmapMut::map_anon(file.slice_bytes(index));
        let (sender, buffer) = watch::channel(Buffer {
            data: Some(data.map_err(unavailable)?),
            filled: 0,
            error: None,
            was_read: false.into(),
        });
        fetches.insert(file.key(index), sender.clone());
        drop(fetches);
        let running = RunningFetch {
            fetcher: self.clone(),
            file: file.clone(),
            index,
            buffer: sender,
            _share: share,
        };
        tokio::spawn(trace_context::inherited(running.run()));
        let is_own = true;
        Ok(Fetch { buffer, is_own })
    }

    /// Starts to fetch the covers and the beginnings of the videos on a feed page, as far as the budget allows.
    pub fn warm(&self, items: &[VideoItem]) {
        // The web app begins with the smallest rendition, and other clients play `play_url`. Then come the other sizes.
        let first = items.iter().flat_map(|item| {
            let media = item.media.as_ref();
            let smallest = media.and_then(|it| it.smallest()).map(|it| &it.file);
            let thumbnail = media.and_then(|it| it.thumbnail.as_ref());
            let files = [
                smallest,
                thumbnail,
                Some(item.playable()),
                Some(&item.cover),
            ];
            files.into_iter().flatten().map(|file| (item.id, file))
        });
        let others = items.iter().flat_map(|item| {
            let renditions = item.media.iter().flat_map(|it| &it.renditions);
            renditions.map(|it| (item.id, &it.file))
        });
        self.warm_files(first.chain(others));
    }

    pub(super) fn warm_files<'a>(&self, files: impl Iterator<Item = (VideoId, &'a BlobRef)>) {
        let Some(cache) = self.active_cache() else {
            return;
        };
        // Each fetch is charged a whole slice, which also limits the request rate.
        let rate = cache.options().warm_bytes_per_second;
        let cost = (SLICE_BYTES as u64 * 1_000_000).checked_div(rate);
        let Some(cost) = cost.map(Duration::from_micros) else {
            return;
        };
        let now = Instant::now();
        for (_, (video, blob)) in (0..unused_slices_max(cache)).zip(files) {
            if cache.contains(SliceKey::new(Some(video), blob, 0)) {
                continue;
            }
            let mut warmed_until = self.0.warmed_until.lock();
            if *warmed_until >= now + WARM_BURST {
                return;
            }
            let video = Some(video);
            let blob = blob.clone();
            let fetch = self.prefetch(None, &MediaFile { video, blob }, 0);
            if fetch.is_some_and(|fetch| fetch.is_own) {
                *warmed_until = now.max(*warmed_until) + cost;
            }
        }
    }

    /// Caches a video that this node has just stored in the bucket, and its cover.
    pub async fn keep_upload(&self, video: VideoId, stored: &StoredVideo) {
        let Some(cache) = self.active_cache() else {
            return;
        };
        let [file, cover] = [&stored.video, &stored.cover].map(|blob| MediaFile {
            video: Some(video),
            blob: blob.clone(),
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

/// Returns how many slices can be inserted before the first of them is evicted unused.
fn unused_slices_max(cache: &MediaCache) -> u64 {
    cache.limit_bytes() / PROBATION_SHARE / SLICE_BYTES as u64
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
        if !cache.store(file, index, data).await {
            break;
        }
    }
    Ok(())
}

impl Fetch {
    fn joining(running: &watch::Sender<Buffer>) -> Self {
        Self {
            buffer: running.subscribe(),
            is_own: false,
        }
    }

    /// Waits for the beginning of `wanted`, a range of the slice, and returns a copy. Returns `None` if the
    /// buffer was freed.
    pub(super) async fn read(&mut self, wanted: &Range<usize>) -> Result<Option<Bytes>, Error> {
        let is_ready = |buffer: &Buffer| buffer.filled > wanted.start || buffer.data.is_none();
        let buffer = self.buffer.wait_for(is_ready).await.map_err(unavailable)?;
        let Some(data) = &buffer.data else {
            return buffer.error.clone().map_or(Ok(None), Err);
        };
        let arrived = wanted.start..wanted.end.min(buffer.filled);
        let frame = &data[first(&arrived, COPY_BYTES)];
        Ok(Some(Bytes::copy_from_slice(frame)))
    }

    /// Like [`Self::read`], but returns all that has arrived from `offset` on, which must be within the slice.
    pub(super) async fn read_arrived(&mut self, offset: usize) -> Result<Option<Bytes>, Error> {
        let is_ready = |buffer: &Buffer| {
            let length = buffer.data.as_ref().map_or(0, |data| data.len());
            buffer.filled >= length.min(offset + PEER_BYTES_MIN)
        };
        let buffer = self.buffer.wait_for(is_ready).await.map_err(unavailable)?;
        match &buffer.data {
            Some(data) => Ok(Some(Bytes::copy_from_slice(&data[offset..buffer.filled]))),
            None => buffer.error.clone().map_or(Ok(None), Err),
        }
    }

    /// Keeps the buffer for at least another [`PAUSE`].
    pub(super) fn keep_alive(&self) {
        self.buffer.borrow().was_read.store(true, Relaxed);
    }
}

impl RunningFetch {
    async fn run(self) {
        if let Err(error) = self.download().await {
            return self.buffer.send_modify(|it| it.error = Some(error));
        }
        let cache = self.fetcher.cache(&self.file);
        if let Some(cache) = cache.filter(|cache| cache.limit_bytes() > 0) {
            let data = self.buffer.borrow().data.as_deref().map(<[u8]>::to_vec);
            let is_stored = cache.store(&self.file, self.index, data.unwrap_or_default());
            if is_stored.await && !self.fetcher.0.buffers.has_plenty() {
                return;
            }
        }
        while time::timeout(PAUSE, self.buffer.closed()).await.is_err()
            && self.buffer.borrow().was_read.swap(false, Relaxed)
        {}
    }

    /// Fills the buffer. An interrupted response is resumed as long as each attempt makes progress.
    async fn download(&self) -> Result<(), Error> {
        if let Some(zone) = self.fetcher.zone(&self.file) {
            zone.read_from_owner(self).await;
            let is_bucket_down = !self.fetcher.0.blobs.silence().is_zero();
            zone.read_from_holder(self, is_bucket_down).await;
        }
        let span = self.file.span(self.index);
        let position = || span.start + self.buffer.borrow().filled as u64;
        while position() < span.end {
            let start = position();
            let result = self.request(start..span.end).await;
            if position() == start {
                return result.and(Err(unavailable("the video store returned no data")));
            }
            if let Err(error) = result {
                tracing::debug!(%error, "reading a blob was interrupted: requesting the rest");
            }
        }
        Ok(())
    }

    async fn request(&self, range: Range<u64>) -> Result<(), Error> {
        let blobs = &self.fetcher.0.blobs;
        let key = &self.file.blob.key;
        let wanted = ByteRange::Bounded(range.start, range.end - 1);
        let mut found = blobs.read(key, wanted).await?;
        if found.range.end < range.end {
            // The blob was truncated after it was stored.
            let key = format!("{key} from byte {} on", found.range.end);
            return Err(Error::NotFound { key });
        }
        if found.range != range {
            return Err(unavailable("the video store returned the wrong range"));
        }
        while let Some(chunk) = found.stream.try_next().await? {
            metrics::counter!("yin_media_fetched_bytes_total").increment(chunk.len() as u64);
            if !self.append(&chunk) {
                return Err(unavailable("the video store returned too many bytes"));
            }
        }
        Ok(())
    }

    pub(super) fn key(&self) -> SliceKey {
        self.file.key(self.index)
    }

    /// Returns the part of the slice that has not arrived.
    pub(super) fn missing(&self) -> Range<usize> {
        self.buffer.borrow().filled..self.file.slice_bytes(self.index)
    }

    /// Returns false, and changes nothing, if the bytes do not fit.
    pub(super) fn append(&self, bytes: &[u8]) -> bool {
        self.buffer.send_if_modified(|buffer| {
            let end = buffer.filled + bytes.len();
            let data = buffer.data.as_mut();
            let Some(space) = data.and_then(|data| data.get_mut(buffer.filled..end)) else {
                return false;
            };
            space.copy_from_slice(bytes);
            buffer.filled = end;
            true
        })
    }
}

impl Drop for RunningFetch {
    fn drop(&mut self) {
        self.fetcher.0.fetches.lock().remove(&self.key());
        self.buffer.send_modify(|buffer| buffer.data = None);
    }
}

pub(super) fn unavailable(reason: impl ToString) -> Error {
    let reason = reason.to_string();
    Error::Unavailable { reason }
}
