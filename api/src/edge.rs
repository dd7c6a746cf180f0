//! Finds the nearest node for a client, for `/edge/nearest` and the `X-Yin-Nearest` header.
//!
//! [`Edge`] holds the inputs: the cluster's nodes, and measured latencies between them and clients. `estimate`
//! derives a client's latency to each node, and `ranking` chooses the nodes that it learns of.
pub(crate) mod estimate;
pub(crate) mod handshake;
pub(crate) mod hint;
pub mod measurements;
pub mod nodes;
pub(crate) mod ranking;
mod recent_table;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use api_common::http::address::{ConnectionInfo, Origin};
use api_common::http::base_url::BaseUrl;
use http::Extensions;
use model::id::NodeId;
use parking_lot::{Mutex, RwLock};
use tokio::time::Instant;

use self::estimate::Estimate;
use self::hint::{ClientHints, MARGIN};
use self::measurements::{Measurement, Measurements};
use self::nodes::NodeMap;

/// How many new measurements wait for [`Edge::take_measurements`]. Further ones stay on this node.
const PENDING_MAX: usize = 4_096;

/// The cluster's nodes, and the measured latencies between them and clients. Clones share the data.
///
/// The node calls [`Edge::set_nodes`] after each change, and passes the result of other nodes'
/// [`Edge::take_measurements`] to [`Edge::learn`].
#[derive(Clone, Default)]
pub struct Edge(Arc<EdgeState>);

#[derive(Default)]
struct EdgeState {
    /// A node is so far away from this one that it may be clearly nearer to a client.
    is_spread: AtomicBool,
    /// Nodes that give signs of life.
    living: AtomicU32,
    nodes: RwLock<Arc<NodeMap>>,
    measurements: Mutex<Measurements>,
    news: Mutex<Vec<Measurement>>,
    hints: Mutex<ClientHints>,
}

/// Where the client of a request is, as far as its connection shows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientLocation {
    /// An IPv4 address or an IPv6 /64. `None`: a trusted proxy that names no client.
    pub(crate) address: Option<IpAddr>,
    /// The round trip from this node. `None` behind a trusted proxy: the connection only shows how far the
    /// proxy is.
    pub(crate) round_trip: Option<Duration>,
}

impl ClientLocation {
    pub(crate) fn of(extensions: &Extensions, origin: &Origin) -> Self {
        let connection = extensions.get::<ConnectionInfo>();
        Self {
            address: origin.client,
            round_trip: connection
                .filter(|_| !origin.is_proxied)
                .and_then(|connection| connection.round_trip),
        }
    }
}

impl Edge {
    /// Replaces the list of nodes. `me` is this node.
    pub fn set_nodes(&self, me: NodeId, nodes: NodeMap) {
        let is_far = |node: &NodeId| nodes.between(me, *node).is_some_and(|time| time >= MARGIN);
        let is_spread = nodes.nodes.keys().any(is_far);
        let living = u32::try_from(nodes.living().count()).unwrap_or(u32::MAX);
        let mut known = self.0.nodes.write();
        *known = Arc::new(nodes);
        drop(known);
        self.0.is_spread.store(is_spread, Ordering::Relaxed);
        self.0.living.store(living, Ordering::Relaxed);
    }

    /// Returns up to 4,096 round-trip times that this node's clients reported, or that TCP
    /// handshakes showed, since the last call. The other nodes should [`Edge::learn`] them.
    #[must_use]
    pub fn take_measurements(&self) -> Vec<Measurement> {
        std::mem::take(&mut *self.0.news.lock())
    }

    /// Returns up to 4,096 round-trip times between clients and `node`, to initialize a node that
    /// has just started.
    #[must_use]
    pub fn measured_at(&self, node: NodeId) -> Vec<Measurement> {
        let mut measured = self.0.measurements.lock().at(node, Instant::now());
        measured.truncate(PENDING_MAX);
        measured
    }

    /// Merges measurements from another node.
    pub fn learn(&self, measured: &[Measurement]) {
        count("node", measured.len());
        let now = Instant::now();
        let mut measurements = self.0.measurements.lock();
        for measurement in measured {
            measurements.insert(*measurement, now);
        }
    }

    /// Returns the latest list of nodes.
    #[must_use]
    pub fn nodes(&self) -> Arc<NodeMap> {
        let nodes = self.0.nodes.read();
        Arc::clone(&nodes)
    }

    /// Returns how many nodes live, this one included.
    pub(crate) fn living(&self) -> NonZeroU32 {
        let living = self.0.living.load(Ordering::Relaxed);
        NonZeroU32::new(living).unwrap_or(NonZeroU32::MIN)
    }

    /// Returns whether any node can be clearly nearer to a client than this one. No while all nodes are in one place.
    pub(crate) fn is_spread(&self) -> bool {
        self.0.is_spread.load(Ordering::Relaxed)
    }

    /// Records what a client has measured.
    pub(crate) fn report(&self, client: IpAddr, times: &BTreeMap<NodeId, Duration>) {
        count("client", times.len());
        for (&node, &round_trip) in times {
            self.note(Measurement {
                client,
                node,
                round_trip,
                is_by_client: true,
            });
        }
        // The next response already considers it.
        self.0.hints.lock().reconsider(client, Instant::now());
    }

    /// Estimates how far each node is from a client of this node, `me`. A node without any sign is omitted.
    pub(crate) fn estimates(
        &self,
        me: NodeId,
        place: ClientLocation,
    ) -> BTreeMap<NodeId, Estimate> {
        let Some(client) = place.address else {
            return BTreeMap::new();
        };
        if let Some(round_trip) = place.round_trip {
            let is_news = self.note(Measurement {
                client,
                node: me,
                round_trip,
                is_by_client: false,
            });
            count("handshake", usize::from(is_news));
        }
        let (own, neighbours) = self.0.measurements.lock().around(client, Instant::now());
        estimate::estimates(&self.nodes(), &own, &neighbours)
    }

    /// Returns the node that is clearly nearer to a client than this one, `me`. It is rarely recomputed.
    /// `own` returns the address at which the client reached this node. It decides which others the client
    /// can use.
    pub(crate) fn nearer_node(
        &self,
        me: NodeId,
        place: ClientLocation,
        lag_max: u64,
        own: impl FnOnce() -> Option<BaseUrl>,
    ) -> Option<NodeId> {
        let client = place.address?;
        let now = Instant::now();
        let (last, is_due) = self.0.hints.lock().last(client, now);
        if !is_due {
            return last;
        }
        let nodes = self.nodes();
        let is_usable = nodes.usable_from(own()?.as_str());
        let mut estimates = self.estimates(me, place);
        estimates.retain(|id, _| *id == me || nodes.nodes.get(id).is_some_and(&is_usable));
        let node = hint::choose(last, me, &estimates, &nodes, lag_max);
        self.0.hints.lock().set(client, node, now);
        node
    }

    /// Returns whether the other nodes do not know this yet.
    fn note(&self, measurement: Measurement) -> bool {
        let is_news = self
            .0
            .measurements
            .lock()
            .insert(measurement, Instant::now());
        if is_news {
            let mut news = self.0.news.lock();
            if news.len() < PENDING_MAX {
                news.push(measurement);
            }
        }
        is_news
    }
}

fn count(source: &'static str, measured: usize) {
    if measured > 0 {
        metrics::counter!("yin_edge_measurements_total", "source" => source)
            .increment(measured as u64);
    }
}
