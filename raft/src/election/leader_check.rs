//! Replaces a leader that is alive but slow, whether its link, its disk or its CPU is the cause.
//!
//! The followers decide, because such a leader may be unable to complete a transfer. Each voter probes the leader
//! through the stream that carries its clients' writes, and the leader responds once that voter has its log.
//!
//! If the probes stay slow, the voter tests whether it could do much better: a quorum must also find the leader slow,
//! have fast disks and no stalls, and quickly receive twice what the leader delivers in a second.
//! The test fails if all nodes are equally slow, or if the load would saturate any leader.
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use transport::network::{Error, PeerId};

use super::{is_active, may_stand, poll_quorum};
use crate::codec::{self, Raw};
use crate::core::{Core, Leadership, Raft};
use crate::message::service;
use crate::store::disk_monitor::STALL_AFTER;
use crate::types::index_of;

/// In heartbeat intervals: the pause between probes, the latency at which one is always slow, the usual wait for its
/// response, and the latency that counts for a probe without one.
const INTERVAL: u32 = 2;
const SLOW: u32 = 3;
const WAIT: u32 = 4;
const TIMEOUT: u32 = 10;
/// Below this latency, a probe is not slow merely because earlier ones were much faster.
const SLOW_MIN: Duration = Duration::from_millis(200);
/// A slow leader is tolerated this much longer than a silent one.
const GRACE: Duration = Duration::from_secs(1);
/// A successor must be faster by this factor.
const ADVANTAGE: u32 = 3;
/// The size of a test of the links. A leader that would need a larger one is busy, not slow.
const TEST_BYTES_MIN: u64 = 32 << 10;
const TEST_BYTES_MAX: u64 = 4 << 20;
/// The pause after a test doubles this often at most: to 3.4 minutes with the profile `lan`.
const DOUBLINGS_MAX: u32 = 10;
/// This many consecutive fast probes end that backoff.
const HEALTHY_PROBES: u32 = 20;
/// This many cancel a successful test. A flapping link passes one or two.
const RECOVERED_PROBES: u32 = 3;

/// A request of [`service::PROBE`] or [`service::LINK_TEST`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Probe<'a> {
    /// The bytes only load the link.
    Measure(#[serde(borrow)] Raw<'a>),
    /// A quorum has agreed to replace the leader of this term.
    Replace(u64),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ProbeResponse {
    /// What this node's disk, or a follower's stalls, add to a write.
    pub(crate) delay: Duration,
    /// This node finds the leader slow, has none, or is a leader without a quorum.
    pub(crate) wants_leader: bool,
}

/// What one follower has measured.
#[derive(Default)]
struct LeaderCheck {
    leadership: Leadership,
    /// The time spent in slow probes, less half of that in fast ones.
    slow_for: Duration,
    /// When `slow_for` was last zero, and the bytes that this node had applied by then.
    baseline: Option<(Instant, u64)>,
    fast_probes: u32,
    /// The lowest latency of this leader.
    fastest: Option<Duration>,
    /// A test has succeeded, and the leader has not recovered since.
    is_faster: bool,
    /// Tests and replacements since a leader was last healthy.
    attempts: u32,
    next_test: Option<Instant>,
}

/// Probes the leader while this node is one of at least three voters. Never returns.
pub(crate) async fn run(core: Arc<Core>) {
    let mut check = LeaderCheck::default();
    let mut last_probe = Instant::now();
    loop {
        // After a probe that timed out, clients are waiting.
        if last_probe.elapsed() < core.heartbeat() * WAIT {
            sleep(core.heartbeat() * INTERVAL).await;
        }
        last_probe = Instant::now();
        let leadership = core.leader();
        if leadership != check.leadership {
            check.follow(&core, leadership);
        }
        let can_replace = {
            let voters = &core.status.borrow().voters;
            voters.len() > 2 && voters.contains(&core.options.node)
        };
        let leader = leadership
            .leader
            .filter(|it| can_replace && *it != core.me());
        if let Some(leader) = leader {
            check.step(&core, leader).await;
        }
    }
}

pub(crate) async fn respond(
    core: &Core,
    raft: &Raft,
    from: u64,
    probe: &Probe<'_>,
) -> ProbeResponse {
    let disk = &core.applied.disk;
    let is_active = is_active(core, raft);
    let Leadership { term, leader } = core.leader();
    if leader == Some(core.me()) {
        // Otherwise the response shows the fault by itself.
        if is_active && disk.age() < core.heartbeat() {
            until_replicated(raft, from).await;
        }
        return ProbeResponse {
            delay: disk.age(),
            wants_leader: !is_active,
        };
    }
    let wants_leader = !is_active || core.slow_term.load(Ordering::Relaxed) == term;
    if wants_leader && let Probe::Replace(term) = probe {
        core.election_timer.lock().fence(*term, core.election());
    }
    ProbeResponse {
        delay: own_delay(core),
        wants_leader,
    }
}

impl LeaderCheck {
    fn follow(&mut self, core: &Core, leadership: Leadership) {
        if self.is_faster {
            // If the next leader is slow too, the cause is not the leader.
            self.attempts += 2;
            self.back_off(core);
        }
        *self = Self {
            leadership,
            attempts: self.attempts,
            next_test: self.next_test,
            ..Self::default()
        };
    }

    async fn step(&mut self, core: &Core, leader: u64) {
        let applied_bytes = || core.applied.applied_bytes.load(Ordering::Relaxed);
        let (since, bytes) = *self
            .baseline
            .get_or_insert((Instant::now(), applied_bytes()));
        let began = Instant::now();
        let (round_trip, delay) = measure(core, leader).await;
        let elapsed = began.elapsed().min(round_trip);
        let latency = round_trip + delay;
        let is_slow = self.is_slow(latency, core.heartbeat());
        let limit = core.election() / 2 + GRACE;
        self.record(is_slow, elapsed + core.heartbeat() * INTERVAL, limit);
        let slow_term = if self.slow_for >= limit / 4 {
            self.leadership.term
        } else {
            0
        };
        core.slow_term.store(slow_term, Ordering::Relaxed);
        let Ok(raft) = core.raft() else { return };
        if !is_slow || core.leader() != self.leadership || !may_stand(core, &raft) {
            return;
        }
        // A probe follows the test, because all nodes may have recovered just before it.
        if self.is_faster && self.slow_for >= limit {
            self.replace(core, &raft, leader, latency).await;
        } else if !self.is_faster
            && self.slow_for >= limit / 2
            && (self.next_test < Some(Instant::now()) || delay >= STALL_AFTER)
        {
            let rate = (applied_bytes() - bytes) / since.elapsed().as_secs().max(1);
            let bytes = if delay > round_trip {
                0
            } else {
                (2 * rate).max(TEST_BYTES_MIN)
            };
            // The first test is free, and shows whether the second is needed.
            if bytes <= TEST_BYTES_MAX && test(core, &raft, leader, 0, latency).await {
                // This one is about bandwidth, so it may take several round trips.
                let latency = latency.max(core.heartbeat() * TIMEOUT);
                self.is_faster = test(core, &raft, leader, bytes, latency).await;
                self.back_off(core);
            }
        }
    }

    /// The profile's limit alone would miss heavy loss between voters that are nearer than the profile assumes.
    fn is_slow(&mut self, latency: Duration, heartbeat: Duration) -> bool {
        let fastest = self.fastest.map_or(latency, |it| it.min(latency));
        self.fastest = Some(fastest);
        latency >= heartbeat * SLOW || latency >= SLOW_MIN.max(fastest * ADVANTAGE)
    }

    fn record(&mut self, is_slow: bool, time: Duration, limit: Duration) {
        if is_slow {
            (self.slow_for, self.fast_probes) = ((self.slow_for + time).min(limit), 0);
            return;
        }
        self.slow_for = self.slow_for.saturating_sub(time / 2);
        self.fast_probes = self.fast_probes.saturating_add(1);
        self.is_faster &= self.fast_probes < RECOVERED_PROBES;
        if self.slow_for.is_zero() {
            self.baseline = None;
        }
        if self.fast_probes >= HEALTHY_PROBES {
            (self.attempts, self.next_test) = (0, None);
        }
    }

    fn back_off(&mut self, core: &Core) {
        let pause = core.heartbeat() * INTERVAL * (1 << self.attempts.min(DOUBLINGS_MAX));
        self.next_test = Some(Instant::now() + pause);
        self.attempts += 1;
    }

    async fn replace(&mut self, core: &Core, raft: &Raft, leader: u64, latency: Duration) {
        let term = self.leadership.term;
        let agrees = |node| async move {
            let body = (node != leader).then(|| codec::encode(&Probe::Replace(term)))?;
            let timeout = core.request_timeout(node);
            let response = core
                .network
                .request(PeerId(node), service::PROBE, body, timeout);
            Some(decode(&response.await.ok()?)?.wants_leader)
        };
        if poll_quorum(core, raft, agrees).await {
            let mut timer = core.election_timer.lock();
            timer.fence(term, core.election());
            // Otherwise another follower has already begun the election.
            if timer.is_fenced(term) {
                timer.expire();
                tracing::warn!(
                    leader,
                    ?latency,
                    "replacing a slow leader: check its network, disk and CPU"
                );
                metrics::counter!("yin_raft_slow_leaders_total").increment(1);
            }
        }
        self.follow(core, self.leadership);
    }
}

/// Returns the round trip of a probe, and the delay of the leader's disk. A leader that is unreachable or has no quorum
/// counts as one that does not respond.
async fn measure(core: &Core, leader: u64) -> (Duration, Duration) {
    let began = Instant::now();
    let timeout = core.heartbeat() * TIMEOUT;
    // The leader is not blamed for its distance, or for this node's own delay.
    let wait = core.heartbeat() * WAIT + core.slack(leader) + own_delay(core) * ADVANTAGE;
    let body = codec::encode(&Probe::Measure(Raw(&[])));
    let response = core
        .network
        .request(PeerId(leader), service::PROBE, body, wait.min(timeout));
    let response = response.await;
    let round_trip = began.elapsed().min(timeout);
    match response.map(|it| decode(&it)) {
        Ok(Some(ProbeResponse {
            delay,
            wants_leader,
        })) => {
            let round_trip = if wants_leader { timeout } else { round_trip };
            (round_trip, delay.min(STALL_AFTER * ADVANTAGE))
        }
        // A rejection takes as long as a response.
        Err(Error::Rejected { .. }) => (round_trip, Duration::ZERO),
        _ => (timeout, Duration::ZERO),
    }
}

/// Returns whether a quorum without `leader` wants another leader, and could store `bytes` from this node in a
/// fraction of the leader's `latency`.
async fn test(core: &Core, raft: &Raft, leader: u64, bytes: u64, latency: Duration) -> bool {
    let padding = vec![0; usize::try_from(bytes).expect("a few megabytes")];
    let body = &codec::encode(&Probe::Measure(Raw(&padding)));
    let began = Instant::now();
    let limit = latency / ADVANTAGE;
    let is_fast = |node| async move {
        let body = (node != leader).then(|| body.clone())?;
        let lost = core.network.lost_packets(PeerId(node));
        let response = core
            .network
            .request(PeerId(node), service::LINK_TEST, body, limit);
        let response = decode(&response.await.ok()?)?;
        let delay = response.delay.max(own_delay(core));
        // If this link loses packets too, it may be as bad as the leader's, and merely idle.
        let is_lossy = core.network.lost_packets(PeerId(node)) > lost;
        let limit = if is_lossy { limit / ADVANTAGE } else { limit };
        Some(response.wants_leader && began.elapsed().saturating_add(delay) <= limit)
    };
    poll_quorum(core, raft, is_fast).await
}

/// Waits until `follower` has the entries that this leader has now. The log travels on another connection than the
/// probe, and on a lossy link either may be seconds behind the other. The probe's timeout limits the wait.
async fn until_replicated(raft: &Raft, follower: u64) {
    let mut metrics = raft.data_metrics();
    let last = index_of(metrics.borrow_watched().last_log.as_ref());
    loop {
        let matched = metrics
            .borrow_watched()
            .replication
            .as_ref()
            .and_then(|it| it.get(&follower).copied());
        if matched.is_none_or(|it| index_of(it.as_ref()) >= last)
            || metrics.changed().await.is_err()
        {
            return;
        }
    }
}

/// Returns what this node's disk or its stalls would add to a write, which needs the CPU twice. A test alone would not
/// show stalls, because it can fall between two.
fn own_delay(core: &Core) -> Duration {
    let stall = core.election_timer.lock().stall() * 2;
    stall.max(core.applied.disk.latency())
}

fn decode(response: &[u8]) -> Option<ProbeResponse> {
    let decoded = codec::decode(service::PROBE.name, response);
    decoded
        .inspect_err(|error| tracing::warn!(%error, "could not decode a response"))
        .ok()
}
