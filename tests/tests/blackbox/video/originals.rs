//! The release of originals with real processes, a corrupt rendition, a killed leader and a restore.
use std::path::PathBuf;

use harness::client::Login;
use harness::cluster::Node;
use harness::process::path;
use harness::tier;
use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use super::renditions::{
    HEVC, admin, contains, download, feed, publish, until_all_jobs_finish, until_backlog,
};
use crate::durability::backups::{self, files_below, run};

const RECORDING: &[u8] = include_bytes!("../../../fixtures/recorded.mkv");
const VIDEOS: usize = 3;

fn original_url(video: &Value) -> Option<&Value> {
    let mut sources = video["sources"].as_array().expect("sources").iter();
    let original = sources.find(|it| it["kind"] == "original");
    original.map(|it| &it["url"])
}

async fn until_originals(node: &Node, count: usize) -> Vec<Value> {
    wait::until(&format!("{count} originals"), 3 * TIMEOUT, || async {
        let videos = feed(node).await;
        let originals = videos.iter().filter_map(original_url).count();
        (originals == count).then_some(videos)
    })
    .await
}

/// Changes the last byte of each stored file with these contents, and returns their paths. A repeated job leaves a copy.
fn corrupt(cluster: &Cluster, contents: &[u8]) -> Vec<PathBuf> {
    let mut files = files_below(&cluster.dir.path().join("s3"));
    files.retain(|it| std::fs::read(it).is_ok_and(|it| it == contents));
    assert!(!files.is_empty(), "the bucket lacks the file");
    let mut changed = contents.to_vec();
    *changed.last_mut().expect("a byte") ^= 1;
    for file in &files {
        std::fs::write(file, &changed).expect("written");
    }
    files
}

/// Checks what an author can still do with a `video` that has no original.
async fn assert_editable(node: &Node, author: &Login, video: &Value) {
    let route = format!("/videos/{}", video["id"].as_str().expect("an id"));
    let cover = json!({"time_ms": 500});
    node.call(&author.token, &format!("PUT {route}/cover"), cover, 202)
        .await;
    let title = json!({"title": "edited"});
    node.call(&author.token, &format!("PATCH {route}"), title, 200)
        .await;
    until_all_jobs_finish(node).await;
    let edited = node
        .call(&author.token, &format!("GET {route}"), Value::Null, 200)
        .await;
    assert_ne!(edited["cover_url"], video["cover_url"]);

    let password = json!({"password": "secret-1"});
    let export = node
        .call(&author.token, "POST /me/exports", password, 201)
        .await;
    let archive = download(&export["url"]).await;
    let rendition = download(&video["play_url"]).await;
    // The archive has it uncompressed, but in several blocks.
    let start = &rendition[..2_000];
    let mut parts = archive.windows(start.len());
    assert!(parts.any(|it| it == start), "the export lacks it");
}

#[tokio::test]
async fn slow_verified_originals_are_released_although_the_leader_is_killed() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let witness = (leader + 1) % 3;
    let node = &cluster.nodes[witness];
    until_backlog(node, "a transcoder", |it| it["transcoders"][0].is_u64()).await;
    let anna = node.client().register("anna").await;
    for file in [HEVC, RECORDING, HEVC] {
        publish(node, &anna, file.to_vec()).await;
    }
    until_all_jobs_finish(node).await;
    let before = until_originals(node, VIDEOS).await;
    let location = cluster.dir.path().join("backups");
    let location = path(&location);
    let backup = run(&["backup", "--to", location, "--data", path(&node.data)]).await;
    backup.expect("a backup");

    // The job pauses after it has failed at the second video, so the leader dies between two releases.
    let rendition = download(&before[1]["play_url"]).await;
    let corrupted = corrupt(&cluster, &rendition);
    let setting = ["config", "set", "media.release_originals_after", "0d"];
    admin(node, &setting).await.expect("a change");
    wait::until("the first release", 3 * TIMEOUT, || async {
        let videos = feed(node).await;
        videos.iter().find(|it| original_url(it).is_none()).cloned()
    })
    .await;
    cluster.kill(leader);
    let node = &cluster.nodes[witness];
    wait::until("the corrupt rendition", 3 * TIMEOUT, || async {
        let survivors = [witness, (leader + 2) % 3];
        let mut logs = survivors.iter().map(|n| cluster.nodes[*n].log());
        let is_found = logs.any(|it| it.contains("verifying the renditions of video"));
        is_found.then_some(())
    })
    .await;
    let after = until_originals(node, 1).await;
    for file in corrupted {
        std::fs::write(file, &rendition).expect("written");
    }

    let mut pairs = before.iter().zip(&after);
    let released = pairs.find(|(_, it)| original_url(it).is_none());
    let (old, new) = released.expect("a released video");
    let redirected = download(original_url(old).expect("an original")).await;
    assert!(redirected == download(&new["play_url"]).await);
    assert_editable(node, &anna, new).await;
    let verified = admin(node, &["verify", "--blobs", "--hashes"]).await;
    verified.expect("all files are intact");

    let data = cluster.dir.path().join("restored");
    let restored = run(&["restore", "--from", location, "--data", path(&data)]).await;
    restored.expect("restored");
    let restored = backups::start(&cluster, &data, &[]).await;
    for video in until_originals(&restored, VIDEOS).await {
        let original = download(original_url(&video).expect("an original")).await;
        let played = download(&video["play_url"]).await;
        assert!(contains(&played, "avc1") && played != original, "{video}");
    }
}
