//! Measures the effect of many hostile or slow clients on other clients, compared with an
//! undisturbed node.
//!
//! Only with `YIN_RELEASE`, on two idle CPUs: one for the node and one for the clients.
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use harness::client::{Client, Login, clip, expect_response};
use harness::cluster::Node;
use harness::wait::{self, TIMEOUT};
use reqwest::{Method, Url};
use tests::processors::PinnedNode;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use crate::abuse::connections::{CONNECTIONS, allow_open_files};

const OUTSIDER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 10);
const LOGIN: &str = "/douyin/user/login/";
/// The measured user uploads more often than a person does.
const MANY_UPLOADS: &str = "[api.limits]\nupload_per_user = { per_second = 0, burst = 0 }\n";
const HALF_UPLOAD: &str = "half an upload";
/// Half of the default of `api.upload.parallel_max`. The node closes the connections of all further ones.
const UPLOADS_OF_ONE_CLIENT: usize = 32;
const SAMPLES: usize = 41;
const VIDEO_BYTES: u32 = 20_000_000;

async fn start() -> PinnedNode {
    let config = format!("{MANY_UPLOADS}[media]\njobs_max = 0\n");
    let pinned = PinnedNode::start(&config).await;
    allow_open_files();
    pinned
}

/// Opens a connection with a small buffer, sends `text`, and reads nothing.
async fn send_and_stop(node: &Node, from: Ipv4Addr, text: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_recv_buffer_size(4_096).expect("a small buffer");
    // Otherwise its port stays taken for a minute, and the next crowd needs half a minute to find free ones.
    socket.set_zero_linger().expect("a reset at its end");
    socket.bind((from, 0).into()).expect("a loopback address");
    let mut stream = socket.connect(node.http).await.expect("connected");
    // The node closes connections of a client that has too many.
    let _ = stream.write_all(text.as_bytes()).await;
    stream
}

fn get(target: &str) -> String {
    format!("GET {target} HTTP/1.1\r\nHost: x\r\n\r\n")
}

/// Publishes a video of 20 MB that differs from those with other numbers. Returns its path.
async fn publish_large(client: &Client, author: &Login, number: u8) -> String {
    let video = harness::clip::with_filler(&clip(), &vec![number; VIDEO_BYTES as usize]);
    expect_response(
        "a large video",
        client.publish(author, "large", video).await,
    );
    let feed = client.get_newest("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str().expect("a URL");
    Url::parse(url).expect("a URL").path().to_owned()
}

async fn time_of(work: impl Future) -> Duration {
    let begun = Instant::now();
    work.await;
    begun.elapsed()
}

async fn median(mut work: impl AsyncFnMut(usize)) -> Duration {
    let mut times = Vec::new();
    for number in 0..SAMPLES {
        times.push(time_of(work(number)).await);
    }
    times.sort();
    times[SAMPLES / 2]
}

async fn log_in(client: &Client, name: &str) {
    let parameters = [("username", name), ("password", "secret-1")];
    expect_response("a login", client.try_post(LOGIN, &parameters).await);
}

/// Returns the medians of a feed, a like, a login and an upload of the user anna.
async fn medians(client: &Client, anna: &Login) -> [Duration; 4] {
    let feed = client.get("/douyin/feed/", &[]).await;
    let video = feed["video_list"][0]["id"].as_u64().expect("a video");
    let like = |number: usize| client.favorite(anna, video, number.is_multiple_of(2));
    let upload = || client.publish(anna, "small", clip());
    [
        median(async |_| drop(client.get("/douyin/feed/", &[]).await)).await,
        median(async |number| drop(expect_response("a like", like(number).await))).await,
        median(async |_| log_in(client, "anna").await).await,
        median(async |_| drop(expect_response("an upload", upload().await))).await,
    ]
}

/// Returns the longest time of some health checks, each on a new connection.
async fn slowest_health_check(node: &Node) -> Duration {
    let mut slowest = Duration::ZERO;
    for _ in 0..SAMPLES {
        let check = async {
            let mut stream = send_and_stop(node, Ipv4Addr::LOCALHOST, &get("/healthz")).await;
            let mut begins = [0; 12];
            stream.read_exact(&mut begins).await.expect("a response");
            assert_eq!(&begins, b"HTTP/1.1 200");
        };
        slowest = slowest.max(time_of(check).await);
    }
    slowest
}

/// Returns what a hostile client sends on each connection before it stops, by kind.
fn hostile_texts(outsider: &Login, partner: &Login, video: &str) -> [(&'static str, String); 7] {
    let token = &outsider.token;
    let post = |path: &str, kind: &str, begins: &str| {
        format!(
            "POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\nContent-Type: {kind}\r\n\r\n{begins}"
        )
    };
    let part = |name: &str| format!("--b\r\nContent-Disposition: form-data; name={name}\r\n\r\n");
    let upload = [
        format!("{}{token}\r\n", part("\"token\"")),
        format!("{}half\r\n", part("\"title\"")),
        part("\"data\"; filename=\"a.mp4\""),
    ];
    let poll = format!(
        "/douyin/message/chat/?token={token}&to_user_id={}&wait_ms=20000",
        partner.id
    );
    let form = "application/x-www-form-urlencoded";
    let multipart = "multipart/form-data; boundary=b";
    [
        ("silent", String::new()),
        ("half a head", "GET /douyin/feed/ HTTP/1.1\r\nHo".to_owned()),
        ("half a login", post(LOGIN, form, "username=a")),
        (
            HALF_UPLOAD,
            post("/douyin/publish/action/", multipart, &upload.concat()),
        ),
        ("idle", get("/healthz")),
        ("long poll", get(&poll)),
        ("paused player", get(video)),
    ]
}

/// Waits until the node has used next to no CPU time for a moment: it has dealt with what came.
async fn settle(node: &Node) {
    let pid = node.process.as_ref().expect("it runs").pid();
    let ticks = || {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("it runs");
        // proc_pid_stat(5): fields 14 and 15 are the time in user and kernel mode.
        let times = stat.split(' ').skip(13).take(2);
        times
            .map(|it| it.parse::<u64>().expect("a number"))
            .sum::<u64>()
    };
    wait::until("a node with little to do", 3 * TIMEOUT, || async {
        let before = ticks();
        tokio::time::sleep(Duration::from_millis(300)).await;
        (ticks() - before < 10).then_some(())
    })
    .await;
}

/// Returns how many connections to the node's HTTP port are open at its end.
fn open_connections(node: &Node) -> usize {
    const ESTABLISHED: &str = "01";
    let port = format!(":{:04X}", node.http.port());
    let table = std::fs::read_to_string("/proc/net/tcp").expect("the kernel lists them");
    let is_open = |line: &&str| {
        let fields: Vec<&str> = line.split_whitespace().take(4).collect();
        matches!(fields[..], [_, here, _, ESTABLISHED] if here.ends_with(&port))
    };
    table.lines().filter(is_open).count()
}

#[tokio::test]
#[ignore = "long: measures a release build (YIN_RELEASE)"]
async fn beside_ten_thousand_connections_others_are_at_most_twice_as_slow() {
    let pinned = start().await;
    let node = &pinned.cluster.nodes[0];
    let client = node.client();
    let anna = client.register("anna").await;
    let outsider = client.register("outsider").await;
    let video = publish_large(&client, &anna, 0).await;
    // Fills the feed, so that each later one is as long.
    for _ in 0..2 {
        medians(&client, &anna).await;
    }
    let mut harmful = Vec::new();
    for (kind, text) in hostile_texts(&outsider, &anna, &video) {
        settle(node).await;
        let alone = medians(&client, &anna).await;
        let mut held = Vec::with_capacity(CONNECTIONS);
        let begun = Instant::now();
        for _ in 0..CONNECTIONS {
            held.push(send_and_stop(node, OUTSIDER, &text).await);
        }
        settle(node).await;
        let arrived = begun.elapsed();
        let health = slowest_health_check(node).await;
        let beside = medians(&client, &anna).await;
        let open = open_connections(node);
        println!(
            "{kind}, arrived in {arrived:.1?}, {open} still open: feed, like, login, upload {alone:.1?} alone, {beside:.1?} beside; \
             /healthz within {health:.1?}"
        );
        // The node rejects most logins and uploads of one client, and closes their connections.
        let open_min = if kind == HALF_UPLOAD {
            UPLOADS_OF_ONE_CLIENT
        } else {
            1_000
        };
        assert!(open > open_min, "the crowd was gone before it was measured");
        let is_slow = alone.iter().zip(beside).any(|(one, two)| two > 2 * *one);
        if is_slow || health > Duration::from_millis(100) {
            harmful.push(kind);
        }
    }
    assert!(harmful.is_empty(), "{harmful:?} kept others waiting");
}

/// Returns the median time until a player has the first megabyte of a video.
async fn start_of_video(client: &Client, video: &str) -> Duration {
    median(async |_| {
        let request = client.raw(Method::GET, video);
        let response = request.header("range", "bytes=0-999999").send().await;
        let bytes = response
            .expect("a response")
            .bytes()
            .await
            .expect("its body");
        assert_eq!(bytes.len(), 1_000_000);
    })
    .await
}

#[tokio::test]
#[ignore = "long: measures a release build (YIN_RELEASE)"]
async fn five_thousand_paused_players_take_little_time_and_memory() {
    const PLAYERS: usize = 5_000;
    let pinned = start().await;
    let node = &pinned.cluster.nodes[0];
    let client = node.client();
    let process = node.process.as_ref().expect("it runs");
    let anna = client.register("anna").await;
    let mut videos = Vec::new();
    for number in 0..=50 {
        videos.push(publish_large(&client, &anna, number).await);
    }
    let other = videos.pop().expect("one more than the players watch");
    let alone = start_of_video(&client, &other).await;
    let before = process.memory().await.expect("it runs");
    let mut paused = Vec::new();
    let addresses = (1..=100).map(|network| Ipv4Addr::new(127, 1, network, 1));
    for (address, video) in addresses.cycle().zip(videos.iter().cycle()).take(PLAYERS) {
        let mut stream = send_and_stop(node, address, &get(video)).await;
        let mut begins = [0; 1_024];
        stream.read_exact(&mut begins).await.expect("it begins");
        assert!(begins.starts_with(b"HTTP/1.1 200"));
        paused.push(stream);
    }
    settle(node).await;
    let beside = start_of_video(&client, &other).await;
    expect_response("an upload", client.publish(&anna, "small", clip()).await);
    let each = async || {
        let grown = process
            .memory()
            .await
            .expect("it runs")
            .saturating_sub(before);
        grown / PLAYERS as u64
    };
    let at_first = each().await;
    // An allocator returns free memory after some seconds.
    let is_small = || async { Some(each().await).filter(|bytes| *bytes <= 64_000) };
    let later = wait::within(TIMEOUT, is_small).await;
    let open = open_connections(node);
    println!(
        "a video starts in {alone:.1?} alone, {beside:.1?} beside {open} connections; bytes for each: \
         {at_first} at first, then {later:?}"
    );
    assert!(open >= PLAYERS && beside <= 2 * alone && later.is_some());
}

#[tokio::test]
#[ignore = "long: measures a release build (YIN_RELEASE)"]
async fn a_new_user_logs_in_beside_a_hundred_addresses_that_never_pause() {
    let pinned = start().await;
    let node = &pinned.cluster.nodes[0];
    let at = |address: [u8; 4]| Client::at_address(node.url(), Some(address.into()));
    for name in ["anna", "outsider"] {
        node.client().register(name).await;
    }
    let responses = Arc::<AtomicUsize>::default();
    let mut crowd = JoinSet::new();
    for network in 1..=100 {
        let client = at([127, 1, network, 1]);
        let responses = Arc::clone(&responses);
        crowd.spawn(async move {
            let parameters = [("username", "outsider"), ("password", "secret-1")];
            loop {
                drop(client.try_post(LOGIN, &parameters).await);
                responses.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    wait::until("two rounds of the crowd", TIMEOUT, || async {
        (responses.load(Ordering::Relaxed) >= 200).then_some(())
    })
    .await;
    let mut slowest = Duration::ZERO;
    for network in 1..=20 {
        let newcomer = at([127, 2, network, 1]);
        slowest = slowest.max(time_of(log_in(&newcomer, "anna")).await);
    }
    println!("the slowest of 20 logins took {slowest:.1?}");
    assert!(slowest <= Duration::from_secs(3));
}
