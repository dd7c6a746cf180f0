//! Peer addresses, and one connection per peer. Connections are opened on demand, one attempt at a time.
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::activity::ActivityTracker;
use crate::address::{self, is_outbound_only, outbound_only};
use crate::close_codes;
use crate::connection::PeerConnection;
use crate::dialler::{DIAL_TIME, DialFailure, Dialler};
use crate::network::PeerId;

/// Requests wait no longer than this while a peer is dialled again after a failure, unless the peer is so far
/// away that [`TIMEOUT_ROUND_TRIPS`] take longer.
const TIMEOUT: Duration = Duration::from_millis(200);
const TIMEOUT_ROUND_TRIPS: u32 = 3;
/// Pause between a failed dial and the next one. It doubles up to [`BACKOFF_MAX`]. Requests fail at
/// once during the pause.
const BACKOFF_MIN: Duration = Duration::from_millis(25);
const BACKOFF_MAX: Duration = Duration::from_millis(200);
/// Maximum number of addresses with an unknown peer id.
const UNIDENTIFIED_MAX: usize = 1024;

type Dialled = Option<Result<Arc<PeerConnection>, String>>;

/// The connections that one node dialled.
pub(crate) struct ConnectionPool {
    dialler: Arc<Dialler>,
    entries: Mutex<PoolEntries>,
}

#[derive(Default)]
struct PoolEntries {
    peers: HashMap<PeerId, Arc<PoolEntry>>,
    /// Addresses at which the peer is not known yet.
    unidentified: HashMap<SocketAddr, Arc<PoolEntry>>,
}

impl PoolEntries {
    /// Returns the peer at `address`. If several peers claim that address, only one
    /// that is connected there counts. A peer does not count either if another node responded in its place: nodes
    /// that swap their addresses find each other only by messages to any node at an address.
    fn at(&self, address: SocketAddr) -> Option<Arc<PoolEntry>> {
        let is_there = |entry: &&Arc<PoolEntry>| {
            let state = entry.state();
            (state.address == address || state.source == Some(address))
                && !state.has_met_foreign_peer
        };
        let output: Vec<_> = self.peers.values().filter(is_there).collect();
        let found = match output[..] {
            [only] => Some(only),
            _ => output.into_iter().find(|entry| {
                let connection = entry.open_connection();
                connection.is_some_and(|it| address::remote(&it.quic) == address)
            }),
        };
        found.cloned()
    }
}

impl ConnectionPool {
    pub(crate) fn new(dialler: Arc<Dialler>) -> ConnectionPool {
        ConnectionPool {
            dialler,
            entries: Mutex::default(),
        }
    }

    /// Returns the entry of a peer, if its address is known.
    pub(crate) fn of_peer(&self, peer: PeerId) -> Option<Arc<PoolEntry>> {
        self.entries().peers.get(&peer).cloned()
    }

    /// Returns the entry of the node at `address`; `None` when too many unknown addresses are in
    /// use.
    pub(crate) fn at_address(&self, address: SocketAddr) -> Option<Arc<PoolEntry>> {
        let mut entries = self.entries();
        if let Some(entry) = entries.at(address) {
            return Some(entry);
        }
        if let Some(entry) = entries.unidentified.get(&address) {
            return Some(entry.clone());
        }
        if entries.unidentified.len() >= UNIDENTIFIED_MAX {
            entries.unidentified.retain(|_, entry| entry.is_in_use());
        }
        if entries.unidentified.len() >= UNIDENTIFIED_MAX {
            return None;
        }
        let entry = Arc::new(PoolEntry::new(self.dialler.clone(), None, address));
        entries.unidentified.insert(address, entry.clone());
        Some(entry)
    }

    /// Returns the advertised address of `peer`, if it is known.
    pub(crate) fn address(&self, peer: PeerId) -> Option<SocketAddr> {
        let address = self.of_peer(peer)?.state().address;
        (!is_outbound_only(address)).then_some(address)
    }

    /// Sets the advertised address of `peer`. A change drops the old connection.
    pub(crate) fn set_address(&self, peer: PeerId, address: SocketAddr) {
        let entry = self.entry_or_new(peer, address);
        entry.move_to(address);
        // The connection may have been dialled before the peer's id was known. It stays in use.
        let unidentified = self.entries().unidentified.remove(&address);
        if let Some(unidentified) = unidentified
            && let Some(connection) = unidentified.open_connection()
            && connection.peer == peer
        {
            entry.adopt(connection);
        }
    }

    /// Records that the authenticated packets of `peer` now come from `source`.
    pub(crate) fn set_source(&self, peer: PeerId, source: SocketAddr) {
        self.entry_or_new(peer, outbound_only(source))
            .set_source(source);
    }

    /// Returns the open connection to `peer`, if there is one. Never dials.
    pub(crate) fn open_connection(&self, peer: PeerId) -> Option<Arc<PeerConnection>> {
        self.of_peer(peer)?.open_connection()
    }

    /// Makes the next request to each peer dial again. Running requests finish on the old
    /// connections.
    pub(crate) fn redial(&self) {
        let entries = self.entries();
        for entry in entries.peers.values().chain(entries.unidentified.values()) {
            let mut state = entry.state();
            if matches!(state.phase, Phase::Up(_)) {
                state.phase = Phase::Idle;
            }
        }
    }

    /// Drops every connection.
    pub(crate) fn clear(&self) {
        let entries = std::mem::take(&mut *self.entries());
        drop(entries);
    }

    fn entry_or_new(&self, peer: PeerId, address: SocketAddr) -> Arc<PoolEntry> {
        let new = || {
            self.dialler.counters.begin_peer(peer);
            Arc::new(PoolEntry::new(self.dialler.clone(), Some(peer), address))
        };
        self.entries().peers.entry(peer).or_insert_with(new).clone()
    }

    fn entries(&self) -> MutexGuard<'_, PoolEntries> {
        self.entries.lock()
    }
}

/// One peer or address, and the connection to it.
pub(crate) struct PoolEntry {
    dialler: Arc<Dialler>,
    expected: Option<PeerId>,
    state: Mutex<EntryState>,
}

struct EntryState {
    /// The advertised address; [`outbound_only`] while it is unknown.
    address: SocketAddr,
    /// Where the peer's authenticated packets last came from.
    source: Option<SocketAddr>,
    /// Number of address changes. The result of a dial from before a change is ignored.
    moves: u64,
    failures: u32,
    /// The last dial of this address reached another node.
    has_met_foreign_peer: bool,
    /// The round trip of the last connection.
    round_trip: Duration,
    activity: ActivityTracker,
    phase: Phase,
}

enum Phase {
    Idle,
    Dialling(watch::Receiver<Dialled>),
    Up(Arc<PeerConnection>),
    Down { until: Instant, reason: String },
}

impl EntryState {
    /// Abandons the connection or the dial in progress, because the peer has moved.
    fn reset(&mut self) {
        self.moves += 1;
        self.failures = 0;
        self.has_met_foreign_peer = false;
        if let Phase::Up(connection) = std::mem::replace(&mut self.phase, Phase::Idle) {
            connection
                .quic
                .close(close_codes::MOVED, b"the peer's address changed");
        }
    }

    /// Records a failed dial and starts the back-off.
    fn fail(&mut self, reason: String, backoff: Duration) {
        self.failures = self.failures.saturating_add(1);
        tracing::debug!(address = %self.address, reason, failures = self.failures, "no connection");
        self.phase = Phase::Down {
            until: Instant::now() + backoff,
            reason,
        };
    }
}

impl PoolEntry {
    fn new(dialler: Arc<Dialler>, expected: Option<PeerId>, address: SocketAddr) -> PoolEntry {
        PoolEntry {
            dialler,
            expected,
            state: Mutex::new(EntryState {
                address,
                source: None,
                moves: 0,
                failures: 0,
                has_met_foreign_peer: false,
                round_trip: Duration::ZERO,
                activity: ActivityTracker::new(Instant::now()),
                phase: Phase::Idle,
            }),
        }
    }

    pub(crate) fn on_request(&self) {
        self.state().activity.on_request(Instant::now());
    }

    /// Returns the connection, and dials it if necessary, until `deadline`. Fails at once during
    /// the pause after a failed dial.
    pub(crate) async fn connection(
        self: &Arc<Self>,
        deadline: Instant,
    ) -> Result<Arc<PeerConnection>, String> {
        let now = Instant::now();
        let (mut outcome, until) = {
            let mut state = self.state();
            let outcome = match &state.phase {
                Phase::Up(connection)
                    if connection.is_open() && connection.activity == state.activity.at(now) =>
                {
                    let Some(reason) = self.dialler.rejection(&connection.credential) else {
                        return Ok(connection.clone());
                    };
                    connection
                        .quic
                        .close(close_codes::BAD_CERTIFICATE, reason.as_bytes());
                    state.fail(reason.clone(), BACKOFF_MAX);
                    return Err(reason);
                }
                Phase::Up(connection) if connection.is_rejected() => {
                    let reason = connection.close_reason();
                    state.fail(reason.clone(), BACKOFF_MAX);
                    return Err(reason);
                }
                Phase::Down { until, reason } if now < *until => return Err(reason.clone()),
                Phase::Dialling(outcome) => outcome.clone(),
                Phase::Idle | Phase::Up(_) | Phase::Down { .. } => self.start_dial(&mut state),
            };
            let timeout = if state.failures > 0 {
                TIMEOUT.max(state.round_trip * TIMEOUT_ROUND_TRIPS)
            } else {
                DIAL_TIME
            };
            (outcome, deadline.min(now + timeout))
        };
        match timeout_at(until, outcome.wait_for(Option::is_some)).await {
            Ok(Ok(outcome)) => outcome.clone().unwrap_or_else(|| Err("not dialled".into())),
            Ok(Err(_closed)) => Err("the connection attempt was cancelled".into()),
            Err(_elapsed) => Err("still dialling".into()),
        }
    }

    fn start_dial(self: &Arc<Self>, state: &mut EntryState) -> watch::Receiver<Dialled> {
        let (announce, outcome) = watch::channel(None);
        if let Phase::Up(old) = &state.phase {
            state.round_trip = old.quic.rtt();
        }
        state.phase = Phase::Dialling(outcome.clone());
        let entry = self.clone();
        let address = state.address;
        let source = state.source;
        let moves = state.moves;
        let activity = state.activity.at(Instant::now());
        tokio::spawn(async move {
            let dialled = entry
                .dialler
                .dial(address, source, entry.expected, activity)
                .await;
            let dialled = entry.finish_dial(moves, dialled.map(Arc::new));
            // There may be no caller left that waits for it.
            announce.send_replace(Some(dialled));
        });
        outcome
    }

    fn finish_dial(
        &self,
        moves: u64,
        dialled: Result<Arc<PeerConnection>, DialFailure>,
    ) -> Result<Arc<PeerConnection>, String> {
        let mut state = self.state();
        if state.moves != moves {
            return Err("the peer's address changed while connecting".into());
        }
        state.has_met_foreign_peer = dialled.as_ref().is_err_and(|failure| failure.is_outsider);
        let dialled = dialled.map_err(|failure| failure.reason);
        match &dialled {
            Ok(connection) => {
                state.failures = 0;
                state.phase = Phase::Up(connection.clone());
            }
            Err(reason) => {
                let backoff = BACKOFF_MIN * 2_u32.pow(state.failures.min(8));
                state.fail(reason.clone(), backoff.min(BACKOFF_MAX));
            }
        }
        dialled
    }

    fn move_to(&self, address: SocketAddr) {
        let mut state = self.state();
        let before = std::mem::replace(&mut state.address, address);
        if before != address && !is_outbound_only(before) {
            state.reset();
        }
    }

    /// QUIC lets only the side that dialled change its address, so a connection to the old source is lost.
    fn set_source(&self, source: SocketAddr) {
        let mut state = self.state();
        let before = state.source.replace(source);
        let is_outdated = match &state.phase {
            Phase::Up(connection) => before == Some(address::remote(&connection.quic)),
            Phase::Idle | Phase::Dialling(_) | Phase::Down { .. } => source != state.address,
        };
        if before != Some(source) && is_outdated {
            state.reset();
        }
    }

    fn adopt(&self, connection: Arc<PeerConnection>) {
        let mut state = self.state();
        if matches!(state.phase, Phase::Idle | Phase::Down { .. }) {
            state.failures = 0;
            state.phase = Phase::Up(connection);
        }
    }

    fn open_connection(&self) -> Option<Arc<PeerConnection>> {
        match &self.state().phase {
            Phase::Up(connection) if connection.is_open() => Some(connection.clone()),
            Phase::Up(_) | Phase::Idle | Phase::Dialling(_) | Phase::Down { .. } => None,
        }
    }

    fn is_in_use(&self) -> bool {
        match &self.state().phase {
            Phase::Up(connection) => connection.is_open(),
            Phase::Dialling(_) => true,
            Phase::Idle | Phase::Down { .. } => false,
        }
    }

    fn state(&self) -> MutexGuard<'_, EntryState> {
        self.state.lock()
    }
}
