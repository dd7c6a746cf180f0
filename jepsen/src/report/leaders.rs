//! Leadership over time.
use crate::evidence::Sample;

/// A new leader was seen at this moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LeaderChange {
    pub(super) time_ns: u64,
    pub(super) node: String,
    pub(super) term: u64,
}

/// Which node led from when on, as the nodes reported it. Each entry after the first is a leader
/// change.
pub(super) fn leader_changes(samples: &[Sample]) -> Vec<LeaderChange> {
    let mut output: Vec<(&Sample, u64)> = samples
        .iter()
        .filter_map(|sample| {
            let status = sample.status.as_ref()?;
            (status.role == "leader").then_some((sample, status.term))
        })
        .collect();
    output.sort_by_key(|(sample, _)| sample.time_ns);
    let mut leader_changes: Vec<LeaderChange> = Vec::new();
    for (sample, term) in output {
        // A former leader that does not know it yet reports an older term.
        let is_new = leader_changes
            .last()
            .is_none_or(|last| term > last.term || (term == last.term && sample.node != last.node));
        let is_known = leader_changes
            .iter()
            .any(|leader_change| leader_change.term == term && leader_change.node == sample.node);
        if is_new && !is_known {
            leader_changes.push(LeaderChange {
                time_ns: sample.time_ns,
                node: sample.node.clone(),
                term,
            });
        }
    }
    leader_changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deposed_leader_is_no_change() {
        let sample = |time_ns, node: &str, term| Sample {
            time_ns,
            node: node.into(),
            status: Some(crate::evidence::NodeStatus {
                role: "leader".into(),
                term,
                applied_index: 1,
                snapshot_index: 0,
            }),
        };
        let samples = [
            sample(1, "n1", 1),
            sample(2, "n2", 2),
            sample(3, "n1", 1),
            sample(4, "n2", 2),
        ];
        let seen = leader_changes(&samples);
        assert_eq!(seen.len(), 2, "{seen:?}");
    }
}
