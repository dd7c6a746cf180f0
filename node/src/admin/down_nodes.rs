//! The warnings about members that are down, with the remedy for a machine or for a pod of the Helm chart.
use gossip::members::MemberList;

use crate::admin::protocol::StatusResponse;
use crate::membership::extra_voters::was_drained;

/// Omits former members, which gossip remembers for some time, and extra voters that were scaled away.
pub(crate) fn warnings(status: &StatusResponse, members: &MemberList) -> Vec<String> {
    let down = members.values().filter(|member| !member.is_alive);
    let warnings = down.filter_map(|member| {
        let node = member.peer.0;
        let is_voter = status.voters.contains(&node);
        let is_learner = status.learners.contains(&node) && !was_drained(&member.report);
        let remedy = match Pod::of(&member.report.cluster_name).filter(|_| is_voter) {
            Some(pod) => pod.remedy(status.failures_left >= 0),
            None if is_voter || is_learner => format!(
                "restart it or, if it is permanently lost, add a node and run `yin retire {node}`"
            ),
            None => return None,
        };
        Some(format!("node {node} is down: {remedy}"))
    });
    warnings.collect()
}

/// A pod of a StatefulSet.
struct Pod<'a> {
    set: &'a str,
    ordinal: u32,
    namespace: &'a str,
}

impl<'a> Pod<'a> {
    /// Parses a name as `deploy/chart` gives it, such as `yin-2.yin-nodes.video.svc.cluster.local:7001`.
    fn of(name: &'a str) -> Option<Self> {
        let (host, _port) = name.rsplit_once(':')?;
        let [pod, service, namespace, "svc", ..] = Vec::from_iter(host.split('.'))[..] else {
            return None;
        };
        let (set, ordinal) = pod.rsplit_once('-')?;
        let ordinal = ordinal.parse().ok()?;
        service.ends_with("-nodes").then_some(Self {
            set,
            ordinal,
            namespace,
        })
    }

    /// Without a quorum, the pod's volume may have the only copy of acknowledged writes, and an empty one cannot join.
    fn remedy(&self, has_quorum: bool) -> String {
        let set = self.set;
        let pod = format!("{set}-{}", self.ordinal);
        let kubectl = format!("kubectl -n {}", self.namespace);
        let replicas = if self.ordinal < 3 { 3 } else { 5 };
        let if_lost = if has_quorum {
            format!(
                "run `{kubectl} delete pvc data-{pod} --wait=false` and `{kubectl} delete pod {pod} --force`"
            )
        } else {
            "see \"Recover from the loss of a majority\" in docs/guides/kubernetes.md".to_owned()
        };
        format!(
            "if its pod {pod} was scaled away, run `{kubectl} scale statefulset {set} --replicas {replicas}`. If its \
             volume is permanently lost, {if_lost}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_the_chart_have_a_pod() {
        for domain in ["", ".cluster.local"] {
            let name = format!("my-yin-4.my-yin-nodes.video.svc{domain}:7001");
            let remedy = Pod::of(&name).unwrap().remedy(true);
            assert!(
                remedy.contains("-n video delete pvc data-my-yin-4"),
                "{remedy}"
            );
        }
        for name in ["", "third.test:7001", "a-1.other.video.svc:7001"] {
            assert!(Pod::of(name).is_none(), "{name}");
        }
    }

    #[test]
    fn no_volume_is_to_be_deleted_without_a_quorum() {
        let remedy = Pod::of("yin-2.yin-nodes.video.svc:7001")
            .unwrap()
            .remedy(false);
        assert!(
            remedy.contains("scale statefulset yin --replicas 3"),
            "{remedy}"
        );
        assert!(!remedy.contains("delete"), "{remedy}");
    }
}
