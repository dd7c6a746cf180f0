//! Streams a range of a file to one player, from the cache or from a fetch, and reads ahead.
use std::collections::btree_map::{BTreeMap, Entry};
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use api_common::http::sendfile::FileSlot;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use storage::blob::Error;
use tokio::time::{self, Instant};

use crate::delivery::cache::MediaCache;
use crate::delivery::fetch::{Fetch, Fetcher, unavailable};
use crate::delivery::slice::{MediaFile, SLICE_BYTES, locate};

/// The response begins after this time even if its first bytes are missing: some players time out when they
/// see no response for eight seconds.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a player waits for memory, or for a bucket that is down, before its response is aborted.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// The number of bytes sent after which read-ahead grows by a slice. It begins small, because most viewers swipe
/// away early.
const READ_AHEAD_AFTER: [u64; 4] = [256 << 10, 1 << 20, 2 << 20, 4 << 20];

/// Who receives a file.
#[derive(Clone, Default)]
pub struct Viewer {
    pub client: Option<IpAddr>,
    /// Set if the connection can use `sendfile`.
    pub slot: Option<FileSlot>,
}

/// The body of one response.
pub struct Player {
    fetcher: Fetcher,
    file: MediaFile,
    viewer: Viewer,
    /// The bytes that are not sent yet.
    range: Range<u64>,
    sent: u64,
    /// The fetches of the current and the following slices, by index.
    fetches: BTreeMap<u64, Fetch>,
    /// The last slice that read-ahead has considered.
    read_ahead: u64,
    /// A slice that the cache failed to read.
    unreadable: Option<u64>,
}

impl Player {
    /// `range` must be within the file, and not empty.
    pub fn new(fetcher: &Fetcher, file: MediaFile, range: Range<u64>, viewer: Viewer) -> Self {
        Self {
            fetcher: fetcher.clone(),
            file,
            viewer,
            range,
            sent: 0,
            fetches: BTreeMap::new(),
            read_ahead: 0,
            unreadable: None,
        }
    }

    /// Returns whether the response can begin without the bucket.
    pub fn is_cached(&self) -> bool {
        self.fetcher.is_cached(&self.file, locate(&self.range).0)
    }

    /// Asks the nodes of the zone whether the response can begin from one of their caches.
    pub async fn is_cached_by_peer(&self) -> bool {
        let index = locate(&self.range).0;
        self.fetcher.is_cached_by_peer(&self.file, index).await
    }

    /// Waits for the first bytes, and returns the body. If the bucket is unavailable, the body is returned anyway
    /// and waits for it: browsers treat a 503 as final, but retry after a broken connection.
    ///
    /// # Errors
    /// When the bucket has no such blob or a corrupt one, or rejects the request. Later errors end the stream.
    pub async fn play(
        mut self,
    ) -> Result<impl Stream<Item = Result<Bytes, Error>> + Send + 'static, Error> {
        let first = match time::timeout(BEGIN_TIMEOUT, self.next()).await {
            Err(_) | Ok(Err(Error::Unavailable { .. })) => None,
            Ok(frame) => Some(Ok(frame?)),
        };
        let rest = stream::try_unfold(self, |mut player| async {
            if player.range.is_empty() {
                return Ok(None);
            }
            Ok(Some((player.next_patiently().await?, player)))
        });
        Ok(stream::iter(first).chain(rest))
    }

    async fn next_patiently(&mut self) -> Result<Bytes, Error> {
        let begun = Instant::now();
        loop {
            match self.next().await {
                Err(Error::Unavailable { .. }) if begun.elapsed() < TIMEOUT => {
                    time::sleep(RETRY_EVERY).await;
                }
                result => return result,
            }
        }
    }

    /// Returns the next frame. Cancel safe.
    async fn next(&mut self) -> Result<Bytes, Error> {
        self.fetcher.check_intact(&self.file)?;
        self.follow_rotation();
        let (index, wanted) = locate(&self.range);
        self.fetches.retain(|slice, _| *slice >= index);
        self.fetches.values().for_each(Fetch::keep_alive);
        let mut frame = self.read(index, &wanted).await?;
        if frame.is_none() {
            // The player has paused for so long that its buffer was freed.
            frame = self.read(index, &wanted).await?;
        }
        let frame = frame.ok_or_else(|| unavailable("too many videos are being sent"))?;
        let bytes = frame.len() as u64;
        let is_hit = !self.fetches.get(&index).is_some_and(|fetch| fetch.is_own);
        let result = if is_hit { "hit" } else { "miss" };
        metrics::counter!("yin_media_sent_bytes_total", "result" => result).increment(bytes);
        if let Some(cache) = self.fetcher.cache(&self.file) {
            cache.count_sent(bytes, is_hit);
            // One pass through a slice is one use, however many requests it takes.
            if wanted.start == 0 {
                cache.touch(self.file.key(index));
            }
        }
        self.read_ahead(index);
        self.range.start += bytes;
        self.sent += bytes;
        Ok(frame)
    }

    /// Continues with the slices of a later generation. A response can last as long as its viewer pauses.
    fn follow_rotation(&mut self) {
        let current = self.fetcher.cache(&self.file).map(MediaCache::generation);
        if let Some(later) = current.filter(|it| *it > self.file.generation) {
            self.file.generation = later;
            self.fetches.clear();
            self.read_ahead = 0;
        }
    }

    async fn read(&mut self, index: u64, wanted: &Range<usize>) -> Result<Option<Bytes>, Error> {
        let fetcher = &self.fetcher;
        let file = &self.file;
        let key = self.file.key(index);
        if let Some(cache) = fetcher.cache(file)
            && self.unreadable != Some(index)
            && cache.contains(key)
        {
            let slot = self.viewer.slot.as_ref();
            match cache.read(key, wanted.clone(), slot).await {
                None => self.unreadable = Some(index),
                frame => return Ok(frame),
            }
        }
        let fetch = match self.fetches.entry(index) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let client = self.viewer.client;
                entry.insert(fetcher.fetch(client, file, index, TIMEOUT).await?)
            }
        };
        let frame = fetch.read(wanted).await;
        if !matches!(frame, Ok(Some(_))) {
            self.fetches.remove(&index);
        }
        frame
    }

    /// Starts to fetch the slices after slice `index`, but none beyond the requested range.
    fn read_ahead(&mut self, index: u64) {
        let steps = READ_AHEAD_AFTER.iter().filter(|after| self.sent >= **after);
        let last = (index + steps.count() as u64).min((self.range.end - 1) / SLICE_BYTES as u64);
        for index in self.read_ahead.max(index) + 1..=last {
            let fetch = self.fetcher.prefetch(self.viewer.client, &self.file, index);
            self.fetches.extend(fetch.map(|fetch| (index, fetch)));
            self.read_ahead = index;
        }
    }
}
