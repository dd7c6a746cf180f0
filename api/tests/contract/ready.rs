//! Readiness checks. Clients see only the result; operators also see the reasons.
use std::sync::atomic::Ordering;

use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::engine::command::Operation;
use serde_json::{Value, json};

use crate::support::node::{Cluster, Node, options};

const READY: &str = r#"{"ready":true}"#;
const NOT_READY: &str = r#"{"ready":false}"#;

async fn admin_output(node: &Node) -> Value {
    serde_json::to_value(node.health.check().await).unwrap()
}

#[tokio::test]
async fn a_ready_node_reports_its_status() {
    let cluster = Cluster::one().await;
    let ready = admin_output(cluster.first()).await;
    assert_eq!(ready["ready"], true);
    assert_eq!(ready["reasons"], json!([]));
    assert_eq!(
        (&ready["role"], &ready["leader"], &ready["node"]),
        (&"leader".into(), &1.into(), &1.into())
    );
    assert!(ready["applied_index"].as_u64().unwrap() > 0);
}

#[tokio::test]
async fn a_draining_node_is_not_ready_and_still_serves() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    cluster.first().draining.send_replace(true);
    let ready = admin_output(cluster.first()).await;
    assert_eq!(ready["ready"], false);
    assert!(ready["reasons"][0].as_str().unwrap().contains("draining"));
    client.get("/douyin/feed/").await.ok();
    assert_eq!(client.get("/healthz").await.status, 200);
}

#[tokio::test]
async fn clients_learn_only_whether_the_node_is_ready() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    for (is_draining, status, body) in [(false, 200, READY), (true, 503, NOT_READY)] {
        cluster.first().draining.send_replace(is_draining);
        let got = client.get("/readyz").await;
        assert_eq!((got.status.as_u16(), &*got.text), (status, body));
    }
    assert_eq!(client.get("/metrics").await.status, 404);
}

#[tokio::test]
async fn a_node_without_a_bucket_is_ready_and_reports_it() {
    let cluster = Cluster::one().await;
    for is_usable in [true, false] {
        let has_bucket = &cluster.first().has_bucket;
        has_bucket.store(is_usable, Ordering::Relaxed);
        let ready = admin_output(cluster.first()).await;
        assert_eq!(ready["ready"], true, "{ready:#}");
        assert_eq!(ready["bucket_unusable"], !is_usable);
    }
}

/// So a node that was away has the right limits before clients are sent there.
#[tokio::test]
async fn a_node_is_ready_when_it_uses_the_settings_of_the_cluster() {
    let mut options = options();
    options.ready_timeout_ms = 3_000;
    let cluster = Cluster::with(1, options).await;
    let node = cluster.first();
    node.health.set_settings_revision(None);
    let ready = admin_output(node).await;
    assert_eq!(ready["ready"], false);
    let cause = ready["reasons"][0].as_str().unwrap();
    assert!(cause.contains("settings of the cluster"), "{cause}");
    assert_eq!(cluster.client().get("/readyz").await.status, 503);
    // It does not know the sensitive words yet.
    let register = "/douyin/user/register/?username=spam&password=secret-1";
    assert_eq!(cluster.client().post(register).await.status, 503);

    // The check waits for them.
    let (ready, ()) = tokio::join!(admin_output(node), async {
        node.health.set_settings_revision(Some(0));
    });
    assert_eq!(ready["ready"], true, "{ready:#}");

    // A change that no node can use yet does not end the readiness of all.
    let edit = SettingEdit {
        name: "api.requests_max".to_owned(),
        value: "7".to_owned(),
        seen: 0,
    };
    let change = ChangeSettings {
        edits: vec![edit],
        author: String::new(),
        reason: String::new(),
    };
    cluster.propose(Operation::ChangeSettings(change)).await;
    assert_eq!(admin_output(node).await["ready"], true);
}

/// When most nodes are gone, a balancer must still find the last ones for clients that only read.
#[tokio::test]
async fn without_a_quorum_a_node_is_ready_for_reads_only() {
    let mut options = options();
    options.ready_timeout_ms = 1_000;
    let cluster = Cluster::with(2, options).await;
    let client = cluster.client();
    assert_eq!(client.get("/readyz?for=reads").await.status, 200);
    cluster.cut(1, 2);
    let all = client.get("/readyz").await;
    assert_eq!((all.status.as_u16(), &*all.text), (503, NOT_READY));
    let reads = client.get("/readyz?for=reads").await;
    assert_eq!((reads.status.as_u16(), &*reads.text), (200, READY));
    client.get("/douyin/feed/").await.ok();

    cluster.first().draining.send_replace(true);
    let reads = client.get("/readyz?for=reads").await;
    assert_eq!((reads.status.as_u16(), &*reads.text), (503, NOT_READY));
    let nonsense = client.get("/readyz?for=fun").await;
    assert_eq!(nonsense.status, 400);
    assert!(nonsense.text.contains("reads"), "{}", nonsense.text);
}

/// Clients leave the connection after its next response, so none is cut when the port closes.
#[tokio::test]
async fn a_draining_node_closes_client_connections() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    for is_draining in [false, true] {
        cluster.first().draining.send_replace(is_draining);
        let feed = client.get("/douyin/feed/").await;
        assert_eq!(feed.header("connection") == Some("close"), is_draining);
        feed.ok();
    }
}
