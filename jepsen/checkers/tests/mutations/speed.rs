//! Long histories, such as those of an hour-long run, must be checked quickly.
use std::time::{Duration, Instant};

use checkers::history::{Action, Event, Kind};
use harness::rng::Rng;
use harness::tier;

use crate::store::{FailureRates, ROUGH, history};
use crate::{SUBJECTS, evaluate};

/// For 100,000 operations. A checker needs far less unless its cost is quadratic.
const TIME_MAX: Duration = Duration::from_secs(10);

#[test]
fn slow_a_hundred_thousand_operations_are_evaluated_in_time() {
    for subject in SUBJECTS {
        let mut events: Vec<Event> = Vec::new();
        let mut part = 0;
        while events.len() < 200_000 {
            let mut rng = Rng::new(part);
            let more = history(subject, 900, 6, ROUGH, &mut rng);
            let first = events.len();
            let processes = part * 1_000_000;
            for mut event in more {
                event.index += first;
                event.process += processes;
                rename(&mut event.action, part);
                events.push(event);
            }
            part += 1;
        }
        let begun = Instant::now();
        let verdict = evaluate(subject, &events);
        let took = begun.elapsed();
        assert!(verdict.is_valid(), "{subject:?}: {verdict:?}");
        if tier::is_long() {
            assert!(took < TIME_MAX, "{subject:?} took {took:?}");
        }
    }
}

/// Gives each part its own keys, as workloads do.
fn rename(action: &mut Action, part: u64) {
    let to = |key: &mut String| *key = format!("{key} of {part}");
    match action {
        Action::Add { key, .. }
        | Action::Remove { key, .. }
        | Action::ReadSet { key, .. }
        | Action::ReadMember { key, .. }
        | Action::ReadCount { key, .. }
        | Action::Write { key, .. }
        | Action::Read { key, .. }
        | Action::Append { key, .. }
        | Action::ReadLog { key, .. }
        | Action::ReadPages { key, .. }
        | Action::Upload { key, .. }
        | Action::Restrict { video: key, .. }
        | Action::ReadVideo { video: key, .. }
        | Action::Download { key, .. } => to(key),
        Action::SessionAppend { key, session, .. } | Action::SessionRead { key, session, .. } => {
            to(key);
            to(session);
        }
        Action::Follow { from, to: other } | Action::Unfollow { from, to: other } => {
            to(from);
            to(other);
        }
        Action::ReadGraph { of, users, .. } => {
            to(of);
            users.iter_mut().flatten().for_each(to);
        }
        Action::ReadDegree { of, .. } => to(of),
        Action::Register { name, .. } | Action::Login { name, .. } => to(name),
    }
}

/// One register with very many writes of unknown outcome.
#[test]
fn a_key_with_many_unknown_writes_is_decided() {
    let storm = FailureRates {
        failed: 5,
        unknown: 40,
    };
    for seed in 0..40 {
        let mut events = history(crate::Subject::Register, 600, 8, storm, &mut Rng::new(seed));
        let unknown = events
            .iter()
            .filter(|event| event.kind == Kind::Info)
            .count();
        assert!(unknown >= 8, "{unknown}");
        let verdict = evaluate(crate::Subject::Register, &events);
        assert!(verdict.is_valid(), "seed {seed}: {verdict:?}");
        let mut ends = events.iter_mut().rev();
        let last = ends.find(|event| event.kind == Kind::Ok && event.action.is_read());
        if let Some(Event {
            action: Action::Read { value, .. },
            ..
        }) = last
        {
            *value = Some(77);
        }
        assert!(evaluate(crate::Subject::Register, &events).is_invalid());
    }
}
