//! After a node fails, its client retries on another node with the same `Idempotency-Key`. Each write takes
//! effect once.
use harness::client::{Client, Login, clip, expect_response, upload};
use harness::wait::{self, TIMEOUT};
use model::engine::level::LATEST;
use reqwest::Method;
use reqwest::multipart::Part;
use serde_json::Value;
use tests::cluster::Cluster;

const COMMENT: &str = "/douyin/comment/action/";
const MESSAGE: &str = "/douyin/message/action/";
const PUBLISH: &str = "/douyin/publish/action/";

/// Sends a comment, a message and a video, each with a key. Returns the id of the comment.
async fn write_all(client: &Client, ann: &Login, video: &str, bob: &str) -> u64 {
    let token = ("token", ann.token.as_str());
    let comment = ("comment_text", "nice");
    let message = ("content", "hello");
    let action = ("action_type", "1");
    let posts = [
        (COMMENT, vec![token, action, comment, ("video_id", video)]),
        (MESSAGE, vec![token, action, message, ("to_user_id", bob)]),
    ];
    let mut responses = Vec::new();
    for (path, parameters) in posts {
        let request = client.raw(Method::POST, path).query(&parameters);
        responses.push(send(client, path, request).await);
    }
    let part = Part::bytes(clip()).file_name("clip.mp4");
    let form = upload(&ann.token, "second", part);
    let request = client.raw(Method::POST, PUBLISH).multipart(form);
    send(client, PUBLISH, request).await;
    responses[0]["comment"]["id"].as_u64().expect("an id")
}

/// The path serves as the key too.
async fn send(client: &Client, path: &str, request: reqwest::RequestBuilder) -> Value {
    let request = request.header("Idempotency-Key", path);
    let body = expect_response(path, client.send(request).await);
    assert_eq!(body["status_code"], 0, "{path}: {body}");
    body
}

async fn count(client: &Client, path: &str, name: &str, parameters: &[(&str, &str)]) -> usize {
    let body = client.get(path, parameters).await;
    body[name].as_array().expect("a list").len()
}

#[tokio::test]
async fn story_a_retry_after_a_failover_applies_once() {
    let mut cluster = Cluster::start(3).await;
    for node in &cluster.nodes {
        wait::until("the feature level to rise", TIMEOUT, || async {
            let status = node.query("status").ok()?;
            (status["level"] == LATEST).then_some(())
        })
        .await;
    }
    let leader = cluster.leader().await;
    let client = cluster.nodes[leader].client();
    let ann = client.register("ann").await;
    let bob = client.register("bob").await;
    expect_response("publish", client.publish(&ann, "first", clip()).await);
    let token = ann.token.clone();
    let me = ann.id.to_string();
    let bob = bob.id.to_string();
    let own = [("token", token.as_str()), ("user_id", &me)];
    let published = client.get("/douyin/publish/list/", &own).await;
    let video = published["video_list"][0]["id"].to_string();
    let first = write_all(&client, &ann, &video, &bob).await;

    cluster.kill(leader);
    cluster.leader().await;
    for client in cluster.clients() {
        assert_eq!(write_all(&client, &ann, &video, &bob).await, first);
        let under = [("video_id", video.as_str()), ("token", &token)];
        let with = [("to_user_id", bob.as_str()), ("token", &token)];
        for (path, name, parameters, expected) in [
            ("/douyin/comment/list/", "comment_list", under, 1),
            ("/douyin/message/chat/", "message_list", with, 1),
            ("/douyin/publish/list/", "video_list", own, 2),
        ] {
            let count = count(&client, path, name, &parameters).await;
            assert_eq!(count, expected, "{path}");
        }
    }
    cluster.verify().await;
}
