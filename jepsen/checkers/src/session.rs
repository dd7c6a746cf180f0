//! Checks the session guarantees for a client that switches nodes:
//! - read your writes;
//! - monotonic reads: it never reads an older state than before;
//! - monotonic writes and writes follow reads: others see its writes in order, and after what it had read.
//!
//! The guarantees span all logs of a history. The checker relies only on unique texts in append-only logs.
//! It ignores the positions that nodes return, so a wrong position cannot hide a violation. Each log must
//! first have a total order ([`crate::ordered_log`], which also checks fresh reads). A session's knowledge
//! is then one prefix length per log.
use std::collections::{BTreeMap, HashMap};

use crate::history::{Action, Call, Level, Outcome};
use crate::ordered_log::{self, Order, UNLIMITED};
use crate::verdict::Verdict;

/// Evaluates all sessions of a history. A session has one operation in progress at a time.
pub fn check(calls: &[Call]) -> Verdict {
    let orders = ordered_log::check(calls);
    if orders.is_invalid() {
        return orders;
    }
    let logs = ordered_log::logs(calls);
    let mut checker = Checker::default();
    for call in calls {
        let (Action::SessionAppend { key, .. } | Action::SessionRead { key, .. }) = &call.action
        else {
            continue;
        };
        if !checker.numbers.contains_key(key.as_str())
            && let Some(log) = logs.get(key.as_str())
            && let Ok(order) = log.order(UNLIMITED)
        {
            checker.numbers.insert(key, checker.logs.len());
            checker.logs.push(Known::new(order));
        }
    }
    orders.and(checker.run(calls))
}

/// The length that a session must see of one log, with the operations that prove it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Need {
    length: usize,
    because: Vec<usize>,
    /// Learned through another session's write.
    is_indirect: bool,
    is_own_write: bool,
}

/// What must be seen of each log, by its number. Later logs have higher numbers.
type Needs = BTreeMap<usize, Need>;

/// Only the latest logs are remembered, because workloads move on to new ones. With all logs, the
/// cost would grow with the square of the history.
const LOGS_MAX: usize = 12;

fn need_of(needs: &Needs, number: usize) -> Need {
    needs.get(&number).cloned().unwrap_or_default()
}

fn put(needs: &mut Needs, number: usize, need: Need) {
    needs.insert(number, need);
    if needs.len() > LOGS_MAX {
        needs.pop_first();
    }
}

fn merge(needs: &mut Needs, other: &Needs) {
    for (number, other) in other {
        if needs
            .get(number)
            .is_none_or(|need| other.length > need.length)
        {
            put(needs, *number, other.clone());
        }
    }
}

/// A log, with what the writers of its texts knew.
struct Known<'a> {
    order: Order<'a>,
    /// By position: what the writers up to this text knew. Computed only as far as reads need it.
    needs: Vec<Needs>,
}

impl<'a> Known<'a> {
    fn new(order: Order<'a>) -> Self {
        let needs = Vec::new();
        Self { order, needs }
    }
}

#[derive(Default)]
struct Checker<'a> {
    logs: Vec<Known<'a>>,
    numbers: HashMap<&'a str, usize>,
    sessions: HashMap<&'a str, Needs>,
    /// What the writer of a text knew, and the index of its operation.
    sent: HashMap<&'a str, (Needs, usize)>,
}

impl<'a> Checker<'a> {
    fn run(&mut self, calls: &'a [Call]) -> Verdict {
        for (is_end, call) in moments(calls) {
            let verdict = match &call.action {
                Action::SessionAppend { session, key, text } if !is_end => {
                    self.begins(call, session, key, text)
                }
                Action::SessionAppend { session, key, text } => {
                    self.wrote(call, session, key, text);
                    Verdict::Valid
                }
                Action::SessionRead {
                    session,
                    key,
                    level: Level::Session | Level::Fresh,
                    texts: Some(texts),
                } if is_end => self.saw(call, session, key, texts.len()),
                _ => Verdict::Valid,
            };
            if verdict.is_invalid() {
                return verdict;
            }
        }
        Verdict::Valid
    }

    fn needs(&mut self, session: &'a str) -> &mut Needs {
        self.sessions.entry(session).or_default()
    }

    /// A write stands after everything that its session knows.
    fn begins(&mut self, call: &Call, session: &'a str, key: &str, text: &'a str) -> Verdict {
        let needs = self.needs(session).clone();
        let place = self.numbers.get(key).and_then(|number| {
            let position = self.logs[*number].order.position.get(text)?;
            Some((*number, *position))
        });
        if let Some((number, position)) = place
            && position < need_of(&needs, number).length
        {
            let need = need_of(&needs, number);
            let promise = if need.is_own_write {
                "monotonic writes"
            } else {
                "writes follow reads"
            };
            let reason =
                format!("{promise}: {text} precedes a text that its session had already seen");
            return broken(reason, &need, call);
        }
        self.sent.insert(text, (needs, call.invoked));
        Verdict::Valid
    }

    /// Adds an acknowledged write to what its session knows.
    fn wrote(&mut self, call: &Call, session: &'a str, key: &str, text: &str) {
        let Some(number) = self.numbers.get(key).copied() else {
            return;
        };
        // No whole read has this text. `ordered_log` decides whether that is a loss.
        let Some(position) = self.logs[number].order.position.get(text).copied() else {
            return;
        };
        let needs = self.needs(session);
        if need_of(needs, number).length <= position {
            let need = Need {
                length: position + 1,
                because: vec![call.invoked],
                is_indirect: false,
                is_own_write: true,
            };
            put(needs, number, need);
        }
    }

    fn saw(&mut self, call: &Call, session: &'a str, key: &str, length: usize) -> Verdict {
        let Some(number) = self.numbers.get(key).copied() else {
            return Verdict::Valid;
        };
        let need = need_of(self.needs(session), number);
        if length < need.length {
            let promise = match (need.is_own_write, need.is_indirect) {
                (true, _) => "read your writes",
                (false, false) => "monotonic reads",
                (false, true) => "writes follow reads",
            };
            let reason = format!(
                "{promise}: session {session} had seen {} texts in {key} but then read {length}",
                need.length
            );
            return broken(reason, &need, call);
        }
        let carried = self.carried(number, length, call);
        let needs = self.needs(session);
        merge(needs, &carried);
        if need_of(needs, number).length < length {
            let need = Need {
                length,
                because: vec![call.invoked],
                is_indirect: false,
                is_own_write: false,
            };
            put(needs, number, need);
        }
        Verdict::Valid
    }

    /// Returns what the writers of the first `length` texts knew.
    fn carried(&mut self, number: usize, length: usize, read: &Call) -> Needs {
        let log = &mut self.logs[number];
        for position in log.needs.len()..length {
            let mut needs = log.needs.last().cloned().unwrap_or_default();
            let text = log.order.texts[position];
            if let Some((sent, append)) = self.sent.get(text) {
                let mut sent = sent.clone();
                for need in sent.values_mut() {
                    need.is_indirect = true;
                    need.is_own_write = false;
                    need.because.push(*append);
                    need.because.dedup();
                    // The first and the last operations are enough.
                    while need.because.len() > OPERATIONS_MAX - 2 {
                        need.because.remove(1);
                    }
                }
                merge(&mut needs, &sent);
            }
            log.needs.push(needs);
        }
        let Some(last) = length.checked_sub(1) else {
            return Needs::new();
        };
        let mut carried = log.needs[last].clone();
        for need in carried.values_mut() {
            need.because.push(read.invoked);
        }
        carried
    }
}

/// Limit on the operations in one report.
const OPERATIONS_MAX: usize = 6;

fn broken(reason: String, need: &Need, call: &Call) -> Verdict {
    let mut operations = need.because.clone();
    operations.push(call.invoked);
    operations.sort_unstable();
    operations.dedup();
    Verdict::Invalid { reason, operations }
}

/// Returns the invocations and the successful ends in the order of time.
fn moments(calls: &[Call]) -> Vec<(bool, &Call)> {
    let mut moments = Vec::new();
    for call in calls {
        moments.push((call.invoked, false, call));
        if let Some(ended) = call.ended.filter(|_| call.outcome == Outcome::Ok) {
            moments.push((ended, true, call));
        }
    }
    moments.sort_unstable_by_key(|(index, _, _)| *index);
    let moments = moments.into_iter();
    moments.map(|(_, is_end, call)| (is_end, call)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Builder, calls};

    fn append(session: &str, key: &str, text: &str) -> Action {
        Action::SessionAppend {
            session: session.into(),
            key: key.into(),
            text: text.into(),
        }
    }

    fn hear(session: &str, key: &str, texts: &[&str]) -> Action {
        at(Level::Session, session, key, texts)
    }

    fn at(level: Level, session: &str, key: &str, texts: &[&str]) -> Action {
        Action::SessionRead {
            session: session.into(),
            key: key.into(),
            level,
            texts: Some(texts.iter().map(|text| (*text).to_owned()).collect()),
        }
    }

    fn reason(history: Builder) -> String {
        match check(&calls(&history.build()).unwrap()) {
            Verdict::Valid => "valid".into(),
            Verdict::Invalid {
                reason: cause,
                operations,
            } => {
                assert!((2..=6).contains(&operations.len()), "{operations:?}");
                cause
            }
            Verdict::Unknown { reason: cause } => panic!("{cause}"),
        }
    }

    #[test]
    fn others_may_lag_but_not_oneself() {
        let base = || Builder::default().ok(1, append("s", "k", "a"));
        let whole = |history: Builder| history.ok(9, hear("z", "k", &["a"]));
        assert_eq!(reason(whole(base().ok(2, hear("t", "k", &[])))), "valid");
        let own = reason(whole(base().ok(1, hear("s", "k", &[]))));
        assert!(own.starts_with("read your writes"), "{own}");
        let back = base()
            .ok(2, hear("t", "k", &["a"]))
            .ok(2, hear("t", "k", &[]));
        assert!(reason(back).starts_with("monotonic reads"));
    }

    #[test]
    fn levels_are_evaluated_at_what_they_promise() {
        let base = || Builder::default().ok(1, append("s", "k", "a"));
        let whole = |history: Builder| history.ok(9, hear("z", "k", &["a"]));
        let local = whole(base().ok(1, at(Level::Local, "s", "k", &[])));
        assert_eq!(reason(local), "valid");
        let fresh = whole(base().ok(2, at(Level::Fresh, "t", "k", &[])));
        assert!(reason(fresh).contains("acknowledged before this read"));
    }

    #[test]
    fn writes_follow_reads() {
        let base = || {
            Builder::default()
                .ok(1, append("s", "x", "a"))
                .ok(1, append("s", "y", "b"))
                .ok(2, hear("t", "y", &["b"]))
        };
        let shown = base().ok(2, hear("t", "x", &["a"]));
        assert_eq!(reason(shown), "valid");
        let hidden = base()
            .ok(2, hear("t", "x", &[]))
            .ok(9, hear("z", "x", &["a"]));
        assert!(reason(hidden).starts_with("writes follow reads"));
    }

    #[test]
    fn a_write_is_never_before_what_its_session_saw() {
        let overlapping = |order: &[&str]| {
            Builder::default()
                .event(1, crate::history::Kind::Invoke, append("s", "k", "a"))
                .ok(2, hear("t", "k", &order[..1]))
                .ok(2, append("t", "k", "b"))
                .event(1, crate::history::Kind::Ok, append("s", "k", "a"))
                .ok(3, hear("u", "k", order))
        };
        assert_eq!(reason(overlapping(&["a", "b"])), "valid");
    }
}
