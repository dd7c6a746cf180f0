//! Tests that the in-memory network behaves like the real one.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Barrier, mpsc};
use tokio::time::{Instant, sleep};
use transport::memory::{Hub, Link, LinkFault, MemoryNetwork};
use transport::network::{Error, HandlerError, Handlers, Network, PeerId};

use crate::support::{BULK, FORWARD, LOG, PLENTY, SERVICES, bounded, echo, handlers, receiver};

fn pair(handlers: Handlers) -> (Hub, Arc<MemoryNetwork>, Arc<MemoryNetwork>) {
    let hub = Hub::new();
    let one = hub.join(PeerId(1));
    let two = hub.join(PeerId(2));
    two.serve(handlers);
    (hub, one, two)
}

async fn call_peer(from: &MemoryNetwork, to: u64, timeout: Duration) -> Result<Bytes, Error> {
    from.request(PeerId(to), FORWARD, "x".into(), timeout).await
}

#[tokio::test]
async fn it_responds_and_rejects() {
    let (_hub, one, _two) = pair(handlers(|from, body, _| async move {
        if body.is_empty() {
            return Err(HandlerError("empty".into()));
        }
        Ok([format!("{from}:").as_bytes(), &body].concat().into())
    }));
    for service in SERVICES {
        let response = one.request(PeerId(2), service, "hi".into(), PLENTY).await;
        assert_eq!(response.unwrap(), "1:hi");
        let rejected = one.request(PeerId(2), service, Bytes::new(), PLENTY).await;
        assert_eq!(
            rejected,
            Err(Error::Rejected {
                peer: PeerId(2),
                reason: "empty".into()
            })
        );
    }
    assert_eq!(one.sent().requests, 8);
}

#[tokio::test]
async fn cuts_and_delays_act_on_one_direction() {
    let (hub, one, two) = pair(echo());
    one.serve(echo());
    let delay = Duration::from_millis(70);
    hub.set_link(
        PeerId(1),
        PeerId(2),
        Link {
            delay,
            ..Link::default()
        },
    );
    let started = Instant::now();
    call_peer(&one, 2, PLENTY).await.unwrap();
    assert!(started.elapsed() >= delay, "{:?}", started.elapsed());
    assert_eq!(one.round_trip(PeerId(2)), Some(delay));

    let far = Link {
        delay: PLENTY,
        ..Link::default()
    };
    hub.set_link(PeerId(1), PeerId(2), far);
    let started = Instant::now();
    let late = call_peer(&one, 2, delay / 2).await;
    assert!(matches!(late, Err(Error::NoResponse { .. })), "{late:?}");
    assert!(started.elapsed() >= delay / 2, "{:?}", started.elapsed());

    hub.cut(PeerId(1), PeerId(2));
    for (from, to) in [(&one, 2), (&two, 1)] {
        let cut = call_peer(from, to, delay).await;
        assert!(matches!(cut, Err(Error::NoResponse { .. })), "{cut:?}");
    }
    let gone = Link {
        fault: LinkFault::Unreachable,
        ..Link::default()
    };
    hub.set_link(PeerId(1), PeerId(2), gone);
    assert!(matches!(
        call_peer(&one, 2, PLENTY).await,
        Err(Error::Unreachable { .. })
    ));
    hub.heal();
    call_peer(&one, 2, PLENTY).await.unwrap();
    call_peer(&two, 1, PLENTY).await.unwrap();
}

#[tokio::test]
async fn a_crashed_node_comes_back_with_new_handlers() {
    let (hub, one, two) = pair(echo());
    hub.leave(PeerId(2));
    assert!(matches!(
        call_peer(&one, 2, PLENTY).await,
        Err(Error::Unreachable { .. })
    ));
    assert!(matches!(
        call_peer(&two, 1, PLENTY).await,
        Err(Error::Unreachable { .. })
    ));
    let again = hub.join(PeerId(2));
    again.serve(handlers(|_, _, _| async { Ok("again".into()) }));
    assert_eq!(call_peer(&one, 2, PLENTY).await.unwrap(), "again");
    assert!(matches!(
        call_peer(&two, 1, PLENTY).await,
        Err(Error::Unreachable { .. })
    ));
}

#[tokio::test]
async fn log_requests_begin_in_order_and_none_waits_for_the_one_before_it() {
    let order = Arc::new(Mutex::new(Vec::new()));
    let seen = order.clone();
    // Every handler waits until all requests have arrived.
    let barrier = Arc::new(Barrier::new(10));
    let (_hub, one, _two) = pair(handlers(move |_, body, _| {
        let seen = seen.clone();
        let barrier = barrier.clone();
        async move {
            seen.lock().push(body[0]);
            barrier.wait().await;
            Ok(body)
        }
    }));
    let mut requested = tokio::task::JoinSet::new();
    for number in 0..10_u8 {
        let one = one.clone();
        requested.spawn(async move {
            let body = Bytes::copy_from_slice(&[number]);
            one.request(PeerId(2), LOG, body, PLENTY).await.unwrap();
        });
    }
    requested.join_all().await;
    assert_eq!(*order.lock(), (0..10).collect::<Vec<u8>>());
}

#[tokio::test]
async fn transfers_end_whole_or_broken() {
    let (report, mut reported) = mpsc::channel(4);
    let (hub, one, _two) = pair(receiver(move |_, _, mut chunks| {
        let report = report.clone();
        async move {
            report.send("begun").await.unwrap();
            let mut bytes = 0;
            while let Some(chunk) = chunks.recv().await {
                let Ok(chunk) = chunk else {
                    report.send("broken").await.unwrap();
                    return Err(HandlerError("broken".into()));
                };
                bytes += chunk.len();
            }
            report.send("whole").await.unwrap();
            Ok(Bytes::from(bytes.to_string()))
        }
    }));
    let (send, chunks) = mpsc::channel(10);
    for _ in 0..10 {
        send.send(Bytes::from_static(b"12345")).await.unwrap();
    }
    drop(send);
    let response = one
        .transfer(PeerId(2), BULK, Bytes::new(), chunks, PLENTY)
        .await;
    assert_eq!(response.unwrap(), "50");
    assert_eq!(bounded(reported.recv()).await, Some("begun"));
    assert_eq!(bounded(reported.recv()).await, Some("whole"));

    let (send, chunks) = mpsc::channel(10);
    let transfer = tokio::spawn({
        let one = one.clone();
        async move {
            one.transfer(PeerId(2), BULK, Bytes::new(), chunks, PLENTY)
                .await
        }
    });
    send.send(Bytes::from_static(b"12345")).await.unwrap();
    assert_eq!(bounded(reported.recv()).await, Some("begun"));
    transfer.abort();
    assert_eq!(bounded(reported.recv()).await, Some("broken"));

    let (send, chunks) = mpsc::channel(10);
    let stalled = Duration::from_millis(300);
    let transfer = one.transfer(PeerId(2), BULK, Bytes::new(), chunks, stalled);
    let cut = async {
        send.send(Bytes::from_static(b"12345")).await.unwrap();
        sleep(Duration::from_millis(100)).await;
        hub.cut(PeerId(1), PeerId(2));
        // On a machine that stood still, the transfer is given up by now.
        let _ = send.send(Bytes::from_static(b"12345")).await;
    };
    let (response, ()) = tokio::join!(transfer, cut);
    assert!(
        matches!(response, Err(Error::NoResponse { .. })),
        "{response:?}"
    );
    assert_eq!(bounded(reported.recv()).await, Some("begun"));
    assert_eq!(bounded(reported.recv()).await, Some("broken"));
}

#[tokio::test]
async fn messages_find_their_address() {
    let (hub, one, two) = pair(echo());
    let mut inbox = two.messages().unwrap();
    one.message(two.local_addr(), "hello".into());
    let message = inbox.recv().await.unwrap();
    assert_eq!(
        (message.from, message.address),
        (PeerId(1), one.local_addr())
    );
    hub.cut(PeerId(1), PeerId(2));
    one.message(two.local_addr(), "lost".into());
    hub.heal();
    one.message(two.local_addr(), "second".into());
    assert_eq!(inbox.recv().await.unwrap().body, "second");
}
