//! Checks that `yin verify` detects a deliberately corrupted counter.
use std::path::Path;

use base64::Engine as _;
use harness::client::expect_response;
use harness::process::{path, words};
use harness::wait::TIMEOUT;
use model::engine::key::{Key as _, VideoCount};
use model::engine::overlay::Changes;
use model::engine::read::Read as _;
use model::engine::record::{Record as _, VideoCounts};
use model::id::VideoId;
use serde_json::Value;
use storage::directory_owner::DirectoryOwner;
use storage::state::StateStore as _;
use storage::state::options::Options;
use storage::state::rocks::RocksState;
use tests::cluster::Cluster;
use tests::process::run;

use crate::load::Load;

pub(crate) fn owner(data: &Path) -> DirectoryOwner {
    let text = std::fs::read_to_string(data.join("identity.json")).expect("an identity");
    let identity: Value = serde_json::from_str(&text).expect("JSON");
    let incarnation = identity["incarnation"].as_str().expect("base64");
    let incarnation = base64::engine::general_purpose::STANDARD
        .decode(incarnation)
        .expect("base64");
    DirectoryOwner {
        cluster_id: identity["cluster_id"].as_str().expect("an id").to_owned(),
        node: identity["node"].as_u64().expect("a number"),
        incarnation: incarnation.try_into().expect("sixteen bytes"),
    }
}

pub(crate) fn open_state(data: &Path) -> RocksState {
    RocksState::open(&data.join("state"), &owner(data), Options::default())
        .expect("the node is stopped")
}

/// Adds one to the stored number of likes of a video, and changes nothing else.
fn corrupt(data: &Path, video: VideoId) {
    let state = open_state(data);
    let reading = state.read().expect("readable");
    let key = VideoCount { video };
    let counts = reading.view.read(&key).expect("readable").expect("counted");
    let corrupted = VideoCounts {
        favorite_count: counts.favorite_count + 1,
        ..counts
    };
    let changes = Changes::from([(key.encode(), Some(corrupted.encode()))]);
    let marker = reading.marker.clone();
    drop(reading);
    state.commit(changes, marker).expect("written");
    drop(state.make_durable().expect("durable"));
}

/// Runs `yin show` and returns its response, or why it failed.
fn show(data: &Path, what: &[&str]) -> Result<Value, String> {
    let flags = ["--output", "json", "--data", path(data)];
    let (status, printed, errors) = run(&words(&[&["show"][..], what, &flags].concat()));
    if !status.success() {
        return Err(errors);
    }
    Ok(serde_json::from_str(&printed).expect("JSON"))
}

/// Checks what support sees of an author, a video with one like, and a message.
fn assert_shown(data: &Path, load: &Load) {
    let author = load.author.id.to_string();
    let video = load.video.to_string();
    let shown = show(data, &["video", &video]).expect("shown");
    assert_eq!(shown["video"]["favorite_count"], 1, "{shown:#}");
    assert_eq!(shown["video"]["author"], load.author.id, "{shown:#}");
    let named = show(data, &["user", "--name", "verify-author", "--local"]).expect("shown");
    let shown = show(data, &["user", &author]).expect("shown");
    assert_eq!(named["user"], shown["user"]);
    assert_eq!(shown["user"]["total_favorited"], 1, "{shown:#}");
    let likes = show(data, &["key", "favorite", &video]).expect("shown");
    let likes = likes["records"]["list"].as_array().expect("a list");
    assert!(likes.len() == 1 && likes[0][0].as_str().expect("a key").contains(&author));
    let writer = load.writers[0].id.to_string();
    let shown = show(data, &["conversation", &writer, &author]).expect("shown");
    let messages = &shown["conversation"]["messages"];
    let last = messages.as_array().and_then(|all| all.last());
    let last = last.expect("a message");
    assert_eq!(last["from"], load.author.id, "{shown:#}");
    assert_eq!(last["number"], shown["conversation"]["message_count"]);
    let account = show(data, &["key", "AccountOf", &author]).expect("shown");
    assert_eq!(account["records"]["list"][0][1], "(not shown)");

    let missing = show(data, &["user", "1"]).expect_err("there is none");
    assert!(missing.contains("user 1 not found"), "{missing}");
    let kinds = show(data, &["key", "help"]).expect_err("no kind of key");
    assert!(kinds.contains("Favorite VIDEO USER"), "{kinds}");
}

#[tokio::test]
async fn slow_a_corrupt_counter_is_found() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let mut load = Load::begin(&cluster, "verify").await;
    let client = cluster.nodes[0].client();
    expect_response(
        "like",
        client.favorite(&load.author, load.video, true).await,
    );
    load.end().await;
    let writer = load.writers[0].id;
    expect_response("send", client.message(&load.author, writer, "hello").await);
    cluster.verify().await;
    assert_shown(&cluster.nodes[0].data, &load);

    let process = cluster.nodes[0].process.take().expect("it runs");
    let status = process.terminate(TIMEOUT).await.expect("it stops");
    assert!(status.success(), "a clean end");
    corrupt(&cluster.nodes[0].data, VideoId(load.video));
    cluster.run(0);
    cluster.nodes[0].ready().await;

    let report = cluster.nodes[0].admin("verify").expect("verify responds");
    assert_eq!(report["difference_count"], 1, "{report:#}");
    let difference = &report["differences"][0];
    assert_eq!(difference["stored"], "2", "{difference}");
    assert_eq!(difference["recounted"], "1", "{difference}");
    let data = path(&cluster.nodes[0].data).to_owned();
    let (status, printed, _) = run(&words(&["verify", "--data", &data]));
    assert!(!status.success(), "its exit code says so too");
    assert!(printed.contains("favorite"), "{printed}");
}
