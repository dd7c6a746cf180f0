//! Records what was done to the cluster, and the problems that were found.
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use parking_lot::Mutex;

use crate::evidence::{Begun, FaultEvent, FaultStep};

/// Clones share it.
#[derive(Clone)]
pub(crate) struct Journal {
    begun: Begun,
    shared: Arc<Mutex<Shared>>,
}

struct Shared {
    events: Vec<FaultEvent>,
    file: File,
    troubles: Vec<Trouble>,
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
pub(crate) struct Trouble {
    /// For example `liveness` or `exits`.
    pub(crate) check: &'static str,
    /// The node that broke it; `None`: the whole cluster.
    pub(crate) node: Option<String>,
    pub(crate) why: String,
    pub(crate) from_ns: u64,
    pub(crate) until_ns: u64,
}

impl Journal {
    /// Also writes the events to `nemesis.jsonl`, in case the run is interrupted.
    ///
    /// # Errors
    /// If the file cannot be made.
    pub(crate) fn new(dir: &Path, begun: Begun) -> Result<Self> {
        let path = dir.join("nemesis.jsonl");
        let file = File::create(&path).with_context(|| format!("creating {}", path.display()))?;
        Ok(Self {
            begun,
            shared: Arc::new(Mutex::new(Shared {
                events: Vec::new(),
                file,
                troubles: Vec::new(),
                failures: Vec::new(),
                bad_disks: Vec::new(),
            })),
        })
    }

    pub(crate) fn now_ns(&self) -> u64 {
        self.begun.elapsed_ns()
    }

    pub(crate) fn note(&self, event: FaultEvent) {
        if event.step != FaultStep::Bit {
            println!(
                "{:7.1} s  {:9} {} {} {}",
                std::time::Duration::from_nanos(event.time_ns).as_secs_f64(),
                step_name(event.step),
                event.fault,
                event.targets.join(","),
                event.detail
            );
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
    pub(crate) fn trouble(&self, trouble: Trouble) {
        if let Some(fault) = self.bad_disk_at(trouble.node.as_deref()) {
            let Trouble { check, why, .. } = trouble;
            return self.failure(format!("{check}: {why}; but {fault} was not healed"));
        }
        println!("trouble    {}: {}", trouble.check, trouble.why);
        let mut shared = self.shared.lock();
        shared.troubles.push(trouble);
    }

    /// The harness failed, so the run proves nothing.
    pub(crate) fn failure(&self, what: String) {
        println!("failed     {what}");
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

    pub(crate) fn troubles(&self) -> Vec<Trouble> {
        let shared = self.shared.lock();
        shared.troubles.clone()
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
        let journal = Journal::new(dir.path(), Begun::now()).unwrap();
        let exit = |node: &str| Trouble {
            check: "exits",
            node: Some(node.to_owned()),
            why: format!("{node} exited unexpectedly"),
            from_ns: 0,
            until_ns: 0,
        };
        journal.trouble(exit("n2"));
        assert_eq!(journal.troubles().len(), 1, "nothing excuses it");
        journal.bad_disks("disk-failed-sync", &["n2".to_owned()]);
        journal.trouble(exit("n2"));
        journal.trouble(exit("n3"));
        let troubles = journal.troubles();
        let nodes: Vec<_> = troubles.iter().map(|one| one.node.as_deref()).collect();
        assert_eq!(nodes, [Some("n2"), Some("n3")]);
        let failures = journal.failures();
        assert!(
            failures[0].contains("n2 exited unexpectedly"),
            "{failures:?}"
        );
    }
}
