//! Finds valid requests that a node rejected, for example because it did not know a token. Workloads send
//! only valid requests, so every rejection is a violation. The other checkers treat a rejection as an
//! ordinary failure.
use crate::history::{Action, Event, Kind, Level};
use crate::verdict::Verdict;

/// Prefix of the error when a node rejected a request.
pub const REJECTED: &str = "refused: ";

/// Evaluates a whole history.
pub fn check(history: &[Event]) -> Verdict {
    let is_rejection = |event: &&Event| {
        let error = event.error.as_ref();
        let is_rejected = error.is_some_and(|error| error.starts_with(REJECTED));
        event.kind == Kind::Fail && is_rejected && !may_be_older(&event.action)
    };
    let Some(rejection) = history.iter().find(is_rejection) else {
        return Verdict::Valid;
    };
    let before = history[..rejection.index].iter().rev();
    let mut before = before.filter(|event| event.process == rejection.process);
    let invoked = before.next().map_or(rejection.index, |event| event.index);
    Verdict::Invalid {
        reason: format!(
            "{} rejected a valid request: {}",
            rejection.node,
            rejection.error.as_deref().unwrap_or_default()
        ),
        operations: vec![invoked],
    }
}

/// A read that need not be fresh may see a state from before its object existed.
fn may_be_older(action: &Action) -> bool {
    matches!(action, Action::SessionRead { level, .. } if *level != Level::Fresh)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Action, Builder};

    #[test]
    fn a_rejected_request_is_found_and_one_that_failed_is_not() {
        let read = || Action::ReadCount {
            key: "v".into(),
            count: None,
        };
        let history = Builder::default()
            .ok(1, read())
            .event(2, Kind::Invoke, read())
            .event(2, Kind::Fail, read());
        let mut events = history.build();
        events[3].error = Some("503 Service Unavailable".into());
        assert!(check(&events).is_valid());
        events[3].error = Some(format!("{REJECTED}4001 token not valid"));
        let Verdict::Invalid { reason, operations } = check(&events) else {
            panic!("it was not found");
        };
        assert!(reason.contains("token not valid"), "{reason}");
        assert_eq!(operations, [2]);
        let older = |level| Action::SessionRead {
            session: "s".into(),
            key: "v".into(),
            level,
            texts: None,
        };
        events[3].error = Some(format!("{REJECTED}3002 no such video"));
        events[3].action = older(Level::Session);
        assert!(
            check(&events).is_valid(),
            "the video is newer than the session"
        );
        events[3].action = older(Level::Fresh);
        assert!(!check(&events).is_valid());
    }
}
