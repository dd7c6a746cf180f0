//! The measured cases: which operation, on which servers, with how many connections, how fast.
use load::Scenario;

use crate::Run;
use crate::baseline::etcd::RequestKind;
use crate::baseline::stack::client as stack;

/// Number of connections for open loops and for all comparisons that name no other number.
pub(crate) const USUAL: usize = 64;
/// Number of connections for the load beside a measured open loop.
pub(crate) const BESIDE: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Cluster,
    Etcd,
    /// A service on MariaDB and Redis.
    Stack,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    Http(Scenario),
    Etcd(RequestKind),
    Stack(stack::RequestKind),
}

/// How operations are started.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Speed {
    Closed,
    /// An open loop at a part of the rate that the named case reached in the closed loop.
    PartOf(&'static str, f64),
}

/// One line of the results.
#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) target: Target,
    pub(crate) what: Workload,
    pub(crate) connections: usize,
    pub(crate) speed: Speed,
    /// A second load at the same time: an open loop at half of the rate that it reaches alone.
    pub(crate) beside: Option<Scenario>,
}

impl Case {
    /// A closed loop against the cluster with the usual number of connections.
    pub(crate) fn closed(scenario: Scenario) -> Self {
        Self {
            name: scenario.name().to_owned(),
            target: Target::Cluster,
            what: Workload::Http(scenario),
            connections: USUAL,
            speed: Speed::Closed,
            beside: None,
        }
    }
}

struct Open {
    name: &'static str,
    scenario: Scenario,
    /// Part of the rate that the case `base` reached in the closed loop.
    part: f64,
    base: &'static str,
    beside: Option<Scenario>,
}

const fn half(name: &'static str, scenario: Scenario, base: &'static str) -> Open {
    Open {
        name,
        scenario,
        part: 0.5,
        base,
        beside: None,
    }
}

const OPEN: [Open; 5] = [
    half("read-open", Scenario::Read, "read"),
    Open {
        beside: Some(Scenario::Like),
        ..half("read+like", Scenario::Read, "read")
    },
    Open {
        beside: Some(Scenario::Login),
        ..half("read+login", Scenario::Read, "read")
    },
    half("like-open", Scenario::Like, "like"),
    // A low rate, since this case measures the delay of a message and not the capacity.
    Open {
        part: 0.1,
        ..half("chat-wait-open", Scenario::ChatWait, "chat")
    },
];

/// Returns all cases in the order of a round. Closed loops come first, since open loops need their
/// rates.
pub(crate) fn cases(run: &Run, has_etcd: bool, has_stack: bool) -> Vec<Case> {
    let http = Scenario::ALL.map(|it| (Target::Cluster, Workload::Http(it), it.name()));
    let etcd = RequestKind::ALL.map(|kind| (Target::Etcd, Workload::Etcd(kind), kind.name()));
    let stack =
        stack::RequestKind::ALL.map(|kind| (Target::Stack, Workload::Stack(kind), kind.name()));
    let mut cases: Vec<Case> = http
        .into_iter()
        .chain(etcd.into_iter().filter(|_| has_etcd))
        .chain(stack.into_iter().filter(|_| has_stack))
        .filter(|(.., name)| is_wanted(run, name))
        .flat_map(|(target, what, name)| {
            run.connections.iter().map(move |&connections| Case {
                name: name.to_owned(),
                target,
                what,
                connections,
                speed: Speed::Closed,
                beside: None,
            })
        })
        .filter(|case| is_sensible(&case.name, case.connections))
        .collect();
    for open in OPEN {
        let is_there = |name: &str| has_base(&cases, name);
        if is_wanted(run, open.name)
            && is_there(open.base)
            && open.beside.is_none_or(|scenario| is_there(scenario.name()))
        {
            cases.push(Case {
                name: open.name.to_owned(),
                target: Target::Cluster,
                what: Workload::Http(open.scenario),
                connections: USUAL,
                speed: Speed::PartOf(open.base, open.part),
                beside: open.beside,
            });
        }
    }
    cases
}

/// A password hash takes tens of milliseconds of a whole processor, and an upload takes a process.
/// With 256 connections nearly all would be rejected, as they should. With many waiting polls at
/// once, the figure would only show the sender's rate.
fn is_sensible(name: &str, connections: usize) -> bool {
    if name == Scenario::ChatWait.name() {
        return connections == 1;
    }
    connections <= USUAL || !["register", "login", "publish"].contains(&name)
}

fn has_base(cases: &[Case], name: &str) -> bool {
    let mut bases = cases.iter().filter(|case| case.connections == USUAL);
    bases.any(|case| case.name == name)
}

fn is_wanted(run: &Run, name: &str) -> bool {
    run.only.is_empty() || run.only.iter().any(|wanted| wanted == name)
}

pub(crate) fn has_stack(run: &Run) -> bool {
    let mut kinds = stack::RequestKind::ALL.iter();
    kinds.any(|kind| is_wanted(run, kind.name()))
}

/// Returns the names in `only` that name no case.
pub(crate) fn unknown(only: &[String]) -> Vec<&str> {
    let known = |name: &str| {
        Scenario::parse(name).is_some()
            || RequestKind::ALL.iter().any(|kind| kind.name() == name)
            || stack::RequestKind::ALL
                .iter()
                .any(|kind| kind.name() == name)
            || OPEN.iter().any(|open| open.name == name)
            || [LASTING, DEPTH].contains(&name)
    };
    only.iter()
        .map(String::as_str)
        .filter(|name| !known(name))
        .collect()
}

/// These are not cases, but `--only` accepts them.
const DEPTH: &str = "depth";
/// Likes for several minutes, once.
pub(crate) const LASTING: &str = "like-lasting";

pub(crate) fn has_lasting(run: &Run) -> bool {
    is_wanted(run, LASTING)
}

pub(crate) fn has_depth(run: &Run) -> bool {
    is_wanted(run, DEPTH)
}
