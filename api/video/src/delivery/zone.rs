//! Requests slices from the other nodes of the zone, so that each leaves the bucket once. `slice_server` responds.
//!
//! Rendezvous hashing ranks the nodes for each slice. The first that accepts is its *owner*, and fetches it for all.
//! A node asks only those that rank above itself, so requests form no cycle even if the nodes disagree about who is
//! alive. Before a node uses the bucket, it looks for a *holder*: any peer that has the slice in its cache.
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::log_throttle::is_new_cause;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use model::id::NodeId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;
use tokio::time::{self, Instant};

use crate::delivery::fetch::RunningFetch;
use crate::delivery::generation::Generation;
use crate::delivery::slice::SliceKey;

/// The timeout of one request. A peer that is waiting for the bucket responds within a third of it.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long a peer may respond without any bytes.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for one slice from all its owners together, and again from a holder.
const SLICE_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of the search for a holder, unless the bucket is down.
const SEARCH_TIMEOUT: Duration = Duration::from_millis(250);
/// The search asks this many peers at most, unless the bucket is down.
const SEARCHED_MAX: usize = 16;
/// How long a peer is avoided after a failure.
pub(super) const SUSPENSION: Duration = Duration::from_secs(30);
/// The concurrency limit for each peer. The responses can take only half of the connection's send window, which
/// Raft shares.
const REQUESTS_MAX: usize = 32;

/// A node's connection to the other nodes of its zone.
pub trait ZoneNetwork: Send + Sync + 'static {
    /// Returns those that are alive, without this node.
    fn peers(&self) -> Vec<NodeId>;

    /// Returns the latest key rotation by which this node checks the certificates of its peers; 0 for none.
    fn rotation(&self) -> u64;

    /// Passes `body` to the [`SliceServer`](crate::delivery::slice_server::SliceServer) of `peer`, with a lower priority than Raft's. Returns
    /// its response, or after `timeout` at the latest, the reason why there is none.
    fn request(
        &self,
        peer: NodeId,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, String>>;
}

/// The request between nodes, with the offset of the first wanted byte in the slice. New fields and variants must come
/// last, here and in the types below.
pub(super) type Request = (SliceKey, usize, Action);

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Action {
    /// Asks whether the slice is cached.
    Probe,
    /// Reads from the cache, or from a fetch that is running.
    Read,
    /// Also starts a fetch if necessary.
    Fetch,
}

/// The beginning of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Status {
    /// The bytes that have arrived follow, perhaps none.
    Found,
    /// The peer lacks the slice, and will not fetch it.
    Declined,
    /// The peer's request to the bucket failed.
    BucketFailed,
}

pub(super) struct Zone {
    me: NodeId,
    network: Box<dyn ZoneNetwork>,
    peers: Mutex<BTreeMap<NodeId, Arc<Peer>>>,
}

pub(super) struct Peer {
    id: NodeId,
    requests: Semaphore,
    /// The last failure for which it is avoided, and its time.
    failure: Mutex<Option<(Failure, Instant)>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    Declined,
    Bucket,
    /// The peer responds, but gets the slice too slowly. Its cache is still of use.
    Slow,
    /// The peer does not respond, runs an older release, or violates the protocol.
    Error,
}

impl Zone {
    pub(super) fn new(me: NodeId, network: Box<dyn ZoneNetwork>) -> Self {
        let peers = Mutex::default();
        Self { me, network, peers }
    }

    /// Returns whether the network already rejects the keys that were replaced before `generation`. It learns of a
    /// rotation shortly after the state does.
    pub(super) fn is_trusted(&self, generation: Generation) -> bool {
        self.network.rotation() >= generation.rotation
    }

    /// Appends what the owner of a slice delivers, unless that is this node.
    pub(super) async fn read_from_owner(&self, fetch: &RunningFetch) {
        let key = fetch.key();
        let own_rank = rank(self.me, key);
        let deadline = Instant::now() + SLICE_TIMEOUT;
        let mut owners = self.ranked(key);
        owners.retain(|peer| rank(peer.id, key) > own_rank && peer.suspension().is_none());
        for peer in owners {
            match self.read(&peer, Action::Fetch, fetch, deadline).await {
                Err(Failure::Declined | Failure::Error) => {}
                // The next owner would depend on the same bucket.
                Ok(()) | Err(Failure::Bucket | Failure::Slow) => return,
            }
        }
    }

    /// Appends what the caches of peers have of a slice.
    pub(super) async fn read_from_holder(&self, fetch: &RunningFetch, is_bucket_down: bool) {
        let deadline = Instant::now() + SLICE_TIMEOUT;
        // A holder discards a copy that turns out to be corrupt, so a second search finds another one.
        for _ in 0..2 {
            if fetch.missing().is_empty() {
                return;
            }
            let Some(peer) = self.find_holder(fetch.key(), is_bucket_down).await else {
                return;
            };
            if self.read(&peer, Action::Read, fetch, deadline).await == Err(Failure::Slow) {
                return;
            }
        }
    }

    /// Returns the first peer that reports a slice in its cache.
    pub(super) async fn find_holder(
        &self,
        key: SliceKey,
        is_bucket_down: bool,
    ) -> Option<Arc<Peer>> {
        let mut peers = self.ranked(key);
        let mut timeout = REQUEST_TIMEOUT;
        if !is_bucket_down {
            peers.retain(|peer| peer.suspension() != Some(Failure::Error));
            peers.truncate(SEARCHED_MAX);
            timeout = SEARCH_TIMEOUT;
        }
        let request = (key, 0, Action::Probe);
        let mut probes = FuturesUnordered::new();
        for peer in peers {
            probes.push(async move { self.send(&peer, request).await.is_ok().then_some(peer) });
        }
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(peer) = time::timeout_at(deadline, probes.next()).await.ok()?? {
                return Some(peer);
            }
        }
    }

    /// Returns the living peers, the highest rank first.
    fn ranked(&self, key: SliceKey) -> Vec<Arc<Peer>> {
        let mut living = self.network.peers();
        living.sort_by_cached_key(|id| Reverse(rank(*id, key)));
        let mut peers = self.peers.lock();
        peers.retain(|id, _| living.contains(id));
        let peer = |id| Arc::clone(peers.entry(id).or_insert_with(|| Peer::new(id)));
        living.into_iter().map(peer).collect()
    }

    /// Reads the rest of a slice from one peer, and records the result.
    async fn read(
        &self,
        peer: &Peer,
        mut action: Action,
        fetch: &RunningFetch,
        deadline: Instant,
    ) -> Result<(), Failure> {
        let read = async {
            let mut progressed = Instant::now();
            while let Some(offset) = fetch.missing().next() {
                let response = self.send(peer, (fetch.key(), offset, action));
                let response = time::timeout_at(deadline.min(progressed + STALL_TIMEOUT), response);
                let Ok(response) = response.await else {
                    return Err(peer.suspend(Failure::Slow, "it delivers too slowly"));
                };
                let bytes = response?;
                if !fetch.append(&bytes) {
                    return Err(peer.suspend(Failure::Error, "it sent too many bytes"));
                }
                metrics::counter!("yin_media_peer_bytes_total").increment(bytes.len() as u64);
                if !bytes.is_empty() {
                    progressed = Instant::now();
                }
                // An owner that cannot store the slice must not fetch it again for each request.
                action = Action::Read;
            }
            Ok(())
        };
        let result = read.await;
        let label = match result {
            Ok(()) => "ok",
            Err(Failure::Declined | Failure::Bucket) => "declined",
            Err(Failure::Slow | Failure::Error) => "failed",
        };
        metrics::counter!("yin_media_peer_reads_total", "result" => label).increment(1);
        result
    }

    async fn send(&self, peer: &Peer, request: Request) -> Result<Bytes, Failure> {
        let _permit = peer.requests.acquire().await;
        let body = postcard::to_vec(&request).expect("a request has only numbers");
        let response = self
            .network
            .request(peer.id, body.into(), REQUEST_TIMEOUT)
            .await;
        let response = response.map_err(|reason| peer.suspend(Failure::Error, &reason))?;
        match postcard::take_from_bytes(&response) {
            Ok((Status::Found, bytes)) => Ok(response.slice_ref(bytes)),
            Ok((Status::Declined, _)) => Err(Failure::Declined),
            Ok((Status::BucketFailed, _)) => Err(Failure::Bucket),
            Err(_) => Err(peer.suspend(Failure::Error, "its response is malformed")),
        }
    }
}

impl Peer {
    fn new(id: NodeId) -> Arc<Self> {
        Arc::new(Self {
            id,
            requests: Semaphore::new(REQUESTS_MAX),
            failure: Mutex::default(),
        })
    }

    fn suspension(&self) -> Option<Failure> {
        let (failure, since) = (*self.failure.lock())?;
        (since.elapsed() < SUSPENSION).then_some(failure)
    }

    fn suspend(&self, failure: Failure, reason: &str) -> Failure {
        *self.failure.lock() = Some((failure, Instant::now()));
        if is_new_cause("videos from peers") {
            tracing::info!(peer = %self.id, reason, "a peer did not deliver a video: using other sources");
        }
        failure
    }
}

/// All releases must compute the same rank.
fn rank(node: NodeId, key: SliceKey) -> [u8; 32] {
    let numbers = [node.0, key.owner, key.index].map(u64::to_be_bytes);
    let hash = Sha256::new_with_prefix(numbers.as_flattened());
    hash.chain_update(key.content.to_be_bytes())
        .finalize()
        .into()
}
