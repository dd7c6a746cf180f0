//! The operator's moderation commands, in a cluster without an admin.
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::social::deletion::publish;
use crate::video::renditions::admin;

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
