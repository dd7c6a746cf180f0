//! Status, sources and URLs of videos while the log's commands process them.
use model::engine::command::{Operation, Reply};
use model::engine::compat::Rendition;
use model::id::{NodeId, UserId, VideoId};
use model::video::BlobRef;
use model::video::job::{
    AnnounceTranscoder, ClaimJob, FinishJob, JobId, JobResult, RenewJob, Task,
};
use reqwest::multipart::{Form, Part};
use serde_json::{Value, json};
use storage::blob::Blobs;

use super::{Api, id, start};
use crate::support::clip::{H264, HEVC};
use crate::support::node::{Cluster, options};

const NODE: NodeId = NodeId(1);

pub(super) async fn done(cluster: &Cluster, operation: impl Into<Operation>) {
    assert_eq!(cluster.propose(operation.into()).await.reply, Reply::Done);
}

async fn announce(cluster: &Cluster) {
    let node = NODE;
    let is_available = true;
    done(cluster, AnnounceTranscoder { node, is_available }).await;
}

fn form(file: &'static [u8]) -> Form {
    Form::new()
        .text("title", "t")
        .part("file", Part::bytes(file))
}

/// Claims a job of `video`, with the lease 1.
pub(super) async fn claim(cluster: &Cluster, video: &Value, task: Task) -> JobId {
    let author = UserId(id(&video["author"]).parse().unwrap());
    let job = JobId {
        task,
        author,
        video: VideoId(id(video).parse().unwrap()),
    };
    done(
        cluster,
        ClaimJob {
            job,
            node: NODE,
            lease: 1,
            lease_ms: 60_000,
        },
    )
    .await;
    job
}

/// Stores a file whose content is its key.
pub(super) async fn store(cluster: &Cluster, key: &'static str, content_type: &str) -> BlobRef {
    cluster
        .blobs
        .put(key, content_type, key.into())
        .await
        .unwrap();
    BlobRef {
        key: key.to_owned(),
        bytes: key.len() as u64,
        sha256: [key.as_bytes()[0]; 32],
        content_type: content_type.to_owned(),
    }
}

pub(super) async fn fetch(url: &Value) -> Vec<u8> {
    let response = reqwest::get(url.as_str().unwrap()).await.unwrap();
    response
        .error_for_status()
        .unwrap()
        .bytes()
        .await
        .unwrap()
        .to_vec()
}

/// Returns the statuses of the videos in the feed, which must be the same in the author's list.
async fn listed(api: &Api, author: &Api) -> Vec<Value> {
    let feed = api.get("/feeds/latest").await;
    assert_eq!(
        api.get(&format!("/users/{}/videos", author.id())).await,
        feed
    );
    let items = feed["items"].as_array().unwrap().iter();
    items.map(|video| video["status"].clone()).collect()
}

#[tokio::test]
async fn others_see_a_video_once_it_is_ready_and_its_first_url_keeps_working() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let berta = anonymous.register("berta").await;
    let untranscoded = anna.upload(form(HEVC)).await.is(201);
    assert_eq!(untranscoded["status"], "ready", "no node transcodes");
    announce(&cluster).await;
    assert_eq!(anna.upload(form(H264)).await.is(201)["status"], "ready");
    let video = anna.upload(form(HEVC)).await.is(201);
    let path = format!("/videos/{}", id(&video));
    let original = fetch(&video["play_url"]).await;
    let douyin = async || {
        let feed = reqwest::get(cluster.first().url("/douyin/feed/"))
            .await
            .unwrap();
        let feed: Value = serde_json::from_str(&feed.text().await.unwrap()).unwrap();
        feed["video_list"][0]["play_url"].clone()
    };
    assert_eq!(douyin().await, video["play_url"]);
    assert_eq!(listed(&anna, &anna).await, ["processing", "ready", "ready"]);
    for other in [&anonymous, &berta] {
        assert_eq!(listed(other, &anna).await, ["ready"; 2]);
    }

    let job = claim(&cluster, &video, Task::Transcode).await;
    done(
        &cluster,
        RenewJob {
            job,
            lease: 1,
            percent: 40,
        },
    )
    .await;
    assert_eq!(anna.get(&path).await["progress_percent"], 40);
    let file = store(&cluster, "rendition", "video/mp4").await;
    let result = JobResult::Renditions(vec![Rendition {
        file,
        width: 16,
        height: 9,
    }]);
    done(
        &cluster,
        FinishJob {
            job,
            lease: 1,
            result,
        },
    )
    .await;
    let ready = berta.get(&path).await;
    assert_eq!(listed(&anonymous, &anna).await, ["ready"; 3]);
    assert_eq!(fetch(&ready["play_url"]).await, b"rendition");
    assert_eq!(fetch(&video["play_url"]).await, original);
    assert_eq!(douyin().await, ready["play_url"]);
    let rendition = json!({
        "url": ready["play_url"], "kind": "rendition", "content_type": "video/mp4", "bytes": 9, "width": 16, "height": 9
    });
    assert_eq!(ready["sources"], json!([video["sources"][0], rendition]));
    let page = String::from_utf8(fetch(&ready["share_url"]).await).unwrap();
    assert!(page.contains(ready["play_url"].as_str().unwrap()));
}

#[tokio::test]
async fn only_its_author_sees_a_failed_video_in_lists() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    announce(&cluster).await;
    let video = anna.upload(form(HEVC)).await.is(201);
    let job = claim(&cluster, &video, Task::Transcode).await;
    done(
        &cluster,
        FinishJob {
            job,
            lease: 1,
            result: JobResult::Failed("reason".to_owned()),
        },
    )
    .await;
    assert_eq!(
        anna.get(&format!("/videos/{}", id(&video))).await["failure_reason"],
        "reason"
    );
    assert_eq!(listed(&anna, &anna).await[0], "failed");
    assert_eq!(listed(&anonymous, &anna).await.len(), 0);
}

#[tokio::test]
async fn an_edit_and_its_cover_are_saved_together_or_not_at_all() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let video = anna.upload(form(H264)).await.is(201);
    let path = format!("/videos/{}", id(&video));
    let end = video["duration_ms"].as_u64().unwrap();
    let edit = async |time_ms: u64| {
        let body = json!({"title": "New", "cover_time_ms": time_ms});
        anna.send(&format!("PATCH {path}"), body).await
    };
    edit(end + 1)
        .await
        .problem(400, "number_invalid", "cover_time_ms");
    assert_eq!(anna.get(&path).await["title"], video["title"]);
    assert_eq!(edit(end).await.is(200)["title"], "New");
    claim(&cluster, &video, Task::Cover).await;
}

#[tokio::test]
async fn the_author_chooses_a_cover_and_the_old_url_leads_to_it() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let berta = anonymous.register("berta").await;
    let video = anna.upload(form(H264)).await.is(201);
    let route = format!("PUT /videos/{}/cover", id(&video));
    let end = video["duration_ms"].as_u64().unwrap();
    berta
        .send(&route, json!({"time_ms": 0}))
        .await
        .problem(403, "not_the_author", "");
    anna.send(&route, json!({"time_ms": end + 1}))
        .await
        .problem(400, "number_invalid", "time_ms");
    assert_eq!(anna.send(&route, json!({"time_ms": end})).await.status, 202);

    let job = claim(&cluster, &video, Task::Cover).await;
    let result = JobResult::Cover(store(&cluster, "chosen", "image/jpeg").await);
    done(
        &cluster,
        FinishJob {
            job,
            lease: 1,
            result,
        },
    )
    .await;
    let new = anna.get(&format!("/videos/{}", id(&video))).await;
    assert_ne!(new["cover_url"], video["cover_url"]);
    for video in [video, new] {
        assert_eq!(fetch(&video["cover_url"]).await, b"chosen");
    }
}

/// A CDN would cache a 404, although the URL is still valid.
#[tokio::test]
async fn slow_a_stale_node_does_not_report_a_replaced_file_as_missing() {
    let (cluster, anonymous) = start(3).await;
    let anna = anonymous.register("anna").await;
    let video = anna.upload(form(H264)).await.is(201);
    let url = video["cover_url"].as_str().unwrap();
    let url = cluster.nodes[2].url(&url[url.find("/media/").unwrap()..]);
    let head = reqwest::Client::new().head(&url).send().await.unwrap();
    assert_eq!(head.status(), 200);
    cluster.cut(1, 3);
    cluster.cut(2, 3);

    let route = format!("PUT /videos/{}/cover", id(&video));
    assert_eq!(anna.send(&route, json!({"time_ms": 0})).await.status, 202);
    let job = claim(&cluster, &video, Task::Cover).await;
    let lease = 1;
    let result = JobResult::Cover(store(&cluster, "chosen", "image/jpeg").await);
    done(&cluster, FinishJob { job, lease, result }).await;
    let keys = cluster.blobs.keys();
    let replaced = keys.iter().find(|key| key.contains("/c/")).unwrap();
    cluster.blobs.delete(replaced).await.unwrap();

    assert_eq!(reqwest::get(&url).await.unwrap().status(), 503);
    assert_eq!(fetch(&video["cover_url"]).await, b"chosen");
}

#[tokio::test]
async fn a_video_that_is_too_long_is_rejected() {
    let mut options = options();
    options.upload.duration_s_max = 1;
    let cluster = Cluster::with(1, options).await;
    let anna = Api::new(cluster.client()).register("anna").await;
    assert_eq!(anna.get("/site").await["max_duration_ms"], 1_000);
    let long = include_bytes!("../../../tests/fixtures/clip1.mp4");
    anna.upload(form(long))
        .await
        .problem(400, "video_too_long", "");
    assert_eq!(cluster.blobs.keys(), Vec::<String>::new());
}

#[tokio::test]
async fn a_trimmed_upload_is_never_served() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register("anna").await;
    let trimmed = |start: &'static str, end: &'static str| {
        anna.upload(
            form(H264)
                .text("trim_start_ms", start)
                .text("trim_end_ms", end),
        )
    };
    trimmed("100", "")
        .await
        .problem(400, "number_invalid", "trim_start_ms");
    announce(&cluster).await;
    for (start, end, field) in [
        ("-1", "", "trim_start_ms"),
        ("99000", "", "trim_start_ms"),
        ("5", "5", "trim_end_ms"),
    ] {
        trimmed(start, end)
            .await
            .problem(400, "number_invalid", field);
    }
    let whole = trimmed("0", "99000").await.is(201);
    assert_eq!(whole["status"], "ready");
    let video = trimmed("100", "600").await.is(201);
    assert_eq!(
        (&video["duration_ms"], &video["sources"]),
        (&json!(500), &json!([]))
    );
    let url = video["play_url"].as_str().unwrap();
    assert_eq!(reqwest::get(url).await.unwrap().status(), 404);

    let job = claim(&cluster, &video, Task::Transcode).await;
    let lease = 1;
    let file = store(&cluster, "rendition", "video/mp4").await;
    let result = JobResult::Renditions(vec![Rendition {
        file,
        width: 16,
        height: 9,
    }]);
    done(&cluster, FinishJob { job, lease, result }).await;
    assert_eq!(fetch(&video["play_url"]).await, b"rendition");
}
