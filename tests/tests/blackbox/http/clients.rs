//! What common clients and players need besides correct responses: tolerant timeouts, usable URLs, and no
//! log flooding.
use std::time::{Duration, Instant};

use harness::client::{Login, Outcome, clip, expect_response};
use harness::cluster::Node;
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use tests::cluster::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};

/// Every open app polls each second, also when its token has expired.
#[tokio::test]
async fn repeated_errors_are_logged_once() {
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let client = node.client();
    let poll = [("token", "yin1.1.old"), ("to_user_id", "1")];
    for _ in 0..200 {
        let rejected = client.get("/douyin/message/chat/", &poll).await;
        assert_eq!(rejected["status_code"], 2002, "{rejected}");
    }
    // A proxy that the node does not trust.
    for _ in 0..2 {
        let feed = client.raw(Method::GET, "/douyin/feed/");
        let proxied = feed.header("X-Forwarded-Proto", "https");
        expect_response("feed", client.send(proxied).await);
    }
    client.get("/douyin/publish/list/", &[]).await;
    // Lines are written in order.
    wait::until("the line of the last failure", TIMEOUT, || async {
        node.log().contains("/douyin/publish/list").then_some(())
    })
    .await;
    let log = node.log();
    // A busy machine may add a line about a slow response, which has another code.
    let lines = log
        .lines()
        .filter(|line| line.contains("/douyin/message/chat") && line.contains("\"code\":2002"));
    assert_eq!(lines.count(), 1, "{log}");
    let hints = log
        .lines()
        .filter(|line| line.contains("api.trusted_proxies"));
    assert_eq!(hints.count(), 1, "{log}");
}

/// Sends a request, and reads the response, which has no body.
async fn check_health(connection: &mut TcpStream) {
    let request = b"HEAD /healthz HTTP/1.1\r\nHost: x\r\n\r\n";
    connection.write_all(request).await.expect("it is open");
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        let read = connection.read_buf(&mut response).await;
        assert!(read.expect("it is open") > 0, "it was closed");
    }
    assert!(response.starts_with(b"HTTP/1.1 200"), "{response:?}");
}

/// Balancers close idle connections after 60 s. A node that is quicker breaks their next request off.
#[tokio::test]
#[ignore = "long: keeps a connection idle for 70 s"]
async fn after_a_minute_a_connection_is_still_open_and_failures_are_one_count() {
    const LONGER_THAN_BALANCERS: Duration = Duration::from_secs(70);
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let mut connection = TcpStream::connect(node.http).await.expect("connected");
    check_health(&mut connection).await;
    let client = node.client();
    let old = [("token", "yin1.1.old"), ("to_user_id", "1")];
    for _ in 0..50 {
        client.get("/douyin/message/chat/", &old).await;
    }
    let mut byte = [0];
    let closed = tokio::time::timeout(LONGER_THAN_BALANCERS, connection.read(&mut byte)).await;
    assert!(closed.is_err(), "it was closed: {closed:?}");
    check_health(&mut connection).await;
    node.wait_for_log("repeated within the last minute").await;
    let log = node.log();
    assert!(log.contains("\"times\":49"), "{log}");
}

/// Checks how the links in a feed begin, if the request has these headers.
async fn links_begin(node: &Node, headers: &[(&str, &str)], start: &str) {
    let client = node.client();
    let mut request = client.raw(Method::GET, "/douyin/feed/");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let feed = expect_response("feed", client.send(request).await);
    for link in ["play_url", "cover_url"] {
        let link = feed["video_list"][0][link].as_str().expect("a link");
        assert!(link.starts_with(start), "{headers:?}: {link}");
    }
}

#[tokio::test]
async fn slow_links_begin_with_the_address_that_clients_of_a_proxy_use() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let author = client.register("anna").await;
    expect_response("publish", client.publish(&author, "a clip", clip()).await);
    let own = format!("{}/", cluster.nodes[0].url());
    let outer = ("Host", "yin.example");
    let outer_host = ("X-Forwarded-Host", "yin.example");
    let https = ("X-Forwarded-Proto", "https");
    // Not every peer may choose the links.
    links_begin(&cluster.nodes[0], &[outer_host, https], &own).await;

    cluster.kill(0);
    cluster.configure("[api]\ntrusted_proxies = [\"127.0.0.1\"]\n");
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    let port = ("X-Forwarded-Port", "8443");
    let standard = "for=1.2.3.4;proto=https;host=\"yin.example:8443\"";
    for (headers, start) in [
        (vec![outer, https], "https://yin.example/"),
        (vec![outer_host, https], "https://yin.example/"),
        (
            vec![outer, ("X-Forwarded-Proto", "HTTPS, http")],
            "https://yin.example/",
        ),
        (vec![outer, https, port], "https://yin.example:8443/"),
        (vec![("Forwarded", standard)], "https://yin.example:8443/"),
    ] {
        links_begin(node, &headers, start).await;
    }
    // A proxy that says nothing. Each missing setting is named once.
    for _ in 0..3 {
        links_begin(node, &[], &own).await;
    }
    for header in ["X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-For"] {
        node.wait_for_log(&format!("configure it to send {header}"))
            .await;
        let log = node.log();
        let named = log.lines().filter(|line| line.contains(header));
        assert_eq!(named.count(), 1, "{header}: {log}");
    }
}

/// httpx gives up after 5 s without a byte.
#[tokio::test]
async fn a_long_poll_does_not_outlast_its_client() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let impatient = reqwest::Client::builder()
        .read_timeout(Duration::from_secs(5))
        .build()
        .expect("a client can be made");
    let poll = format!(
        "{}/douyin/message/chat/?token={}&to_user_id={}&pre_msg_time=1&wait_ms=7000",
        client.base, anna.token, berta.id
    );
    for tries_left in (0..5).rev() {
        let begun = Instant::now();
        let response = async { impatient.get(&poll).send().await?.json().await };
        let body: serde_json::Value = match response.await {
            Ok(body) => body,
            // A machine that stalls may use up the client's timeout, but not each time.
            Err(error) if error.is_timeout() && tries_left > 0 => continue,
            Err(error) => panic!("the client gave up: {error:?}"),
        };
        assert_eq!(body["message_list"], serde_json::json!([]), "{body}");
        assert!(begun.elapsed() >= Duration::from_secs(7));
        return;
    }
}

/// Browsers take a 503 as final, but wait for bytes. The node has those of an upload on its disk. Only a longer
/// outage fails requests.
#[tokio::test]
async fn slow_a_bucket_that_restarts_costs_no_upload_and_no_player() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start_configured(1, "media_cache_bytes = 0\n").await;
    let client = cluster.nodes[0].client();
    let login = client.register("oscar").await;
    expect_response("publish", client.publish(&login, "before", clip()).await);
    let feed = client.get("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str().expect("a url");
    let get = async || reqwest::get(url).await.expect("the response begins");
    let whole = get().await.bytes().await.expect("the video");

    cluster.s3.kill();
    let uploader = client.clone();
    let author = login.clone();
    let upload = tokio::spawn(async move { uploader.publish(&author, "meanwhile", clip()).await });
    let playing = get().await;
    assert!(playing.status().is_success(), "{}", playing.status());
    cluster.start_s3().await;
    assert!(playing.bytes().await.expect("the rest") == whole);
    let published = expect_response("publish", upload.await.expect("no panic"));
    assert_eq!(published["status_code"], 0, "{published}");
    an_outage_fails_requests_at_once(&mut cluster, &login, url).await;
}

/// Docker kills a container 10 s after SIGTERM.
#[tokio::test]
async fn stalled_clients_do_not_delay_a_shutdown() {
    let mut cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let token = node.client().register("oscar").await.token;
    let upload = format!(
        "POST /douyin/publish/action/?token={token} HTTP/1.1\r\nHost: x\r\nContent-Length: 9999\r\n\
         Content-Type: multipart/form-data; boundary=b\r\n\r\n--b\r\n"
    );
    let form = "POST /douyin/user/login/ HTTP/1.1\r\nHost: x\r\nContent-Length: 99\r\n\
                Content-Type: application/x-www-form-urlencoded\r\n\r\nuser";
    let unread = "GET / HTTP/1.1\r\nHost: x\r\n\r\n".repeat(2_000);
    let mut stalled = Vec::new();
    for sent in [form, &unread, &upload, &upload] {
        let mut stream = TcpStream::connect(node.http).await.expect("a connection");
        stream.write_all(sent.as_bytes()).await.expect("it is sent");
        stalled.push(stream);
    }
    let mut operator = UnixStream::connect(node.data.join("admin.sock"))
        .await
        .expect("the socket");
    operator
        .write_all(b"GET /status HT")
        .await
        .expect("it is sent");
    // Connections are accepted in order.
    node.ready().await;
    node.admin_output("metrics").await;
    let mut trickling = stalled.pop().expect("an upload");
    let trickle = tokio::spawn(async move {
        while trickling.write_all(b"x").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    });
    let began = Instant::now();
    cluster.stop(0).await;
    harness::tier::assert_fast(began.elapsed(), Duration::from_secs(10));
    trickle.abort();
}

async fn an_outage_fails_requests_at_once(cluster: &mut Cluster, author: &Login, url: &str) {
    let count = async |node: &Node, series: &str| {
        let metrics = node.admin_output("metrics").await;
        let series = series.replace("ROUTE", r#"route="/media/{kind}/{file}""#);
        let value = metrics.lines().find_map(|line| line.strip_prefix(&series));
        value.expect("the series").trim().to_owned()
    };
    let successes = r#"yin_http_requests_total{ROUTE,method="GET",status="200"}"#;
    let failures = r#"yin_http_failures_total{ROUTE,code="5005"}"#;
    let get = async || reqwest::get(url).await.expect("the response begins");
    cluster.s3.kill();
    let node = &cluster.nodes[0];
    let broken = get().await;
    assert_eq!(broken.status(), 200);
    assert!(broken.bytes().await.is_err());
    assert_eq!(count(node, failures).await, "1");
    assert_eq!(count(node, successes).await, "2");
    node.wait_for_log("a response was interrupted").await;

    let began = Instant::now();
    let rejected = get().await;
    assert_eq!(rejected.status(), 503);
    assert!(rejected.headers().contains_key("retry-after"));
    assert_eq!(
        count(node, r#"yin_breaker_state{breaker="bucket"}"#).await,
        "2"
    );
    let published = node
        .client()
        .once()
        .publish(author, "nowhere", clip())
        .await;
    assert!(
        matches!(&published, Outcome::NotApplied(reason) if reason.contains("5005")),
        "{published:?}"
    );
    harness::tier::assert_fast(began.elapsed(), Duration::from_secs(5));

    cluster.start_s3().await;
    // The breaker may stay open for 3 s.
    wait::until("the video", TIMEOUT, || async {
        get().await.error_for_status().ok()?.bytes().await.ok()
    })
    .await;
}
