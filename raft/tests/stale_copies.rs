//! Nodes that are started from an older copy of their own disk.
use std::collections::BTreeSet;
use std::time::Duration;

use storage::log::memory::MemoryLog;
use storage::metadata::{MemoryMetadata, MetadataStore as _};
use storage::state::memory::MemoryState;

use crate::interface::{Consistency, Role};
use crate::tests::support::cluster::{Cluster, Node};
use crate::tests::support::wait::{eventually, until};

/// A copy of a node's disk.
struct Copy {
    log: MemoryLog,
    state: MemoryState,
    metadata: MemoryMetadata,
}

impl Copy {
    fn of(node: &Node) -> Self {
        Self {
            log: node.log.kill(),
            state: node.state.reopen(),
            metadata: node.metadata.copy(),
        }
    }
}

impl Cluster {
    /// Starts `old` on `copy` of its disk.
    async fn restore(&mut self, mut old: Node, copy: Copy) {
        old.metadata = copy.metadata;
        self.start_again(old, copy.log, copy.state).await;
    }

    /// Copies the disk of node `id` while it is stopped. Restarts it, and waits until all other nodes know.
    async fn copy(&mut self, id: u64) -> Copy {
        let reported = |cluster: &Self| -> Vec<_> {
            let others = cluster.nodes.values().filter(|node| node.id.0 != id);
            others.map(|node| node.metadata.load().unwrap()).collect()
        };
        let before = reported(self);
        let node = self.kill(id).await;
        let [copy, same] = [Copy::of(&node), Copy::of(&node)];
        self.restore(node, same).await;
        until("back", &self.node(id).replica, |it| it.is_recovered).await;
        eventually("told", || async {
            let now = reported(self);
            let is_new = |(now, before)| now != before;
            now.iter().zip(&before).all(is_new).then_some(())
        })
        .await;
        copy
    }

    /// Waits until node `id` has stopped as a copy; returns the reason.
    async fn recognised(&self, id: u64) -> String {
        let replica = &self.node(id).replica;
        until("recognised", replica, |it| it.stopped.is_some()).await;
        replica.status().stopped.unwrap_or_default()
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_that_lacks_a_start_does_not_vote() {
    let mut cluster = Cluster::of(3).await;
    let copy = cluster.copy(3).await;
    // Only nodes 1 and 3 have this, because node 2 was away.
    let two = cluster.kill(2).await;
    let leader = cluster.leader().await;
    cluster.send_message(leader, "acknowledged").await.unwrap();
    until("there", &cluster.node(3).replica, |it| {
        it.role == Role::Leader || it.leader.is_some() && it.applied_index == it.committed_index
    })
    .await;
    let three = cluster.kill(3).await;
    let one = cluster.kill(1).await;

    // Together they would be a majority that lacks it.
    let same = Copy::of(&two);
    cluster.restore(two, same).await;
    cluster.restore(three, copy).await;
    let reason = cluster.recognised(3).await;
    assert!(
        reason.contains("older copy") && reason.contains("start number"),
        "{reason}"
    );
    assert_ne!(cluster.node(2).replica.status().role, Role::Leader);

    let same = Copy::of(&one);
    cluster.restore(one, same).await;
    let leader = cluster.leader_among(&BTreeSet::from([1, 2])).await;
    let output = cluster.messages(leader, Consistency::Linearizable).await;
    assert_eq!(output, ["acknowledged"]);

    // An operator removes the corruption note, to continue with the copy.
    let three = cluster.kill(3).await;
    let same = Copy::of(&three);
    cluster.restore(three, same).await;
    assert_eq!(cluster.settled().await, ["acknowledged"]);
}

/// A disk that was set back looks as if the virtual machine had just been restarted.
#[tokio::test(start_paused = true)]
async fn a_leader_recognises_a_disk_that_was_set_back() {
    let mut cluster = Cluster::of(3).await;
    let mut copy = cluster.copy(3).await;
    copy.metadata = cluster.node(3).metadata.copy();
    let leader = cluster.leader_among(&BTreeSet::from([1, 2])).await;
    cluster.send_message(leader, "acknowledged").await.unwrap();
    assert_eq!(cluster.settled().await, ["acknowledged"]);
    let three = cluster.kill(3).await;
    cluster.restore(three, copy).await;
    let reason = cluster.recognised(3).await;
    assert!(reason.contains("its log ends at"), "{reason}");
    assert_eq!(cluster.leader_among(&BTreeSet::from([1, 2])).await, leader);
}

/// No living voter can recognise this copy, so entries are lost. The node that still has them must not fail
/// next.
#[tokio::test(start_paused = true)]
async fn a_node_whose_entries_the_cluster_lost_reports_it() {
    let mut cluster = Cluster::of(3).await;
    let mut copy = cluster.copy(3).await;
    copy.metadata = cluster.node(3).metadata.copy();
    let two = cluster.kill(2).await;
    for number in 0..5 {
        let leader = cluster.leader().await;
        cluster
            .send_message(leader, &number.to_string())
            .await
            .unwrap();
    }
    let three = cluster.kill(3).await;
    let one = cluster.kill(1).await;
    let same = Copy::of(&two);
    cluster.restore(two, same).await;
    cluster.restore(three, copy).await;
    let leader = cluster.leader().await;
    cluster.send_message(leader, "new").await.unwrap();
    let same = Copy::of(&one);
    cluster.restore(one, same).await;
    let reason = cluster.recognised(1).await;
    assert!(reason.contains("has lost acknowledged entries"), "{reason}");
    assert_eq!(cluster.leader_among(&BTreeSet::from([2, 3])).await, leader);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_comes_back_alone_shows_what_it_has() {
    let mut cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    cluster.send_message(leader, "acknowledged").await.unwrap();
    assert_eq!(cluster.settled().await, ["acknowledged"]);
    for id in [2, 3] {
        cluster.kill(id).await;
    }
    let one = cluster.kill(1).await;
    let same = Copy::of(&one);
    cluster.restore(one, same).await;
    assert_eq!(
        cluster.messages(1, Consistency::Local).await,
        ["acknowledged"]
    );
    let node = cluster.node(1);
    let fresh = node
        .replica
        .read(Consistency::Linearizable, Duration::from_secs(5));
    assert!(fresh.await.is_err());
}
