//! Peers that are dead, silent, restarted or at a new address.
use std::net::UdpSocket;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc as blocking;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};
use transport::endpoint::Endpoint;
use transport::network::{Error, Network as _, PeerId};

use crate::support::*;

#[tokio::test]
async fn an_unknown_peer_is_unreachable_at_once() {
    let one = Cluster::new().node(1);
    for peer in [1, 2] {
        soon(Duration::from_secs(1), || is_unreachable(&one, peer)).await;
    }
}

/// Returns how long a node takes to find out that a peer cannot be reached.
async fn is_unreachable(one: &Endpoint, peer: u64) -> Duration {
    let started = Instant::now();
    let response = bounded(call_peer(one, peer, URGENT, b"")).await;
    assert!(
        matches!(response, Err(Error::Unreachable { .. })),
        "{response:?}"
    );
    started.elapsed()
}

#[tokio::test]
async fn a_dead_peer_is_unreachable_soon_and_then_at_once() {
    // These sockets never respond, like machines without power.
    let dead: Vec<UdpSocket> = (0..5).map(|_| UdpSocket::bind(LOOPBACK).unwrap()).collect();
    let one = Cluster::new().node(1);
    let next = AtomicU64::new(2);
    soon(Duration::from_secs(5), || {
        let peer = next.fetch_add(1, Ordering::Relaxed);
        let address = dead[usize::try_from(peer - 2).unwrap()].local_addr();
        one.set_address(PeerId(peer), address.unwrap());
        is_unreachable(&one, peer)
    })
    .await;
    let peer = next.load(Ordering::Relaxed) - 1;
    for _ in 0..10 {
        soon(Duration::from_millis(500), || is_unreachable(&one, peer)).await;
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn a_peer_that_was_closed_and_started_again_is_found() {
    let cluster = Cluster::new();
    let identity = cluster.identity(2);
    let one = cluster.node(1);
    let mut two = bind(identity.clone(), LOOPBACK).unwrap();
    let address = two.local_addr();
    one.set_address(PeerId(2), address);
    for round in 0..3 {
        two.serve(echo());
        for service in SERVICES {
            let response = bounded(call_peer(&one, 2, service, b"x")).await;
            assert_eq!(response.unwrap(), "x", "round {round}");
        }
        bounded(two.close()).await;
        drop(two);
        two = bind_again(&identity, address).await;
    }
}

#[tokio::test]
async fn a_peer_that_crashed_and_started_again_is_found_before_the_idle_time() {
    // Without the reset the old connection stays open for the idle time of five seconds.
    soon(Duration::from_secs(3), found_after_a_crash).await;
}

/// Returns how long a node takes to reach a peer that crashed and started again.
async fn found_after_a_crash() -> Duration {
    let cluster = Cluster::new();
    let identity = cluster.identity(2);
    let one = cluster.node(1);
    // A separate runtime stops without a last message, as a killed process does.
    let (report, reported) = blocking::channel();
    let first = identity.clone();
    let doomed = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    doomed.spawn(async move {
        let two = bind(first, LOOPBACK).unwrap();
        two.serve(echo());
        report.send(two.local_addr()).unwrap();
        std::future::pending::<()>().await;
        drop(two);
    });
    let address = reported.recv().unwrap();
    one.set_address(PeerId(2), address);
    bounded(call_peer(&one, 2, FORWARD, b"before"))
        .await
        .unwrap();
    tokio::task::spawn_blocking(move || doomed.shutdown_timeout(PLENTY))
        .await
        .unwrap();

    let two = bind_again(&identity, address).await;
    two.serve(echo());
    let started = Instant::now();
    let response = loop {
        let response = call_peer(&one, 2, FORWARD, b"after").await;
        if response.is_ok() || started.elapsed() > PLENTY {
            break response;
        }
    };
    assert_eq!(response.unwrap(), "after");
    started.elapsed()
}

#[tokio::test]
async fn a_silent_connection_is_given_up_before_the_idle_time() {
    soon(Duration::from_secs(4), given_up_after_a_cut).await;
}

/// Returns how long a node keeps a connection on which nothing arrives any more.
async fn given_up_after_a_cut() -> Duration {
    let cluster = Cluster::new();
    let (one, two) = cluster.pair(echo());
    let wire = Wire::to(two.local_addr()).await;
    one.set_address(PeerId(2), wire.address);
    bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();

    wire.cut(true);
    let started = Instant::now();
    let timeout = Duration::from_millis(200);
    let mut lost = 0;
    loop {
        match one.request(PeerId(2), FORWARD, Bytes::new(), timeout).await {
            Err(Error::NoResponse { .. }) => lost += 1,
            Err(Error::Unreachable { .. }) => break,
            other => panic!("{other:?}"),
        }
        assert!(started.elapsed() < PLENTY);
    }
    let took = started.elapsed();
    // If this machine stood still, the idle time may have ended before.
    assert!(
        lost >= 3 || took > 5 * timeout,
        "given up after {lost} timeouts"
    );

    wire.cut(false);
    let started = Instant::now();
    while call_peer(&one, 2, FORWARD, b"x").await.is_err() {
        assert!(started.elapsed() < PLENTY, "not found again");
    }
    took
}

#[tokio::test]
async fn a_slow_handler_costs_no_connection() {
    let (one, two) = Cluster::new().pair(handlers(|_, body, _| async move {
        if body.is_empty() {
            sleep(PLENTY).await;
        }
        Ok(body)
    }));
    let wire = Wire::to(two.local_addr()).await;
    one.set_address(PeerId(2), wire.address);
    // The short timeouts below must not include the handshake.
    bounded(call_peer(&one, 2, URGENT, b"x")).await.unwrap();
    let unhurried = tokio::spawn({
        let one = one.clone();
        async move {
            // This fails early if the connection is dropped.
            let slow = one.request(PeerId(2), FORWARD, Bytes::new(), Duration::from_secs(3));
            slow.await
        }
    });
    for _ in 0..8 {
        let timeout = Duration::from_millis(250);
        let response = one.request(PeerId(2), URGENT, Bytes::new(), timeout).await;
        assert!(
            matches!(response, Err(Error::NoResponse { .. })),
            "{response:?}"
        );
    }
    let trip = one.round_trip(PeerId(2));
    assert!(trip.is_some(), "the connection was dropped");
    let slow = bounded(unhurried).await.unwrap();
    assert!(
        matches!(&slow, Err(Error::NoResponse { reason, .. }) if reason.contains("time")),
        "{slow:?}"
    );
}

#[tokio::test]
async fn a_peer_that_moved_is_found_at_its_new_address() {
    let cluster = Cluster::new();
    let (one, old) = cluster.pair(echo());
    bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();
    let new = cluster.node(2);
    new.serve(handlers(|_, _, _| async { Ok("new".into()) }));
    one.set_address(PeerId(2), new.local_addr());
    assert_eq!(one.address(PeerId(2)), Some(new.local_addr()));
    assert_eq!(
        bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap(),
        "new"
    );
    bounded(old.close()).await;
    assert_eq!(
        bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap(),
        "new"
    );
}

#[tokio::test]
async fn many_callers_share_one_dial() {
    let cluster = Cluster::new();
    let (one, two) = cluster.pair(echo());
    let mut requested = tokio::task::JoinSet::new();
    for _ in 0..50 {
        let one = one.clone();
        requested.spawn(async move { call_peer(&one, 2, URGENT, b"x").await.unwrap() });
    }
    bounded(requested.join_all()).await;
    assert_eq!(two.connections(), 1);
}
