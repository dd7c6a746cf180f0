//! Saving a video.
use model::engine::compat::Rendition;
use model::id::NodeId;
use model::video::job::{AnnounceTranscoder, FinishJob, JobResult, Task};
use reqwest::multipart::{Form, Part};
use reqwest::{Response, StatusCode};
use serde_json::{Value, json};

use super::renditions::{claim, done, fetch, store};
use super::{id, start};
use crate::support::clip::H264;

fn form(downloads_enabled: bool) -> Form {
    Form::new()
        .text("title", "a \"título\"")
        .text("downloads_enabled", downloads_enabled.to_string())
        .part("file", Part::bytes(H264))
}

async fn get_range(url: &Value, range: &str) -> Response {
    let request = reqwest::Client::new().get(url.as_str().unwrap());
    request.header("range", range).send().await.unwrap()
}

fn attachment(video: &Value) -> String {
    format!("attachment; filename=\"video-{}.mp4\"", id(video))
}

#[tokio::test]
async fn the_author_can_always_save_a_video_and_others_only_with_permission() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    let video = anna.upload(form(false)).await.is(201);
    let path = format!("/videos/{}", id(&video));
    let url = &video["download_url"];
    assert!(url.is_string());
    for is_on in [false, true, false] {
        let change = json!({"downloads_enabled": is_on});
        anna.send(&format!("PATCH {path}"), change).await.is(200);
        // The feeds render a video once for all viewers.
        for (viewer, may_save) in [(&guest, is_on), (&anna, true), (&bert, is_on)] {
            let latest = viewer.call("GET /feeds/latest").await;
            let members = latest.text.matches("download_url").count();
            assert_eq!(members, usize::from(may_save));
            let trending = viewer.get("/feeds/trending").await;
            for shown in [
                &viewer.get(&path).await,
                &latest.json()["items"][0],
                &trending["items"][0],
            ] {
                assert_eq!(shown["id"], video["id"]);
                assert_eq!(shown.get("download_url"), may_save.then_some(url));
                assert_eq!(shown["downloads_enabled"] == true, is_on);
            }
        }
    }

    assert_eq!(fetch(url).await, fetch(&video["play_url"]).await);
    let saved = get_range(url, "bytes=4-7").await;
    assert_eq!(saved.status(), StatusCode::PARTIAL_CONTENT);
    assert_eq!(saved.headers()["content-disposition"], attachment(&video));
    assert_eq!(saved.headers()["cache-control"], "private, max-age=3600");
    let played = get_range(&video["play_url"], "bytes=4-7").await;
    assert_eq!(played.headers().get("content-disposition"), None);
    assert_eq!(played.headers()["cache-control"], "public, max-age=3600");
    let outside = get_range(url, "bytes=99999999-").await;
    assert_eq!(outside.status(), StatusCode::RANGE_NOT_SATISFIABLE);
    assert_eq!(outside.headers().get("content-disposition"), None);
}

#[tokio::test]
async fn a_signed_download_ends_with_its_viewers_access() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let bert = guest.register("bert").await;
    bert.run(format!("PUT /users/{}/follow", anna.id())).await;
    let video = anna.upload(form(true).text("audience", "followers")).await;
    let video = bert.get(&format!("/videos/{}", id(&video.is(201)))).await;
    let saved = get_range(&video["download_url"], "bytes=0-").await;
    assert_eq!(saved.headers()["content-disposition"], attachment(&video));

    anna.run(format!("PUT /users/{}/block", bert.id())).await;
    let refused = get_range(&video["download_url"], "bytes=0-").await;
    assert_eq!(refused.status(), StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn a_trimmed_video_is_saved_only_as_its_rendition() {
    let (cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    let transcoder = AnnounceTranscoder {
        node: NodeId(1),
        is_available: true,
    };
    done(&cluster, transcoder).await;
    let trimmed = form(true).text("trim_start_ms", "100");
    let video = anna.upload(trimmed).await.is(201);
    let path = format!("/videos/{}", id(&video));
    assert_eq!(video.get("download_url"), None);
    let original = json!(format!(
        "{}?download=1",
        video["play_url"].as_str().unwrap()
    ));
    let refused = get_range(&original, "bytes=0-").await;
    assert_eq!(refused.status(), StatusCode::NOT_FOUND);
    anna.run(format!("PUT {path}/pin")).await;
    let pins = format!("/users/{}/pins", anna.id());
    assert_eq!(guest.get(&pins).await["items"], json!([]));

    let job = claim(&cluster, &video, Task::Transcode).await;
    let rendition = Rendition {
        file: store(&cluster, "rendition", "video/mp4").await,
        width: 16,
        height: 9,
    };
    let finish = FinishJob {
        job,
        lease: 1,
        result: JobResult::Renditions(vec![rendition]),
    };
    done(&cluster, finish).await;
    let ready = guest.get(&pins).await["items"][0].take();
    // The URL of the original redirects.
    for url in [&ready["download_url"], &original] {
        let saved = get_range(url, "bytes=0-").await;
        assert_eq!(saved.headers()["content-disposition"], attachment(&video));
        assert_eq!(saved.text().await.unwrap(), "rendition");
    }
}

#[tokio::test]
async fn a_retry_cannot_change_the_permission() {
    let (_cluster, guest) = start(1).await;
    let anna = guest.register("anna").await;
    for (is_on, status) in [(true, 201), (true, 201), (false, 422)] {
        let request = anna.request("POST /videos").multipart(form(is_on));
        let request = request.header("idempotency-key", "k");
        anna.client.send(request).await.is(status);
    }
}
