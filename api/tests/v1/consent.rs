//! Files with hidden parts that no node can remove.
use std::time::Duration;

use jobs::{Job, Progress};
use model::engine::command::Reply;
use model::engine::key::{self, Key as _};
use model::engine::record::Record as _;
use model::id::{NodeId, VideoId};
use model::privacy::visibility::Role;
use model::video::job::{AnnounceTranscoder, FinishJob, JobResult, SettleJobs, Task};
use model::video::ladder::Transcoded;
use model::video::media::{Need, Properties, Rendition};
use model::video::{BlobRef, Publish};
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use storage::blob::Blobs as _;
use storage::state::StateStore as _;

use super::renditions::{claim, done, fetch, store};
use super::site::set;
use super::{Api, id, start};
use crate::support::clip::WEBM;
use crate::support::node::Cluster;

/// Returns a clip whose edit list ends after half a second.
fn edited() -> Vec<u8> {
    let mut file = include_bytes!("../../../tests/fixtures/clip4.mp4").to_vec();
    let duration = file.windows(4).position(|it| it == b"elst").unwrap() + 12;
    file[duration..][..4].copy_from_slice(&500_u32.to_be_bytes());
    file
}

fn form(field: &'static str) -> Form {
    Form::new()
        .text("title", "edited")
        .part(field, Part::bytes(edited()))
}

async fn announce(cluster: &Cluster, is_available: bool) {
    let node = NodeId(1);
    done(cluster, AnnounceTranscoder { node, is_available }).await;
}

async fn finish(cluster: &Cluster, video: &Value, task: Task, result: JobResult) {
    let job = claim(cluster, video, task).await;
    let lease = 1;
    done(cluster, FinishJob { job, lease, result }).await;
}

async fn status(author: &Api, video: &Value) -> Value {
    author.get(&format!("/videos/{}", id(video))).await["status"].take()
}

async fn consent(author: &Api, video: &Value) -> Value {
    let route = format!("PUT /videos/{}/consent", id(video));
    author.call(&route).await.is(200)
}

/// Returns the path and the query of a media URL.
fn media_path(url: &Value) -> &str {
    let url = url.as_str().unwrap();
    &url[url.find("/media/").unwrap()..]
}

/// Asserts that `viewer` finds no trace of a video of anna.
async fn assert_hidden(viewer: &Api, video: &Value) {
    let author = id(&video["author"]);
    let video_id = id(video);
    for url in [&video["play_url"], &video["cover_url"]] {
        let unsigned = media_path(url).split('?').next().unwrap();
        assert_eq!(viewer.fetch(unsigned).await.status, 404, "{url}");
    }
    for path in [
        format!("/v1/videos/{video_id}"),
        format!("/v1/users/{author}/videos"),
        "/v1/feeds/latest".to_owned(),
        "/v1/feeds/following".to_owned(),
        "/douyin/feed/".to_owned(),
        format!("/douyin/publish/list/?user_id={author}"),
        "/@anna/feed.xml".to_owned(),
        format!("/v/{video_id}"),
    ] {
        let got = viewer.fetch(&path).await.text;
        assert!(!got.contains("edited"), "{path}: {got}");
    }
}

#[tokio::test]
async fn hidden_parts_are_published_only_with_consent() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let fan = guest.register("fan").await;
    fan.run(format!("PUT /users/{}/follow", anna.id())).await;
    let savable = form("file").text("downloads_enabled", "true");
    let video = anna.upload(savable).await.is(201);
    let path = format!("/videos/{}", id(&video));
    cluster.propose(SettleJobs {}.into()).await;
    assert_hidden(&guest, &video).await;
    assert_hidden(&fan, &video).await;
    assert_eq!(video["status"], "needs_consent");
    assert_eq!(anna.fetch(media_path(&video["play_url"])).await.status, 404);
    let told = anna.get("/notifications").await;
    assert_eq!(told["items"][0]["video"]["status"], "needs_consent");
    let cover = fetch(&video["cover_url"]).await;
    let moderator = guest.register_as(&cluster, "mo", Role::Moderator).await;
    let reviewed = moderator.get(&path).await;
    assert_eq!(
        moderator
            .fetch(media_path(&reviewed["cover_url"]))
            .await
            .status,
        404
    );
    let by_another = fan.call(&format!("PUT {path}/consent")).await;
    by_another.problem(404, "video_not_found", "");

    assert_eq!(consent(&anna, &video).await["status"], "ready");
    let shown = guest.get("/feeds/latest").await["items"][0].take();
    assert_eq!(
        fetch(&shown["play_url"]).await.len(),
        shown["sources"][0]["bytes"]
    );
    assert_eq!(fetch(&shown["cover_url"]).await, cover);
    assert_eq!(shown.get("download_url"), None);
    assert!(anna.get(&path).await["download_url"].is_string());
    assert_eq!(
        shown["share_url"],
        cluster.first().url(&format!("/v/{}", id(&video)))
    );
}

#[tokio::test]
async fn no_schedule_audience_import_or_resumable_upload_replaces_consent() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    for (name, value) in [
        ("publish_at", "2999-01-01T00:00:00.000Z"),
        ("audience", "private"),
        ("import_key", "tiktok:1"),
    ] {
        let video = anna.upload(form("file").text(name, value)).await.is(201);
        let route = format!("PATCH /videos/{}", id(&video));
        let video = anna
            .send(&route, json!({"audience": "public"}))
            .await
            .is(200);
        assert_hidden(&guest, &video).await;
    }
    let request = anna
        .request("POST /uploads")
        .header("Tus-Resumable", "1.0.0")
        .header("Upload-Length", edited().len());
    let created = anna.client.send(request).await;
    let upload = created.header("location").unwrap().replace("uploads/", "");
    let request = anna
        .request(&format!("PATCH /uploads/{upload}"))
        .header("Tus-Resumable", "1.0.0")
        .header("Content-Type", "application/offset+octet-stream")
        .header("Upload-Offset", 0);
    anna.client.send(request.body(edited())).await.is(204);
    let request = anna
        .request("POST /videos")
        .header("Content-Type", "application/json");
    let body = json!({"upload_id": upload, "title": "edited"}).to_string();
    assert_hidden(&guest, &anna.client.send(request.body(body)).await.is(201)).await;
}

#[tokio::test]
async fn a_client_that_cannot_consent_gets_an_error() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let douyin = || form("data").text("token", anna.user.as_ref().unwrap().token.clone());
    anna.client.upload(douyin()).await.rejected(3024);
    assert_eq!(cluster.blobs.keys(), Vec::<String>::new());
    announce(&cluster, true).await;
    anna.client.upload(douyin()).await.ok();
}

#[tokio::test]
async fn consent_is_needed_only_while_no_transcoder_can_remove_the_parts() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    announce(&cluster, true).await;
    let video = anna.upload(form("file")).await.is(201);
    assert_eq!(video["sources"], json!([]));
    announce(&cluster, false).await;
    cluster.propose(SettleJobs {}.into()).await;
    assert_eq!(status(&anna, &video).await, "needs_consent");
    assert_hidden(&guest, &video).await;

    announce(&cluster, true).await;
    assert_eq!(consent(&anna, &video).await["status"], "processing");
    let largest = Rendition {
        file: store(&cluster, "rendition", "video/mp4").await,
        width: 16,
        height: 9,
        fragments: None,
    };
    let transcoded = Transcoded {
        largest: Some(largest),
        ..Transcoded::default()
    };
    let result = JobResult::Transcoded(Box::new(transcoded));
    finish(&cluster, &video, Task::Backfill, result).await;
    let shown = guest.get("/feeds/latest").await["items"][0].take();
    assert_eq!(fetch(&shown["play_url"]).await, b"rendition");
    assert_eq!(fetch(&video["play_url"]).await, b"rendition");
}

#[tokio::test]
async fn consent_follows_a_failed_conversion_but_lifts_no_limit_and_no_review() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    announce(&cluster, true).await;
    let failed = async |reason: &str| {
        let video = anna.upload(form("file")).await.is(201);
        let result = JobResult::Failed(reason.to_owned());
        finish(&cluster, &video, Task::Transcode, result).await;
        assert_hidden(&guest, &video).await;
        video
    };
    let too_long = failed("the video lasts 9 s: shorten it to 1 s or less").await;
    let undecodable = failed("undecodable").await;
    assert_eq!(status(&anna, &undecodable).await, "needs_consent");
    assert_eq!(consent(&anna, &too_long).await["status"], "failed");
    set(&cluster, &[("review", "all")]).await;
    assert_eq!(consent(&anna, &undecodable).await["status"], "held");
}

/// Publishes a file with the `need` that an earlier release has found, rightly or not.
async fn expose(cluster: &Cluster, author: &Api, title: &str, file: Vec<u8>, need: Need) -> Value {
    let blob = |key: String| BlobRef {
        key,
        bytes: file.len() as u64,
        sha256: Sha256::digest(&file).into(),
        content_type: "video/mp4".to_owned(),
    };
    let publish = Publish {
        title: title.to_owned(),
        video: blob(format!("v/{title}")),
        cover: blob(format!("c/{title}")),
        properties: Properties {
            need,
            ..Properties::default()
        },
        ..Publish::default()
    };
    cluster
        .blobs
        .put(&publish.video.key, "video/mp4", file.into())
        .await
        .unwrap();
    let token = &author.user.as_ref().unwrap().token;
    let Reply::Published { video, .. } =
        cluster.propose_as(Some(token), publish.into()).await.reply
    else {
        panic!("{title} was not published");
    };
    author.get(&format!("/videos/{video}")).await
}

#[tokio::test]
async fn an_upgrade_withholds_the_hidden_parts_that_were_published_without_consent() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let mut videos = Vec::new();
    // An upload to 0.12.0, an import that it has cleaned, and an upload to 0.9.0.
    for need in [Need::Exposed, Need::Playable, Need::Nothing] {
        let title = |kind| format!("{kind}-{need:?}");
        let exposed = expose(&cluster, &anna, &title("edited"), edited(), need).await;
        let ordinary = expose(&cluster, &anna, &title("recorded"), WEBM.to_vec(), need).await;
        videos.push((exposed, ordinary));
    }
    // The upgrade records that these videos are from earlier releases.
    let end = VideoId(u64::MAX).encode();
    let changes = [(key::ExamineBelow {}.encode(), Some(end))].into();
    let state = &cluster.first().state;
    state.commit(changes, state.read().unwrap().marker).unwrap();
    let mut cleaner = cleaner(&cluster);
    for _ in 0..2 * videos.len() {
        cleaner.work().await.unwrap();
    }
    assert_eq!(cleaner.work().await.unwrap(), Progress::Done);
    for (exposed, ordinary) in videos {
        assert_hidden(&guest, &exposed).await;
        assert_eq!(status(&anna, &exposed).await, "needs_consent");
        assert_eq!(status(&guest, &ordinary).await, "ready");
    }
}

#[tokio::test]
async fn a_file_that_could_not_be_read_is_examined_again_after_a_minute() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let video = expose(&cluster, &anna, "edited", edited(), Need::Exposed).await;
    let mut cleaner = cleaner(&cluster);
    cluster.blobs.delete("v/edited").await.unwrap();
    cleaner.work().await.unwrap();
    let stored = cluster.blobs.put("v/edited", "video/mp4", edited().into());
    stored.await.unwrap();
    assert_eq!(status(&guest, &video).await, "ready");

    tokio::time::pause();
    tokio::time::advance(Duration::from_mins(1)).await;
    tokio::time::resume();
    // The first run ends the earlier pass.
    for _ in 0..2 {
        cleaner.work().await.unwrap();
    }
    assert_hidden(&guest, &video).await;
}

fn cleaner(cluster: &Cluster) -> Box<dyn Job> {
    let mut jobs = api::background::jobs(&cluster.first().app, 0).into_iter();
    let found = jobs.find(|it| format!("{:?}", it.spec()).contains("clean-videos"));
    found.unwrap()
}
