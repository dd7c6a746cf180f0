//! Replaces a leader that is alive but slow, whether its link, its disk or its CPU is the cause.
//!
//! The followers decide, because such a leader may be unable to complete a transfer. Each voter probes the leader
//! through the stream that carries its clients' writes, and the leader responds once that voter has its log.
//!
//! 1. A probe is slow if it exceeds what this voter's own [`links`], disk and stalls would explain, or if the leader
//!    reports that it has no quorum.
//! 2. Slow probes must persist ([`suspicion`]). [`sampling`] times them so that they meet recurring stalls.
//! 3. A quorum must agree, and this voter must have the bandwidth for the current load.
//! 4. Attempts that do not help are repeated less and less often.
//!
//! So the leader stays if all nodes or links are equally slow, or if the load would saturate any leader.
pub(crate) mod links;
mod sampling;
mod suspicion;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver as _;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};
use transport::network::{PeerId, Service};

use self::links::{Limits, Links};
use self::sampling::{Sample, Sampling};
use self::suspicion::{Action, Suspicion};
use super::{is_active, may_stand, poll_quorum};
use crate::codec::{self, Raw};
use crate::core::{Core, Leadership, Raft, leader_replaced};
use crate::message::service;
use crate::store::disk_monitor::STALL_AFTER;
use crate::types::index_of;

/// The longest time from the start of one probe to the next.
const INTERVAL_HEARTBEATS: u32 = 2;
/// A slow leader is tolerated for the election timeout plus this time: about as long as a silent one.
const GRACE: Duration = Duration::from_millis(500);
/// A successor's disk, CPU and bandwidth must be better by this factor.
const ADVANTAGE: u32 = 3;
/// The smallest test of the links. Its 40 packets also reveal a loss that an idle link hides.
const TEST_BYTES_MIN: usize = 48_000;
/// A leader that would need a larger test is busy, not slow.
const TEST_BYTES_MAX: usize = 4 << 20;

/// A request of [`service::PROBE`] or [`service::LINK_TEST`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Probe<'a> {
    /// The bytes only load the link.
    Measure(#[serde(borrow)] Raw<'a>),
    /// A quorum has agreed to replace the leader of this term.
    Replace(u64),
    /// From the leader of this term, which has no quorum and may not receive probes.
    NoQuorum(u64),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ProbeResponse {
    /// What the leader's disk adds to a write; zero from a follower.
    pub(crate) delay: Duration,
    /// This node finds the leader slow, has none, or is a leader without a quorum.
    pub(crate) wants_leader: bool,
}

/// What one follower has measured.
struct LeaderCheck {
    leadership: Leadership,
    links: Links,
    sampling: Sampling,
    suspicion: Suspicion,
    /// The lowest round trip to this leader, up to what the profile allows. Leader placement may have chosen it.
    distance: Duration,
    /// When there was last no suspicion, and the bytes that this node had applied by then.
    baseline: (Instant, u64),
}

/// The result of a probe.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Fast,
    /// No response came in time, or the leader has no quorum.
    Slow,
    SlowDisk {
        is_hung: bool,
    },
}

/// Probes the leader while this node is one of at least three voters. Never returns.
pub(crate) async fn run(core: Arc<Core>) {
    let mut check = LeaderCheck {
        leadership: Leadership::default(),
        links: Links::default(),
        sampling: Sampling::new(interval(&core), grace_period(&core)),
        suspicion: Suspicion::new(interval(&core), grace_period(&core)),
        distance: core.heartbeat(),
        baseline: (Instant::now(), 0),
    };
    let mut leadership = core.leadership.subscribe();
    loop {
        let began = Instant::now();
        let mut next = began + interval(&core);
        if let Some((leader, limits)) = check.observe(&core) {
            tokio::select! {
                biased;
                () = leader_replaced(&mut leadership, leader) => {}
                () = check.step(&core, leader, limits) => {}
            }
            next = began + check.sample(&core, limits).period;
        }
        report_lost_quorum(&core);
        sleep_until(next).await;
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
    if let Probe::NoQuorum(reported) = probe
        && *reported == term
        && leader == Some(from)
    {
        core.leader_lost_quorum.notify_waiters();
    }
    let wants_leader = !is_active || core.slow_term.load(Ordering::Relaxed) == term;
    if wants_leader && let Probe::Replace(term) = probe {
        core.election_timer.lock().fence(*term, core.election());
    }
    ProbeResponse {
        delay: Duration::ZERO,
        wants_leader,
    }
}

impl LeaderCheck {
    /// Updates the leadership and the links. Returns the leader and its limits, if this node could replace it.
    fn observe(&mut self, core: &Core) -> Option<(u64, Limits)> {
        let leadership = core.leader();
        if leadership != self.leadership {
            self.leadership = leadership;
            self.distance = core.heartbeat();
            self.suspicion.restart();
        }
        if self.suspicion.is_clear() {
            self.baseline = (Instant::now(), applied_bytes(core));
        }
        let voters = core.status.borrow().voters.clone();
        if voters.len() < 3 || !voters.contains(&core.options.node) {
            return None;
        }
        let others = voters.iter().filter(|node| node.0 != core.me());
        self.links.update(others.map(|node| {
            let peer = PeerId(node.0);
            (
                node.0,
                core.network.round_trip(peer),
                core.network.packets(peer),
            )
        }));
        let leader = leadership.leader.filter(|it| *it != core.me())?;
        if let Some(round_trip) = core.network.round_trip(PeerId(leader)) {
            self.distance = self.distance.min(round_trip);
        }
        let limits = self
            .links
            .limits(leader, voters.len(), self.distance, core.heartbeat());
        Some((leader, limits))
    }

    fn sample(&self, core: &Core, limits: Limits) -> Sample {
        let timeout = limits.response + allowance(core);
        self.sampling
            .sample(limits.response, timeout, !self.suspicion.is_clear())
    }

    async fn step(&mut self, core: &Core, leader: u64, limits: Limits) {
        let Ok(raft) = core.raft() else { return };
        let sample = self.sample(core, limits);
        let began = Instant::now();
        let probing = async {
            let verdict = tokio::select! {
                biased;
                () = core.leader_lost_quorum.notified() => Verdict::Slow,
                verdict = probe(core, leader, limits) => verdict,
            };
            (verdict, began.elapsed())
        };
        let control =
            async { !sample.has_control || self.reaches_quorum(core, &raft, limits).await };
        let ((verdict, took), is_connected) = tokio::join!(biased; probing, control);
        if !is_connected {
            self.sampling.on_own_stall();
        }
        // A slow probe counts for a whole interval, even if the next one follows sooner.
        let time = took.max(interval(core));
        let action = match verdict {
            Verdict::Fast => {
                self.sampling.on_fast(took, limits.response);
                self.suspicion
                    .on_fast(took.max(sample.period), sample.is_dense);
                Action::Wait
            }
            Verdict::Slow if !is_connected => {
                self.suspicion.on_excused();
                Action::Wait
            }
            Verdict::Slow => self.suspicion.on_slow(time, false),
            Verdict::SlowDisk { is_hung } => self.suspicion.on_slow(time, is_hung),
        };
        let slow_term = if self.suspicion.wants_leader() {
            self.leadership.term
        } else {
            0
        };
        core.slow_term.store(slow_term, Ordering::Relaxed);
        if core.leader() != self.leadership || !may_stand(core, &raft) {
            return;
        }
        match action {
            Action::Wait => {}
            Action::Test => self.test(core, &raft, verdict, limits).await,
            Action::Replace if self.baseline.0.elapsed() < grace_period(core) => {}
            Action::Replace => self.replace(core, &raft, limits).await,
        }
    }

    /// Tests whether a quorum wants another leader, and receives data from this node much faster than the leader
    /// delivers it. A slow disk needs no comparison of bandwidth.
    async fn test(&mut self, core: &Core, raft: &Raft, verdict: Verdict, limits: Limits) {
        // This costs no bandwidth. It also fails if the links have become longer than the transport yet reports.
        let empty = Probe::Measure(Raw(&[]));
        if !self.poll(core, raft, &empty, limits.response / 2).await {
            return;
        }
        if verdict != Verdict::Slow {
            return self.suspicion.on_test(true);
        }
        let timeout = limits.response + interval(core);
        let (since, applied_before) = self.baseline;
        let applied = applied_bytes(core) - applied_before;
        if let Some(bytes) = test_bytes(applied, since.elapsed(), timeout) {
            let padding = vec![0; bytes];
            let padded = Probe::Measure(Raw(&padding));
            let is_passed = self.poll(core, raft, &padded, timeout).await;
            self.suspicion.on_test(is_passed);
        }
    }

    async fn replace(&mut self, core: &Core, raft: &Raft, limits: Limits) {
        let Leadership { term, leader } = self.leadership;
        let is_silent = !is_active(core, raft);
        let timeout = limits.response + interval(core);
        if !self.poll(core, raft, &Probe::Replace(term), timeout).await {
            return self.suspicion.on_test(false);
        }
        self.suspicion.restart();
        let mut timer = core.election_timer.lock();
        timer.fence(term, core.election());
        if !timer.is_fenced(term) {
            // Another follower has already begun the election.
            return;
        }
        timer.expire();
        if !is_silent {
            tracing::warn!(
                leader,
                limit = ?limits.response,
                "replacing a slow leader: check its network, disk and CPU"
            );
            metrics::counter!("yin_raft_slow_leaders_total").increment(1);
        }
    }

    /// Sends `probe` to the other followers. Returns whether a quorum responds within `timeout` that it wants another
    /// leader.
    async fn poll(&self, core: &Core, raft: &Raft, probe: &Probe<'_>, timeout: Duration) -> bool {
        let service = match probe {
            Probe::Measure(_) => service::LINK_TEST,
            Probe::Replace(_) | Probe::NoQuorum(_) => service::PROBE,
        };
        let body = &codec::encode(probe);
        let agrees = |node| async move {
            let response = self
                .ask_follower(core, node, service, body, timeout)
                .await?;
            Some(response.wants_leader)
        };
        poll_quorum(core, raft, agrees).await
    }

    /// Returns whether a quorum without the leader responds as fast as the leader has to.
    async fn reaches_quorum(&self, core: &Core, raft: &Raft, limits: Limits) -> bool {
        let body = &codec::encode(&Probe::Measure(Raw(&[])));
        let timeout = limits.response + allowance(core);
        let responds = |node| async move {
            let response = self.ask_follower(core, node, service::PROBE, body, timeout);
            Some(response.await.is_some())
        };
        poll_quorum(core, raft, responds).await
    }

    async fn ask_follower(
        &self,
        core: &Core,
        node: u64,
        service: Service,
        body: &Bytes,
        timeout: Duration,
    ) -> Option<ProbeResponse> {
        if Some(node) == self.leadership.leader {
            return None;
        }
        let response = core
            .network
            .request(PeerId(node), service, body.clone(), timeout);
        decode(&response.await.ok()?)
    }
}

/// Probes `leader` once.
async fn probe(core: &Core, leader: u64, limits: Limits) -> Verdict {
    let allowance = allowance(core);
    let timeout = limits.response + allowance;
    let body = codec::encode(&Probe::Measure(Raw(&[])));
    let response = core
        .network
        .request(PeerId(leader), service::PROBE, body, timeout);
    match response.await.map(|it| decode(&it)) {
        Ok(Some(response)) if response.delay >= limits.disk + allowance => Verdict::SlowDisk {
            is_hung: response.delay >= STALL_AFTER,
        },
        Ok(Some(response)) if !response.wants_leader => Verdict::Fast,
        _ => Verdict::Slow,
    }
}

/// Tells the voters if this node leads without a quorum. If it can send but not receive, its heartbeats would
/// otherwise prevent an election until several probes have timed out.
fn report_lost_quorum(core: &Arc<Core>) {
    let Leadership { term, leader } = core.leader();
    let Ok(raft) = core.raft() else { return };
    if leader != Some(core.me()) || is_active(core, &raft) {
        return;
    }
    let body = codec::encode(&Probe::NoQuorum(term));
    for node in raft.voter_ids().filter(|node| *node != core.me()) {
        let network = Arc::clone(&core.network);
        let body = body.clone();
        let timeout = core.request_timeout(node);
        // No response is expected, and the next report must not wait for one.
        tokio::spawn(core.until_stopped(async move {
            network
                .request(PeerId(node), service::PROBE, body, timeout)
                .await
        }));
    }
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

/// Returns the bytes that a successor must send within `timeout`, if the leader has delivered `applied` bytes in
/// `elapsed`; `None` if that leader is merely busy.
fn test_bytes(applied: u64, elapsed: Duration, timeout: Duration) -> Option<usize> {
    let bytes =
        u128::from(applied) * (timeout * ADVANTAGE).as_millis() / elapsed.as_millis().max(1);
    let bytes = usize::try_from(bytes).ok()?;
    (bytes <= TEST_BYTES_MAX).then_some(bytes.max(TEST_BYTES_MIN))
}

/// Returns by how much the leader may exceed its limits: a multiple of what this node's disk or its stalls would add
/// to a write, which needs the CPU twice.
fn allowance(core: &Core) -> Duration {
    let stall = core.election_timer.lock().stall() * 2;
    let own_delay = stall.max(core.applied.disk.latency());
    own_delay.min(STALL_AFTER * ADVANTAGE) * ADVANTAGE
}

fn decode(response: &[u8]) -> Option<ProbeResponse> {
    let decoded = codec::decode(service::PROBE.name, response);
    decoded
        .inspect_err(|error| tracing::warn!(%error, "could not decode a response"))
        .ok()
}

fn interval(core: &Core) -> Duration {
    core.heartbeat() * INTERVAL_HEARTBEATS
}

/// Returns how long a leader is under suspicion, at least, before it is replaced.
fn grace_period(core: &Core) -> Duration {
    core.election() / 2 + GRACE
}

fn applied_bytes(core: &Core) -> u64 {
    core.applied.applied_bytes.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_test_of_the_links_grows_with_the_load() {
        let bytes = |applied| test_bytes(applied, Duration::from_secs(2), Duration::from_secs(1));
        assert_eq!(bytes(0), Some(TEST_BYTES_MIN));
        assert_eq!(bytes(1_000_000), Some(1_500_000));
        assert_eq!(bytes(3_000_000), None);
    }
}
