//! Recommendations on three nodes, and on a fourth that joins from a snapshot.
use harness::cluster::Node;
use harness::wait::{self, PATIENCE};
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::accounts::call;
use crate::deletion::{publish, until_deletion_is_available};

const TASTES: [&str; 3] = ["cats", "cars", "food"];
const VIDEOS_PER_TASTE: usize = 14;
const FANS_PER_TASTE: usize = 4;

async fn watch(node: &Node, token: &str, videos: &[u64]) {
    let views = videos
        .iter()
        .map(|id| json!({"video_id": id.to_string(), "watched_ms": 9_000}));
    call(
        node,
        token,
        "POST /views",
        json!({"views": views.collect::<Value>()}),
        202,
    )
    .await;
}

/// Returns one member of each video in a list.
async fn list(node: &Node, token: &str, path: &str, member: &str) -> Vec<Value> {
    let page = call(node, token, &format!("GET {path}"), Value::Null, 200).await;
    page["items"]
        .as_array()
        .expect("a page")
        .iter()
        .map(|it| it[member].clone())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn taste_groups_are_found_and_a_node_from_a_snapshot_agrees() {
    let config = "[raft]\nsnapshot_entries = 20\nkeep_entries = 2\n[media]\njobs_max = 0\n";
    let mut cluster = Cluster::start_configured(3, config).await;
    let (nodes, client) = (&cluster.nodes, cluster.nodes[0].client());
    until_deletion_is_available(&nodes[0]).await;
    let mut users = Vec::new();
    for number in 0..TASTES.len() * FANS_PER_TASTE {
        users.push(client.register(&format!("fan{number}")).await);
    }
    // Neither authors nor publish times reveal the groups.
    let mut groups = TASTES.map(|_| Vec::new());
    for number in 0..TASTES.len() * VIDEOS_PER_TASTE {
        let title = format!("#{}", TASTES[number % 3]);
        groups[number % 3].push(publish(&client, &users[number % 11], &title).await);
    }
    for (number, fan) in users.iter().enumerate() {
        let mut videos = groups[number / FANS_PER_TASTE].clone();
        videos.rotate_left(number);
        for node in nodes {
            watch(node, &fan.token, &videos).await;
        }
    }
    let counts = async |node| list(node, "", "/feeds/latest?limit=100", "view_count").await;
    let is_counted = async |node| {
        counts(node)
            .await
            .iter()
            .all(|it| *it == FANS_PER_TASTE)
            .then_some(())
    };
    for node in nodes {
        wait::until("the view counts", PATIENCE, || is_counted(node)).await;
    }

    for ((node, taste), videos) in nodes.iter().zip(TASTES).zip(&groups) {
        let newcomer = client.register(taste).await;
        watch(node, &newcomer.token, &videos[..4]).await;
        let titles = list(node, &newcomer.token, "/feeds/for-you?limit=10", "title").await;
        let own = titles
            .iter()
            .filter(|it| **it == format!("#{taste}"))
            .count();
        println!("{taste}: {own} of {}", titles.len());
        assert!(own >= 6, "{taste}: {titles:?}");
    }
    let unwatched = json!(publish(&client, &users[0], "unwatched").await.to_string());
    wait::until("an impression", PATIENCE, || async {
        let shown = list(&nodes[1], "", "/feeds/for-you", "id").await;
        shown.contains(&unwatched).then_some(())
    })
    .await;

    let fourth = cluster.add();
    cluster.nodes[fourth].ready().await;
    cluster.nodes[fourth].says("snapshot installed").await;
    for path in ["/feeds/trending?limit=100"] {
        wait::until(path, PATIENCE, || async {
            let mut pages = Vec::new();
            for node in &cluster.nodes {
                pages.push(list(node, "", path, "id").await);
            }
            let latest = list(&cluster.nodes[0], "", "/feeds/latest?limit=100", "id").await;
            pages
                .iter()
                .all(|it| *it == pages[0] && *it != latest && !it.is_empty())
                .then_some(())
        })
        .await;
    }
    cluster.verify().await;
}
