//! Decides when leadership should move to the zone that receives most writes. It uses no clock: each node calls
//! it once per second.
//!
//! A write needs one round trip from the receiving node to the leader, and one from the leader to a majority of
//! the voters. For example, eu and us are 80 ms apart, the leader is in eu, and most likes arrive in us. Each
//! of them takes 160 ms, but would take only 80 ms with a leader in us.
//!
//! If one zone receives more than two thirds of the writes, only those writes are considered. Otherwise a zone
//! between it and the others would often have the lowest mean latency, while most clients remained far from the
//! leader. Leadership stays in a zone as long as that zone receives more than half of the writes.
//!
//! A zone is treated as a single location. Leadership therefore never moves within a zone or between nearby
//! zones for this reason: at such distances, load affects latency more than distance does.
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model::id::NodeId;

use crate::members::member_survey::Survey;
use crate::members::plan::Standing;
use crate::members::round_trips::RoundTrips;
use crate::options::Timing;

/// A move must save this much of the mean time of a write, and at least a fifth of it.
const SAVING_MIN: Duration = Duration::from_millis(10);
const SAVING_PARTS: u32 = 5;
/// The writes of so many seconds count.
const WRITES_FOR_S: usize = 10;
/// For this many seconds in a row, a move must be worth it. If the clients moved at once, no write from before
/// counts any more by then.
const LASTS_S: u32 = 20;
/// Fewer writes say too little: one a second.
const WRITES_MIN: u64 = WRITES_FOR_S as u64;
/// The shortest round trip of the last one to two minutes counts.
const ROUND_TRIPS_FOR_S: u64 = 60;
/// Time between a change of the leader and a move. It doubles with each further change of the last half hour.
const PAUSE_S: u64 = 30;
const CHANGES_FOR_S: u64 = 1_800;
/// This many changes do not make the pause longer: an election and a first move.
const CHANGES_FREE: usize = 2;
const DOUBLINGS_MAX: usize = 6;
/// Changes within this time count as one, for example an attempt to move and its success.
const SAME_CHANGE_S: u64 = 5;

/// A leadership transfer that reduces write latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderMove {
    pub to: NodeId,
    /// The mean write latency with the current leader, estimated from round-trip times.
    pub now: Duration,
    /// The estimated latency after the transfer.
    pub then: Duration,
}

/// The recent history of writes and leaders.
#[derive(Debug, Default)]
pub struct LeaderPlacement {
    /// Seconds since the start.
    now_s: u64,
    leader: Option<NodeId>,
    /// When the leader changed in the last half hour, the latest last.
    changes: VecDeque<u64>,
    /// The writes of each of the last seconds, by the node where they entered.
    writes: VecDeque<BTreeMap<NodeId, u64>>,
    /// Round trips of the current minute and of the one before.
    round_trips: [RoundTrips; 2],
    /// For how many seconds in a row a move was worth it.
    better_for_s: u32,
}

impl LeaderPlacement {
    /// Records the current leader. Every node calls this once a second, because any voter may lead
    /// next.
    pub fn tick(&mut self, leader: Option<NodeId>) {
        self.now_s += 1;
        let is_old = |changed: &u64| self.now_s - changed > CHANGES_FOR_S;
        while self.changes.front().is_some_and(is_old) {
            self.changes.pop_front();
        }
        if let Some(leader) = leader
            && self.leader.replace(leader) != Some(leader)
        {
            self.note_change();
            self.writes.clear();
            self.round_trips = Default::default();
            self.better_for_s = 0;
        }
    }

    /// Returns the move that this leader should make now. Call it after each [`Self::tick`] while this node
    /// leads. `writes` are those of the last second, by the node where they entered.
    pub fn advise(
        &mut self,
        standing: &Standing,
        survey: &Survey,
        writes: &BTreeMap<NodeId, u64>,
    ) -> Option<LeaderMove> {
        self.remember(standing, writes);
        let better = self.better_leader(standing, survey);
        self.better_for_s = better.map_or(0, |_| self.better_for_s + 1);
        if self.better_for_s < LASTS_S || self.is_pausing() {
            return None;
        }
        // A failed attempt counts too, because it stops writes for a moment.
        self.note_change();
        self.better_for_s = 0;
        better
    }

    fn remember(&mut self, standing: &Standing, writes: &BTreeMap<NodeId, u64>) {
        self.writes.push_front(writes.clone());
        self.writes.truncate(WRITES_FOR_S);
        if self.now_s.is_multiple_of(ROUND_TRIPS_FOR_S) {
            self.round_trips.swap(0, 1);
            self.round_trips[0] = RoundTrips::default();
        }
        for (one, other, time) in standing.round_trips.iter() {
            self.round_trips[0].note(one, other, time);
        }
    }

    /// Returns the recent writes by the living node where they entered.
    fn recent_writes(&self, standing: &Standing) -> BTreeMap<NodeId, u64> {
        let mut sums = BTreeMap::new();
        for (node, count) in self.writes.iter().flatten() {
            if standing.alive.contains(node) {
                *sums.entry(*node).or_default() += count;
            }
        }
        sums
    }

    /// Returns the best move, if one is worth it.
    fn better_leader(&self, standing: &Standing, survey: &Survey) -> Option<LeaderMove> {
        let leader = standing.leader?;
        let writes = self.recent_writes(standing);
        let all: u64 = writes.values().sum();
        // A change of the voters needs its leader to the end.
        if standing.is_changing || all < WRITES_MIN {
            return None;
        }
        // The writes that entered in the zone of this node.
        let beside = |node: NodeId| {
            let mut there = writes.clone();
            there.retain(|entry, _| standing.zone(*entry) == standing.zone(node));
            there
        };
        if 2 * beside(leader).values().sum::<u64>() > all {
            return None;
        }
        let distances = ZoneDistances::new(standing, &self.round_trips);
        let worthwhile = |to: NodeId, writes: &BTreeMap<NodeId, u64>| {
            let now = write_time(standing, &distances, writes, leader)?;
            let then = write_time(standing, &distances, writes, to)?;
            let saving = now.saturating_sub(then);
            let is_worth_it = saving >= SAVING_MIN && saving * SAVING_PARTS >= now;
            is_worth_it.then_some(LeaderMove { to, now, then })
        };
        let others = standing.voters.iter().copied().filter(|node| {
            standing.zone(*node) != standing.zone(leader) && may_lead(standing, survey, *node)
        });
        let to_most = others.clone().filter_map(|to| {
            let there = beside(to);
            let has_most = 3 * there.values().sum::<u64>() > 2 * all;
            worthwhile(to, &there).filter(|_| has_most)
        });
        let to_any = others.filter_map(|to| worthwhile(to, &writes));
        let rank = |it: &LeaderMove| (it.then, Reverse(writes.get(&it.to).copied()));
        to_most.min_by_key(rank).or_else(|| to_any.min_by_key(rank))
    }

    fn is_pausing(&self) -> bool {
        let doublings = self.changes.len().saturating_sub(CHANGES_FREE);
        let pause_s = PAUSE_S << doublings.min(DOUBLINGS_MAX);
        let last = self.changes.back();
        last.is_some_and(|last| self.now_s - last < pause_s)
    }

    fn note_change(&mut self) {
        let last = self.changes.back();
        if last.is_none_or(|last| self.now_s - last > SAME_CHANGE_S) {
            self.changes.push_back(self.now_s);
        }
    }
}

/// Returns the mean time of `writes` if `leader` led; `None` while a distance is not known.
fn write_time(
    standing: &Standing,
    distances: &ZoneDistances<'_>,
    writes: &BTreeMap<NodeId, u64>,
    leader: NodeId,
) -> Option<Duration> {
    let zone = standing.zone(leader);
    let mut sum_us = 0;
    let mut count = 0;
    for (entry, writes) in writes {
        let way = distances.between(standing.zone(*entry), zone)?;
        sum_us += way.as_micros() * u128::from(*writes);
        count += u128::from(*writes);
    }
    let mean_us = u64::try_from(sum_us / count.max(1)).ok()?;
    let others = standing.voters.intersection(&standing.alive);
    let others = others.filter(|voter| **voter != leader);
    let responses = others.filter_map(|voter| distances.between(zone, standing.zone(*voter)));
    let mut responses: Vec<Duration> = responses.collect();
    responses.sort_unstable();
    // The leader itself is one of the majority.
    let majority = match standing.voters.len() / 2 {
        0 => Duration::ZERO,
        others => *responses.get(others - 1)?,
    };
    Some(Duration::from_micros(mean_us) + majority)
}

/// Returns whether `node` is healthy enough to lead.
fn may_lead(standing: &Standing, survey: &Survey, node: NodeId) -> bool {
    let off_ms_max = Timing::lan().clock_skew_ms_max;
    let response = survey.members.get(&node);
    response.is_some_and(|it| !it.is_disk_low && it.off_ms.unsigned_abs() <= off_ms_max)
        && standing.alive.contains(&node)
        && !standing.retired.contains(&node)
        && !standing.voteless.contains(&node)
        && !standing.unfit.contains_key(&node)
        && standing.has_caught_up(node)
}

/// The shortest round trip between any two nodes of two zones.
struct ZoneDistances<'a>(BTreeMap<(&'a str, &'a str), Duration>);

impl<'a> ZoneDistances<'a> {
    fn new(standing: &'a Standing, round_trips: &[RoundTrips]) -> Self {
        let mut shortest = BTreeMap::new();
        for (one, other, time) in round_trips.iter().flat_map(RoundTrips::iter) {
            let one = standing.zone(one);
            let other = standing.zone(other);
            for pair in [(one, other), (other, one)] {
                let known = shortest.entry(pair).or_insert(time);
                *known = time.min(*known);
            }
        }
        Self(shortest)
    }

    fn between(&self, one: &str, other: &str) -> Option<Duration> {
        if one == other {
            return Some(Duration::ZERO);
        }
        self.0.get(&(one, other)).copied()
    }
}
