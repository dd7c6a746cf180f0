//! An in-memory store with concurrent clients. Each operation takes effect at one instant between its
//! invocation and completion. Some fail and have no effect. Some get no response, whether or not they took
//! effect, and some take effect long after their client timed out.
use checkers::history::{Action, Event, Kind};
use harness::rng::Rng;

use crate::Subject;
use crate::models;

pub(crate) trait Model {
    /// Returns the next request of a client.
    fn propose(&mut self, client: usize, rng: &mut Rng) -> Action;

    /// Applies the action and returns it with the response.
    fn apply(&mut self, action: &Action, rng: &mut Rng) -> Action;

    /// Returns reads of everything.
    fn last(&self) -> Vec<Action>;
}

enum State {
    Idle,
    Begun(Action),
    /// It took effect. This is the response.
    Done(Action),
}

struct Client {
    process: u64,
    state: State,
}

/// How many percent of the operations fail or have an unknown outcome.
#[derive(Clone, Copy)]
pub(crate) struct FailureRates {
    pub(crate) failed: usize,
    pub(crate) unknown: usize,
}

pub(crate) const ROUGH: FailureRates = FailureRates {
    failed: 10,
    unknown: 15,
};

struct Store {
    model: Box<dyn Model>,
    clients: Vec<Client>,
    /// They may still take effect though their clients gave up.
    late: Vec<Action>,
    processes: u64,
    events: Vec<Event>,
    rates: FailureRates,
}

/// Returns a correct history that ends with reads of everything.
pub(crate) fn history(
    subject: Subject,
    steps: usize,
    clients: usize,
    rates: FailureRates,
    rng: &mut Rng,
) -> Vec<Event> {
    let mut store = Store {
        model: models::of(subject),
        clients: Vec::new(),
        late: Vec::new(),
        processes: 0,
        events: Vec::new(),
        rates,
    };
    for _ in 0..clients {
        let process = store.new_process();
        store.clients.push(Client {
            process,
            state: State::Idle,
        });
    }
    for _ in 0..steps {
        store.step(rng, true);
    }
    for _ in 0..clients * 8 {
        store.step(rng, false);
    }
    store.last_reads(rng);
    store.events
}

impl Store {
    fn new_process(&mut self) -> u64 {
        self.processes += 1;
        self.processes
    }

    fn note(&mut self, process: u64, kind: Kind, action: Action) {
        let index = self.events.len();
        self.events.push(Event {
            index,
            time_ns: index as u64,
            process,
            kind,
            action,
            node: String::new(),
            error: None,
        });
    }

    fn step(&mut self, rng: &mut Rng, goes_on: bool) {
        if rng.index(12) == 0 && !self.late.is_empty() {
            let which = rng.index(self.late.len());
            let late = self.late.swap_remove(which);
            self.model.apply(&late, rng);
        }
        let n = rng.index(self.clients.len());
        let process = self.clients[n].process;
        let state = std::mem::replace(&mut self.clients[n].state, State::Idle);
        self.clients[n].state = match state {
            State::Idle if !goes_on => State::Idle,
            State::Idle => {
                let action = self.model.propose(n, rng);
                self.note(process, Kind::Invoke, action.clone());
                State::Begun(action)
            }
            State::Done(reported) => {
                self.note(process, Kind::Ok, reported);
                State::Idle
            }
            State::Begun(action) => self.fate(n, action, rng),
        };
    }

    fn fate(&mut self, n: usize, action: Action, rng: &mut Rng) -> State {
        let process = self.clients[n].process;
        let fate = rng.index(100);
        let FailureRates { failed, unknown } = self.rates;
        if fate < failed || (fate < failed + unknown && action.is_read()) {
            self.note(process, Kind::Fail, action);
            return State::Idle;
        }
        if fate >= failed + unknown {
            return State::Done(self.model.apply(&action, rng));
        }
        match rng.index(3) {
            // The reply is lost.
            0 => drop(self.model.apply(&action, rng)),
            1 => self.late.push(action.clone()),
            // The request is lost.
            _ => {}
        }
        if rng.index(4) > 0 {
            self.note(process, Kind::Info, action);
        }
        self.clients[n].process = self.new_process();
        State::Idle
    }

    fn last_reads(&mut self, rng: &mut Rng) {
        for action in self.model.last() {
            let process = self.new_process();
            self.note(process, Kind::Invoke, action.clone());
            let reported = self.model.apply(&action, rng);
            self.note(process, Kind::Ok, reported);
        }
    }
}
