//! The order of media jobs on a node with one worker.
use harness::client::Login;
use harness::process::path;
use harness::{tier, wait};
use reqwest::multipart::{Form, Part};
use reqwest::{Method, RequestBuilder};
use serde_json::Value;
use tests::cluster::Cluster;

use super::renditions::{HEVC, until_backlog};

async fn send(request: RequestBuilder, user: &Login) -> Value {
    let response = request.bearer_auth(&user.token).send().await;
    let response = response.and_then(reqwest::Response::error_for_status);
    response.expect("success").json().await.unwrap_or_default()
}

#[tokio::test]
async fn slow_a_short_upload_overtakes_a_long_one_and_imports_come_last() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let file = cluster.dir.path().join("long.mp4");
    let mut ffmpeg = std::process::Command::new("ffmpeg");
    let line = "-v error -stream_loop 280 -i fixtures/hevc.mp4 -an -c copy";
    ffmpeg.args(line.split(' ')).arg(path(&file));
    harness::process::run(ffmpeg).expect("a long video");
    let client = node.client();
    let anna = client.register("anna").await;
    let ben = client.register("ben").await;
    let publish = async |user: &Login, form: Form, file: Vec<u8>| {
        let form = form
            .text("title", "film")
            .part("file", Part::bytes(file).file_name("film"));
        let video = send(client.raw(Method::POST, "/v1/videos").multipart(form), user).await;
        format!("/v1/videos/{}", video["id"].as_str().expect("an id"))
    };
    let status = async |user: &Login, video: &str| {
        send(client.raw(Method::GET, video), user).await["status"].take()
    };
    let until_ready = async |user: &Login, video: &str| {
        let is_ready = || async { (status(user, video).await == "ready").then_some(()) };
        wait::until(video, 3 * wait::TIMEOUT, is_ready).await;
    };
    until_backlog(node, "a transcoder", |it| it["transcoders"][0] == 1).await;
    wait::until("the feature level", wait::TIMEOUT, || async {
        let site = send(client.raw(Method::GET, "/v1/site"), &anna).await;
        let features = site["features"].as_array()?;
        features.contains(&"import".into()).then_some(())
    })
    .await;

    let long = publish(&anna, Form::new(), std::fs::read(file).expect("a file")).await;
    until_backlog(node, "a running job", |it| it["queues"][0]["running"] == 1).await;
    let import = publish(&anna, Form::new().text("import_key", "k"), HEVC.to_vec()).await;
    let own = publish(&anna, Form::new(), HEVC.to_vec()).await;
    until_ready(&ben, &publish(&ben, Form::new(), HEVC.to_vec()).await).await;
    for video in [&long, &import, &own] {
        assert_eq!(status(&anna, video).await, "processing", "{video}");
    }

    send(client.raw(Method::DELETE, &long), &anna).await;
    until_ready(&anna, &import).await;
    assert_eq!(status(&anna, &own).await, "ready");
}
