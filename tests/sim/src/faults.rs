//! Chooses faults by the seed. Faults may overlap, and each of them ends.
use harness::rng::Rng;

use super::network::{Cut, Link};
use super::run_config::Profile;

/// An action that the driver takes at its planned time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FaultAction {
    /// Causes the next fault.
    Inject,
    Start(u64),
    Resume(u64),
    Heal,
    CorrectClock(u64),
    /// Removes members that are gone forever, and adds others.
    Repair,
}

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Kill,
    PowerCut,
    /// The power is cut during one of the next writes.
    CutAtWrite,
    PowerCutAll,
    KillAll,
    Pause,
    SyncError,
    Partition,
    Isolate,
    OneWay,
    Bridge,
    SlowLinks,
    ClockJump,
    Drift,
    ClockStop,
    /// Several clocks are wrong by the same amount, as on one host.
    ClocksTogether,
    HandOver,
    Snapshot,
    Members,
    /// A node loses its disk, and another takes its place.
    Wipe,
    /// A node is started on an older copy of its disk.
    OldCopy,
    /// A machine is gone for good. Another one with a new address replaces it.
    Replace,
    /// An operator retires a node and adds another.
    Retire,
    /// A node comes back at another address.
    Move,
    /// All nodes come back at other addresses.
    MoveAll,
    /// All clocks move forward by 10 to 120 minutes.
    TimePasses,
}

impl Kind {
    /// The faults of a profile, each repeated by its weight.
    pub(crate) fn of(profile: Profile) -> Vec<Self> {
        use Kind::{
            Bridge, ClockJump, ClockStop, ClocksTogether, CutAtWrite, Drift, HandOver, Isolate,
            Kill, KillAll, Members, Move, MoveAll, OldCopy, OneWay, Partition, Pause, PowerCut,
            PowerCutAll, Replace, Retire, SlowLinks, Snapshot, SyncError, TimePasses, Wipe,
        };
        let crashes = [(Kill, 2), (PowerCut, 2), (PowerCutAll, 1), (KillAll, 1)];
        let disks = [(CutAtWrite, 3), (SyncError, 1), (OldCopy, 2), (Snapshot, 1)];
        let cuts = [(Partition, 1), (Isolate, 2), (OneWay, 1), (Bridge, 1)];
        let delays = [(SlowLinks, 1), (Pause, 1), (HandOver, 1), (Snapshot, 1)];
        let clocks = [(ClockJump, 3), (Drift, 1), (ClockStop, 1)];
        let leaps = [(ClocksTogether, 2), (TimePasses, 1)];
        let members = [(Members, 2), (Wipe, 1), (Pause, 1), (Partition, 1)];
        let changes = [(HandOver, 1), (Kill, 1), (KillAll, 1), (Isolate, 1)];
        let copies = [(OldCopy, 4), (Kill, 3)];
        let machines = [
            (Wipe, 3),
            (Replace, 3),
            (Retire, 3),
            (Move, 1),
            (MoveAll, 1),
        ];
        let restarts = [(Kill, 2), (PowerCut, 1)];
        let parts: &[&[(Self, usize)]] = match profile {
            Profile::Calm | Profile::Availability => &[],
            Profile::Crashes => &[&crashes, &disks],
            Profile::Partitions => &[&cuts, &delays],
            Profile::Clocks => &[&clocks, &leaps, &changes],
            Profile::Copies => &[&copies, &clocks, &leaps, &changes],
            Profile::Machines => &[&machines, &restarts],
            Profile::Federation => &[&crashes, &cuts, &delays, &changes],
            Profile::Mixed => &[&crashes, &disks, &cuts, &delays, &clocks, &leaps, &members],
        };
        let kinds = parts.iter().copied().flatten();
        kinds
            .flat_map(|(kind, times)| std::iter::repeat_n(*kind, *times))
            .collect()
    }
}

/// Returns the links to cut, as (from, to).
pub(crate) fn cuts(
    kind: Kind,
    nodes: &[u64],
    leader: Option<u64>,
    rng: &mut Rng,
) -> Vec<(u64, u64)> {
    let mut order = nodes.to_vec();
    rng.shuffle(&mut order);
    let Some(one) = leader
        .filter(|_| rng.below(2) == 0)
        .or(order.first().copied())
    else {
        return Vec::new();
    };
    let others = || nodes.iter().copied().filter(move |node| *node != one);
    match kind {
        Kind::Partition => {
            let (left, right) = order.split_at(order.len() / 2);
            both(left, right)
        }
        Kind::Isolate => both(&[one], &others().collect::<Vec<_>>()),
        Kind::OneWay => {
            let is_deaf = rng.below(2) == 0;
            let cut = others().filter(|_| rng.below(4) > 0);
            cut.map(|other| if is_deaf { (other, one) } else { (one, other) })
                .collect()
        }
        Kind::Bridge => {
            let rest: Vec<u64> = order.iter().copied().filter(|node| *node != one).collect();
            let (left, right) = rest.split_at(rest.len() / 2);
            both(left, right)
        }
        _ => Vec::new(),
    }
}

fn both(left: &[u64], right: &[u64]) -> Vec<(u64, u64)> {
    let pairs = left
        .iter()
        .flat_map(|one| right.iter().map(move |other| (*one, *other)));
    pairs
        .flat_map(|(one, other)| [(one, other), (other, one)])
        .collect()
}

/// Chooses how links are cut. All links of one fault are cut in the same way.
pub(crate) fn cut_mode(rng: &mut Rng) -> Cut {
    match rng.below(3) {
        0 => Cut::Silent,
        1 => Cut::Holding,
        _ => Cut::Rejecting,
    }
}

/// Returns a slow link that loses packets.
pub(crate) fn bad_link(usual: Link, rng: &mut Rng) -> Link {
    Link {
        cut: Cut::No,
        delay_ms: usual.delay_ms + rng.below(60),
        jitter_ms: usual.jitter_ms + rng.below(150),
        losses: rng.below(200),
        breaks: rng.below(60),
    }
}
