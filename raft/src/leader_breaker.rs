//! A circuit breaker for client requests that need the leader. While the leader is too slow, or has been absent
//! for a long time, they fail immediately. Reads of locally applied state continue.
//!
//! Raft messages, internal requests and operator requests bypass it: see
//! [`Replica::for_clients`](crate::replica::Replica::for_clients).
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use storage::breaker::CircuitBreaker;
use tokio::time::{Instant, sleep, sleep_until};
use transport::network::PeerId;

use crate::core::{Core, Leadership};
use crate::election::leader_check::links::LOSSY_ROUND_TRIPS;
use crate::interface::Error;
use crate::members::pacing;
use crate::options::BREAKER_RULES;

/// The origin of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestOrigin {
    /// They pass the breaker.
    Client,
    /// The node itself or an operator: they always wait for the leader.
    Node,
}

pub(crate) struct LeaderBreaker {
    breaker: CircuitBreaker,
    /// The term of the leader whose responses it counts.
    term: AtomicU64,
    /// Whether a request has found the leader silent since it was last heard.
    was_silent: AtomicBool,
}

impl LeaderBreaker {
    pub(crate) fn new() -> Self {
        Self {
            breaker: CircuitBreaker::new("leader", BREAKER_RULES),
            term: AtomicU64::new(0),
            was_silent: AtomicBool::new(false),
        }
    }

    /// Returns the breaker for the current leader. What the one before did tells nothing about it.
    pub(crate) fn of(&self, Leadership { term, leader }: Leadership) -> &CircuitBreaker {
        if leader.is_some() && self.term.fetch_max(term, Ordering::Relaxed) < term {
            self.breaker.reset();
        }
        &self.breaker
    }

    /// Closes the breaker when the leader is heard again: requests that waited for an absent leader do not show
    /// that it is slow.
    fn track_contact(&self, core: &Core) {
        let is_silent = core.leader_contact.last().elapsed() > core.election();
        if self.was_silent.swap(is_silent, Ordering::Relaxed) && !is_silent {
            self.breaker.reset();
        }
    }
}

/// Waits for `response`, which needs the leader. While the breaker is open, it is not even begun.
///
/// # Errors
/// [`Error::Unavailable`] at once while the breaker is open, and those of `response`.
pub(crate) async fn call<T>(
    core: &Core,
    requester: RequestOrigin,
    response: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let leadership = core.leader();
    if requester == RequestOrigin::Node || leadership.leader == Some(core.me()) {
        return response.await;
    }
    core.leader_breaker.track_contact(core);
    let breaker = core.leader_breaker.of(leadership);
    let mut call = breaker.admit().map_err(|wait| Error::Unavailable {
        reason: "the circuit breaker is open because the leader was recently slow or unavailable"
            .to_owned(),
        retry_after: wait.max(core.heartbeat() * 2),
    })?;
    let began = Instant::now();
    let response = call.watch(late(core, breaker), response).await;
    // An error that came in time is no response of the leader, or one about this request only.
    if response.is_ok() {
        call.on_response();
    } else if began.elapsed() >= breaker.slow_after().max(core.election() * 3 / 2) {
        // On very long links, a request times out before it is late. This limit is below the timeout of a read.
        call.failed();
        core.leader_breaker.track_contact(core);
    }
    response
}

/// Ends when a request is slow. While this node hears of no leader, that takes two elections: a usual change
/// of the leader is no reason to reject requests.
async fn late(core: &Core, breaker: &CircuitBreaker) {
    let began = Instant::now();
    let slow_after = breaker.slow_after().max(core.heartbeat() * 4);
    sleep(slow_after).await;
    // Rejecting requests would shorten neither the syncs nor the retransmissions that they wait for.
    sleep(longest_round_trip(core) * LOSSY_ROUND_TRIPS).await;
    sleep((core.applied.disk.latency() * 3).min(slow_after * 2)).await;
    let interval = pacing::heartbeat_interval(core, core.me());
    let heard_until = core.leader_contact.last() + interval + core.heartbeat() * 2;
    if core.leader().leader.is_none() || heard_until < Instant::now() {
        sleep_until(began + slow_after.max(core.election() * 2)).await;
        core.leader_breaker.track_contact(core);
    }
}

/// Returns the round trip to the furthest connected voter. Even beside the leader, a request waits for other voters.
fn longest_round_trip(core: &Core) -> Duration {
    let voters = core.status.borrow().voters.clone();
    let others = voters.iter().filter(|node| node.0 != core.me());
    let round_trips = others.filter_map(|node| core.network.round_trip(PeerId(node.0)));
    round_trips.max().unwrap_or_default()
}
