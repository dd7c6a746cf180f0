//! Unauthenticated peers, and authenticated peers that violate the protocol.
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use transport::endpoint::{BindError, Endpoint, Options};
use transport::network::{Error, Handlers, Network as _, PeerId};

use crate::support::*;

/// Handlers that count the requests that reach them.
fn counting() -> (Handlers, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    let calls = count.clone();
    let handlers = handlers(move |_, body, _| {
        calls.fetch_add(1, Ordering::SeqCst);
        async move { Ok(body) }
    });
    (handlers, count)
}

/// A well-formed urgent request to service 1.
fn request() -> Vec<u8> {
    let mut bytes = vec![1, 0, 0, 0, 14, 1, 1];
    bytes.extend(0_u64.to_be_bytes());
    bytes.extend(5000_u32.to_be_bytes());
    bytes
}

/// Sends `bytes` on a new stream and returns the response.
async fn try_stream(connection: &quinn::Connection, bytes: &[u8]) -> Option<Vec<u8>> {
    let (mut send, mut receive) = connection.open_bi().await.ok()?;
    send.write_all(bytes).await.ok()?;
    send.finish().ok()?;
    bounded(receive.read_to_end(1 << 20)).await.ok()
}

#[tokio::test]
async fn a_peer_tries_larger_datagrams_only_if_this_node_allows_it() {
    let cluster = Cluster::new();
    let identity = cluster.identity(2);
    for discovers_mtu in [true, false] {
        let options = Options {
            listen: LOOPBACK,
            advertise: None,
            discovers_mtu,
            identity: cluster.identity(1),
            admission: None,
        };
        let node = Endpoint::bind(options).unwrap();
        node.serve(counting().0);
        let connection = raw_client(&cluster, Some(&identity), b"yin/1", node.local_addr());
        let connection = connection.await.unwrap();
        try_stream(&connection, &request()).await.unwrap();
        let probes = connection.stats().path.sent_plpmtud_probes;
        assert_eq!(probes > 0, discovers_mtu);
    }
}

#[tokio::test]
async fn a_known_peer_may_call_by_hand() {
    let cluster = Cluster::new();
    let (handlers, calls) = counting();
    let (_one, two) = cluster.pair(handlers);
    let identity = cluster.identity(3);
    let connection = raw_client(&cluster, Some(&identity), b"yin/1", two.local_addr());
    let response = try_stream(&connection.await.unwrap(), &request())
        .await
        .unwrap();
    assert_eq!(response[..4], [0, 0, 0, 14]);
    assert_eq!(calls.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn nobody_without_a_certificate_gets_a_byte_in() {
    let cluster = Cluster::new();
    let (handlers, calls) = counting();
    let (_one, two) = cluster.pair(handlers);
    let connection = raw_client(&cluster, None, b"yin/1", two.local_addr())
        .await
        .unwrap();
    assert_eq!(try_stream(&connection, &request()).await, None);
    let (code, reason) = closed_with(&connection).await;
    assert_eq!(
        (code, reason.contains("no certificate was presented")),
        (1, true),
        "{reason}"
    );
    // The join protocol accepts only join requests.
    let connection = raw_client(&cluster, None, b"yin-join/1", two.local_addr())
        .await
        .unwrap();
    let response = try_stream(&connection, &request()).await.unwrap();
    assert_eq!(response[..2], [1, 1], "a refusal");
    let other = raw_client(&cluster, None, b"http/3", two.local_addr()).await;
    assert!(other.is_err());
    assert_eq!(calls.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn a_node_of_another_authority_gets_nowhere() {
    let ours = Cluster::new();
    let theirs = Cluster::new();
    let (handlers, calls) = counting();
    let (_one, two) = ours.pair(handlers);
    // Same cluster id, but another CA.
    let foreign = theirs.node(3);
    foreign.serve(echo());
    meet(&[&foreign, &two]);
    for (from, to) in [(&foreign, 2), (&two, 3)] {
        let response = bounded(call_peer(from, to, FORWARD, b"x")).await;
        assert!(
            matches!(response, Err(Error::Unreachable { .. })),
            "{response:?}"
        );
    }
    // This client trusts the node, but the node does not trust its certificate.
    let identity = theirs.identity(3);
    let connection = raw_client(&ours, Some(&identity), b"yin/1", two.local_addr()).await;
    if let Ok(connection) = connection {
        assert_eq!(try_stream(&connection, &request()).await, None);
        bounded(connection.closed()).await;
    }
    assert_eq!(calls.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn a_node_at_anothers_address_is_not_taken_for_it() {
    let cluster = Cluster::new();
    let (handlers, calls) = counting();
    let one = cluster.node(1);
    let three = cluster.node(3);
    three.serve(handlers);
    one.set_address(PeerId(2), three.local_addr());
    let response = bounded(call_peer(&one, 2, FORWARD, b"for two only")).await;
    assert!(
        matches!(response, Err(Error::Unreachable { .. })),
        "{response:?}"
    );
    assert_eq!(calls.load(Ordering::SeqCst), 0);
    one.set_address(PeerId(3), three.local_addr());
    bounded(call_peer(&one, 3, FORWARD, b"for three"))
        .await
        .unwrap();
}

#[tokio::test]
async fn a_nodes_own_id_from_elsewhere_is_rejected() {
    let cluster = Cluster::new();
    let (handlers, calls) = counting();
    let (_one, two) = cluster.pair(handlers);
    let reference = cluster.identity(2);
    let connection = raw_client(&cluster, Some(&reference), b"yin/1", two.local_addr())
        .await
        .unwrap();
    assert_eq!(try_stream(&connection, &request()).await, None);
    assert_eq!(closed_with(&connection).await.0, 1);
    assert_eq!(calls.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn malformed_frames_cost_their_sender_the_connection_and_nobody_else() {
    let cluster = Cluster::new();
    let (one, two) = cluster.pair(echo());
    bounded(call_peer(&one, 2, FORWARD, b"x")).await.unwrap();
    let mut wrong_version = request();
    wrong_version[5] = 9;
    let malformed: [(&[u8], &str); 6] = [
        (&[0], "stream kind 0"),
        (&[77, 1, 2, 3], "stream kind 77"),
        (&[1, 0, 0, 0, 1, 1], "too short"),
        (&[2, 0xff, 0xff, 0xff, 0xff], "too long"),
        (&[3, 0x7f, 0, 0, 0, 1], "too long"),
        (&wrong_version, "version 9"),
    ];
    let identity = cluster.identity(3);
    for (bytes, word) in malformed {
        let connection = raw_client(&cluster, Some(&identity), b"yin/1", two.local_addr());
        let connection = connection.await.unwrap();
        assert_eq!(try_stream(&connection, bytes).await, None);
        let (code, reason) = closed_with(&connection).await;
        assert_eq!((code, reason.contains(word)), (2, true), "{reason}");
    }
    // A cut frame and an empty stream break no rule, so the connection stays open.
    let connection = raw_client(&cluster, Some(&identity), b"yin/1", two.local_addr());
    let connection = connection.await.unwrap();
    for bytes in [&[][..], &[1], &[2, 0, 0], &[5, 0, 0, 0, 99, 1, 1]] {
        assert_eq!(
            try_stream(&connection, bytes).await.unwrap_or_default(),
            b""
        );
    }
    let response = try_stream(&connection, &request()).await;
    assert!(response.is_some());
    for service in SERVICES {
        assert_eq!(
            bounded(call_peer(&one, 2, service, b"x")).await.unwrap(),
            "x"
        );
    }
}

#[tokio::test]
async fn a_malformed_message_costs_the_connection() {
    let cluster = Cluster::new();
    let (_one, two) = cluster.pair(echo());
    let identity = cluster.identity(3);
    for bytes in [vec![9, 1, 2], vec![], vec![1; 80_000]] {
        let connection = raw_client(&cluster, Some(&identity), b"yin/1", two.local_addr());
        let connection = connection.await.unwrap();
        let mut stream = connection.open_uni().await.unwrap();
        // The other end may close during the write.
        let _ = stream.write_all(&bytes).await;
        let _ = stream.finish();
        assert_eq!(closed_with(&connection).await.0, 2);
    }
}

#[tokio::test]
async fn an_identity_whose_parts_do_not_fit_does_not_start() {
    let cluster = Cluster::new();
    let good = cluster.identity(1);
    let other = cluster.identity(2);
    let foreign = Cluster::new().identity(1);
    let mut wrong = vec![good.clone(); 5];
    wrong[0].key = other.key.clone();
    wrong[1].peer = PeerId(9);
    wrong[2].ca_certificate = foreign.ca_certificate.clone();
    wrong[3].cluster_id = "other".into();
    wrong[4].certificate = b"junk".to_vec();
    for (number, identity) in wrong.into_iter().enumerate() {
        match bind(identity, LOOPBACK) {
            Err(BindError::Identity(_)) => {}
            Err(error) => panic!("case {number}: {error}"),
            Ok(_) => panic!("case {number} was bound"),
        }
    }
    assert!(bind(good, LOOPBACK).is_ok());
}

#[tokio::test]
async fn a_node_reports_where_it_is() {
    let cluster = Cluster::new();
    let bind = |listen: &str, advertise: Option<&str>| {
        Endpoint::bind(Options {
            listen: listen.parse().unwrap(),
            advertise: advertise.map(|address| address.parse().unwrap()),
            discovers_mtu: true,
            identity: cluster.identity(1),
            admission: None,
        })
    };
    assert!(matches!(
        bind("0.0.0.0:0", None),
        Err(BindError::NoAdvertise(_))
    ));
    assert!(matches!(
        bind("127.0.0.1:0", Some("0.0.0.0:7")),
        Err(BindError::NoAdvertise(_))
    ));
    let one = bind("0.0.0.0:0", Some("127.0.0.1:0")).unwrap();
    assert_ne!(one.local_addr().port(), 0);
    let two = bind("127.0.0.1:0", Some("10.1.2.3:999")).unwrap();
    assert_eq!(two.local_addr(), "10.1.2.3:999".parse().unwrap());
    let taken = bind(&one.local_addr().to_string(), None);
    assert!(matches!(taken, Err(BindError::Socket { .. })));
}
