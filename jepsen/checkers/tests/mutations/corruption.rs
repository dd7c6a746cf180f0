//! Corrupts histories in ways that no correct store could produce. Each corruption must be detected.
use std::collections::BTreeMap;

use checkers::history::{
    ABSENT, Action, Call, Event, Grant, Kind, Level, Outcome, Restriction, calls,
};
use checkers::verdict::Verdict;
use harness::rng::Rng;

use crate::store::{FailureRates, ROUGH, history};
use crate::{SHOWN_MAX, SUBJECTS, Subject, evaluate};

const HISTORIES: u64 = 800;

/// Every outcome is known.
const CALM: FailureRates = FailureRates {
    failed: 10,
    unknown: 0,
};

/// With fewer corrupt histories of a kind, the test proves nothing.
const TRIES_MIN: usize = 50;

/// Corrupts the history, or returns `None` if that is not possible.
type Mutation = fn(&mut Mutated, &mut Rng) -> Option<()>;

struct Mutated {
    events: Vec<Event>,
    calls: Vec<Call>,
}

fn mutations(subject: Subject) -> Vec<(&'static str, Mutation)> {
    match subject {
        Subject::Set | Subject::Members => vec![
            ("drop what was there at rest", drop_at_rest),
            ("double", double),
            ("phantom", phantom),
            ("count one more at rest", |mutated, _| mutated.count(1)),
            ("count one less at rest", |mutated, _| mutated.count(-1)),
        ],
        Subject::Register => vec![("phantom", phantom), ("stale", stale)],
        Subject::Log | Subject::Session => vec![
            ("drop what was there at rest", drop_at_rest),
            ("double", double),
            ("phantom", phantom),
            ("swap", swap),
            ("show what failed", show_failed),
            ("lose the end", lose_end),
        ],
        Subject::LongLog => {
            let mut mutations = mutations(Subject::Log);
            mutations.push(("show older ones", show_older));
            mutations
        }
        Subject::Graph => vec![
            ("drop what was there at rest", drop_at_rest),
            ("double", double),
            ("phantom", phantom),
            ("count one more at rest", |mutated, _| mutated.count(1)),
            ("count one less at rest", |mutated, _| mutated.count(-1)),
        ],
        Subject::Unique => vec![("two winners", two_winners), ("locked out", locked_out)],
        Subject::Pages => vec![
            ("drop what was there at rest", drop_at_rest),
            ("double", double),
            ("phantom", phantom),
            ("swap", swap),
            ("show what failed", show_failed),
        ],
        Subject::Blob => vec![
            ("drop what was there at rest", drop_at_rest),
            ("double", double),
            ("phantom", phantom),
            ("show what failed", show_failed),
            ("other bytes", other_bytes),
            ("no bytes", no_bytes),
        ],
        Subject::Visibility => vec![
            ("show a deleted video", |mutated, _| {
                invert(mutated, &[Restriction::Deletion], true)
            }),
            ("show a private video", |mutated, _| {
                invert(mutated, &[Restriction::Audience], true)
            }),
            ("show it despite a block", |mutated, _| {
                invert(mutated, &[Restriction::Block], false)
            }),
            ("hide it from a guest by a block", |mutated, _| {
                invert(mutated, &[Restriction::Block], true)
            }),
            ("hide a public video", |mutated, _| {
                invert(mutated, &[], false)
            }),
        ],
    }
}

#[test]
fn slow_all_corruption_is_found() {
    for subject in SUBJECTS {
        all_is_found(subject, 60);
    }
}

/// Most of these histories have logs that are longer than a response.
#[test]
fn slow_every_mutation_of_a_limited_response_is_found() {
    all_is_found(Subject::LongLog, 200);
}

fn all_is_found(subject: Subject, steps: usize) {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for seed in 0..HISTORIES {
        let mut rng = Rng::new(seed ^ 0xdead_0000);
        // Some corruption is certain only if all outcomes are known, or with one client.
        let rates = if seed % 2 == 0 { ROUGH } else { CALM };
        let clean = history(subject, steps, 1 + rng.index(4), rates, &mut rng);
        match evaluate(subject, &clean) {
            Verdict::Valid => {}
            // Not all orders of a long log are known.
            Verdict::Unknown { .. } => continue,
            Verdict::Invalid { reason, .. } => panic!("{subject:?}, seed {seed}: {reason}"),
        }
        for (name, corruption) in mutations(subject) {
            let mut mutated = Mutated {
                calls: calls(&clean).unwrap(),
                events: clean.clone(),
            };
            if corruption(&mut mutated, &mut rng).is_none() {
                continue;
            }
            let verdict = evaluate(subject, &mutated.events);
            assert!(
                verdict.is_invalid(),
                "{subject:?}, {name}, seed {seed}: {verdict:?}"
            );
            *counts.entry(name).or_default() += 1;
        }
    }
    for (name, _) in mutations(subject) {
        let count = counts.get(name).copied().unwrap_or_default();
        assert!(
            count >= TRIES_MIN,
            "{subject:?}: {name} was possible {count} times"
        );
    }
}

impl Mutated {
    /// Returns the last successful operation that fits.
    fn last(&mut self, fits: impl Fn(&Action) -> bool) -> Option<&mut Action> {
        let mut events = self.events.iter_mut().rev();
        let event = events.find(|event| event.kind == Kind::Ok && fits(&event.action));
        event.map(|event| &mut event.action)
    }

    /// Returns the last list with at least `at_least` elements.
    fn listed(&mut self, at_least: usize) -> Option<&mut Vec<String>> {
        let fits = |action: &Action| {
            let mut action = action.clone();
            list(&mut action).is_some_and(|list| list.len() >= at_least)
        };
        self.last(fits).and_then(list)
    }

    /// Changes the last count, if no operations overlap and every outcome is known.
    fn count(&mut self, by: i64) -> Option<()> {
        let is_unknown = |call: &Call| call.outcome == Outcome::Unknown;
        let overlap = |pair: &[Call]| pair[0].ended.is_none_or(|ended| ended > pair[1].invoked);
        if self.calls.iter().any(is_unknown) || self.calls.windows(2).any(overlap) {
            return None;
        }
        match self
            .last(|action| matches!(action, Action::ReadCount { .. } | Action::ReadDegree { .. }))?
        {
            Action::ReadCount { count, .. } => *count = count.map(|count| count + by),
            Action::ReadDegree { followers, .. } => {
                *followers = followers.map(|followers| followers + by);
            }
            _ => return None,
        }
        Some(())
    }

    fn is_acknowledged(&self, text: &str) -> bool {
        self.calls.iter().any(|call| {
            call.outcome == Outcome::Ok
                && match &call.action {
                    Action::Add { element, .. } => element == text,
                    Action::Append { text: sent, .. }
                    | Action::SessionAppend { text: sent, .. } => sent == text,
                    Action::Upload { name, .. } => name == text,
                    _ => false,
                }
        })
    }

    fn is_removed(&self, text: &str) -> bool {
        self.calls.iter().any(|call| match &call.action {
            Action::Remove { element, .. } => element == text,
            _ => false,
        })
    }
}

/// Returns the list that a read shows, if any. Local reads and friends promise less.
fn list(action: &mut Action) -> Option<&mut Vec<String>> {
    match action {
        Action::ReadSet { elements, .. } => elements.as_mut(),
        Action::ReadLog {
            after: None, texts, ..
        } => texts.as_mut(),
        Action::SessionRead { level, texts, .. } if *level == Level::Fresh => texts.as_mut(),
        Action::ReadGraph { users, view, .. } if *view != checkers::history::View::Friends => {
            users.as_mut()
        }
        Action::ReadPages {
            is_fresh: true,
            is_whole: true,
            pages,
            ..
        } => pages.as_mut()?.last_mut(),
        _ => None,
    }
}

/// Removes an element that was acknowledged and never removed.
fn drop_at_rest(mutated: &mut Mutated, rng: &mut Rng) -> Option<()> {
    let is_graph = matches!(mutated.events.last()?.action, Action::ReadDegree { .. });
    if is_graph {
        // Both ends of each edge are read at the end. Now they contradict each other, unless an
        // unknown write explains it.
        if mutated
            .calls
            .iter()
            .any(|call| call.outcome == Outcome::Unknown)
        {
            return None;
        }
        mutated.listed(1)?.pop();
        return Some(());
    }
    let shown = mutated.listed(1)?.clone();
    let is_sure = |text: &&String| mutated.is_acknowledged(text) && !mutated.is_removed(text);
    let sure: Vec<String> = shown.iter().filter(is_sure).cloned().collect();
    let dropped = rng.choose(&sure)?;
    mutated.listed(1)?.retain(|text| text != dropped);
    Some(())
}

fn double(mutated: &mut Mutated, rng: &mut Rng) -> Option<()> {
    let list = mutated.listed(1)?;
    let doubled = rng.choose(list)?.clone();
    list.insert(rng.index(list.len()), doubled);
    Some(())
}

fn phantom(mutated: &mut Mutated, rng: &mut Rng) -> Option<()> {
    if let Some(Action::Read { value, .. }) =
        mutated.last(|action| matches!(action, Action::Read { .. }))
    {
        *value = Some(-7);
        return Some(());
    }
    let list = mutated.listed(1)?;
    list.insert(rng.index(list.len()), "phantom".into());
    Some(())
}

/// Appends an acknowledged write and a read of the old value.
fn stale(mutated: &mut Mutated, _: &mut Rng) -> Option<()> {
    let (key, old) = match mutated.last(|action| matches!(action, Action::Read { .. }))? {
        Action::Read { key, value } => (key.clone(), (*value)?),
        _ => return None,
    };
    let is_unknown = |call: &Call| call.outcome == Outcome::Unknown;
    if mutated.calls.iter().any(is_unknown) {
        return None;
    }
    let value = Some(old);
    let write = Action::Write {
        key: key.clone(),
        value: 99,
    };
    let read = Action::Read { key, value };
    for action in [write, read] {
        for kind in [Kind::Invoke, Kind::Ok] {
            mutated.events.push(Event {
                index: mutated.events.len(),
                time_ns: 0,
                process: 9_999,
                kind,
                action: action.clone(),
                node: String::new(),
                error: None,
            });
        }
    }
    Some(())
}

/// Swaps two neighbours that were added one after the other.
fn swap(mutated: &mut Mutated, _: &mut Rng) -> Option<()> {
    let times: BTreeMap<String, (usize, usize)> = mutated
        .calls
        .iter()
        .filter(|call| call.outcome == Outcome::Ok)
        .filter_map(|call| match &call.action {
            Action::Add { element: text, .. }
            | Action::Append { text, .. }
            | Action::SessionAppend { text, .. } => {
                Some((text.clone(), (call.invoked, call.ended?)))
            }
            _ => None,
        })
        .collect();
    let list = mutated.listed(2)?;
    for n in 1..list.len() {
        let (Some(one), Some(other)) = (times.get(&list[n - 1]), times.get(&list[n])) else {
            continue;
        };
        if one.1 < other.0 || other.1 < one.0 {
            list.swap(n - 1, n);
            return Some(());
        }
    }
    None
}

/// Shows an element though its addition failed.
fn show_failed(mutated: &mut Mutated, rng: &mut Rng) -> Option<()> {
    let failed = mutated
        .calls
        .iter()
        .filter(|call| call.outcome == Outcome::Fail);
    let failed: Vec<String> = failed
        .filter_map(|call| match &call.action {
            Action::Add { element: text, .. }
            | Action::Append { text, .. }
            | Action::SessionAppend { text, .. }
            | Action::Upload { name: text, .. } => Some(text.clone()),
            _ => None,
        })
        .collect();
    let shown = rng.choose(&failed)?.clone();
    mutated.listed(1)?.push(shown);
    Some(())
}

/// Hides the latest acknowledged text from the last read.
fn lose_end(mutated: &mut Mutated, _: &mut Rng) -> Option<()> {
    let last = mutated.listed(1)?.last()?.clone();
    if !mutated.is_acknowledged(&last) {
        return None;
    }
    mutated.listed(1)?.pop();
    Some(())
}

/// Shows the texts before the latest one, as many as before.
fn show_older(mutated: &mut Mutated, _: &mut Rng) -> Option<()> {
    let shown = mutated.listed(SHOWN_MAX)?.clone();
    if !mutated.is_acknowledged(shown.last()?) {
        return None;
    }
    // Another read shows the text before the first one.
    let before = mutated.calls.iter().find_map(|call| {
        let mut action = call.action.clone();
        let texts = list(&mut action)?;
        let first = texts.iter().position(|text| *text == shown[0])?;
        texts.get(first.checked_sub(1)?).cloned()
    })?;
    let list = mutated.listed(SHOWN_MAX)?;
    list.pop();
    list.insert(0, before);
    Some(())
}

fn two_winners(mutated: &mut Mutated, _: &mut Rng) -> Option<()> {
    let won: Vec<String> = mutated
        .calls
        .iter()
        .filter_map(|call| match &call.action {
            Action::Register {
                name,
                granted: Some(Grant::To(_)),
                ..
            } if call.outcome == Outcome::Ok => Some(name.clone()),
            _ => None,
        })
        .collect();
    let action = mutated.last(|action| match action {
        Action::Register {
            name,
            granted: Some(Grant::Rejected),
            ..
        } => won.contains(name),
        _ => false,
    })?;
    if let Action::Register { granted, .. } = action {
        *granted = Some(Grant::To("another".into()));
    }
    Some(())
}

/// Rejects the last login, though it has the winner's password.
fn locked_out(mutated: &mut Mutated, _: &mut Rng) -> Option<()> {
    let last = mutated.events.last()?.action.clone();
    let Action::Login { name, password, .. } = &last else {
        return None;
    };
    let is_won = mutated.calls.iter().any(|call| match &call.action {
        Action::Register {
            name: claimed,
            password: with,
            granted: Some(Grant::To(_)),
        } => call.outcome == Outcome::Ok && claimed == name && with == password,
        _ => false,
    });
    if !is_won {
        return None;
    }
    if let Some(Action::Login { granted, .. }) =
        mutated.last(|action| matches!(action, Action::Login { .. }))
    {
        *granted = Some(Grant::Rejected);
    }
    Some(())
}

fn other_bytes(mutated: &mut Mutated, _: &mut Rng) -> Option<()> {
    digest(mutated, "altered")
}

fn no_bytes(mutated: &mut Mutated, _: &mut Rng) -> Option<()> {
    digest(mutated, ABSENT)
}

fn digest(mutated: &mut Mutated, altered: &str) -> Option<()> {
    let is_fetch = |action: &Action| matches!(action, Action::Download { .. });
    if let Action::Download { digest, .. } = mutated.last(is_fetch)? {
        *digest = Some(altered.to_owned());
    }
    Some(())
}

/// Inverts a final read of a video that has exactly these restrictions, all acknowledged and never lifted.
fn invert(mutated: &mut Mutated, restrictions: &[Restriction], as_guest: bool) -> Option<()> {
    let calls = mutated.calls.clone();
    let fits = |read: &&Call| {
        let Action::ReadVideo {
            video: read_video,
            is_guest,
            ..
        } = &read.action
        else {
            return false;
        };
        let mut imposed = Vec::new();
        for write in calls.iter().filter(|call| call.outcome != Outcome::Fail) {
            if let Action::Restrict { video, by, is_on } = &write.action
                && video == read_video
            {
                if !is_on || write.ended.is_none_or(|ended| ended > read.invoked) {
                    return false;
                }
                imposed.push(*by);
            }
        }
        imposed.dedup();
        read.outcome == Outcome::Ok && *is_guest == as_guest && imposed == restrictions
    };
    let ended = calls.iter().rev().find(fits)?.ended?;
    if let Action::ReadVideo { is_shown, .. } = &mut mutated.events[ended].action {
        *is_shown = is_shown.map(|is_shown| !is_shown);
    }
    Some(())
}
