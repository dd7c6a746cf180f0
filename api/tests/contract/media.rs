//! Videos, covers and images: range requests, cache validators and path traversal.
use reqwest::{Method, Response};

use crate::support::clip::H264;
use crate::support::node::{Cluster, options};

async fn video(cluster: &Cluster) -> String {
    let client = cluster.client();
    let user = client.register("anna").await;
    client.publish(&user, "one").await;
    let feed = client.get("/douyin/feed/").await.ok();
    feed["video_list"][0]["play_url"]
        .as_str()
        .unwrap()
        .to_owned()
}

async fn fetch_media(method: Method, url: &str, headers: &[(&str, &str)]) -> Response {
    let mut request = reqwest::Client::new().request(method, url);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.send().await.unwrap()
}

fn header<'a>(response: &'a Response, name: &str) -> &'a str {
    response
        .headers()
        .get(name)
        .map_or("", |value| value.to_str().unwrap())
}

#[tokio::test]
async fn a_video_is_sent_whole_or_in_parts() {
    let cluster = Cluster::one().await;
    let url = video(&cluster).await;
    let whole = fetch_media(Method::GET, &url, &[("Accept-Encoding", "gzip")]).await;
    assert_eq!(whole.status(), 200);
    let size = H264.len();
    for (name, value) in [
        ("content-length", size.to_string().as_str()),
        ("content-type", "video/mp4"),
        ("accept-ranges", "bytes"),
        ("cache-control", "public, max-age=3600"),
        ("x-content-type-options", "nosniff"),
        ("content-encoding", ""),
        ("x-yin-node", "1"),
        ("access-control-allow-origin", "*"),
    ] {
        assert_eq!(header(&whole, name), value, "{name}");
    }
    assert_eq!(whole.bytes().await.unwrap(), H264);

    for (range, first, last) in [
        ("bytes=0-0", 0, 0),
        ("bytes=100-199", 100, 199),
        ("bytes=100-", 100, size - 1),
        ("bytes=-100", size - 100, size - 1),
        ("bytes=0-999999999", 0, size - 1),
    ] {
        let part = fetch_media(Method::GET, &url, &[("Range", range)]).await;
        assert_eq!(part.status(), 206, "{range}");
        assert_eq!(
            header(&part, "content-range"),
            format!("bytes {first}-{last}/{size}")
        );
        assert_eq!(
            header(&part, "content-length"),
            (last - first + 1).to_string()
        );
        assert_eq!(part.bytes().await.unwrap(), &H264[first..=last], "{range}");
    }
    for range in ["bytes=999999999-", "bytes=-0"] {
        let outside = fetch_media(Method::GET, &url, &[("Range", range)]).await;
        assert_eq!(outside.status(), 416, "{range}");
        assert_eq!(header(&outside, "content-range"), format!("bytes */{size}"));
        assert!(outside.text().await.unwrap().contains("4006"));
    }
    for odd in ["bytes=5-2", "lines=1-2", "bytes=0-1,4-5"] {
        assert_eq!(
            fetch_media(Method::GET, &url, &[("Range", odd)])
                .await
                .status(),
            200,
            "{odd}"
        );
    }
}

#[tokio::test]
async fn a_cached_file_is_not_sent_again() {
    let cluster = Cluster::one().await;
    let url = video(&cluster).await;
    let etag = header(&fetch_media(Method::GET, &url, &[]).await, "etag").to_owned();
    assert!(etag.starts_with('"') && etag.len() > 20, "{etag}");
    cluster.blobs.set_down(true);
    let same = fetch_media(
        Method::GET,
        &url,
        &[("If-None-Match", &etag), ("Range", "bytes=0-1")],
    )
    .await;
    assert_eq!(
        (same.status().as_u16(), header(&same, "etag")),
        (304, etag.as_str())
    );
    assert!(same.bytes().await.unwrap().is_empty());
    cluster.blobs.set_down(false);
    let with = async |value: &str| {
        fetch_media(
            Method::GET,
            &url,
            &[("Range", "bytes=0-1"), ("If-Range", value)],
        )
        .await
        .status()
    };
    assert_eq!(with(&etag).await, 206);
    assert_eq!(with("\"other\"").await, 200);
    assert_eq!(with("Sat, 01 Jan 2022 00:00:00 GMT").await, 200);
}

#[tokio::test]
async fn head_has_all_but_the_body_and_a_player_waits_for_the_bucket() {
    let cluster = Cluster::one().await;
    let url = video(&cluster).await;
    cluster.blobs.set_down(true);
    let head = fetch_media(Method::HEAD, &url, &[]).await;
    assert_eq!(head.status(), 200);
    assert_eq!(header(&head, "content-length"), H264.len().to_string());
    // Ranges are for GET only.
    let ranged = fetch_media(Method::HEAD, &url, &[("Range", "bytes=0-9")]).await;
    assert_eq!(ranged.status(), 200);
    assert_eq!(header(&ranged, "content-length"), H264.len().to_string());
    // Browsers take a 503 as final.
    let waiting = fetch_media(Method::GET, &url, &[("Range", "bytes=5-")]).await;
    assert_eq!(waiting.status(), 206);
    cluster.blobs.set_down(false);
    assert_eq!(waiting.bytes().await.unwrap(), &H264[5..]);
    // This does not pass by itself, so waiting is no use.
    cluster.blobs.set_rejecting(true);
    let rejected = fetch_media(Method::GET, &url, &[]).await;
    assert_eq!(rejected.status(), 503);
    assert!(!header(&rejected, "retry-after").is_empty());
    assert!(rejected.text().await.unwrap().contains("5005"));
}

#[tokio::test]
async fn path_traversal_is_rejected() {
    let cluster = Cluster::one().await;
    let url = video(&cluster).await;
    let name = url.rsplit('/').next().unwrap().to_owned();
    for path in [
        format!("/media/video/..%2f..%2f{name}"),
        "/media/video/..%2f..%2f..%2fetc%2fpasswd".to_owned(),
        "/media/../../etc/passwd".to_owned(),
        "/media/video/%2e%2e/%2e%2e/etc/passwd".to_owned(),
        "/media/video/v/20260101/x.mp4".to_owned(),
        "/media/v/x".to_owned(),
        "/media/video/".to_owned(),
        "/media/video/7".to_owned(),
        "/media/video/999999-abcdefabcdef.mp4".to_owned(),
        format!("/media/cover/{name}"),
        format!("/media/video/{}", name.replace('-', "-0")),
        format!("/media/video/%00{name}"),
        "/media/video/%ff-a.mp4".to_owned(),
        "/static/avatar/..%2f1.png".to_owned(),
        "/static/avatar/x.png".to_owned(),
        "/static/other/1.png".to_owned(),
    ] {
        let got = raw(
            &cluster,
            &format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"),
        )
        .await;
        assert!(got.starts_with("HTTP/1.1 404"), "{path}: {got}");
        assert!(
            got.contains("\"status_code\":4001") || got.contains("\"status_code\":4007"),
            "{path}: {got}"
        );
    }
    // Its extension does not matter, its tag does.
    let bare = url.trim_end_matches(".mp4");
    assert_eq!(fetch_media(Method::GET, bare, &[]).await.status(), 200);
}

/// Sends a path as it is; HTTP clients would normalise it.
async fn raw(cluster: &Cluster, request: &str) -> String {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut stream = tokio::net::TcpStream::connect(cluster.first().address)
        .await
        .unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await.unwrap();
    String::from_utf8_lossy(&response).into_owned()
}

#[tokio::test]
async fn everybody_has_a_picture() {
    let cluster = Cluster::one().await;
    for (path, content_type) in [
        ("/static/avatar/5.png", "image/png"),
        ("/static/background/5.jpg", "image/jpeg"),
    ] {
        let url = cluster.first().url(path);
        let got = fetch_media(Method::GET, &url, &[]).await;
        assert_eq!(
            (got.status().as_u16(), header(&got, "content-type")),
            (200, content_type)
        );
        let etag = header(&got, "etag").to_owned();
        let size = got.bytes().await.unwrap().len();
        assert!(size > 100);
        let same = fetch_media(Method::GET, &url, &[("If-None-Match", &etag)]).await;
        assert_eq!(same.status(), 304);
        let head = fetch_media(Method::HEAD, &url, &[]).await;
        assert_eq!(header(&head, "content-length"), size.to_string());
    }
}

#[tokio::test]
async fn urls_begin_with_what_the_client_used_unless_configured() {
    let cluster = Cluster::one().await;
    let own = video(&cluster).await;
    assert!(
        own.starts_with(&cluster.first().url("/media/video/")),
        "{own}"
    );
    let seen = async |cluster: &Cluster, headers: &[(&str, &str)]| {
        let feed = fetch_media(Method::GET, &cluster.first().url("/douyin/feed/"), headers).await;
        let feed: serde_json::Value = feed.json().await.unwrap();
        feed["video_list"][0]["cover_url"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let by_name = seen(&cluster, &[("Host", "phone.lan:8080")]).await;
    assert!(
        by_name.starts_with("http://phone.lan:8080/media/cover/"),
        "{by_name}"
    );
    let hostile = seen(&cluster, &[("Host", "evil\"><script>")]).await;
    // Then the URL has the address that it reached.
    let reached = cluster.first().url("/media/cover/");
    assert!(hostile.starts_with(&reached), "{hostile}");
    let untrusted = seen(
        &cluster,
        &[
            ("X-Forwarded-Host", "evil.example"),
            ("X-Forwarded-Proto", "https"),
        ],
    )
    .await;
    assert!(
        untrusted.starts_with(&cluster.first().url("/media/")),
        "{untrusted}"
    );

    let mut proxied = options();
    proxied.trusted_proxies = vec!["127.0.0.0/8".to_owned()];
    let cluster = Cluster::with(1, proxied).await;
    video(&cluster).await;
    let trusted = seen(
        &cluster,
        &[
            ("X-Forwarded-Host", "yin.example"),
            ("X-Forwarded-Proto", "https"),
        ],
    )
    .await;
    assert!(
        trusted.starts_with("https://yin.example/media/"),
        "{trusted}"
    );

    let mut configured = options();
    configured.public_url = Some("https://public.example/yin/".to_owned());
    let cluster = Cluster::with(1, configured).await;
    video(&cluster).await;
    assert!(
        seen(&cluster, &[])
            .await
            .starts_with("https://public.example/yin/media/")
    );
}

#[tokio::test]
async fn only_viewers_add_to_the_load_and_tiny_requests_add_little() {
    let cluster = Cluster::one().await;
    let url = video(&cluster).await;
    let (folder, _) = url.split_once("/media/video/").unwrap();
    let missing = format!("{folder}/media/video/missing.mp4");
    let load = &cluster.first().load;
    let http = reqwest::Client::new();
    let load_of = async |method: Method, url: &str, status: u16| {
        let mut meter = api::LoadMeter::default();
        meter.measure(load);
        for _ in 0..60 {
            let request = http.request(method.clone(), url);
            let response = request.header("Range", "bytes=0-0").send().await.unwrap();
            assert_eq!(response.status().as_u16() / 100, status / 100);
            response.bytes().await.unwrap();
        }
        let idle = async {
            while load.in_flight() > 0 {
                tokio::task::yield_now().await;
            }
        };
        let patience = std::time::Duration::from_secs(30);
        tokio::time::timeout(patience, idle).await.unwrap();
        meter.measure(load)
    };
    assert_eq!(load_of(Method::GET, &missing, 404).await, 0);
    assert_eq!(load_of(Method::HEAD, &url, 200).await, 0);
    let tiny = load_of(Method::GET, &url, 206).await;
    assert!((1..=8).contains(&tiny), "{tiny}");
}

#[tokio::test]
async fn the_page_names_the_public_url_unless_that_is_the_cdn() {
    let tag = r#"<meta name="yin-public-url" content="https://public.example">"#;
    for (cdn, is_named) in [
        (None, true),
        (Some("https://public.example.cdn.example"), true),
        (Some("https://public.example/cdn"), false),
    ] {
        let mut configured = options();
        configured.public_url = Some("https://public.example/".to_owned());
        configured.cdn_url = cdn.map(str::to_owned);
        let cluster = Cluster::with(1, configured).await;
        let page = cluster.client().get("/about").await;
        assert_eq!(page.text.contains(tag), is_named, "{cdn:?}");
    }
}
