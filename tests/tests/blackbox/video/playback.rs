//! Stored videos start playing immediately, at low and high latency, whatever their upload format.
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use bytes::Bytes;
use harness::client::{Client, Login, expect_response};
use harness::tier;
use serde::Deserialize;
use tests::cluster::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::browser;
use crate::video::publish::resident_kib;

/// Time limit for a program that a test runs, and for an upload of 2 GiB.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Length of the clip that is played.
const CLIP_S: f64 = 120.0;
/// Network delay in each direction.
const DISTANCE: Duration = Duration::from_millis(50);
/// The best of so many starts counts: a busy machine only makes them slower.
const ROUNDS: usize = 5;

#[tokio::test]
async fn a_stored_file_begins_with_its_index() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(1).await;
    let client = cluster.nodes[0].client();
    let author = client.register("indexer").await;
    for name in ["clip2.mp4", "fragmented.mp4"] {
        let path = format!("{}/fixtures/{name}", env!("CARGO_MANIFEST_DIR"));
        let clip = std::fs::read(path).expect("a fixture");
        let stored = fetched(&published(&client, &author, name, clip).await).await;
        let boxes = boxes(&stored);
        let has = |name: &str| boxes.iter().any(|found| found == name);
        assert!(has("moov") && !has("moof"), "{name}: {boxes:?}");
    }
}

#[tokio::test]
#[ignore = "long: compares timings"]
async fn a_fragmented_clip_starts_as_soon_as_a_plain_one() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let Some(mpv) = tier::require("mpv").filter(|_| !tier::lacks(&["chromium"])) else {
        return;
    };
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    // Started first, because encoding would slow down another test's cluster.
    let cluster = Cluster::start(1).await;
    let made = "-v error -f lavfi -i testsrc2=size=640x360:rate=25:duration=120 \
                -f lavfi -i sine=frequency=440:duration=120 -pix_fmt yuv420p -c:v libx264 \
                -preset ultrafast -b:v 1M -g 50 -c:a aac -movflags +frag_keyframe+empty_moov fragmented.mp4";
    run(&ffmpeg, made, folder).await;
    let plain = "-v error -i fragmented.mp4 -c copy -movflags +faststart plain.mp4";
    run(&ffmpeg, plain, folder).await;

    let client = cluster.nodes[0].client();
    let author = client.register("traveller").await;
    let far = far_away(cluster.nodes[0].http).await;
    let mut urls = Vec::new();
    for name in ["plain.mp4", "fragmented.mp4"] {
        let clip = std::fs::read(folder.join(name)).expect("ffmpeg made it");
        let url = published(&client, &author, name, clip).await;
        std::fs::write(folder.join("stored.mp4"), fetched(&url).await).expect("written");
        let stored = hashes(&ffmpeg, "stored.mp4", folder).await;
        assert_eq!(stored.len(), 2, "pictures and sound");
        let sent = hashes(&ffmpeg, name, folder).await;
        assert!(stored == sent, "{name} has other pictures or sound now");
        urls.push(url.replace(&client.base, &format!("http://{far}")));
    }
    let urls = [urls[0].as_str(), urls[1].as_str()];
    plays_alike("Chromium", &in_chromium(urls, folder).await);
    plays_alike("mpv", &in_mpv(&mpv, urls, folder).await);
}

#[tokio::test]
#[ignore = "long: compares timings"]
async fn a_large_fragmented_upload_costs_little_more_than_a_plain_one() {
    let Some(ffmpeg) = ffmpeg() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    let cluster = Cluster::start_without_transcoding().await;
    let unlimited = ["set", "api.upload.duration_s_max", "0"];
    crate::operations::config::config(&cluster.nodes[0], &unlimited).expect("it is set");
    // 25 MB for any pictures: the encoder pads to a constant bit rate.
    let clip = "-v error -f lavfi -i testsrc2=size=1280x720:rate=25:duration=10 -pix_fmt yuv420p \
                -c:v libx264 -preset ultrafast -g 50 -b:v 20M -minrate 20M -maxrate 20M -bufsize 20M \
                -x264-params nal-hrd=cbr clip.mp4";
    run(&ffmpeg, clip, folder).await;

    let client = cluster.nodes[0].client();
    let author = client.register("heavy").await;
    published(&client, &author, "warm up", harness::client::clip()).await;
    let pid = cluster.nodes[0].process.as_ref().expect("it runs").pid();
    let before = resident_kib(pid);
    let mut took = Vec::new();
    for flags in ["+faststart", "+frag_keyframe+empty_moov"] {
        // 86 times the clip: 2 GiB.
        let large =
            format!("-v error -y -stream_loop 85 -i clip.mp4 -c copy -movflags {flags} large.mp4");
        run(&ffmpeg, &large, folder).await;
        let begun = Instant::now();
        upload(&client, &author, flags, &folder.join("large.mp4")).await;
        took.push(begun.elapsed());
    }
    let grown = resident_kib(pid).saturating_sub(before) / 1024;
    println!("plain and fragmented took {took:?}, peak memory grew by {grown} MiB");
    assert!(grown <= 64, "peak memory grew by {grown} MiB");
    assert!(took[1] <= took[0] * 2, "plain and fragmented took {took:?}");
}

/// The path of ffmpeg; `None` if the test is skipped.
fn ffmpeg() -> Option<PathBuf> {
    tier::require("ffmpeg")
}

/// Runs a program to its end and returns its output.
pub(super) async fn run(program: &Path, arguments: &str, folder: &Path) -> String {
    let mut command = tokio::process::Command::new(program);
    command
        .args(arguments.split_whitespace())
        .current_dir(folder)
        // All servers are on this machine.
        .env_remove("http_proxy")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = tokio::time::timeout(TIMEOUT, command.output()).await;
    let output = output.expect("it ends").expect("it can be started");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {errors}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Publishes a clip and returns its URL.
async fn published(client: &Client, author: &Login, title: &str, clip: Vec<u8>) -> String {
    let body = expect_response(title, client.publish(author, title, clip).await);
    assert_eq!(body["status_code"], 0, "{title}: {body}");
    let id = author.id.to_string();
    let parameters = [("user_id", id.as_str()), ("token", &author.token)];
    let list = client.get("/douyin/publish/list/", &parameters).await;
    let mut videos = list["video_list"].as_array().expect("a list").iter();
    let video = videos.find(|video| video["title"] == title);
    let url = video.expect("it is listed")["play_url"].as_str();
    url.expect("a URL").to_owned()
}

async fn upload(client: &Client, author: &Login, title: &str, file: &Path) {
    let part = reqwest::multipart::Part::file(file).await;
    let form = reqwest::multipart::Form::new()
        .text("token", author.token.clone())
        .text("title", title.to_owned())
        .part("data", part.expect("ffmpeg made it"));
    let request = client
        .raw(reqwest::Method::POST, "/douyin/publish/action/")
        .timeout(TIMEOUT)
        .multipart(form);
    let body = expect_response(title, client.send(request).await);
    assert_eq!(body["status_code"], 0, "{title}: {body}");
}

async fn fetched(url: &str) -> Bytes {
    let response = reqwest::get(url).await.expect("responded");
    assert!(
        response.status().is_success(),
        "{url}: {}",
        response.status()
    );
    response.bytes().await.expect("a body")
}

/// The names of an MP4's top-level boxes, up to the first with samples.
fn boxes(file: &[u8]) -> Vec<String> {
    let mut boxes = Vec::new();
    let mut rest = file;
    while let Some(([a, b, c, d, name @ ..], _)) = rest.split_first_chunk::<8>() {
        boxes.push(String::from_utf8_lossy(name).into_owned());
        if name == b"mdat" {
            break;
        }
        let bytes = u32::from_be_bytes([*a, *b, *c, *d]) as usize;
        rest = rest.get(bytes.max(8)..).unwrap_or_default();
    }
    boxes
}

/// Hashes of all decoded pictures and sound, by track.
async fn hashes(ffmpeg: &Path, file: &str, folder: &Path) -> BTreeMap<String, Vec<String>> {
    let printed = run(ffmpeg, &format!("-v error -i {file} -f framemd5 -"), folder).await;
    let mut hashes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for line in printed.lines().filter(|line| !line.starts_with('#')) {
        let (track, rest) = line.split_once(',').expect("a track");
        let (_, hash) = rest.rsplit_once(',').expect("a hash");
        let track = hashes.entry(track.trim().to_owned()).or_default();
        track.push(hash.trim().to_owned());
    }
    hashes
}

/// How fast a clip began to play.
#[derive(Debug, Deserialize)]
struct Start {
    /// Time until the first picture.
    start_ms: f64,
    /// Time until a seek shows the picture in the middle.
    seek_ms: f64,
    length_s: f64,
}

/// Compares a plain clip with one that was uploaded in fragments. `starts` has them in turns.
fn plays_alike(player: &str, starts: &[Start]) {
    assert_eq!(starts.len(), 2 * ROUNDS, "{player}");
    let is_whole = |start: &Start| (start.length_s - CLIP_S).abs() < 0.5;
    assert!(starts.iter().all(is_whole), "{player}: {starts:?}");
    let best = |first: usize, time: fn(&Start) -> f64| {
        let times = starts.iter().skip(first).step_by(2).map(time);
        times.fold(f64::INFINITY, f64::min)
    };
    let times: [fn(&Start) -> f64; 2] = [|start| start.start_ms, |start| start.seek_ms];
    for time in times {
        let plain = best(0, time);
        let fragmented = best(1, time);
        println!("{player}: {plain:.0} ms, uploaded in fragments {fragmented:.0} ms");
        assert!(fragmented <= plain * 1.5, "{player}: {starts:#?}");
    }
}

async fn in_chromium(urls: [&str; 2], folder: &Path) -> Vec<Start> {
    // A new query each time, so that nothing comes from a cache.
    let urls = (0..2 * ROUNDS).map(|n| format!("{}?{n}", urls[n % 2]));
    let urls: Vec<String> = urls.collect();
    let page = include_str!("playback.html").replace("URLS = []", &format!("URLS = {urls:?}"));
    let responses = browser::run_page(page, folder, urls.len()).await;
    let starts = responses
        .iter()
        .map(|response| serde_json::from_str(response));
    let starts: Result<Vec<Start>, serde_json::Error> = starts.collect();
    starts.unwrap_or_else(|error| panic!("{error}: {responses:?}"))
}

async fn in_mpv(mpv: &Path, urls: [&str; 2], folder: &Path) -> Vec<Start> {
    let mut starts = Vec::new();
    for n in 0..2 * ROUNDS {
        let mut times = [0.0; 2];
        let mut length = None;
        for (time, from) in times.iter_mut().zip([0.0, CLIP_S / 2.0]) {
            let arguments = format!(
                "--no-config --ytdl=no --vo=null --ao=null --frames=1 --start={from} \
                 --term-playing-msg=length=${{=duration}} {}",
                urls[n % 2]
            );
            let begun = Instant::now();
            let printed = run(mpv, &arguments, folder).await;
            *time = begun.elapsed().as_secs_f64() * 1000.0;
            let mut lines = printed.lines();
            length =
                lines.find_map(|line| line.trim().strip_prefix("length=")?.parse::<f64>().ok());
        }
        starts.push(Start {
            start_ms: times[0],
            seek_ms: times[1],
            length_s: length.expect("mpv reports how long it is"),
        });
    }
    starts
}

/// Returns an address at which the server responds as if far away.
async fn far_away(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await;
    let listener = listener.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            tokio::spawn(async move {
                if let Ok(far) = TcpStream::connect(server).await {
                    let (from_near, to_near) = near.into_split();
                    let (from_far, to_far) = far.into_split();
                    tokio::join!(carry(from_near, to_far), carry(from_far, to_near));
                }
            });
        }
    });
    address
}

/// Forwards data after a delay. As much may be in flight as on a fast line.
async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (sender, mut under_way) = mpsc::channel::<(Instant, Vec<u8>)>(256);
    let send = async move {
        let mut piece = vec![0; 64 << 10];
        // If one side disconnects, the connection ends.
        while let Ok(bytes @ 1..) = from.read(&mut piece).await {
            let due = Instant::now() + DISTANCE;
            if sender.send((due, piece[..bytes].to_vec())).await.is_err() {
                break;
            }
        }
    };
    let receive = async move {
        while let Some((due, piece)) = under_way.recv().await {
            tokio::time::sleep_until(due).await;
            if to.write_all(&piece).await.is_err() {
                break;
            }
        }
    };
    tokio::join!(send, receive);
}
