//! The disk cache of videos, covers and avatars: one immutable file per slice, and an index in memory.
//!
//! Any disk error or timeout is a cache miss. The threads that serve requests only make calls that fail rather
//! than wait for the disk; all others run on a bounded number of blocking threads.
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use api_common::http::log_throttle::is_new_cause;
use api_common::http::sendfile::{FileSlot, MappedSlice};
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;

use crate::delivery::eviction::Index;
use crate::delivery::generation::Generation;
use crate::delivery::hot::{BLOCK_BYTES, HotBlocks};
use crate::delivery::slice::{COPY_BYTES, MediaFile, Owner, SliceKey, first};
use crate::delivery::slice_file::{Loaded, Plan, SliceFile};

/// The concurrency limit for disk operations, and so for the threads that a hanging disk can block.
const DISK_THREADS: usize = 16;
/// The timeout of a disk operation, including its wait for a thread.
const DISK_TIMEOUT: Duration = Duration::from_secs(3);
/// For fewer bytes, opening a file costs more than `sendfile` saves.
const SENDFILE_BYTES_MIN: usize = 64 << 10;
/// This many files that did not match their hash are remembered.
const MISMATCHED_MAX: usize = 256;

/// The settings of a [`MediaCache`].
#[derive(Clone, Debug)]
pub struct CacheOptions {
    /// A directory only for the cache. It is created if missing.
    pub directory: PathBuf,
    /// The memory for the popular parts of videos; at least 128 KiB are used.
    pub memory_bytes: usize,
    /// The maximum size; 0 disables the cache and empties the directory.
    pub bytes_max: u64,
    /// The cache takes at most half of the disk space that is available beyond this reserve.
    pub reserve_bytes: u64,
    /// File descriptors beyond those of client connections: half for popular slices, half for fetching ahead.
    pub open_files_max: usize,
}

/// The size of a cache, and its effect since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheStats {
    pub bytes: u64,
    /// The configured maximum size, or less while disk space is short.
    pub limit_bytes: u64,
    /// Bytes of responses that caused no request to the bucket or to a peer.
    pub hit_bytes: u64,
    /// Bytes of responses that did.
    pub miss_bytes: u64,
}

/// What became of a slice.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stored {
    Kept,
    Skipped,
    /// It completed a file with the wrong hash, so all slices of that file were discarded.
    Mismatched,
}

/// A node's cache of videos, covers and avatars. Clones share it. A [`CacheKeeper`](crate::delivery::maintenance::CacheKeeper) must run for it.
#[derive(Clone)]
pub struct MediaCache(Arc<Shared>);

struct Shared {
    options: CacheOptions,
    state: Mutex<State>,
    threads: Arc<Semaphore>,
    next_serial: AtomicU64,
    limit_bytes: AtomicU64,
    hit_bytes: AtomicU64,
    miss_bytes: AtomicU64,
}

struct State {
    slices: Index<SliceKey, SliceFile>,
    hot: HotBlocks,
    /// Slices that stay open for `sendfile` until the next [`MediaCache::trim`], by serial number.
    open: HashMap<u64, Arc<MappedSlice>>,
    /// Files that have left the index and must be deleted.
    discarded: Vec<(SliceKey, SliceFile)>,
    /// Owners whose slices must be compared with the replicated state.
    unchecked: BTreeSet<u64>,
    /// The contents of the latest files that did not match their hash.
    mismatched: VecDeque<u128>,
    generation: Generation,
}

impl MediaCache {
    /// Opens the cache and indexes the files of earlier runs. Blocks.
    pub fn open(options: CacheOptions) -> io::Result<Self> {
        create_directory(&options.directory)?;
        let mut state = State {
            slices: Index::new(),
            hot: HotBlocks::new(options.memory_bytes),
            open: HashMap::new(),
            discarded: Vec::new(),
            unchecked: BTreeSet::new(),
            mismatched: VecDeque::new(),
            generation: Generation::default(),
        };
        let mut next_serial = 0;
        for entry in fs::read_dir(&options.directory)? {
            if let Some((key, file)) = entry?.file_name().to_str().and_then(SliceFile::parse) {
                next_serial = file.serial.saturating_add(1).max(next_serial);
                state.insert(key, file, true);
            }
        }
        let cache = Self(Arc::new(Shared {
            options,
            state: Mutex::new(state),
            threads: Arc::new(Semaphore::new(DISK_THREADS)),
            next_serial: next_serial.into(),
            limit_bytes: 0.into(),
            hit_bytes: 0.into(),
            miss_bytes: 0.into(),
        }));
        cache.0.update_limit()?;
        Ok(cache)
    }

    /// Returns the current results.
    #[must_use]
    pub fn stats(&self) -> CacheStats {
        CacheStats {
            bytes: self.0.state.lock().slices.bytes(),
            limit_bytes: self.limit_bytes(),
            hit_bytes: self.0.hit_bytes.load(Relaxed),
            miss_bytes: self.0.miss_bytes.load(Relaxed),
        }
    }

    /// Discards all slices of `owner`.
    pub fn discard(&self, owner: Owner) {
        self.0.retain(owner.number(), |_| false);
    }

    pub(super) fn options(&self) -> &CacheOptions {
        &self.0.options
    }

    pub(super) fn limit_bytes(&self) -> u64 {
        self.0.limit_bytes.load(Relaxed)
    }

    /// Returns the generation that the keeper saw last. A view may have a later one.
    pub(super) fn generation(&self) -> Generation {
        self.0.state.lock().generation
    }

    pub(super) fn set_generation(&self, generation: Generation) {
        let previous = std::mem::replace(&mut self.0.state.lock().generation, generation);
        if previous != generation {
            self.mark_all_unchecked();
        }
    }

    pub(super) fn count_sent(&self, bytes: u64, is_hit: bool) {
        match is_hit {
            true => self.0.hit_bytes.fetch_add(bytes, Relaxed),
            false => self.0.miss_bytes.fetch_add(bytes, Relaxed),
        };
    }

    pub(super) fn contains(&self, key: SliceKey) -> bool {
        self.0.state.lock().slices.get(&key).is_some()
    }

    /// Returns whether a copy of this slice's file has had the wrong hash.
    pub(super) fn has_mismatched(&self, key: SliceKey) -> bool {
        self.0.state.lock().mismatched.contains(&key.content)
    }

    /// Returns a whole slice, or `None` for a miss. Always verifies its checksum, so that corruption does not spread.
    pub(super) async fn read_verified(&self, of: &MediaFile, index: u64) -> Option<Bytes> {
        let key = of.key(index);
        let bytes = of.slice_bytes(index);
        let file = self.0.state.lock().slices.get(&key).copied();
        let file = file.filter(|it| it.bytes == bytes)?;
        let read = self.on_disk(move |shared| {
            let read = file.read_verified(&shared.path(key, file));
            read.inspect_err(|error| shared.discard_unreadable(key, file, error))
        });
        read.await.inspect_err(report).ok()
    }

    /// Counts a use of a slice, for eviction.
    pub(super) fn touch(&self, key: SliceKey) {
        self.0.state.lock().slices.touch(key);
    }

    /// Returns a frame with the beginning of `wanted`, a non-empty range of a slice, or `None` for a miss. With a
    /// `slot`, the frame may be one that only this connection's socket can send.
    pub(super) async fn read(
        &self,
        key: SliceKey,
        wanted: Range<usize>,
        slot: Option<&FileSlot>,
    ) -> Option<Bytes> {
        let slot = slot.filter(|slot| wanted.len() >= SENDFILE_BYTES_MIN && slot.is_free());
        let block = wanted.start / BLOCK_BYTES * BLOCK_BYTES;
        let part = |bytes: Bytes, start: usize| {
            bytes.slice(wanted.start - start..bytes.len().min(wanted.end - start))
        };
        let (file, plan) = {
            let mut state = self.0.state.lock();
            let file = *state.slices.get(&key).filter(|it| it.bytes >= wanted.end)?;
            if let Some(slot) = slot {
                if let Some(slice) = state.open.get(&file.serial) {
                    return Some(slot.frame(Arc::clone(slice), wanted));
                }
                (file, Plan::Sendfile)
            } else if let Some(bytes) = state.hot.get((file.serial, block)) {
                return Some(part(bytes, block));
            } else if state.hot.make_space() {
                (file, Plan::Read(first(&(block..file.bytes), BLOCK_BYTES)))
            } else {
                (file, Plan::Read(first(&wanted, COPY_BYTES)))
            }
        };
        let (bytes, start) = match self.load(key, file, plan).await? {
            Loaded::Mapped(slice) => {
                let slice = Arc::new(slice);
                let open = &mut self.0.state.lock().open;
                if open.len() < self.0.options.open_files_max / 2 {
                    open.insert(file.serial, Arc::clone(&slice));
                }
                return Some(slot?.frame(slice, wanted));
            }
            Loaded::Read(bytes, start) => (bytes, start),
        };
        if start != block || bytes.len() < BLOCK_BYTES.min(file.bytes - block) {
            return Some(bytes);
        }
        let shared = self.0.state.lock().hot.insert((file.serial, block), &bytes);
        Some(shared.map(|it| part(it, block)).unwrap_or_else(|| {
            let rest = part(bytes, block);
            Bytes::copy_from_slice(&rest[..rest.len().min(COPY_BYTES)])
        }))
    }

    async fn load(&self, key: SliceKey, file: SliceFile, plan: Plan) -> Option<Loaded> {
        if let Ok(loaded) = file.load_from_memory(&self.0.path(key, file), &plan) {
            return Some(loaded);
        }
        let load = move |shared: &Shared| shared.load_from_disk(key, file, &plan);
        self.on_disk(load).await.inspect_err(report).ok()
    }

    /// Stores a complete slice of `file`, if there is space.
    pub(super) async fn store(&self, file: &MediaFile, index: u64, data: Vec<u8>) -> Stored {
        let file = file.clone();
        let stored = self.on_disk(move |shared| shared.store(&file, index, &data));
        stored.await.inspect_err(report).unwrap_or(Stored::Skipped)
    }

    /// Shrinks the cache to its current limit, closes its files, and deletes those that have left the index.
    pub(super) async fn trim(&self) -> io::Result<()> {
        self.on_disk(|shared| {
            let open = std::mem::take(&mut shared.state.lock().open);
            drop(open);
            // An operator may have deleted it.
            create_directory(&shared.options.directory)?;
            let limit = shared.update_limit()?;
            shared.state.lock().evict(limit);
            shared.delete_discarded()
        })
        .await
    }

    /// Marks an owner for comparison with the replicated state, if it is cached. Returns whether it is.
    pub(super) fn mark_unchecked(&self, owner: u64) -> bool {
        let mut state = self.0.state.lock();
        let is_cached = state.slices_of(owner).next().is_some();
        if is_cached {
            state.unchecked.insert(owner);
        }
        is_cached
    }

    pub(super) fn mark_all_unchecked(&self) {
        let state = &mut *self.0.state.lock();
        let owners = state.slices.range(..).map(|(key, _)| key.owner);
        state.unchecked.extend(owners);
    }

    pub(super) fn next_unchecked(&self) -> Option<u64> {
        self.0.state.lock().unchecked.pop_first()
    }

    /// Discards the slices of `owner` unless `is_current` accepts their content.
    pub(super) fn retain(&self, owner: u64, is_current: impl Fn(u128) -> bool) {
        self.0.retain(owner, is_current);
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Shared) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let shared = Arc::clone(&self.0);
        let done = async {
            let thread = Arc::clone(&shared.threads).acquire_owned().await;
            let work = move || {
                let _thread = thread;
                work(&shared)
            };
            tokio::task::spawn_blocking(work).await?
        };
        tokio::time::timeout(DISK_TIMEOUT, done).await?
    }
}

impl Shared {
    fn path(&self, key: SliceKey, file: SliceFile) -> PathBuf {
        self.options.directory.join(file.name(key))
    }

    fn load_from_disk(&self, key: SliceKey, file: SliceFile, plan: &Plan) -> io::Result<Loaded> {
        let loaded = file.load_from_disk(&self.path(key, file), plan);
        let loaded = loaded.inspect_err(|error| self.discard_unreadable(key, file, error))?;
        let mut state = self.state.lock();
        if let Some(same) = state.slices.get(&key).filter(|it| it.serial == file.serial) {
            same.is_verified = true;
        }
        Ok(loaded)
    }

    fn discard_unreadable(&self, key: SliceKey, file: SliceFile, error: &io::Error) {
        // These errors say nothing about the file.
        if !matches!(
            error.raw_os_error(),
            Some(libc::EMFILE | libc::ENFILE | libc::ENOMEM)
        ) {
            self.state.lock().discard_file(key, file);
        }
    }

    fn update_limit(&self) -> io::Result<u64> {
        let free = storage::free_space::free_bytes(&self.options.directory)?;
        let available = free + self.state.lock().slices.bytes();
        let half = available.saturating_sub(self.options.reserve_bytes) / 2;
        let limit = half.min(self.options.bytes_max);
        self.limit_bytes.store(limit, Relaxed);
        Ok(limit)
    }

    fn store(&self, of: &MediaFile, index: u64, data: &[u8]) -> io::Result<Stored> {
        let key = of.key(index);
        let file = SliceFile {
            serial: self.next_serial.fetch_add(1, Relaxed),
            bytes: data.len(),
            crc: crc32c::crc32c(data),
            is_verified: true,
        };
        let Some(for_others) = self.update_limit()?.checked_sub(file.allocated_bytes()) else {
            return Ok(Stored::Skipped);
        };
        let path = self.path(key, file);
        let mut output = File::create_new(path)?;
        let written = io::Write::write_all(&mut output, data);
        let mut state = self.state.lock();
        if written.is_ok() {
            state.evict(for_others);
            state.insert(key, file, false);
        } else {
            state.discarded.push((key, file));
        }
        drop(state);
        written?;
        let stored = self.verify_if_complete(of);
        self.delete_discarded().map(|()| stored)
    }

    /// The state has only the hash of a whole file, so it can be checked only when all slices are cached.
    fn verify_if_complete(&self, of: &MediaFile) -> Stored {
        let state = self.state.lock();
        let slices = state.slices.range(of.key(0)..of.key(of.slices()));
        let slices: Vec<_> = slices.map(|(key, file)| (*key, *file)).collect();
        drop(state);
        if (slices.len() as u64) < of.slices() {
            return Stored::Kept;
        }
        let mut hash = Sha256::new();
        for (key, file) in slices {
            match file.read_verified(&self.path(key, file)) {
                Ok(data) => hash.update(data),
                Err(error) => {
                    // The slice is corrupt, or was evicted meanwhile. Neither says anything about the others.
                    self.discard_unreadable(key, file, &error);
                    if error.kind() != ErrorKind::NotFound {
                        report(&error);
                    }
                    return Stored::Kept;
                }
            }
        }
        if hash.finalize()[..] == of.blob.sha256 {
            return Stored::Kept;
        }
        let key = of.key(0);
        let mut state = self.state.lock();
        state.mismatched.push_front(key.content);
        state.mismatched.truncate(MISMATCHED_MAX);
        drop(state);
        self.retain(key.owner, |content| content != key.content);
        metrics::counter!("yin_media_cache_errors_total").increment(1);
        tracing::warn!(key = of.blob.key, "a fetched file has the wrong hash");
        Stored::Mismatched
    }

    fn retain(&self, owner: u64, is_current: impl Fn(u128) -> bool) {
        let mut state = self.state.lock();
        let stale = state
            .slices_of(owner)
            .filter(|it| !is_current(it.0.content));
        for (key, file) in stale.collect::<Vec<_>>() {
            state.discard_file(key, file);
        }
    }

    /// A file that cannot be deleted is tried again by the next call.
    fn delete_discarded(&self) -> io::Result<()> {
        let discarded = std::mem::take(&mut self.state.lock().discarded);
        let mut result = Ok(());
        for (key, file) in discarded {
            if let Err(error) = fs::remove_file(self.path(key, file))
                && error.kind() != ErrorKind::NotFound
            {
                self.state.lock().discarded.push((key, file));
                result = Err(error);
            }
        }
        result
    }
}

impl State {
    fn insert(&mut self, key: SliceKey, file: SliceFile, is_main: bool) {
        let bytes = file.allocated_bytes();
        if let Some(replaced) = self.slices.insert(key, file, bytes, is_main) {
            self.discarded.push((key, replaced));
        }
        // The owner may have been deleted since the slice was requested.
        self.unchecked.insert(key.owner);
    }

    fn evict(&mut self, limit: u64) {
        while let Some((key, file)) = self.slices.evict(limit) {
            self.discard_file(key, file);
        }
    }

    fn discard_file(&mut self, key: SliceKey, file: SliceFile) {
        let current = self.slices.get(&key);
        if current.is_some_and(|it| it.serial == file.serial) {
            self.slices.remove(&key);
        }
        self.hot.remove(file.serial, file.bytes);
        self.discarded.push((key, file));
    }

    fn slices_of(&self, owner: u64) -> impl Iterator<Item = (SliceKey, SliceFile)> {
        let lowest = SliceKey {
            owner,
            content: 0,
            index: 0,
        };
        let slices = self.slices.range(lowest..).map(|(key, file)| (*key, *file));
        slices.take_while(move |(key, _)| key.owner == owner)
    }
}

fn create_directory(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true).mode(0o700).create(path)
}

pub(super) fn report(error: &io::Error) {
    metrics::counter!("yin_media_cache_errors_total").increment(1);
    if is_new_cause("the media cache") {
        tracing::warn!(%error, "the media cache failed: using the bucket instead");
    }
}
