//! The leader's side of session leases. It responds to lease requests, revokes sessions before a write is
//! acknowledged, and waits at the start of a term until the leases of earlier leaders have expired.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};
use transport::network::PeerId;

use super::opening::TermOpening;
use super::table::{LeaseTable, ReceivedRequest, Revocations};
use super::{LedTerm, SessionKey, TermTable, member};
use crate::codec;
use crate::core::Core;
use crate::message::{Revocation, Revoked, SessionGrant, SessionResponse, Yielded, service};
use crate::read::read_index;

/// Responds to a request of `node` about these sorted `sessions`, within the time `left`.
pub(crate) async fn respond(
    core: &Arc<Core>,
    node: u64,
    sessions: &[SessionKey],
    left: Duration,
) -> SessionResponse {
    let given = grant(core, node, sessions, Instant::now() + left).await;
    given.unwrap_or(SessionResponse::NotLeader)
}

/// Returns once no node but `node` can show an older state to clients with these `sessions`. Call it after
/// their writes through `node` are committed, and before they are acknowledged.
///
/// Returns false if that is not certain by `deadline`.
pub(crate) async fn revoke_leases(
    core: &Core,
    node: u64,
    sessions: &[SessionKey],
    deadline: Instant,
) -> bool {
    if sessions.is_empty() {
        return true;
    }
    loop {
        if until_open(core, deadline).await.is_none() {
            return false;
        }
        let Some((term, revocations)) = core.sessions.write(node, sessions) else {
            return false;
        };
        if revocations.is_empty() {
            return true;
        }
        let taken = tokio::select! {
            biased;
            // An earlier revocation may be confirmed first.
            () = core.sessions.until_released(node, sessions) => return true,
            taken = revoke(core, term, &revocations, LeaseTable::end) => taken,
        };
        if Instant::now() >= deadline {
            return false;
        }
        if !taken.kept.is_empty() {
            // The lease of a silent node is soon over.
            sleep(core.heartbeat() / 2).await;
        }
    }
}

/// Starts what [`revoke_leases`] will wait for.
pub(crate) fn begin_revocation(core: &Arc<Core>, node: u64, sessions: &[SessionKey]) {
    if let Some((term, revocations)) = core.sessions.write(node, sessions) {
        spawn_revoke(core, term, revocations);
    }
}

/// Runs [`revoke`] to its end even if no caller waits, which takes one request timeout at most.
fn spawn_revoke(
    core: &Arc<Core>,
    term: u64,
    revocations: Revocations,
) -> Option<JoinHandle<Option<RevocationResults>>> {
    let core = (!revocations.is_empty()).then(|| Arc::clone(core))?;
    Some(tokio::spawn(async move {
        let mut stopping = core.stopping.subscribe();
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => None,
            taken = revoke(&core, term, &revocations, LeaseTable::end) => Some(taken),
        }
    }))
}

/// Returns once `node`, which is about to be removed from the cluster, has no lease and gets none. The next
/// leader does not ask it any more.
///
/// Returns the term for [`readmit`]; `None` if this node cannot tell, because its term has only begun or has ended.
pub(crate) async fn dismiss(core: &Core, node: u64) -> Option<u64> {
    let leadership = core.leader();
    if leadership.leader != Some(core.me()) {
        return None;
    }
    core.sessions.lead(leadership.term);
    let term = until_open(core, Instant::now() + core.election()).await?;
    let over = core.sessions.lock().table_of(term)?.bar(node);
    sleep(over.saturating_sub(core.clock.since_boot())).await;
    Some(term)
}

/// Ends one [`dismiss`] of `term`.
pub(crate) fn readmit(core: &Core, term: u64, node: u64) {
    if let Some(table) = core.sessions.lock().table_of(term) {
        table.readmit(node);
    }
}

/// Opens a table for each term that this node leads, until the replica stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut stopping = core.stopping.subscribe();
    let mut leadership = core.leadership.subscribe();
    let mut led = core.sessions.led.subscribe();
    loop {
        let now = *leadership.borrow_and_update();
        if now.leader == Some(core.me()) {
            core.sessions.lead(now.term);
        }
        let LedTerm { term, is_open } = *led.borrow_and_update();
        let opening = async {
            if is_open || term == 0 {
                std::future::pending::<()>().await;
            }
            open(&core, term).await;
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            // Another term begins: its table is the one that counts.
            Ok(_) = led.wait_for(|led| led.term > term) => {}
            () = opening => {}
            Ok(()) = leadership.changed() => {}
        }
    }
}

async fn grant(
    core: &Arc<Core>,
    node: u64,
    sessions: &[SessionKey],
    deadline: Instant,
) -> Option<SessionResponse> {
    let leadership = core.leader();
    let raft = core.raft().ok()?;
    if leadership.leader != Some(core.me()) {
        return None;
    }
    core.sessions.lead(leadership.term);
    let term = until_open(core, deadline).await?;
    let may_hold = may_hold(core, node);
    let taken = core.sessions.request(term, node, sessions, may_hold)?;
    let revoking = spawn_revoke(core, term, taken.revocations.clone());
    // A renewal can wait for the next heartbeat, unless the lease might expire meanwhile.
    let delay = core.heartbeat() + core.network.round_trip(PeerId(node)).unwrap_or_default();
    let is_urgent = !sessions.is_empty() || delay >= core.sessions.timing.pace();
    let confirmed = read_index::confirm(core, &raft, is_urgent).await.ok()?;
    let moved = taken.revocations.nodes.values().flatten().copied();
    let mut taken_back = RevocationResults {
        applied: 0,
        kept: moved.collect(),
    };
    if let Some(revoking) = revoking {
        // Other sessions do not wait for a slow holder. Those that it keeps are requested again.
        let has_others = taken_back.kept.len() < sessions.len();
        let limit = if has_others {
            Instant::now() + core.heartbeat() / 10
        } else {
            deadline
        };
        if let Ok(Ok(Some(results))) = timeout_at(limit, revoking).await {
            taken_back = results;
        }
    }
    if confirmed.term != term {
        // This node lost the leadership and got it back. In between, another leader may have granted leases.
        core.sessions.lead(confirmed.term);
        return None;
    }
    let mut grants = core.sessions.grants(term, node, sessions, &taken)?;
    for (session, grant) in sessions.iter().zip(&mut grants) {
        if taken_back.kept.contains(session) {
            *grant = SessionGrant::Later;
        }
    }
    let index = confirmed.index.max(taken_back.applied);
    if !sessions.is_empty() {
        core.pacing.require(node, index);
    }
    Some(SessionResponse::Given {
        term,
        index,
        lease: taken.lease,
        sessions: grants,
    })
}

impl super::SessionLeases {
    /// Records a write of `node`, and returns the term and what must be revoked; `None` until the term is open.
    fn write(&self, node: u64, sessions: &[SessionKey]) -> Option<(u64, Revocations)> {
        let is_open = self.led.borrow().is_open;
        let mut state = self.lock();
        let TermTable { term, table } = state.table.as_mut().filter(|_| is_open)?;
        Some((*term, table.write(node, sessions, self.clock.since_boot())))
    }

    /// Returns whether [`revoke_leases`] would succeed without waiting.
    pub(crate) fn are_released(&self, node: u64, sessions: &[SessionKey]) -> bool {
        sessions.is_empty()
            || self
                .write(node, sessions)
                .is_some_and(|(_, it)| it.is_empty())
    }

    async fn until_released(&self, node: u64, sessions: &[SessionKey]) {
        loop {
            let confirmed = self.confirmed.notified();
            if self.are_released(node, sessions) {
                return;
            }
            confirmed.await;
        }
    }

    fn request(
        &self,
        term: u64,
        node: u64,
        sessions: &[SessionKey],
        may_hold: bool,
    ) -> Option<ReceivedRequest> {
        let mut state = self.lock();
        let now = self.clock.since_boot();
        // This leader is one of the voters that will confirm the response.
        state.heard.note(term, now);
        let table = state.table_of(term)?;
        let taken = table.request(node, sessions, may_hold, now);
        if table.is_crowded() {
            self.crowded.notify_one();
        }
        state.count_misses(now);
        Some(taken)
    }

    fn grants(
        &self,
        term: u64,
        node: u64,
        sessions: &[SessionKey],
        taken: &ReceivedRequest,
    ) -> Option<Vec<SessionGrant>> {
        let mut state = self.lock();
        let now = self.clock.since_boot();
        let table = state.table_of(term)?;
        Some(table.respond(node, sessions, taken, now))
    }

    /// Returns whether `node` failed to respond to the last revocation. Its lease is soon over.
    fn is_silent(&self, node: u64) -> bool {
        let state = self.lock();
        let table = state.table.as_ref();
        table.is_some_and(|it| it.table.is_silent(node))
    }
}

/// Waits until this leader may acknowledge writes. Returns its term.
async fn until_open(core: &Core, deadline: Instant) -> Option<u64> {
    let known = *core.sessions.led.borrow();
    if known.is_open {
        return Some(known.term);
    }
    let mut led = core.sessions.led.subscribe();
    let is_open = timeout_at(deadline, led.wait_for(|led| led.is_open)).await;
    is_open.ok()?.ok().map(|led| led.term)
}

/// Returns whether `node` may hold sessions. Only members may, because the next leader queries no other nodes.
fn may_hold(core: &Core, node: u64) -> bool {
    let stored = core.applied.durability.membership();
    stored.is_ok_and(|stored| stored.membership().get_node(&node).is_some())
}

/// What came of revocations.
#[derive(Default)]
pub(super) struct RevocationResults {
    /// How much of the log the old holders may have shown.
    applied: u64,
    /// Sessions that some node did not give up.
    kept: BTreeSet<SessionKey>,
}

/// Has all nodes give up what `revocations` name. Calls `on_silence` for each node that does not confirm.
pub(super) async fn revoke(
    core: &Core,
    term: u64,
    revocations: &Revocations,
    on_silence: fn(&mut LeaseTable, u64),
) -> RevocationResults {
    let nodes = revocations.nodes.iter();
    let pending = nodes.map(|(node, sessions)| async move {
        let revocation = Revocation {
            term,
            number: revocations.number,
            sessions: sessions.clone(),
        };
        (*node, sessions, revoke_at(core, *node, revocation).await)
    });
    let mut taken = RevocationResults::default();
    let mut pending = FuturesUnordered::from_iter(pending);
    while let Some((node, sessions, response)) = pending.next().await {
        let mut state = core.sessions.lock();
        let table = state.table.as_mut().filter(|it| it.term == term);
        if let Some(Revoked { applied }) = response {
            taken.applied = taken.applied.max(applied);
            if let Some(it) = table {
                it.table.confirm(node, revocations);
                core.sessions.confirmed.notify_waiters();
            }
        } else {
            taken.kept.extend(sessions);
            if let Some(it) = table {
                on_silence(&mut it.table, node);
            }
        }
    }
    taken
}

async fn revoke_at(core: &Core, node: u64, revocation: Revocation) -> Option<Revoked> {
    if node == core.me() {
        return member::revoke(core, &revocation).ok();
    }
    if core.sessions.is_silent(node) {
        return None;
    }
    metrics::counter!("yin_raft_session_revocations_total").increment(1);
    let body = codec::encode(&revocation);
    // A learner may be further away than the profile says, which is about voters.
    let round_trip = core.network.round_trip(PeerId(node));
    let timeout = core.heartbeat() * 2 + round_trip.unwrap_or_default();
    // Its lease ends by then, however slow its link has become.
    let timeout = timeout.min(core.sessions.timing.wait);
    let pending = core
        .network
        .request(PeerId(node), service::REVOKE, body, timeout);
    match pending.await {
        Ok(response) => codec::decode(service::REVOKE.name, &response).ok(),
        Err(error) => {
            tracing::debug!(%error, peer = node, "could not revoke a node's session lease");
            None
        }
    }
}

/// Waits until no node can use what leaders before `term` granted, then opens the table.
async fn open(core: &Core, term: u64) {
    let wait = core.sessions.timing.wait;
    let clock = &core.clock;
    let (members, voters) = electorate(core, term);
    let requested = members.clone().unwrap_or_default();
    let mut opening = TermOpening::new(clock.since_boot(), wait, members, voters);
    let yielding = requested.into_iter();
    let mut yielding: FuturesUnordered<_> = yielding
        .map(|node| async move { (node, yield_at(core, node, term).await) })
        .collect();
    loop {
        let now = clock.since_boot();
        let opens_at = opening.opens_at();
        if now >= opens_at {
            break;
        }
        tokio::select! {
            biased;
            Some((node, response)) = yielding.next(), if !yielding.is_empty() => {
                if let Some(response) = response {
                    opening.yielded(node, &response, clock.since_boot());
                }
            }
            () = sleep(opens_at - now) => {}
        }
    }
    let mut state = core.sessions.lock();
    state.table = Some(TermTable {
        term,
        table: LeaseTable::new(wait, core.sessions.sessions_max),
    });
    drop(state);
    core.sessions.led.send_modify(|led| {
        led.is_open |= led.term == term;
    });
}

/// The members of the cluster, and the sets of voters that elected this leader.
type Electorate = (Option<BTreeSet<u64>>, Vec<BTreeSet<u64>>);

fn electorate(core: &Core, term: u64) -> Electorate {
    let Ok(raft) = core.raft() else {
        return (None, Vec::new());
    };
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let config = &metrics.membership_config;
    let members = config.membership().nodes().map(|(node, _)| *node).collect();
    // A later membership did not elect this leader.
    let is_inherited = config
        .log_id()
        .is_none_or(|id| id.committed_leader_id().term < term);
    let voters = if is_inherited {
        config.membership().get_joint_config().clone()
    } else {
        Vec::new()
    };
    (Some(members), voters)
}

async fn yield_at(core: &Core, node: u64, term: u64) -> Option<Yielded> {
    if node == core.me() {
        return member::yield_leases(core, term).await;
    }
    let body = codec::encode(&term);
    let timeout = core.election();
    let pending = core
        .network
        .request(PeerId(node), service::YIELD, body, timeout);
    codec::decode(service::YIELD.name, &pending.await.ok()?).ok()
}
