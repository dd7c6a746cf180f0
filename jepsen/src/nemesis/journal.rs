//! Records what was done to the cluster, and the problems that were found.
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use checkers::availability::timeline::Disruption;
use parking_lot::Mutex;

use crate::evidence::{FaultEvent, FaultStep, RunStart};

/// Clones share it.
#[derive(Clone)]
pub(crate) struct Journal {
    begun: RunStart,
    shared: Arc<Mutex<Shared>>,
}

struct Shared {
    events: Vec<FaultEvent>,
    disruptions: Vec<Disruption>,
    file: File,
    violations: Vec<HarnessViolation>,
    failures: Vec<String>,
    bad_disks: Vec<BadDisks>,
}

/// The disks of these nodes may still fail, because healing a fault failed.
struct BadDisks {
    fault: String,
    nodes: Vec<String>,
}

/// A broken promise that the harness itself saw.
#[derive(Clone, Debug)]
pub(crate) struct HarnessViolation {
    /// For example `liveness` or `exits`.
    pub(crate) check: &'static str,
    /// The node that broke it; `None`: the whole cluster.
    pub(crate) node: Option<String>,
    pub(crate) reason: String,
    pub(crate) from_ns: u64,
    pub(crate) until_ns: u64,
}

impl Journal {
    /// Also writes the events to `nemesis.jsonl`, in case the run is interrupted.
    pub(crate) fn new(dir: &Path, begun: RunStart) -> Result<Self> {
        let path = dir.join("nemesis.jsonl");
        let file = File::create(&path).with_context(|| format!("creating {}", path.display()))?;
        Ok(Self {
            begun,
            shared: Arc::new(Mutex::new(Shared {
                events: Vec::new(),
                disruptions: Vec::new(),
                file,
                violations: Vec::new(),
                failures: Vec::new(),
                bad_disks: Vec::new(),
            })),
        })
    }

    pub(crate) fn now_ns(&self) -> u64 {
        self.begun.elapsed_ns()
    }

    /// Prints a line if possible. A closed terminal or pipe must not prevent healing.
    pub(crate) fn print(&self, line: &str) {
        drop(writeln!(std::io::stdout(), "{line}"));
    }

    pub(crate) fn disrupted(&self, disruptions: Vec<Disruption>) {
        self.shared.lock().disruptions.extend(disruptions);
    }

    pub(crate) fn disruptions(&self) -> Vec<Disruption> {
        self.shared.lock().disruptions.clone()
    }

    pub(crate) fn note(&self, event: FaultEvent) {
        if event.step != FaultStep::Bit {
            self.print(&format!(
                "{:7.1} s  {:9} {} {} {}",
                std::time::Duration::from_nanos(event.time_ns).as_secs_f64(),
                step_name(event.step),
                event.fault,
                event.targets.join(","),
                event.detail
            ));
        }
        let mut shared = self.shared.lock();
        let line = serde_json::to_string(&event).expect("an event is JSON");
        if let Err(error) = writeln!(shared.file, "{line}") {
            shared
                .failures
                .push(format!("writing nemesis.jsonl: {error}"));
        }
        shared.events.push(event);
    }

    /// A disk that still fails may be the reason. Then this is a failure of the harness.
    pub(crate) fn violation(&self, violation: HarnessViolation) {
        if let Some(fault) = self.bad_disk_at(violation.node.as_deref()) {
            let HarnessViolation { check, reason, .. } = violation;
            return self.failure(format!("{check}: {reason}; but {fault} was not healed"));
        }
        println!("trouble    {}: {}", violation.check, violation.reason);
        let mut shared = self.shared.lock();
        shared.violations.push(violation);
    }

    /// The harness failed, so the run proves nothing.
    pub(crate) fn failure(&self, what: String) {
        self.print(&format!("failed     {what}"));
        let mut shared = self.shared.lock();
        shared.failures.push(what);
    }

    /// From now on, a failing disk may cause any trouble of these nodes.
    pub(crate) fn bad_disks(&self, fault: &str, nodes: &[String]) {
        let mut shared = self.shared.lock();
        shared.bad_disks.push(BadDisks {
            fault: fault.to_owned(),
            nodes: nodes.to_vec(),
        });
    }

    /// Returns the fault that was not healed at this node; `None`: at any.
    fn bad_disk_at(&self, node: Option<&str>) -> Option<String> {
        let shared = self.shared.lock();
        let mut bad = shared.bad_disks.iter();
        let is_there =
            |one: &&BadDisks| node.is_none_or(|node| one.nodes.iter().any(|bad| bad == node));
        bad.find(is_there).map(|one| one.fault.clone())
    }

    /// In order of time.
    pub(crate) fn events(&self) -> Vec<FaultEvent> {
        let mut events = self.shared.lock().events.clone();
        events.sort_by_key(|event| event.time_ns);
        events
    }

    pub(crate) fn violations(&self) -> Vec<HarnessViolation> {
        let shared = self.shared.lock();
        shared.violations.clone()
    }

    pub(crate) fn failures(&self) -> Vec<String> {
        let shared = self.shared.lock();
        shared.failures.clone()
    }
}

fn step_name(step: FaultStep) -> &'static str {
    match step {
        FaultStep::Installed => "installed",
        FaultStep::Bit => "bit",
        FaultStep::Healed => "healed",
        FaultStep::Skipped => "skipped",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_still_fails_excuses_its_node_and_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::new(dir.path(), RunStart::now()).unwrap();
        let exit = |node: &str| HarnessViolation {
            check: "exits",
            node: Some(node.to_owned()),
            reason: format!("{node} exited unexpectedly"),
            from_ns: 0,
            until_ns: 0,
        };
        journal.violation(exit("n2"));
        assert_eq!(journal.violations().len(), 1, "nothing excuses it");
        journal.bad_disks("disk-failed-sync", &["n2".to_owned()]);
        journal.violation(exit("n2"));
        journal.violation(exit("n3"));
        let violations = journal.violations();
        let nodes: Vec<_> = violations.iter().map(|one| one.node.as_deref()).collect();
        assert_eq!(nodes, [Some("n2"), Some("n3")]);
        let failures = journal.failures();
        assert!(
            failures[0].contains("n2 exited unexpectedly"),
            "{failures:?}"
        );
    }
}
