//! Tests that a client with many or slow connections cannot starve other clients.
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use reqwest::multipart::{Form, Part};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, timeout};

use crate::support::client::{Client, User};
use crate::support::clip::H264;
use crate::support::node::{CONNECTIONS_MAX, Cluster, options};

/// An address that the node takes for another machine.
const fn from(last: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(127, 0, 0, last))
}

/// Enough for a busy machine, and less than the node waits for a silent connection.
const SOON: Duration = Duration::from_secs(9);

async fn connect(to: SocketAddr, from: IpAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((from, 0).into()).unwrap();
    socket.connect(to).await.unwrap()
}

/// Opens `count` connections and sends the same bytes on each.
async fn begin(to: SocketAddr, from: IpAddr, count: usize, bytes: &str) -> Vec<TcpStream> {
    let mut begun = Vec::new();
    for _ in 0..count {
        let mut stream = connect(to, from).await;
        // The node may have closed it already.
        let _ = stream.write_all(bytes.as_bytes()).await;
        begun.push(stream);
    }
    begun
}

async fn all_is_served(client: &Client, name: &str) -> User {
    let begun = Instant::now();
    let served = async {
        assert_eq!(client.get("/healthz").await.status, 200);
        client.get("/douyin/feed/").await.ok();
        client.register(name).await
    };
    let user = timeout(SOON, served).await.expect("served soon");
    // An upload waits for a child process of low priority.
    let published = timeout(harness::wait::TIMEOUT, client.publish(&user, name));
    published.await.expect("published");
    harness::tier::assert_fast(begun.elapsed(), SOON);
    user
}

#[tokio::test]
async fn slow_idle_and_partial_connections_block_no_other_client() {
    let cluster = Cluster::one().await;
    let address = cluster.first().address;
    let half_a_login = "POST /douyin/user/login/ HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\
                        Content-Type: application/x-www-form-urlencoded\r\n\r\nusername=a";
    let kinds = [
        "",
        "P",
        "GET /douyin/feed/ HTTP/1.1\r\nHo",
        half_a_login,
        "PRI * HTTP/2.0\r\n\r\n",
    ];
    for (number, kind) in kinds.into_iter().enumerate() {
        let held = begin(address, from(1), 2 * CONNECTIONS_MAX, kind).await;
        let name = format!("user{number}");
        all_is_served(&cluster.first().client_from(from(2)), &name).await;
        let own = cluster.first().client_from(from(1));
        let own = timeout(SOON, own.get("/healthz"))
            .await
            .expect("responded soon");
        assert_eq!(own.status, 200);
        drop(held);
    }
}

#[tokio::test]
async fn stalled_uploads_do_not_block_other_users() {
    let mut options = options();
    options.upload.parallel_max = 8;
    options.upload.stall_ms = 600_000;
    let cluster = Cluster::with(1, options).await;
    let slow = cluster.first().client_from(from(1));
    let user = slow.register("slow").await;
    let uploads: Vec<_> = (0..8)
        .map(|_| {
            let start =
                futures_util::stream::iter([Ok::<_, std::io::Error>(H264[..9_000].to_vec())]);
            let silence = futures_util::StreamExt::chain(start, futures_util::stream::pending());
            let form = Form::new()
                .text("token", user.token.clone())
                .text("title", "x")
                .part("data", Part::stream(reqwest::Body::wrap_stream(silence)));
            let slow = slow.clone();
            tokio::spawn(async move { slow.upload(form).await })
        })
        .collect();
    let spooled = async {
        while cluster.first().spooled() < 4 {
            tokio::task::yield_now().await;
        }
    };
    timeout(SOON, spooled)
        .await
        .expect("half of the places are taken");
    all_is_served(&cluster.first().client_from(from(2)), "quick").await;
    for upload in uploads {
        upload.abort();
    }
}

/// A clip of 8 MiB, which no buffer can hold.
fn long_clip() -> Vec<u8> {
    harness::clip::with_filler(H264, &vec![7; 8 << 20])
}

#[tokio::test]
async fn paused_players_stay_until_the_node_stops_and_then_hold_it_up_no_longer_than_seconds() {
    let mut cluster = Cluster::one().await;
    let client = cluster.client();
    let user = client.register("anna").await;
    let other = client.register("berta").await;
    let form = Form::new()
        .text("token", user.token.clone())
        .text("title", "long")
        .part("data", Part::bytes(long_clip()));
    client.upload(form).await.ok();
    let feed = client.get("/douyin/feed/").await.ok();
    let url = feed["video_list"][0]["play_url"]
        .as_str()
        .unwrap()
        .to_owned();
    let path = url
        .strip_prefix(&cluster.first().url(""))
        .unwrap()
        .to_owned();
    let address = cluster.first().address;
    let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n");
    let mut players = begin(address, from(1), 60, &request).await;
    for player in &mut players {
        player.read_exact(&mut [0; 12]).await.unwrap();
    }
    // One player continues after a pause and gets the whole video.
    let mut player = players.pop().unwrap();
    let mut played = Vec::new();
    let clip = long_clip();
    let whole = async {
        while !played.ends_with(&clip) {
            assert!(player.read_buf(&mut played).await.unwrap() > 0);
        }
    };
    timeout(SOON, whole).await.expect("it plays on");
    assert!(played.ends_with(&clip));

    let polling =
        tokio::spawn(async move { client.chat(&user, other.id, "1&wait_ms=20000").await });
    while cluster.first().load.in_flight() < 60 {
        tokio::task::yield_now().await;
    }
    let begun = Instant::now();
    cluster.first().draining.send_replace(true);
    let server = cluster.nodes[0].stop();
    timeout(SOON, server)
        .await
        .expect("it stops soon")
        .unwrap()
        .unwrap();
    assert!(begun.elapsed() < SOON);
    assert!(polling.await.unwrap().is_empty());
}
