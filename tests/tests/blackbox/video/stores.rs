//! S3 servers that behave differently from AWS, corrupt blobs, and credentials provided by AWS.
//!
//! `tests/clients/stores.py` does more of this with real servers of other projects.
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness::client::{Client, clip, expect_response};
use harness::process::{path, yin};
use harness::wait::{self, TIMEOUT};
use reqwest::header::RANGE;
use reqwest::multipart::{Form, Part};
use reqwest::{Method, StatusCode};
use serde_json::json;
use tests::cluster::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// Stands between a node and its S3 server. Responses that begin with `usual` then begin with `odd`, and come
/// `late`.
async fn odd_store(
    server: SocketAddr,
    usual: &'static str,
    odd: &'static str,
    late: Duration,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((node, _)) = listener.accept().await {
            tokio::spawn(async move {
                let store = TcpStream::connect(server).await?;
                let (mut requested, mut responses) = node.into_split();
                let (mut responded, mut requests) = store.into_split();
                let pending = tokio::io::copy(&mut requested, &mut requests);
                let responding = async {
                    let mut buffer = vec![0; 64 << 10];
                    loop {
                        let read = responded.read(&mut buffer).await?;
                        let response = &buffer[..read];
                        let rest = response.strip_prefix(usual.as_bytes());
                        match rest {
                            _ if read == 0 => return std::io::Result::Ok(()),
                            None => responses.write_all(response).await?,
                            Some(rest) => {
                                tokio::time::sleep(late).await;
                                responses.write_all(odd.as_bytes()).await?;
                                responses.write_all(rest).await?;
                            }
                        }
                    }
                };
                tokio::select! {
                    end = pending => end.map(drop),
                    end = responding => end,
                }
            });
        }
    });
    address
}

/// Gives the keys of the S3 server away, as AWS does to its machines, and to programs with a web identity.
async fn metadata_service() -> SocketAddr {
    let [(_, access_key), (_, secret_key)] = harness::cluster::KEYS;
    let keys = json!({
        "AccessKeyId": access_key,
        "SecretAccessKey": secret_key,
        "Token": "session",
        "Expiration": "2099-01-01T00:00:00Z",
    });
    let keys_of_identity = format!(
        "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
         <AccessKeyId>{access_key}</AccessKeyId><SecretAccessKey>{secret_key}</SecretAccessKey>\
         <SessionToken>session</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration>\
         </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
    );
    fake_store(move |request| {
        let body = match request.split(' ').nth(1) {
            Some("/latest/api/token") => "of-this-service".to_owned(),
            Some("/latest/meta-data/iam/security-credentials/") => "node".to_owned(),
            Some(path) if path.contains("WebIdentityToken=of-this-node") => {
                keys_of_identity.clone()
            }
            _ => keys.to_string(),
        };
        (200, body)
    })
    .await
}

/// A store that gives the same error for each request.
pub(crate) async fn rejecting_store(status: u16, elements: &'static str) -> SocketAddr {
    fake_store(move |_| (status, format!("<Error>{elements}</Error>"))).await
}

/// A server for short requests. `response` gets the text of each, and returns status and body.
async fn fake_store(respond: impl Fn(&str) -> (u16, String) + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((mut node, _)) = listener.accept().await {
            let mut request = vec![0; 4096];
            let read = node.read(&mut request).await.unwrap_or_default();
            let (status, body) = respond(&String::from_utf8_lossy(&request[..read]));
            let respond = format!(
                "HTTP/1.1 {status} \r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
            // A node that has gone away asks again.
            drop(node.write_all(respond.as_bytes()).await);
        }
    });
    address
}

/// Starts the node with another S3 server than the cluster's.
async fn use_store(cluster: &mut Cluster, store: SocketAddr) {
    let config = cluster.dir.path().join("yin.toml");
    let node = &mut cluster.nodes[0];
    let command = node.command(&yin(), &config, store);
    node.start(command).expect("a node can be started");
    node.ready().await;
}

async fn publish(client: &Client, name: &str) -> String {
    let author = client.register(name).await;
    let published = expect_response("publish", client.publish(&author, name, clip()).await);
    assert_eq!(published["status_code"], 0, "{published}");
    let feed = client.get_newest("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str();
    url.expect("a url").to_owned()
}

/// Returns all files below a directory that are videos.
fn videos(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).expect("a directory");
    let paths = entries.map(|entry| entry.expect("it can be read").path());
    let found = paths.flat_map(|path| match path.is_dir() {
        true => videos(&path),
        false => vec![path],
    });
    found
        .filter(|path| path.extension().is_some_and(|kind| kind == "mp4"))
        .collect()
}

#[tokio::test]
async fn slow_a_part_that_is_called_the_whole_is_played_and_a_cut_video_is_reported() {
    // Every play must reach the bucket.
    let mut cluster = Cluster::start_configured(1, "media_cache_bytes = 0\n").await;
    cluster.kill(0);
    // As `rclone serve s3` does.
    let store = odd_store(
        cluster.s3.address,
        "HTTP/1.1 206 Partial Content",
        "HTTP/1.1 200 OK",
        Duration::ZERO,
    );
    use_store(&mut cluster, store.await).await;
    let client = cluster.nodes[0].client();
    let url = publish(&client, "anna").await;
    let whole = reqwest::get(&url).await.expect("a response");
    let whole = whole.bytes().await.expect("the video");
    let viewer = reqwest::Client::new();
    // More than the failures after which a node leaves its store alone for a while.
    for first in 0..8 {
        let part = viewer.get(&url).header(RANGE, format!("bytes={first}-99"));
        let part = part.send().await.expect("a response");
        assert_eq!(part.status(), StatusCode::PARTIAL_CONTENT);
        let part = part.bytes().await.expect("the part");
        assert!(part == whole[first..100], "from {first} on");
    }
    publish(&client, "berta").await;

    for path in videos(&cluster.dir.path().join("s3/yin")) {
        let file = std::fs::File::options().write(true).open(path);
        let cut = file.expect("a video").set_len(whole.len() as u64 / 2);
        cut.expect("it can be cut");
    }
    let response = reqwest::get(&url).await.expect("a response");
    assert_eq!(response.status(), StatusCode::NOT_FOUND);
    let reason = "blob is missing or truncated";
    cluster.nodes[0].wait_for_log(reason).await;
}

/// versitygw responds to an unknown access key with 404.
#[tokio::test]
async fn slow_an_unknown_key_is_no_missing_video_and_fills_no_log() {
    let mut cluster = Cluster::start_configured(1, "media_cache_bytes = 0\n").await;
    let url = publish(&cluster.nodes[0].client(), "anna").await;
    cluster.kill(0);
    let store = rejecting_store(404, "<Code>XAdminUserNotFound</Code>").await;
    use_store(&mut cluster, store).await;
    for _ in 0..50 {
        let response = reqwest::get(&url).await.expect("a response");
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
    }
    let node = &cluster.nodes[0];
    node.wait_for_log("does not know the access key").await;
    // Lines are written in order.
    node.client().get("/douyin/publish/list/", &[]).await;
    node.wait_for_log("/douyin/publish/list").await;
    let log = node.log();
    assert!(!log.contains("blob is missing"), "{log}");
    let about_it = |line: &&str| line.contains("XAdminUserNotFound") || line.contains("/media");
    let lines = log.lines().filter(about_it).count();
    assert!((1..=5).contains(&lines), "{log}");
}

/// Another program replaces temporary keys before they expire.
#[tokio::test]
async fn slow_keys_in_files_are_read_again() {
    let mut cluster = Cluster::start(1).await;
    cluster.kill(0);
    let [(_, access_key), (_, secret_key)] = harness::cluster::KEYS;
    let (output, mut tokens) = mpsc::channel(1);
    let store = fake_store(move |request| {
        let mut lines = request.lines();
        let token = lines.find_map(|line| line.strip_prefix("x-amz-security-token: "));
        // One at a time is enough.
        drop(output.try_send(token.map(str::to_owned)));
        (403, "<Error><Code>ExpiredToken</Code></Error>".to_owned())
    });
    let file = cluster.dir.path().join("YIN_S3_SESSION_TOKEN");
    for (name, key) in [
        ("YIN_S3_ACCESS_KEY", access_key),
        ("YIN_S3_SECRET_KEY", secret_key),
        ("YIN_S3_SESSION_TOKEN", "first"),
    ] {
        let file = file.with_file_name(name);
        std::fs::write(&file, key).expect("written");
        let variables = [
            (name.to_owned(), String::new()),
            (format!("{name}_FILE"), path(&file).to_owned()),
        ];
        cluster.nodes[0].environment.extend(variables);
    }
    use_store(&mut cluster, store.await).await;
    let first = tokio::time::timeout(TIMEOUT, tokens.recv()).await;
    assert_eq!(first, Ok(Some(Some("first".to_owned()))));
    std::fs::write(&file, "second").expect("written");
    let renewed = async { while tokens.recv().await != Some(Some("second".to_owned())) {} };
    let renewed = tokio::time::timeout(TIMEOUT, renewed).await;
    renewed.expect("the node, which asks its bucket again and again, uses the new token");
}

/// Publishes a video with keys from AWS's services, which these variables name.
async fn publishes_with(variables: &[(&str, &str)]) {
    let mut cluster = Cluster::start(1).await;
    cluster.kill(0);
    let none = [("YIN_S3_ACCESS_KEY", ""), ("YIN_S3_SECRET_KEY", "")];
    let changed = none.iter().chain(variables);
    let changed = changed.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    cluster.nodes[0].environment.extend(changed);
    cluster.run(0);
    cluster.nodes[0].ready().await;
    publish(&cluster.nodes[0].client(), "anna").await;
}

#[tokio::test]
async fn a_machine_with_a_role_needs_no_keys() {
    let service = format!("http://{}", metadata_service().await);
    publishes_with(&[("AWS_METADATA_ENDPOINT", service.as_str())]).await;
}

#[tokio::test]
async fn a_web_identity_needs_no_keys() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let identity = dir.path().join("identity");
    std::fs::write(&identity, "of-this-node").expect("written");
    let service = format!("http://{}", metadata_service().await);
    let variables = [
        ("AWS_ROLE_ARN", "arn:aws:iam::1:role/node"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", path(&identity)),
        ("AWS_ENDPOINT_URL_STS", &service),
    ];
    publishes_with(&variables).await;
}

/// Such a store responds later than a node waits by default.
#[tokio::test]
#[ignore = "long: delays every S3 response by seconds"]
async fn a_slow_store_works_with_a_longer_timeout() {
    let mut cluster = Cluster::start(1).await;
    cluster.kill(0);
    cluster.configure("[s3]\nresponse_timeout_ms = 15_000\n");
    let late = Duration::from_millis(4_500);
    let store = odd_store(cluster.s3.address, "HTTP/1.1 2", "HTTP/1.1 2", late);
    use_store(&mut cluster, store.await).await;
    let url = publish(&cluster.nodes[0].client(), "anna").await;
    let video = reqwest::get(url).await.expect("a response");
    assert!(video.bytes().await.expect("the video") == clip());
}

/// Returns the files of unfinished uploads in the S3 server's directory.
fn unfinished(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).expect("a directory");
    let paths = entries.map(|entry| entry.expect("it can be read").path());
    let is_unfinished = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with('.') && name.contains("upload")
    };
    paths.filter(is_unfinished).collect()
}

/// Returns a video that nodes send in parts.
fn large_video() -> Vec<u8> {
    harness::clip::with_filler(&clip(), &vec![7; 24 << 20])
}

/// Restarts the S3 server as soon as it has a part of an upload. It has lost that part then.
async fn forget_half_an_upload(cluster: &mut Cluster) {
    let store = cluster.dir.path().join("s3");
    let is_part = |path: &PathBuf| path.to_string_lossy().contains(".part-");
    wait::until("a part to arrive", TIMEOUT, || async {
        unfinished(&store).iter().any(is_part).then_some(())
    })
    .await;

    cluster.s3.kill();
    for file in unfinished(&store) {
        std::fs::remove_file(file).expect("deleted");
    }
    cluster.start_s3().await;
}

/// Some stores keep unfinished uploads in memory. The node has the bytes.
#[tokio::test]
async fn slow_a_restart_of_the_store_costs_no_long_copy_and_no_paused_player() {
    let mut cluster =
        Cluster::start_configured(1, "media_cache_bytes = 0\n[media]\njobs_max = 0\n").await;
    cluster.kill(0);
    // One response takes longer than the node waits for a store that is down.
    let config = cluster.dir.path().join("yin.toml");
    let text = std::fs::read_to_string(&config).expect("it is there");
    let text = text.replace("[api.upload]", "[api.upload]\nbucket_wait_ms = 500");
    std::fs::write(config, text).expect("written");
    let late = Duration::from_millis(600);
    let store = odd_store(cluster.s3.address, "HTTP/1.1 200", "HTTP/1.1 200", late);
    use_store(&mut cluster, store.await).await;
    let client = cluster.nodes[0].client();
    let author = client.register("anna").await;
    let video = large_video();
    let form = Form::new()
        .part("data", Part::bytes(video.clone()).file_name("large.mp4"))
        .text("token", author.token)
        .text("title", "large");
    let request = client.raw(Method::POST, "/douyin/publish/action/");
    let published = tokio::spawn(harness::client::send(request.multipart(form)));
    forget_half_an_upload(&mut cluster).await;
    let published = expect_response("publish", published.await.expect("no panic").outcome);
    assert_eq!(published["status_code"], 0, "{published}");

    let feed = client.get_newest("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str().expect("a url");
    let mut playing = reqwest::get(url).await.expect("a response");
    let first = playing.chunk().await.expect("it plays").expect("bytes");
    cluster.s3.kill();
    let (rest, ()) = tokio::join!(playing.bytes(), cluster.start_s3());
    assert!([first, rest.expect("the rest")].concat() == video);
}

/// What other programs need of `yin dev s3`. curl signs the requests.
#[tokio::test]
async fn the_own_store_rejects_a_wrong_checksum_and_lists_unfinished_uploads() {
    let cluster = Cluster::start(1).await;
    let [(_, access_key), (_, secret_key)] = harness::cluster::KEYS;
    let send = |method: &str, target: &str, checksum: &str| {
        let mut curl = std::process::Command::new("curl");
        curl.args(["--silent", "--include", "--noproxy", "*", "--data", "bytes"]);
        curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--request", method]);
        curl.args(["--user", &format!("{access_key}:{secret_key}")]);
        curl.args(["--header", &format!("x-amz-content-sha256: {checksum}")]);
        let output = curl.arg(format!("http://{}/yin{target}", cluster.s3.address));
        let output = output.output().expect("curl is installed");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let rejected = send("PUT", "/file", &"0".repeat(64));
    assert!(rejected.starts_with("HTTP/1.1 400"), "{rejected}");
    let begun = send("POST", "/half?uploads=", "UNSIGNED-PAYLOAD");
    assert!(begun.starts_with("HTTP/1.1 200"), "{begun}");
    let listed = send("GET", "?uploads=", "UNSIGNED-PAYLOAD");
    assert!(listed.contains("<Key>half</Key>"), "{listed}");
}
