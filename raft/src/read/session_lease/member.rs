//! Each node's side of session leases. It requests the sessions that its clients read in, renews its lease
//! while they are in use, and releases revoked sessions.
//!
//! Concurrent reads share one request to the leader.
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use model::account::token::TokenHash;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout_at};
use transport::network::PeerId;

use super::SessionKey;
use super::holder::ReadPermission;
use super::leader;
use crate::codec;
use crate::core::{Core, Leadership};
use crate::interface::{Error, Reading};
use crate::leader_breaker::{self, RequestOrigin};
use crate::message::{Revocation, Revoked, SessionResponse, Yielded, service};
use crate::read::pacer::Pacer;

/// Reads that may wait for a request; more are rejected.
pub(crate) const WAITING_MAX: usize = 16_384;
/// Requests in progress at once while the leader is near. With fewer, each is about more reads, which is
/// cheaper; with more, a read waits less.
const REQUESTS_AT_ONCE: usize = 2;
/// Reads that share one request.
const SHARED_MAX: usize = 1_024;
/// Renewals in progress at once, so that a node which is far from the leader has a lease all the time.
const RENEWALS_MAX: usize = 8;
/// A node keeps its lease for this long after the last read of a session that it holds.
const IDLE: Duration = Duration::from_secs(60);

/// A read that waits for the leader. It gets a permission, or `None` when it should ask again.
pub(crate) struct QueuedSession {
    session: SessionKey,
    response: oneshot::Sender<Option<ReadPermission>>,
}

/// Returns a view with everything that clients with this `token` wrote or saw before, at any node.
///
/// # Errors
/// As [`crate::replica::Replica::read`].
pub(crate) async fn read(
    core: &Core,
    requester: RequestOrigin,
    token: TokenHash,
    deadline: Instant,
) -> Result<Reading, Error> {
    let session = SessionKey::from(token);
    // Given by the first permission: it covers all that happened before this read.
    let mut index = None;
    // A view that includes `index`, but whose permission had expired.
    let mut unconfirmed = None;
    loop {
        let permission = if let Some(permission) = core.sessions.permission(session) {
            permission
        } else {
            let response = async {
                tokio::select! {
                    biased;
                    Some(reading) = read_if_renewed(core, session) => reading.map(Break),
                    permission = fetch(core, session, deadline) => permission.map(Continue),
                }
            };
            let response = leader_breaker::call(core, requester, response).await?;
            match (response, unconfirmed) {
                // A grant confirms a view that preceded its request, however late it arrives: the leader has
                // revoked all other holders, and gives later ones an index that covers the view.
                (Break(reading), _) | (Continue(_), Some(reading)) => return Ok(reading),
                (Continue(permission), None) => permission,
            }
        };
        let index = *index.get_or_insert(permission.index);
        if !core.applied.progress.reach(index, deadline).await {
            return Err(core.unavailable("this node is behind and did not catch up in time"));
        }
        let reading = core.reading()?;
        // Checked after the view is taken. If this process was stopped in between, the session may have
        // moved.
        if core.sessions.is_valid(session, &permission) {
            return Ok(reading);
        }
        if Instant::now() >= deadline {
            return Err(core.unavailable("the client's session kept moving to other nodes"));
        }
        unconfirmed = Some(reading);
    }
}

/// Takes a view under an expired lease, and returns it once a renewal shows that the lease had not expired at the
/// leader. Far from the leader, that is sooner than the response to a new request.
///
/// Returns `None` if this node does not hold the session, or loses it. The caller limits the wait.
async fn read_if_renewed(core: &Core, session: SessionKey) -> Option<Result<Reading, Error>> {
    let held = || core.sessions.lock().held.last_permission(session);
    let permission = held().filter(|it| it.index <= core.applied.progress.applied())?;
    let reading = core.reading();
    let viewed = core.clock.since_boot();
    let is_valid = || {
        let state = core.sessions.lock();
        state.held.is_valid(session, &permission, viewed)
    };
    while held() == Some(permission) {
        let renewed = core.sessions.renewed.notified();
        if is_valid() {
            return Some(reading);
        }
        renewed.await;
    }
    None
}

/// As [`read`], but only if that takes no waiting: this node holds the session.
pub(crate) fn read_at_once(core: &Core, token: TokenHash) -> Result<Option<Reading>, Error> {
    let session = SessionKey::from(token);
    let permission = core.sessions.permission(session);
    let Some(permission) = permission.filter(|it| it.index <= core.applied.progress.applied())
    else {
        return Ok(None);
    };
    let reading = core.reading()?;
    let is_valid = core.sessions.is_valid(session, &permission);
    Ok(is_valid.then_some(reading))
}

/// Queries the leader about the sessions of all reads that wait, until the replica stops.
pub(crate) async fn run(core: Arc<Core>, mut queue: mpsc::Receiver<QueuedSession>) {
    let mut stopping = core.stopping.subscribe();
    let mut pacer = Pacer::new(REQUESTS_AT_ONCE);
    let mut under_way = FuturesUnordered::new();
    let mut waiting = Vec::new();
    loop {
        let turn = pacer.turn(under_way.len());
        let gathering = async {
            turn.await;
            queue.recv_many(&mut waiting, SHARED_MAX).await
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            Some(()) = under_way.next(), if !under_way.is_empty() => continue,
            count = gathering => if count == 0 { return },
        }
        pacer.note();
        under_way.push(share(&core, std::mem::take(&mut waiting)));
    }
}

/// Renews this node's lease while its sessions are in use, and finds out how old its responses can be while
/// clients want to know. Runs until the replica stops.
pub(crate) async fn keep(core: Arc<Core>) {
    let mut stopping = core.stopping.subscribe();
    let mut under_way = FuturesUnordered::new();
    let mut next = Instant::now();
    loop {
        let pause = sleep_until(next);
        let due = async {
            pause.await;
            core.sessions.until_wanted().await;
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|is_stopping| *is_stopping) => return,
            Some(()) = under_way.next(), if !under_way.is_empty() => continue,
            () = due, if under_way.len() < RENEWALS_MAX => {}
        }
        if core.sessions.is_leaving.load(Ordering::Relaxed) {
            return;
        }
        next = Instant::now() + core.sessions.timing.pace();
        under_way.push(renew(&core));
    }
}

/// See [`crate::replica::Replica::yield_leases`].
pub(crate) async fn leave(core: &Core) {
    let sessions = &core.sessions;
    let Leadership { term, leader } = core.leader();
    if leader == Some(core.me()) {
        return;
    }
    sessions.is_leaving.store(true, Ordering::Relaxed);
    let now = core.clock.since_boot();
    let is_needed = {
        let state = sessions.lock();
        let has_led = state.table.as_ref().is_some_and(|it| it.term + 1 >= term);
        has_led || now < state.held.until()
    };
    if is_needed {
        // A renewal may be in progress, so the lease can have its full duration at the leader.
        sleep_until(Instant::now() + sessions.timing.wait).await;
    }
}

async fn renew(core: &Arc<Core>) {
    metrics::counter!("yin_raft_lease_renewals_total").increment(1);
    request(core, Vec::new()).await;
}

/// Gives up the sessions that a leader revokes.
///
/// # Errors
/// When this node cannot read its state, and so cannot tell what it has shown.
pub(crate) fn revoke(core: &Core, revocation: &Revocation) -> Result<Revoked, Error> {
    core.sessions.lock().held.revoke(revocation);
    // Views from before are no newer than this one.
    let applied = core.reading()?.position.index;
    Ok(Revoked { applied })
}

/// Gives up everything that leaders before `term` granted, once this node cannot acknowledge anything to them
/// any more. `None`: the replica stops.
pub(crate) async fn yield_leases(core: &Core, term: u64) -> Option<Yielded> {
    let mut leadership = core.leadership.subscribe();
    // The result holds a lock on the watch, so it must be dropped on this line.
    let is_reported = leadership.wait_for(|now| now.term >= term).await.is_ok();
    is_reported.then(|| core.sessions.yield_leases(term))
}

impl super::SessionLeases {
    fn permission(&self, session: SessionKey) -> Option<ReadPermission> {
        let now = self.clock.since_boot();
        self.lock().held.permission(session, now)
    }

    fn is_valid(&self, session: SessionKey, permission: &ReadPermission) -> bool {
        let state = self.lock();
        // Read under the lock, so that a revocation which came first counts.
        state
            .held
            .is_valid(session, permission, self.clock.since_boot())
    }

    /// Has the node find out soon how old its responses can be.
    pub(crate) fn want_age(&self) {
        if !self.is_age_wanted.swap(true, Ordering::Relaxed) {
            self.wanted.notify_one();
        }
    }

    async fn until_wanted(&self) {
        loop {
            let is_age_wanted = self.is_age_wanted.swap(false, Ordering::Relaxed);
            let is_in_use = {
                let state = self.lock();
                state.held.is_in_use(IDLE, self.clock.since_boot())
            };
            if is_age_wanted || is_in_use {
                return;
            }
            self.wanted.notified().await;
        }
    }

    fn yield_leases(&self, term: u64) -> Yielded {
        let mut state = self.lock();
        let now = self.clock.since_boot();
        state.held.follow(term);
        // This node grants nothing any more, because its own term has ended.
        let led = self.led.borrow();
        let is_last = led.is_open && led.term + 1 == term;
        let table = state.table.as_ref().filter(|_| is_last);
        let ago = now.saturating_sub(state.heard.before(term, now));
        Yielded {
            heard_ms_ago: u64::try_from(ago.as_millis()).unwrap_or(u64::MAX),
            lent: table.map(|it| it.table.lent(now)),
        }
    }
}

/// Returns the leader's permission to read in `session`.
async fn fetch(
    core: &Core,
    session: SessionKey,
    deadline: Instant,
) -> Result<ReadPermission, Error> {
    let mut leadership = core.leadership.subscribe();
    loop {
        leadership.mark_unchanged();
        core.raft()?;
        let (response, permission) = oneshot::channel();
        core.sessions
            .waiting
            .try_send(QueuedSession { session, response })
            .map_err(|_| core.unavailable("too many reads are waiting for the leader"))?;
        match timeout_at(deadline, permission).await {
            Ok(Ok(Some(permission))) => return Ok(permission),
            Ok(Ok(None)) => {}
            Ok(Err(_)) => return Err(core.unavailable("this replica is stopping")),
            Err(_) => return Err(no_leader(core)),
        }
        // A new leader is asked at once, the same one after half a heartbeat.
        let pause = deadline.min(Instant::now() + core.heartbeat() / 2);
        if pause == deadline {
            return Err(no_leader(core));
        }
        let _ = timeout_at(pause, leadership.changed()).await;
    }
}

fn no_leader(core: &Core) -> Error {
    core.unavailable("no leader with a quorum granted the session lease in time")
}

/// Asks about the sessions of all these reads at once.
async fn share(core: &Arc<Core>, reads: Vec<QueuedSession>) {
    metrics::counter!("yin_raft_session_rounds_total").increment(1);
    let mut sessions: Vec<SessionKey> = reads.iter().map(|read| read.session).collect();
    sessions.sort_unstable();
    sessions.dedup();
    let permissions = request(core, sessions.clone()).await;
    for read in reads {
        let place = sessions.binary_search(&read.session).ok();
        let permission = place.and_then(|place| permissions.get(place).copied().flatten());
        // Fails if the reader has given up.
        let _ = read.response.send(permission);
    }
    core.sessions.wanted.notify_one();
}

/// Queries the leader about these sorted `sessions`, and renews this node's lease. Returns a permission for each
/// session, or fewer when there is no response.
async fn request(core: &Arc<Core>, sessions: Vec<SessionKey>) -> Vec<Option<ReadPermission>> {
    let mut leadership = core.leadership.subscribe();
    let led = *leadership.borrow_and_update();
    let sent = core.clock.since_boot();
    let request = {
        let mut state = core.sessions.lock();
        let request = state.held.request(sessions.clone(), sent);
        state.count_misses(sent);
        request
    };
    let response = tokio::select! {
        response = query_leader(core, led, &sessions) => response,
        // The old leader may not reach a quorum any more.
        _ = leadership.changed() => None,
    };
    if let Some(SessionResponse::Given { index, .. }) = &response {
        core.proofs
            .note(sent, *index, core.applied.progress.applied());
    }
    let now = core.clock.since_boot();
    let mut state = core.sessions.lock();
    let permissions = state.held.on_response(request, response.as_ref(), now);
    drop(state);
    core.sessions.renewed.notify_waiters();
    permissions
}

async fn query_leader(
    core: &Arc<Core>,
    Leadership { leader, .. }: Leadership,
    sessions: &[SessionKey],
) -> Option<SessionResponse> {
    let timeout = core.election() + core.slack(leader?);
    let leader = leader?;
    if leader == core.me() {
        return Some(leader::respond(core, leader, sessions, timeout).await);
    }
    let peer = PeerId(leader);
    let body = codec::encode(&sessions);
    let pending = core.network.request(peer, service::SESSIONS, body, timeout);
    match pending.await {
        Ok(response) => codec::decode(service::SESSIONS.name, &response).ok(),
        Err(error) => {
            tracing::debug!(%error, leader, "the leader did not respond to a session lease request");
            None
        }
    }
}
