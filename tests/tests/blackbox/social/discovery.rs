//! Recommendations on three nodes, and on a fourth that joins from a snapshot.
use harness::cluster::Node;
use harness::wait::{TIMEOUT, until};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::social::deletion::publish;

const TASTES: [&str; 3] = ["#cats", "#cars", "#food"];

async fn watch(node: &Node, token: &str, videos: &[u64]) {
    let view = |id: &u64| json!({"video_id": id.to_string(), "watched_ms": 9_000});
    let body = json!({"views": Value::from_iter(videos.iter().map(view))});
    node.call(token, "POST /views", body, 202).await;
}

/// Returns one member of each video in a list.
async fn list(node: &Node, token: &str, path: &str, member: &str) -> Vec<Value> {
    let page = node
        .call(token, &format!("GET {path}"), Value::Null, 200)
        .await;
    let items = page["items"].as_array().expect("a page");
    items.iter().map(|it| it[member].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_taste_groups_are_found_and_a_node_from_a_snapshot_agrees() {
    let config = "[raft]\nsnapshot_entries = 20\nkeep_entries = 2\n[media]\njobs_max = 0\n";
    let mut cluster = Cluster::start_configured(3, config).await;
    let nodes = &cluster.nodes;
    let client = cluster.nodes[0].client();
    // Each group has 4 fans and 14 videos. Neither authors nor publish times reveal the groups.
    let mut fans = Vec::new();
    let mut groups = TASTES.map(|_| Vec::new());
    for number in 0..12 {
        fans.push(client.register(&format!("fan{number}")).await);
    }
    for number in 0..42 {
        groups[number % 3].push(publish(&client, &fans[number % 11], TASTES[number % 3]).await);
    }
    for (node, number) in nodes.iter().flat_map(|it| (0..12).map(move |n| (it, n))) {
        let mut videos = groups[number / 4].clone();
        videos.rotate_left(number);
        watch(node, &fans[number].token, &videos).await;
    }
    for node in nodes {
        let counts = || list(node, "", "/feeds/latest?limit=100", "view_count");
        let is_counted = async || (counts().await == [4; 42]).then_some(());
        until("the view counts", TIMEOUT, is_counted).await;
    }
    for ((node, taste), videos) in nodes.iter().zip(TASTES).zip(&groups) {
        let newcomer = client.register(&taste[1..]).await;
        watch(node, &newcomer.token, &videos[..4]).await;
        let titles = list(node, &newcomer.token, "/feeds/for-you?limit=10", "title").await;
        let own = titles.iter().filter(|it| **it == taste).count();
        println!("{taste}: {own} of {}", titles.len());
        assert!(own >= 6, "{titles:?}");
    }
    let new = json!(publish(&client, &fans[0], "new").await.to_string());
    let page = || list(&nodes[1], "", "/feeds/for-you", "id");
    let is_shown = async || page().await.contains(&new).then_some(());
    until("an impression", TIMEOUT, is_shown).await;

    let fourth = cluster.add();
    let first = &cluster.nodes[0];
    let fourth = &cluster.nodes[fourth];
    fourth.ready().await;
    fourth.wait_for_log("snapshot installed").await;
    for path in ["/search/videos?q=ca", "/feeds/trending?limit=100"] {
        // Without the index, the new video would be trending first.
        let agree = async || {
            let page = list(fourth, "", path, "id").await;
            (*page.first()? != new && page == list(first, "", path, "id").await).then_some(())
        };
        until(path, TIMEOUT, agree).await;
    }
    cluster.verify().await;
}
