//! A node renders remixes with ffmpeg. The tests of the crate `media` examine the results in detail.
use harness::client::{Client, Login, clip};
use harness::{tier, wait};
use reqwest::Method;
use reqwest::multipart::{Form, Part};
use serde_json::Value;
use tests::cluster::Cluster;

use super::derived::stored;
use super::{admin, contains, download, until_all_jobs_finish, until_backlog};

/// Publishes a clip with sound, and returns its id.
async fn publish(client: &Client, author: &Login, fields: &[(&str, &str)]) -> String {
    let mut form = Form::new().text("title", "film");
    for (name, value) in fields {
        form = form.text(name.to_string(), value.to_string());
    }
    let request = client.raw(Method::POST, "/v1/videos");
    let request = request.multipart(form.part("file", Part::bytes(clip())));
    let response = request.bearer_auth(&author.token).send().await;
    let video: Value = response.expect("a response").json().await.expect("JSON");
    let id = video["id"].as_str();
    id.unwrap_or_else(|| panic!("{video}")).to_owned()
}

/// Waits until the video is ready. Returns its duration in milliseconds, and whether it has sound.
async fn result(client: &Client, author: &Login, id: &str) -> (u64, bool) {
    let route = format!("GET /videos/{id}");
    let video = wait::until("a rendition", 3 * wait::TIMEOUT, || async {
        let (_, video) = client.v1(&author.token, &route, Value::Null).await;
        (video["status"] != "processing").then_some(video)
    })
    .await;
    assert_eq!(video["status"], "ready", "{video}");
    assert!(download(&video["cover_url"]).await.starts_with(b"\xff\xd8"));
    let file = download(&video["sources"][0]["url"]).await;
    let duration_ms = video["duration_ms"].as_u64().expect("a duration");
    (duration_ms, contains(&file, "mp4a"))
}

/// Returns a site that accepts remixes, and a user.
async fn site() -> (Cluster, Client, Login) {
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let client = node.client();
    let anna = client.register("anna").await;
    until_backlog(node, "a transcoder", |it| it["transcoders"][0] == 1).await;
    wait::until("the feature level", wait::TIMEOUT, || async {
        let (_, site) = client.v1("", "GET /site", Value::Null).await;
        let features = site["features"].as_array()?;
        features.contains(&"remixes".into()).then_some(())
    })
    .await;
    (cluster, client, anna)
}

#[tokio::test]
async fn slow_a_stitch_loses_its_source_and_keeps_its_microphone_muted() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let (cluster, client, anna) = site().await;
    let source = publish(&client, &anna, &[]).await;
    let recipe = [
        ("remix_of", &*source),
        ("remix_kind", "stitch"),
        ("remix_start_ms", "200"),
        ("remix_end_ms", "700"),
        ("trim_end_ms", "400"),
        ("own_volume", "0"),
    ];
    let stitch = publish(&client, &anna, &recipe).await;
    assert_eq!(result(&client, &anna, &stitch).await, (900, true));

    let route = format!("DELETE /videos/{stitch}/remix");
    assert_eq!(client.v1(&anna.token, &route, Value::Null).await.0, 204);
    assert_eq!(result(&client, &anna, &stitch).await, (400, false));
    cluster.verify().await;
}

#[tokio::test]
async fn slow_a_lost_rendition_is_not_made_from_a_source_that_has_changed() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let (cluster, client, anna) = site().await;
    let node = &cluster.nodes[0];
    let stitch = async |source: &str, trim_end_ms: &str| {
        let recipe = [
            ("remix_of", source),
            ("remix_kind", "stitch"),
            ("remix_start_ms", "0"),
            ("remix_end_ms", "500"),
            ("trim_end_ms", trim_end_ms),
        ];
        let id = publish(&client, &anna, &recipe).await;
        until_all_jobs_finish(node).await;
        id
    };
    let first = publish(&client, &anna, &[]).await;
    let second = stitch(&first, "800").await;
    let third = stitch(&second, "400").await;

    // The third video begins with a part of the first, which the second then no longer has.
    let route = format!("DELETE /videos/{second}/remix");
    assert_eq!(client.v1(&anna.token, &route, Value::Null).await.0, 204);
    until_all_jobs_finish(node).await;
    let route = format!("GET /videos/{third}");
    let (_, video) = client.v1(&anna.token, &route, Value::Null).await;
    let largest = stored(&cluster, &download(&video["play_url"]).await);
    std::fs::remove_file(largest).expect("deleted");
    let report = admin(node, &["verify", "--blobs", "--hashes"]).await;
    report.expect_err("a file is missing");
    let backlog = until_backlog(node, "a failed job", |it| it["failures"][0].is_object()).await;
    let failure = &backlog["failures"][0];
    assert_eq!(failure["video"].to_string(), third);
    assert_eq!(failure["task"], "backfill");

    let route = format!("DELETE /videos/{third}/remix");
    assert_eq!(client.v1(&anna.token, &route, Value::Null).await.0, 204);
    assert_eq!(result(&client, &anna, &third).await, (400, true));
    cluster.verify().await;
}
