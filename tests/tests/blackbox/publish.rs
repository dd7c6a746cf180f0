//! Uploads: concurrent ones while a client paginates, and large ones with bounded memory.
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use harness::client::{Client, answered, clip};
use harness::tier;
use harness::wait::{self, PATIENCE};
use tests::cluster::Cluster;

const UPLOADS: usize = 40;

#[tokio::test]
async fn forty_uploads_at_once_are_each_paged_exactly_once() {
    let cluster = Cluster::start(3).await;
    let clients = cluster.clients();
    let author = clients[0].register("busy").await;
    let clip = clip();
    let uploaders = clients.clone();
    let uploads = futures_util::stream::iter(0..UPLOADS).map(move |n| {
        let client = uploaders[n % uploaders.len()].clone();
        let (author, clip) = (author.clone(), clip.clone());
        async move {
            let title = format!("upload {n}");
            let body = answered("publish", client.publish(&author, &title, clip).await);
            assert_eq!(body["status_code"], 0, "{body}");
        }
    });
    let publishing = tokio::spawn(uploads.buffer_unordered(UPLOADS).collect::<Vec<()>>());
    // Pages that are read meanwhile must never show a video twice.
    while !publishing.is_finished() {
        let seen = walk(&clients).await;
        assert!(seen.values().all(|count| *count == 1), "{seen:?}");
    }
    publishing.await.expect("all uploads succeed");
    // Without a token, a node answers with what it has applied.
    wait::until("all uploads at all nodes", PATIENCE, || async {
        let seen = walk(&clients).await;
        assert!(seen.values().all(|count| *count == 1), "{seen:?}");
        (seen.len() == UPLOADS).then_some(())
    })
    .await;
    cluster.verify().await;
}

/// Pages through the whole feed, each page at another node. Returns how often each title appeared.
async fn walk(clients: &[Client]) -> BTreeMap<String, usize> {
    let mut seen = BTreeMap::new();
    let mut bound = None;
    for page in 0.. {
        let client = &clients[page % clients.len()];
        let text = bound
            .map(|bound: u64| bound.to_string())
            .unwrap_or_default();
        let body = client
            .get("/douyin/feed/", &[("latest_time", text.as_str())])
            .await;
        let videos = body["video_list"].as_array().expect("a list").clone();
        assert!(videos.len() <= 30);
        if videos.is_empty() {
            break;
        }
        for video in videos {
            let title = video["title"].as_str().expect("a title").to_owned();
            *seen.entry(title).or_default() += 1;
        }
        bound = body["next_time"].as_u64();
    }
    seen
}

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
async fn a_large_upload_needs_no_large_memory() {
    let bytes: u64 = if tier::is_long() { 2 << 30 } else { 300 << 20 };
    let cluster = Cluster::start_without_transcoding().await;
    let client = cluster.nodes[0].client();
    let author = client.register("large").await;
    answered("warm up", client.publish(&author, "small", clip()).await);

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
    let body = answered("a large upload", client.send(request).await);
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
async fn a_recording_of_a_browser_is_taken_and_a_refusal_says_what_to_do() {
    let cluster = Cluster::start_without_transcoding().await;
    let client = cluster.nodes[0].client();
    let author = client.register("recorder").await;
    let recorded = include_bytes!("../../fixtures/recorded.mkv").to_vec();
    let body = answered("publish", client.publish(&author, "live", recorded).await);
    assert_eq!(body["status_code"], 0, "{body}");
    let feed = client.get("/douyin/feed/", &[]).await;
    let url = feed["video_list"][0]["play_url"].as_str().expect("a url");
    let video = reqwest::get(url).await.expect("reachable");
    assert_eq!(video.headers()["content-type"], "video/x-matroska");

    let avi = b"RIFF\0\x10\0\0AVI LIST".repeat(20);
    let body = answered("publish", client.publish(&author, "old", avi).await);
    assert_eq!(body["status_msg"], "this is an AVI file: export it as MP4");
}

async fn nothing_left_in_the_spool(cluster: &Cluster) {
    let spool = cluster.nodes[0].data.join("spool");
    wait::until("an empty spool", PATIENCE, || async {
        std::fs::read_dir(&spool)
            .ok()?
            .next()
            .is_none()
            .then_some(())
    })
    .await;
}
