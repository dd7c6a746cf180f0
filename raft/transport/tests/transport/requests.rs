//! Requests and responses of every traffic class.
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Barrier, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use transport::network::{
    Error, HandlerError, Network as _, PeerId, SentCounts, Service, TrafficClass,
};

use crate::support::*;

#[tokio::test]
async fn every_traffic_class_responds_and_identifies_the_caller() {
    let (one, _two) = Cluster::new().pair(handlers(|from, body, _| async move {
        Ok([format!("{from}:").as_bytes(), &body].concat().into())
    }));
    for service in SERVICES {
        let response = bounded(call_peer(&one, 2, service, b"hello")).await;
        assert_eq!(response.unwrap(), "1:hello", "{service:?}");
    }
    assert!(one.round_trip(PeerId(2)).is_some());
    let sent = SentCounts {
        requests: 4,
        ..SentCounts::default()
    };
    assert_eq!(one.sent(), sent);
}

#[tokio::test]
async fn both_peers_call_each_other() {
    let (one, two) = Cluster::new().pair(echo());
    one.serve(echo());
    assert_eq!(
        bounded(call_peer(&one, 2, FORWARD, b"a")).await.unwrap(),
        "a"
    );
    assert_eq!(
        bounded(call_peer(&two, 1, FORWARD, b"b")).await.unwrap(),
        "b"
    );
}

#[tokio::test]
async fn a_rejection_carries_the_handlers_words() {
    let reject = handlers(|_, _, _| async { Err(HandlerError("not the leader".into())) });
    let (one, _two) = Cluster::new().pair(reject);
    for service in SERVICES {
        let rejected = Error::Rejected {
            peer: PeerId(2),
            reason: "not the leader".into(),
        };
        assert_eq!(
            bounded(call_peer(&one, 2, service, b"")).await,
            Err(rejected)
        );
    }
}

#[tokio::test]
async fn an_unknown_service_is_rejected_with_a_reason() {
    let (one, _two) = Cluster::new().pair(echo());
    for class in [
        TrafficClass::Urgent,
        TrafficClass::Log,
        TrafficClass::Forward,
    ] {
        let response = bounded(call_peer(&one, 2, service(99, class, "newer"), b"")).await;
        match response {
            Err(Error::Rejected { reason, .. }) => {
                assert!(reason.contains("service 99"), "{reason}");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn requests_wait_until_the_peer_serves() {
    let cluster = Cluster::new();
    let one = cluster.node(1);
    let two = cluster.node(2);
    meet(&[&one, &two]);
    let requested = tokio::spawn(async move { call_peer(&one, 2, FORWARD, b"early").await });
    sleep(Duration::from_millis(100)).await;
    assert!(!requested.is_finished());
    two.serve(echo());
    assert_eq!(bounded(requested).await.unwrap().unwrap(), "early");
}

#[tokio::test]
async fn log_requests_begin_in_order_and_none_waits_for_the_one_before_it() {
    const AT_ONCE: u8 = 50;
    let order = Arc::new(Mutex::new(Vec::new()));
    let seen = order.clone();
    // Each of these waits until `AT_ONCE` requests have arrived.
    let barrier = Arc::new(Barrier::new(usize::from(AT_ONCE)));
    let (one, _two) = Cluster::new().pair(handlers(move |_, body, _| {
        let seen = seen.clone();
        let barrier = barrier.clone();
        async move {
            let number = body[0];
            seen.lock().push(number);
            if number > 0 {
                barrier.wait().await;
                sleep(Duration::from_millis(u64::from(number % 3))).await;
            }
            Ok(body)
        }
    }));
    // Connect first: callers that wait for a dial may continue in any order.
    bounded(call_peer(&one, 2, LOG, &[0])).await.unwrap();
    let mut requested = JoinSet::new();
    for number in 1..=4 * AT_ONCE {
        let one = one.clone();
        requested.spawn(async move {
            let response = call_peer(&one, 2, LOG, &[number]).await.unwrap();
            assert_eq!(response[..], [number]);
        });
    }
    bounded(requested.join_all()).await;
    assert_eq!(*order.lock(), (0..=4 * AT_ONCE).collect::<Vec<u8>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_forwarded_requests_are_handled_at_once() {
    // Every handler waits until all requests have arrived.
    let barrier = Arc::new(Barrier::new(1000));
    let (one, _two) = Cluster::new().pair(handlers(move |_, body, _| {
        let barrier = barrier.clone();
        async move {
            barrier.wait().await;
            Ok(body)
        }
    }));
    let mut requested = JoinSet::new();
    for number in 0..1000_u32 {
        let one = one.clone();
        requested.spawn(async move {
            let body = number.to_be_bytes();
            assert_eq!(call_peer(&one, 2, FORWARD, &body).await.unwrap()[..], body);
        });
    }
    bounded(requested.join_all()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_forwarded_requests_than_fit_wait_their_turn() {
    let busy = Arc::new(AtomicUsize::new(0));
    let most = Arc::new(AtomicUsize::new(0));
    let peak = most.clone();
    let (one, _two) = Cluster::new().pair(handlers(move |_, body, _| {
        let busy = busy.clone();
        let most = most.clone();
        async move {
            most.fetch_max(busy.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            until("a hundred at once", || most.load(Ordering::SeqCst) >= 100).await;
            // More arrive meanwhile, unless the limit holds them back.
            sleep(Duration::from_millis(150)).await;
            busy.fetch_sub(1, Ordering::SeqCst);
            Ok(body)
        }
    }));
    let mut requested = JoinSet::new();
    for _ in 0..5000 {
        let one = one.clone();
        requested.spawn(async move {
            // The last request waits for all others.
            let response = one.request(PeerId(2), FORWARD, Bytes::new(), 3 * PLENTY);
            response.await.unwrap()
        });
    }
    assert_eq!(bounded(requested.join_all()).await.len(), 5000);
    let peak = peak.load(Ordering::SeqCst);
    assert!((100..=1024).contains(&peak), "{peak} at once");
}

#[tokio::test]
async fn a_slow_forwarded_request_holds_up_no_other() {
    let (one, _two) = Cluster::new().pair(handlers(|_, body, _| async move {
        if body == "slow" {
            sleep(PLENTY).await;
        }
        Ok(body)
    }));
    let slow = tokio::spawn({
        let one = one.clone();
        async move { call_peer(&one, 2, FORWARD, b"slow").await }
    });
    for _ in 0..10 {
        assert_eq!(
            bounded(call_peer(&one, 2, FORWARD, b"quick"))
                .await
                .unwrap(),
            "quick"
        );
    }
    assert!(!slow.is_finished());
    slow.abort();
}

/// Sends a request that is not served. Returns the time that its handler was given, and how long it ran. It
/// does not even begin if this machine stalls for the whole time.
async fn unacknowledged(service: Service, timeout: Duration) -> Option<(Duration, Duration)> {
    let (dropped, was_dropped) = oneshot::channel::<()>();
    let dropped = Mutex::new(Some(dropped));
    let begun = Arc::new(Mutex::new(None));
    let seen = begun.clone();
    let (one, _two) = Cluster::new().pair(handlers(move |_, _, left| {
        *seen.lock() = Some(left);
        let alive = dropped.lock().take();
        async move {
            sleep(3 * PLENTY).await;
            drop(alive);
            Ok(Bytes::new())
        }
    }));
    let started = Instant::now();
    let response = bounded(one.request(PeerId(2), service, Bytes::new(), timeout)).await;
    assert!(
        matches!(response, Err(Error::NoResponse { .. })),
        "{service:?}: {response:?}"
    );
    assert!(started.elapsed() >= timeout);
    let left = (*begun.lock())?;
    assert!(left <= timeout, "{left:?}");
    // The channel closes when the handler's future is dropped.
    bounded(was_dropped).await.unwrap_err();
    Some((left, started.elapsed()))
}

#[tokio::test]
async fn the_deadline_goes_along_and_ends_the_handler() {
    'services: for service in SERVICES {
        // A busy machine needs more time.
        for timeout in [300, 1_000, 3_000, 5_000].map(Duration::from_millis) {
            if let Some((left, ran)) = unacknowledged(service, timeout).await
                && left > timeout / 6
                && ran < 3 * timeout
            {
                continue 'services;
            }
        }
        panic!("{service:?}: the handler is given too little time, or runs on");
    }
}

#[tokio::test]
async fn slow_large_bodies_pass_and_oversized_ones_are_rejected_with_a_reason() {
    let (one, _two) = Cluster::new().pair(handlers(|_, body, _| async move {
        if body == "too much" {
            return Ok(vec![0; (64 << 20) + 1].into());
        }
        Ok(body)
    }));
    let large = Bytes::from(vec![7; 10 << 20]);
    for service in SERVICES {
        let response = one.request(PeerId(2), service, large.clone(), PLENTY);
        assert_eq!(bounded(response).await.unwrap(), large, "{service:?}");
    }
    let too_large = Bytes::from(vec![7; (64 << 20) + 1]);
    let response = bounded(one.request(PeerId(2), FORWARD, too_large, PLENTY)).await;
    assert!(
        matches!(&response, Err(Error::Rejected { reason, .. }) if reason.contains("67108865 bytes"))
    );
    let response = bounded(call_peer(&one, 2, FORWARD, b"too much")).await;
    assert!(
        matches!(&response, Err(Error::Rejected { reason, .. }) if reason.contains("67108865 bytes"))
    );
    assert_eq!(
        bounded(call_peer(&one, 2, FORWARD, b"still there"))
            .await
            .unwrap(),
        "still there"
    );
}

#[tokio::test]
async fn closing_ends_requests_and_releases_handlers() {
    let held = Arc::new(());
    let hold = held.clone();
    let (one, two) = Cluster::new().pair(handlers(move |_, body, _| {
        let _held = hold.clone();
        async move { Ok(body) }
    }));
    bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();
    bounded(two.close()).await;
    until("handlers dropped", || Arc::strong_count(&held) == 1).await;
    let response = bounded(call_peer(&one, 2, FORWARD, b"")).await;
    assert!(matches!(response, Err(Error::Unreachable { .. })));
    bounded(one.close()).await;
    let response = bounded(call_peer(&one, 2, FORWARD, b"x")).await;
    assert!(
        matches!(response, Err(Error::Unreachable { .. })),
        "{response:?}"
    );
}
