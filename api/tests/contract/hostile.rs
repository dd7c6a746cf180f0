//! Tests that malicious and malformed requests get clear errors and have no side effects.
use std::time::Duration;

use reqwest::Method;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::node::{Cluster, options};

#[tokio::test]
async fn out_of_range_numbers_are_rejected_everywhere() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let user = client.register("anna").await;
    let token = &user.token;
    for wrong in [
        "-1",
        "1.5",
        "9007199254740992",
        "1e400",
        "99999999999999999999999",
        "abc",
        "0x10",
        "1e",
        "NaN",
        "%31%00",
    ] {
        for path in [
            format!("/douyin/user/?token={token}&user_id={wrong}"),
            format!("/douyin/publish/list/?user_id={wrong}"),
            format!("/douyin/comment/list/?video_id={wrong}"),
            format!("/douyin/relation/friend/list/?token={token}&user_id={wrong}"),
            format!("/douyin/message/chat/?token={token}&to_user_id={wrong}"),
            format!("/douyin/favorite/list/?user_id={}&limit={wrong}", user.id),
        ] {
            client.get(&path).await.rejected(1003);
        }
        client.like(&user, 1, wrong).await.rejected(1003);
    }
}

#[tokio::test]
async fn invalid_utf8_is_reported() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let user = client.register("anna").await;
    client
        .get("/douyin/publish/list/?user_id=%ff")
        .await
        .rejected(1002);
    client
        .post("/douyin/user/register/?username=%ff%fe&password=x")
        .await
        .rejected(1002);
    let path = format!(
        "/douyin/message/action/?token={}&to_user_id=1&action_type=1&content=%c3%28",
        user.token
    );
    client.post(&path).await.rejected(1002);
    // It does not matter in a parameter that is not read.
    client.get("/douyin/feed/?other=%ff").await.ok();
}

#[tokio::test]
async fn a_broken_body_does_not_matter_if_nothing_is_missing() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let path = format!(
        "/douyin/relation/action/?to_user_id={}&action_type=1",
        berta.id
    );
    let follow = || {
        let request = client.request(Method::POST, &path);
        request
            .header("Content-Type", "multipart/form-data")
            .body("x")
    };
    client.send(follow()).await.rejected(1006);
    client.send(follow().bearer_auth(&anna.token)).await.ok();
}

#[tokio::test]
async fn broken_bodies_are_reported() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let send = async |path: &str, content_type: &str, body: &'static str| {
        let request = client
            .request(Method::POST, path)
            .header("Content-Type", content_type)
            .body(body);
        client.send(request).await
    };
    let register = "/douyin/user/register/";
    let publish = "/douyin/publish/action/";
    let form = "multipart/form-data; boundary=XX";
    send(
        register,
        form,
        "--XX\r\nContent-Disposition: form-data; name=\"usern",
    )
    .await
    .rejected(1006);
    send(register, "multipart/form-data", "--XX\r\n")
        .await
        .rejected(1006);
    send(register, "application/json", "{\"username\": \"x\"}")
        .await
        .rejected(1001);
    send(
        publish,
        form,
        "--XX\r\nContent-Disposition: form-data; name=\"data\"\r\n\r\nabc",
    )
    .await
    .rejected(1006);
    send(publish, form, "").await.rejected(1006);
    send(publish, "multipart/form-data", "x")
        .await
        .rejected(1006);
    send(publish, "application/json", "{}").await.rejected(1001);
    send(publish, "application/x-www-form-urlencoded", "data=x")
        .await
        .rejected(1001);
    assert_eq!(cluster.first().spooled(), 0);
    // The body is not needed for parameters that the query has.
    send(
        "/douyin/user/register/?username=a&password=b",
        form,
        "nonsense",
    )
    .await
    .ok();
}

#[tokio::test]
async fn large_bodies_are_rejected_with_or_without_content_length() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let post = || {
        client
            .request(Method::POST, "/douyin/user/register/")
            .header("Content-Type", "application/x-www-form-urlencoded")
    };
    let large = "x".repeat((1 << 20) + 1);
    let rejected = client
        .send(post().body(large.clone()))
        .await
        .failed(413, 4003)
        .json();
    assert_eq!(rejected["token"], "");
    let chunks = vec![Ok::<_, std::io::Error>(large.clone()), Ok(large)];
    let stream = reqwest::Body::wrap_stream(futures_util::stream::iter(chunks));
    client.send(post().body(stream)).await.failed(413, 4003);
    client.send(post().body("username=a&password=b")).await.ok();
}

#[tokio::test]
async fn unknown_paths_and_methods_get_json() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    for path in [
        "/nothing",
        "/douyin",
        "/douyin/feed//",
        "/douyin/feed/x",
        "/favicon.ico",
        "/douyin/user/registerx",
    ] {
        let got = client.get(path).await.failed(404, 4001);
        assert_eq!(
            got.header("content-type"),
            Some("application/json; charset=utf-8")
        );
    }
    for (method, path, allow) in [
        (Method::GET, "/douyin/user/register/", "POST"),
        (Method::POST, "/douyin/feed/", "GET"),
        (Method::DELETE, "/douyin/user", "GET"),
        (Method::PUT, "/", "GET"),
    ] {
        let got = client
            .send(client.request(method, path))
            .await
            .failed(405, 4002);
        assert!(got.header("allow").unwrap().contains(allow));
    }
    // Every path works with and without its slash, without a redirect.
    for path in ["/douyin/feed", "/douyin/feed/"] {
        client.get(path).await.ok();
    }
}

#[tokio::test]
async fn cross_origin_requests_are_allowed() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let preflight = client
        .request(Method::OPTIONS, "/douyin/publish/action/")
        .header("Origin", "https://elsewhere.example")
        .header("Access-Control-Request-Method", "POST")
        .header("Access-Control-Request-Headers", "authorization,range");
    let got = client.send(preflight).await;
    assert_eq!(got.status, 200);
    assert_eq!(got.header("access-control-allow-origin"), Some("*"));
    // Browsers do not take `*` for a header with a token.
    let allowed = got.header("access-control-allow-headers");
    assert_eq!(allowed, Some("*,authorization"));
    let got = client
        .send(
            client
                .request(Method::GET, "/douyin/feed/")
                .header("Origin", "https://elsewhere.example"),
        )
        .await;
    assert!(
        got.header("access-control-expose-headers")
            .unwrap()
            .contains("x-yin-session")
    );
}

#[tokio::test]
async fn a_head_that_never_ends_is_cut_off() {
    let cluster = Cluster::one().await;
    let mut stream = tokio::net::TcpStream::connect(cluster.first().address)
        .await
        .unwrap();
    stream
        .write_all(b"GET /douyin/feed/ HTTP/1.1\r\nX-Slow: ")
        .await
        .unwrap();
    // From here on, time jumps ahead whenever all tasks wait.
    tokio::time::pause();
    let mut response = Vec::new();
    tokio::time::timeout(Duration::from_secs(300), stream.read_to_end(&mut response))
        .await
        .expect("the server closes it")
        .unwrap();
}

/// A client with `Expect: 100-continue` is not told to send a body that will be rejected.
#[tokio::test]
async fn a_rejected_request_gets_no_100_continue() {
    let cluster = Cluster::one().await;
    let mut stream = tokio::net::TcpStream::connect(cluster.first().address)
        .await
        .unwrap();
    let head = "POST /douyin/publish/action/ HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n\
        Content-Type: multipart/form-data; boundary=XX\r\nContent-Length: 9000000000\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    tokio::time::timeout(Duration::from_secs(10), stream.read_to_end(&mut response))
        .await
        .expect("the server closes it")
        .unwrap();
    let response = String::from_utf8_lossy(&response);
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
    assert!(response.contains("\"status_code\":4003"), "{response}");
}

#[tokio::test]
async fn a_request_id_is_kept_if_it_is_valid() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let own = async |id: &str| {
        let request = client
            .request(Method::GET, "/douyin/feed/")
            .header("X-Request-Id", id);
        client
            .send(request)
            .await
            .header("x-request-id")
            .unwrap()
            .to_owned()
    };
    assert_eq!(own("abc-1_2.3").await, "abc-1_2.3");
    let long = "x".repeat(65);
    for indecent in ["a b", "<script>", long.as_str()] {
        assert_ne!(own(indecent).await, indecent);
    }
}

#[tokio::test]
async fn both_http_versions_are_spoken() {
    let cluster = Cluster::one().await;
    harness::client::provide_tls();
    let http2 = reqwest::Client::builder()
        .http2_prior_knowledge()
        .no_proxy()
        .build()
        .unwrap();
    let got = http2
        .get(cluster.first().url("/douyin/feed/"))
        .send()
        .await
        .unwrap();
    assert_eq!(got.version(), reqwest::Version::HTTP_2);
    assert_eq!(got.status(), 200);
}

#[tokio::test]
async fn json_is_compressed_when_requested() {
    let cluster = Cluster::with(1, options()).await;
    let client = cluster.client();
    let user = client.register("anna").await;
    for number in 0..5 {
        client.publish(&user, &number.to_string()).await;
    }
    let request = client
        .request(Method::GET, "/douyin/feed/")
        .header("Accept-Encoding", "gzip");
    let response = request.send().await.unwrap();
    assert_eq!(response.headers()["content-encoding"], "gzip");
    let body = response.bytes().await.unwrap();
    assert!(body.starts_with(b"\x1f\x8b"));
    assert!(body.len() < client.get("/douyin/feed/").await.text.len());

    for path in ["/douyin/feed/", "/v1/feeds/latest"] {
        let request = || client.request(Method::GET, path);
        let plain = request().send().await.unwrap().bytes().await.unwrap();
        let as_browser = request().header("Accept-Encoding", "gzip, deflate, br, zstd");
        let response = as_browser.send().await.unwrap();
        assert_eq!(response.headers()["content-encoding"], "zstd");
        assert_eq!(response.headers()["vary"], "accept-encoding");
        let body = response.bytes().await.unwrap();
        assert_eq!(zstd::decode_all(&body[..]).unwrap(), plain);
    }
}
