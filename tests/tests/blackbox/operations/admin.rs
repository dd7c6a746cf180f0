//! What the HTTP port exposes to clients, and the admin port to operators.
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;

use harness::client::{Client, clip, expect_response};
use harness::clock::Clock;
use harness::ports::free_address;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use reqwest::{Method, RequestBuilder};
use serde_json::Value;
use tests::cluster::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const READY: &str = r#"{"ready":true}"#;
const NOT_READY: &str = r#"{"ready":false}"#;
/// More connections than the admin port accepts.
const SILENT: usize = 100;

fn get(client: &Client, path: &str) -> RequestBuilder {
    client.raw(Method::GET, path)
}

async fn got(request: RequestBuilder) -> (u16, String) {
    let response = request.send().await.expect("responded");
    let status = response.status().as_u16();
    (status, response.text().await.expect("a body"))
}

/// Waits until a node responds to `/readyz` with this status and text.
async fn wait_for_readyz(client: &Client, status: u16, text: &str) {
    wait::until(&format!("{text} from /readyz"), TIMEOUT, || async {
        (got(get(client, "/readyz")).await == (status, text.to_owned())).then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_outsiders_learn_ready_or_not_and_operators_the_rest() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let address = free_address().expect("a free port");
    let all_interfaces = format!(":{}", address.port());
    let mut cluster = Cluster::start_with(2, |_, node| {
        if node.data.ends_with("n1") {
            node.extra = words(&["--admin-listen", &all_interfaces]);
        }
    })
    .await;
    let unauthenticated = cluster.nodes[0].client();
    wait_for_readyz(&unauthenticated, 200, READY).await;
    let (status, text) = got(get(&unauthenticated, "/metrics")).await;
    assert!(status == 404 && !text.contains("yin_"), "{text}");

    let file = cluster.nodes[0].data.join("admin.token");
    let mode = file.metadata().expect("a file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let token = std::fs::read_to_string(file).expect("a token");
    let token = token.trim();
    let admin = unauthenticated.at(&format!("http://{address}"));
    for path in ["/metrics", "/readyz", "/status", "/members", "/drain", "/"] {
        let (status, text) = got(get(&admin, path)).await;
        assert!(status == 401 && text.contains("admin token"), "{text}");
        let wrong = get(&admin, path).bearer_auth(&token[1..]);
        assert_eq!(got(wrong).await.0, 401);
    }
    let (_, metrics) = got(get(&admin, "/metrics").bearer_auth(token)).await;
    assert!(metrics.contains("# HELP yin_http_in_flight "), "{metrics}");
    wait::until("two living voters", TIMEOUT, || async {
        let (_, status) = got(get(&admin, "/status").basic_auth("anna", Some(token))).await;
        let status: Value = serde_json::from_str(&status).expect("JSON");
        (status["voters_alive"] == 2).then_some(())
    })
    .await;
    let drain = admin.raw(Method::POST, "/drain").bearer_auth(token);
    assert_eq!(got(drain.json(&0)).await.0, 404, "it only reads");
    cluster.nodes[0]
        .wait_for_log("over the network unencrypted")
        .await;

    cluster.kill(1);
    wait_for_readyz(&unauthenticated, 503, NOT_READY).await;
    let (status, reason) = got(get(&admin, "/readyz").bearer_auth(token)).await;
    assert!(status == 503 && reason.contains("no quorum"), "{reason}");
}

/// Returns the feed for a client that sends no `Host` header.
async fn feed_without_host(node: SocketAddr) -> String {
    let mut stream = TcpStream::connect(node).await.expect("connected");
    let request = b"GET /douyin/feed/ HTTP/1.0\r\n\r\n";
    stream.write_all(request).await.expect("sent");
    let mut response = String::new();
    let read = stream.read_to_string(&mut response).await;
    read.expect("a response");
    response
}

#[tokio::test]
async fn slow_the_admin_port_responds_during_a_start_and_beside_silent_connections() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let login = client.register("anna").await;
    expect_response("an upload", client.publish(&login, "one", clip()).await);
    let http = cluster.nodes[0].http;
    let feed = feed_without_host(http).await;
    // The URLs use the address to which the client connected.
    assert!(
        feed.contains(&format!("\"play_url\":\"http://{http}/")),
        "{feed}"
    );

    cluster.stop(0).await;
    let taken = cluster.s3.address.to_string();
    cluster.nodes[0].extra = words(&["--admin-listen", &taken]);
    cluster.run(0);
    cluster.nodes[0].ready().await;
    let output = format!("listening on {taken}");
    cluster.nodes[0].wait_for_log(&output).await;
    cluster.stop(0).await;

    let file = cluster.dir.path().join("token");
    let token = "the-same-for-all-nodes";
    std::fs::write(&file, token).expect("written");
    let address = free_address().expect("a free port").to_string();
    let flags = ["--admin-listen", &address, "--admin-token-file"];
    cluster.nodes[0].extra = words(&[&flags[..], &[path(&file)]].concat());
    let clock = Clock::build(cluster.dir.path()).expect("a C compiler");
    clock.set_ahead(-40 * 24 * 3_600).expect("it is set");
    cluster.nodes[0].environment = clock.environment();
    cluster.run(0);
    let admin = client.at(&format!("http://{address}"));
    wait::until("the port to say what is waited for", TIMEOUT, || async {
        let requested = get(&admin, "/readyz").bearer_auth(token).send().await;
        let reason = requested.ok()?.text().await.ok()?;
        reason.contains("set the clock").then_some(())
    })
    .await;
    let mut silent = Vec::new();
    for _ in 0..SILENT {
        silent.push(TcpStream::connect(&address).await.expect("connected"));
    }
    // On a new connection.
    let admin = cluster.nodes[0].client().at(&admin.base);
    let (status, _) = got(get(&admin, "/metrics").bearer_auth(token)).await;
    assert_eq!(status, 200);
}
