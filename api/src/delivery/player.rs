//! Streams a video from the bucket to a player in chunks. Each chunk is fetched when the player has consumed the
//! previous one.
//!
//! A chunk is read from the bucket at full speed, however slow the player is. A paused player therefore holds no
//! connection to the bucket and, after a few seconds, no memory: when it resumes, the rest of its chunk is fetched
//! again. The memory of all chunks is limited, and shared fairly among client addresses.
use std::net::IpAddr;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use memmap2::MmapMut;
use parking_lot::{Mutex, MutexGuard};
use storage::blob::{Blobs, ByteRange, Error};
use tokio::time::{self, Instant};

use crate::limits::fair_share::{Pool, Share};

/// The first piece is small, so that a video starts soon.
const PIECE_BYTES_FIRST: u64 = 256 << 10;
/// Quick players get larger pieces, slow ones smaller pieces.
const PIECE_BYTES_MAX: u64 = 1 << 20;
const PIECE_BYTES_MIN: u64 = 64 << 10;
const QUICK: Duration = Duration::from_secs(1);
const SLOW: Duration = Duration::from_secs(4);
/// All pieces in memory.
const PIECES_BYTES_MAX: u64 = 512 << 20;
/// The answer begins after this time even if the first piece is still missing: some players give up when they
/// see no answer for eight seconds.
const BEGIN_WITHIN: Duration = Duration::from_secs(5);
/// How long a player waits for memory, or for a bucket that is down, before its video breaks off.
const PATIENCE: Duration = Duration::from_secs(20);
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// Sent at a time, as copies, so that a connection never keeps a whole piece. Two of them fill its buffer.
const CHUNK_BYTES: usize = 6 << 10;
/// A player that takes nothing for this long is paused.
const PAUSE: Duration = Duration::from_secs(3);

/// All videos that are being sent. Clones share them.
#[derive(Clone)]
pub(crate) struct Players {
    watched: Arc<Mutex<WatchedPieces>>,
    memory: Pool<IpAddr>,
}

#[derive(Default)]
struct WatchedPieces {
    pieces: Vec<Weak<Piece>>,
    is_watching: bool,
}

/// What was fetched for one player and is not sent yet.
struct Piece(Mutex<UnsentBytes>);

struct UnsentBytes {
    /// `None` before the first piece, and after a pause.
    memory: Option<PieceMemory>,
    /// The bytes of the piece that are not sent yet.
    range: Range<usize>,
    taken: Instant,
}

/// Pages mapped for one piece: an allocator would keep them after their use.
struct PieceMemory {
    bytes: MmapMut,
    _share: Share<IpAddr>,
}

/// One video, or a part of one.
struct Playing {
    memory: Pool<IpAddr>,
    client: Option<IpAddr>,
    blobs: Arc<dyn Blobs>,
    key: String,
    /// The bytes that are not sent yet.
    range: Range<u64>,
    piece: Arc<Piece>,
    piece_bytes: u64,
    fetched: Instant,
}

impl Default for Players {
    fn default() -> Self {
        Self {
            watched: Arc::default(),
            memory: Pool::new(PIECES_BYTES_MAX),
        }
    }
}

impl Players {
    /// Streams the bytes `range` of a blob. The first piece is fetched before this returns, unless the bucket
    /// does not answer. Browsers take a 503 as final, but go on after a connection that broke. So the answer
    /// begins anyway, and its stream waits for the bucket.
    ///
    /// # Errors
    /// When the bucket has no such blob or a shorter one, or refuses. If a piece cannot be fetched later, the
    /// stream fails.
    pub(crate) async fn play(
        &self,
        client: Option<IpAddr>,
        blobs: &Arc<dyn Blobs>,
        key: &str,
        range: Range<u64>,
    ) -> Result<impl Stream<Item = Result<Bytes, Error>> + Send + 'static, Error> {
        let now = Instant::now();
        let mut playing = Playing {
            memory: self.memory.clone(),
            client,
            blobs: Arc::clone(blobs),
            key: key.to_owned(),
            range,
            piece: Arc::new(Piece(Mutex::new(UnsentBytes {
                memory: None,
                range: 0..0,
                taken: now,
            }))),
            piece_bytes: PIECE_BYTES_FIRST,
            fetched: now,
        };
        match time::timeout(BEGIN_WITHIN, playing.fetch()).await {
            Err(_) | Ok(Ok(()) | Err(Error::Unavailable { .. })) => {}
            Ok(Err(error)) => return Err(error),
        }
        self.watch(&playing.piece);
        Ok(stream::try_unfold(playing, |mut playing| async {
            let chunk = playing.next().await?;
            Ok(chunk.map(|chunk| (chunk, playing)))
        }))
    }

    fn watch(&self, piece: &Arc<Piece>) {
        let mut watched = self.lock();
        watched.pieces.push(Arc::downgrade(piece));
        if !watched.is_watching {
            watched.is_watching = true;
            tokio::spawn(self.clone().forget_paused());
        }
    }

    /// Drops the pieces of paused players, as long as there are players.
    async fn forget_paused(self) {
        loop {
            time::sleep(PAUSE).await;
            let mut watched = self.lock();
            watched.pieces.retain(|piece| {
                let piece = piece.upgrade();
                piece.inspect(|piece| piece.forget_if_paused()).is_some()
            });
            if watched.pieces.is_empty() {
                *watched = WatchedPieces::default();
                return;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, WatchedPieces> {
        self.watched.lock()
    }
}

impl Piece {
    fn unsent(&self) -> MutexGuard<'_, UnsentBytes> {
        self.0.lock()
    }

    fn forget_if_paused(&self) {
        let mut unsent = self.unsent();
        if unsent.taken.elapsed() >= PAUSE {
            unsent.memory = None;
            unsent.range = 0..0;
        }
    }

    fn take(&self) -> Bytes {
        let mut unsent = self.unsent();
        unsent.taken = Instant::now();
        let end = unsent.range.end.min(unsent.range.start + CHUNK_BYTES);
        let next = unsent.range.start..end;
        unsent.range.start = end;
        let memory = unsent.memory.as_ref();
        memory.map_or_else(Bytes::new, |memory| {
            Bytes::copy_from_slice(&memory.bytes[next])
        })
    }
}

impl Playing {
    /// The next bytes to send; `None` at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        if self.range.is_empty() {
            return Ok(None);
        }
        let mut chunk = self.piece.take();
        if chunk.is_empty() {
            self.adapt();
            self.fetch_patiently().await?;
            chunk = self.piece.take();
        }
        self.range.start += chunk.len() as u64;
        Ok(Some(chunk))
    }

    /// Chooses the next piece's size by how quickly the last one was taken.
    fn adapt(&mut self) {
        let taken_in = self.fetched.elapsed();
        let was_forgotten = self.piece.unsent().memory.is_none();
        self.piece_bytes = match self.piece_bytes {
            _ if was_forgotten => PIECE_BYTES_MIN,
            bytes if taken_in < QUICK => (2 * bytes).min(PIECE_BYTES_MAX),
            bytes if taken_in > SLOW => (bytes / 2).max(PIECE_BYTES_MIN),
            bytes => bytes,
        };
    }

    /// Fetches the next piece. If the bucket is down, it tries again for a while.
    async fn fetch_patiently(&mut self) -> Result<(), Error> {
        let begun = Instant::now();
        loop {
            match self.fetch().await {
                Err(Error::Unavailable { .. }) if begun.elapsed() < PATIENCE => {
                    time::sleep(RETRY_EVERY).await;
                }
                result => return result,
            }
        }
    }

    /// Reserves memory for the next piece, which gets smaller if memory is short.
    async fn room(&mut self) -> Result<Share<IpAddr>, Error> {
        let mut share = self.memory.share(self.client);
        if self.memory.has_plenty() && share.grow(self.piece_bytes) {
            return Ok(share);
        }
        self.piece_bytes = PIECE_BYTES_MIN;
        let memory = self
            .memory
            .amount_within(self.client, PIECE_BYTES_MIN, PATIENCE);
        memory.await.ok_or_else(|| Error::Unavailable {
            why: "too many videos are being sent".to_owned(),
        })
    }

    /// Fetches the next piece, or the part that comes before the bucket breaks off.
    async fn fetch(&mut self) -> Result<(), Error> {
        // The next piece needs this memory.
        self.piece.unsent().memory = None;
        let share = self.room().await?;
        let end = self.range.end.min(self.range.start + self.piece_bytes);
        let wanted = end - self.range.start;
        let part = ByteRange::Bounded(self.range.start, end - 1);
        let found = self.blobs.read(&self.key, part).await?;
        if found.range.end < end {
            // The blob was damaged after it was stored.
            return Err(Error::NotFound {
                key: format!("{} from byte {} on", self.key, found.range.end),
            });
        }
        let mut stream = found.stream;
        let unavailable = |why: String| Error::Unavailable { why };
        let size = usize::try_from(wanted).map_err(|error| unavailable(error.to_string()))?;
        let mut bytes = MmapMut::map_anon(size).map_err(|error| unavailable(error.to_string()))?;
        let mut filled = 0;
        while let Some(next) = stream.next().await {
            match next {
                Ok(chunk) => {
                    let room = bytes.get_mut(filled..filled + chunk.len());
                    let room = room.ok_or_else(|| {
                        unavailable("the bucket returned too many bytes".to_owned())
                    })?;
                    room.copy_from_slice(&chunk);
                    filled += chunk.len();
                }
                Err(error) if filled == 0 => return Err(error),
                Err(error) => {
                    tracing::debug!(%error, "reading a blob was interrupted: requesting the rest");
                    break;
                }
            }
        }
        if filled == 0 {
            return Err(unavailable("the bucket returned no data".to_owned()));
        }
        self.fetched = Instant::now();
        *self.piece.unsent() = UnsentBytes {
            memory: Some(PieceMemory {
                bytes,
                _share: share,
            }),
            range: 0..filled,
            taken: self.fetched,
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt;
    use storage::blob::memory::MemoryBlobs;

    use super::*;

    async fn bucket(bytes: usize) -> (MemoryBlobs, Arc<dyn Blobs>, Bytes) {
        let blobs = MemoryBlobs::new(64 << 20);
        let body: Bytes = (0..=250).cycle().take(bytes).collect();
        blobs.put("v", "video/mp4", body.clone()).await.unwrap();
        (blobs.clone(), Arc::new(blobs), body)
    }

    #[tokio::test]
    async fn any_part_comes_as_it_is() {
        let (_, blobs, body) = bucket(3_000_000).await;
        let players = Players::default();
        for range in [
            0..3_000_000,
            0..1,
            5..300_000,
            262_144..262_145,
            2_999_999..3_000_000,
        ] {
            let stream = players.play(None, &blobs, "v", range.clone());
            let stream = stream.await.unwrap();
            let sent: Vec<Bytes> = stream.try_collect().await.unwrap();
            let range = usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap();
            assert!(sent.concat() == body[range.clone()], "{range:?}");
        }
    }

    #[tokio::test]
    async fn a_blob_that_was_cut_is_missing() {
        let (_, blobs, body) = bucket(700_000).await;
        let players = Players::default();
        // It was larger when it was stored.
        let stream = players.play(None, &blobs, "v", 0..700_001).await.unwrap();
        let mut stream = Box::pin(stream);
        let mut sent = 0;
        let end = loop {
            match stream.next().await {
                Some(Ok(chunk)) => sent += chunk.len(),
                end => break end,
            }
        };
        assert!(sent < body.len(), "{sent}");
        assert!(matches!(end, Some(Err(Error::NotFound { .. }))), "{end:?}");
        let beyond = players.play(None, &blobs, "v", 700_000..700_001).await;
        assert!(matches!(beyond.map(drop), Err(Error::NotFound { .. })));
    }

    #[tokio::test(start_paused = true)]
    async fn a_player_that_pauses_holds_nothing_and_plays_on() {
        let (twin, blobs, body) = bucket(1_000_000).await;
        let players = Players::default();
        let stream = players.play(None, &blobs, "v", 0..1_000_000);
        let stream = stream.await.unwrap();
        let mut stream = Box::pin(stream);
        let first = stream.next().await.unwrap().unwrap();
        // The rest of the piece is in memory.
        twin.set_down(true);
        let second = stream.next().await.unwrap().unwrap();
        let piece = players.lock().pieces[0].upgrade().unwrap();
        assert!(piece.unsent().memory.is_some());
        time::sleep(3 * PAUSE).await;
        assert!(piece.unsent().memory.is_none());
        // The player does not notice a bucket that is down for a moment.
        let up_again = async move {
            time::sleep(PATIENCE / 2).await;
            twin.set_down(false);
        };
        tokio::spawn(up_again);
        let rest: Vec<Bytes> = stream.try_collect().await.unwrap();
        assert!([first, second, rest.concat().into()].concat() == body);
        drop(piece);
        time::sleep(2 * PAUSE).await;
        assert!(!players.lock().is_watching);
    }

    #[tokio::test(start_paused = true)]
    async fn a_bucket_that_restarts_stops_no_player() {
        let (twin, blobs, body) = bucket(10).await;
        let players = Players::default();
        let missing = players.play(None, &blobs, "w", 0..1).await.map(drop);
        assert!(matches!(missing, Err(Error::NotFound { .. })));
        twin.set_refusing(true);
        let refused = players.play(None, &blobs, "v", 0..1).await.map(drop);
        assert!(matches!(refused, Err(Error::Refused { .. })));
        twin.set_refusing(false);
        twin.set_down(true);
        let begin = async || players.play(None, &blobs, "v", 0..10).await.unwrap();
        let (waits, gives_up) = (begin().await, begin().await);
        let broken: Result<Vec<Bytes>, Error> = gives_up.try_collect().await;
        assert!(matches!(broken, Err(Error::Unavailable { .. })));
        tokio::spawn(async move {
            time::sleep(PATIENCE / 2).await;
            twin.set_down(false);
        });
        let sent: Vec<Bytes> = waits.try_collect().await.unwrap();
        assert!(sent.concat() == body);
    }
}
