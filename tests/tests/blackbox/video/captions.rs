//! Caption files, subtitle tracks and automatic captions, with real processes.
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::client::{Login, clip};
use harness::cluster::Node;
use harness::process::path;
use harness::{tier, wait};
use reqwest::Method;
use serde_json::Value;
use tests::cluster::Cluster;

use super::renditions::{download, feed, publish, until_backlog};
use crate::durability::backups::run;

/// Prints what `whisper-cli` prints for one word after a pause. It starts no process, which the sandbox forbids.
const STUB: &str = "#!/bin/sh
echo 'vad: Final speech segments after filtering: 1
vad: VAD segment 0: start = 0.50, end = 0.90 (duration: 0.40)
auto-detected language: en (p = 0.9)
total time = 1 ms' >&2
echo '[00:00:00.000 --> 00:00:00.900]   Kelp'
";

const KELP: &str = "WEBVTT\n\n00:00:00.100 --> 00:00:00.500\nKelp\n";

/// Returns a video whose sound is the output of an ffmpeg filter.
fn video(directory: &Path, sound: &str) -> Vec<u8> {
    let mut ffmpeg = Command::new("ffmpeg");
    let file = directory.join("video.mp4");
    ffmpeg.args("-v error -y -f lavfi -i color=s=64x64:r=5:d=12 -f lavfi -i".split(' '));
    ffmpeg.args([sound, "-ar", "44100", path(&file)]);
    harness::process::run(ffmpeg).expect("a video");
    std::fs::read(file).expect("a video")
}

/// Installs the models in `from` on the last node, and restarts that node.
async fn install(cluster: &mut Cluster, from: &Path) {
    let last = cluster.nodes.len() - 1;
    let data = cluster.nodes[last].data.clone();
    let status =
        |node: &Node| node.admin("status").expect("a status")["automatic_captions"].to_string();
    assert!(status(&cluster.nodes[last]).contains("run `yin models`"));
    let models = ["models", "--model", "tiny", "--data", path(&data), "--from"];
    let missing = run(&[&models[..], &[path(&data)]].concat()).await;
    assert!(
        missing
            .expect_err("no such file")
            .contains("ggml-tiny-q8_0.bin")
    );
    run(&[&models[..], &[path(from)]].concat())
        .await
        .expect("installed");
    cluster.stop(last).await;
    cluster.run(last);
    cluster.nodes[last].ready().await;
    let status = status(&cluster.nodes[last]);
    assert!(!status.contains("off on this node"), "{status}");
}

/// Waits until `word` finds a video on `node`, and returns that and its captions.
async fn find(node: &Node, word: &str) -> (Value, String) {
    let client = node.client();
    let path = format!("/v1/search/videos?q={word}");
    let video = wait::until("automatic captions", Duration::from_secs(900), || async {
        let response = client.raw(Method::GET, &path).send().await.ok()?;
        let page: Value = response.json().await.ok()?;
        page["items"].get(0).cloned()
    });
    let video = video.await;
    assert_eq!(video["captions"][0]["automatic"], true, "{video}");
    let file = download(&video["captions"][0]["url"]).await;
    (video, String::from_utf8(file).expect("UTF-8"))
}

/// Returns an SRT file whose second cue would overflow the stack of a recursive lexer.
fn with_a_long_cue() -> String {
    let long = "好".repeat(100_000);
    format!("1\n00:00:00,100 --> 00:00:00,500\nKelp\n\n2\n00:00:00,500 --> 00:00:00,900\n{long}\n")
}

/// Sends captions, and returns the status and the body of the response.
async fn put(node: &Node, author: &Login, video: &str, file: &str) -> String {
    let path = format!("/v1/videos/{video}/captions/en");
    let request = node.client().raw(Method::PUT, &path);
    let request = request.bearer_auth(&author.token).body(file.to_owned());
    let response = request.send().await.expect("the node responds");
    let status = response.status().as_u16();
    format!("{status} {}", response.text().await.expect("a body"))
}

/// Waits until the only video is published, and returns its WebVTT file.
async fn published(node: &Node) -> String {
    let video = wait::until("the video", 3 * wait::TIMEOUT, || async {
        feed(node).await.pop()
    });
    let file = download(&video.await["captions"][0]["url"]).await;
    String::from_utf8(file).expect("UTF-8")
}

#[tokio::test]
async fn a_long_cue_is_rejected_with_its_line() {
    let cluster = Cluster::start_without_transcoding().await;
    let node = &cluster.nodes[0];
    let author = node.client().register("anna").await;
    let response = put(node, &author, "1", &with_a_long_cue()).await;
    assert!(response.starts_with("400"), "{response}");
    assert!(response.contains("line 6: the cue is longer"), "{response}");
}

#[tokio::test]
async fn slow_a_long_cue_of_a_subtitle_track_is_dropped() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let [track, video] = ["track.srt", "video.mkv"].map(|it| cluster.dir.path().join(it));
    std::fs::write(&track, with_a_long_cue()).expect("written");
    let mut ffmpeg = Command::new("ffmpeg");
    ffmpeg.args("-v error -f lavfi -i color=s=64x64:r=5:d=1 -i".split(' '));
    ffmpeg.args([path(&track), "-c:s", "copy", path(&video)]);
    harness::process::run(ffmpeg).expect("a video");
    let author = node.client().register("anna").await;
    publish(node, &author, std::fs::read(video).expect("a video")).await;
    assert_eq!(published(node).await, KELP);
}

#[tokio::test]
async fn slow_a_small_node_keeps_the_subtitle_track_beside_one_that_is_too_large() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let budget = ["--memory-bytes", "256000000"].map(str::to_owned);
    let cluster = Cluster::start_with(1, |_, node| node.extra = budget.to_vec()).await;
    let node = &cluster.nodes[0];
    let [large, track, video] =
        ["large.srt", "track.vtt", "video.mkv"].map(|it| cluster.dir.path().join(it));
    let cue = |it| {
        format!(
            "{it}\n00:00:00,{it} --> 00:00:01,000\n{}\n\n",
            "a".repeat(2_000)
        )
    };
    std::fs::write(&large, String::from_iter((100..800).map(cue))).expect("written");
    std::fs::write(&track, KELP).expect("written");
    let mut ffmpeg = Command::new("ffmpeg");
    ffmpeg.args("-v error -f lavfi -i color=s=64x64:r=5:d=1".split(' '));
    ffmpeg.args(["-i", path(&large), "-i", path(&track)]);
    ffmpeg.args("-map 0 -map 1 -map 2 -c:s srt".split(' '));
    ffmpeg.arg(&video);
    harness::process::run(ffmpeg).expect("a video");
    let author = node.client().register("anna").await;
    publish(node, &author, std::fs::read(video).expect("a video")).await;
    assert_eq!(published(node).await, KELP);
}

#[tokio::test]
async fn a_saved_file_is_read_as_it_is_meant_or_rejected_with_its_line() {
    let cluster = Cluster::start_without_transcoding().await;
    let node = &cluster.nodes[0];
    let author = node.client().register("anna").await;
    publish(node, &author, clip()).await;
    let videos = feed(node).await;
    let video = videos[0]["id"].as_str().unwrap();
    let times = "00:00:00,100 --> 00:00:00,500";
    let mut misread = Vec::new();
    for (file, expected) in [
        (KELP.replace("\n\n", "\n \n") + " \nNOTE too dull?\n", KELP),
        (KELP.replace("500\n", "500 foo:bar\n"), KELP),
        (format!("1\n{times}\nKelp\n\nKrill\n"), "\nKelp\nKrill\n"),
        (KELP.replace("", "\0"), "line 1: the file has NUL bytes"),
        (
            format!("{{\\rtf1\\ansi\n1\\\n{times}\\\nKelp}}"),
            "line 1: the file is rich text",
        ),
        (
            format!("1\n{times}\nKelp\n\n2\n{times} Krill\n"),
            "line 6: text follows the times",
        ),
    ] {
        let mut result = put(node, &author, video, &file).await;
        if result.starts_with("204") {
            result = published(node).await;
        }
        if !result.contains(expected) || result.contains("NOTE") {
            misread.push((file, result));
        }
    }
    assert_eq!(misread, []);
}

#[tokio::test]
async fn slow_one_node_with_the_program_transcribes_the_earlier_videos_for_all() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let stubs = tempfile::tempdir().expect("a directory");
    let program = stubs.path().join("whisper-cli");
    std::fs::write(&program, STUB).expect("written");
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).expect("executable");
    for model in ["ggml-tiny-q8_0.bin", "ggml-silero-v6.2.0.bin"] {
        std::fs::write(stubs.path().join(model), "lmgg").expect("written");
    }
    let mut cluster =
        Cluster::start_configured(2, &format!("[media]\nwhisper = {program:?}\n")).await;
    let author = cluster.nodes[0].client().register("anna").await;
    publish(&cluster.nodes[0], &author, video(stubs.path(), "sine=d=2")).await;
    install(&mut cluster, stubs.path()).await;
    for node in &cluster.nodes {
        let (video, file) = find(node, "kelp").await;
        assert_eq!(video["captions"][0]["language"], "en");
        assert_eq!(file, "WEBVTT\n\n00:00:00.500 --> 00:00:01.400\nKelp\n");
    }
    cluster.verify().await;
}

#[tokio::test]
#[ignore = "long: runs whisper.cpp with a real model"]
async fn whisper_captions_speech_after_a_pause_and_no_silence() {
    let Some(prefix) = std::env::var_os("YIN_WHISPER").filter(|it| !it.is_empty()) else {
        return tier::skip("needs YIN_WHISPER; see tests/scripts/whisper.sh");
    };
    let program = Path::new(&prefix).join("bin/whisper-cli");
    let prefix = Path::new(&prefix);
    let mut cluster =
        Cluster::start_configured(1, &format!("[media]\nwhisper = {program:?}\n")).await;
    install(&mut cluster, prefix).await;
    let node = &cluster.nodes[0];
    let directory = cluster.dir.path();
    let author = node.client().register("anna").await;
    let speech = "flite=voice=slt:text='The yellow bicycle is in the garden.',adelay=8000";
    for sound in ["anullsrc=d=3", speech] {
        publish(node, &author, video(directory, sound)).await;
    }
    let (video, file) = find(node, "bicycle+garden").await;
    let start_ms = video["spoken"]["start_ms"].as_u64().expect("a time");
    assert!((7_800..8_700).contains(&start_ms), "{file}");
    let is_idle = |it: &Value| it["waiting"] == 0 && it["running"] == 0;
    let is_done = |it: &Value| {
        it["queues"]
            .as_array()
            .is_some_and(|it| it.iter().all(is_idle))
    };
    assert_eq!(
        until_backlog(node, "all jobs", is_done).await["failures"],
        Value::Array(Vec::new())
    );
    let feed = download(&format!("{}/v1/feeds/latest", node.url()).into()).await;
    let feed: Value = serde_json::from_slice(&feed).expect("JSON");
    assert_eq!(feed["items"][1]["captions"], Value::Array(Vec::new()));
}
