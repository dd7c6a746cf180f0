//! An in-memory state for tests and simulations.
//!
//! Like the real state, it tracks which commits are durable. [`MemoryState::reopen`] returns the state after a
//! clean shutdown. [`MemoryState::crash`] returns the minimum that survives a kill or a power failure. Its
//! snapshot format is incompatible with that of the real state.
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use model::engine::overlay::Changes;
use model::engine::view::Pair;
use model::error::Fault;
use parking_lot::{Mutex, MutexGuard};
use sha2::{Digest as _, Sha256};

use super::common::snapshot_cancelled;
use super::versioned_map::{VersionedMap, VersionedMapView};
use super::{MarkedView, SnapshotInfo, SnapshotSink, StateStore, key};

const CHUNK_BYTES_MAX: usize = 1 << 20;
const HASH_BYTES: usize = 32;

/// A state in memory. Clones share it.
#[derive(Clone, Default)]
pub struct MemoryState {
    inner: Arc<Mutex<MemoryStateInner>>,
}

#[derive(Default)]
struct MemoryStateInner {
    versions: Arc<Mutex<VersionedMap>>,
    marker: Bytes,
    durable_marker: Bytes,
    /// The markers of the versions that are not durable yet.
    markers: BTreeMap<u64, Bytes>,
    /// The newest is the last. Each id occurs once.
    snapshots: Vec<Snapshot>,
    end: Option<String>,
}

#[derive(Clone)]
struct Snapshot {
    info: SnapshotInfo,
    stream: Bytes,
}

impl MemoryState {
    /// Creates an empty state.
    #[must_use]
    pub fn new() -> MemoryState {
        MemoryState::default()
    }

    /// Makes all later calls fail, like a broken disk. Existing views still work.
    pub fn fail(&self, reason: &str) {
        self.lock().end = Some(reason.to_owned());
    }

    /// Returns the state as it is after a close and a new opening. The old handle fails from now on.
    #[must_use]
    pub fn reopen(&self) -> MemoryState {
        self.reborn(u64::MAX)
    }

    /// Returns the state after a kill or a power cut that left only the durable commits. The old handle
    /// fails from now on.
    #[must_use]
    pub fn crash(&self) -> MemoryState {
        self.reborn(0)
    }

    /// Like [`MemoryState::crash`], but the first `commits` commits after the durable ones
    /// are left, too.
    #[must_use]
    pub fn crash_leaving(&self, commits: u64) -> MemoryState {
        self.reborn(commits)
    }

    fn reborn(&self, commits: u64) -> MemoryState {
        let mut inner = self.lock();
        inner.end = Some("this state was replaced by a reopened one".to_owned());
        let (marker, pairs) = {
            let versions = inner.versions.lock();
            let left = versions.durable.saturating_add(commits).min(versions.now);
            let marker = inner.markers.get(&left).unwrap_or(&inner.durable_marker);
            (marker.clone(), versions.pairs(left))
        };
        let mut versions = VersionedMap::default();
        versions.replace(pairs);
        versions.durable = versions.now;
        let reborn = MemoryStateInner {
            versions: Arc::new(Mutex::new(versions)),
            durable_marker: marker.clone(),
            markers: BTreeMap::new(),
            marker,
            snapshots: inner.snapshots.clone(),
            end: None,
        };
        MemoryState {
            inner: Arc::new(Mutex::new(reborn)),
        }
    }

    fn lock(&self) -> MutexGuard<'_, MemoryStateInner> {
        self.inner.lock()
    }

    fn alive(&self) -> Result<MutexGuard<'_, MemoryStateInner>, Fault> {
        let inner = self.lock();
        match &inner.end {
            Some(reason) => Err(Fault(reason.clone())),
            None => Ok(inner),
        }
    }
}

impl StateStore for MemoryState {
    fn read(&self) -> Result<MarkedView, Fault> {
        let inner = self.alive()?;
        Ok(MarkedView {
            view: Arc::new(VersionedMapView::now(&inner.versions)),
            marker: inner.marker.clone(),
        })
    }

    fn commit(&self, changes: Changes, marker: Bytes) -> Result<(), Fault> {
        key::check(&changes)?;
        let mut inner = self.alive()?;
        let version = {
            let mut versions = inner.versions.lock();
            versions.commit(changes);
            versions.now
        };
        inner.markers.insert(version, marker.clone());
        inner.marker = marker;
        Ok(())
    }

    fn make_durable(&self) -> Result<Bytes, Fault> {
        let mut inner = self.alive()?;
        inner.make_durable();
        Ok(inner.marker.clone())
    }

    fn build_snapshot_while(&self, is_wanted: &dyn Fn() -> bool) -> Result<SnapshotInfo, Fault> {
        let mut inner = self.alive()?;
        if !is_wanted() {
            return Err(snapshot_cancelled());
        }
        inner.make_durable();
        let pairs = {
            let versions = inner.versions.lock();
            versions.pairs(versions.now)
        };
        let stream = encode(&inner.marker, &pairs)?;
        let snapshot = decode(&stream)?.0;
        Ok(inner.keep(snapshot))
    }

    fn snapshots(&self) -> Result<Vec<SnapshotInfo>, Fault> {
        let inner = self.alive()?;
        let snapshots = inner.snapshots.iter();
        Ok(snapshots.map(|snapshot| snapshot.info.clone()).collect())
    }

    fn drop_snapshot(&self, id: &str) -> Result<(), Fault> {
        self.alive()?
            .snapshots
            .retain(|snapshot| snapshot.info.id != id);
        Ok(())
    }

    fn snapshot_chunks(
        &self,
        id: &str,
    ) -> Result<Box<dyn Iterator<Item = Result<Bytes, Fault>> + Send>, Fault> {
        let mut stream = self.alive()?.find(id)?.stream;
        Ok(Box::new(std::iter::from_fn(move || {
            let bytes = stream.len().min(CHUNK_BYTES_MAX);
            (bytes > 0).then(|| Ok(stream.split_to(bytes)))
        })))
    }

    fn receive_snapshot(&self) -> Result<Box<dyn SnapshotSink>, Fault> {
        drop(self.alive()?);
        Ok(Box::new(MemoryReceiver {
            state: self.clone(),
            stream: Vec::new(),
        }))
    }

    fn install_snapshot(&self, id: &str) -> Result<(), Fault> {
        let mut inner = self.alive()?;
        let snapshot = inner.find(id)?;
        let (_, pairs) = decode(&snapshot.stream)?;
        inner.versions.lock().replace(pairs);
        inner.marker = snapshot.info.marker;
        inner.make_durable();
        Ok(())
    }
}

impl MemoryStateInner {
    fn make_durable(&mut self) {
        let mut versions = self.versions.lock();
        versions.durable = versions.now;
        drop(versions);
        self.markers.clear();
        self.durable_marker = self.marker.clone();
    }

    fn find(&self, id: &str) -> Result<Snapshot, Fault> {
        let mut snapshots = self.snapshots.iter();
        snapshots
            .find(|snapshot| snapshot.info.id == id)
            .cloned()
            .ok_or_else(|| Fault(format!("snapshot {id} does not exist")))
    }

    fn keep(&mut self, snapshot: Snapshot) -> SnapshotInfo {
        let info = snapshot.info.clone();
        self.snapshots.retain(|other| other.info.id != info.id);
        self.snapshots.push(snapshot);
        info
    }
}

/// A snapshot that is being received.
struct MemoryReceiver {
    state: MemoryState,
    stream: Vec<u8>,
}

impl SnapshotSink for MemoryReceiver {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Fault> {
        self.stream.extend_from_slice(chunk);
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<SnapshotInfo, Fault> {
        let (snapshot, _) = decode(&self.stream)?;
        let mut inner = self.state.alive()?;
        Ok(inner.keep(snapshot))
    }
}

/// The stream consists of the SHA-256 of the rest, then the marker and the pairs.
fn encode(marker: &[u8], pairs: &[Pair]) -> Result<Bytes, Fault> {
    let body = postcard::to_vec(&(marker, pairs))
        .map_err(|error| Fault(format!("the snapshot cannot be written: {error}")))?;
    let mut stream = Sha256::digest(&body).to_vec();
    stream.extend_from_slice(&body);
    Ok(stream.into())
}

fn decode(stream: &[u8]) -> Result<(Snapshot, Vec<Pair>), Fault> {
    let corrupted = || Fault("the snapshot is corrupt".to_owned());
    let (hash, body) = stream
        .split_first_chunk::<HASH_BYTES>()
        .ok_or_else(corrupted)?;
    if Sha256::digest(body)[..] != hash[..] {
        return Err(corrupted());
    }
    let (marker, pairs): (Vec<u8>, Vec<Pair>) =
        postcard::from_bytes(body).map_err(|_| corrupted())?;
    let snapshot = Snapshot {
        info: SnapshotInfo {
            id: hex::encode(&hash[..16]),
            marker: marker.into(),
            bytes: stream.len() as u64,
        },
        stream: Bytes::copy_from_slice(stream),
    };
    Ok((snapshot, pairs))
}
