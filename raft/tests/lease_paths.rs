//! Model-checks the pure parts of session leases. Two clients share a token and use two nodes,
//! steps happen in every order, messages get lost, and time passes at any point.
//!
//! A read must include everything that earlier, completed requests with the same token wrote or
//! read.
use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use crate::message::{Revocation, SessionGrant, SessionResponse};
use crate::read::session_lease::SessionKey;
use crate::read::session_lease::holder::{HeldSessions, ReadPermission};
use crate::read::session_lease::table::{Candidate, LeaseTable, ReceivedRequest, Revocations};

const SESSION: SessionKey = SessionKey(1);
const TERM: u64 = 1;
/// How long a node trusts a response, and how long the leader waits, in steps of time.
const TRUST: u64 = 2;
const WAIT: u64 = 3;
/// Number of steps of time.
const END: u64 = 6;
/// How often a read queries the leader before its client gives up.
const TRIES: u8 = 2;
/// Small stories end earlier, with every order explored.
const STATES_MAX: usize = 20_000;

/// A request of a client, at node 0 or 1.
#[derive(Clone, Copy, Debug, Hash)]
enum Action {
    Read(usize),
    Write(usize),
}

/// A mistake that the explorer has to notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InjectedBug {
    None,
    /// A write is acknowledged while another node still holds the session.
    NotRevoked,
    /// The leader takes an eviction for confirmed, but the holder has not heard of it.
    EvictedSilently,
}

/// How the leader's eviction of the session proceeds.
#[derive(Clone, Hash)]
enum Eviction {
    None,
    Due,
    Revoking(Revocations),
}

#[derive(Clone, Hash)]
struct ModelState {
    now: u64,
    committed: u64,
    /// What each node has applied at least.
    applied: [u64; 2],
    table: LeaseTable,
    held: [HeldSessions; 2],
    /// The newest entry that the token wrote or saw in a request that has ended.
    seen: u64,
    /// How many more messages get lost.
    losses: u8,
    /// How many more entries other users write.
    others: u8,
    eviction: Eviction,
    clients: [Client; 2],
}

#[derive(Clone, Hash)]
struct Client {
    /// The next one is the last.
    actions: Vec<Action>,
    step: Step,
}

#[derive(Clone, Default, Hash)]
struct ReadUnderWay {
    node: usize,
    /// What it must show.
    seen: u64,
    index: Option<u64>,
    tries: u8,
    /// A view whose permission had expired. Any later grant confirms it.
    unconfirmed: Option<u64>,
    /// A view under an expired lease, and its time. A renewal may confirm it.
    speculative: Option<(ReadPermission, u64, u64)>,
}

#[derive(Clone, Hash)]
enum Step {
    Idle,
    Begun(ReadUnderWay),
    Requested(ReadUnderWay, u64),
    Taken {
        read: ReadUnderWay,
        request: u64,
        taken: ReceivedRequest,
        index: u64,
        /// `None`: the revocations are in progress. Otherwise whether all were confirmed.
        is_confirmed: Option<bool>,
    },
    Responded(ReadUnderWay, u64, SessionResponse),
    Permitted(ReadUnderWay, ReadPermission),
    Viewed(ReadUnderWay, ReadPermission, u64),
    Committed {
        node: usize,
        index: u64,
    },
    Revoking {
        node: usize,
        index: u64,
        revocations: Revocations,
    },
}

fn ms(steps: u64) -> Duration {
    Duration::from_millis(steps)
}

/// Nodes of the protocol are numbered from 1.
fn id(node: usize) -> u64 {
    node as u64 + 1
}

impl ModelState {
    /// Node 0 holds the session. Nodes trust a response for `trust` steps of time.
    fn new(first: &[Action], second: &[Action], trust: u64) -> Self {
        let reader = |actions: &[Action]| Client {
            actions: actions.iter().rev().copied().collect(),
            step: Step::Idle,
        };
        let mut table = LeaseTable::new(ms(WAIT), 1);
        let mut held = [(); 2].map(|()| HeldSessions::new(ms(trust), 1, Duration::from_secs(10)));
        let request = held[0].request(vec![SESSION], ms(0));
        let taken = table.request(id(0), &[SESSION], true, ms(0));
        let response = respond(&mut table, id(0), &taken, 1, true, ms(0));
        let permission = held[0].on_response(request, Some(&response), ms(0))[0];
        assert!(permission.is_some());
        Self {
            now: 0,
            committed: 1,
            applied: [1; 2],
            table,
            held,
            seen: 1,
            losses: 1,
            others: 1,
            eviction: Eviction::None,
            clients: [reader(first), reader(second)],
        }
    }

    /// The leader will evict the session, and node 1 has no room for it.
    fn with_full_tables(mut self) -> Self {
        self.eviction = Eviction::Due;
        self.held[1] = HeldSessions::new(ms(TRUST), 0, Duration::from_secs(10));
        self
    }

    fn evict(&self, bug: InjectedBug, next: &mut Vec<Self>) {
        let mut model = self.clone();
        match &self.eviction {
            Eviction::None => {}
            Eviction::Due => {
                let victim = Candidate {
                    session: SESSION,
                    idle: Duration::MAX,
                };
                model.eviction = Eviction::Revoking(model.table.evict(&[victim], ms(self.now)));
                next.push(model);
            }
            Eviction::Revoking(revocations) => {
                model.eviction = Eviction::None;
                if bug == InjectedBug::EvictedSilently {
                    model.table.confirm(id(0), revocations);
                } else {
                    // A lost revocation changes nothing, like one that is still under way.
                    model = model.revoke(revocations).swap_remove(0).0;
                }
                model.table.forget([SESSION], ms(self.now));
                next.push(model);
            }
        }
    }

    /// Returns everything that can happen next, or `None` if a client was shown too old a state.
    fn next(&self, bug: InjectedBug) -> Option<Vec<Self>> {
        let mut next = Vec::new();
        if self.now < END {
            let mut later = self.clone();
            later.now += 1;
            next.push(later);
        }
        if self.others > 0 {
            let mut model = self.clone();
            model.others -= 1;
            model.committed += 1;
            next.push(model);
        }
        self.evict(bug, &mut next);
        for (client, reader) in self.clients.iter().enumerate() {
            match reader.step.clone() {
                Step::Idle => self.begin(client, &mut next),
                Step::Begun(read) => self.request(client, read, &mut next),
                Step::Requested(read, request) => self.take(client, read, request, &mut next),
                step @ Step::Taken { .. } => self.respond(client, step, &mut next),
                Step::Responded(read, request, response) => {
                    next.push(self.receive(client, read, request, &response)?);
                }
                Step::Permitted(read, permission) => self.view(client, read, permission, &mut next),
                Step::Viewed(mut read, permission, view) => {
                    let held = &self.held[read.node];
                    let is_valid = held.is_valid(SESSION, &permission, ms(self.now));
                    if is_valid && view < read.seen {
                        return None;
                    }
                    let mut model = self.clone();
                    if is_valid {
                        model.end(client, view);
                    } else {
                        read.unconfirmed = Some(view);
                        model.clients[client].step = again(read);
                    }
                    next.push(model);
                }
                Step::Committed { node, index } => {
                    next.push(self.acknowledge(client, node, index, bug));
                }
                Step::Revoking {
                    node,
                    index,
                    revocations,
                } => {
                    for (mut model, _, _) in self.revoke(&revocations) {
                        model.clients[client].step = Step::Committed { node, index };
                        next.push(model);
                    }
                }
            }
        }
        Some(next)
    }

    /// Passes the leader's response to a read. Returns `None` if that confirms too old a view.
    fn receive(
        &self,
        client: usize,
        read: ReadUnderWay,
        request: u64,
        response: &SessionResponse,
    ) -> Option<Self> {
        let mut model = self.clone();
        let held = &mut model.held[read.node];
        let permission = held.on_response(request, Some(response), ms(self.now))[0];
        let renewed = read.speculative.and_then(|(permission, view, viewed)| {
            let is_valid = held.is_valid(SESSION, &permission, ms(viewed));
            is_valid.then_some(view)
        });
        match (renewed.or(permission.and(read.unconfirmed)), permission) {
            (Some(view), _) if view < read.seen => return None,
            (Some(view), _) => model.end(client, view),
            (None, Some(it)) => model.clients[client].step = Step::Permitted(read, it),
            (None, None) => model.clients[client].step = again(read),
        }
        Some(model)
    }

    /// Acknowledges a write, unless another node has to give up the session first.
    fn acknowledge(&self, client: usize, node: usize, index: u64, bug: InjectedBug) -> Self {
        let mut model = self.clone();
        let revocations = match bug {
            InjectedBug::NotRevoked => Revocations::default(),
            InjectedBug::None | InjectedBug::EvictedSilently => {
                model.table.write(id(node), &[SESSION], ms(model.now))
            }
        };
        if revocations.is_empty() {
            model.applied[node] = model.applied[node].max(index);
            model.end(client, index);
        } else {
            model.clients[client].step = Step::Revoking {
                node,
                index,
                revocations,
            };
        }
        model
    }

    fn begin(&self, client: usize, next: &mut Vec<Self>) {
        let mut model = self.clone();
        model.clients[client].step = match model.clients[client].actions.last() {
            None => return,
            Some(Action::Read(node)) => Step::Begun(ReadUnderWay {
                node: *node,
                seen: model.seen,
                ..ReadUnderWay::default()
            }),
            Some(Action::Write(node)) => {
                model.committed += 1;
                Step::Committed {
                    node: *node,
                    index: model.committed,
                }
            }
        };
        next.push(model);
    }

    fn end(&mut self, client: usize, seen: u64) {
        self.seen = self.seen.max(seen);
        self.clients[client].actions.pop();
        self.clients[client].step = Step::Idle;
    }

    fn request(&self, client: usize, mut read: ReadUnderWay, next: &mut Vec<Self>) {
        let mut model = self.clone();
        let now = ms(model.now);
        let held = &mut model.held[read.node];
        model.clients[client].step = if let Some(permission) = held.permission(SESSION, now) {
            Step::Permitted(read, permission)
        } else if read.tries < TRIES {
            let view = self.applied[read.node];
            let expired = held.last_permission(SESSION).filter(|it| it.index <= view);
            read.speculative = expired.map(|it| (it, view, self.now));
            let request = held.request(vec![SESSION], now);
            Step::Requested(read, request)
        } else {
            model.clients[client].actions.pop();
            Step::Idle
        };
        next.push(model);
    }

    fn take(&self, client: usize, read: ReadUnderWay, request: u64, next: &mut Vec<Self>) {
        let mut model = self.clone();
        let now = ms(model.now);
        let taken = model.table.request(id(read.node), &[SESSION], true, now);
        let is_confirmed = taken.revocations.is_empty().then_some(true);
        model.clients[client].step = Step::Taken {
            read: read.clone(),
            request,
            taken,
            // The read index is taken as early as possible.
            index: model.committed,
            is_confirmed,
        };
        next.push(model);
        if self.losses > 0 {
            let mut model = self.clone();
            model.losses -= 1;
            model.held[read.node].on_response(request, None, now);
            model.clients[client].step = again(read);
            next.push(model);
        }
    }

    fn respond(&self, client: usize, step: Step, next: &mut Vec<Self>) {
        let Step::Taken {
            read,
            request,
            taken,
            index,
            is_confirmed,
        } = step
        else {
            return;
        };
        let Some(is_confirmed) = is_confirmed else {
            for (mut model, applied, is_confirmed) in self.revoke(&taken.revocations) {
                model.clients[client].step = Step::Taken {
                    read: read.clone(),
                    request,
                    taken: taken.clone(),
                    index: index.max(applied),
                    is_confirmed: Some(is_confirmed),
                };
                next.push(model);
            }
            return;
        };
        let mut model = self.clone();
        let now = ms(model.now);
        let node = id(read.node);
        let response = respond(&mut model.table, node, &taken, index, is_confirmed, now);
        model.clients[client].step = Step::Responded(read, request, response);
        next.push(model);
    }

    /// The nodes confirm the revocations, or a message gets lost. Returns each outcome with how much the
    /// nodes have applied, and whether they confirmed.
    fn revoke(&self, revocations: &Revocations) -> Vec<(Self, u64, bool)> {
        let mut model = self.clone();
        let mut applied = 0;
        let revocation = Revocation {
            term: TERM,
            number: revocations.number,
            sessions: vec![SESSION],
        };
        for node in revocations.nodes.keys() {
            let place = usize::from(*node == id(1));
            model.held[place].revoke(&revocation);
            applied = applied.max(model.applied[place]);
            model.table.confirm(*node, revocations);
        }
        let mut outcomes = vec![(model, applied, true)];
        if self.losses > 0 {
            let mut model = self.clone();
            model.losses -= 1;
            for node in revocations.nodes.keys() {
                model.table.end(*node);
            }
            outcomes.push((model, 0, false));
        }
        outcomes
    }

    /// The node has applied the log up to any entry from the one that it needs.
    fn view(
        &self,
        client: usize,
        mut read: ReadUnderWay,
        permission: ReadPermission,
        next: &mut Vec<Self>,
    ) {
        let index = *read.index.get_or_insert(permission.index);
        for view in self.applied[read.node].max(index)..=self.committed {
            let mut model = self.clone();
            model.applied[read.node] = view;
            model.clients[client].step = Step::Viewed(read.clone(), permission, view);
            next.push(model);
        }
    }

    fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }
}

fn again(read: ReadUnderWay) -> Step {
    let tries = read.tries + 1;
    Step::Begun(ReadUnderWay { tries, ..read })
}

fn respond(
    table: &mut LeaseTable,
    node: u64,
    taken: &ReceivedRequest,
    index: u64,
    is_confirmed: bool,
    now: Duration,
) -> SessionResponse {
    let mut sessions = table.respond(node, &[SESSION], taken, now);
    if !is_confirmed {
        sessions = vec![SessionGrant::Later];
    }
    SessionResponse::Given {
        term: TERM,
        index,
        lease: taken.lease,
        sessions,
    }
}

/// Returns how many states were seen, or `None` if a client was shown too old a state.
fn explore(start: ModelState, bug: InjectedBug) -> Option<usize> {
    let mut known = HashSet::new();
    let mut open = vec![start];
    let mut dice = 7_usize;
    while !open.is_empty() && known.len() < STATES_MAX {
        // In any order, so that a search which ends early has been everywhere.
        dice = dice.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        let model = open.swap_remove((dice >> 33) % open.len());
        if known.insert(model.digest()) {
            open.extend(model.next(bug)?);
        }
    }
    Some(known.len())
}

/// What the two clients do.
const STORIES: [(&[Action], &[Action]); 11] = [
    (&[Action::Read(0)], &[Action::Read(1), Action::Read(1)]),
    (&[Action::Write(1), Action::Read(0)], &[]),
    (&[Action::Read(1), Action::Read(0)], &[Action::Write(1)]),
    (&[Action::Read(1), Action::Read(0)], &[Action::Write(0)]),
    (&[Action::Write(1), Action::Read(0)], &[Action::Read(0)]),
    (&[Action::Write(1), Action::Read(0)], &[Action::Read(1)]),
    (&[Action::Write(0), Action::Read(1)], &[Action::Read(0)]),
    (&[Action::Write(0), Action::Read(1)], &[Action::Read(1)]),
    (&[Action::Write(1), Action::Read(1)], &[Action::Read(0)]),
    (
        &[Action::Write(1), Action::Read(0)],
        &[Action::Write(0), Action::Read(1)],
    ),
    (
        &[Action::Read(1), Action::Write(0)],
        &[Action::Read(0), Action::Read(1)],
    ),
];

#[test]
fn slow_in_no_order_does_a_client_see_less_than_before() {
    for (first, second) in STORIES {
        let seen = explore(ModelState::new(first, second, TRUST), InjectedBug::None);
        let seen = seen.unwrap_or_else(|| panic!("{first:?} beside {second:?}"));
        println!("{first:?} beside {second:?}: {seen} states");
        assert!(seen > 100, "{seen} states are no search");
    }
}

#[test]
fn slow_the_explorer_notices_mistakes() {
    let is_noticed = |bug, trust| {
        let is_broken =
            |(first, second)| explore(ModelState::new(first, second, trust), bug).is_none();
        STORIES.into_iter().any(is_broken)
    };
    assert!(is_noticed(InjectedBug::NotRevoked, TRUST));
    // Nodes trust a response for longer than the leader waits.
    assert!(is_noticed(InjectedBug::None, WAIT + 2));
}

#[test]
fn slow_full_tables_show_no_client_less_than_before() {
    let explore = |(first, second), bug| {
        explore(
            ModelState::new(first, second, TRUST).with_full_tables(),
            bug,
        )
    };
    for story in [STORIES[1], STORIES[2], STORIES[10]] {
        assert!(explore(story, InjectedBug::None).is_some(), "{story:?}");
    }
    assert!(explore(STORIES[1], InjectedBug::EvictedSilently).is_none());
}
