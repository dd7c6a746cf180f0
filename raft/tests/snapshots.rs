//! Tests snapshot retention: which snapshot is current, and which are deleted.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use model::engine::overlay::Changes;
use model::id::NodeId;
use storage::directory_owner::DirectoryOwner;
use storage::state::memory::MemoryState;
use storage::state::rocks::RocksState;
use storage::state::{SnapshotInfo, StateStore};
use tokio::sync::mpsc;
use tokio::time::sleep;
use transport::memory::Link;
use transport::network::{self, Network as _, PeerId};

use crate::codec;
use crate::interface::{Consistency, Error};
use crate::options::{Blocking, Limits, Options};
use crate::store::snapshot::{self, Builder, Durability, SnapshotData};
use crate::store::snapshot_transfer::{self, ArrivedPart, IncomingSnapshots, OutgoingSnapshots};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::wait::{eventually, until};
use crate::types::{LogId, StoredMembership, log_id};

fn marker(applied: LogId) -> Bytes {
    codec::encode_marker(Some(applied), &StoredMembership::default())
}

fn apply(state: &dyn StateStore, applied: LogId) {
    let change = (vec![1], Some(applied.index().to_be_bytes().to_vec()));
    state
        .commit(Changes::from([change]), marker(applied))
        .unwrap();
}

fn durability(state: &Arc<dyn StateStore>) -> Arc<Durability> {
    Arc::new(Durability::new(Arc::clone(state), Blocking::InPlace))
}

/// Receives a snapshot of a peer that has applied `applied`.
async fn come(to: &Arc<Durability>, applied: LogId) -> SnapshotInfo {
    let peer = MemoryState::new();
    apply(&peer, applied);
    come_from(&peer, to).await
}

async fn come_from(peer: &dyn StateStore, to: &Arc<Durability>) -> SnapshotInfo {
    let sent = peer.build_snapshot().unwrap();
    let (sender, chunks) = mpsc::channel(100);
    for chunk in peer.snapshot_chunks(&sent.id).unwrap() {
        sender.send(Ok(chunk.unwrap())).await.unwrap();
    }
    drop(sender);
    let nothing = ArrivedPart::nothing(to).await.unwrap();
    let received = snapshot_transfer::receive(to, nothing, (sent.marker, sent.bytes), chunks);
    received
        .await
        .unwrap_or_else(|broken| panic!("{}", broken.reason))
}

async fn build(durability: &Arc<Durability>) {
    use openraft::storage::RaftSnapshotBuilder as _;
    let mut builder = Builder {
        durability: Arc::clone(durability),
        guard: crate::recovery::shutdown::channel().0,
    };
    builder.build_snapshot().await.unwrap();
}

async fn current(durability: &Arc<Durability>) -> Option<LogId> {
    durability.current().await.unwrap()?.meta.last_log_id
}

/// The log behind the newer one is gone. With the older one, openraft would not start again, and a
/// leader would send it forever to a follower that lacks entries after it.
#[tokio::test]
async fn a_slow_snapshot_does_not_replace_a_newer_one() {
    let state: Arc<dyn StateStore> = Arc::new(MemoryState::new());
    let disk = durability(&state);
    apply(&*state, log_id(5, 98));
    build(&disk).await;
    come(&disk, log_id(4, 92)).await;
    assert_eq!(current(&disk).await, Some(log_id(5, 98)));
    assert_eq!(state.snapshots().unwrap().len(), 1, "it goes at once");
    apply(&*state, log_id(5, 102));
    snapshot::finish_interrupted(&disk).await.unwrap();
    assert_eq!(state.read().unwrap().marker, marker(log_id(5, 102)));
}

#[tokio::test]
async fn a_snapshot_that_is_coming_in_outlives_one_that_is_built_behind_it() {
    let state: Arc<dyn StateStore> = Arc::new(MemoryState::new());
    let disk = durability(&state);
    apply(&*state, log_id(1, 10));
    let coming = come(&disk, log_id(2, 90)).await;
    build(&disk).await;
    assert_eq!(current(&disk).await, Some(log_id(2, 90)));
    // The log may be purged up to there: a start installs the snapshot first.
    disk.ensure(90).await.unwrap();
    assert_eq!(state.snapshots().unwrap(), [coming]);
    snapshot::finish_interrupted(&disk).await.unwrap();
    assert_eq!(state.read().unwrap().marker, marker(log_id(2, 90)));
}

/// For example, the first sender's vote was rejected. The second snapshot does not reach as far, and
/// is about to be installed.
#[tokio::test]
async fn a_pending_snapshot_is_kept_beside_a_newer_one() {
    let state: Arc<dyn StateStore> = Arc::new(MemoryState::new());
    let disk = durability(&state);
    apply(&*state, log_id(1, 10));
    let further = come(&disk, log_id(2, 90)).await;
    let rejected = come(&disk, log_id(2, 70)).await;
    let second = come(&disk, log_id(2, 80)).await;
    assert_eq!(state.snapshots().unwrap(), [further.clone(), second]);
    assert_ne!(rejected, further);
    assert_eq!(current(&disk).await, Some(log_id(2, 90)));
    apply(&*state, log_id(2, 100));
    build(&disk).await;
    assert_eq!(current(&disk).await, Some(log_id(2, 100)));
    assert_eq!(state.snapshots().unwrap().len(), 1);
}

/// A kill came when the newer one was complete and the older one not yet removed.
#[tokio::test]
async fn a_start_releases_what_a_kill_left() {
    let dir = tempfile::tempdir().unwrap();
    let [owner, other] = [1, 2].map(|node| DirectoryOwner {
        cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
        node,
        incarnation: [1; 16],
    });
    let options = storage::state::options::Options::default;
    let peer = RocksState::create(&dir.path().join("peer"), &other, options()).unwrap();
    apply(&peer, log_id(4, 92));
    let path = dir.path().join("state");
    let state = RocksState::create(&path, &owner, options()).unwrap();
    apply(&state, log_id(5, 98));
    let newer = state.build_snapshot().unwrap();
    let sent = peer.build_snapshot().unwrap();
    let mut sink = state.receive_snapshot().unwrap();
    for chunk in peer.snapshot_chunks(&sent.id).unwrap() {
        sink.write(&chunk.unwrap()).unwrap();
    }
    sink.finish().unwrap();
    drop(state);
    let state: Arc<dyn StateStore> = Arc::new(RocksState::open(&path, &owner, options()).unwrap());
    assert_eq!(state.snapshots().unwrap().len(), 2);
    let disk = durability(&state);
    assert_eq!(current(&disk).await, Some(log_id(5, 98)));
    snapshot::finish_interrupted(&disk).await.unwrap();
    assert_eq!(state.snapshots().unwrap(), [newer]);
    // The same again, now with a peer that sends it.
    come_from(&peer, &disk).await;
    assert_eq!(current(&disk).await, Some(log_id(5, 98)));
    let left = std::fs::read_dir(path.join("snapshots")).unwrap();
    assert_eq!(left.count(), 1);
}

#[tokio::test]
async fn a_transfer_that_was_interrupted_continues_where_it_ended() {
    let peer = MemoryState::new();
    let state = MemoryState::new();
    let large = (vec![1], Some(vec![7; 3 << 20]));
    peer.commit(Changes::from([large]), marker(log_id(2, 90)))
        .unwrap();
    let sent = peer.build_snapshot().unwrap();
    let [peer, disk] = [peer, state].map(|state| {
        let state: Arc<dyn StateStore> = Arc::new(state);
        durability(&state)
    });
    let announced = || (sent.marker.clone(), sent.bytes);
    let incoming = IncomingSnapshots::default();
    let (sender, chunks) = mpsc::channel(100);
    let first = peer.state.snapshot_chunks(&sent.id).unwrap().next();
    let first = first.unwrap().unwrap();
    sender.send(Ok(first.slice(..700_000))).await.unwrap();
    let peer_id = PeerId(1);
    let reason = "the line broke".to_owned();
    let lost = network::Error::NoResponse {
        peer: peer_id,
        reason,
    };
    sender.send(Err(lost)).await.unwrap();
    let nothing = ArrivedPart::nothing(&disk).await.unwrap();
    let broken = snapshot_transfer::receive(&disk, nothing, announced(), chunks).await;
    let broken = broken.err().unwrap();
    assert!(
        broken.reason.contains("the line broke"),
        "{}",
        broken.reason
    );
    incoming.keep(sent.id.clone(), broken.arrived.unwrap());
    assert_eq!(incoming.kept_bytes("another"), 0);
    let kept = incoming.kept_bytes(&sent.id);
    assert_eq!(kept, 700_000);

    let (sender, mut read) = mpsc::channel(100);
    let durability = Arc::clone(&peer);
    let info = sent.clone();
    snapshot_transfer::send(SnapshotData { durability, info }, kept, sender)
        .await
        .unwrap();
    let (sender, chunks) = mpsc::channel(100);
    while let Some(chunk) = read.recv().await {
        sender.send(Ok(chunk)).await.unwrap();
    }
    drop(sender);
    let arrived = incoming.take(&sent.id, kept).unwrap();
    let whole = snapshot_transfer::receive(&disk, arrived, announced(), chunks).await;
    assert_eq!(whole.ok(), Some(sent.clone()));
    assert_eq!(incoming.kept_bytes(&sent.id), 0);
}

/// Nothing is kept for a peer that makes no progress for this long.
const TIMEOUT: Duration = Duration::from_secs(600);

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_kept_for_a_peer_until_it_has_caught_up() {
    let outgoing = Arc::<OutgoingSnapshots>::default();
    let four = PeerId(4);
    let five = PeerId(5);
    // Node 4 needs the entries up to 100.
    let is_needed = |has: u64| outgoing.is_needed(&BTreeMap::from([(NodeId(4), has)]), 100);
    assert!(!is_needed(0), "nothing is under way");
    let transfer = outgoing.begin(four);
    sleep(2 * TIMEOUT).await;
    assert!(is_needed(0), "it takes long");
    drop(transfer);
    sleep(TIMEOUT / 2).await;
    assert!(is_needed(0), "the rest may follow");
    // The rest came. Now it gets the log.
    for has in [60, 80, 99] {
        assert!(is_needed(has));
        sleep(TIMEOUT * 3 / 4).await;
    }
    assert!(!is_needed(100));

    drop(outgoing.begin(four));
    assert!(is_needed(0));
    sleep(TIMEOUT).await;
    assert!(!is_needed(0), "it did not come back");
    let _transfer = outgoing.begin(five);
    assert!(!is_needed(0), "node 5 is no member any more");
}

/// Returns how many snapshots a learner got over a slow link while `count` messages were written, and by how
/// many entries the leader's latest snapshot moved before the learner had the first one.
async fn snapshots_over_a_slow_line(count: usize) -> (usize, u64) {
    let mut cluster = Cluster::with(3, |node| Options {
        limits: Limits {
            snapshot_entries: 50,
            keep_entries: 5,
            transfer_stall: Duration::from_secs(15),
            ..Limits::default()
        },
        ..Options::new(node)
    })
    .await;
    cluster.join(4).await;
    let leader = cluster.leader().await;
    cluster.isolate(4);
    let text = "x".repeat(400);
    let large = (0..300).map(|_| cluster.send_message(leader, &text));
    for written in join_all(large).await {
        written.unwrap();
    }
    for _ in 0..20 {
        cluster.send_message(leader, "short").await.unwrap();
    }
    let first = cluster.node(leader);
    first.replica.snapshot_now().await.unwrap();
    until("purged", &first.replica, |it| it.purged_index > 20).await;
    let before = first.replica.status().snapshot_index;

    let mut events = cluster.node(4).replica.commits();
    let transfers = || first.network.sent().transfers;
    let tried = transfers();
    cluster.hub.heal();
    // The snapshot takes several seconds.
    let slow = Link {
        bytes_per_second: Some(30_000),
        ..Link::default()
    };
    cluster.hub.set_link(PeerId(leader), PeerId(4), slow);
    eventually("a transfer", || async {
        (transfers() > tried).then_some(())
    })
    .await;
    for _ in 0..count {
        cluster.send_message(leader, "short").await.unwrap();
    }
    let written = first.replica.status().committed_index;
    let learner = &cluster.node(4).replica;
    until("the snapshot", learner, |it| it.applied_index >= before).await;
    let moved = first.replica.status().snapshot_index - before;
    until("caught up", learner, |it| it.applied_index >= written).await;
    let installed = std::iter::from_fn(|| events.try_recv().ok());
    (installed.filter(|it| it.events.is_none()).count(), moved)
}

/// The leader's next snapshot was due after 50 entries. Then the log behind the first one would have been gone,
/// and the learner would have needed the second one as well, and so on.
#[tokio::test(start_paused = true)]
async fn slow_a_slow_peer_needs_one_snapshot_however_much_is_written_meanwhile() {
    assert_eq!(snapshots_over_a_slow_line(120).await, (1, 0));
}

/// Otherwise, a slow peer would fill the leader's disk.
#[tokio::test(start_paused = true)]
async fn slow_the_log_that_is_kept_for_a_slow_peer_has_a_limit() {
    let (_, moved) = snapshots_over_a_slow_line(250).await;
    assert!(moved >= 200, "{moved}");
}

/// More failures than a replica survives deaths.
const REJECTIONS: u64 = 7;

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_cannot_be_taken_is_tried_again() {
    let cluster = Cluster::of(1).await;
    cluster.send_message(1, "before").await.unwrap();
    let node = cluster.node(1);
    node.builds.failures.store(REJECTIONS, Ordering::Relaxed);
    node.replica.snapshot_now().await.unwrap();
    assert_eq!(node.builds.failures.load(Ordering::Relaxed), 0);
    cluster.send_message(1, "after").await.unwrap();
    assert_eq!(cluster.settled().await, ["before", "after"]);
}

/// Neither the sender nor the receiver may stop.
#[tokio::test(start_paused = true)]
async fn slow_a_snapshot_that_cannot_be_sent_or_installed_is_tried_again() {
    let short = |node| Options {
        limits: Limits {
            keep_entries: 5,
            ..Limits::default()
        },
        ..Options::new(node)
    };
    for is_sender in [true, false] {
        let cluster = Cluster::with(3, short).await;
        let behind = cluster.follower().await;
        cluster.isolate(behind);
        let leader = cluster.leader_among(&cluster.others(behind)).await;
        for number in 0..40 {
            cluster
                .send_message(leader, &format!("number {number}"))
                .await
                .unwrap();
        }
        for id in cluster.others(behind) {
            let replica = &cluster.node(id).replica;
            replica.snapshot_now().await.unwrap();
            until("purged", replica, |it| it.purged_index > 20).await;
        }
        let flaky = if is_sender { leader } else { behind };
        let failures = &cluster.node(flaky).builds.failures;
        failures.store(REJECTIONS - 2, Ordering::Relaxed);
        cluster.hub.heal();
        // openraft waits half a minute before it calls an unreachable peer again.
        let replica = &cluster.node(behind).replica;
        until("caught up", replica, |it| it.applied_index > 40).await;
        assert_eq!(cluster.settled().await.len(), 40);
        assert_eq!(failures.load(Ordering::Relaxed), 0);
        assert_eq!(cluster.leader().await, leader, "nobody had to be replaced");
    }
}

#[tokio::test(start_paused = true)]
async fn a_replica_on_corrupt_data_stops_at_once() {
    let cluster = Cluster::of(3).await;
    let hit = cluster.leader().await;
    let node = cluster.node(hit);
    *node.builds.corruption.lock() = Some("a wrong checksum".to_owned());
    until("stopped", &node.replica, |it| {
        it.stopped
            .as_ref()
            .is_some_and(|reason| reason.contains("a wrong checksum"))
    })
    .await;
    let rejected = node.read(Consistency::Local).await;
    assert!(matches!(rejected, Err(Error::Stopped { .. })));
    let others = cluster.others(hit);
    let new = cluster.leader_among(&others).await;
    cluster.send_message(new, "without it").await.unwrap();
}
