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
use crate::read::session_lease::table::{LeaseTable, ReceivedRequest, Revocations};

const SESSION: SessionKey = SessionKey(1);
const TERM: u64 = 1;
/// How long a node trusts an answer, and how long the leader waits, in steps of time.
const TRUST: u64 = 2;
const WAIT: u64 = 3;
/// Number of steps of time.
const END: u64 = 6;
/// How often a read asks the leader before its client gives up.
const TRIES: u8 = 2;
/// Small stories end earlier, with every order explored.
const STATES_MAX: usize = 20_000;

/// A request of a client, at node 0 or 1.
#[derive(Clone, Copy, Debug, Hash)]
enum Deed {
    Read(usize),
    Write(usize),
}

/// A mistake that the explorer has to notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    /// A write is acknowledged while another node still holds the session.
    NotRevoked,
}

#[derive(Clone, Hash)]
struct Town {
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
    clients: [Visitor; 2],
}

#[derive(Clone, Hash)]
struct Visitor {
    /// The next one is the last.
    deeds: Vec<Deed>,
    step: Step,
}

#[derive(Clone, Hash)]
struct ReadUnderWay {
    node: usize,
    /// What it must show.
    seen: u64,
    index: Option<u64>,
    tries: u8,
}

#[derive(Clone, Hash)]
enum Step {
    Idle,
    Begun(ReadUnderWay),
    Asked(ReadUnderWay, u64),
    Taken {
        read: ReadUnderWay,
        question: u64,
        taken: ReceivedRequest,
        index: u64,
        /// `None`: the revocations are under way. Otherwise whether all were confirmed.
        is_confirmed: Option<bool>,
    },
    Answered(ReadUnderWay, u64, SessionResponse),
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

impl Town {
    /// Node 0 holds the session. Nodes trust an answer for `trust` steps of time.
    fn new(first: &[Deed], second: &[Deed], trust: u64) -> Self {
        let visitor = |deeds: &[Deed]| Visitor {
            deeds: deeds.iter().rev().copied().collect(),
            step: Step::Idle,
        };
        let mut table = LeaseTable::new(ms(WAIT));
        let mut held = [(); 2].map(|()| HeldSessions::new(ms(trust)));
        let question = held[0].ask(vec![SESSION], ms(0));
        let taken = table.ask(id(0), &[SESSION], true, ms(0));
        let answer = answer(&mut table, id(0), &taken, 1, true, ms(0));
        let permission = held[0].answered(question, Some(&answer), ms(0))[0];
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
            clients: [visitor(first), visitor(second)],
        }
    }

    /// Returns everything that can happen next, or `None` if a client was shown too old a state.
    fn next(&self, mistake: Mistake) -> Option<Vec<Self>> {
        let mut next = Vec::new();
        if self.now < END {
            let mut later = self.clone();
            later.now += 1;
            next.push(later);
        }
        if self.others > 0 {
            let mut town = self.clone();
            town.others -= 1;
            town.committed += 1;
            next.push(town);
        }
        for (client, visitor) in self.clients.iter().enumerate() {
            match visitor.step.clone() {
                Step::Idle => self.begin(client, &mut next),
                Step::Begun(read) => self.ask(client, read, &mut next),
                Step::Asked(read, question) => self.take(client, read, question, &mut next),
                step @ Step::Taken { .. } => self.answer(client, step, &mut next),
                Step::Answered(read, question, answer) => {
                    let mut town = self.clone();
                    let now = ms(town.now);
                    let held = &mut town.held[read.node];
                    let permission = held.answered(question, Some(&answer), now)[0];
                    town.clients[client].step = match permission {
                        Some(permission) => Step::Permitted(read, permission),
                        None => again(read),
                    };
                    next.push(town);
                }
                Step::Permitted(read, permission) => self.view(client, read, permission, &mut next),
                Step::Viewed(read, permission, view) => {
                    let held = &self.held[read.node];
                    let is_valid = held.is_valid(SESSION, &permission, ms(self.now));
                    if is_valid && view < read.seen {
                        return None;
                    }
                    let mut town = self.clone();
                    if is_valid {
                        town.end(client, view);
                    } else {
                        town.clients[client].step = again(read);
                    }
                    next.push(town);
                }
                Step::Committed { node, index } => {
                    next.push(self.acknowledge(client, node, index, mistake));
                }
                Step::Revoking {
                    node,
                    index,
                    revocations,
                } => {
                    for (mut town, _, _) in self.revoke(&revocations) {
                        town.clients[client].step = Step::Committed { node, index };
                        next.push(town);
                    }
                }
            }
        }
        Some(next)
    }

    /// Acknowledges a write, unless another node has to give up the session first.
    fn acknowledge(&self, client: usize, node: usize, index: u64, mistake: Mistake) -> Self {
        let mut town = self.clone();
        let revocations = match mistake {
            Mistake::NotRevoked => Revocations::default(),
            Mistake::None => town.table.write(id(node), &[SESSION], ms(town.now)),
        };
        if revocations.is_empty() {
            town.applied[node] = town.applied[node].max(index);
            town.end(client, index);
        } else {
            town.clients[client].step = Step::Revoking {
                node,
                index,
                revocations,
            };
        }
        town
    }

    fn begin(&self, client: usize, next: &mut Vec<Self>) {
        let mut town = self.clone();
        town.clients[client].step = match town.clients[client].deeds.last() {
            None => return,
            Some(Deed::Read(node)) => Step::Begun(ReadUnderWay {
                node: *node,
                seen: town.seen,
                index: None,
                tries: 0,
            }),
            Some(Deed::Write(node)) => {
                town.committed += 1;
                Step::Committed {
                    node: *node,
                    index: town.committed,
                }
            }
        };
        next.push(town);
    }

    fn end(&mut self, client: usize, seen: u64) {
        self.seen = self.seen.max(seen);
        self.clients[client].deeds.pop();
        self.clients[client].step = Step::Idle;
    }

    fn ask(&self, client: usize, read: ReadUnderWay, next: &mut Vec<Self>) {
        let mut town = self.clone();
        let now = ms(town.now);
        let held = &mut town.held[read.node];
        town.clients[client].step = if let Some(permission) = held.permission(SESSION, now) {
            Step::Permitted(read, permission)
        } else if read.tries < TRIES {
            let question = held.ask(vec![SESSION], now);
            Step::Asked(read, question)
        } else {
            town.clients[client].deeds.pop();
            Step::Idle
        };
        next.push(town);
    }

    fn take(&self, client: usize, read: ReadUnderWay, question: u64, next: &mut Vec<Self>) {
        let mut town = self.clone();
        let now = ms(town.now);
        let taken = town.table.ask(id(read.node), &[SESSION], true, now);
        let is_confirmed = taken.revocations.is_empty().then_some(true);
        town.clients[client].step = Step::Taken {
            read: read.clone(),
            question,
            taken,
            // The read index is taken as early as possible.
            index: town.committed,
            is_confirmed,
        };
        next.push(town);
        if self.losses > 0 {
            let mut town = self.clone();
            town.losses -= 1;
            town.held[read.node].answered(question, None, now);
            town.clients[client].step = again(read);
            next.push(town);
        }
    }

    fn answer(&self, client: usize, step: Step, next: &mut Vec<Self>) {
        let Step::Taken {
            read,
            question,
            taken,
            index,
            is_confirmed,
        } = step
        else {
            return;
        };
        let Some(is_confirmed) = is_confirmed else {
            for (mut town, applied, is_confirmed) in self.revoke(&taken.revocations) {
                town.clients[client].step = Step::Taken {
                    read: read.clone(),
                    question,
                    taken: taken.clone(),
                    index: index.max(applied),
                    is_confirmed: Some(is_confirmed),
                };
                next.push(town);
            }
            return;
        };
        let mut town = self.clone();
        let now = ms(town.now);
        let node = id(read.node);
        let answer = answer(&mut town.table, node, &taken, index, is_confirmed, now);
        town.clients[client].step = Step::Answered(read, question, answer);
        next.push(town);
    }

    /// The nodes confirm the revocations, or a message gets lost. Returns each outcome with how much the
    /// nodes have applied, and whether they confirmed.
    fn revoke(&self, revocations: &Revocations) -> Vec<(Self, u64, bool)> {
        let mut town = self.clone();
        let mut applied = 0;
        let revocation = Revocation {
            term: TERM,
            number: revocations.number,
            sessions: vec![SESSION],
        };
        for node in revocations.nodes.keys() {
            let place = usize::from(*node == id(1));
            town.held[place].revoke(&revocation);
            applied = applied.max(town.applied[place]);
            town.table.confirm(*node, revocations);
        }
        let mut outcomes = vec![(town, applied, true)];
        if self.losses > 0 {
            let mut town = self.clone();
            town.losses -= 1;
            for node in revocations.nodes.keys() {
                town.table.end(*node);
            }
            outcomes.push((town, 0, false));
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
            let mut town = self.clone();
            town.applied[read.node] = view;
            town.clients[client].step = Step::Viewed(read.clone(), permission, view);
            next.push(town);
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

fn answer(
    table: &mut LeaseTable,
    node: u64,
    taken: &ReceivedRequest,
    index: u64,
    is_confirmed: bool,
    now: Duration,
) -> SessionResponse {
    let mut sessions = table.answer(node, &[SESSION], taken, now);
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
fn explore(start: Town, mistake: Mistake) -> Option<usize> {
    let mut known = HashSet::new();
    let mut open = vec![start];
    let mut dice = 7_usize;
    while !open.is_empty() && known.len() < STATES_MAX {
        // In any order, so that a search which ends early has been everywhere.
        dice = dice.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        let town = open.swap_remove((dice >> 33) % open.len());
        if known.insert(town.digest()) {
            open.extend(town.next(mistake)?);
        }
    }
    Some(known.len())
}

/// What the two clients do.
const STORIES: [(&[Deed], &[Deed]); 11] = [
    (&[Deed::Read(0)], &[Deed::Read(1), Deed::Read(1)]),
    (&[Deed::Write(1), Deed::Read(0)], &[]),
    (&[Deed::Read(1), Deed::Read(0)], &[Deed::Write(1)]),
    (&[Deed::Read(1), Deed::Read(0)], &[Deed::Write(0)]),
    (&[Deed::Write(1), Deed::Read(0)], &[Deed::Read(0)]),
    (&[Deed::Write(1), Deed::Read(0)], &[Deed::Read(1)]),
    (&[Deed::Write(0), Deed::Read(1)], &[Deed::Read(0)]),
    (&[Deed::Write(0), Deed::Read(1)], &[Deed::Read(1)]),
    (&[Deed::Write(1), Deed::Read(1)], &[Deed::Read(0)]),
    (
        &[Deed::Write(1), Deed::Read(0)],
        &[Deed::Write(0), Deed::Read(1)],
    ),
    (
        &[Deed::Read(1), Deed::Write(0)],
        &[Deed::Read(0), Deed::Read(1)],
    ),
];

#[test]
fn in_no_order_does_a_client_see_less_than_before() {
    for (first, second) in STORIES {
        let seen = explore(Town::new(first, second, TRUST), Mistake::None);
        let seen = seen.unwrap_or_else(|| panic!("{first:?} beside {second:?}"));
        println!("{first:?} beside {second:?}: {seen} states");
        assert!(seen > 100, "{seen} states are no search");
    }
}

#[test]
fn the_explorer_notices_mistakes() {
    let is_noticed = |mistake, trust| {
        let is_broken =
            |(first, second)| explore(Town::new(first, second, trust), mistake).is_none();
        STORIES.into_iter().any(is_broken)
    };
    assert!(is_noticed(Mistake::NotRevoked, TRUST));
    // Nodes trust an answer for longer than the leader waits.
    assert!(is_noticed(Mistake::None, WAIT + 2));
}
