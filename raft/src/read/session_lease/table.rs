//! The leader's table of which node holds each session. Pure: it reads no clock and sends nothing.
//!
//! All times are readings of the leader's boot clock. Any grant expires less than [`LeaseTable::wait`] after
//! the leader received the request. The table can therefore tell when an unreachable node has definitely
//! stopped using it.
//!
//! Every decision has a sequence number. A node's lease starts at such a number, and sessions with lower
//! numbers are invalid: they expired with the node's previous lease.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::SessionKey;
use super::capacity::{Cursor, Displaced};
use crate::message::SessionGrant;

/// Eviction keeps one of this many places free, for new sessions.
const PLACES_PER_SPARE: usize = 16;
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
    /// The reads of further sessions query the leader every time.
    sessions_max: usize,
    displaced: Displaced,
    /// Until then, nodes may finish reads of sessions that are not in the table.
    untracked_until: Duration,
    swept: Cursor,
    sampled: Cursor,
    /// Nodes that are being removed from the cluster, and by how many requests. They get no lease.
    barred: BTreeMap<u64, usize>,
}

/// The lease on which all sessions of a node hang.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(test, derive(Hash))]
struct NodeLease {
    /// The decision with which it began.
    began: u64,
    /// It is over at this time, unless the node renews it.
    until: Duration,
    /// When the node last asked.
    requested: Duration,
    /// The node did not confirm a revocation, so the lease is not renewed. When it has ended, the node can get a new
    /// one.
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

/// A session that might be evicted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate {
    pub(crate) session: SessionKey,
    /// The time since its last known use.
    pub(crate) idle: Duration,
}

impl LeaseTable {
    /// Begins a term.
    pub(crate) fn new(wait: Duration, sessions_max: usize) -> Self {
        Self {
            wait,
            last_number: 0,
            nodes: BTreeMap::new(),
            sessions: BTreeMap::new(),
            sessions_max,
            displaced: Displaced::new(sessions_max),
            untracked_until: Duration::ZERO,
            swept: Cursor::default(),
            sampled: Cursor::default(),
            barred: BTreeMap::new(),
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
                owner.retain_unconfirmed(is_open);
            }
        }
    }

    /// Renews the lease of `node` no more, because the node did not confirm a revocation.
    pub(crate) fn end(&mut self, node: u64) {
        if let Some(lease) = self.nodes.get_mut(&node) {
            lease.is_silent = true;
        }
    }

    /// Returns whether `node` has recently been unresponsive, so that a revocation would fail.
    pub(crate) fn is_silent(&self, node: u64) -> bool {
        self.nodes.get(&node).is_some_and(|lease| lease.is_silent)
    }

    /// Gives `node` no lease any more. Returns when its current one has ended.
    pub(crate) fn bar(&mut self, node: u64) -> Duration {
        *self.barred.entry(node).or_default() += 1;
        self.nodes
            .get(&node)
            .map_or(Duration::ZERO, |lease| lease.until)
    }

    /// Ends one [`LeaseTable::bar`].
    pub(crate) fn readmit(&mut self, node: u64) {
        if let Some(count @ 2..) = self.barred.remove(&node) {
            self.barred.insert(node, count - 1);
        }
    }

    /// Returns the nodes that may still use a response of this leader.
    pub(crate) fn lent(&self, now: Duration) -> BTreeSet<u64> {
        let nodes = self.nodes.iter();
        let nodes = nodes.filter(|(_, lease)| now < lease.requested + self.wait);
        nodes.map(|(node, _)| *node).collect()
    }

    /// Returns whether sessions should be evicted.
    pub(super) fn is_crowded(&self) -> bool {
        self.sessions.len() >= self.sessions_max - self.sessions_max / PLACES_PER_SPARE
    }

    /// Returns those of the next `count` sessions that were not requested for `idle_min`, by their owner.
    pub(super) fn sample(
        &mut self,
        count: usize,
        idle_min: Duration,
        now: Duration,
    ) -> BTreeMap<u64, Vec<Candidate>> {
        let mut owners: BTreeMap<u64, Vec<Candidate>> = BTreeMap::new();
        for (session, owner) in self.sampled.advance(&self.sessions, count) {
            let idle = now.saturating_sub(owner.requested);
            if idle >= idle_min {
                owners
                    .entry(owner.node)
                    .or_default()
                    .push(Candidate { session, idle });
            }
        }
        owners
    }

    /// Takes the `victims` from their holders. Returns what those have to give up before [`LeaseTable::forget`]
    /// succeeds.
    pub(crate) fn evict(&mut self, victims: &[Candidate], now: Duration) -> Revocations {
        for victim in victims {
            let owner = self.sessions.get_mut(&victim.session);
            if let Some(owner) = owner.filter(|it| it.is_held(&self.nodes, now)) {
                self.last_number += 1;
                owner.release(self.last_number, &self.nodes, now);
                self.displaced.insert(victim.session, victim.idle);
            }
        }
        self.revocations(&Vec::from_iter(victims.iter().map(|it| it.session)), now)
    }

    /// Removes those of `sessions` in which no node can read without asking again. Returns their number.
    pub(crate) fn forget(
        &mut self,
        sessions: impl IntoIterator<Item = SessionKey>,
        now: Duration,
    ) -> usize {
        let before = self.sessions.len();
        for session in sessions {
            let is_free = |owner: &SessionOwner| owner.is_free(&self.nodes, self.wait, now);
            if self.sessions.get(&session).is_some_and(is_free) {
                self.sessions.remove(&session);
            }
        }
        before - self.sessions.len()
    }

    /// Returns how many sessions were requested since the last call because the table had no room for them.
    pub(super) fn take_misses(&mut self) -> u64 {
        self.displaced.take_misses()
    }

    fn renew(&mut self, node: u64, may_hold: bool, now: Duration) -> Option<u64> {
        self.last_number += 1;
        let next = NodeLease {
            began: self.last_number,
            until: now,
            requested: now,
            is_silent: false,
        };
        let may_hold = may_hold && !self.barred.contains_key(&node);
        let lease = self.nodes.entry(node).or_insert(next);
        lease.requested = now;
        if now >= lease.until {
            *lease = next;
        }
        if !may_hold || lease.is_silent {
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
            self.displaced.on_request(session);
            if self.sessions.len() >= self.sessions_max {
                self.displaced.insert(session, Duration::ZERO);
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

    /// Forgets some unused sessions, and the nodes whose leases have ended.
    fn sweep(&mut self, now: Duration) {
        let checked = self
            .swept
            .advance(&self.sessions, SWEPT_AT_ONCE)
            .into_iter();
        let free = checked.filter(|(_, owner)| owner.is_free(&self.nodes, self.wait, now));
        let free = Vec::from_iter(free.map(|(session, _)| session));
        self.forget(free, now);
        self.nodes
            .retain(|_, lease| now < lease.requested + self.wait);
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
        self.release(number, nodes, now);
        self.others_until = self.others_until.max(self.requested + wait);
        self.node = node;
        self.requested = now;
    }

    /// Leaves the session without a holder, by the decision `number`.
    fn release(&mut self, number: u64, nodes: &BTreeMap<u64, NodeLease>, now: Duration) {
        if self.is_holder {
            self.unconfirmed.push((self.node, self.number));
        }
        let is_open = |(holder, by): &(u64, u64)| !is_over(nodes, *holder, *by, now);
        self.retain_unconfirmed(is_open);
        self.number = number;
        self.is_holder = false;
    }

    /// Frees an empty list, for which [`crate::options::SESSION_BYTES`] has no room.
    fn retain_unconfirmed(&mut self, is_open: impl FnMut(&(u64, u64)) -> bool) {
        self.unconfirmed.retain(is_open);
        if self.unconfirmed.is_empty() {
            self.unconfirmed = Vec::new();
        }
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
        let mut table = LeaseTable::new(WAIT, 1);
        let (grant, holders) = request(&mut table, 2, ms(0));
        assert!(is_holder(grant) && holders.is_empty());
        for renewed in [500, 1_000] {
            table.request(2, &[], true, ms(renewed));
        }
        let (grant, holders) = request(&mut table, 3, ms(1_500));
        assert!(is_holder(grant) && holders == [2]);
        assert_eq!(table.sessions[&ANN].unconfirmed.capacity(), 0);
        // It goes back at once: until the client stays, each read asks.
        let (grant, holders) = request(&mut table, 2, ms(1_600));
        assert!(grant == SessionGrant::Once && holders == [3]);
        assert_eq!(request(&mut table, 3, ms(1_700)).0, SessionGrant::Once);
        assert_eq!(request(&mut table, 3, ms(2_300)).0, SessionGrant::Once);
        assert!(is_holder(request(&mut table, 3, ms(2_400)).0));
    }

    #[test]
    fn a_silent_holder_keeps_its_session_until_its_lease_is_over() {
        let mut table = LeaseTable::new(WAIT, 1);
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
        let mut table = LeaseTable::new(WAIT, 1);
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
        let mut table = LeaseTable::new(WAIT, 1);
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
    fn a_node_is_barred_until_each_removal_has_ended() {
        let mut table = LeaseTable::new(WAIT, 1);
        table.bar(2);
        table.bar(2);
        table.readmit(2);
        assert_eq!(table.request(2, &[], true, ms(0)).lease, None);
        table.readmit(2);
        assert!(table.request(2, &[], true, ms(0)).lease.is_some());
    }

    #[test]
    fn an_evicted_session_stays_until_its_holder_confirms() {
        let mut table = LeaseTable::new(WAIT, 1);
        let bob = [SessionKey(2)];
        request(&mut table, 2, ms(0));
        let taken = table.request(2, &bob, true, ms(500));
        assert_eq!(
            table.respond(2, &bob, &taken, ms(500)),
            [SessionGrant::Once]
        );
        let victim = Candidate {
            session: ANN,
            idle: WAIT,
        };
        let revocations = table.evict(&[victim], ms(1_000));
        assert_eq!(table.forget([ANN], ms(1_000)), 0);
        assert!(!table.write(3, &[ANN], ms(1_000)).is_empty());
        assert_eq!(table.evict(&[victim], ms(1_000)).nodes, revocations.nodes);
        table.confirm(2, &revocations);
        assert_eq!(table.forget([ANN], ms(1_000)), 1);
    }
}
