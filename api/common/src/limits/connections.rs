//! Limits the number of connections, and chooses which one to close when the limit is reached.
//!
//! A client address may keep opening connections while it holds fewer than remain free, so it gets
//! at most half. Beyond that, or at the limit, each new connection evicts an existing one. The
//! victim belongs to the address with the most connections, or to any address if none has many.
//! Idle connections are closed first, least recently used first.
//!
//! A server with an *overflow* closes no connection that is in use for a newcomer, unless its client has many. The
//! newcomer gets an overflow slot instead, on which the router tells viewers to use another node.
//!
//! Example: a client opens 10,000 connections and sends nothing. It keeps half of all slots, and each of its new
//! connections replaces one of its old ones. Other clients still connect immediately.
mod usage;

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

pub use self::usage::{InUse, RequestKind, Usage};
use crate::http::address::{Networks, subnet};
use crate::limits::memory::MemoryLimit;
use crate::limits::rate_limit::LimitKey;
use crate::limits::rejections::{CONNECTIONS, Rejections};

/// A search for connections to close takes a while. So it closes several at once: one in this many, if they
/// have no request or their client has many.
const CLOSED_SHARE: usize = 32;
/// With an overflow, a connection counts as in use for this long after a request. A player pauses between its ranges.
const RECENT: Duration = Duration::from_secs(5);
/// A download that has lasted this long may be closed. The app's ranges take seconds, so it is probably paused.
const DOWNLOAD_RECENT: Duration = Duration::from_secs(30);
/// With an overflow, a client with more connections than this can lose busy ones to a newcomer.
const FEW_MAX: usize = 16;
/// A connection without a request is closed early only if more than one connection in this many has none.
const SILENT_SHARE: usize = 4;
/// How long a measurement of the memory is used, and the result of a search that found nothing to close.
const REUSE_FOR: Duration = Duration::from_millis(100);
/// How often it is logged that connections are closed.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// How many connections a server may have.
#[derive(Clone, Debug)]
pub struct ConnectionLimit {
    /// What the system allows.
    pub possible: usize,
    /// What the operator wants, which may change. 0: as many as the system allows.
    pub wanted: Arc<AtomicUsize>,
    pub memory: MemoryLimit,
    /// The number of overflow slots, in addition to these limits.
    pub overflow: usize,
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
    /// By the number of the connection, so the oldest is first.
    overflow: BTreeMap<u64, Connection>,
    next: u64,
    warned: Option<Instant>,
    /// When the memory was last measured, and how many connections it allowed.
    measured: Option<(Instant, usize)>,
    /// The most connections that had sent a request at a measurement.
    peak: usize,
    /// When a search last found nothing to close.
    found_full: Option<Instant>,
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
        open.overflow.remove(&self.number);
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
        let connections_max = self.limit.now().min(open.memory_allows(&self.limit.memory));
        let free = connections_max.saturating_sub(open.connections.len());
        let its = client.and_then(|client| open.by_client.get(&client));
        let mut its = its.copied().unwrap_or_default();
        let mut is_full = open.found_full.is_some_and(|it| it.elapsed() < REUSE_FOR);
        if its.connections >= free && !is_full {
            // What was freed for this address may have gone to others.
            let is_awaited = || free > 0 || open.is_ending();
            if its.granted == 0 || !is_awaited() {
                its.granted = open.make_space(&self.limit, connections_max);
                is_full = its.granted == 0 && self.limit.overflow > 0;
                open.found_full = is_full.then(Instant::now);
            }
            if free > 0 {
                its.granted = its.granted.saturating_sub(1);
            }
        }
        its.connections += usize::from(free > 0);
        match client {
            Some(client) if its.connections == 0 && is_full => drop(open.by_client.remove(&client)),
            Some(client) => drop(open.by_client.insert(client, its)),
            None => {}
        }
        if free == 0 && !(is_full && open.make_overflow_space(self.limit.overflow)) {
            return None;
        }
        let number = open.next;
        open.next += 1;
        let mut usage = Usage::new(self.shared.begun);
        usage.is_overflow = free == 0;
        let usage = Arc::new(usage);
        open.insert(number, client, Arc::clone(&usage));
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
    fn insert(&mut self, number: u64, client: Option<IpAddr>, usage: Arc<Usage>) {
        let connection = Connection { client, usage };
        if connection.usage.is_overflow {
            self.overflow.insert(number, connection);
        } else {
            self.connections.insert(number, connection);
        }
    }

    /// Returns how many connections the memory allows.
    fn memory_allows(&mut self, memory: &MemoryLimit) -> usize {
        let reserved = memory.reserved_connections();
        // One client may hold half of the limit, so up to here the result does not matter.
        if self.connections.len() < reserved / 2 {
            return reserved;
        }
        if let Some((_, allowed)) = self.measured.filter(|it| it.0.elapsed() < REUSE_FOR) {
            return allowed;
        }
        let established = self.connections.len() - self.count_silent();
        self.peak = self.peak.max(established);
        let connections = self.connections.values();
        let downloading = connections.filter(|it| it.usage.is_downloading()).count();
        let allowed = memory.connections(established, self.peak, downloading);
        self.measured = Some((Instant::now(), allowed));
        allowed
    }

    fn count_silent(&self) -> usize {
        let connections = self.connections.values();
        connections.filter(|it| !it.usage.was_requested()).count()
    }

    /// Returns whether an overflow slot is free. Otherwise it closes one connection there: of a client with many, or
    /// else one that has its response, or else the oldest.
    fn make_overflow_space(&self, overflow_max: usize) -> bool {
        if self.overflow.len() < overflow_max {
            return true;
        }
        let mut counts = HashMap::<IpAddr, usize>::new();
        for client in self.overflow.values().filter_map(|it| it.client) {
            *counts.entry(client).or_default() += 1;
        }
        let victim = self.overflow.values().min_by_key(|it| {
            let is_open = !it.usage.cut.is_cancelled();
            let has_few = it.client.is_none_or(|client| counts[&client] <= FEW_MAX);
            let is_waiting = it.usage.is_used() || !it.usage.was_requested();
            (is_open, has_few, is_waiting)
        });
        if let Some(victim) = victim {
            victim.usage.close();
        }
        false
    }

    /// Returns whether a connection that was asked to close is still open.
    fn is_ending(&self) -> bool {
        let mut connections = self.connections.values();
        connections.any(|connection| connection.usage.cut.is_cancelled())
    }

    /// Closes connections of the clients that have the most, or of any if none has many. Returns how many.
    ///
    /// Idle connections are closed first. If no client has many, at most one busy connection is closed, or none if
    /// there is an overflow. A client with many loses several at once, because all new connections wait during each search.
    fn make_space(&mut self, limit: &ConnectionLimit, connections_max: usize) -> usize {
        let count = |connection: &Connection| {
            // A proxy's connections count as different clients.
            let its = connection.client.map(|client| self.by_client[&client]);
            its.map_or(1, |its| its.connections)
        };
        let connections = self.connections.values();
        let staying = connections.filter(|connection| !connection.usage.cut.is_cancelled());
        let most = staying.clone().map(count).max().unwrap_or(0);
        let is_within_share = most <= connections_max.div_ceil(CLOSED_SHARE);
        let has_none_many = is_within_share && (limit.overflow == 0 || most <= FEW_MAX);
        let mut candidates: Vec<&Connection> = staying
            .filter(|connection| has_none_many || count(connection) == most)
            .collect();
        if has_none_many && limit.overflow > 0 {
            let is_flooded = self.count_silent() > connections_max / SILENT_SHARE;
            candidates.retain(|it| {
                it.usage.idle() >= RECENT
                    || it.usage.has_only_downloads_for(DOWNLOAD_RECENT)
                    || (is_flooded && !it.usage.was_requested())
            });
            if candidates.is_empty() {
                return 0;
            }
        }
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

#[cfg(test)]
mod tests {
    use super::RequestKind::{Download, EventStream, Other};
    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn slots(connections_max: usize) -> ConnectionSlots {
        let proxies = Networks::parse(&["10.9.0.0/16".to_owned()]).unwrap();
        let limit = ConnectionLimit {
            possible: connections_max,
            wanted: Arc::default(),
            memory: MemoryLimit::NONE,
            overflow: 0,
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
        let in_use = [many[0].usage.enter(Other), many[2].usage.enter(Download)];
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
        let in_use: Vec<_> = busy.iter().map(|slot| slot.usage.enter(Other)).collect();
        assert!(slots.try_take(Some(address("10.0.1.1"))).is_none());
        assert_eq!(busy.iter().filter(|slot| is_cut(slot)).count(), 1);
        drop(in_use);
    }

    #[test]
    fn one_search_makes_space_for_many_new_connections_of_a_flood() {
        let slots = slots(1_280);
        let mut flood = taken(&slots, "10.0.0.1", 640);
        let in_use: Vec<_> = flood.iter().map(|slot| slot.usage.enter(Other)).collect();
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

    /// Returns 64 slots and two overflow slots.
    fn with_overflow() -> ConnectionSlots {
        let mut slots = slots(64);
        slots.limit.overflow = 2;
        slots
    }

    /// Takes one slot for each of `count` addresses.
    fn crowd(slots: &ConnectionSlots, count: usize) -> Vec<ConnectionSlot> {
        let clients = (0..count).map(|it| format!("10.1.{}.{}", it / 256, it % 256));
        clients.flat_map(|it| taken(slots, &it, 1)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn newcomers_overflow_until_a_viewer_has_been_idle_for_long() {
        let slots = with_overflow();
        let mut viewers = crowd(&slots, 64);
        // The others are still in their handshakes.
        viewers[..60].iter().for_each(|it| it.usage.on_request());
        let mut newcomers = taken(&slots, "10.0.0.1", 2);
        assert!(newcomers.iter().all(|it| it.usage.is_overflow()));
        assert!(slots.try_take(None).is_none());
        assert!(is_cut(&newcomers[0]));
        assert_eq!(end(&mut newcomers), 1);
        assert!(slots.try_take(None).unwrap().usage.is_overflow());
        assert_eq!(end(&mut viewers), 0);
        assert_eq!(slots.shared.open().by_client.len(), 64);

        let _streams = Vec::from_iter(viewers[1..].iter().map(|it| it.usage.enter(EventStream)));
        tokio::time::advance(RECENT).await;
        assert!(slots.try_take(None).is_none());
        assert!(is_cut(&viewers[0]));
        assert_eq!(end(&mut viewers), 1);
        assert!(!slots.try_take(None).unwrap().usage.is_overflow());
    }

    #[tokio::test(start_paused = true)]
    async fn paused_downloads_behind_a_proxy_make_room_but_event_streams_do_not() {
        let slots = with_overflow();
        let mut proxied = Vec::from_iter((0..64).map(|_| slots.try_take(None).unwrap()));
        proxied.iter().for_each(|it| it.usage.on_request());
        let _in_use = Vec::from_iter(proxied.iter().map(|it| it.usage.enter(Download)));
        proxied[..63].iter().for_each(|it| it.usage.note_stream());
        assert!(slots.try_take(None).unwrap().usage.is_overflow());
        tokio::time::advance(DOWNLOAD_RECENT).await;
        assert!(slots.try_take(None).is_none());
        assert!(is_cut(&proxied[63]));
        assert_eq!(end(&mut proxied), 1);
    }

    #[test]
    fn a_request_in_the_overflow_outlasts_answered_connections_and_a_flood() {
        let mut slots = with_overflow();
        slots.limit.overflow = 20;
        let viewers = crowd(&slots, 64);
        viewers.iter().for_each(|it| it.usage.on_request());
        let operator = taken(&slots, "10.0.0.1", 1);
        let answered = taken(&slots, "10.0.0.2", 2);
        answered.iter().for_each(|it| it.usage.on_request());
        let mut flood = taken(&slots, "10.0.0.3", 17);
        assert!(slots.try_take(None).is_none());
        assert_eq!(end(&mut flood), 1);
        let _newcomer = slots.try_take(None).unwrap();
        assert!(slots.try_take(None).is_none());
        assert!(is_cut(&answered[0]));
        assert!(!is_cut(&operator[0]));
    }

    #[test]
    fn silent_connections_of_many_addresses_do_not_fill_a_node() {
        let slots = with_overflow();
        let mut flood = crowd(&slots, 64);
        assert!(slots.try_take(None).is_none());
        assert!(end(&mut flood) > 0);
        assert!(!slots.try_take(None).unwrap().usage.is_overflow());
    }

    #[tokio::test(start_paused = true)]
    async fn the_memory_limits_the_connections_and_one_client_gets_half() {
        let limited = || {
            let mut slots = with_overflow();
            slots.limit.possible = 10_000;
            // This reserves 100 connections, and leaves no memory for more.
            slots.limit.memory = MemoryLimit {
                bytes: 76_800_000,
                measure: || Ok(76_800_000),
            };
            slots
        };
        let slots = limited();
        let viewers = crowd(&slots, 100);
        viewers.iter().for_each(|it| it.usage.on_request());
        assert!(!viewers.iter().any(|it| it.usage.is_overflow()));
        assert!(slots.try_take(None).unwrap().usage.is_overflow());

        let slots = limited();
        let mut flood = taken(&slots, "10.0.0.1", 50);
        assert_eq!(end(&mut flood), 0);
        flood.extend(taken(&slots, "10.0.0.1", 1));
        assert!(end(&mut flood) > 0);
    }

    #[tokio::test(start_paused = true)]
    async fn the_send_buffers_of_downloads_count_as_memory_but_those_of_event_streams_do_not() {
        let mut slots = with_overflow();
        slots.limit.possible = 10_000;
        // This reserves 100 connections, and always has memory for 100 more.
        slots.limit.memory = MemoryLimit {
            bytes: 76_800_000,
            measure: || Ok(62_400_000),
        };
        let viewers = crowd(&slots, 100);
        viewers.iter().for_each(|it| it.usage.on_request());
        let _streams = Vec::from_iter(viewers.iter().map(|it| it.usage.enter(EventStream)));
        tokio::time::advance(REUSE_FOR).await;
        assert!(!slots.try_take(None).unwrap().usage.is_overflow());

        let _downloads = Vec::from_iter(viewers.iter().map(|it| it.usage.enter(Download)));
        tokio::time::advance(REUSE_FOR).await;
        assert!(slots.try_take(None).unwrap().usage.is_overflow());
    }

    #[test]
    fn videos_alone_can_be_cut() {
        let slots = slots(2);
        let slot = slots.try_take(None).unwrap();
        let can_be_cut = || slot.usage.can_be_cut();
        assert!(can_be_cut(), "nothing was asked");
        slot.usage.on_request();
        assert!(!can_be_cut(), "its response may be on its way");
        let playing = slot.usage.enter(Download);
        assert!(can_be_cut());
        let upload = slot.usage.enter(Other);
        assert!(!can_be_cut());
        drop(upload);
        assert!(can_be_cut());
        drop(playing);
        assert!(!can_be_cut());
    }
}
