//! Records the history of a run for the checkers. Every operation gets its own process number,
//! because no process may continue after an operation with an *unknown* result.
use std::sync::Arc;

use checkers::history::{Action, Event, Kind};
use parking_lot::Mutex;

use super::clock;
use super::invariants::Monitor;
use super::trace::{Trace, note};

/// Clones share it.
#[derive(Clone)]
pub(crate) struct Record {
    trace: Trace,
    watch: Monitor,
    inner: Arc<Mutex<Inner>>,
}

#[derive(Default)]
struct Inner {
    events: Vec<Event>,
    processes: u64,
}

/// An operation in progress.
pub(crate) struct Invocation {
    process: u64,
    action: Action,
    node: u64,
}

impl Record {
    pub(crate) fn new(trace: Trace, watch: Monitor) -> Self {
        Self {
            trace,
            watch,
            inner: Arc::default(),
        }
    }

    fn push(&self, process: u64, kind: Kind, action: Action, node: u64) {
        note!(self.trace, "p{process} {kind:?} {action:?} at n{node}");
        let mut inner = self.inner.lock();
        let index = inner.events.len();
        inner.events.push(Event {
            index,
            time_ns: clock::now_ms() * 1_000_000,
            process,
            kind,
            action,
            node: format!("n{node}"),
            error: None,
        });
    }

    pub(crate) fn begin(&self, node: u64, action: Action) -> Invocation {
        let process = {
            let mut inner = self.inner.lock();
            inner.processes += 1;
            inner.processes
        };
        self.push(process, Kind::Invoke, action.clone(), node);
        Invocation {
            process,
            action,
            node,
        }
    }

    pub(crate) fn ok(&self, begun: Invocation) {
        let action = begun.action.clone();
        self.ok_with(begun, action);
    }

    pub(crate) fn ok_with(&self, begun: Invocation, action: Action) {
        self.watch.count(|it| it.ok_operations += 1);
        self.push(begun.process, Kind::Ok, action, begun.node);
    }

    pub(crate) fn fail(&self, begun: Invocation) {
        self.watch.count(|it| it.failed_operations += 1);
        self.push(begun.process, Kind::Fail, begun.action, begun.node);
    }

    pub(crate) fn unknown(&self, begun: Invocation) {
        self.watch.count(|it| it.unknown_operations += 1);
        self.push(begun.process, Kind::Info, begun.action, begun.node);
    }

    pub(crate) fn events(&self) -> Vec<Event> {
        self.inner.lock().events.clone()
    }
}
