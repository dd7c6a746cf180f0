//! Generates realistic synthetic evidence for the report's tests.
use std::collections::BTreeMap;

use checkers::history::{Action, Event, Kind};
use checkers::verdict::Verdict;
use harness::rng::Rng;

use crate::evidence::{
    CheckResult, Evaluation, Evidence, FaultEvent, FaultStep, Gate, LinkCount, NodeStatus, Phase,
    Run, Sample, WorkloadResult,
};

pub(super) const SECOND: u64 = 1_000_000_000;
const MS: u64 = 1_000_000;

/// Name, whether writes stop for a while, and the seen effect (empty: none).
const FAULTS: [(&str, bool, &str); 10] = [
    (
        "kill-leader",
        true,
        "process 4711 is gone, its port refuses",
    ),
    ("pause", true, "state T for 3.1 s"),
    ("partition-halves", true, "1,204 packets cut"),
    ("one-way", false, "311 packets cut from the leader only"),
    ("slow-links", false, "8,112 packets delayed by 80 ms"),
    ("power-cut", true, "canary lost 4,096 unsynced bytes"),
    ("clock-bump", false, "Date header is off by 30 s"),
    ("s3-down", false, "14 connections refused"),
    ("full-disk", false, ""),
    ("overload", false, "2,931 operations in 4 s"),
];

pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) nodes: usize,
    pub(super) seconds: u64,
    pub(super) clients: u64,
    /// Mean pause of a client between two operations.
    pub(super) pause_ms: u64,
}

impl Default for Plan {
    fn default() -> Self {
        Self {
            seed: 17,
            nodes: 3,
            seconds: 120,
            clients: 6,
            pause_ms: 60,
        }
    }
}

impl Plan {
    /// A run without any violation.
    pub(super) fn clean(&self) -> Evidence {
        let mut rng = Rng::new(self.seed);
        let nodes: Vec<String> = (1..=self.nodes).map(|n| format!("n{n}")).collect();
        let faults = self.faults(&mut rng, &nodes);
        let outages = outages(&faults);
        let workloads = ["chat", "comments", "favorite", "followers"];
        let histories: BTreeMap<String, Vec<Event>> = workloads
            .into_iter()
            .map(|name| {
                (
                    name.to_owned(),
                    self.history(name, &mut rng, &nodes, &outages),
                )
            })
            .collect();
        let evaluation = evaluation(&histories);
        Evidence {
            run: self.run(&nodes),
            phases: self.phases(),
            samples: self.samples(&nodes, &outages),
            links: links(&mut rng, &nodes),
            logs: logs(&nodes),
            timeline: Default::default(),
            faults,
            histories,
            evaluation,
        }
    }

    fn run(&self, nodes: &[String]) -> Run {
        Run {
            seed: self.seed,
            profile: "all".into(),
            command: format!(
                "jepsen chaos --seed {} --seconds {} --profile all",
                self.seed, self.seconds
            ),
            version: "yin 0.1.0 (1ca5f66)".into(),
            mutant: None,
            nodes: nodes.to_vec(),
            off: BTreeMap::from([("slow-disk".into(), "blkio cgroup is not writable".into())]),
            seconds: self.seconds,
        }
    }

    fn phases(&self) -> Vec<Phase> {
        let end = self.seconds;
        let bounds = [
            ("setup", 0, 3),
            ("quiet", 3, 8),
            ("main", 8, end - 12),
            ("heal", end - 12, end - 9),
            ("converge", end - 9, end - 4),
            ("final", end - 4, end),
        ];
        let phase = |(name, from, until): (&str, u64, u64)| Phase {
            name: name.into(),
            from_ns: from * SECOND,
            until_ns: until * SECOND,
        };
        bounds.map(phase).to_vec()
    }

    fn faults(&self, rng: &mut Rng, nodes: &[String]) -> Vec<FaultEvent> {
        let mut events = Vec::new();
        let mut at = 10 * SECOND;
        let mut id = 0;
        while at + 10 * SECOND < (self.seconds - 12) * SECOND {
            let (fault, _, effect) = FAULTS[usize::try_from(rng.below(10)).unwrap()];
            let node = nodes[usize::try_from(rng.below(nodes.len() as u64)).unwrap()].clone();
            let until = at + (2_000 + rng.below(6_000)) * MS;
            let mut note = |time_ns, step, detail: &str| {
                events.push(FaultEvent {
                    time_ns,
                    id,
                    fault: fault.into(),
                    step,
                    targets: vec![node.clone()],
                    detail: detail.into(),
                });
            };
            if rng.below(12) == 0 {
                note(at, FaultStep::Skipped, "another node is down already");
            } else {
                note(
                    at,
                    FaultStep::Installed,
                    &format!("{fault} aimed at {node}"),
                );
                if !effect.is_empty() {
                    note(at + 300 * MS, FaultStep::Bit, effect);
                }
                note(until, FaultStep::Healed, "");
            }
            id += 1;
            at += (4_000 + rng.below(6_000)) * MS;
        }
        events.sort_by_key(|event| event.time_ns);
        events
    }

    fn samples(&self, nodes: &[String], outages: &[(u64, u64, String)]) -> Vec<Sample> {
        let mut samples = Vec::new();
        let mut leader = 0;
        let mut term = 1;
        for tick in 0..self.seconds * 4 {
            let time_ns = tick * SECOND / 4;
            let during = outages
                .iter()
                .find(|(from, until, _)| (*from..*until).contains(&time_ns));
            if during.is_some_and(|(_, _, node)| *node == nodes[leader]) && nodes.len() > 1 {
                leader = (leader + 1) % nodes.len();
                term += 1;
            }
            for (number, node) in nodes.iter().enumerate() {
                let is_silent = during.is_some_and(|(_, _, hit)| hit == node);
                let role = if number == leader {
                    "leader"
                } else {
                    "follower"
                };
                samples.push(Sample {
                    time_ns,
                    node: node.clone(),
                    status: (!is_silent).then(|| NodeStatus {
                        role: role.into(),
                        term,
                        applied_index: tick * 22 + number as u64,
                        snapshot_index: tick / 40 * 880,
                    }),
                });
            }
        }
        samples
    }

    fn history(
        &self,
        workload: &str,
        rng: &mut Rng,
        nodes: &[String],
        outages: &[(u64, u64, String)],
    ) -> Vec<Event> {
        let mut events: Vec<(u64, u64, Kind, Action, String)> = Vec::new();
        for client in 0..self.clients {
            let mut process = client;
            let mut now = 3 * SECOND + rng.below(SECOND);
            let mut number = 0;
            while now < (self.seconds - 9) * SECOND {
                let node = nodes[usize::try_from(rng.below(nodes.len() as u64)).unwrap()].clone();
                let (requested, responded) = action(workload, client, number, rng);
                number += 1;
                let (kind, took) = outcome(now, rng, outages);
                events.push((now, process, Kind::Invoke, requested.clone(), node.clone()));
                let end = if kind == Kind::Ok {
                    responded
                } else {
                    requested
                };
                events.push((now + took, process, kind, end, node));
                if kind == Kind::Info {
                    process += self.clients;
                }
                now += took + rng.below(self.pause_ms * 2 + 1) * MS + MS;
            }
        }
        events.sort_by_key(|event| event.0);
        events
            .into_iter()
            .enumerate()
            .map(|(index, (time_ns, process, kind, action, node))| Event {
                index,
                time_ns,
                process,
                kind,
                action,
                error: (kind == Kind::Fail).then(|| "503 no leader".to_owned()),
                node,
            })
            .collect()
    }
}

/// When writes stop, and at which node.
fn outages(faults: &[FaultEvent]) -> Vec<(u64, u64, String)> {
    let installed = faults
        .iter()
        .filter(|event| event.step == FaultStep::Installed);
    installed
        .filter(|event| {
            FAULTS
                .iter()
                .any(|(name, stops, _)| *name == event.fault && *stops)
        })
        .map(|event| {
            let lasts = 1_300 * MS + event.time_ns % (1_400 * MS);
            (
                event.time_ns,
                event.time_ns + lasts,
                event.targets[0].clone(),
            )
        })
        .collect()
}

fn outcome(now: u64, rng: &mut Rng, outages: &[(u64, u64, String)]) -> (Kind, u64) {
    let during = outages
        .iter()
        .find(|(from, until, _)| (*from..*until).contains(&now));
    let usual = 2 * MS
        + rng.below(6 * MS)
        + if rng.below(40) == 0 {
            rng.below(180 * MS)
        } else {
            0
        };
    match during {
        Some((_, until, _)) => match rng.below(10) {
            0..3 => (Kind::Fail, MS + rng.below(900 * MS)),
            3..5 => (Kind::Info, 5 * SECOND),
            _ => (Kind::Ok, until - now + usual),
        },
        None if rng.below(400) == 0 => (Kind::Fail, usual),
        None => (Kind::Ok, usual),
    }
}

fn action(workload: &str, client: u64, number: u64, rng: &mut Rng) -> (Action, Action) {
    let key = format!("{workload} {}", rng.below(3));
    let unique = format!("{client}-{number}");
    let is_read = rng.below(3) == 0;
    let count = i64::try_from(number).unwrap();
    match (workload, is_read) {
        ("favorite", true) => {
            let read = |value| Action::Read {
                key: key.clone(),
                value,
            };
            (read(None), read(Some(1)))
        }
        ("favorite", false) => {
            let write = Action::Write {
                key,
                value: count % 2,
            };
            (write.clone(), write)
        }
        ("followers", true) => {
            let read = |count| Action::ReadCount {
                key: key.clone(),
                count,
            };
            (read(None), read(Some(count)))
        }
        (_, true) => {
            let read = |elements| Action::ReadSet {
                key: key.clone(),
                elements,
            };
            let elements = (0..rng.below(20))
                .map(|n| format!("{client}-{n}"))
                .collect();
            (read(None), read(Some(elements)))
        }
        (_, false) => {
            let add = Action::Add {
                key,
                element: unique,
            };
            (add.clone(), add)
        }
    }
}

fn links(rng: &mut Rng, nodes: &[String]) -> Vec<LinkCount> {
    let mut names = nodes.to_vec();
    names.push("clients".into());
    let mut links = Vec::new();
    for from in &names {
        for to in names.iter().filter(|to| *to != from) {
            let sent = 20_000 + rng.below(90_000);
            links.push(LinkCount {
                from: from.clone(),
                to: to.clone(),
                sent,
                cut: rng.below(sent / 9),
                lost: rng.below(900),
                delayed: rng.below(9_000),
                duplicated: rng.below(40),
                reordered: 0,
            });
        }
    }
    links
}

fn logs(nodes: &[String]) -> BTreeMap<String, Vec<String>> {
    let line = |n: usize| format!("2026-11-23T10:00:{n:02}Z INFO raft: vote granted term={n}");
    let log = |node: &String| (node.clone(), (0..30).map(line).collect());
    nodes.iter().map(log).collect()
}

fn evaluation(histories: &BTreeMap<String, Vec<Event>>) -> Evaluation {
    let evaluated = |(name, events): (&String, &Vec<Event>)| {
        let count = |kind| events.iter().filter(|event| event.kind == kind).count();
        WorkloadResult {
            workload: name.clone(),
            ok: count(Kind::Ok),
            failed: count(Kind::Fail),
            unknown: count(Kind::Info),
            verdict: Verdict::Valid,
        }
    };
    let found = |check: &str| CheckResult {
        check: check.into(),
        verdict: Verdict::Valid,
    };
    let gate = |(name, wanted, seen): (&str, u64, u64)| Gate {
        name: name.into(),
        wanted,
        seen,
    };
    Evaluation {
        workloads: histories.iter().map(evaluated).collect(),
        cluster: ["convergence", "recount", "panics", "liveness"]
            .map(found)
            .to_vec(),
        coverage: [
            ("leader changes", 2, 6),
            ("faults with an observed effect", 5, 11),
            ("snapshots installed", 1, 3),
            ("power cuts that lost unsynced bytes", 1, 2),
            ("successful comments", 100, 2_310),
        ]
        .map(gate)
        .to_vec(),
        overall: Verdict::Valid,
    }
}

/// Adds a lost comment and a stale register.
pub(super) fn corrupt(evidence: &mut Evidence) {
    let lost = lose_comment(&evidence.histories["comments"]);
    blame(
        evidence,
        "comments",
        "2-40 was acknowledged and is missing from a later read",
        lost,
    );
    let stale = stale_read(&evidence.histories["favorite"]);
    blame(
        evidence,
        "favorite",
        "register favorite 1: no linearization explains it beyond 311 of 960 operations",
        stale,
    );
}

fn blame(evidence: &mut Evidence, workload: &str, reason: &str, operations: Vec<usize>) {
    let evaluated = evidence.evaluation.workloads.iter_mut();
    let verdict = Verdict::Invalid {
        reason: reason.into(),
        operations,
    };
    for evaluated in evaluated.filter(|evaluated| evaluated.workload == workload) {
        evaluated.verdict = verdict.clone();
    }
    evidence.evaluation.overall = verdict;
}

/// An addition, and a read of the same set much later.
fn lose_comment(events: &[Event]) -> Vec<usize> {
    let invoked = |event: &&Event| event.kind == Kind::Invoke;
    let add = events
        .iter()
        .filter(invoked)
        .find(|event| matches!(event.action, Action::Add { .. }));
    let read = events
        .iter()
        .rev()
        .filter(|event| event.kind == Kind::Invoke);
    let read = read
        .clone()
        .find(|event| matches!(event.action, Action::ReadSet { .. }));
    vec![add.unwrap().index, read.unwrap().index]
}

/// A few neighbouring operations from the middle.
fn stale_read(events: &[Event]) -> Vec<usize> {
    let from = events.len() / 2;
    let invoked = events[from..]
        .iter()
        .filter(|event| event.kind == Kind::Invoke);
    invoked.take(5).map(|event| event.index).collect()
}
