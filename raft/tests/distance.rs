//! Tests that high latency, slow disks and slow links do not cause elections.
use std::time::Duration;

use futures_util::future::join_all;
use model::account::token::TokenHash;
use model::id::NodeId;
use tokio::time::{Instant, sleep};
use transport::memory::Link;
use transport::network::PeerId;

use crate::interface::{Consistency, Role};
use crate::options::{Options, Timing};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::commands::TOKEN;
use crate::tests::support::wait::until;

/// Half a round trip between two continents.
const FAR: Duration = Duration::from_millis(90);
/// Dozens of elections would fit into this time.
const LONG: Duration = Duration::from_secs(40);

fn wan(node: NodeId) -> Options {
    Options {
        timing: Timing::wan(),
        ..Options::new(node)
    }
}

/// Node 1 has the other profile.
fn mixed(node: NodeId) -> Options {
    match node.0 {
        1 => Options::new(node),
        _ => wan(node),
    }
}

/// Moves all nodes apart.
fn spread(cluster: &Cluster, delay: Duration) {
    let far = Link {
        delay,
        ..Link::default()
    };
    for from in cluster.nodes.keys() {
        for to in cluster.others(*from) {
            cluster.hub.set_link(PeerId(*from), PeerId(to), far);
        }
    }
}

/// Returns the node that leads now, and its term.
async fn leadership(cluster: &Cluster) -> (u64, u64) {
    let leader = cluster.leader().await;
    (leader, cluster.node(leader).replica.status().term)
}

#[tokio::test(start_paused = true)]
async fn slow_no_profile_elects_without_need_over_long_lines() {
    for make in [Options::new, wan, mixed] {
        let cluster = Cluster::with(3, make).await;
        spread(&cluster, FAR);
        let before = leadership(&cluster).await;
        // Without writes, only the responses to heartbeats show the leader that it has a quorum.
        sleep(LONG).await;
        cluster.send_message(before.0, "still here").await.unwrap();
        assert_eq!(leadership(&cluster).await, before);
        for id in cluster.nodes.keys() {
            let output = cluster.messages(*id, Consistency::Linearizable).await;
            assert_eq!(output, ["still here"]);
        }
        // And the next leader is as steady.
        cluster.isolate(before.0);
        let others = cluster.others(before.0);
        let next = cluster.leader_among(&others).await;
        cluster.send_message(next, "next").await.unwrap();
        cluster.hub.heal();
        spread(&cluster, FAR);
        let after = leadership(&cluster).await;
        sleep(LONG).await;
        assert_eq!(leadership(&cluster).await, after);
        assert_eq!(cluster.settled().await, ["still here", "next"]);
    }
}

#[tokio::test(start_paused = true)]
async fn far_writes_do_not_wait_for_each_other_with_the_profile_lan() {
    let cluster = &Cluster::with(3, Options::new).await;
    spread(cluster, FAR);
    let leader = cluster.leader().await;
    cluster.send_message(leader, "first").await.unwrap();
    let writes = (0..30).map(|number| async move {
        sleep(FAR / 2 * number).await;
        let began = Instant::now();
        cluster.send_message(leader, "far").await.unwrap();
        began.elapsed()
    });
    let longest = join_all(writes).await.into_iter().max().unwrap();
    assert!(longest < FAR * 5 / 2, "{longest:?}");
}

/// A binary search for the end of its log would take up to two round trips for each bit of the log's length.
#[tokio::test(start_paused = true)]
async fn slow_a_far_node_that_is_behind_catches_up_with_a_new_leader_in_a_few_round_trips() {
    let cluster = Cluster::raised(3).await;
    let old = cluster.leader().await;
    let others = Vec::from_iter(cluster.others(old));
    let next = others[0];
    let far = others[1];
    for number in 0..1_000 {
        if number == 300 {
            cluster.unplug(far);
        }
        cluster.send_message(old, "before").await.unwrap();
    }
    let replica = &cluster.node(old).replica;
    replica.transfer_leader(Some(NodeId(next))).await.unwrap();
    cluster.send_message(next, "after").await.unwrap();
    let applied = cluster.node(next).replica.status().applied_index;
    spread(&cluster, FAR);
    let began = Instant::now();
    let replica = &cluster.node(far).replica;
    until("the latest entry", replica, |it| {
        it.applied_index >= applied
    })
    .await;
    assert!(began.elapsed() < FAR * 2 * 7, "{:?}", began.elapsed());
}

/// A read shares no request that left before the read began. But it need not wait for the response to that one.
#[tokio::test(start_paused = true)]
async fn far_reads_do_not_wait_for_each_other() {
    let cluster = Cluster::raised(3).await;
    spread(&cluster, FAR);
    let leader = cluster.leader().await;
    let others = cluster.others(leader);
    let far = cluster.node(*others.first().unwrap());
    // A round trip to the leader, and up to two from there to a majority: openraft sends one heartbeat after
    // the other.
    let most = 6 * FAR + Duration::from_millis(40);
    for is_session in [false, true] {
        let reads = (0..60_u8).map(|number| async move {
            sleep(Duration::from_millis(11) * u32::from(number)).await;
            let consistency = if is_session {
                // Each client is new here.
                Consistency::Token(TokenHash([number; 32]))
            } else {
                Consistency::Linearizable
            };
            let began = Instant::now();
            far.read(consistency).await.unwrap();
            began.elapsed()
        });
        let longest = join_all(reads).await.into_iter().max().unwrap();
        assert!(longest <= most, "{longest:?}, of sessions: {is_session}");
    }
}

#[tokio::test(start_paused = true)]
async fn tokens_can_read_where_each_lease_expires_before_it_arrives() {
    const SATELLITE: Duration = Duration::from_millis(300);
    let cluster = Cluster::raised(3).await;
    spread(&cluster, SATELLITE);
    sleep(LONG).await;
    let leader = cluster.leader().await;
    let others = Vec::from_iter(cluster.others(leader));
    let session = Consistency::Token(TOKEN);
    for (number, writer) in [leader, others[0], others[1]].into_iter().enumerate() {
        cluster.send_message(writer, "hello").await.unwrap();
        for reader in &others {
            assert_eq!(cluster.messages(*reader, session).await.len(), number + 1);
        }
    }
    // A client that stays waits for a renewal that is already in progress, instead of up to three round trips.
    let mut times = Vec::new();
    for _ in 0..10 {
        let began = Instant::now();
        cluster.node(others[0]).read(session).await.unwrap();
        times.push(began.elapsed());
    }
    assert!(
        times[3..].iter().all(|it| *it <= 4 * SATELLITE),
        "{times:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn disks_that_stall_cost_neither_the_leader_nor_reads() {
    let cluster = Cluster::of(3).await;
    let before = leadership(&cluster).await;
    let leader = before.0;
    let others = cluster.others(before.0);
    cluster.send_message(leader, "before").await.unwrap();
    for id in &others {
        cluster.node(*id).log.stall(true);
    }
    let writing = cluster.send_message(leader, "late");
    let reading = async {
        sleep(Duration::from_secs(8)).await;
        let output = cluster.messages(leader, Consistency::Linearizable).await;
        for id in &others {
            cluster.node(*id).log.stall(false);
        }
        output
    };
    let (written, output) = tokio::join!(writing, reading);
    written.unwrap();
    assert_eq!(output, ["before"], "no majority had the write on its disks");
    assert_eq!(leadership(&cluster).await, before);
    assert_eq!(cluster.settled().await, ["before", "late"]);
}

#[tokio::test(start_paused = true)]
async fn a_learner_behind_a_slow_line_catches_up() {
    let mut cluster = Cluster::of(3).await;
    cluster.join(4).await;
    let before = leadership(&cluster).await;
    cluster.isolate(4);
    let text = "x".repeat(400);
    let writes = (0..300).map(|_| cluster.send_message(before.0, &text));
    for written in join_all(writes).await {
        written.unwrap();
    }
    let written = cluster.node(before.0).replica.status().committed_index;
    cluster.hub.heal();
    // What it lacks takes eight seconds, so an append does not end within an election timeout.
    let slow = Link {
        delay: FAR,
        bytes_per_second: Some(20_000),
        ..Link::default()
    };
    for other in cluster.others(4) {
        cluster.hub.set_link(PeerId(other), PeerId(4), slow);
    }
    let learner = &cluster.node(4).replica;
    until("caught up", learner, |it| it.applied_index >= written).await;
    assert_eq!(learner.status().role, Role::Learner);
    assert_eq!(leadership(&cluster).await, before);
}
