//! Checks that a list is ordered newest first: if `a` was acknowledged before `b` was sent, `b` precedes
//! `a`.
use std::collections::BTreeMap;

use crate::history::{Action, Call, Outcome};
use crate::verdict::Verdict;

/// Evaluates every `ReadSet` as a list. Each element is added once.
pub fn check(calls: &[Call]) -> Verdict {
    let mut adds: BTreeMap<(&str, &str), &Call> = BTreeMap::new();
    for call in calls {
        if let Action::Add { key, element } = &call.action {
            adds.insert((key, element), call);
        }
    }
    for read in calls.iter().filter(|call| call.outcome == Outcome::Ok) {
        let Action::ReadSet {
            key,
            elements: Some(elements),
        } = &read.action
        else {
            continue;
        };
        let listed = elements.iter().rev();
        let listed = listed.filter_map(|element| adds.get(&(key.as_str(), element.as_str())));
        // The element further down that was sent last.
        let mut below: Option<&Call> = None;
        for add in listed {
            if let Some(below) = below
                && add.ended.is_some_and(|ended| ended < below.invoked)
            {
                return Verdict::Invalid {
                    reason: format!("{key} lists an element above one that was sent after it"),
                    operations: vec![add.invoked, below.invoked, read.invoked],
                };
            }
            if below.is_none_or(|below| below.invoked < add.invoked) {
                below = Some(add);
            }
        }
    }
    Verdict::Valid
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

    fn evaluate(history: Builder, listed: &[&str]) -> Verdict {
        let elements = listed.iter().map(|it| (*it).to_owned()).collect();
        let read = Action::ReadSet {
            key: "v".into(),
            elements: Some(elements),
        };
        check(&calls(&history.ok(9, read).build()).unwrap())
    }

    #[test]
    fn an_old_element_above_a_new_one_is_found() {
        let history = || {
            Builder::default()
                .ok(1, add("a"))
                .ok(1, add("b"))
                .ok(1, add("c"))
        };
        assert!(evaluate(history(), &["c", "b", "a"]).is_valid());
        assert!(evaluate(history(), &["c", "a"]).is_valid());
        for wrong in [&["a", "b", "c"][..], &["b", "c", "a"], &["a", "c"]] {
            assert!(evaluate(history(), wrong).is_invalid(), "{wrong:?}");
        }
    }

    #[test]
    fn concurrent_elements_may_have_any_order() {
        let history = || {
            Builder::default()
                .event(1, Kind::Invoke, add("a"))
                .event(2, Kind::Invoke, add("b"))
                .event(1, Kind::Ok, add("a"))
                .event(2, Kind::Ok, add("b"))
        };
        assert!(evaluate(history(), &["a", "b"]).is_valid());
        assert!(evaluate(history(), &["b", "a"]).is_valid());
    }
}
