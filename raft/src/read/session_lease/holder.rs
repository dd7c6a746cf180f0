//! The sessions that this node holds. Pure: it reads no clock and sends nothing.
//!
//! All times are readings of this node's boot clock, which also advances during suspend. A grant is valid from
//! the time its request was *sent*. The leader's table counts from the time the request arrived, so the grant
//! always expires later there.
use std::collections::BTreeMap;
use std::time::Duration;

use super::SessionKey;
use super::capacity::{Cursor, Displaced};
use crate::message::{Revocation, SessionGrant, SessionResponse};

/// A full table compares this many sessions to find one that it can forget.
const SAMPLE: usize = 16;

/// What this node holds, and the requests that it has in progress.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(crate) struct HeldSessions {
    /// How long a response is good for.
    trust: Duration,
    /// The latest term in which this node believes a leader. It ignores responses of earlier leaders.
    term: u64,
    /// The leader's decision with which this node's lease began.
    began: u64,
    /// When the lease has ended.
    until: Duration,
    sessions: BTreeMap<SessionKey, HeldSession>,
    sessions_max: usize,
    /// A session that was read more recently is not evicted.
    idle_min: Duration,
    sampled: Cursor,
    displaced: Displaced,
    requests: BTreeMap<u64, PendingRequest>,
    last_request: u64,
    /// When a session was last read.
    used: Duration,
    /// The last grant had expired when it arrived. This node then needs renewals in order to become a holder at all.
    is_distant: bool,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(test, derive(Hash))]
struct HeldSession {
    number: u64,
    index: u64,
    /// When it was last read.
    used: Duration,
}

#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
struct PendingRequest {
    sent: Duration,
    /// Sorted.
    sessions: Vec<SessionKey>,
    /// Revocations that came meanwhile: the response may be older than they are.
    revoked: BTreeMap<SessionKey, u64>,
}

/// Permission to respond to a read. The node first reaches `index`, then takes its view of the state, then checks
/// with [`HeldSessions::is_valid`] that the permission still holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ReadPermission {
    /// The view must have the log up to here.
    pub(crate) index: u64,
    term: u64,
    basis: Basis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Basis {
    /// This node holds the session, by this decision.
    Holder { number: u64 },
    /// The leader allowed this read.
    Once { until: Duration },
}

impl HeldSessions {
    pub(crate) fn new(trust: Duration, sessions_max: usize, idle_min: Duration) -> Self {
        Self {
            trust,
            term: 0,
            began: 0,
            until: Duration::ZERO,
            sessions: BTreeMap::new(),
            sessions_max,
            idle_min,
            sampled: Cursor::default(),
            displaced: Displaced::new(sessions_max),
            requests: BTreeMap::new(),
            last_request: 0,
            used: Duration::ZERO,
            is_distant: false,
        }
    }

    /// Returns the permission to read in `session` without asking, if this node holds it.
    pub(crate) fn permission(
        &mut self,
        session: SessionKey,
        now: Duration,
    ) -> Option<ReadPermission> {
        let held = self.sessions.get_mut(&session)?;
        held.used = now;
        if now >= self.until {
            return None;
        }
        self.used = now;
        Some(held.permission(self.term))
    }

    /// As [`HeldSessions::permission`], even if the lease has expired here. If the leader has renewed it without
    /// interruption, a later response makes the permission valid for the time in between.
    pub(crate) fn last_permission(&self, session: SessionKey) -> Option<ReadPermission> {
        Some(self.sessions.get(&session)?.permission(self.term))
    }

    /// Returns how long ago `session` was last read, if this node holds it.
    pub(super) fn idle_time(&self, session: SessionKey, now: Duration) -> Option<Duration> {
        Some(now.saturating_sub(self.sessions.get(&session)?.used))
    }

    /// Returns how many sessions were requested since the last call because this node had no room for them.
    pub(super) fn take_misses(&mut self) -> u64 {
        self.displaced.take_misses()
    }

    /// Returns whether `permission` covers a view that was taken by the time `viewed`. Then no other node can have shown
    /// a newer state to this session, or acknowledged a write of it, before the view was taken.
    pub(crate) fn is_valid(
        &self,
        session: SessionKey,
        permission: &ReadPermission,
        viewed: Duration,
    ) -> bool {
        let holds = match permission.basis {
            Basis::Holder { number } => {
                let held = self.sessions.get(&session);
                viewed < self.until && held.is_some_and(|held| held.number == number)
            }
            Basis::Once { until } => viewed < until,
        };
        holds && permission.term == self.term
    }

    /// Returns whether any session was read less than `idle` ago.
    pub(crate) fn is_in_use(&self, idle: Duration, now: Duration) -> bool {
        (self.is_distant || !self.sessions.is_empty()) && now < self.used + idle
    }

    /// Records a request about these sorted `sessions` before it is sent. Returns its number, for
    /// [`HeldSessions::on_response`].
    pub(crate) fn request(&mut self, sessions: Vec<SessionKey>, now: Duration) -> u64 {
        for session in &sessions {
            self.displaced.on_request(*session);
        }
        self.last_request += 1;
        let request = PendingRequest {
            sent: now,
            sessions,
            revoked: BTreeMap::new(),
        };
        self.requests.insert(self.last_request, request);
        self.last_request
    }

    /// Takes the leader's response, or notes that there is none. Returns a permission for each session of the
    /// request; `None` where the node has to ask again.
    pub(crate) fn on_response(
        &mut self,
        request: u64,
        response: Option<&SessionResponse>,
        now: Duration,
    ) -> Vec<Option<ReadPermission>> {
        let Some(request) = self.requests.remove(&request) else {
            return Vec::new();
        };
        let none = || vec![None; request.sessions.len()];
        let Some(SessionResponse::Given {
            term,
            index,
            lease,
            sessions: grants,
        }) = response
        else {
            return none();
        };
        if *term < self.term || grants.len() != request.sessions.len() {
            return none();
        }
        self.follow(*term);
        let until = request.sent + self.trust;
        if let Some(began) = *lease {
            self.renew(began, until);
        }
        if !request.sessions.is_empty() {
            self.used = now;
            self.is_distant = now >= until;
        }
        let grants = request.sessions.iter().zip(grants);
        grants
            .map(|(session, grant)| {
                let basis = match *grant {
                    SessionGrant::Later => return None,
                    SessionGrant::Once => Basis::Once { until },
                    SessionGrant::Holder { number } => {
                        let revoked = request.revoked.get(session);
                        if number < self.began || revoked.is_some_and(|by| *by >= number) {
                            return None;
                        }
                        if self.hold(*session, number, *index, now) {
                            Basis::Holder { number }
                        } else {
                            Basis::Once { until }
                        }
                    }
                };
                Some(ReadPermission {
                    index: *index,
                    term: *term,
                    basis,
                })
            })
            .collect()
    }

    /// Gives up the sessions that a leader revokes.
    pub(crate) fn revoke(&mut self, revocation: &Revocation) {
        if revocation.term < self.term {
            // Everything of that leader was given up before.
            return;
        }
        self.follow(revocation.term);
        for session in &revocation.sessions {
            let held = self.sessions.get(session);
            if held.is_some_and(|held| held.number <= revocation.number) {
                self.sessions.remove(session);
            }
            for request in self.requests.values_mut() {
                if request.sessions.binary_search(session).is_ok() {
                    let revoked = request.revoked.entry(*session).or_default();
                    *revoked = revocation.number.max(*revoked);
                }
            }
        }
    }

    /// Gives up everything that leaders of earlier terms than `term` granted.
    pub(crate) fn follow(&mut self, term: u64) {
        if term > self.term {
            self.term = term;
            self.began = 0;
            self.until = Duration::ZERO;
            self.sessions.clear();
        }
    }

    pub(crate) fn term(&self) -> u64 {
        self.term
    }

    /// Returns when this node's lease ends here.
    pub(crate) fn until(&self) -> Duration {
        self.until
    }

    fn renew(&mut self, began: u64, until: Duration) {
        if began < self.began {
            // The response is late: this node has a newer lease.
            return;
        }
        if began > self.began {
            self.began = began;
            self.sessions.retain(|_, held| held.number >= began);
        }
        self.until = self.until.max(until);
    }

    /// Returns whether there is room for `session`. The leader need not know if there is none, or that this node
    /// forgets another: it then only revokes more than it has to.
    fn hold(&mut self, session: SessionKey, number: u64, index: u64, now: Duration) -> bool {
        let is_full = self.sessions.len() >= self.sessions_max;
        if is_full && !self.sessions.contains_key(&session) && !self.evict(now) {
            self.displaced.insert(session, Duration::ZERO);
            return false;
        }
        let new = HeldSession {
            number,
            index,
            used: now,
        };
        let held = self.sessions.entry(session).or_insert(new);
        if held.number < number {
            *held = new;
        }
        true
    }

    /// Forgets an idle session. Returns whether it found one.
    fn evict(&mut self, now: Duration) -> bool {
        let sample = self.sampled.advance(&self.sessions, SAMPLE).into_iter();
        let idle_times = sample.map(|(session, held)| (now.saturating_sub(held.used), session));
        let Some((idle, session)) = idle_times.max().filter(|(idle, _)| *idle >= self.idle_min)
        else {
            return false;
        };
        self.sessions.remove(&session);
        self.displaced.insert(session, idle);
        true
    }
}

impl HeldSession {
    fn permission(self, term: u64) -> ReadPermission {
        ReadPermission {
            index: self.index,
            term,
            basis: Basis::Holder {
                number: self.number,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: SessionKey = SessionKey(1);
    const BOB: SessionKey = SessionKey(2);
    const TRUST: Duration = Duration::from_millis(600);

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn respond(term: u64, lease: u64, grants: &[SessionGrant]) -> SessionResponse {
        SessionResponse::Given {
            term,
            index: 7,
            lease: Some(lease),
            sessions: grants.to_vec(),
        }
    }

    fn revocation(term: u64, number: u64) -> Revocation {
        Revocation {
            term,
            number,
            sessions: vec![ANN],
        }
    }

    /// Holds the session of ANN by decision 5 of term 1. The request was sent at 100 ms.
    fn holder() -> (HeldSessions, ReadPermission) {
        let mut held = HeldSessions::new(TRUST, 2, Duration::MAX);
        let request = held.request(vec![ANN], ms(100));
        let granted = respond(1, 4, &[SessionGrant::Holder { number: 5 }]);
        let permission = held.on_response(request, Some(&granted), ms(300))[0].unwrap();
        (held, permission)
    }

    #[test]
    fn a_lease_counts_from_its_request() {
        let (mut held, permission) = holder();
        assert_eq!(permission.index, 7);
        assert_eq!(held.permission(ANN, ms(699)), Some(permission));
        assert_eq!(held.permission(BOB, ms(699)), None);
        assert!(held.is_valid(ANN, &permission, ms(699)));
        // The process was stopped between its view and this check.
        assert!(!held.is_valid(ANN, &permission, ms(700)));
        assert_eq!(held.permission(ANN, ms(700)), None);
    }

    #[test]
    fn a_renewal_continues_and_a_new_lease_begins_with_nothing() {
        let (mut held, permission) = holder();
        let mut renew = |lease, sent| {
            let request = held.request(Vec::new(), sent);
            held.on_response(request, Some(&respond(1, lease, &[])), sent);
            held.permission(ANN, sent)
        };
        assert_eq!(renew(4, ms(650)), Some(permission));
        assert_eq!(renew(4, ms(2_000)), Some(permission), "the leader waited");
        assert_eq!(renew(6, ms(2_100)), None);
    }

    #[test]
    fn a_revocation_overtakes_the_grant_that_it_revokes() {
        let (mut held, _) = holder();
        let request = held.request(vec![ANN, BOB], ms(200));
        held.revoke(&revocation(1, 9));
        assert_eq!(held.permission(ANN, ms(210)), None);
        let [early, late] = [9, 10].map(|number| SessionGrant::Holder { number });
        let responded = held.on_response(request, Some(&respond(1, 4, &[early, early])), ms(220));
        assert!(responded[0].is_none() && responded[1].is_some());
        let request = held.request(vec![ANN], ms(230));
        held.revoke(&revocation(1, 9));
        let responded = held.on_response(request, Some(&respond(1, 4, &[late])), ms(240));
        assert!(responded[0].is_some(), "a repeated revocation");
    }

    #[test]
    fn a_later_leader_ends_everything() {
        let (mut held, permission) = holder();
        let request = held.request(vec![ANN], ms(200));
        held.follow(2);
        assert!(!held.is_valid(ANN, &permission, ms(210)));
        let old = respond(1, 4, &[SessionGrant::Once]);
        assert_eq!(held.on_response(request, Some(&old), ms(220)), [None]);
        let request = held.request(vec![ANN], ms(230));
        let new = respond(2, 1, &[SessionGrant::Once]);
        let once = held.on_response(request, Some(&new), ms(240))[0].unwrap();
        assert!(held.is_valid(ANN, &once, ms(829)) && !held.is_valid(ANN, &once, ms(830)));
        assert_eq!(held.permission(ANN, ms(250)), None, "it was for one read");
        held.revoke(&revocation(3, 1));
        assert!(!held.is_valid(ANN, &once, ms(260)));
    }

    #[test]
    fn without_a_response_every_session_is_requested_again() {
        let mut held = HeldSessions::new(TRUST, 2, Duration::MAX);
        let request = held.request(vec![ANN, BOB], ms(0));
        assert_eq!(held.on_response(request, None, ms(10)), [None, None]);
        assert!(held.requests.is_empty());
        assert!(!held.is_in_use(ms(1_000), ms(10)));
    }
}
