//! Checks that each count was possible when it was read. At quiescence it must equal the size of its set.
use std::collections::BTreeMap;

use crate::history::{Action, Call, Outcome};
use crate::possible::{self, Flag};
use crate::verdict::Verdict;

/// Limit on the writes that are named beside a wrong count.
const NAMED_MAX: usize = 5;

/// Evaluates every `ReadCount` against the additions to and removals from the set of the same key.
///
/// Elements may be added and removed many times. A count must lie between the number of elements
/// that are certainly in the set and the number that may be.
pub fn check(calls: &[Call]) -> Verdict {
    let mut sets: BTreeMap<&str, BTreeMap<&str, Flag>> = BTreeMap::new();
    for call in calls {
        let (key, element, is_in) = match &call.action {
            Action::Add { key, element } => (key, element, true),
            Action::Remove { key, element } => (key, element, false),
            _ => continue,
        };
        let flag = sets.entry(key).or_default().entry(element).or_default();
        flag.write(call, is_in);
    }
    let verdict = check_steps(calls);
    if verdict.is_invalid() {
        return verdict;
    }
    let empty = BTreeMap::new();
    for read in calls.iter().filter(|call| call.outcome == Outcome::Ok) {
        let Action::ReadCount {
            key,
            count: Some(count),
        } = &read.action
        else {
            continue;
        };
        let set = sets.get(key.as_str()).unwrap_or(&empty);
        let until = read.ended.unwrap_or(usize::MAX);
        let (lower, upper) = possible::bounds(set.values(), read.invoked, until);
        if !(lower..=upper).contains(count) {
            let mut operations = latest(set, until);
            operations.push(read.invoked);
            return Verdict::Invalid {
                reason: format!("{key} was counted as {count}, expected {lower} to {upper}"),
                operations,
            };
        }
    }
    Verdict::Valid
}

/// Two counts in a row differ at most by the changes that were in progress in between. So a change
/// with an unknown outcome stays counted once it was counted.
fn check_steps(calls: &[Call]) -> Verdict {
    let mut keys: BTreeMap<&str, Steps<'_>> = BTreeMap::new();
    for call in calls.iter().filter(|call| call.outcome != Outcome::Fail) {
        match &call.action {
            Action::Add { key, .. } => keys.entry(key).or_default().adds.push(call),
            Action::Remove { key, .. } => keys.entry(key).or_default().removes.push(call),
            Action::ReadCount {
                key,
                count: Some(count),
            } => keys.entry(key).or_default().reads.push((call, *count)),
            _ => {}
        }
    }
    let mut keys = keys.iter();
    let found = keys.find_map(|(key, steps)| steps.check(key));
    found.unwrap_or(Verdict::Valid)
}

#[derive(Default)]
struct Steps<'a> {
    adds: Vec<&'a Call>,
    removes: Vec<&'a Call>,
    reads: Vec<(&'a Call, i64)>,
}

impl Steps<'_> {
    fn check(&self, key: &str) -> Option<Verdict> {
        let ended = |read: &Call| read.ended.unwrap_or(usize::MAX);
        let mut by_end = self.reads.clone();
        by_end.sort_unstable_by_key(|(read, _)| ended(read));
        for (read, count) in &self.reads {
            let earlier = by_end.partition_point(|(other, _)| ended(other) < read.invoked);
            let Some((before, known)) = earlier.checked_sub(1).map(|it| by_end[it]) else {
                continue;
            };
            let under_way = |changes: &[&Call]| {
                let between = |change: &&&Call| {
                    change.invoked < ended(read) && ended(change) > before.invoked
                };
                i64::try_from(changes.iter().filter(between).count()).unwrap_or(i64::MAX)
            };
            let lower = known - under_way(&self.removes);
            let upper = known + under_way(&self.adds);
            if !(lower..=upper).contains(count) {
                return Some(Verdict::Invalid {
                    reason: format!(
                        "{key} was counted as {known}, then as {count}: expected {lower} to {upper}"
                    ),
                    operations: vec![before.invoked, read.invoked],
                });
            }
        }
        None
    }
}

fn latest(set: &BTreeMap<&str, Flag>, until: usize) -> Vec<usize> {
    let each = set.values().flat_map(|flag| flag.latest(until, NAMED_MAX));
    let mut latest: Vec<usize> = each.collect();
    latest.sort_unstable();
    latest.split_off(latest.len().saturating_sub(NAMED_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Builder, Kind, calls};

    fn add(element: &str) -> Action {
        Action::Add {
            key: "v".into(),
            element: element.into(),
        }
    }

    fn remove(element: &str) -> Action {
        Action::Remove {
            key: "v".into(),
            element: element.into(),
        }
    }

    fn count(count: i64) -> Action {
        Action::ReadCount {
            key: "v".into(),
            count: Some(count),
        }
    }

    fn evaluate(history: Builder) -> Verdict {
        check(&calls(&history.build()).unwrap())
    }

    #[test]
    fn at_rest_the_count_is_exact() {
        let base = || {
            Builder::default()
                .ok(1, add("a"))
                .ok(1, add("b"))
                .ok(1, remove("a"))
        };
        assert!(evaluate(base().ok(2, count(1))).is_valid());
        for wrong in [0, 2, 3] {
            assert!(evaluate(base().ok(2, count(wrong))).is_invalid(), "{wrong}");
        }
    }

    #[test]
    fn a_pending_write_may_or_may_not_count() {
        for (seen, is_fine) in [(0, true), (1, true), (2, false), (-1, false)] {
            let history = Builder::default()
                .event(1, Kind::Invoke, add("a"))
                .ok(2, count(seen));
            assert_eq!(evaluate(history).is_valid(), is_fine, "{seen}");
        }
    }

    #[test]
    fn a_count_does_not_go_back_when_a_change_is_never_acknowledged() {
        let counted = |counts: &[i64]| {
            let begun = Builder::default().event(1, Kind::Invoke, add("a"));
            let reads = counts.iter();
            reads.fold(begun, |history, seen| history.ok(2, count(*seen)))
        };
        assert!(evaluate(counted(&[0, 0, 1, 1])).is_valid());
        assert!(evaluate(counted(&[0, 1, 0])).is_invalid());
    }

    #[test]
    fn a_failed_write_does_not_count() {
        let history = Builder::default()
            .event(1, Kind::Invoke, add("a"))
            .event(1, Kind::Fail, add("a"))
            .ok(2, count(1));
        assert!(evaluate(history).is_invalid());
    }

    #[test]
    fn a_toggled_element_counts_once() {
        let base = || {
            Builder::default()
                .ok(1, add("a"))
                .ok(2, add("a"))
                .ok(1, remove("a"))
                .ok(1, add("a"))
        };
        assert!(evaluate(base().ok(3, count(1))).is_valid());
        assert!(evaluate(base().ok(3, count(2))).is_invalid());
        assert!(evaluate(base().ok(1, remove("a")).ok(3, count(1))).is_invalid());
    }
}
