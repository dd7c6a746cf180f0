//! Outsiders must not lock others out, fill the log, or read the data directory.
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use harness::client::{Client, clip, expect_response};
use harness::cluster::Node;
use harness::process::words;
use harness::wait::{self, TIMEOUT};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use tests::cluster::Cluster;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use transport::identity::CertificateRequest;
use transport::join::{JoinError, JoinRequest, join};
use transport::token::PlainJoinToken;

/// The maximum number of connections that a node accepts.
pub(crate) const CONNECTIONS: usize = 10_000;
const OUTSIDER: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 9));

async fn connect(to: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((OUTSIDER, 0).into())?;
    socket.connect(to).await
}

/// Returns how long the slowest of a user's typical requests took.
async fn slowest(client: &Client, name: &str) -> Duration {
    let mut slowest = Duration::ZERO;
    let mut begun = Instant::now();
    let mut lap = || {
        slowest = slowest.max(begun.elapsed());
        begun = Instant::now();
        slowest
    };
    let login = client.register(name).await;
    lap();
    expect_response("an upload", client.publish(&login, name, clip()).await);
    lap();
    let feed = client.get("/douyin/feed/", &[]).await;
    lap();
    let video = feed["video_list"][0]["id"].as_u64().expect("a video");
    expect_response("a like", client.favorite(&login, video, true).await);
    lap()
}

/// Lets this process hold [`CONNECTIONS`].
pub(crate) fn allow_open_files() {
    let wanted = CONNECTIONS as u64 + 1_000;
    let limit = getrlimit(Resource::Nofile);
    if limit.maximum.is_some_and(|most| most < wanted) {
        panic!("this test needs {wanted} open files: raise `ulimit -Hn`");
    }
    let raised = Rlimit {
        current: Some(wanted),
        ..limit
    };
    setrlimit(Resource::Nofile, raised).expect("the soft limit can be raised");
}

/// The kernel drops a connection that finds the listener's queue full, and the client tries again after a second.
#[tokio::test]
async fn a_burst_of_connections_waits_for_a_node_that_stalls() {
    allow_open_files();
    let mut cluster = Cluster::start(1).await;
    let address = cluster.nodes[0].http;
    let process = cluster.nodes[0].process.as_mut().expect("it runs");
    process.signal(Signal::STOP).expect("it stands still");
    let mut burst = Vec::new();
    while burst.len() < 1_000
        && let Ok(stream) = tokio::time::timeout(TIMEOUT / 6, connect(address)).await
    {
        burst.push(stream.expect("connected"));
    }
    process.signal(Signal::CONT).expect("it continues");
    assert_eq!(burst.len(), 1_000);
}

#[tokio::test]
async fn slow_ten_thousand_connections_of_one_client_block_nobody() {
    allow_open_files();
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let alone = slowest(&node.client(), "alone").await;
    let (others, ready) = beside_a_crowd(node, "other").await;
    harness::tier::assert_fast(others, 2 * alone + Duration::from_secs(1));
    harness::tier::assert_fast(ready, Duration::from_secs(1));
}

/// Returns how long a user's slowest request and `/readyz` take while a client holds all connections.
async fn beside_a_crowd(node: &Node, name: &str) -> (Duration, Duration) {
    let half_a_login = "POST /douyin/user/login/ HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\
                        Content-Type: application/x-www-form-urlencoded\r\n\r\nusername=a";
    let mut held = Vec::with_capacity(CONNECTIONS);
    for number in 0..CONNECTIONS {
        let mut stream = connect(node.http).await.expect("connected");
        if number % 2 == 0 {
            // The node closes old connections for new ones.
            let _ = stream.write_all(half_a_login.as_bytes()).await;
        }
        held.push(stream);
    }
    let others = slowest(&node.client(), name).await;
    let begun = Instant::now();
    node.ready().await;
    (others, begun.elapsed())
}

/// Sends a GET request on a new connection from 127.0.1.`host`. Returns the head of the response in lower case.
async fn get_from(
    host: u8,
    node: &Node,
    path: &str,
    token: &str,
) -> (String, BufReader<TcpStream>) {
    let socket = TcpSocket::new_v4().expect("a socket");
    let address = SocketAddr::from(([127, 0, 1, host], 0));
    socket.bind(address).expect("an address of loopback");
    let mut stream = BufReader::new(socket.connect(node.http).await.expect("connected"));
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {token}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let head = read_until(&mut stream, "\r\n\r\n").await;
    (head.to_lowercase(), stream)
}

async fn read_until(stream: &mut BufReader<TcpStream>, end: &str) -> String {
    let mut text = String::new();
    let read = async {
        while !text.contains(end) {
            let bytes = stream.read_line(&mut text).await.expect("a line");
            assert!(bytes > 0, "the connection ended after {text:?}");
        }
    };
    tokio::time::timeout(TIMEOUT, read).await.expect("in time");
    text
}

#[tokio::test]
async fn a_full_node_keeps_its_viewers_and_sends_new_ones_elsewhere() {
    let mut cluster = Cluster::start(1).await;
    let mut tokens = Vec::new();
    for name in ["ada", "bob", "cem"] {
        tokens.push(cluster.nodes[0].client().register(name).await.token);
    }
    cluster.stop(0).await;
    cluster.configure("[api]\nconnections_max = 64\n");
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;

    let mut viewers = Vec::new();
    let rejection = loop {
        let host = u8::try_from(viewers.len() + 1).expect("a small number");
        assert!(host <= 65, "the limit does not apply");
        let token = &tokens[viewers.len() % tokens.len()];
        match get_from(host, node, "/v1/events", token).await {
            (head, stream) if head.starts_with("http/1.1 200") => viewers.push(stream),
            (head, _) => break head,
        }
    };
    assert!(viewers.len() >= 60, "{}: {rejection}", viewers.len());
    for part in ["http/1.1 503", "retry-after: 1", "connection: close"] {
        assert!(rejection.contains(part), "{rejection}");
    }
    for (host, path) in (100..).zip(["/", "/readyz", "/v1/me"]) {
        let (head, _) = get_from(host, node, path, &tokens[0]).await;
        assert!(head.starts_with("http/1.1 200"), "{path}: {head}");
    }
    for (host, path, status) in [
        (110, "/media/video/1-0000000000000000.mp4", "503"),
        (111, "/media/cover/1-0000000000000000.jpg", "404"),
    ] {
        let (head, _) = get_from(host, node, path, &tokens[0]).await;
        assert!(head.starts_with(&format!("http/1.1 {status}")), "{head}");
    }
    let warnings = node.query("status").expect("a status")["warnings"].to_string();
    assert!(warnings.contains("this node was full"), "{warnings}");
    for viewer in &mut viewers {
        read_until(viewer, "event: ping").await;
    }

    drop(viewers);
    wait::until("room for a viewer", TIMEOUT, || async {
        let (head, _) = get_from(200, node, "/v1/feeds/latest", &tokens[0]).await;
        head.starts_with("http/1.1 200").then_some(())
    })
    .await;
}

/// How many wrong join tokens are tried.
const WRONG: u8 = 50;

fn request(secret: [u8; 32], number: u8) -> JoinRequest {
    JoinRequest {
        secret,
        csr: CertificateRequest::generate().expect("a key").csr,
        incarnation: [number; 16],
        zone: "x".repeat(2_000),
        request: [number; 16],
        level: u32::MAX,
    }
}

#[tokio::test]
async fn slow_wrong_join_tokens_leave_nothing_in_the_log() {
    let mut cluster = Cluster::start(1).await;
    let token: PlainJoinToken = cluster.token.parse().expect("a token");
    let addresses = [cluster.nodes[0].cluster.to_string()];
    let applied = |cluster: &Cluster| {
        let status = cluster.nodes[0].query("status").expect("status");
        status["applied_index"].as_u64().expect("a number")
    };
    let before = applied(&cluster);
    for number in 0..WRONG {
        let wrong = request([number; 32], number);
        let rejected = join(&addresses, &token, wrong, TIMEOUT).await;
        assert!(
            matches!(rejected, Err(JoinError::Rejected(_))),
            "{rejected:?}"
        );
    }
    // A cluster adds some entries of its own, such as the mark in the bucket: the more, the longer this takes.
    let added = applied(&cluster) - before;
    assert!(
        added < u64::from(WRONG),
        "{added} entries for {WRONG} wrong tokens"
    );
    let new = cluster.add();
    cluster.nodes[new].ready().await;
}

/// All files that others than the owner may use.
fn open(path: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    // The node removes files at any moment.
    let Ok(kind) = path.symlink_metadata() else {
        return found;
    };
    if kind.permissions().mode() & 0o077 != 0 && !kind.is_symlink() {
        found.push(path.to_owned());
    }
    if kind.is_dir() {
        for entry in std::fs::read_dir(path).into_iter().flatten().flatten() {
            found.extend(open(&entry.path()));
        }
    }
    found
}

#[tokio::test]
async fn a_data_directory_is_for_its_owner_only() {
    let lax = words(&["sh", "-c", "umask 000; exec \"$@\"", "sh"]);
    let mut cluster = Cluster::start_with(1, |_, node| node.under = lax.clone()).await;
    let client = cluster.nodes[0].client();
    let login = client.register("anna").await;
    expect_response("an upload", client.publish(&login, "one", clip()).await);
    let data = cluster.nodes[0].data.clone();
    assert!(data.join("state").is_dir());
    assert_eq!(open(&data), Vec::<PathBuf>::new());
    // Permissions that an older build may have left.
    cluster.stop(0).await;
    for path in [data.clone(), data.join("state"), data.join("identity.json")] {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("opened");
    }
    cluster.run(0);
    cluster.nodes[0].ready().await;
    assert_eq!(open(&data), Vec::<PathBuf>::new());
}
