//! Session leases and bounded-staleness reads on whole clusters: read-your-writes and monotonic
//! reads hold, and a client that stays on one node causes no inter-node requests.
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{join, join_all};
use model::account::{CodeHash, IssueResetCode, ResetPassword};
use model::id::NodeId;
use tokio::time::{Instant, sleep, timeout};
use transport::memory::Link;
use transport::network::{Network, PeerId};

use crate::interface::{Consistency, Error};
use crate::tests::support::cluster::Cluster;
use crate::tests::support::commands::TOKEN;
use crate::tests::support::wait::eventually;

/// Reads like an app that sends only its token. All messages of these tests are written with it.
const SESSION: Consistency = Consistency::Token(TOKEN);
/// Too short for a node that is cut off to be back.
const SOON: Duration = Duration::from_millis(300);

/// Reads at `id` until that node holds the session.
async fn stay(cluster: &Cluster, id: u64) {
    let node = cluster.node(id);
    eventually("the holder", || async {
        node.read(SESSION).await.unwrap();
        node.replica.read_at_once(TOKEN).unwrap()
    })
    .await;
}

/// Returns the leader, and the two other nodes.
async fn roles(cluster: &Cluster) -> [u64; 3] {
    let leader = cluster.leader().await;
    let others: Vec<u64> = cluster.others(leader).into_iter().collect();
    [leader, others[0], others[1]]
}

#[tokio::test(start_paused = true)]
async fn slow_reads_of_a_client_that_stays_contact_no_other_node() {
    let cluster = Cluster::raised(3).await;
    for id in 1..=3 {
        let node = cluster.node(id);
        cluster.send_message(id, "hello").await.unwrap();
        stay(&cluster, id).await;
        // The node may be renewing its lease.
        sleep(Duration::from_millis(10)).await;
        let before = node.network.sent();
        for _ in 0..100 {
            node.read(SESSION).await.unwrap();
        }
        assert_eq!(node.network.sent(), before, "node {id}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_a_write_is_read_at_another_node() {
    let cluster = Cluster::raised(3).await;
    for number in 0..120_u64 {
        // Sometimes the client stays for a while, sometimes it changes its node for each request.
        let writer = number % 3 + 1;
        let reader = number / 7 % 3 + 1;
        let text = format!("number {number}");
        cluster.send_message(writer, &text).await.unwrap();
        let output = cluster.messages(reader, SESSION).await;
        assert_eq!(output.last(), Some(&text), "at node {reader}");
        sleep(Duration::from_millis(number * 37 % 900)).await;
    }
}

/// Four clients share a token, and replication is slow in some directions.
#[tokio::test(start_paused = true)]
async fn slow_reads_with_one_token_never_go_back() {
    let cluster = Cluster::raised(3).await;
    for (from, to, ms) in [
        (1, 2, 1),
        (2, 1, 5),
        (1, 3, 40),
        (3, 1, 20),
        (2, 3, 30),
        (3, 2, 2),
    ] {
        let link = Link {
            delay: Duration::from_millis(ms),
            ..Link::default()
        };
        cluster.hub.set_link(PeerId(from), PeerId(to), link);
    }
    let newest = AtomicU64::new(0);
    let reader = |client: u64| {
        let cluster = &cluster;
        let newest = &newest;
        async move {
            for round in 0..150 {
                // Each client stays for five reads.
                let node = (round / 5 * 7 + client * 3) % 3 + 1;
                let seen = newest.load(Ordering::SeqCst);
                let index = cluster
                    .node(node)
                    .read(SESSION)
                    .await
                    .unwrap()
                    .position
                    .index;
                assert!(index >= seen, "client {client} saw {index} after {seen}");
                newest.fetch_max(index, Ordering::SeqCst);
                sleep(Duration::from_millis((round * 13 + client * 29) % 170)).await;
            }
        }
    };
    let writer = async {
        for round in 0..100 {
            let written = cluster.send_message(round % 3 + 1, "more").await.unwrap();
            newest.fetch_max(written.position.index, Ordering::SeqCst);
            sleep(Duration::from_millis(round * 11 % 130)).await;
        }
    };
    join(join_all((0..4).map(reader)), writer).await;
}

#[tokio::test(start_paused = true)]
async fn a_write_elsewhere_waits_for_a_holder_that_is_cut_off() {
    let cluster = Cluster::raised(3).await;
    let [leader, holder, _] = roles(&cluster).await;
    stay(&cluster, holder).await;
    cluster.isolate(holder);
    let began = Instant::now();
    let writing = cluster.send_message(leader, "elsewhere");
    tokio::pin!(writing);
    let early = timeout(Duration::from_millis(100), &mut writing).await;
    assert!(early.is_err(), "acknowledged at once");
    let alone = cluster.node(holder).replica.read_at_once(TOKEN).unwrap();
    assert!(alone.is_some(), "until then, the holder answers alone");
    writing.await.unwrap();
    let late = cluster.node(holder).replica.read(SESSION, SOON).await;
    assert!(matches!(late, Err(Error::Unavailable { .. })));
    assert!(began.elapsed() < Duration::from_secs(2));
    cluster.hub.heal();
    assert_eq!(cluster.messages(holder, SESSION).await, ["elsewhere"]);
}

/// The write does not carry the token: only its reply names the session.
#[tokio::test(start_paused = true)]
async fn a_password_reset_waits_for_the_holder_of_an_ended_session() {
    let cluster = Cluster::raised(3).await;
    let [leader, holder, _] = roles(&cluster).await;
    let view = cluster.node(leader).read(SESSION).await.unwrap().view;
    let user = model::account::token::user(&view, TOKEN).unwrap().unwrap();
    let replica = &cluster.node(leader).replica;
    let code = CodeHash([3; 32]);
    let issue = IssueResetCode {
        user,
        code,
        mailed_to: None,
    };
    replica.propose(issue.into(), SOON).await.unwrap();
    stay(&cluster, holder).await;
    cluster.isolate(holder);
    let reset = ResetPassword {
        user,
        code,
        password_hash: "new".to_owned(),
    };
    replica.propose(reset.into(), 10 * SOON).await.unwrap();
    let stale = cluster.node(holder).replica.read_at_once(TOKEN).unwrap();
    assert!(stale.is_none(), "the ended session can still read");
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_waits_for_a_lease_of_the_last_one() {
    let cluster = Cluster::raised(3).await;
    let [old, holder, new] = roles(&cluster).await;
    stay(&cluster, holder).await;
    cluster.isolate(holder);
    let to = Some(NodeId(new));
    cluster.node(old).replica.transfer_leader(to).await.unwrap();
    cluster.send_message(new, "newer").await.unwrap();
    let late = cluster.node(holder).replica.read(SESSION, SOON).await;
    assert!(matches!(late, Err(Error::Unavailable { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_hand_over_delays_no_write_even_while_a_node_is_dead() {
    let cluster = Cluster::raised(3).await;
    for is_dead in [false, true] {
        let [old, holder, new] = roles(&cluster).await;
        if is_dead {
            stay(&cluster, old).await;
            cluster.isolate(holder);
            // Its lease has ended, and the old leader knows it.
            sleep(Duration::from_secs(3)).await;
        } else {
            stay(&cluster, holder).await;
        }
        let to = Some(NodeId(new));
        cluster.node(old).replica.transfer_leader(to).await.unwrap();
        let began = Instant::now();
        cluster.send_message(new, "at once").await.unwrap();
        assert!(began.elapsed() < SOON, "{:?}", began.elapsed());
        cluster.hub.heal();
    }
}

#[tokio::test(start_paused = true)]
async fn a_planned_stop_delays_no_write() {
    for is_leader in [true, false] {
        let mut cluster = Cluster::raised(3).await;
        let [leader, follower, other] = roles(&cluster).await;
        let stopping = if is_leader { leader } else { follower };
        sleep(Duration::from_secs(2)).await;
        stay(&cluster, stopping).await;
        let replica = &cluster.node(stopping).replica;
        if is_leader {
            replica.transfer_leader(None).await.unwrap();
        }
        replica.yield_leases().await;
        cluster.kill(stopping).await;
        let began = Instant::now();
        cluster.send_message(other, "at once").await.unwrap();
        assert!(began.elapsed() < SOON, "{:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_crash_the_leases_are_over_when_the_next_leader_begins() {
    let mut cluster = Cluster::raised(3).await;
    let [old, holder, _] = roles(&cluster).await;
    stay(&cluster, holder).await;
    let others = cluster.others(old);
    cluster.kill(old).await;
    let new = cluster.leader_among(&others).await;
    let began = Instant::now();
    cluster.send_message(new, "after the crash").await.unwrap();
    assert!(began.elapsed() < SOON, "{:?}", began.elapsed());
    assert_eq!(cluster.messages(holder, SESSION).await, ["after the crash"]);
}

#[tokio::test(start_paused = true)]
async fn a_node_has_no_lease_when_it_is_removed() {
    let mut cluster = Cluster::raised(3).await;
    cluster.join(4).await;
    stay(&cluster, 4).await;
    let leader = cluster.leader().await;
    let planned_from = cluster.membership().await;
    let removed = cluster
        .node(leader)
        .replica
        .remove(NodeId(4), planned_from)
        .await;
    removed.unwrap();
    cluster.send_message(leader, "without it").await.unwrap();
    let late = cluster.node(4).replica.read(SESSION, SOON).await;
    assert!(matches!(late, Err(Error::Unavailable { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_cut_off_knows_how_old_it_is() {
    let cluster = Cluster::of(3).await;
    let [leader, id, _] = roles(&cluster).await;
    let node = cluster.node(id);
    let fresh = node.read(Consistency::Linearizable).await.unwrap();
    cluster.isolate(id);
    cluster.send_message(leader, "meanwhile").await.unwrap();
    sleep(Duration::from_secs(2)).await;
    let old = node.read(Consistency::Bounded(Duration::from_secs(3)));
    let old = old.await.unwrap();
    assert_eq!(old.complete_until, fresh.complete_until);
    let age = node.replica.age(old.complete_until).unwrap();
    assert!(age >= Duration::from_secs(2), "{age:?}");
    let bound = Consistency::Bounded(Duration::from_secs(1));
    let rejected = node.replica.read(bound, SOON).await;
    assert!(matches!(rejected, Err(Error::Unavailable { .. })));
    cluster.hub.heal();
    let newest = Consistency::Bounded(Duration::ZERO);
    assert_eq!(cluster.messages(id, newest).await, ["meanwhile"]);
}
