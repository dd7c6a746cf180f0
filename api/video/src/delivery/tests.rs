//! Tests players, fetches and the cache together, with a real directory and a bucket in memory.
mod warming;
mod zone;

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api_common::http::sendfile::FileSlot;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _, future};
use harness::rng::Rng;
use harness::wait;
use model::id::VideoId;
use model::video::BlobRef;
use sha2::{Digest as _, Sha256};
use storage::blob::memory::MemoryBlobs;
use storage::blob::{Blobs, ByteRange, Download, Error, Writer};
use tokio::time;

use super::cache::{CacheOptions, MediaCache};
use super::faults::Unchecked;
use super::fetch::{Fetcher, PAUSE};
use super::generation::Generation;
use super::player::{Player, TIMEOUT, Viewer};
use super::slice::{MediaFile, Owner, SLICE_BYTES};

const SLICE: u64 = SLICE_BYTES as u64;
const FETCH_BYTES: usize = 512 << 20;

/// Counts the requested bytes, and can cut responses short.
struct Bucket {
    blobs: MemoryBlobs,
    requested: AtomicU64,
    chunks_max: AtomicU64,
    /// If set, responses share a narrow line.
    line: OnceLock<Arc<tokio::sync::Mutex<()>>>,
}

impl Blobs for Bucket {
    fn read<'a>(
        &'a self,
        key: &'a str,
        wanted: ByteRange,
    ) -> BoxFuture<'a, Result<Download, Error>> {
        Box::pin(async move {
            let found = self.blobs.read(key, wanted).await?;
            let Range { start, end } = found.range;
            self.requested.fetch_add(end - start, Relaxed);
            let chunks_max = usize::try_from(self.chunks_max.load(Relaxed)).unwrap();
            let broken = stream::iter([Err(super::fetch::unavailable("reset"))]);
            let mut stream = found.stream.take(chunks_max).chain(broken).boxed();
            if let Some(line) = self.line.get() {
                stream = warming::through_line(line.clone(), stream);
            }
            Ok(Download { stream, ..found })
        })
    }
    fn create<'a>(
        &'a self,
        key: &'a str,
        kind: &'a str,
    ) -> BoxFuture<'a, Result<Box<dyn Writer>, Error>> {
        Box::pin(self.blobs.create(key, kind))
    }
    fn put<'a>(
        &'a self,
        key: &'a str,
        kind: &'a str,
        body: Bytes,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(self.blobs.put(key, kind, body))
    }
    fn size<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(self.blobs.size(key))
    }
    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(self.blobs.delete(key))
    }
    fn list(&self, prefix: &str) -> BoxStream<'static, Result<(String, u64), Error>> {
        self.blobs.list(prefix)
    }
}

struct Node {
    bucket: Arc<Bucket>,
    fetcher: Fetcher,
    cache: Option<MediaCache>,
}

struct Video {
    file: MediaFile,
    body: Bytes,
}

impl Node {
    /// Starts without a cache.
    fn new() -> Self {
        let bucket = Arc::new(Bucket {
            blobs: MemoryBlobs::new(1 << 30),
            requested: 0.into(),
            chunks_max: 99.into(),
            line: OnceLock::new(),
        });
        let fetcher = Fetcher::new(bucket.clone(), Arc::new(Unchecked), None, FETCH_BYTES);
        let cache = None;
        Self {
            bucket,
            fetcher,
            cache,
        }
    }

    fn restart(&mut self, directory: &Path, bytes_max: u64, reserve_bytes: u64) -> MediaCache {
        let options = CacheOptions {
            directory: directory.to_owned(),
            memory_bytes: 64 << 20,
            bytes_max,
            reserve_bytes,
            open_files_max: 1_024,
        };
        let cache = MediaCache::open(options).unwrap();
        self.cache = Some(cache.clone());
        self.fetcher = Fetcher::new(
            self.bucket.clone(),
            Arc::new(Unchecked),
            self.cache.clone(),
            FETCH_BYTES,
        );
        cache
    }

    async fn publish(&self, id: u64, bytes: u64) -> Video {
        let mut rng = Rng::new(id);
        let pattern: Vec<u8> = (0..4_099)
            .map(|_| rng.next_u64().to_le_bytes()[0])
            .collect();
        let length = usize::try_from(bytes).unwrap();
        let body = Bytes::from(pattern.repeat(length / pattern.len() + 1)).slice(..length);
        let blob = BlobRef {
            key: format!("v{id}"),
            bytes,
            sha256: Sha256::digest(&body).into(),
            content_type: "video/mp4".to_owned(),
        };
        self.bucket.put(&blob.key, "", body.clone()).await.unwrap();
        let owner = Some(Owner::Video(VideoId(id)));
        let file = MediaFile {
            owner,
            blob,
            generation: Generation::default(),
        };
        Video { file, body }
    }

    async fn play(
        &self,
        video: &Video,
        range: Range<u64>,
        slot: Option<FileSlot>,
    ) -> Result<BoxStream<'static, Result<Bytes, Error>>, Error> {
        let viewer = Viewer { client: None, slot };
        let player = Player::new(&self.fetcher, video.file.clone(), range, viewer);
        Ok(player.play().await?.boxed())
    }

    async fn check(&self, video: &Video, range: Range<u64>, slot: Option<FileSlot>) {
        let mut frames = self.play(video, range.clone(), slot).await.unwrap();
        let mut position = usize::try_from(range.start).unwrap();
        while let Some(frame) = frames.try_next().await.unwrap() {
            assert!(video.body[position..].starts_with(&frame), "{range:?}");
            position += frame.len();
        }
        assert_eq!(position as u64, range.end);
    }

    /// Checks the whole video and random ranges, with and without `sendfile`.
    async fn check_all(&self, video: &Video) {
        let bytes = video.file.blob.bytes;
        let mut rng = Rng::new(7);
        for round in 0..20 {
            let start = rng.below(bytes);
            let end = bytes.min(start + 1 + rng.below(1 << round.max(4)));
            let slot = (round % 2 == 1).then(FileSlot::default);
            self.check(video, start..end, slot).await;
        }
        self.check(video, 0..bytes, None).await;
        self.check(video, 0..bytes, Some(FileSlot::default())).await;
    }

    /// Waits until all fetches have ended, and returns the bytes that they requested since the last call.
    async fn requested(&self) -> u64 {
        let is_idle = || async { self.fetcher.is_idle().then_some(()) };
        wait::until("the fetches to end", wait::TIMEOUT, is_idle).await;
        self.bucket.requested.swap(0, Relaxed)
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

#[tokio::test]
async fn a_crowd_causes_one_fetch_and_the_cache_outlasts_the_node_and_the_bucket() {
    let mut node = Node::new();
    let directory = tempfile::tempdir().unwrap();
    let cache = node.restart(directory.path(), 1 << 30, 0);
    let video = node.publish(1, 4_000_000).await;
    node.bucket.blobs.set_slow(Duration::from_millis(20));
    future::join_all((0..200).map(|_| node.check(&video, 0..4_000_000, None))).await;
    assert_eq!(node.requested().await, 4_000_000);
    let stats = cache.stats();
    assert_eq!(stats.miss_bytes, 4_000_000);
    assert_eq!(stats.hit_bytes, 199 * 4_000_000);
    node.bucket.blobs.set_rejecting(true);
    node.check_all(&video).await;
    node.restart(directory.path(), 1 << 30, 0);
    node.check_all(&video).await;
}

#[tokio::test]
async fn read_ahead_grows_with_what_a_viewer_has_watched() {
    let mut node = Node::new();
    let directory = tempfile::tempdir().unwrap();
    node.restart(directory.path(), 1 << 30, 0);
    for (watched, slices) in [(100_000, 1), (400_000, 2), (1_200_000, 5)] {
        let video = node.publish(watched, 20 * SLICE).await;
        let mut frames = node.play(&video, 0..20 * SLICE, None).await.unwrap();
        let mut sent = 0;
        while sent < watched {
            sent += frames.next().await.unwrap().unwrap().len() as u64;
        }
        drop(frames);
        assert_eq!(node.requested().await, slices * SLICE, "{watched}");
    }
}

#[tokio::test]
async fn corrupt_truncated_and_missing_files_are_misses() {
    let mut node = Node::new();
    let directory = tempfile::tempdir().unwrap();
    node.restart(directory.path(), 1 << 30, 0);
    let video = node.publish(1, 5 * SLICE).await;
    node.check_all(&video).await;
    node.requested().await;
    let paths = files(directory.path());
    let mut flipped = fs::read(&paths[0]).unwrap();
    flipped[300_000] ^= 1;
    fs::write(&paths[0], &flipped).unwrap();
    // As after a crash during a fill.
    fs::write(&paths[1], &fs::read(&paths[1]).unwrap()[..100_000]).unwrap();
    let cache = node.restart(directory.path(), 1 << 30, 0);
    fs::remove_file(&paths[2]).unwrap();
    node.check_all(&video).await;
    assert_eq!(node.requested().await, 3 * SLICE);
    node.check_all(&video).await;
    assert_eq!(node.requested().await, 0);
    assert_eq!(files(directory.path()).len(), 5);

    // No file can be read or created now.
    fs::remove_dir_all(directory.path()).unwrap();
    node.check_all(&video).await;
    node.requested().await;
    cache.trim().await.unwrap();
    node.check_all(&video).await;
    node.requested().await;
    assert_eq!(files(directory.path()).len(), 5);
}

#[tokio::test]
async fn a_blob_that_does_not_match_its_hash_is_not_kept() {
    let mut node = Node::new();
    let directory = tempfile::tempdir().unwrap();
    let cache = node.restart(directory.path(), 1 << 30, 0);
    let mut video = node.publish(1, 2 * SLICE).await;
    video.file.blob.sha256[31] ^= 1;
    node.check(&video, 0..2 * SLICE, None).await;
    node.requested().await;
    cache.trim().await.unwrap();
    assert_eq!(files(directory.path()).len(), 0);
}

#[tokio::test]
async fn the_cache_stays_within_its_limit_and_yields_to_the_reserve() {
    let mut node = Node::new();
    let directory = tempfile::tempdir().unwrap();
    let video = node.publish(1, 12 * SLICE).await;
    for (bytes_max, reserve_bytes, kept) in [(4 * SLICE, 0, 4), (1 << 30, u64::MAX, 0)] {
        let cache = node.restart(directory.path(), bytes_max, reserve_bytes);
        node.check_all(&video).await;
        node.requested().await;
        cache.trim().await.unwrap();
        assert_eq!(files(directory.path()).len(), kept);
    }
}

#[tokio::test]
async fn interrupted_responses_are_resumed_and_a_truncated_blob_is_missing() {
    let node = Node::new();
    let mut video = node.publish(1, 700_000).await;
    node.bucket.chunks_max.store(1, Relaxed);
    node.check_all(&video).await;
    node.requested().await;
    video.file.blob.bytes += 1;
    let frames = node.play(&video, 0..700_001, None).await.unwrap();
    let broken = frames.try_collect::<Vec<_>>().await.map(drop);
    assert!(matches!(broken, Err(Error::NotFound { .. })), "{broken:?}");
}

#[tokio::test(start_paused = true)]
async fn a_paused_player_holds_no_buffer_and_survives_a_restart_of_the_bucket() {
    let node = Node::new();
    let video = node.publish(1, 1_000_000).await;
    let mut frames = node.play(&video, 0..1_000_000, None).await.unwrap();
    let first = frames.next().await.unwrap().unwrap();
    node.bucket.blobs.set_down(true);
    let second = frames.next().await.unwrap().unwrap();
    time::sleep(3 * PAUSE).await;
    assert!(node.fetcher.is_idle());

    let abandoned = node.play(&video, 0..10, None).await.unwrap();
    let broken = abandoned.try_collect::<Vec<_>>().await;
    assert!(matches!(broken, Err(Error::Unavailable { .. })));
    let restart = async {
        time::sleep(TIMEOUT / 2).await;
        node.bucket.blobs.set_down(false);
    };
    let (rest, ()) = tokio::join!(frames.try_collect::<Vec<_>>(), restart);
    assert!([first, second, rest.unwrap().concat().into()].concat() == video.body);
    node.requested().await;
    node.bucket.blobs.set_rejecting(true);
    let rejected = node.play(&video, 0..1, None).await.map(drop);
    assert!(matches!(rejected, Err(Error::Rejected { .. })));
}
