//! Uploads: large ones with bounded memory, and recordings of browsers.
use std::time::Duration;

use bytes::Bytes;
use harness::client::{clip, expect_response};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use tests::cluster::Cluster;

/// Returns a valid clip of about `bytes`.
fn large_clip(
    bytes: u64,
) -> (
    u64,
    impl futures_util::Stream<Item = std::io::Result<Bytes>>,
) {
    const CHUNK: usize = 1 << 20;
    let chunks = bytes / CHUNK as u64;
    let (head, tail) = harness::clip::around_filler(&clip(), chunks * CHUNK as u64);
    let total = (head.len() + tail.len()) as u64 + chunks * CHUNK as u64;
    let chunk = Bytes::from(vec![0xff; CHUNK]);
    let filler = (0..chunks).map(move |_| chunk.clone());
    let pieces = std::iter::once(Bytes::from(head))
        .chain(filler)
        .chain([Bytes::from(tail)]);
    (total, futures_util::stream::iter(pieces.map(Ok)))
}

/// Returns the peak memory of a process in KiB.
pub(crate) fn resident_kib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
    let line = status
        .lines()
        .find(|line| line.starts_with("VmHWM"))
        .expect("the peak is there");
    let digits: String = line.chars().filter(char::is_ascii_digit).collect();
    digits.parse().expect("a number")
}

#[tokio::test]
async fn slow_a_large_upload_needs_no_large_memory() {
    let bytes: u64 = if tier::is_long() { 2 << 30 } else { 300 << 20 };
    let cluster = Cluster::start_without_transcoding().await;
    let client = cluster.nodes[0].client();
    let author = client.register("large").await;
    expect_response("warm up", client.publish(&author, "small", clip()).await);

    let pid = cluster.nodes[0].process.as_ref().expect("it runs").pid();
    let before = resident_kib(pid);
    let (total, stream) = large_clip(bytes);
    let part =
        reqwest::multipart::Part::stream_with_length(reqwest::Body::wrap_stream(stream), total)
            .file_name("large.mp4");
    let form = reqwest::multipart::Form::new()
        .text("token", author.token.clone())
        .text("title", "large")
        .part("data", part);
    let request = client
        .raw(reqwest::Method::POST, "/douyin/publish/action/")
        .timeout(Duration::from_secs(300))
        .multipart(form);
    let body = expect_response("a large upload", client.send(request).await);
    assert_eq!(body["status_code"], 0, "{body}");
    let grown = (resident_kib(pid).saturating_sub(before)) / 1024;
    println!(
        "{} MiB uploaded, peak memory grew by {grown} MiB",
        bytes >> 20
    );
    assert!(grown <= 64, "peak memory grew by {grown} MiB");
    nothing_left_in_the_spool(&cluster).await;
}

/// What Chromium's recorder writes for H.264, and a file type that pages send by mistake.
#[tokio::test]
async fn a_recording_of_a_browser_is_accepted_and_a_rejection_reports_what_to_do() {
    let cluster = Cluster::start_without_transcoding().await;
    let client = cluster.nodes[0].client();
    let author = client.register("recorder").await;
    let recorded = include_bytes!("../../../fixtures/recorded.mkv").to_vec();
    let body = expect_response("publish", client.publish(&author, "live", recorded).await);
    assert_eq!(body["status_code"], 0, "{body}");
    let feed = client.get("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str().expect("a url");
    let video = reqwest::get(url).await.expect("reachable");
    assert_eq!(video.headers()["content-type"], "video/x-matroska");

    let avi = b"RIFF\0\x10\0\0AVI LIST".repeat(20);
    let body = expect_response("publish", client.publish(&author, "old", avi).await);
    assert_eq!(body["status_msg"], "this is an AVI file: export it as MP4");
}

async fn nothing_left_in_the_spool(cluster: &Cluster) {
    let spool = cluster.nodes[0].data.join("spool");
    wait::until("an empty spool", TIMEOUT, || async {
        std::fs::read_dir(&spool)
            .ok()?
            .next()
            .is_none()
            .then_some(())
    })
    .await;
}
