//! Limits the number of connections, and chooses which one to close when the limit is reached.
//!
//! A client address may keep opening connections while it holds fewer than remain free, so it gets
//! at most half. Beyond that, or at the limit, each new connection evicts an existing one. The
//! victim belongs to the address with the most connections, or to any address if none has many.
//! Idle connections are closed first, least recently used first.
//!
//! Example: a client opens 10,000 connections and sends nothing. It keeps half of all slots, and each of its new
//! connections replaces one of its old ones. Other clients still connect immediately.
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::http::address::{Networks, subnet};
use crate::limits::rate_limit::LimitKey;
use crate::limits::rejections::{CONNECTIONS, Rejections};

/// A search for connections to close takes a while. So it closes several at once: one in this many, if they
/// have no request or their client has many.
const CLOSED_SHARE: usize = 32;
/// How often it is logged that connections are closed.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// A connection that moves fewer than [`PROGRESS_BYTES_MIN`] in this time is stalled. With the handover of
/// leadership (5 s at most), a shutdown then takes less than the 10 s that Docker allows.
const STALL_MAX: Duration = Duration::from_secs(4);
/// More than pings or a trickle amount to, and less than the slowest mobile network carries.
const PROGRESS_BYTES_MIN: u64 = 4 << 10;

/// How many connections a server may have.
#[derive(Clone, Debug)]
pub struct ConnectionLimit {
    /// What the system allows.
    pub possible: usize,
    /// What the operator wants, which may change. 0: as many as the system allows.
    pub wanted: Arc<AtomicUsize>,
    /// Counts the clients whose connections are closed.
    pub rejections: Rejections,
}

/// All connection slots of one server.
pub struct ConnectionSlots {
    limit: ConnectionLimit,
    proxies: Networks,
    shared: Arc<SharedConnections>,
}

struct SharedConnections {
    begun: Instant,
    open: Mutex<OpenConnections>,
    /// Notified at the end of each connection.
    ended: Notify,
}

#[derive(Default)]
struct OpenConnections {
    /// By the number of the connection.
    connections: HashMap<u64, Connection>,
    /// Without trusted proxies.
    by_client: HashMap<IpAddr, ClientConnections>,
    next: u64,
    warned: Option<Instant>,
}

/// The connections of one address.
#[derive(Clone, Copy, Default)]
struct ClientConnections {
    connections: usize,
    /// Connections that were closed for this address, minus the new ones that came since.
    granted: usize,
}

struct Connection {
    /// `None`: a trusted proxy, which serves many clients.
    client: Option<IpAddr>,
    usage: Arc<Usage>,
}

/// What a connection is used for.
#[derive(Debug)]
pub struct Usage {
    begun: Instant,
    /// When its last request began or ended, in milliseconds since the server began.
    last_ms: AtomicU64,
    was_requested: AtomicBool,
    /// Requests whose response is incomplete.
    requests: AtomicU32,
    /// Those of them that the client can resume elsewhere: videos and event streams.
    videos: AtomicU32,
    /// Bytes received and sent, plus the work noted on its behalf.
    progress: AtomicU64,
    /// Cancelled when the connection must close.
    cut: CancellationToken,
}

/// A request in flight on a connection.
#[derive(Debug)]
pub struct InUse {
    usage: Arc<Usage>,
    is_video: bool,
}

/// One connection's slot, which is released on drop.
pub struct ConnectionSlot {
    shared: Arc<SharedConnections>,
    number: u64,
    usage: Arc<Usage>,
    is_of_proxy: bool,
}

impl ConnectionSlot {
    /// Returns whether the peer is a trusted proxy.
    pub fn is_of_proxy(&self) -> bool {
        self.is_of_proxy
    }

    pub fn usage(&self) -> Arc<Usage> {
        Arc::clone(&self.usage)
    }

    /// Returns when another connection needs the slot, and this one must close.
    pub async fn cut(&self) {
        self.usage.cut.cancelled().await;
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut open = self.shared.open();
        if let Some(Connection {
            client: Some(client),
            ..
        }) = open.connections.remove(&self.number)
            && let Some(its) = open.by_client.get_mut(&client)
        {
            its.connections -= 1;
            if its.connections == 0 {
                open.by_client.remove(&client);
            }
        }
        drop(open);
        self.shared.ended.notify_waiters();
    }
}

impl ConnectionLimit {
    fn now(&self) -> usize {
        let wanted = self.wanted.load(Ordering::Relaxed);
        let wanted = Some(wanted).filter(|wanted| *wanted > 0);
        wanted
            .map_or(self.possible, |wanted| wanted.min(self.possible))
            .max(1)
    }
}

impl ConnectionSlots {
    pub fn new(limit: ConnectionLimit, proxies: Networks) -> Self {
        Self {
            limit,
            proxies,
            shared: Arc::new(SharedConnections {
                begun: Instant::now(),
                open: Mutex::default(),
                ended: Notify::new(),
            }),
        }
    }

    /// Takes a slot for a connection from `peer`. This may first have to close other connections.
    pub async fn take(&self, peer: IpAddr) -> ConnectionSlot {
        let peer = peer.to_canonical();
        let client = (!self.proxies.contains(peer)).then(|| subnet(peer));
        loop {
            // Subscribes first, so that it misses no end.
            let ended = self.shared.ended.notified();
            if let Some(slot) = self.try_take(client) {
                return slot;
            }
            ended.await;
        }
    }

    fn try_take(&self, client: Option<IpAddr>) -> Option<ConnectionSlot> {
        let mut open = self.shared.open();
        let free = self.limit.now().saturating_sub(open.connections.len());
        let its = client.and_then(|client| open.by_client.get(&client));
        let mut its = its.copied().unwrap_or_default();
        if its.connections >= free {
            // What was freed for this address may have gone to others.
            let is_awaited = || free > 0 || open.is_ending();
            if its.granted == 0 || !is_awaited() {
                its.granted = open.make_space(&self.limit);
            }
            if free > 0 {
                its.granted = its.granted.saturating_sub(1);
            }
        }
        if let Some(client) = client {
            its.connections += usize::from(free > 0);
            open.by_client.insert(client, its);
        }
        if free == 0 {
            return None;
        }
        let number = open.next;
        open.next += 1;
        let usage = Arc::new(Usage::new(self.shared.begun));
        let connection = Connection {
            client,
            usage: Arc::clone(&usage),
        };
        open.connections.insert(number, connection);
        Some(ConnectionSlot {
            shared: Arc::clone(&self.shared),
            number,
            usage,
            is_of_proxy: client.is_none(),
        })
    }
}

impl SharedConnections {
    fn open(&self) -> MutexGuard<'_, OpenConnections> {
        self.open.lock()
    }
}

impl OpenConnections {
    /// Returns whether a connection that was asked to close is still open.
    fn is_ending(&self) -> bool {
        let mut connections = self.connections.values();
        connections.any(|connection| connection.usage.cut.is_cancelled())
    }

    /// Closes connections of the clients that have the most, or of any if none has many. Returns how many.
    ///
    /// Idle connections are closed first. If no client has many, at most one busy connection is closed. A client
    /// with many loses several at once, because all new connections wait during each search.
    fn make_space(&mut self, limit: &ConnectionLimit) -> usize {
        let connections_max = limit.now();
        let count = |connection: &Connection| {
            // A proxy's connections count as different clients.
            let its = connection.client.map(|client| self.by_client[&client]);
            its.map_or(1, |its| its.connections)
        };
        let connections = self.connections.values();
        let staying = connections.filter(|connection| !connection.usage.cut.is_cancelled());
        let most = staying.clone().map(count).max().unwrap_or(0);
        let has_none_many = most <= connections_max.div_ceil(CLOSED_SHARE);
        let mut candidates: Vec<&Connection> = staying
            .filter(|connection| has_none_many || count(connection) == most)
            .collect();
        candidates.sort_by_cached_key(|connection| connection.usage.need());
        let batch = candidates
            .iter()
            .take(candidates.len().div_ceil(CLOSED_SHARE));
        let closed = batch.take_while(|it| !has_none_many || !it.usage.is_used());
        let closed = closed.count().max(1).min(candidates.len());
        for connection in &candidates[..closed] {
            connection.usage.close();
            let client = connection.client;
            let client = client.map_or(LimitKey::AllClients, LimitKey::Address);
            limit.rejections.count(CONNECTIONS, client);
        }
        metrics::counter!("yin_http_limited_total", "scope" => CONNECTIONS)
            .increment(closed as u64);
        let now = Instant::now();
        if self.warned.is_none_or(|warned| now - warned >= WARN_EVERY) {
            self.warned = Some(now);
            let from = candidates.first().and_then(|it| it.client);
            tracing::warn!(
                connections = self.connections.len(),
                connections_max,
                from = from.map(|client| client.to_string()),
                its = most,
                "the connection limit is reached: closing connections of the clients that have the most; if a \
                 proxy is in front of this node, add it to api.trusted_proxies"
            );
        }
        closed
    }
}

impl Usage {
    pub fn new(begun: Instant) -> Self {
        let usage = Self {
            begun,
            last_ms: AtomicU64::new(0),
            was_requested: AtomicBool::new(false),
            requests: AtomicU32::new(0),
            videos: AtomicU32::new(0),
            progress: AtomicU64::new(0),
            cut: CancellationToken::new(),
        };
        usage.note();
        usage
    }

    fn note(&self) {
        let now = u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.last_ms.store(now, Ordering::Relaxed);
    }

    /// A key to sort by: connections that their clients need least come first. Those are the ones without a
    /// request, then the ones with only videos, because players fetch the rest again. Of the same kind, the
    /// longest unused one comes first.
    fn need(&self) -> (bool, bool, u64) {
        let requests = self.requests.load(Ordering::Relaxed);
        let has_others = requests > self.videos.load(Ordering::Relaxed);
        let last_ms = self.last_ms.load(Ordering::Relaxed);
        (requests > 0, has_others, last_ms)
    }

    fn is_used(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > 0
    }

    /// The head of a request has arrived.
    pub fn on_request(&self) {
        self.was_requested.store(true, Ordering::Relaxed);
        self.note();
    }

    pub fn was_requested(&self) -> bool {
        self.was_requested.load(Ordering::Relaxed)
    }

    /// Returns for how long there has been no request.
    pub fn idle(&self) -> Duration {
        if self.is_used() {
            return Duration::ZERO;
        }
        let last = Duration::from_millis(self.last_ms.load(Ordering::Relaxed));
        self.begun.elapsed().saturating_sub(last)
    }

    /// Returns whether it may be closed at shutdown. Yes with only videos in flight: players fetch the rest elsewhere. With
    /// nothing in flight, its last response may still be in transit.
    pub fn can_be_cut(&self) -> bool {
        let videos = self.videos.load(Ordering::Relaxed);
        self.requests.load(Ordering::Relaxed) == videos && (videos > 0 || !self.was_requested())
    }

    /// Closes the connection immediately.
    pub fn close(&self) {
        self.cut.cancel();
    }

    /// These bytes were received or sent.
    pub fn note_bytes(&self, bytes: &[u8]) {
        self.progress
            .fetch_add(bytes.len() as u64, Ordering::Relaxed);
    }

    /// The node is working on a request, although no bytes move.
    pub fn note_work(&self) {
        self.progress
            .fetch_add(PROGRESS_BYTES_MIN, Ordering::Relaxed);
    }

    /// Returns when the connection has made no progress for [`STALL_MAX`], counted from this call on.
    pub async fn stalls(&self) {
        const CHECKS: u32 = 8;
        let mut mark = self.progress.load(Ordering::Relaxed);
        let mut failed = 0;
        while failed < CHECKS {
            tokio::time::sleep(STALL_MAX / CHECKS).await;
            let progress = self.progress.load(Ordering::Relaxed);
            failed += 1;
            if progress - mark >= PROGRESS_BYTES_MIN {
                mark = progress;
                failed = 0;
            }
        }
    }

    /// A request begins, for a video or anything else.
    pub fn enter(self: &Arc<Self>, is_video: bool) -> InUse {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.videos.fetch_add(is_video.into(), Ordering::Relaxed);
        InUse {
            usage: Arc::clone(self),
            is_video,
        }
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        let videos = &self.usage.videos;
        videos.fetch_sub(self.is_video.into(), Ordering::Relaxed);
        self.usage.requests.fetch_sub(1, Ordering::Relaxed);
        self.usage.note();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn slots(connections_max: usize) -> ConnectionSlots {
        let proxies = Networks::parse(&["10.9.0.0/16".to_owned()]).unwrap();
        let limit = ConnectionLimit {
            possible: connections_max,
            wanted: Arc::default(),
            rejections: Rejections::default(),
        };
        ConnectionSlots::new(limit, proxies)
    }

    fn is_cut(slot: &ConnectionSlot) -> bool {
        slot.usage.cut.is_cancelled()
    }

    fn taken(slots: &ConnectionSlots, client: &str, count: usize) -> Vec<ConnectionSlot> {
        let client = Some(address(client));
        let taken = (0..count).map(|_| slots.try_take(client).expect("a place"));
        taken.collect()
    }

    /// Ends those that were told to, and returns how many.
    fn end(taken: &mut Vec<ConnectionSlot>) -> usize {
        let before = taken.len();
        taken.retain(|slot| !is_cut(slot));
        before - taken.len()
    }

    #[test]
    fn a_client_beyond_half_of_the_slots_evicts_its_own_connections() {
        let slots = slots(64);
        let mut flood = taken(&slots, "10.0.0.1", 32);
        assert_eq!(end(&mut flood), 0);
        let phones = taken(&slots, "10.0.0.2", 10);
        for _ in 0..100 {
            flood.extend(taken(&slots, "10.0.0.1", 1));
            end(&mut flood);
        }
        // Each new one closes one old one, and the phones' close none.
        assert!((31..=32).contains(&flood.len()), "{}", flood.len());
        assert!(!phones.iter().any(is_cut));
    }

    #[test]
    fn the_largest_client_loses_idle_connections_first() {
        let slots = slots(8);
        let few = slots.try_take(Some(address("10.0.0.1"))).unwrap();
        let many = taken(&slots, "10.0.0.2", 3);
        let proxied: Vec<_> = (0..4).map(|_| slots.try_take(None).unwrap()).collect();
        let in_use = [many[0].usage.enter(false), many[2].usage.enter(true)];
        for _ in 0..5 {
            // Until the place is free, no other one is closed.
            assert!(slots.try_take(Some(address("10.0.0.3"))).is_none());
        }
        assert!(is_cut(&many[1]));
        let stay = [&few, &many[0], &many[2]];
        assert!(!stay.into_iter().chain(&proxied).any(is_cut));
        drop(in_use);
    }

    #[test]
    fn a_full_node_makes_space_for_each_new_connection() {
        let slots = slots(4);
        let mut all: Vec<_> = (1..=4)
            .flat_map(|last| taken(&slots, &format!("10.0.0.{last}"), 1))
            .collect();
        let new = Some(address("10.0.1.1"));
        for _ in 0..3 {
            assert!(slots.try_take(new).is_none());
            assert_eq!(end(&mut all), 1);
            all.extend(slots.try_take(new));
            assert_eq!(all.len(), 4);
        }
    }

    #[test]
    fn a_lowered_limit_closes_connections_for_new_ones_and_counts_their_client() {
        let slots = slots(64);
        let mut flood = taken(&slots, "10.0.0.1", 32);
        slots.limit.wanted.store(8, Ordering::Relaxed);
        let phone = Some(address("10.0.0.2"));
        while slots.try_take(phone).is_none() {
            assert!(end(&mut flood) > 0);
        }
        assert_eq!(flood.len(), 7);
        let rejected = &slots.limit.rejections.most(1)[0];
        let shown = (&*rejected.limit, &*rejected.client, rejected.rejected);
        assert_eq!(shown, (CONNECTIONS, "10.0.0.1", 25));
    }

    #[test]
    fn of_clients_with_few_connections_in_use_only_one_ends_for_a_new_one() {
        let slots = slots(128);
        let clients = (1..=128).map(|last| format!("10.0.0.{last}"));
        let busy: Vec<_> = clients.flat_map(|it| taken(&slots, &it, 1)).collect();
        let in_use: Vec<_> = busy.iter().map(|slot| slot.usage.enter(false)).collect();
        assert!(slots.try_take(Some(address("10.0.1.1"))).is_none());
        assert_eq!(busy.iter().filter(|slot| is_cut(slot)).count(), 1);
        drop(in_use);
    }

    #[test]
    fn one_search_makes_space_for_many_new_connections_of_a_flood() {
        let slots = slots(1_280);
        let mut flood = taken(&slots, "10.0.0.1", 640);
        let in_use: Vec<_> = flood.iter().map(|slot| slot.usage.enter(false)).collect();
        flood.extend(taken(&slots, "10.0.0.1", 1));
        assert_eq!(end(&mut flood), 20);
        flood.extend(taken(&slots, "10.0.0.1", 19));
        assert_eq!(end(&mut flood), 0);
        drop(in_use);
    }

    #[tokio::test]
    async fn closing_a_connection_frees_its_slot() {
        let slots = slots(1);
        let first = slots.take(address("10.9.0.1")).await;
        let ends = async {
            first.cut().await;
            drop(first);
        };
        let (_third, ()) = tokio::join!(slots.take(address("10.0.0.1")), ends);
        assert!(slots.shared.open().by_client.len() == 1);
    }

    #[test]
    fn videos_alone_can_be_cut() {
        let slots = slots(2);
        let slot = slots.try_take(None).unwrap();
        let can_be_cut = || slot.usage.can_be_cut();
        assert!(can_be_cut(), "nothing was asked");
        slot.usage.on_request();
        assert!(!can_be_cut(), "its response may be on its way");
        let playing = slot.usage.enter(true);
        assert!(can_be_cut());
        let upload = slot.usage.enter(false);
        assert!(!can_be_cut());
        drop(upload);
        assert!(can_be_cut());
        drop(playing);
        assert!(!can_be_cut());
    }
}
