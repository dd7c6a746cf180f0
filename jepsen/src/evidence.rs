//! The complete record of a run: injected faults, client histories, measurements and verdicts. The report
//! uses nothing else.
//!
//! Times are nanoseconds since the run began, on the harness's own clock ([`RunStart`]).
use std::collections::BTreeMap;
use std::time::Instant;

use checkers::availability::timeline::Timeline;
use checkers::history::Event;
use checkers::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::nemesis::journal::Journal;

/// The moment from which all times of a run are counted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunStart(Instant);

impl RunStart {
    pub(crate) fn now() -> Self {
        Self(Instant::now())
    }

    /// Returns the nanoseconds since that moment.
    pub(crate) fn elapsed_ns(self) -> u64 {
        u64::try_from(self.0.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    pub(crate) fn elapsed_ms(self) -> u64 {
        self.elapsed_ns() / 1_000_000
    }
}

/// A whole run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Evidence {
    pub(crate) run: Run,
    pub(crate) phases: Vec<Phase>,
    pub(crate) faults: Vec<FaultEvent>,
    pub(crate) samples: Vec<Sample>,
    pub(crate) links: Vec<LinkCount>,
    /// The input of the availability checker, in milliseconds.
    #[serde(default)]
    pub(crate) timeline: Timeline,
    /// By workload. Each is saved in a file of its own (`histories/NAME.jsonl`).
    #[serde(default, skip_serializing)]
    pub(crate) histories: BTreeMap<String, Vec<Event>>,
    /// The last lines of each node's log, and every line that reports a panic.
    pub(crate) logs: BTreeMap<String, Vec<String>>,
    pub(crate) evaluation: Evaluation,
}

/// How the run was set up.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) seed: u64,
    pub(crate) profile: String,
    /// The command that repeats the run.
    pub(crate) command: String,
    /// Version of the `yin` under test, as it prints it.
    pub(crate) version: String,
    /// The bug that was switched on (`tests/mutants`). Stored runs call it `plant`.
    #[serde(rename = "plant")]
    pub(crate) mutant: Option<String>,
    /// Names of the nodes, as histories and fault events use them.
    pub(crate) nodes: Vec<String>,
    /// Faults that this machine does not allow, with the reason.
    pub(crate) off: BTreeMap<String, String>,
    pub(crate) seconds: u64,
}

/// A part of the run: `setup`, `quiet`, `main`, `heal`, `converge` or `final`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Phase {
    pub(crate) name: String,
    pub(crate) from_ns: u64,
    pub(crate) until_ns: u64,
}

impl Phase {
    /// Ends the current phase, which gets this name.
    pub(crate) fn end(phases: &mut Vec<Self>, name: &str, journal: &Journal) {
        let from_ns = phases.last().map_or(0, |last| last.until_ns);
        let until_ns = journal.now_ns();
        let seconds = (until_ns - from_ns) as f64 / 1e9;
        journal.print(&format!("phase      {name} took {seconds:.1} s"));
        phases.push(Self {
            name: name.to_owned(),
            from_ns,
            until_ns,
        });
    }
}

/// One step of a fault.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FaultEvent {
    pub(crate) time_ns: u64,
    /// Counted from 0 without gaps. All events of one fault have the same id.
    pub(crate) id: usize,
    /// The name from the schedule: `kill`, `pause`, `partition-halves`, …
    pub(crate) fault: String,
    pub(crate) step: FaultStep,
    /// The affected nodes or links, e.g. `n1` or `n1>n2`.
    pub(crate) targets: Vec<String>,
    /// A text for the reader: what was done, or why not.
    pub(crate) detail: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FaultStep {
    /// The fault is in effect from now on.
    Installed,
    /// An effect was seen (a packet dropped, a byte lost, a process gone). `detail` says which.
    Bit,
    /// It ended.
    Healed,
    /// It was not installed. `detail` says why.
    Skipped,
}

/// The state of one node at one moment, as the node reported it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) time_ns: u64,
    pub(crate) node: String,
    /// `None`: the node did not respond.
    pub(crate) status: Option<NodeStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeStatus {
    /// `leader`, `follower`, `candidate`, `learner`, …
    pub(crate) role: String,
    pub(crate) term: u64,
    pub(crate) applied_index: u64,
    pub(crate) snapshot_index: u64,
}

/// What happened to the packets of one directed link over the whole run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LinkCount {
    pub(crate) from: String,
    pub(crate) to: String,
    pub(crate) sent: u64,
    pub(crate) cut: u64,
    pub(crate) lost: u64,
    pub(crate) delayed: u64,
    pub(crate) duplicated: u64,
    pub(crate) reordered: u64,
}

/// The evaluation of the whole run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Evaluation {
    pub(crate) workloads: Vec<WorkloadResult>,
    /// The harness's own checks: `convergence`, `recount`, `blobs`, `liveness`, `exits`, `corruption`,
    /// `stderr`, `panics`, and on request `availability`, `upgrade` and `restore`.
    pub(crate) cluster: Vec<CheckResult>,
    pub(crate) coverage: Vec<Gate>,
    pub(crate) overall: Verdict,
}

/// The evaluation of one workload.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WorkloadResult {
    pub(crate) workload: String,
    pub(crate) ok: usize,
    pub(crate) failed: usize,
    pub(crate) unknown: usize,
    #[serde(flatten)]
    pub(crate) verdict: Verdict,
}

/// The result of one check of the harness.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CheckResult {
    pub(crate) check: String,
    #[serde(flatten)]
    pub(crate) verdict: Verdict,
}

/// Something that must have happened for the run to prove anything.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Gate {
    pub(crate) name: String,
    pub(crate) wanted: u64,
    pub(crate) seen: u64,
}

impl Gate {
    pub(crate) fn is_green(&self) -> bool {
        self.seen >= self.wanted
    }
}
