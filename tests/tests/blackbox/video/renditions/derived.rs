//! Renditions that are made again: with fewer bytes for a popular video, or after their loss.
use std::path::PathBuf;

use harness::client::Login;
use harness::cluster::Node;
use harness::process::words;
use harness::tier;
use harness::wait::{self, TIMEOUT};
use reqwest::{Method, Url};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use super::{
    admin, assert_nothing_is_missing, contains, download, feed, publish, unfinished,
    until_all_jobs_finish, until_backlog,
};
use crate::video::playback::run;

/// Two groups of pictures, and a bit rate that needs two sizes. It does not play everywhere.
const CLIP: &str = "-v error -f lavfi -i testsrc2=s=320x320:r=10:d=2.5,noise=alls=40:allf=t \
                    -pix_fmt yuv420p -c:v libx264 -preset ultrafast -b:v 2M clip.mkv";

/// Returns a site with one video that has its two renditions, and its author.
async fn converted() -> Option<(Cluster, Value, Login)> {
    let ffmpeg = tier::require("ffmpeg")?;
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    run(&ffmpeg, CLIP, cluster.dir.path()).await;
    let clip = std::fs::read(cluster.dir.path().join("clip.mkv")).expect("a clip");
    let author = node.client().register("anna").await;
    publish(node, &author, clip).await;
    until_all_jobs_finish(node).await;
    let video = feed(node).await.remove(0);
    assert_eq!(widths(&video), [320, 240], "{video}");
    Some((cluster, video, author))
}

fn widths(video: &Value) -> Vec<u64> {
    let sources = video["sources"].as_array().expect("sources").iter();
    let renditions = sources.filter(|it| it["kind"] == "rendition");
    renditions.filter_map(|it| it["width"].as_u64()).collect()
}

/// Returns the last URL in the playlist at `url` that contains `text`, except those of key frames.
async fn last_url(url: &Value, text: &str) -> Value {
    let playlist = String::from_utf8(download(url).await).expect("text");
    let mut names = playlist.rsplit(['\n', '"']);
    let name = names.find(|it| it.contains(text) && !it.contains(".keys."));
    let base = Url::parse(url.as_str().expect("a URL")).expect("a URL");
    json!(base.join(name.expect("a name")).expect("a URL").as_str())
}

/// Returns the file below the cluster's directory that has these `bytes`, except in a node's cache.
pub(super) fn stored(cluster: &Cluster, bytes: &[u8]) -> PathBuf {
    let mut left = vec![cluster.dir.path().to_owned()];
    while let Some(path) = left.pop() {
        match std::fs::read_dir(&path) {
            Ok(_) if path == cluster.nodes[0].data => {}
            Ok(entries) => left.extend(entries.flatten().map(|it| it.path())),
            Err(_) if std::fs::read(&path).is_ok_and(|it| it == bytes) => return path,
            Err(_) => {}
        }
    }
    panic!("no file has these {} bytes", bytes.len());
}

async fn until_the_bucket_is_complete(node: &Node) {
    wait::until("a complete bucket", 5 * TIMEOUT, || async {
        admin(node, &["verify", "--blobs", "--hashes"]).await.ok()
    })
    .await;
}

async fn until_nothing_is_missing(node: &Node) {
    until_the_bucket_is_complete(node).await;
    until_all_jobs_finish(node).await;
}

#[tokio::test]
async fn slow_a_popular_video_gets_a_smaller_file_and_its_viewers_keep_the_old_one() {
    let Some((cluster, before, _)) = converted().await else {
        return;
    };
    let node = &cluster.nodes[0];
    let playlist = last_url(&before["hls_url"], ".m3u8").await;
    let segment = last_url(&playlist, ".mp4").await;
    let urls = [&before["play_url"], &playlist, &segment];
    let mut contents = Vec::new();
    for url in urls {
        contents.push(download(url).await);
    }

    let setting = ["config", "set", "media.av1_views_min", "1"];
    admin(node, &setting).await.expect("a setting");
    let viewer = node.client().register("ben").await;
    let views = json!({"views": [{"video_id": before["id"], "watched_ms": 2_500}]});
    let request = node.client().raw(Method::POST, "/v1/views");
    let response = request.bearer_auth(&viewer.token).json(&views).send().await;
    assert!(response.expect("a response").status().is_success());
    let after = wait::until("another file", 5 * TIMEOUT, || async {
        let video = feed(node).await.pop();
        video.filter(|it| it["play_url"] != before["play_url"])
    })
    .await;

    assert!(download(&after["play_url"]).await.len() < contents[0].len());
    assert_eq!(after["sources"][2], before["sources"][2]);
    for (url, content) in urls.into_iter().zip(&contents) {
        assert!(download(url).await == *content, "{url}");
    }
    let variants = String::from_utf8(download(&after["hls_url"]).await).expect("text");
    assert_eq!(variants.matches("#EXT-X-STREAM-INF").count(), 2);
    assert_ne!(last_url(&after["hls_url"], ".m3u8").await, playlist);

    let id = before["id"].as_str().expect("an id");
    admin(node, &["video", "delete", id])
        .await
        .expect("deleted");
    for url in urls {
        let response = reqwest::get(url.as_str().expect("a URL")).await;
        assert_eq!(response.expect("a response").status(), 404, "{url}");
    }
    cluster.verify().await;
}

#[tokio::test]
async fn slow_a_lost_cover_shows_the_chosen_frame_again() {
    let Some((cluster, video, author)) = converted().await else {
        return;
    };
    let node = &cluster.nodes[0];
    let cover = async || download(&feed(node).await[0]["cover_url"]).await;
    let first = cover().await;
    let route = format!("PUT /videos/{}/cover", video["id"].as_str().expect("an id"));
    let choice = json!({"time_ms": 2_000});
    let (status, body) = node.client().v1(&author.token, &route, choice).await;
    assert_eq!(status, 202, "{body}");
    until_all_jobs_finish(node).await;
    let chosen = cover().await;
    assert!(chosen != first);

    std::fs::remove_file(stored(&cluster, &chosen)).expect("deleted");
    until_nothing_is_missing(node).await;
    assert!(stored(&cluster, &chosen).is_file());
    assert!(cover().await == chosen);
    cluster.verify().await;
}

#[tokio::test]
async fn slow_without_a_transcoder_a_video_plays_from_the_renditions_that_are_left() {
    let Some((mut cluster, video, _)) = converted().await else {
        return;
    };
    let largest = stored(&cluster, &download(&video["play_url"]).await);
    cluster.stop(0).await;
    std::fs::remove_file(largest).expect("deleted");
    std::fs::remove_dir_all(cluster.nodes[0].data.join("cache")).expect("deleted");
    cluster.nodes[0].extra = words(&["--media-jobs-max", "0"]);
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;

    let playlist = last_url(&video["hls_url"], ".m3u8").await;
    let segment = last_url(&playlist, ".mp4").await;
    assert!(contains(&download(&segment).await, "moof"));
    until_the_bucket_is_complete(node).await;
    let video = feed(node).await.remove(0);
    assert_eq!(widths(&video), [240]);
    assert!(contains(&download(&video["play_url"]).await, "avc1"));

    cluster.stop(0).await;
    cluster.nodes[0].extra.clear();
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    until_all_jobs_finish(node).await;
    assert_eq!(widths(&feed(node).await[0]), [320, 240]);
    cluster.verify().await;
}

#[tokio::test]
async fn slow_lost_files_are_made_again_only_from_an_intact_source() {
    let Some((cluster, video, _)) = converted().await else {
        return;
    };
    let node = &cluster.nodes[0];
    for url in [&video["sources"][2]["url"], &video["cover_url"]] {
        std::fs::remove_file(stored(&cluster, &download(url).await)).expect("deleted");
    }
    until_nothing_is_missing(node).await;
    let video = feed(node).await.remove(0);
    assert_eq!(widths(&video), [320, 240]);
    assert!(download(&video["cover_url"]).await.starts_with(b"\xff\xd8"));

    let mut paths = Vec::new();
    for url in [&video["sources"][0]["url"], &video["play_url"]] {
        let bytes = download(url).await;
        let path = stored(&cluster, &bytes);
        let mut flipped = bytes.clone();
        flipped[bytes.len() / 2] ^= 1;
        std::fs::write(&path, flipped).expect("written");
        paths.push((path, bytes));
    }
    let report = admin(node, &["verify", "--blobs", "--hashes"]).await;
    let report = report.expect_err("two files are corrupt");
    assert!(!report.contains("\"is_derived\": true"), "{report}");
    assert_eq!(feed(node).await[0]["sources"], video["sources"]);

    std::fs::write(&paths[0].0, &paths[0].1).expect("put back");
    until_nothing_is_missing(node).await;
    let video = feed(node).await.remove(0);
    assert_eq!(widths(&video), [320, 240]);
    assert!(contains(&download(&video["play_url"]).await, "avc1"));
    assert_nothing_is_missing(node).await;
    cluster.verify().await;
}

#[tokio::test]
async fn slow_a_legal_hold_keeps_the_files_that_are_put_back_and_no_lost_ones() {
    let Some((mut cluster, video, _)) = converted().await else {
        return;
    };
    let hold = ["user", "legal-hold", "anna", "--reason", "order"];
    admin(&cluster.nodes[0], &hold).await.expect("a hold");
    for url in [&video["cover_url"], &video["thumbnail_url"]] {
        std::fs::remove_file(stored(&cluster, &download(url).await)).expect("deleted");
    }
    until_nothing_is_missing(&cluster.nodes[0]).await;

    let cover = download(&feed(&cluster.nodes[0]).await[0]["cover_url"]).await;
    let path = stored(&cluster, &cover);
    cluster.stop(0).await;
    std::fs::remove_file(&path).expect("deleted");
    cluster.nodes[0].extra = words(&["--media-jobs-max", "0"]);
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    let report = admin(node, &["verify", "--blobs", "--hashes"]).await;
    report.expect_err("the cover is missing");
    until_backlog(node, "a job", |it| unfinished(it) > 0).await;
    std::fs::write(&path, cover).expect("put back");
    until_the_bucket_is_complete(node).await;

    cluster.stop(0).await;
    cluster.nodes[0].extra.clear();
    cluster.run(0);
    let node = &cluster.nodes[0];
    node.ready().await;
    until_all_jobs_finish(node).await;
    let kept = admin(node, &["show", "hold", "--name", "anna"]).await;
    let name = path.file_name().expect("a name").to_string_lossy();
    assert!(kept.expect("a list").to_string().contains(&*name));
    cluster.verify().await;
}
