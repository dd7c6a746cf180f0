//! A write with an `Idempotency-Key` is applied once, whichever node receives the retry.
use api_common::options::{WordAction, WordOptions};
use futures_util::{StreamExt as _, stream};
use harness::wait;
use model::engine::command::Operation;
use model::id::VideoId;
use model::privacy::deletion::ForceDelete;
use reqwest::multipart::{Form, Part};
use reqwest::{Method, RequestBuilder};

use super::sweep;
use crate::support::client::{Client, TestResponse, User};
use crate::support::clip::{H264, WEBM};
use crate::support::node::{Cluster, TIMEOUT, options};

async fn keyed(client: &Client, key: &str, request: RequestBuilder) -> TestResponse {
    client.send(request.header("Idempotency-Key", key)).await
}

async fn comment(client: &Client, user: &User, key: &str, video: u64, text: &str) -> TestResponse {
    let path = format!(
        "/douyin/comment/action/?token={}&video_id={video}&action_type=1&comment_text={text}",
        user.token
    );
    keyed(client, key, client.request(Method::POST, &path)).await
}

async fn message(client: &Client, user: &User, key: &str, to: u64, text: &str) -> TestResponse {
    let path = format!(
        "/douyin/message/action/?token={}&to_user_id={to}&action_type=1&content={text}",
        user.token
    );
    keyed(client, key, client.request(Method::POST, &path)).await
}

async fn upload(
    client: &Client,
    user: &User,
    key: &str,
    title: &str,
    clip: &'static [u8],
) -> TestResponse {
    let form = Form::new()
        .text("token", user.token.clone())
        .text("title", title.to_owned())
        .part("data", Part::bytes(clip).file_name("clip.mp4"));
    let request = client.request(Method::POST, "/douyin/publish/action/");
    keyed(client, key, request.multipart(form)).await
}

#[tokio::test]
async fn a_repeat_gets_the_first_response_at_any_node() {
    let cluster = Cluster::with(3, options()).await;
    let [one, other, third] = [0, 1, 2].map(|node: usize| cluster.nodes[node].client());
    let anna = one.register("anna").await;
    let berta = one.register("berta").await;
    let video = one.publish(&anna, "one").await;

    // The URLs in the responses depend on the node.
    let id = |got: TestResponse| got.ok()["comment"]["id"].as_u64().unwrap();
    let first = id(comment(&one, &anna, "a", video, "hi").await);
    assert_eq!(id(comment(&other, &anna, "a", video, "hi").await), first);
    // Both at once, at two nodes.
    let both = tokio::join!(
        comment(&other, &anna, "b", video, "ho"),
        comment(&third, &anna, "b", video, "ho"),
    );
    assert_eq!(id(both.0), id(both.1));
    // Another user's key is another key.
    assert_ne!(id(comment(&third, &berta, "a", video, "hi").await), first);
    let path = format!(
        "/douyin/comment/list/?video_id={video}&token={}",
        anna.token
    );
    let list = one.get(&path).await.ok();
    assert_eq!(list["comment_list"].as_array().unwrap().len(), 3);

    for client in [&one, &other, &third] {
        message(client, &anna, "c", berta.id, "hi").await.ok();
    }
    assert_eq!(one.chat(&anna, berta.id, "").await.len(), 1);
}

#[tokio::test]
async fn a_repeated_upload_is_one_video_and_leaves_no_files() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    for _ in 0..2 {
        upload(&client, &anna, "a", "one", H264).await.ok();
    }
    let files = cluster.blobs.keys();
    assert_eq!(files.len(), 2, "{files:?}");
    let other = upload(&client, &anna, "a", "one", WEBM).await;
    other.failed(422, 1009);
    assert_eq!(cluster.blobs.keys(), files);
    assert_eq!(cluster.first().spooled(), 0);
    let path = format!("/douyin/publish/list/?user_id={}", anna.id);
    let list = client.get(&path).await.ok();
    assert_eq!(list["video_list"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_slow_repeat_of_an_upload_that_is_purged_meanwhile_leaves_no_files() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let (resume, resumed) = tokio::sync::oneshot::channel();
    let (start, rest) = H264.split_at(H264.len() / 2);
    let rest = stream::once(async move { resumed.await.map(|()| rest) });
    let file = reqwest::Body::wrap_stream(stream::iter([Ok(start)]).chain(rest));
    let form = Form::new()
        .text("token", anna.token.clone())
        .text("title", "one")
        .part("data", Part::stream(file).file_name("clip.mp4"));
    let request = client.request(Method::POST, "/douyin/publish/action/");
    let repeat = keyed(&client, "a", request.multipart(form));

    let first = async {
        let has_begun = || async { (cluster.first().spooled() > 0).then_some(()) };
        wait::until("the slow upload", TIMEOUT, has_begun).await;
        upload(&client, &anna, "a", "one", H264).await.ok();
        let path = format!("/douyin/publish/list/?user_id={}", anna.id);
        let list = client.get(&path).await.ok();
        let video = VideoId(list["video_list"][0]["id"].as_u64().unwrap());
        sweep::delete(&cluster, ForceDelete::Video(video)).await;
        let files = cluster.blobs.keys();
        resume.send(()).unwrap();
        files
    };
    let (repeated, files) = tokio::join!(repeat, first);
    repeated.ok();
    assert_eq!(cluster.blobs.keys(), files);
}

#[tokio::test]
async fn a_key_belongs_to_one_request_that_was_done() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    message(&client, &anna, "a", berta.id, "hi").await.ok();
    let other = message(&client, &anna, "a", berta.id, "ho").await;
    assert_eq!(other.header("x-yin-outcome"), Some("not_applied"));
    other.failed(422, 1009);
    for wrong in ["", &"x".repeat(256)] {
        let got = message(&client, &anna, wrong, berta.id, "hi").await;
        got.rejected(1008);
    }

    // What was rejected may succeed later, with the same key.
    let friends_only = |value: &str| {
        let seen = u64::from(value == "false");
        Operation::from(model::cluster::setting::ChangeSettings::one(
            "chat.friends_only",
            value,
            seen,
        ))
    };
    cluster.propose(friends_only("true")).await;
    message(&client, &anna, "b", berta.id, "hi")
        .await
        .rejected(3007);
    cluster.propose(friends_only("false")).await;
    message(&client, &anna, "b", berta.id, "hi").await.ok();
    assert_eq!(client.chat(&anna, berta.id, "").await.len(), 2);
}

#[tokio::test]
async fn a_retry_is_recognised_whatever_the_settings_are_by_then() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let anna = client.register("anna").await;
    let berta = client.register("berta").await;
    let video = client.publish(&anna, "one").await;
    let configure = |action, bytes_max| {
        let mut options = options();
        options.words = WordOptions {
            list: Some("spam,scam".to_owned()),
            titles: action,
            comments: action,
            messages: action,
            ..options.words
        };
        options.upload.bytes_max = bytes_max;
        cluster.first().app.set_options(options).unwrap();
    };
    let send_all = async |key: &str| {
        message(&client, &anna, &format!("m{key}"), berta.id, "spam")
            .await
            .ok();
        upload(&client, &anna, &format!("u{key}"), "spam", H264)
            .await
            .ok();
        for (path, field) in [
            ("/v1/me".to_owned(), "bio"),
            (format!("/v1/videos/{video}"), "title"),
        ] {
            let edit = client
                .request(Method::PATCH, &path)
                .bearer_auth(&anna.token)
                .json(&serde_json::json!({field: "spam"}));
            assert_eq!(
                keyed(&client, &format!("{field}{key}"), edit).await.status,
                200
            );
        }
        let posted = comment(&client, &anna, &format!("c{key}"), video, "spam")
            .await
            .ok();
        ["id", "content"].map(|field| posted["comment"][field].clone())
    };
    for (key, at_first) in [("1", WordAction::Pass), ("2", WordAction::Mask)] {
        configure(at_first, 1 << 30);
        let first = send_all(key).await;
        for later in [WordAction::Pass, WordAction::Reject, WordAction::Mask] {
            configure(later, 1_000);
            assert_eq!(send_all(key).await, first);
        }
    }
    cluster
        .first()
        .has_capacity
        .store(false, std::sync::atomic::Ordering::Relaxed);
    send_all("1").await;
    // Both are masked alike, but they are different requests.
    message(&client, &anna, "m2", berta.id, "scam")
        .await
        .failed(422, 1009);
    assert_eq!(client.chat(&berta, anna.id, "0").await.len(), 2);
}
