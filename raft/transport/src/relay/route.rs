//! Chooses the path to each peer.
//!
//! A path that responds is never probed. When requests get no response, a task pings the peer on the current path,
//! and then on all others. It changes the path only if another one responds twice while the current one stays silent,
//! so a dead or stalled peer keeps its direct path. The two responses may belong to consecutive stalls of a flapping
//! link. While a relay is in use, the task also probes the direct link.
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::join3;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::RelayNetwork;
use super::envelope::{PING, Sequence};
use crate::network::{Error, PeerId};

/// A path is checked after this many round trips without a response.
const SILENT_ROUND_TRIPS: u32 = 3;
/// The pings of a check wait this many times as long.
const PING_TIMEOUT_FACTOR: u32 = 4;
/// A link is reported after this many failed probes. A peer that restarts may cause one or two.
const FAILURES_REPORTED: u32 = 4;
/// Two stalls of a link within this many round trips show that it is flapping. This outlasts the shortest use of a
/// relay.
const FLAPPING_ROUND_TRIPS: u32 = 40;
/// A flapping link often passes a single probe.
const SUCCESSES_MIN: u32 = 3;
/// Each failed probe requires two more consecutive successes before the link is used again, up to this number.
const SUCCESSES_MAX: u32 = 10;
/// A relay is given up after this time without requests.
const IDLE_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Path {
    Direct,
    Via(PeerId),
}

/// How this node reaches one peer.
pub(super) struct Route {
    pub(super) peer: PeerId,
    /// Wakes the requests on a path that has failed.
    pub(super) abandoned: Notify,
    state: Mutex<RouteState>,
}

struct RouteState {
    path: Path,
    last_request: Instant,
    last_response: Option<Instant>,
    /// When another path last responded before the current one.
    last_stall: Option<Instant>,
    /// The duration of the latest relayed ping.
    round_trip: Duration,
    is_reported: bool,
    monitor: Option<JoinHandle<()>>,
    log_requests: u64,
    /// The latest relayed log request, while it is in progress.
    pending: Weak<Sequence>,
}

impl Route {
    pub(super) fn new(peer: PeerId) -> Self {
        Self {
            peer,
            abandoned: Notify::new(),
            state: Mutex::new(RouteState {
                path: Path::Direct,
                last_request: Instant::now(),
                last_response: None,
                last_stall: None,
                round_trip: Duration::ZERO,
                is_reported: false,
                monitor: None,
                log_requests: 0,
                pending: Weak::new(),
            }),
        }
    }

    pub(super) fn begin_request(&self) -> Path {
        let mut state = self.state.lock();
        state.last_request = Instant::now();
        state.path
    }

    pub(super) fn on_response(&self, path: Path) {
        let mut state = self.state.lock();
        if state.path == path {
            state.last_response = Some(Instant::now());
        }
    }

    /// Numbers a log request. The caller holds the result while the request is in progress.
    pub(super) fn next_in_sequence(&self) -> Arc<Sequence> {
        let mut state = self.state.lock();
        state.log_requests += 1;
        let sequence = Arc::new(Sequence {
            number: state.log_requests,
            after: state.pending.upgrade().map(|it| it.number),
        });
        state.pending = Arc::downgrade(&sequence);
        sequence
    }

    pub(super) fn reported_relay(&self) -> Option<PeerId> {
        let state = self.state.lock();
        match state.path {
            Path::Via(relay) => state.is_reported.then_some(relay),
            Path::Direct => None,
        }
    }

    pub(super) fn relayed_round_trip(&self) -> Option<Duration> {
        let state = self.state.lock();
        (state.path != Path::Direct).then_some(state.round_trip)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.state.lock().last_request.elapsed() > IDLE_MAX
    }

    pub(super) fn stop(&self) {
        if let Some(monitor) = &self.state.lock().monitor {
            monitor.abort();
        }
    }

    fn report(&self, is_broken: bool) {
        if std::mem::replace(&mut self.state.lock().is_reported, is_broken) == is_broken {
            return;
        }
        let peer = self.peer;
        let gauge = metrics::gauge!("yin_transport_relayed_peers");
        if let Some(relay) = self.reported_relay() {
            tracing::warn!(%peer, %relay, "the link to a peer is broken; using a relay");
            gauge.increment(1);
        } else {
            tracing::info!(%peer, "no longer using a relay");
            gauge.decrement(1);
        }
    }

    pub(super) fn path(&self) -> Path {
        self.state.lock().path
    }

    /// Returns the node to which this one sends its packets on `path`.
    pub(super) fn first_hop(&self, path: Path) -> PeerId {
        match path {
            Path::Direct => self.peer,
            Path::Via(relay) => relay,
        }
    }
}

impl RelayNetwork {
    pub(super) fn silence_max(&self) -> Duration {
        self.round_trip_max * SILENT_ROUND_TRIPS
    }

    /// Starts to check the path, unless it has just responded or is being checked.
    pub(super) fn suspect(&self, route: &Arc<Route>) {
        let mut state = route.state.lock();
        let is_old = |time: Instant| time.elapsed() >= self.silence_max() / 2;
        if route.peer != self.direct.me()
            && state.last_response.is_none_or(is_old)
            && state.monitor.as_ref().is_none_or(JoinHandle::is_finished)
            && let Some(this) = self.this.upgrade()
        {
            state.monitor = Some(tokio::spawn(this.monitor(route.clone())));
        }
    }

    /// Checks the path, and continues until it is the direct one.
    async fn monitor(self: Arc<Self>, route: Arc<Route>) {
        self.check(&route).await;
        let mut failures = 0;
        let mut successes = 0;
        while route.path() != Path::Direct {
            let probe = self.ping(&route, Path::Direct, self.response_time(route.peer));
            let interval = sleep(self.silence_max() * 2);
            match join3(probe, self.check(&route), interval).await {
                (true, ..) => successes += 1,
                (false, ..) => (failures, successes) = (SUCCESSES_MAX.min(failures + 1), 0),
            }
            let required = (1 + 2 * failures).clamp(SUCCESSES_MIN, SUCCESSES_MAX);
            if route.is_idle() || successes >= required {
                // The relay still works, so its requests finish there.
                route.state.lock().path = Path::Direct;
            }
            let is_broken = failures >= FAILURES_REPORTED && route.path() != Path::Direct;
            let outbound_only = self.trust().outbound_only;
            let is_expected =
                outbound_only.contains(&self.direct.me()) && outbound_only.contains(&route.peer);
            route.report(is_broken && !is_expected);
        }
    }

    /// Replaces the current path if it does not respond. If none does, the direct one fails fastest.
    async fn check(&self, route: &Route) {
        let current = route.path();
        let began = Instant::now();
        let next = tokio::select! {
            biased;
            true = self.responds(route, current) => return route.on_response(current),
            Some(path) = self.find_alternative(route, current) => path,
            else => Path::Direct,
        };
        let mut state = route.state.lock();
        if next != current && state.last_response <= Some(began) {
            tracing::debug!(peer = %route.peer, ?current, ?next, "changing the path to a peer");
            state.path = next;
            state.pending = Weak::new();
            route.abandoned.notify_waiters();
        }
    }

    /// Returns the fastest other path that responds twice.
    async fn find_alternative(&self, route: &Route, current: Path) -> Option<Path> {
        sleep(self.silence_max() / 2).await;
        let trust = self.trust();
        let me = self.direct.me();
        let relays = trust.voters.iter().copied();
        let relays = relays.filter(|it| *it != me && trust.allows(*it, route.peer));
        let is_flapping = current == Path::Direct && self.has_stalled_recently(route);
        let mut trials = FuturesUnordered::new();
        for path in relays.map(Path::Via).chain([Path::Direct]) {
            if path != current {
                trials.push(self.responds_twice(route, path, is_flapping));
            }
        }
        loop {
            if let Some(path) = trials.next().await? {
                return Some(path);
            }
        }
    }

    /// A link that is always slow does not count: it would pass its probes, and the path would keep changing.
    fn has_stalled_recently(&self, route: &Route) -> bool {
        let is_recent = |time: Instant| time.elapsed() < self.round_trip_max * FLAPPING_ROUND_TRIPS;
        self.response_time(route.peer) <= self.silence_max()
            && route.state.lock().last_stall.is_some_and(is_recent)
    }

    async fn responds_twice(&self, route: &Route, path: Path, is_flapping: bool) -> Option<Path> {
        let timeout = self.ping_timeout(route, path);
        if !self.ping(route, path, timeout).await {
            return None;
        }
        route.state.lock().last_stall = Some(Instant::now());
        if is_flapping {
            return Some(path);
        }
        // The peer is running, so the current path has this long to respond too.
        sleep(self.response_time(route.peer)).await;
        self.ping(route, path, timeout).await.then_some(path)
    }

    /// Pings until there is a response, or the timeout expires. Pings fail early while there is no connection.
    async fn responds(&self, route: &Route, path: Path) -> bool {
        let deadline = Instant::now() + self.ping_timeout(route, path);
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            if self.ping(route, path, left).await {
                return true;
            }
            sleep(self.silence_max() / 2).await;
        }
        false
    }

    async fn ping(&self, route: &Route, path: Path, timeout: Duration) -> bool {
        let began = Instant::now();
        let response = self.request_on(path, route, PING, Bytes::new(), timeout);
        let has_responded = is_response(&response.await);
        if has_responded && path != Path::Direct {
            route.state.lock().round_trip = began.elapsed();
        }
        has_responded
    }

    fn ping_timeout(&self, route: &Route, path: Path) -> Duration {
        self.response_time(route.first_hop(path)) * PING_TIMEOUT_FACTOR
    }

    /// Returns the time in which a working link responds, even if it is slower than expected.
    fn response_time(&self, peer: PeerId) -> Duration {
        let measured = self.direct.round_trip(peer).unwrap_or_default();
        self.round_trip_max.max(measured) * SILENT_ROUND_TRIPS
    }
}

/// A rejection also shows that the path works.
pub(super) fn is_response(result: &Result<Bytes, Error>) -> bool {
    matches!(result, Ok(_) | Err(Error::Rejected { .. }))
}
