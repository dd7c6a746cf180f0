//! Determines when a new leader may acknowledge writes: once no node can use a lease from an earlier leader.
//! Pure.
//!
//! An earlier leader confirmed its leadership with a quorum between receiving a lease request and responding to
//! it. So any majority that the new leader queries includes a voter that heard from the earlier leader after
//! the request was sent. The new leader waits until the first of these conditions holds:
//!
//! - Every member has released the leases of earlier leaders.
//! - The leader of the previous term has listed the nodes that it recently responded to, and all of those have
//!   released their leases. A planned leadership transfer therefore does not wait for dead nodes.
//! - A majority of the voters has reported when it last heard from an earlier leader, and a lease duration has
//!   passed since then. After a crash this adds little, because voters wait about as long before an election.
//!
//! Otherwise the new leader waits for a full lease duration.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::message::Yielded;

/// What a new leader knows of leases from before its term.
#[derive(Debug)]
pub(crate) struct TermOpening {
    wait: Duration,
    /// When this node noticed that it leads.
    noticed: Duration,
    /// The nodes that may have leases; `None`: not known.
    holders: Option<BTreeSet<u64>>,
    /// One majority of each set elected this leader.
    voters: Vec<BTreeSet<u64>>,
    /// When each node last heard of an earlier leader, at the latest.
    heard: BTreeMap<u64, Duration>,
}

/// When this node last heard of a leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeardLeaders {
    term: u64,
    /// Of the leader of this term.
    latest: Duration,
    /// Of leaders of earlier terms.
    earlier: Duration,
}

impl TermOpening {
    /// `voters` are the sets of voters as they were when the term began. They are empty if that is not known.
    pub(crate) fn new(
        noticed: Duration,
        wait: Duration,
        members: Option<BTreeSet<u64>>,
        voters: Vec<BTreeSet<u64>>,
    ) -> Self {
        Self {
            wait,
            noticed,
            holders: members,
            voters,
            heard: BTreeMap::new(),
        }
    }

    /// Records that `node` has given up its leases. Its response arrived `now`.
    pub(crate) fn yielded(&mut self, node: u64, response: &Yielded, now: Duration) {
        let ago = Duration::from_millis(response.heard_ms_ago);
        self.heard.insert(node, now.saturating_sub(ago));
        if let Some(lent) = &response.lent {
            self.holders = Some(lent.clone());
        }
    }

    /// Returns the time from which on no lease of an earlier leader can be in use.
    pub(crate) fn opens_at(&self) -> Duration {
        let has_yielded = |node| self.heard.contains_key(node);
        if let Some(holders) = &self.holders
            && holders.iter().all(has_yielded)
        {
            return Duration::ZERO;
        }
        let last_heard = self.last_heard().unwrap_or(self.noticed);
        last_heard.min(self.noticed) + self.wait
    }

    /// Returns a time after which no earlier leader can have confirmed that it led.
    fn last_heard(&self) -> Option<Duration> {
        let each = self.voters.iter().map(|voters| {
            let heard = voters.iter().filter_map(|voter| self.heard.get(voter));
            let mut heard: Vec<Duration> = heard.copied().collect();
            heard.sort_unstable();
            heard.get(voters.len() / 2).copied()
        });
        each.collect::<Option<Vec<_>>>()?.into_iter().max()
    }
}

impl HeardLeaders {
    /// Begins with a process. What this node heard before is not known, so it counts as heard `now`.
    pub(crate) fn begin(now: Duration) -> Self {
        Self {
            term: 0,
            latest: now,
            earlier: now,
        }
    }

    /// Records a message of the leader of `term`, before this node acts on it.
    pub(crate) fn note(&mut self, term: u64, now: Duration) {
        if term > self.term {
            self.earlier = self.earlier.max(self.latest);
            self.term = term;
        }
        if term < self.term {
            self.earlier = now;
        } else {
            self.latest = now;
        }
    }

    /// Returns when this node last heard of a leader of a term before `term`.
    pub(crate) fn before(&self, term: u64, now: Duration) -> Duration {
        match self.term.cmp(&term) {
            std::cmp::Ordering::Less => self.latest.max(self.earlier),
            std::cmp::Ordering::Equal => self.earlier,
            // `term` is over as well.
            std::cmp::Ordering::Greater => now,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_millis(800);
    const NOTICED: Duration = Duration::from_millis(10_000);

    fn set(nodes: &[u64]) -> BTreeSet<u64> {
        nodes.iter().copied().collect()
    }

    /// Node 1 leads. Returns in how many milliseconds it may acknowledge writes, after these responses: the
    /// node, when it last heard of an earlier leader, and the nodes with leases if it was that leader.
    fn opens_in(voters: &[&[u64]], responses: &[(u64, u64, Option<&[u64]>)]) -> u128 {
        let members = set(&[1, 2, 3, 4]);
        let voters = voters.iter().map(|voters| set(voters)).collect();
        let mut opening = TermOpening::new(NOTICED, WAIT, Some(members), voters);
        for (node, heard_ms_ago, lent) in responses {
            let response = Yielded {
                heard_ms_ago: *heard_ms_ago,
                lent: lent.map(set),
            };
            opening.yielded(*node, &response, NOTICED);
        }
        opening.opens_at().saturating_sub(NOTICED).as_millis()
    }

    #[test]
    fn a_leader_waits_for_the_leases_that_may_be_left() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        assert_eq!(opens_in(three, &[]), 800);
        assert_eq!(opens_in(three, &[(1, 5_000, None)]), 800, "no majority");
        // After a crash, a majority has heard of no leader for long.
        assert_eq!(opens_in(three, &[(1, 1_300, None), (2, 1_200, None)]), 0);
        // Node 2 was restarted 300 ms ago, so it cannot tell more.
        let restarted = [(1, 1_300, None), (2, 300, None)];
        assert_eq!(opens_in(three, &restarted), 500);
        // Node 4 is a learner: its word does not count.
        assert_eq!(opens_in(three, &[(1, 1_300, None), (4, 1_300, None)]), 800);
        // A change of voters is half way: both majorities count.
        let joint: &[&[u64]] = &[&[1, 2, 3], &[1, 3, 4]];
        assert_eq!(opens_in(joint, &[(1, 1_300, None), (2, 1_300, None)]), 800);
    }

    #[test]
    fn it_does_not_wait_when_every_holder_has_given_up() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let all = [1, 2, 3, 4].map(|node| (node, 0, None));
        assert_eq!(opens_in(three, &all), 0);
        assert_eq!(opens_in(three, &all[..3]), 800);
        // Node 2 handed over, and knows that only nodes 2 and 3 have leases.
        let lent: Option<&[u64]> = Some(&[2, 3]);
        assert_eq!(opens_in(three, &[(1, 0, None), (2, 0, lent)]), 800);
        let reported = [(1, 0, None), (2, 0, lent), (3, 0, None)];
        assert_eq!(opens_in(three, &reported), 0);
    }

    #[test]
    fn without_its_members_a_leader_waits_the_whole_time() {
        let opening = TermOpening::new(NOTICED, WAIT, None, Vec::new());
        assert_eq!(opening.opens_at(), NOTICED + WAIT);
    }

    #[test]
    fn a_node_knows_when_it_last_heard_of_an_earlier_leader() {
        let ms = Duration::from_millis;
        let mut heard = HeardLeaders::begin(ms(100));
        assert_eq!(heard.before(1, ms(900)), ms(100), "not before its start");
        heard.note(1, ms(200));
        heard.note(1, ms(300));
        assert_eq!(heard.before(2, ms(900)), ms(300));
        heard.note(2, ms(400));
        assert_eq!(heard.before(2, ms(900)), ms(300));
        assert_eq!(heard.before(3, ms(900)), ms(400));
        // A message of the old leader was in progress.
        heard.note(1, ms(500));
        assert_eq!(heard.before(2, ms(900)), ms(500));
        assert_eq!(heard.before(3, ms(900)), ms(500));
        heard.note(3, ms(600));
        assert_eq!(heard.before(3, ms(900)), ms(500));
        assert_eq!(heard.before(1, ms(900)), ms(900), "that term is over");
    }
}
