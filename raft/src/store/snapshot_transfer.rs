//! Sends snapshots to other nodes, and receives them.
//!
//! An interrupted transfer resumes where it stopped. Otherwise a large snapshot would never complete over a
//! link that fails every few minutes:
//!
//! ```text
//! leader                                            node 4
//! how much do you have of snapshot "a"?             nothing
//! snapshot "a" from byte 0 …                        keeps 300 MB when the link fails
//! how much do you have of snapshot "a"?             300 MB
//! snapshot "a" from byte 300 M …                    complete
//! ```
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use model::id::NodeId;
use parking_lot::{Mutex, MutexGuard};
use storage::state::{SnapshotInfo, SnapshotSink};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use transport::network::{self, PeerId};

use crate::store::snapshot::{Durability, SnapshotData};

/// Received bytes that are written at once: switching threads for each small chunk would cost more than the
/// writing.
const WRITE_BYTES: usize = 1 << 20;
/// How long the beginning of a snapshot waits on the receiver's disk for the rest, and how long the sender keeps
/// the snapshot for that.
const KEPT_FOR: Duration = Duration::from_secs(600);

/// The snapshots that come to this node.
pub(crate) struct IncomingSnapshots {
    /// One comes in at a time.
    pub(crate) permits: Semaphore,
    beginning: Mutex<Option<PartialSnapshot>>,
}

/// A snapshot whose transfer was interrupted.
struct PartialSnapshot {
    id: String,
    arrived: ArrivedPart,
    until: Instant,
}

/// The part of a snapshot that has arrived.
pub(crate) struct ArrivedPart {
    sink: Box<dyn SnapshotSink>,
    bytes: u64,
}

/// Why a snapshot did not arrive, and the part that did, if the rest may follow.
pub(crate) struct BrokenTransfer {
    pub(crate) reason: String,
    pub(crate) arrived: Option<ArrivedPart>,
}

impl From<io::Error> for BrokenTransfer {
    fn from(error: io::Error) -> Self {
        Self {
            reason: error.to_string(),
            arrived: None,
        }
    }
}

impl Default for IncomingSnapshots {
    fn default() -> Self {
        Self {
            permits: Semaphore::new(1),
            beginning: Mutex::default(),
        }
    }
}

impl IncomingSnapshots {
    /// Returns how many bytes of the snapshot `id` this node has kept.
    pub(crate) fn kept_bytes(&self, id: &str) -> u64 {
        let beginning = self.lock();
        let beginning = beginning.as_ref().filter(|it| it.id == id);
        beginning.map_or(0, |it| it.arrived.bytes)
    }

    /// Takes the first `bytes` of the snapshot `id`. What was kept of another one is removed.
    pub(crate) fn take(&self, id: &str, bytes: u64) -> Option<ArrivedPart> {
        let beginning = self.lock().take()?;
        let fits = beginning.id == id && beginning.arrived.bytes == bytes;
        fits.then_some(beginning.arrived)
    }

    /// Keeps the beginning of the snapshot `id`.
    pub(crate) fn keep(&self, id: String, arrived: ArrivedPart) {
        let beginning = PartialSnapshot {
            id,
            arrived,
            until: Instant::now() + KEPT_FOR,
        };
        let replaced = self.lock().replace(beginning);
        // Outside the lock, because this removes files.
        drop(replaced);
    }

    /// Removes the beginning of a snapshot whose rest did not follow.
    pub(crate) fn tidy(&self) {
        let late = self.lock().take_if(|it| it.until <= Instant::now());
        drop(late);
    }

    fn lock(&self) -> MutexGuard<'_, Option<PartialSnapshot>> {
        self.beginning.lock()
    }
}

/// The peers that get a snapshot from this node, until they have caught up.
///
/// For them, the latest snapshot stays the latest one (see `snapshot_schedule`), and the log behind it stays too.
/// With a newer snapshot, a transfer that was interrupted would begin again. Over a slow link, that could continue forever.
#[derive(Default)]
pub(crate) struct OutgoingSnapshots(Mutex<BTreeMap<PeerId, SnapshotTarget>>);

/// A peer that needs the latest snapshot.
struct SnapshotTarget {
    /// Transfers in progress.
    transfers: u32,
    /// The last entry that the peer was known to have.
    replicated: u64,
    /// Without any progress, nothing is kept for the peer from this moment on.
    until: Instant,
}

/// One transfer to a peer. It ends when this is dropped.
pub(crate) struct OutgoingTransfer {
    all: Arc<OutgoingSnapshots>,
    peer: PeerId,
}

impl OutgoingSnapshots {
    /// Records that a transfer to `peer` begins.
    pub(crate) fn begin(self: &Arc<Self>, peer: PeerId) -> OutgoingTransfer {
        let new = SnapshotTarget {
            transfers: 0,
            replicated: 0,
            until: Instant::now() + KEPT_FOR,
        };
        self.lock().entry(peer).or_insert(new).transfers += 1;
        let all = Arc::clone(self);
        OutgoingTransfer { all, peer }
    }

    pub(crate) fn is_sending(&self, peer: PeerId) -> bool {
        self.lock().get(&peer).is_some_and(|it| it.transfers > 0)
    }

    /// Returns whether a peer still needs the latest snapshot or the log behind it.
    ///
    /// `replicated` has the last entry of each follower. A follower that has the entry `enough` needs no
    /// snapshot, even if a newer one is taken.
    pub(crate) fn is_needed(&self, replicated: &BTreeMap<NodeId, u64>, enough: u64) -> bool {
        let now = Instant::now();
        let mut targets = self.lock();
        targets.retain(|peer, target| {
            // It is no member any more, or this node does not lead.
            let Some(&has) = replicated.get(&NodeId(peer.0)) else {
                return false;
            };
            if target.transfers > 0 || has > target.replicated {
                target.until = now + KEPT_FOR;
            }
            target.replicated = has;
            target.transfers > 0 || (has < enough && now < target.until)
        });
        !targets.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PeerId, SnapshotTarget>> {
        self.0.lock()
    }
}

impl Drop for OutgoingTransfer {
    fn drop(&mut self) {
        if let Some(target) = self.all.lock().get_mut(&self.peer) {
            target.transfers = target.transfers.saturating_sub(1);
        }
    }
}

impl ArrivedPart {
    /// Begins with an empty part.
    pub(crate) async fn nothing(durability: &Durability) -> io::Result<Self> {
        let state = Arc::clone(&durability.state);
        let sink = durability.work(move || state.receive_snapshot()).await?;
        Ok(Self { sink, bytes: 0 })
    }

    async fn write(mut self, durability: &Durability, chunks: Vec<Bytes>) -> io::Result<Self> {
        let write = move || {
            for chunk in chunks {
                self.sink.write(&chunk)?;
                self.bytes += chunk.len() as u64;
            }
            Ok(self)
        };
        durability.work(write).await
    }
}

/// Writes the rest of an incoming snapshot to this disk, behind the part that has `arrived`. Checks that the
/// whole is undamaged, and the one announced by `marker` and `bytes`.
///
/// # Errors
/// Text for the sender, when the transfer was interrupted, the disk failed or the snapshot is not the one
/// announced.
pub(crate) async fn receive(
    durability: &Arc<Durability>,
    mut arrived: ArrivedPart,
    (marker, bytes): (Bytes, u64),
    mut chunks: mpsc::Receiver<Result<Bytes, network::Error>>,
) -> Result<SnapshotInfo, BrokenTransfer> {
    let mut gathered = Vec::new();
    let mut count = 0;
    let mut end = Ok(());
    while let Some(chunk) = chunks.recv().await {
        match chunk {
            Ok(chunk) => {
                count += chunk.len();
                gathered.push(chunk);
            }
            Err(error) => {
                end = Err(error.to_string());
                break;
            }
        }
        if count >= WRITE_BYTES {
            let full = std::mem::take(&mut gathered);
            arrived = arrived.write(durability, full).await?;
            count = 0;
        }
    }
    arrived = arrived.write(durability, gathered).await?;
    if let Err(reason) = end {
        let arrived = Some(arrived);
        return Err(BrokenTransfer { reason, arrived });
    }
    let state = Arc::clone(durability);
    let finish = move || {
        let info = arrived.sink.finish()?;
        state.tidy()?;
        Ok(info)
    };
    let info = durability.work(finish).await?;
    if info.marker != marker || info.bytes != bytes {
        return Err(BrokenTransfer {
            reason: "the received snapshot does not match the announced one".to_owned(),
            arrived: None,
        });
    }
    Ok(info)
}

/// Reads the bytes of `snapshot` into `chunks`, without the first `skipped`. Ends early when the receiver is
/// gone.
///
/// Each chunk is a short task on another thread: one that waited there for a slow peer would delay all other
/// blocking work.
pub(crate) async fn send(
    snapshot: SnapshotData,
    mut skipped: u64,
    chunks: mpsc::Sender<Bytes>,
) -> io::Result<()> {
    let SnapshotData { durability, info } = snapshot;
    let state = Arc::clone(&durability.state);
    let open = move || state.snapshot_chunks(&info.id);
    let mut stream = durability.work(open).await?;
    loop {
        let read = move || {
            let next = stream.next().transpose()?;
            Ok((next, stream))
        };
        let (next, rest) = durability.work(read).await?;
        let Some(mut chunk) = next else {
            return Ok(());
        };
        let skip = usize::try_from(skipped).map_or(chunk.len(), |skipped| skipped.min(chunk.len()));
        skipped -= skip as u64;
        let chunk = chunk.split_off(skip);
        // Also an empty one: the network gives up a transfer that has no chunk to send for too long.
        if chunks.send(chunk).await.is_err() {
            return Ok(());
        }
        stream = rest;
    }
}
