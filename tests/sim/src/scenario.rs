//! Runs with one fault and production timeouts, in which the availability budgets are enforced.
//!
//! Faults name roles instead of nodes, and probes have a fixed rate and size. The result therefore does not depend on
//! the seed, which only chooses latencies and the requests of the other clients.
use api_common::options::Options;
use checkers::availability::budget::FaultKind::{self, Crash, Grey, GreyCrash, Minor, Partition};
use raft::options::{LAN_ROUND_TRIP_MS, Limits, Timing, WAN_ROUND_TRIP_MS};

use self::Effect::{
    Bursts, CutFromLeader, Flap, HungDisk, Isolate, Kill, Nat, Pause, SlowDisk, Stalls, Throttle,
};
use self::Role::{Follower, Followers, Leader, Learner, Successor};
use super::network::Link;
use super::run_config::RunConfig;

#[rustfmt::skip]
pub const SCENARIOS: &[Scenario] = &[
    lan("kill-leader",            3, Crash,     &[(Kill, Leader)]),
    wan("kill-leader-wan",        3, Crash,     &[(Kill, Leader)]),
    lan("pause-majority",         3, FaultKind::Pause, &[(Pause, Leader), (Pause, Follower)]),
    lan("isolate-leader",         3, Partition, &[(Isolate, Leader)]),
    lan("cut-from-leader",        3, Partition, &[(CutFromLeader, Follower)]),
    wan("cut-from-leader-wan",    3, Partition, &[(CutFromLeader, Follower)]),
    lan("cut-learner",            3, Partition, &[(CutFromLeader, Learner)]),
    lan("cut-and-restart",        3, Partition, &[(CutFromLeader, Follower), (Effect::Restart, Follower)]),
    lan("isolate-follower",       3, Partition, &[(Isolate, Follower)]),
    lan("quorum-loss",            5, Partition, &[(Effect::Hub, Follower)]),
    lan("constrained-election",   5, Partition, &[(Effect::Lag, Follower), (Effect::Hub, Follower), (Isolate, Leader)]),
    lan("slow-disks",             3, Grey,      &[(SlowDisk, Followers)]),
    lan("hung-disk-leader",       3, Grey,      &[(HungDisk, Leader)]),
    lan("throttle-leader",        3, Grey,      &[(Throttle, Leader)]),
    lan("bursts-leader",          3, Grey,      &[(Bursts, Leader)]),
    lan("slow-disks-kill-leader", 3, GreyCrash, &[(SlowDisk, Followers), (Kill, Leader)]),
    lan("hung-disk-kill-leader",  5, GreyCrash, &[(HungDisk, Follower), (Kill, Leader)]),
    lan("throttle-kill-leader",   5, GreyCrash, &[(Kill, Leader), (Throttle, Successor)]),
    lan("bursts-kill-leader",     5, GreyCrash, &[(Kill, Leader), (Bursts, Successor)]),
    lan("flap-leader",            3, Partition, &[(Flap, Leader)]),
    wan("flap-leader-wan",        3, Partition, &[(Flap, Leader), (Effect::Distant, Learner)]),
    lan("stall-all",              3, Grey,      &[(Stalls, Leader), (Stalls, Followers)]),
    lan("nat-learner",            3, Minor,     &[(Nat, Learner), (Effect::Restart, Learner)]),
];

/// A cluster, and effects that start and end together.
#[derive(Debug)]
pub struct Scenario {
    pub name: &'static str,
    voters: u64,
    pub(crate) is_wan: bool,
    pub(crate) kind: FaultKind,
    pub(crate) effects: Effects,
}

type Effects = &'static [(Effect, Role)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Kill,
    Pause,
    Isolate,
    CutFromLeader,
    /// Only the links of this node remain.
    Hub,
    /// It misses the leader's entries for 400 ms before the next effect, so it cannot be elected.
    Lag,
    /// It restarts at once. The log is short, so that it usually needs a snapshot.
    Restart,
    /// Each sync of the log takes 350 ms.
    SlowDisk,
    HungDisk,
    /// It can send 8 kB/s to each peer, about half of what the probes write.
    Throttle,
    /// It runs for 100 ms, and is paused for 700 ms.
    Bursts,
    /// It runs for up to 150 ms, and is paused for up to 600 ms, at random. The term must not change.
    Stalls,
    /// Its links are cut and restored every 200 ms.
    Flap,
    /// Its round trips take 180 ms.
    Distant,
    /// It gets requests only from the peers that it has contacted since its public address last changed, which
    /// happens every 4 s.
    Nat,
}

/// The affected nodes, by their role when the fault starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Leader,
    Follower,
    Followers,
    /// An additional node without a vote.
    Learner,
    /// The next leader, once it is elected. A fixed follower would win the election only with some seeds.
    Successor,
}

impl Scenario {
    /// Returns the scenario of a seed in the profile `availability`.
    pub(crate) fn of(seed: u64) -> &'static Self {
        &SCENARIOS[usize::try_from(seed % SCENARIOS.len() as u64).expect("an index")]
    }

    /// Sets production timeouts and limits, and removes the random faults of links and disks.
    pub(crate) fn configure(&self, config: &mut RunConfig) {
        let (round_trip_ms, delay_ms) = match self.is_wan {
            true => (WAN_ROUND_TRIP_MS, 60),
            false => (LAN_ROUND_TRIP_MS, 1),
        };
        config.nodes = self.voters;
        config.voters = self.voters;
        config.older = 0;
        config.nodes += u64::from(self.effects.iter().any(|(_, role)| *role == Learner));
        config.clients = 2;
        config.think_ms = (300, 900);
        config.timing = Timing::for_round_trip(round_trip_ms);
        config.limits = Limits::for_round_trip(round_trip_ms);
        config.small_tables = None;
        if self.effects.contains(&(Effect::Restart, Follower)) {
            config.limits.snapshot_entries = 10;
            config.limits.keep_entries = 0;
        }
        config.write_timeout_ms = Options::default().write_timeout_ms;
        config.read_timeout_ms = Options::default().read_timeout_ms;
        config.usual = Link {
            delay_ms,
            jitter_ms: 2,
            ..Link::default()
        };
        config.disk_profile.sync_ms = (1, 4);
        config.disk_profile.stalls = 0;
    }
}

const fn lan(name: &'static str, voters: u64, kind: FaultKind, effects: Effects) -> Scenario {
    Scenario {
        name,
        voters,
        is_wan: false,
        kind,
        effects,
    }
}

const fn wan(name: &'static str, voters: u64, kind: FaultKind, effects: Effects) -> Scenario {
    Scenario {
        is_wan: true,
        ..lan(name, voters, kind, effects)
    }
}
