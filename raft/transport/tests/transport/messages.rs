//! Small messages: best effort, and they never block.
use std::net::UdpSocket;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout};
use transport::NoNode;
use transport::access::Access;
use transport::network::{Network as _, PeerId};

use crate::support::*;

#[tokio::test]
async fn a_message_reaches_an_address_whose_node_is_not_known() {
    let cluster = Cluster::new();
    let one = cluster.node(1);
    let two = cluster.node(2);
    let mut inbox = two.messages().unwrap();
    assert!(two.messages().is_none());
    one.message(two.local_addr(), "first".into());
    let message = bounded(inbox.recv()).await.unwrap();
    assert_eq!(
        (message.from, &message.body[..]),
        (PeerId(1), &b"first"[..])
    );
    // One port serves both directions, so the response arrives there.
    assert_eq!(message.address, one.local_addr());
    let mut responses = one.messages().unwrap();
    two.message(message.address, "second".into());
    assert_eq!(bounded(responses.recv()).await.unwrap().body, "second");
    assert_eq!((one.sent().messages, two.sent().messages), (1, 1));
}

#[tokio::test]
async fn a_connection_by_address_continues_when_the_node_becomes_known() {
    let cluster = Cluster::new();
    let one = cluster.node(1);
    let two = cluster.node(2);
    two.serve(echo());
    let mut inbox = two.messages().unwrap();
    one.message(two.local_addr(), "hello".into());
    bounded(inbox.recv()).await.unwrap();
    one.set_address(PeerId(2), two.local_addr());
    assert!(one.round_trip(PeerId(2)).is_some());
    bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();
    one.message(two.local_addr(), "again".into());
    bounded(inbox.recv()).await.unwrap();
    assert_eq!(two.connections(), 1);
}

#[tokio::test]
async fn a_node_that_claims_an_address_does_not_get_its_messages() {
    let cluster = Cluster::new();
    let one = cluster.node(1);
    let two = cluster.node(2);
    two.serve(echo());
    let mut inbox = two.messages().unwrap();
    for is_connected in [false, true] {
        // Gossip may report both, in any order.
        for peer in [PeerId(2), PeerId(3)] {
            one.set_address(peer, two.local_addr());
        }
        if is_connected {
            bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();
        }
        one.message(two.local_addr(), "hello".into());
        assert_eq!(bounded(inbox.recv()).await.unwrap().body, "hello");
    }
    let found = |address| one.node_at(address);
    assert_eq!(bounded(found(two.local_addr())).await, Ok(PeerId(2)));
    assert_eq!(bounded(found(one.local_addr())).await, Ok(PeerId(1)));
    let nobody = UdpSocket::bind(LOOPBACK).unwrap().local_addr().unwrap();
    let absent = bounded(found(nobody)).await;
    assert!(matches!(absent, Err(NoNode::Absent(_))), "{absent:?}");
    let unsent = bounded(found("[::1]:1".parse().unwrap())).await;
    assert!(matches!(unsent, Err(NoNode::Unsent(_))), "{unsent:?}");
    let mapped = format!("[::ffff:127.0.0.1]:{}", two.local_addr().port());
    assert_eq!(bounded(found(mapped.parse().unwrap())).await, Ok(PeerId(2)));
}

#[tokio::test]
async fn a_node_with_a_rejected_certificate_is_not_absent_but_a_foreign_one_is() {
    let cluster = Cluster::new();
    let one = cluster.node(1);
    let two = cluster.node(2);
    one.set_access(Access {
        renewals: [(PeerId(2), 2)].into(),
        ..Access::default()
    });
    let refused = bounded(one.node_at(two.local_addr())).await;
    assert!(matches!(refused, Err(NoNode::Refused(_))), "{refused:?}");
    let foreign = Cluster::new().node(2);
    let absent = bounded(one.node_at(foreign.local_addr())).await;
    assert!(matches!(absent, Err(NoNode::Absent(_))), "{absent:?}");
}

#[tokio::test]
async fn long_messages_pass_and_too_long_ones_are_dropped() {
    let cluster = Cluster::new();
    let one = cluster.node(1);
    let two = cluster.node(2);
    let mut inbox = two.messages().unwrap();
    one.message(two.local_addr(), Bytes::from(vec![1; 70_001]));
    let long = Bytes::from(vec![2; 65_507]);
    one.message(two.local_addr(), long.clone());
    assert_eq!(bounded(inbox.recv()).await.unwrap().body, long);
}

#[tokio::test]
async fn a_flood_to_a_dead_address_blocks_no_other_peer() {
    let cluster = Cluster::new();
    let (one, two) = cluster.pair(echo());
    let mut inbox = two.messages().unwrap();
    let dead = UdpSocket::bind(LOOPBACK).unwrap();
    soon(Duration::from_secs(5), || async {
        let started = Instant::now();
        for _ in 0..100_000 {
            one.message(dead.local_addr().unwrap(), Bytes::from_static(b"anyone?"));
        }
        started.elapsed()
    })
    .await;
    bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();
    // After the flood there is space again.
    bounded(async {
        loop {
            one.message(two.local_addr(), "still here".into());
            let got = timeout(Duration::from_millis(200), inbox.recv()).await;
            if matches!(got, Ok(Some(message)) if message.body == "still here") {
                break;
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_node_that_reads_no_messages_keeps_a_bounded_number() {
    let cluster = Cluster::new();
    let (one, two) = cluster.pair(echo());
    for number in 0..5000_u32 {
        one.message(
            two.local_addr(),
            Bytes::copy_from_slice(&number.to_be_bytes()),
        );
        if number % 50 == 0 {
            bounded(call_peer(&one, 2, URGENT, b"x")).await.unwrap();
        }
    }
    bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();
    let mut inbox = two.messages().unwrap();
    let mut kept = 0;
    while let Ok(Some(_)) = timeout(Duration::from_millis(200), inbox.recv()).await {
        kept += 1;
    }
    assert!((500..=1100).contains(&kept), "{kept} were kept");
}

#[tokio::test]
async fn a_quiet_connection_carries_messages_and_is_replaced_without_a_failed_request() {
    let cluster = Cluster::new();
    let one = cluster.node(1);
    let two = cluster.node(2);
    two.serve(echo());
    let mut inbox = two.messages().unwrap();
    one.set_address(PeerId(2), two.local_addr());
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(31)).await;
    tokio::time::resume();
    for _ in 0..3 {
        one.message(two.local_addr(), "hello".into());
        bounded(inbox.recv()).await.unwrap();
        bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();
    }
}
