//! Graceful shutdown, and a connection limit that idle clients cannot exhaust.
use std::time::{Duration, Instant};

use api_common::options::Options;
use reqwest::multipart::{Form, Part};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use crate::support::clip::H264;
use crate::support::node::{CONNECTIONS_MAX, Cluster, TIMEOUT, options};

/// The stop comes during an upload. It is slow but not stalled, so it is finished and responded.
#[tokio::test]
async fn a_stop_finishes_what_is_in_flight() {
    let mut cluster = Cluster::one().await;
    let client = cluster.client();
    let user = client.register("anna").await;
    let (chunks, body) = mpsc::channel::<Result<Vec<u8>, std::io::Error>>(1);
    let body = futures_util::stream::unfold(body, async |mut body| {
        body.recv().await.map(|chunk| (chunk, body))
    });
    let form = Form::new()
        .text("token", user.token.clone())
        .text("title", "last")
        .part(
            "data",
            Part::stream(reqwest::Body::wrap_stream(Box::pin(body))),
        );
    let uploading = client.clone();
    let upload = tokio::spawn(async move { uploading.upload(form).await });
    let (first, rest) = H264.split_at(100);
    chunks.send(Ok(first.to_vec())).await.unwrap();
    while cluster.first().load.in_flight() == 0 {
        tokio::task::yield_now().await;
    }
    let address = cluster.first().address;
    let server = cluster.nodes[0].stop();
    // New connections are rejected.
    let rejected = async {
        while TcpStream::connect(address).await.is_ok() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, rejected).await.unwrap();
    assert!(!server.is_finished());
    // The pauses are the speed of the line: this takes longer than a stalled connection may.
    for piece in rest.chunks(rest.len().div_ceil(50)) {
        tokio::time::sleep(Duration::from_millis(100)).await;
        chunks.send(Ok(piece.to_vec())).await.unwrap();
    }
    drop(chunks);
    upload.await.unwrap().ok();
    tokio::time::timeout(TIMEOUT, server)
        .await
        .unwrap()
        .unwrap()
        .unwrap();
}

/// nginx and AWS keep idle connections to a node for 60 s, Google for 600 s. A node that closed them
/// earlier would break off requests.
#[tokio::test]
async fn a_connection_may_be_idle_for_a_time_that_can_be_set() {
    assert!(Options::default().idle_timeout_ms > 600_000);
    let mut options = options();
    options.idle_timeout_ms = 700;
    let cluster = Cluster::with(1, options).await;
    let mut stream = TcpStream::connect(cluster.first().address).await.unwrap();
    let begun = Instant::now();
    stream
        .write_all(b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n")
        .await
        .unwrap();
    let mut response = Vec::new();
    let closed = stream.read_to_end(&mut response);
    tokio::time::timeout(Duration::from_secs(10), closed)
        .await
        .expect("the server closes it")
        .unwrap();
    assert!(response.starts_with(b"HTTP/1.1 200"));
    assert!(begun.elapsed() >= Duration::from_millis(700));
}

/// Browsers use HTTP/2 for HTTPS.
#[tokio::test]
async fn an_idle_connection_with_http_2_is_closed_as_well() {
    let mut options = options();
    options.idle_timeout_ms = 700;
    let cluster = Cluster::with(1, options).await;
    let begun = Instant::now();
    let mut stream = TcpStream::connect(cluster.first().address).await.unwrap();
    // The preface, no settings, and `GET /healthz` as stream 1.
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend([0, 0, 0, 4, 0, 0, 0, 0, 0]);
    bytes.extend([0, 0, 12, 1, 5, 0, 0, 0, 1]);
    bytes.extend(b"\x82\x86\x04\x08/healthz");
    stream.write_all(&bytes).await.unwrap();
    let mut kinds = Vec::new();
    let until_closed = async {
        let mut head = [0; 9];
        while stream.read_exact(&mut head).await.is_ok() {
            let length = u16::from_be_bytes([head[1], head[2]]);
            let mut payload = vec![0; length.into()];
            stream.read_exact(&mut payload).await.unwrap();
            kinds.push(head[3]);
            // The server requests a response to its ping before it closes.
            if head[3] == 6 && head[4] == 0 {
                let mut response = vec![0, 0, 8, 6, 1, 0, 0, 0, 0];
                response.extend(payload);
                stream.write_all(&response).await.unwrap();
            }
        }
    };
    let closed = tokio::time::timeout(Duration::from_secs(10), until_closed);
    closed.await.expect("the server closes it");
    let headers = 1;
    let go_away = 7;
    assert!(
        kinds.contains(&headers) && kinds.contains(&go_away),
        "{kinds:?}"
    );
    assert!(begun.elapsed() >= Duration::from_millis(700));
}

/// There are more idle connections than the limit, and one waiting poll. A new request still gets through,
/// and the poll is served.
#[tokio::test]
async fn idle_connections_block_no_client() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let polling = {
        let client = client.clone();
        let anna = anna.clone();
        let wait = "1&wait_ms=3000";
        tokio::spawn(async move { client.chat(&anna, berta.id, wait).await })
    };
    while cluster.first().load.in_flight() == 0 {
        tokio::task::yield_now().await;
    }
    let address = cluster.first().address;
    let mut idle = Vec::new();
    for _ in 0..CONNECTIONS_MAX + 50 {
        idle.push(TcpStream::connect(address).await.unwrap());
    }
    let another = reqwest::Client::new().get(format!("http://{address}/healthz"));
    let response = tokio::time::timeout(Duration::from_secs(10), another.send()).await;
    assert!(response.unwrap().unwrap().status().is_success());
    assert!(polling.await.unwrap().is_empty());
}

/// Sends a `POST` of `declared` bytes, of which only `sent` arrive, and returns the head of the response.
async fn post_part(stream: &mut TcpStream, path: &str, declared: usize, sent: &str) -> String {
    let request =
        format!("POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {declared}\r\n\r\n{sent}");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let byte = tokio::time::timeout(TIMEOUT, stream.read_u8()).await;
        head.push(byte.unwrap().unwrap());
    }
    let head = String::from_utf8(head).unwrap();
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap().parse().unwrap()];
    stream.read_exact(&mut body).await.unwrap();
    head
}

/// The node may never read the rest, so a client or a proxy must not plan to reuse the connection.
#[tokio::test]
async fn a_response_that_precedes_the_end_of_its_request_closes_the_connection() {
    let cluster = Cluster::one().await;
    let large = 16 << 20;
    for path in ["/healthz", "/v1/sessions"] {
        let mut stream = TcpStream::connect(cluster.first().address).await.unwrap();
        // A complete request keeps the connection, whether or not its handler reads the body.
        let head = post_part(&mut stream, path, 2, "{}").await;
        assert!(!head.contains("connection: close"), "{head}");
        let head = post_part(&mut stream, path, large, "{").await;
        assert!(head.contains("connection: close"), "{head}");
        if head.starts_with("HTTP/1.1 413") {
            // Many clients read the response only after they have sent everything.
            stream.write_all(&vec![b' '; large - 1]).await.unwrap();
            assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
        } else {
            assert_eq!(path, "/healthz");
        }
    }
}

#[tokio::test]
async fn the_listener_uses_bbr_or_the_operator_is_advised() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let socket = socket2::SockRef::from(&listener).try_clone().unwrap();
    let is_available = socket.set_tcp_congestion(b"bbr").is_ok();
    socket.set_tcp_congestion(b"reno").unwrap();
    let bounds = api::Bounds::new(&options(), CONNECTIONS_MAX, TIMEOUT).unwrap();
    api::serve(listener, axum::Router::new(), async {}, bounds)
        .await
        .unwrap();
    assert_eq!(
        socket.tcp_congestion().unwrap().starts_with(b"bbr"),
        is_available
    );
    assert_eq!(api::bbr_advice().is_none(), is_available);
}
