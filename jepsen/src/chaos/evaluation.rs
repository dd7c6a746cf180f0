//! Runs the checkers on the data of a run, and assembles the evidence and the verdict.
use std::collections::BTreeMap;

use anyhow::{Context, Result};
use checkers::availability::timeline::Timeline;
use checkers::history::Event;
use checkers::verdict::Verdict;

use super::Running;
use crate::coverage::{self, Seen};
use crate::evidence::{CheckResult, Evaluation, Evidence, LinkCount, Run, Sample};
use crate::nemesis::journal::HarnessViolation;
use crate::workload;
use crate::world::logs::{self, Log};

/// The checks that collect the violations in the journal.
const CHECKS: [&str; 4] = ["liveness", "exits", "corruption", "stderr"];

impl Running {
    pub(super) async fn evidence(
        &self,
        histories: BTreeMap<String, Vec<Event>>,
        samples: Vec<Sample>,
        timeline: Timeline,
        mut found: Vec<CheckResult>,
    ) -> Result<Evidence> {
        let mutant = std::env::var("YIN_MUTANT").ok();
        let mutant = mutant.filter(|mutant| !mutant.is_empty());
        let (histories, evaluated) = tokio::task::spawn_blocking(move || {
            let evaluated = workload::evaluate(&histories);
            (histories, evaluated)
        })
        .await
        .context("checking the histories")?;
        let logs: BTreeMap<String, Log> = self
            .world
            .nodes()
            .iter()
            .map(|node| (node.name.clone(), logs::read(&node.log)))
            .collect();
        found.extend(CHECKS.map(|check| self.violation_of(check)));
        found.push(panics(&logs));
        let events = self.journal.events();
        let links = self.links();
        let coverage = coverage::gates(&Seen {
            seconds: self.chaos.selection.seconds,
            kinds: &self.faults.kinds,
            planned: &self.faults.planned,
            events: &events,
            samples: &samples,
            links: &links,
            evaluated: &evaluated,
            snapshots_installed: logs.values().map(|log| log.snapshots_installed).sum(),
            group_messages: workload::group_messages(&histories),
        });
        Ok(Evidence {
            run: Run {
                seed: self.chaos.selection.seed,
                profile: self.chaos.selection.profile_name(),
                command: self.chaos.selection.command(&self.dir),
                version: self.version().await?,
                mutant,
                nodes: self
                    .world
                    .nodes()
                    .iter()
                    .map(|node| node.name.clone())
                    .collect(),
                off: self.faults.off.clone(),
                seconds: self.chaos.selection.seconds,
            },
            phases: self.phases.clone(),
            faults: events,
            samples,
            links,
            timeline,
            histories,
            logs: logs::for_report(&logs),
            evaluation: Evaluation {
                workloads: evaluated,
                cluster: found,
                coverage,
                overall: self.harness_failures(),
            },
        })
    }

    /// A run proves nothing if the harness failed, or if some of its faults were not possible.
    fn harness_failures(&self) -> Verdict {
        let mut failures = self.journal.failures();
        if !self.faults.off.is_empty() {
            let off: Vec<&str> = self.faults.off.keys().map(String::as_str).collect();
            failures.push(format!("unavailable on this machine: {}", off.join(", ")));
        }
        if failures.is_empty() {
            return Verdict::Valid;
        }
        Verdict::Unknown {
            reason: failures.join("; "),
        }
    }

    /// Runs a check. Its error is a violation, unless this machine stalled meanwhile.
    pub(super) async fn check(
        &self,
        name: &str,
        check: impl Future<Output = Result<Verdict>>,
    ) -> CheckResult {
        let from_ns = self.begun.elapsed_ns();
        let verdict = check.await.unwrap_or_else(|error| {
            let violation = HarnessViolation {
                check: "liveness",
                node: None,
                reason: format!("{error:#}"),
                from_ns,
                until_ns: self.begun.elapsed_ns(),
            };
            let stalled_ms = self.probe.worst_ms(from_ns, violation.until_ns);
            verdict_of(&violation, stalled_ms, self.stall_max_ms())
        });
        CheckResult {
            check: name.into(),
            verdict,
        }
    }

    fn violation_of(&self, check: &'static str) -> CheckResult {
        let violations = self.journal.violations().into_iter();
        let verdict = violations
            .filter(|violation| violation.check == check)
            .map(|violation| {
                let stalled_ms = self.probe.worst_ms(violation.from_ns, violation.until_ns);
                verdict_of(&violation, stalled_ms, self.stall_max_ms())
            })
            .fold(Verdict::Valid, Verdict::and);
        CheckResult {
            check: check.to_owned(),
            verdict,
        }
    }

    fn links(&self) -> Vec<LinkCount> {
        let Some(network) = self.world.net.router() else {
            return Vec::new();
        };
        let members = network.members();
        let pairs = members
            .iter()
            .flat_map(|from| members.iter().map(move |to| (*from, *to)));
        pairs
            .filter(|(from, to)| from != to)
            .map(|(from, to)| {
                let count = network.count(from, to);
                LinkCount {
                    from: from.to_string(),
                    to: to.to_string(),
                    sent: count.sent,
                    cut: count.cut,
                    lost: count.lost,
                    delayed: count.delayed,
                    duplicated: count.duplicated,
                    reordered: count.reordered,
                }
            })
            .collect()
    }
}

fn panics(logs: &BTreeMap<String, Log>) -> CheckResult {
    let first = logs
        .iter()
        .find_map(|(node, log)| Some((node, log.panics.first()?)));
    let verdict = match first {
        None => Verdict::Valid,
        Some((node, line)) => Verdict::Invalid {
            reason: format!("{node} printed: {line}"),
            operations: vec![],
        },
    };
    CheckResult {
        check: "panics".into(),
        verdict,
    }
}

/// Slowness is no violation if this machine was stalled at that time.
fn verdict_of(violation: &HarnessViolation, stalled_ms: u64, stall_max_ms: u64) -> Verdict {
    let is_slowness = matches!(violation.check, "liveness" | "stderr");
    if is_slowness && stalled_ms > stall_max_ms {
        return Verdict::Unknown {
            reason: format!(
                "{}; but this machine stalled for {stalled_ms} ms",
                violation.reason
            ),
        };
    }
    Verdict::Invalid {
        reason: format!(
            "at {:.1} s: {}",
            std::time::Duration::from_nanos(violation.from_ns).as_secs_f64(),
            violation.reason
        ),
        operations: vec![],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stalled_machine_excuses_slowness_and_nothing_else() {
        let violation = |check| HarnessViolation {
            check,
            node: None,
            reason: "n3".to_owned(),
            from_ns: 1_000_000_000,
            until_ns: 31_000_000_000,
        };
        for slow in ["liveness", "stderr"] {
            let verdict = verdict_of(&violation(slow), 501, 500);
            assert!(matches!(verdict, Verdict::Unknown { .. }), "{slow}");
            let verdict = verdict_of(&violation(slow), 500, 500);
            assert!(matches!(verdict, Verdict::Invalid { .. }), "{slow}");
        }
        for wrong in ["exits", "corruption"] {
            let verdict = verdict_of(&violation(wrong), 9_000, 500);
            assert!(matches!(verdict, Verdict::Invalid { .. }), "{wrong}");
        }
    }
}
