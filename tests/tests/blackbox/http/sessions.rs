//! Clients that send only their token: staying on one node causes no inter-node requests, and switching
//! nodes preserves read-your-writes.
use std::time::Instant;

use harness::client::{Login, expect_response};
use harness::cluster::Node;
use harness::wait::{self, TIMEOUT};
use rustix::process::Signal;
use tests::cluster::Cluster;

const READS: u64 = 50;

/// Returns how often this node asked the leader because of clients' reads.
async fn rounds(node: &Node) -> u64 {
    let metrics = node.admin_output("metrics").await;
    let count = |name: &str| -> u64 {
        let mut lines = metrics.lines();
        let line = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        line.map_or(0, |count| count.parse().expect("a count"))
    };
    count("yin_raft_session_rounds_total") + count("yin_raft_barrier_rounds_total")
}

/// Reads at this node until that asks no other node any more. A busy machine may renew the lease too late, which
/// costs one request each time. A lease lasts a second, so quicker reads must cause none.
async fn stay(node: &Node, login: &Login) {
    let own = [("token", login.token.as_str())];
    let client = node.client();
    wait::until("reads that ask no other node", TIMEOUT, || async {
        let before = rounds(node).await;
        let begun = Instant::now();
        for _ in 0..READS {
            client.get("/douyin/user/", &own).await;
        }
        let expiries_max = begun.elapsed().as_secs().min(READS / 5);
        (rounds(node).await <= before + expiries_max).then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_a_client_that_stays_is_served_by_its_node_alone() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(3).await;
    let far = (cluster.leader().await + 1) % 3;
    let clients = cluster.clients();
    let ann = clients[far].register("ann").await;
    let bob = clients[far].register("bob").await;
    let own = [("token", ann.token.as_str())];
    for follows in [true, false, true] {
        stay(&cluster.nodes[far], &ann).await;
        // What it writes elsewhere is there at once.
        let elsewhere = &clients[(far + 1) % 3];
        expect_response("follow", elsewhere.follow(&ann, bob.id, follows).await);
        let profile = clients[far].get("/douyin/user/", &own).await;
        let followed = &profile["user"]["follow_count"];
        assert_eq!(followed, &u64::from(follows), "{profile}");
    }
}

/// While its process is stopped, a node does not notice that a client writes elsewhere.
#[tokio::test]
async fn slow_a_node_that_was_stopped_shows_nothing_old() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let far = (leader + 1) % 3;
    let clients = cluster.clients();
    let ann = clients[far].register("ann").await;
    let bob = clients[far].register("bob").await;
    stay(&cluster.nodes[far], &ann).await;
    let mut signal = |signal| {
        let process = cluster.nodes[far].process.as_mut();
        let sent = process.expect("it is running").signal(signal);
        sent.expect("a signal can be sent");
    };
    signal(Signal::STOP);
    expect_response("follow", clients[leader].follow(&ann, bob.id, true).await);
    let own = [("token", ann.token.as_str())];
    let reading = clients[far].get("/douyin/user/", &own);
    let (profile, ()) = tokio::join!(reading, async { signal(Signal::CONT) });
    assert_eq!(profile["user"]["follow_count"], 1, "{profile}");
}
