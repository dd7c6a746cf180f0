//! Plans which fault happens when: a pure function of the seed and the kinds of faults.
//!
//! After a quiet start, the run is divided into periods of a few seconds. No fault starts in a quarter of
//! them, two start in another quarter, and one starts in the rest. Fault kinds are drawn without
//! replacement, so each occurs before any repeats.
use serde::{Deserialize, Serialize};

use harness::rng::Rng;

/// A kind of fault, as the schedule sees it.
#[derive(Clone, Debug)]
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    /// Two kinds of the same class never begin together.
    pub(crate) class: &'static str,
    pub(crate) length_ms: (u64, u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Planned {
    /// Milliseconds after the start of the main phase.
    pub(crate) at_ms: u64,
    pub(crate) fault: String,
    pub(crate) length_ms: u64,
    /// Decides the targets and the details.
    pub(crate) roll: u64,
}

/// How long nothing is broken at the start.
pub(crate) const QUIET_MS: u64 = 5_000;
/// The shortest and the longest period.
const PERIOD_MS: (u64, u64) = (5_000, 10_000);
/// The pause between faults that do not overlap: the longest budget for a recovery.
const REST_MS: u64 = 10_000;
/// No fault begins in this time before the end.
const LAST_MS: u64 = 3_000;

/// Returns the faults for a run of `seconds` seconds.
pub(crate) fn plan(seed: u64, seconds: u64, kinds: &[Kind]) -> Vec<Planned> {
    let mut rng = Rng::named(seed, "schedule");
    let mut deck = ShuffledKinds::default();
    let mut planned = Vec::new();
    let mut at_ms = 0;
    let end_ms = (seconds * 1_000).saturating_sub(LAST_MS);
    // Then the periods are shorter, so that each class still has its turn.
    let classes = classes(kinds) as u64;
    let is_short = end_ms < (classes + kinds.len() as u64) * (PERIOD_MS.0 + PERIOD_MS.1) / 2;
    while at_ms < end_ms && !kinds.is_empty() {
        let period = if is_short {
            let fitting = end_ms / classes.max(1);
            rng.between(
                fitting.min(PERIOD_MS.0) / 2 + 1,
                fitting.clamp(PERIOD_MS.0 / 2 + 1, PERIOD_MS.0),
            )
        } else {
            rng.between(PERIOD_MS.0, PERIOD_MS.1)
        };
        let count = match rng.below(8) {
            0 | 1 if !is_short => 0,
            2 | 3 => 2,
            _ => 1,
        };
        let mut begun: Vec<&Kind> = Vec::new();
        for _ in 0..count {
            let kind = deck.draw(kinds, &mut rng);
            if begun.iter().any(|other| other.class == kind.class) {
                deck.put_back(kind);
                continue;
            }
            begun.push(kind);
            planned.push(Planned {
                at_ms: at_ms + rng.below(500),
                fault: kind.name.to_owned(),
                length_ms: rng.between(kind.length_ms.0, kind.length_ms.1),
                roll: rng.next_u64(),
            });
        }
        at_ms += period;
    }
    planned.sort_by_key(|one| one.at_ms);
    planned
}

/// Returns faults that do not overlap, so that each is measured alone. `faults` has their names and lengths in
/// milliseconds. Each fault gets consecutive rolls, which take `jepsen run` through all nodes.
pub(crate) fn one_by_one(seed: u64, seconds: u64, faults: &[(&str, u64)]) -> Vec<Planned> {
    let mut rng = Rng::named(seed, "schedule");
    let mut faults: Vec<_> = faults.iter().map(|it| (*it, rng.below(1 << 32))).collect();
    rng.shuffle(&mut faults);
    let mut planned = Vec::new();
    let mut at_ms = 0;
    for &((name, length_ms), roll) in faults.iter().cycle() {
        if at_ms > 0 && at_ms + length_ms > seconds * 1_000 {
            break;
        }
        planned.push(Planned {
            at_ms,
            fault: name.into(),
            length_ms,
            roll: roll + (planned.len() / faults.len()) as u64,
        });
        at_ms += length_ms + REST_MS;
    }
    planned
}

fn classes(kinds: &[Kind]) -> usize {
    let classes: std::collections::BTreeSet<_> = kinds.iter().map(|kind| kind.class).collect();
    classes.len()
}

/// The kinds in shuffled order, with the classes in turn. An empty deck is filled again.
#[derive(Default)]
struct ShuffledKinds<'a>(Vec<&'a Kind>);

impl<'a> ShuffledKinds<'a> {
    fn draw(&mut self, kinds: &'a [Kind], rng: &mut Rng) -> &'a Kind {
        if self.0.is_empty() {
            self.0 = in_turn(kinds, rng);
        }
        self.0.pop().expect("just filled")
    }

    fn put_back(&mut self, kind: &'a Kind) {
        let place = self.0.len().saturating_sub(1);
        self.0.insert(place, kind);
    }
}

/// Each class is in the deck at least this often. Some turns are skipped, because other faults are
/// in the way.
const TURNS_MIN: usize = 3;

/// Shuffles the kinds. The last ones, which are drawn first, are of different classes.
fn in_turn<'a>(kinds: &'a [Kind], rng: &mut Rng) -> Vec<&'a Kind> {
    let mut classes: std::collections::BTreeMap<&str, Vec<&Kind>> = Default::default();
    for kind in kinds {
        classes.entry(kind.class).or_default().push(kind);
    }
    let mut left: Vec<&Kind> = classes
        .into_values()
        .flat_map(|class| {
            let turns = class.len().max(TURNS_MIN);
            class.into_iter().cycle().take(turns)
        })
        .collect();
    rng.shuffle(&mut left);
    let mut ordered = Vec::new();
    while !left.is_empty() {
        let mut round: Vec<&str> = Vec::new();
        let (now, later): (Vec<&Kind>, Vec<&Kind>) = left.into_iter().partition(|kind| {
            let is_new = !round.contains(&kind.class);
            round.push(kind.class);
            is_new
        });
        ordered.extend(now);
        left = later;
    }
    ordered.reverse();
    ordered
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn kinds() -> Vec<Kind> {
        let kind = |name, class| Kind {
            name,
            class,
            length_ms: (1_000, 8_000),
        };
        vec![
            kind("kill-one", "kill"),
            kind("kill-all", "kill"),
            kind("pause", "pause"),
            kind("halves", "partition"),
            kind("ring", "partition"),
            kind("bridge", "partition"),
        ]
    }

    #[test]
    fn the_same_seed_plans_the_same_and_another_does_not() {
        let two_minutes = |seed| plan(seed, 120, &kinds());
        assert_eq!(two_minutes(7), two_minutes(7));
        assert_ne!(two_minutes(7), two_minutes(8));
    }

    #[test]
    fn each_class_has_its_turn_within_a_minute_and_each_kind_within_five() {
        for seed in 0..200 {
            let kinds = kinds();
            let class = |name: &str| kinds.iter().find(|kind| kind.name == name).unwrap().class;
            let minute = plan(seed, 60, &kinds);
            let seen: BTreeSet<&str> = minute.iter().map(|one| class(&one.fault)).collect();
            assert_eq!(seen.len(), 3, "seed {seed}: {minute:?}");
            let long = plan(seed, 300, &kinds);
            let seen: BTreeSet<&str> = long.iter().map(|one| one.fault.as_str()).collect();
            assert_eq!(seen.len(), kinds.len(), "seed {seed}");
        }
    }

    #[test]
    fn a_class_of_one_kind_has_as_many_turns_as_others() {
        for seed in 0..200 {
            let long = plan(seed, 300, &kinds());
            let pauses = long.iter().filter(|one| one.fault == "pause").count();
            assert!(pauses >= TURNS_MIN, "seed {seed}: {pauses}");
        }
    }

    #[test]
    fn it_ends_in_time_and_has_quiet_periods() {
        let plan = plan(3, 600, &kinds());
        assert!(plan.iter().all(|one| one.at_ms < 600_000 - LAST_MS + 500));
        let gaps = plan.windows(2).map(|pair| pair[1].at_ms - pair[0].at_ms);
        assert!(gaps.max().unwrap() > PERIOD_MS.1, "nothing was ever quiet");
        assert!(super::plan(3, 600, &[]).is_empty());
    }
}
