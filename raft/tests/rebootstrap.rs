//! Tests creating a new cluster from the state and the log of an old one.
use std::sync::Arc;

use model::engine::overlay::Changes;
use model::id::NodeId;
use storage::log::LogStore as _;
use storage::log::memory::{MemoryLog, Syncing};
use storage::state::StateStore;
use storage::state::memory::MemoryState;
use transport::memory::address_of;
use transport::network::PeerId;

use crate::interface::{Consistency, Role};
use crate::recovery::rebootstrap::{Replay, ReplayTarget, bootstrap};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::wait::until;

#[tokio::test(start_paused = true)]
async fn a_new_cluster_begins_at_the_chosen_entry_of_the_old_log() {
    let mut cluster = Cluster::of(1).await;
    let mut places = Vec::new();
    for text in ["one", "two", "three"] {
        let written = cluster.send_message(1, text).await.unwrap();
        places.push(written.position.index);
    }
    let old = cluster.kill(1).await;
    let entries = old.log.kill().read(0..u64::MAX, usize::MAX).unwrap();

    let copy = MemoryState::new();
    let state: Arc<dyn StateStore> = Arc::new(copy.clone());
    let target = ReplayTarget::Index(places[1]);
    let mut replay = Replay::new(Arc::clone(&state), target).unwrap();
    let gap = replay.apply(entries[3..].to_vec()).unwrap_err();
    assert!(gap.0.contains("entries 1 to 2"), "{gap}");
    replay.apply(entries.clone()).unwrap();
    assert!(replay.fits(&entries).unwrap());
    assert!(!replay.fits(&entries[..2]).unwrap());
    let left_out = replay.left_out().map(|entry| entry.index);
    assert_eq!((replay.index(), left_out), (places[1], Some(places[1] + 1)));

    let log = MemoryLog::new(Syncing::AtOnce);
    let bootstrapped = bootstrap(NodeId(1), Changes::new(), &state, &log).await;
    bootstrapped.unwrap();
    cluster.start_again(old, log, copy).await;
    let replica = &cluster.node(1).replica;
    until("the only voter to lead", replica, |it| {
        it.role == Role::Leader
    })
    .await;
    let address = address_of(PeerId(1));
    replica
        .set_address(NodeId(1), address, cluster.membership().await)
        .await
        .unwrap();
    let output = cluster.messages(1, Consistency::Linearizable).await;
    assert_eq!(output, ["one", "two"]);
    cluster.send_message(1, "four").await.unwrap();
    // A new node has no use for the old log.
    cluster.join(2).await;
    assert_eq!(cluster.settled().await, ["one", "two", "four"]);
}
