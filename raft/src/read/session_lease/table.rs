//! The leader's table of which node holds each session. Pure: it reads no clock and sends nothing.
//!
//! All times are readings of the leader's boot clock. Any grant expires less than [`LeaseTable::wait`] after
//! the leader received the request. The table can therefore tell when an unreachable node has definitely
//! stopped using it.
//!
//! Every decision has a sequence number. A node's lease starts at such a number, and sessions with lower
//! numbers are invalid: they expired with the node's previous lease.
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use super::SessionKey;
use crate::message::SessionGrant;

/// Sessions in the table, about 100 bytes each. The reads of others query the leader every time.
const SESSIONS_MAX: usize = 100_000;
/// With more sessions, the leader lets the oldest node lease end. Sessions that are still in use come back.
const SESSIONS_MANY: usize = SESSIONS_MAX / 4 * 3;
/// A younger lease is not ended for that reason.
const OLD: Duration = Duration::from_secs(600);
/// How many sessions each request checks for whether they can be forgotten.
const SWEPT_AT_ONCE: usize = 64;

/// What one leader has granted in one term.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(crate) struct LeaseTable {
    wait: Duration,
    last_number: u64,
    nodes: BTreeMap<u64, NodeLease>,
    sessions: BTreeMap<SessionKey, SessionOwner>,
    /// Until then, nodes may finish reads of sessions that are not in the table.
    untracked_until: Duration,
    /// The last session that was checked for whether it can be forgotten.
    swept: Option<SessionKey>,
    /// Nodes that are being removed from the cluster: they get no lease.
    barred: BTreeSet<u64>,
}

/// The lease on which all sessions of a node hang.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(test, derive(Hash))]
struct NodeLease {
    /// The decision with which it began.
    began: u64,
    since: Duration,
    /// It is over at this time, unless the node renews it.
    until: Duration,
    /// When the node last asked.
    requested: Duration,
    /// It is not renewed any more. When it has ended, the node can get a new one.
    is_ending: bool,
    /// The node did not confirm a revocation.
    is_silent: bool,
}

#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
struct SessionOwner {
    /// The node that last asked, or that last wrote for this session.
    node: u64,
    /// The decision by which it became the owner, or the holder.
    number: u64,
    /// Whether it is the holder: it reads without asking.
    is_holder: bool,
    /// When it last asked.
    requested: Duration,
    /// Until then, other nodes may finish reads for which they asked.
    others_until: Duration,
    /// Earlier holders that have not confirmed that they stopped, and the decisions that made them holders.
    unconfirmed: Vec<(u64, u64)>,
}

/// A request that the table has taken. It is served after the revocations and a read index.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(crate) struct ReceivedRequest {
    /// The decision with which the node's lease began; `None` if it is not renewed.
    pub(crate) lease: Option<u64>,
    /// The decision about each session, in the order of the request. `None`: it is not in the table.
    numbers: Vec<Option<u64>>,
    pub(crate) revocations: Revocations,
}

/// Sessions that nodes have to give up.
#[derive(Clone, Debug, Default)]
#[cfg_attr(test, derive(Hash))]
pub(crate) struct Revocations {
    /// The latest decision. Sessions that are granted by a later one stay.
    pub(crate) number: u64,
    pub(crate) nodes: BTreeMap<u64, Vec<SessionKey>>,
}

impl LeaseTable {
    /// Begins a term.
    pub(crate) fn new(wait: Duration) -> Self {
        Self {
            wait,
            last_number: 0,
            nodes: BTreeMap::new(),
            sessions: BTreeMap::new(),
            untracked_until: Duration::ZERO,
            swept: None,
            barred: BTreeSet::new(),
        }
    }

    /// Takes a request of `node`, which wants to read in `sessions`. It becomes their holder if it
    /// `may_hold` and no other node can still read in them.
    pub(crate) fn request(
        &mut self,
        node: u64,
        sessions: &[SessionKey],
        may_hold: bool,
        now: Duration,
    ) -> ReceivedRequest {
        self.sweep(now);
        let lease = self.renew(node, may_hold, now);
        let sessions_requested = sessions.iter();
        let numbers = sessions_requested
            .map(|session| self.take_over(node, *session, lease.is_some(), now))
            .collect();
        ReceivedRequest {
            lease,
            numbers,
            revocations: self.revocations(sessions, now),
        }
    }

    /// Responds to a request that was taken before. The caller has confirmed the leadership since then.
    pub(crate) fn respond(
        &mut self,
        node: u64,
        sessions: &[SessionKey],
        taken: &ReceivedRequest,
        now: Duration,
    ) -> Vec<SessionGrant> {
        let sessions = sessions.iter().zip(&taken.numbers);
        sessions
            .map(|(session, number)| self.grant(node, *session, *number, taken.lease, now))
            .collect()
    }

    /// Records a write of `node` in `sessions`. Returns what other holders have to give up before the write is
    /// acknowledged.
    pub(crate) fn write(
        &mut self,
        node: u64,
        sessions: &[SessionKey],
        now: Duration,
    ) -> Revocations {
        for session in sessions {
            let Some(owner) = self.sessions.get_mut(session) else {
                continue;
            };
            if owner.node != node && owner.is_held(&self.nodes, now) {
                self.last_number += 1;
                owner.pass_on(node, self.last_number, &self.nodes, self.wait, now);
            }
        }
        self.revocations(sessions, now)
    }

    /// Records that `node` has given up what `revocations` name.
    pub(crate) fn confirm(&mut self, node: u64, revocations: &Revocations) {
        for session in revocations.nodes.get(&node).into_iter().flatten() {
            if let Some(owner) = self.sessions.get_mut(session) {
                let is_open =
                    |(holder, by): &(u64, u64)| *holder != node || *by > revocations.number;
                owner.unconfirmed.retain(is_open);
            }
        }
    }

    /// Renews the lease of `node` no more, because the node did not confirm a revocation.
    pub(crate) fn end(&mut self, node: u64) {
        if let Some(lease) = self.nodes.get_mut(&node) {
            lease.is_ending = true;
            lease.is_silent = true;
        }
    }

    /// Returns whether `node` has recently been unresponsive, so that a revocation would fail.
    pub(crate) fn is_silent(&self, node: u64) -> bool {
        self.nodes.get(&node).is_some_and(|lease| lease.is_silent)
    }

    /// Gives `node` no lease any more. Returns when its current one has ended.
    pub(crate) fn bar(&mut self, node: u64) -> Duration {
        self.barred.insert(node);
        self.nodes
            .get(&node)
            .map_or(Duration::ZERO, |lease| lease.until)
    }

    /// Ends [`LeaseTable::bar`].
    pub(crate) fn readmit(&mut self, node: u64) {
        self.barred.remove(&node);
    }

    /// Returns the nodes that may still use a response of this leader.
    pub(crate) fn lent(&self, now: Duration) -> BTreeSet<u64> {
        let nodes = self.nodes.iter();
        let nodes = nodes.filter(|(_, lease)| now < lease.requested + self.wait);
        nodes.map(|(node, _)| *node).collect()
    }

    fn renew(&mut self, node: u64, may_hold: bool, now: Duration) -> Option<u64> {
        self.last_number += 1;
        let next = NodeLease {
            began: self.last_number,
            since: now,
            until: now,
            requested: now,
            is_ending: false,
            is_silent: false,
        };
        let may_hold = may_hold && !self.barred.contains(&node);
        let lease = self.nodes.entry(node).or_insert(next);
        lease.requested = now;
        if now >= lease.until {
            *lease = next;
        }
        if !may_hold || lease.is_ending {
            return None;
        }
        lease.until = now + self.wait;
        Some(lease.began)
    }

    /// Makes `node` the owner of `session`, and its holder if that is safe. Returns the decision's number.
    fn take_over(
        &mut self,
        node: u64,
        session: SessionKey,
        has_lease: bool,
        now: Duration,
    ) -> Option<u64> {
        self.last_number += 1;
        let number = self.last_number;
        let Some(owner) = self.sessions.get_mut(&session) else {
            if self.sessions.len() >= SESSIONS_MAX {
                self.untracked_until = self.untracked_until.max(now + self.wait);
                return None;
            }
            let owner = SessionOwner {
                node,
                number,
                is_holder: has_lease && now >= self.untracked_until,
                requested: now,
                others_until: self.untracked_until,
                unconfirmed: Vec::new(),
            };
            self.sessions.insert(session, owner);
            return Some(number);
        };
        if owner.node != node {
            owner.pass_on(node, number, &self.nodes, self.wait, now);
        } else if !owner.is_held(&self.nodes, now) {
            owner.number = number;
        }
        owner.requested = now;
        if owner.number == number {
            owner.is_holder = has_lease && now >= owner.others_until;
        }
        Some(owner.number)
    }

    fn grant(
        &self,
        node: u64,
        session: SessionKey,
        number: Option<u64>,
        lease: Option<u64>,
        now: Duration,
    ) -> SessionGrant {
        // A session that was forgotten meanwhile was requested so long ago that the response is void.
        let Some(owner) = self.sessions.get(&session) else {
            return SessionGrant::Once;
        };
        if owner.is_awaited(&self.nodes, now) {
            return SessionGrant::Later;
        }
        if !owner.is_held(&self.nodes, now) {
            return SessionGrant::Once;
        }
        match (owner.node == node, lease) {
            (false, _) => SessionGrant::Later,
            (true, Some(_)) if number == Some(owner.number) => SessionGrant::Holder {
                number: owner.number,
            },
            // It became the holder by another request, whose response reports it.
            (true, _) => SessionGrant::Once,
        }
    }

    fn revocations(&self, sessions: &[SessionKey], now: Duration) -> Revocations {
        let mut nodes: BTreeMap<u64, Vec<SessionKey>> = BTreeMap::new();
        for session in sessions {
            let Some(owner) = self.sessions.get(session) else {
                continue;
            };
            for (holder, by) in &owner.unconfirmed {
                if !is_over(&self.nodes, *holder, *by, now) {
                    nodes.entry(*holder).or_default().push(*session);
                }
            }
        }
        Revocations {
            number: self.last_number,
            nodes,
        }
    }

    /// Forgets some of the sessions in which no node can read without asking again. Makes space if there are
    /// many.
    fn sweep(&mut self, now: Duration) {
        let from = self.swept.map_or(Bound::Unbounded, Bound::Excluded);
        let checked = self.sessions.range((from, Bound::Unbounded));
        let checked: Vec<SessionKey> = checked
            .take(SWEPT_AT_ONCE)
            .map(|(session, _)| *session)
            .collect();
        self.swept = checked.last().copied();
        for session in checked {
            let is_free = |owner: &SessionOwner| owner.is_free(&self.nodes, self.wait, now);
            if self.sessions.get(&session).is_some_and(is_free) {
                self.sessions.remove(&session);
            }
        }
        self.nodes
            .retain(|_, lease| now < lease.requested + self.wait);
        if self.sessions.len() > SESSIONS_MANY && !self.nodes.values().any(|it| it.is_ending) {
            let oldest = self.nodes.values_mut().min_by_key(|lease| lease.since);
            if let Some(oldest) = oldest.filter(|lease| now >= lease.since + OLD) {
                oldest.is_ending = true;
            }
        }
    }
}

impl Revocations {
    pub(crate) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }
}

impl SessionOwner {
    /// Makes `node` the owner, but not the holder.
    fn pass_on(
        &mut self,
        node: u64,
        number: u64,
        nodes: &BTreeMap<u64, NodeLease>,
        wait: Duration,
        now: Duration,
    ) {
        if self.is_holder {
            self.unconfirmed.push((self.node, self.number));
        }
        let is_open = |(holder, by): &(u64, u64)| !is_over(nodes, *holder, *by, now);
        self.unconfirmed.retain(is_open);
        self.others_until = self.others_until.max(self.requested + wait);
        self.node = node;
        self.number = number;
        self.is_holder = false;
        self.requested = now;
    }

    fn is_held(&self, nodes: &BTreeMap<u64, NodeLease>, now: Duration) -> bool {
        self.is_holder && !is_over(nodes, self.node, self.number, now)
    }

    /// Returns whether an earlier holder has yet to confirm that it stopped.
    fn is_awaited(&self, nodes: &BTreeMap<u64, NodeLease>, now: Duration) -> bool {
        let mut unconfirmed = self.unconfirmed.iter();
        unconfirmed.any(|(holder, by)| !is_over(nodes, *holder, *by, now))
    }

    /// Returns whether no node can read in this session without a new request.
    fn is_free(&self, nodes: &BTreeMap<u64, NodeLease>, wait: Duration, now: Duration) -> bool {
        now >= self.others_until
            && now >= self.requested + wait
            && !self.is_held(nodes, now)
            && !self.is_awaited(nodes, now)
    }
}

/// Returns whether the lease has expired under which decision `by` made `node` a holder.
fn is_over(nodes: &BTreeMap<u64, NodeLease>, node: u64, by: u64, now: Duration) -> bool {
    nodes
        .get(&node)
        .is_none_or(|lease| now >= lease.until || by < lease.began)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_millis(800);
    const ANN: SessionKey = SessionKey(1);

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Requests one session, and has all old holders confirm at once. Returns the grant and the old holders.
    fn request(table: &mut LeaseTable, node: u64, now: Duration) -> (SessionGrant, Vec<u64>) {
        let taken = table.request(node, &[ANN], true, now);
        let holders: Vec<u64> = taken.revocations.nodes.keys().copied().collect();
        for holder in &holders {
            table.confirm(*holder, &taken.revocations);
        }
        (table.respond(node, &[ANN], &taken, now)[0], holders)
    }

    fn is_holder(grant: SessionGrant) -> bool {
        matches!(grant, SessionGrant::Holder { .. })
    }

    #[test]
    fn a_client_that_moves_takes_its_session_along() {
        let mut table = LeaseTable::new(WAIT);
        let (grant, holders) = request(&mut table, 2, ms(0));
        assert!(is_holder(grant) && holders.is_empty());
        for renewed in [500, 1_000] {
            table.request(2, &[], true, ms(renewed));
        }
        let (grant, holders) = request(&mut table, 3, ms(1_500));
        assert!(is_holder(grant) && holders == [2]);
        // It goes back at once: until the client stays, each read asks.
        let (grant, holders) = request(&mut table, 2, ms(1_600));
        assert!(grant == SessionGrant::Once && holders == [3]);
        assert_eq!(request(&mut table, 3, ms(1_700)).0, SessionGrant::Once);
        assert_eq!(request(&mut table, 3, ms(2_300)).0, SessionGrant::Once);
        assert!(is_holder(request(&mut table, 3, ms(2_400)).0));
    }

    #[test]
    fn a_silent_holder_keeps_its_session_until_its_lease_is_over() {
        let mut table = LeaseTable::new(WAIT);
        request(&mut table, 2, ms(0));
        table.request(2, &[], true, ms(700));
        let silent = table.write(3, &[ANN], ms(1_000));
        assert_eq!(silent.nodes, BTreeMap::from([(2, vec![ANN])]));
        table.end(2);
        assert!(table.is_silent(2));
        assert_eq!(table.request(2, &[], true, ms(1_100)).lease, None);
        let taken = table.request(3, &[ANN], true, ms(1_200));
        let grants = table.respond(3, &[ANN], &taken, ms(1_499));
        assert_eq!(grants, [SessionGrant::Later]);
        assert!(!table.write(3, &[ANN], ms(1_499)).is_empty());
        assert!(table.write(3, &[ANN], ms(1_500)).is_empty());
        // With its next lease, it begins again.
        let lease = table.request(2, &[], true, ms(1_500)).lease;
        assert!(lease > taken.lease && !table.is_silent(2));
    }

    #[test]
    fn only_another_nodes_write_revokes_a_session() {
        let mut table = LeaseTable::new(WAIT);
        request(&mut table, 2, ms(0));
        assert!(table.write(2, &[ANN], ms(10)).is_empty());
        assert!(table.write(3, &[SessionKey(9)], ms(10)).is_empty());
        let revocations = table.write(3, &[ANN], ms(10));
        assert!(
            !table.write(3, &[ANN], ms(10)).is_empty(),
            "not confirmed yet"
        );
        table.confirm(2, &revocations);
        assert!(table.write(3, &[ANN], ms(10)).is_empty());
    }

    #[test]
    fn nodes_without_a_lease_read_once() {
        let mut table = LeaseTable::new(WAIT);
        table.untracked_until = ms(100);
        assert_eq!(request(&mut table, 2, ms(50)).0, SessionGrant::Once);
        assert!(is_holder(request(&mut table, 2, ms(100)).0));
        assert_eq!(table.bar(2), ms(900));
        assert_eq!(request(&mut table, 2, ms(1_000)).0, SessionGrant::Once);
        table.readmit(2);
        assert!(is_holder(request(&mut table, 2, ms(1_100)).0));
        assert_eq!(table.lent(ms(1_100)), BTreeSet::from([2]));
        assert!(table.lent(ms(1_900)).is_empty());
    }

    #[test]
    fn a_full_table_rejects_sessions_and_idle_ones_make_space() {
        let mut table = LeaseTable::new(WAIT);
        let all: Vec<SessionKey> = (0..=SESSIONS_MAX as u64).map(SessionKey).collect();
        let taken = table.request(2, &all, true, ms(0));
        let grants = table.respond(2, &all, &taken, ms(0));
        assert!(is_holder(grants[0]));
        assert_eq!(grants.last(), Some(&SessionGrant::Once));
        assert_eq!(table.sessions.len(), SESSIONS_MAX);
        // The node renews its lease until that is old, and then lets it end.
        let mut now = ms(0);
        while table.request(2, &[], true, now).lease == taken.lease {
            now += WAIT / 2;
        }
        assert!((OLD..OLD + WAIT).contains(&now));
        for _ in 0..2 * SESSIONS_MAX / SWEPT_AT_ONCE {
            now += WAIT / 2;
            table.request(2, &[], true, now);
        }
        assert!(table.sessions.is_empty());
        assert!(is_holder(request(&mut table, 2, now).0));
    }
}
