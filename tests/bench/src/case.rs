//! The measured cases: which operation, on which servers, with how many connections, how fast.
use std::num::NonZeroU32;

use load::Scenario;

use crate::Run;
use crate::baseline::etcd::RequestKind;
use crate::baseline::stack::client as stack;
use crate::binary::label;

/// Number of connections for open loops and for all comparisons that name no other number.
pub(crate) const USUAL: usize = 64;
/// The default of `--connections`.
pub(crate) const CONNECTIONS: [usize; 3] = [1, USUAL, 256];
/// Replaces that default for `like`. A few writers lose the most if group commit waits in vain.
const LIKE_CONNECTIONS: [usize; 5] = [1, 2, 4, USUAL, 256];
/// Number of connections for the load beside a measured open loop.
pub(crate) const BESIDE: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Cluster,
    /// The cluster of `--before`.
    Before,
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
    /// An open loop with this many operations per second.
    Steady(NonZeroU32),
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

    /// Returns the name in the results. With the number of connections, it identifies the case.
    pub(crate) fn label(&self) -> String {
        let name = match self.speed {
            Speed::Steady(rate) => format!("{} {rate}/s", self.name),
            Speed::Closed | Speed::PartOf(..) => self.name.clone(),
        };
        label(&name, self.target == Target::Before)
    }

    /// Returns whether the results show this case as a ratio to `other`.
    pub(crate) fn is_compared_with(&self, other: &Self) -> bool {
        let is_same_load = self.connections == other.connections && self.speed == other.speed;
        let is_counterpart = match other.target {
            Target::Before => self.name == other.name,
            Target::Etcd => {
                self.what == Workload::Http(Scenario::LikeV1)
                    && other.what == Workload::Etcd(RequestKind::Put)
                    && self.name != FOLLOWER
            }
            Target::Cluster | Target::Stack => false,
        };
        self.target == Target::Cluster && is_same_load && is_counterpart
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
            let counts = connection_counts(run, what);
            counts.iter().map(move |&connections| Case {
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
    cases.extend(unsaturated(run, has_etcd));
    let with_before = |case: Case| {
        let is_repeated = run.before.is_some() && case.target == Target::Cluster;
        let before = is_repeated.then(|| Case {
            target: Target::Before,
            ..case.clone()
        });
        std::iter::once(case).chain(before)
    };
    cases.into_iter().flat_map(with_before).collect()
}

fn connection_counts(run: &Run, what: Workload) -> &[usize] {
    if what == Workload::Http(Scenario::Like) && run.connections == CONNECTIONS {
        &LIKE_CONNECTIONS
    } else {
        &run.connections
    }
}

/// Returns the wanted cases that write far below saturation, as real sites do.
fn unsaturated(run: &Run, has_etcd: bool) -> Vec<Case> {
    let mut cases = Vec::new();
    for &rate in &run.rates {
        let like = Case {
            name: STEADY.to_owned(),
            speed: Speed::Steady(rate),
            ..Case::closed(Scenario::LikeV1)
        };
        cases.push(like.clone());
        if has_etcd {
            cases.push(Case {
                name: ETCD_STEADY.to_owned(),
                target: Target::Etcd,
                what: Workload::Etcd(RequestKind::Put),
                ..like
            });
        }
    }
    if run.nodes > 1 {
        cases.push(Case {
            name: FOLLOWER.to_owned(),
            connections: 1,
            ..Case::closed(Scenario::LikeV1)
        });
    }
    cases.retain(|case| is_wanted(run, &case.name));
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

pub(crate) fn has_etcd(run: &Run) -> bool {
    let mut kinds = RequestKind::ALL.iter();
    kinds.any(|kind| is_wanted(run, kind.name())) || is_wanted(run, ETCD_STEADY)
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
            || [STEADY, ETCD_STEADY, FOLLOWER, LASTING, DEPTH, MIXED].contains(&name)
    };
    only.iter()
        .map(String::as_str)
        .filter(|name| !known(name))
        .collect()
}

const STEADY: &str = "like-steady";
const ETCD_STEADY: &str = "etcd-put-steady";
/// Likes on one connection to a node that is not the leader.
pub(crate) const FOLLOWER: &str = "like-follower";

/// These are not cases, but `--only` accepts them.
const DEPTH: &str = "depth";
/// Likes for several minutes, once.
pub(crate) const LASTING: &str = "like-lasting";
/// A mix of requests for several minutes, on a large site.
pub(crate) const MIXED: &str = "mixed";

pub(crate) fn has_mixed(run: &Run) -> bool {
    run.only.iter().any(|name| name == MIXED)
}

pub(crate) fn has_lasting(run: &Run) -> bool {
    is_wanted(run, LASTING)
}

pub(crate) fn has_depth(run: &Run) -> bool {
    is_wanted(run, DEPTH)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::{Cli, Command};

    #[test]
    fn cases_are_compared_at_the_same_rate() {
        let line = "bench run --yin a --before b --only like-steady,etcd-put-steady,etcd-put,like-follower";
        let Command::Run(run) = Cli::parse_from(line.split(' ')).command else {
            panic!("another command");
        };
        let cases = cases(&run, true, false);
        let mut pairs = Vec::new();
        for case in &cases {
            let others = cases.iter().filter(|other| case.is_compared_with(other));
            pairs.extend(others.map(|other| format!("{}: {}", case.label(), other.label())));
        }
        let expected = [
            "like-steady 50/s: like-steady 50/s (before)",
            "like-steady 50/s: etcd-put-steady 50/s",
            "like-steady 500/s: like-steady 500/s (before)",
            "like-steady 500/s: etcd-put-steady 500/s",
            "like-follower: like-follower (before)",
        ];
        assert_eq!(pairs, expected);
    }
}
