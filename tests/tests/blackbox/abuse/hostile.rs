//! Bad input and a failing bucket produce a clear error, leave nothing behind, and do not affect other
//! requests.
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use harness::client::{Client, Login, Outcome, clip, expect_response};
use harness::process::yin;
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use tests::cluster::Cluster;

/// Returns whether the S3 server's file is a mark, or the metadata of one. Nodes replace marks in the background.
fn is_of_mark(file: &Path) -> bool {
    let text = file.to_string_lossy();
    let Some((_, rest)) = text.split_once(".object-") else {
        return file.parent().is_some_and(|it| it.ends_with("m"));
    };
    let encoded = rest.split('.').next().unwrap_or_default();
    let key = URL_SAFE_NO_PAD.decode(encoded).expect("an encoded key");
    String::from_utf8_lossy(&key).contains("/m/")
}

/// Returns all files of objects below the bucket.
fn objects(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(dir) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for path in entries.filter_map(|entry| Some(entry.ok()?.path())) {
        if path.is_dir() {
            found.extend(objects(&path));
        } else {
            found.push(path);
        }
    }
    found.sort();
    found
}

async fn rejected(client: &Client, login: &Login, what: &str, clip: Vec<u8>) {
    match client.once().publish(login, what, clip).await {
        Outcome::Responded(body) => {
            assert_ne!(body["status_code"], 0, "{what} was accepted");
            assert!(
                body["status_msg"]
                    .as_str()
                    .is_some_and(|text| text.len() > 5)
            );
        }
        Outcome::NotApplied(_) => {}
        Outcome::Unknown(reason) => panic!("{what}: no clear response: {reason}"),
    }
}

/// The status of an ended process can be read until its parent has awaited it.
#[test]
fn the_process_that_decodes_uploads_is_confined() {
    let dir = tempfile::tempdir().expect("a folder");
    let upload = dir.path().join("upload");
    std::fs::write(&upload, clip()).expect("written");
    let mut child = Command::new(yin())
        .args(["internal", "cover"])
        .args([upload, dir.path().join("cover")])
        .stdout(Stdio::null())
        .spawn()
        .expect("yin can be started");
    let ended = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    waitid(WaitId::Pid(Pid::from_child(&child)), ended).expect("our own child can be awaited");
    let status = std::fs::read_to_string(format!("/proc/{}/status", child.id()));
    assert!(child.wait().expect("it has ended").success());
    let status = status.expect("it is not forgotten");
    // 2 means a filter that allows only listed system calls.
    for line in ["NoNewPrivs:\t1\n", "Seccomp:\t2\n"] {
        assert!(status.contains(line), "{status}");
    }
}

#[tokio::test]
async fn slow_hostile_uploads_leave_nothing_behind() {
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let login = client.register("mallory").await;
    let bucket = cluster.dir.path().join("s3");
    let before = objects(&bucket);

    let good = clip();
    rejected(
        &client,
        &login,
        "truncated",
        good[..good.len() / 2].to_vec(),
    )
    .await;
    rejected(
        &client,
        &login,
        "html named mp4",
        b"<html>hello</html>".repeat(100),
    )
    .await;
    rejected(&client, &login, "empty", Vec::new()).await;
    let mut lying = good.clone();
    for byte in lying.iter_mut().skip(40).step_by(7) {
        *byte = byte.wrapping_mul(31).wrapping_add(17);
    }
    rejected(&client, &login, "scrambled", lying).await;
    let outsider = Login {
        id: 1,
        token: "yin1.0.not-a-token".to_owned(),
    };
    rejected(&client, &outsider, "wrong token", good.clone()).await;
    broken_multipart(&client, &login).await;
    cut_off(&client, &login, &good).await;

    let spool = cluster.nodes[0].data.join("spool");
    let left = || {
        let mut left = objects(&bucket);
        left.retain(|path| !before.contains(path) && !is_of_mark(path));
        left.extend(objects(&spool));
        left
    };
    let cleaned = wait::within(TIMEOUT, || async { left().is_empty().then_some(()) }).await;
    assert!(cleaned.is_some(), "left behind: {:?}", left());
    let body = expect_response("a good one", client.publish(&login, "good", good).await);
    assert_eq!(body["status_code"], 0);
}

async fn broken_multipart(client: &Client, login: &Login) {
    let query = [("token", login.token.as_str()), ("title", "x")];
    for (kind, body) in [
        ("multipart/form-data", "no boundary at all"),
        (
            "multipart/form-data; boundary=abc",
            "--abc\r\nContent-Disposition: form-data; name=\"data\"",
        ),
        ("multipart/form-data; boundary=abc", "--xyz--"),
        ("application/octet-stream", "bytes"),
    ] {
        let request = client
            .raw(Method::POST, "/douyin/publish/action/")
            .query(&query)
            .header("content-type", kind)
            .body(body);
        let body = expect_response(kind, client.send(request).await);
        assert_ne!(body["status_code"], 0, "{kind}: {body}");
    }
}

/// A client that disconnects in the middle of its upload.
async fn cut_off(client: &Client, login: &Login, clip: &[u8]) {
    use tokio::io::AsyncWriteExt as _;
    let address = client.base.trim_start_matches("http://").to_owned();
    let mut stream = tokio::net::TcpStream::connect(address)
        .await
        .expect("connects");
    let part = "--abc\r\nContent-Disposition: form-data; name=\"data\"; filename=\"a.mp4\"\r\n\r\n";
    let head = format!(
        "POST /douyin/publish/action/?token={}&title=x HTTP/1.1\r\nHost: x\r\n\
         Content-Type: multipart/form-data; boundary=abc\r\nContent-Length: 9000000\r\n\r\n{part}",
        login.token
    );
    stream.write_all(head.as_bytes()).await.expect("sent");
    stream.write_all(clip).await.expect("sent");
    stream.flush().await.expect("sent");
    drop(stream);
}

#[tokio::test]
async fn slow_without_s3_publishing_fails_clearly_and_the_rest_continues() {
    let mut cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let login = client.register("oscar").await;
    expect_response("publish", client.publish(&login, "before", clip()).await);
    cluster.s3.kill();

    let begun = Instant::now();
    match client.once().publish(&login, "meanwhile", clip()).await {
        Outcome::Responded(body) => assert_ne!(body["status_code"], 0, "{body}"),
        Outcome::NotApplied(_) => {}
        Outcome::Unknown(reason) => panic!("no clear response: {reason}"),
    }
    harness::tier::assert_fast(begun.elapsed(), Duration::from_secs(20));

    let feed = client.get("/douyin/feed/", &[]).await;
    assert_eq!(feed["video_list"].as_array().map(Vec::len), Some(1));
    let video = feed["video_list"][0]["id"].as_u64().expect("an id");
    let liked = expect_response("like", client.favorite(&login, video, true).await);
    assert_eq!(liked["status_code"], 0);
    // A bucket that is down stops no node.
    cluster.nodes[0].ready().await;

    cluster.start_s3().await;
    wait::until("publishing to work again", TIMEOUT, || async {
        match client.publish(&login, "after", clip()).await {
            Outcome::Responded(body) if body["status_code"] == 0 => Some(()),
            _ => None,
        }
    })
    .await;
}
