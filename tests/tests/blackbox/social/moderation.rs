//! The operator's moderation commands, in a cluster without an admin.
use std::path::PathBuf;

use harness::client::expect_response;
use harness::cluster::Node;
use harness::process::path;
use reqwest::Method;
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::durability::backups::{self, files_below, run};
use crate::social::deletion::publish;
use crate::video::renditions::{admin, assert_nothing_is_missing, sweep, until_backlog};

#[tokio::test(flavor = "multi_thread")]
async fn slow_an_operator_moderates_before_there_is_an_admin() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let anna = node.client().register("anna").await;
    let video = publish(&node.client(), &anna, "t").await.to_string();
    let route = format!("GET /videos/{video}");
    let id = anna.id.to_string();
    for (command, status) in [
        (
            &["video", "take-down", &video, "--reason", "rule 3"][..],
            404,
        ),
        (&["video", "lift-bar", &video], 404),
        (&["video", "restore", &video], 200),
        (&["video", "take-down", &video, "--post-only"], 404),
        (&["video", "restore", &video], 200),
        (&["user", "suspend", "anna", "--hours", "1"], 404),
        (&["user", "unsuspend", "anna"], 200),
        (&["video", "legal-hold", &video], 200),
        (&["user", "release-hold", &id, "--by-id"], 200),
        (&["user", "role", "anna", "admin"], 200),
    ] {
        admin(node, command).await.expect("it is applied");
        node.call("", &route, Value::Null, status).await;
    }
    let again = admin(node, &["video", "restore", &video]).await;
    assert!(again.expect_err("it is live").contains("does not apply"));

    let issued = admin(node, &["user", "service-token", "robot"])
        .await
        .expect("a token");
    let token = issued["token"].as_str().expect("a token");
    let log = node
        .call(token, "GET /moderation/actions", Value::Null, 200)
        .await;
    // The entry about the robot itself is omitted.
    let first = &log["items"][9];
    assert_eq!(
        json!([first["kind"], first["reason"]]),
        json!(["take_down", "rule 3"])
    );
    assert_eq!(
        [&first["scope"], &log["items"][6]["scope"]],
        ["content", "post"]
    );

    // Only the operator can decide about the only admin, who cannot be suspended.
    let report = json!({"user_id": id, "category": "spam"});
    let case = node.call("", "POST /reports", report, 201).await;
    let case = case["id"].as_str().expect("an id");
    let warning = admin(node, &["user", "close-case", case, "--warn"]).await;
    let action = warning.expect("it is applied")["action_id"].to_string();
    let appeal = json!({"action_id": action, "text": "no"});
    node.call(&anna.token, "POST /appeals", appeal, 201).await;
    let verdict = admin(node, &["user", "close-case", &action, "--accept-appeal"]).await;
    verdict.expect("it is applied");
    cluster.verify().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_legal_hold_keeps_edited_texts_and_replaced_files_until_its_release() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let client = node.client();
    let anna = client.register("anna").await;
    let video = publish(&client, &anna, "the old title").await;
    let comment = client.comment(&anna, video, "the old comment").await;
    let comment = &expect_response("comment", comment)["comment"]["id"];
    // The hold comes after this, but the file still exists.
    set_and_remove_avatar(node, &anna.token).await;

    admin(node, &["user", "legal-hold", "anna"])
        .await
        .expect("placed");
    let route = format!("DELETE /videos/{video}/comments/{comment}");
    node.call(&anna.token, &route, Value::Null, 204).await;
    let route = format!("PATCH /videos/{video}");
    node.call(&anna.token, &route, json!({"title": "new"}), 200)
        .await;
    assert_eq!(sweep(&mut cluster).await, 1, "the avatar is kept");
    let node = &cluster.nodes[0];
    assert_eq!(assert_nothing_is_missing(node).await["named"], 3);
    let shown = admin(node, &["show", "hold", "--name", "anna"]).await;
    let kept = &shown.expect("shown")["hold"]["kept"];
    let seen = json!([
        [kept[0]["fate"], kept[0]["value"]["file"]["content_type"]],
        [kept[1]["fate"], kept[1]["value"]["text"], kept[1]["by"]],
        [kept[2]["fate"], kept[2]["value"]["title"], kept[2]["by"]],
    ]);
    let expected = json!([
        ["replaced", "image/jpeg"],
        ["removed", "the old comment", anna.id],
        ["changed", "the old title", anna.id],
    ]);
    assert_eq!(seen, expected, "{kept}");
    let id = anna.id.to_string();
    assert!(
        node.yin(&["show", "hold", &id])
            .await
            .contains("the old title")
    );
    cluster.verify().await;

    admin(node, &["user", "release-hold", "anna"])
        .await
        .expect("released");
    let error = admin(node, &["show", "hold", &id])
        .await
        .expect_err("no hold");
    assert!(error.contains("legal hold on user"), "{error}");
    until_backlog(node, "the purge", |it| it["purges"] == json!([])).await;
    let copies = admin(node, &["show", "key", "KeptCopy"]).await;
    assert_eq!(copies.expect("shown")["records"]["list"], json!([]));
    assert_eq!(sweep(&mut cluster).await, 0, "the avatar is deleted");
    cluster.verify().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_a_backup_has_the_copies_and_files_of_a_legal_hold() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let anna = node.client().register("anna").await;
    admin(node, &["user", "legal-hold", "anna"])
        .await
        .expect("placed");
    set_and_remove_avatar(node, &anna.token).await;
    let show = ["show", "hold", "--name", "anna"];
    let hold = admin(node, &show).await.expect("shown")["hold"].take();
    let kept = hold["kept"].as_array().expect("a list");
    let file = kept.iter().find(|it| it["fate"] == "replaced");
    let bytes = &file.expect("the avatar")["value"]["file"]["bytes"];

    let location = cluster.dir.path().join("backups");
    let backup = ["backup", "--with-blobs", "--to", path(&location)];
    admin(node, &backup).await.expect("a backup");
    let copies = files_below(&location);
    let has_size = |file: &PathBuf| *bytes == file.metadata().expect("it exists").len();
    assert!(copies.iter().any(has_size), "{copies:?}");

    let data = cluster.dir.path().join("restored");
    run(&["restore", "--from", path(&location), "--data", path(&data)])
        .await
        .expect("restored");
    let restored = backups::start(&cluster, &data, &[]).await;
    assert_eq!(admin(&restored, &show).await.expect("shown")["hold"], hold);
    assert_eq!(assert_nothing_is_missing(&restored).await["named"], 1);
}

async fn set_and_remove_avatar(node: &Node, token: &str) {
    let image = &include_bytes!("../../../../api/web/icons/icon-180.png")[..];
    let avatar = node.client().raw(Method::PUT, "/v1/me/avatar").body(image);
    let response = avatar.bearer_auth(token).send().await;
    assert_eq!(response.expect("a response").status(), 200);
    node.call(token, "DELETE /me/avatar", Value::Null, 204)
        .await;
}
