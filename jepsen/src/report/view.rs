//! The derived data that the HTML report and the summary display, computed once.
use checkers::availability::{self, Series};

use super::faults::{self, Fault};
use super::leaders::{self, LeaderChange};
use super::operations::{self, Operation, Tally};
use crate::evidence::Evidence;

pub(super) struct View<'a> {
    pub(super) evidence: &'a Evidence,
    pub(super) operations: Vec<Operation<'a>>,
    pub(super) tally: Tally,
    pub(super) availability: Vec<Series<'a>>,
    pub(super) faults: Vec<Fault<'a>>,
    pub(super) leader_changes: Vec<LeaderChange>,
    /// The last known moment; never zero.
    pub(super) end_ns: u64,
}

impl<'a> View<'a> {
    pub(super) fn of(evidence: &'a Evidence) -> Self {
        let operations = operations::of(evidence);
        let end_ns = end_ns(evidence, &operations);
        let availability = availability::measure(&evidence.timeline);
        Self {
            evidence,
            tally: Tally::of(&operations),
            faults: faults::of(&evidence.faults, &availability),
            leader_changes: leaders::leader_changes(&evidence.samples),
            availability,
            operations,
            end_ns,
        }
    }

    pub(super) fn installed(&self) -> impl Iterator<Item = &Fault<'a>> + Clone {
        self.faults.iter().filter(|fault| fault.is_installed)
    }

    pub(super) fn leader_changes(&self) -> usize {
        self.leader_changes.len().saturating_sub(1)
    }

    /// Includes nodes that joined later.
    pub(super) fn nodes(&self) -> Vec<&'a str> {
        let mut nodes: Vec<&str> = self.evidence.run.nodes.iter().map(String::as_str).collect();
        for sample in &self.evidence.samples {
            if !nodes.contains(&sample.node.as_str()) {
                nodes.push(&sample.node);
            }
        }
        nodes
    }
}

fn end_ns(evidence: &Evidence, operations: &[Operation<'_>]) -> u64 {
    let phases = evidence.phases.iter().map(|phase| phase.until_ns);
    let faults = evidence.faults.iter().map(|event| event.time_ns);
    let samples = evidence.samples.iter().map(|sample| sample.time_ns);
    let ends = operations
        .iter()
        .map(|operation| operation.ended_ns.unwrap_or(operation.invoked_ns));
    let last = phases.chain(faults).chain(samples).chain(ends).max();
    last.unwrap_or(0).max(1_000_000_000)
}
