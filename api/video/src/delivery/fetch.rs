//! Fills the cache: from the zone or the bucket, with one fetch per slice for all viewers.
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
use tokio::sync::watch;
use tokio::time;

use crate::delivery::cache::{MediaCache, Stored};
use crate::delivery::eviction::PROBATION_SHARE;
use crate::delivery::faults::FileFaults;
use crate::delivery::slice::{COPY_BYTES, MediaFile, Owner, SLICE_BYTES, SliceKey, first};
use crate::delivery::warming::{self, Demand, Queue};
use crate::delivery::zone::Zone;

/// A buffer that no viewer has read for this long is freed.
pub(super) const PAUSE: Duration = Duration::from_secs(3);
/// A slice that is arriving is passed on to peers in parts of at least this size.
const PEER_BYTES_MIN: usize = 32 << 10;

/// The source of all files that a node sends. Clones share it.
#[derive(Clone)]
pub struct Fetcher(Arc<Shared>);

struct Shared {
    blobs: Arc<dyn Blobs>,
    faults: Arc<dyn FileFaults>,
    cache: Option<MediaCache>,
    zone: OnceLock<Zone>,
    fetches: Mutex<HashMap<SliceKey, watch::Sender<Buffer>>>,
    buffers: Pool<IpAddr>,
    warming: Mutex<Queue>,
    demand: Demand,
}

struct Buffer {
    /// Pages of its own, which an allocator would keep after their use. `None` once the fetch has ended.
    data: Option<MmapMut>,
    filled: usize,
    error: Option<Error>,
    was_read: AtomicBool,
    /// Whether a viewer or a peer has asked for this slice. Such a download is never interrupted.
    is_needed: AtomicBool,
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
    /// `memory_bytes` limits all buffers together. Each takes 512 KiB.
    pub fn new(
        blobs: Arc<dyn Blobs>,
        faults: Arc<dyn FileFaults>,
        cache: Option<MediaCache>,
        memory_bytes: usize,
    ) -> Self {
        Self(Arc::new(Shared {
            blobs,
            faults,
            cache,
            zone: OnceLock::new(),
            fetches: Mutex::default(),
            warming: Mutex::default(),
            demand: Demand::default(),
            buffers: Pool::new((memory_bytes / SLICE_BYTES) as u64),
        }))
    }

    /// Treats a corrupt file as missing, even if it is cached.
    pub(super) fn check_intact(&self, file: &MediaFile) -> Result<(), Error> {
        let key = &file.blob.key;
        if self.0.faults.is_corrupt(key) {
            return Err(Error::NotFound { key: key.clone() });
        }
        Ok(())
    }

    /// Returns the cache, if it may have this file.
    pub(super) fn cache(&self, file: &MediaFile) -> Option<&MediaCache> {
        file.owner.and(self.active_cache())
    }

    /// Videos on this node's disk are not cached: that would only halve its capacity.
    pub(super) fn active_cache(&self) -> Option<&MediaCache> {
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
        let zone = self
            .0
            .zone
            .get()
            .filter(|it| it.is_trusted(file.generation))?;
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
        !self.0.warming.lock().has_worker() && self.0.fetches.lock().is_empty()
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
    /// descriptors are short. A fetch that is dropped before anybody has tried to read it is cancelled.
    pub(super) fn prefetch(
        &self,
        client: Option<IpAddr>,
        file: &MediaFile,
        index: u64,
    ) -> Option<Fetch> {
        let share = self.spare_buffer(client, file, index)?;
        self.start(file, index, share).ok()
    }

    fn spare_buffer(
        &self,
        client: Option<IpAddr>,
        file: &MediaFile,
        index: u64,
    ) -> Option<Share<IpAddr>> {
        let fetches = self.0.fetches.lock().len();
        let is_full = |cache: &MediaCache| fetches >= cache.options().open_files_max / 2;
        let is_full = self.0.cache.as_ref().is_some_and(is_full);
        if is_full || self.is_cached(file, index) || !self.0.buffers.has_plenty() {
            return None;
        }
        self.0.buffers.slot(client)
    }

    fn start(&self, file: &MediaFile, index: u64, share: Share<IpAddr>) -> Result<Fetch, Error> {
        let mut fetches = self.0.fetches.lock();
        if let Some(running) = fetches.get(&file.key(index)) {
            return Ok(Fetch::joining(running));
        }
        let running = RunningFetch::new(self, file, index, share)?;
        let buffer = running.buffer.subscribe();
        fetches.insert(running.key(), running.buffer.clone());
        drop(fetches);
        tokio::spawn(trace_context::inherited(running.run()));
        let is_own = true;
        Ok(Fetch { buffer, is_own })
    }

    /// Queues the covers and the beginnings of the videos on a page. They are fetched one at a time, while nothing is
    /// downloaded for a viewer. At most 256 files wait; the others are skipped.
    pub fn warm(&self, items: &[VideoItem]) {
        self.warm_files(warming::files_of(items));
    }

    pub(super) fn warm_files<'a>(&self, files: impl Iterator<Item = (VideoId, &'a BlobRef)>) {
        let Some(cache) = self.active_cache() else {
            return;
        };
        let fitting = files.take(usize::try_from(unused_slices_max(cache)).unwrap_or(usize::MAX));
        let generation = cache.generation();
        let mut missing = fitting
            .filter(|(video, blob)| {
                !cache.contains(SliceKey::new(
                    Some(Owner::Video(*video)),
                    blob,
                    generation,
                    0,
                ))
            })
            .peekable();
        if missing.peek().is_some() && self.0.warming.lock().push_page(missing, generation) {
            tokio::spawn(self.clone().warm_queued());
        }
    }

    async fn warm_queued(self) {
        let next = || self.0.warming.lock().pop();
        while let Some(file) = next() {
            if let Some(running) = self.start_warming(&file) {
                let result = running.download_while_idle().await;
                tokio::spawn(running.finish(result));
            }
        }
    }

    /// Returns `None` if the first slice is cached or being fetched, or if memory is short.
    fn start_warming(&self, file: &MediaFile) -> Option<RunningFetch> {
        let share = self.spare_buffer(None, file, 0)?;
        let mut fetches = self.0.fetches.lock();
        if fetches.contains_key(&file.key(0)) {
            return None;
        }
        let running = RunningFetch::new(self, file, 0, share).ok()?;
        fetches.insert(running.key(), running.buffer.clone());
        Some(running)
    }
}

/// Returns how many slices can be inserted before the first of them is evicted unused.
pub(super) fn unused_slices_max(cache: &MediaCache) -> u64 {
    cache.limit_bytes() / PROBATION_SHARE / SLICE_BYTES as u64
}

impl Fetch {
    fn joining(running: &watch::Sender<Buffer>) -> Self {
        running.send_if_modified(|it| !it.is_needed.swap(true, Relaxed));
        Self {
            buffer: running.subscribe(),
            is_own: false,
        }
    }

    /// Waits for the beginning of `wanted`, a range of the slice, and returns a copy. Returns `None` if the
    /// buffer was freed.
    pub(super) async fn read(&mut self, wanted: &Range<usize>) -> Result<Option<Bytes>, Error> {
        self.buffer.borrow().is_needed.store(true, Relaxed);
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
        self.buffer.borrow().is_needed.store(true, Relaxed);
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
    fn new(
        fetcher: &Fetcher,
        file: &MediaFile,
        index: u64,
        share: Share<IpAddr>,
    ) -> Result<Self, Error> {
        let data = MmapMut::map_anon(file.slice_bytes(index));
        let buffer = watch::Sender::new(Buffer {
            data: Some(data.map_err(unavailable)?),
            filled: 0,
            error: None,
            was_read: false.into(),
            is_needed: false.into(),
        });
        Ok(Self {
            fetcher: fetcher.clone(),
            file: file.clone(),
            index,
            buffer,
            _share: share,
        })
    }

    async fn run(self) {
        let demand = self.fetcher.0.demand.begin();
        let result = self.download_until(self.buffer.closed()).await;
        drop(demand);
        if let Some(result) = result {
            self.finish(result).await;
        }
    }

    /// Downloads between the downloads for viewers, or at once when somebody joins this fetch.
    async fn download_while_idle(&self) -> Result<(), Error> {
        let demand = &self.fetcher.0.demand;
        let mut buffer = self.buffer.subscribe();
        loop {
            tokio::select! {
                biased;
                _ = buffer.wait_for(|it| it.is_needed.load(Relaxed)) => {}
                () = demand.idle() => {}
            }
            if let Some(result) = self.download_until(demand.busy()).await {
                return result;
            }
        }
    }

    /// Returns `None` if `interruption` occurs before the slice is needed. The request is then aborted, because
    /// an unread response would still fill the socket's buffer. The bytes that have arrived are kept.
    async fn download_until(
        &self,
        interruption: impl Future<Output = ()>,
    ) -> Option<Result<(), Error>> {
        let is_needed = async {
            interruption.await;
            self.buffer.borrow().is_needed.load(Relaxed)
        };
        tokio::select! {
            biased;
            result = self.download() => Some(result),
            false = is_needed => None,
        }
    }

    /// Stores the slice, and keeps the buffer while it is read.
    async fn finish(self, result: Result<(), Error>) {
        if let Err(error) = result {
            return self.buffer.send_modify(|it| it.error = Some(error));
        }
        let cache = self.fetcher.cache(&self.file);
        if let Some(cache) = cache.filter(|cache| cache.limit_bytes() > 0) {
            let data = self.buffer.borrow().data.as_deref().map(<[u8]>::to_vec);
            let stored = cache.store(&self.file, self.index, data.unwrap_or_default());
            match stored.await {
                Stored::Kept if !self.fetcher.0.buffers.has_plenty() => return,
                Stored::Mismatched => self.fetcher.0.faults.suspect(&self.file.blob.key),
                Stored::Kept | Stored::Skipped => {}
            }
        }
        while time::timeout(PAUSE, self.buffer.closed()).await.is_err()
            && self.buffer.borrow().was_read.swap(false, Relaxed)
        {}
    }

    /// Fills the buffer. An interrupted response is resumed as long as each attempt makes progress.
    async fn download(&self) -> Result<(), Error> {
        self.fetcher.check_intact(&self.file)?;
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
