//! `yin traffic` counts each feed request once, at its client's location, even across a node restart.
use harness::cluster::Node;
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::{Value, json};
use tests::cluster::Cluster;

#[path = "../../../../node/src/telemetry/traffic/tiny_mmdb.rs"]
mod tiny_mmdb;

/// Gets three feeds, as a proxy would request them: two for clients in Jinan, one for an unknown place.
async fn watch_thrice(node: &Node) {
    let client = node.client();
    for address in ["114.114.1.2", "::ffff:114.114.3.4", "203.0.113.1"] {
        // What is left of the client's address may be forged.
        let forwarded = format!("114.114.9.9, {address}");
        let request = client.raw(Method::GET, "/douyin/feed/");
        let response = request.header("X-Forwarded-For", forwarded).send().await;
        assert_eq!(response.expect("a response").status(), 200);
    }
}

fn sums(traffic: &Value) -> [Option<u64>; 3] {
    let hours = traffic["hours"].as_array().into_iter().flatten();
    let feeds: Option<u64> = hours.map(|hour| hour["feeds"].as_u64()).sum();
    let jinan = &traffic["cities"][0];
    assert!(jinan["city"] == "Jinan" || jinan.is_null(), "{traffic:#}");
    [feeds, jinan["feeds"].as_u64(), traffic["unknown"].as_u64()]
}

/// Waits until each node shows the traffic of so many calls of [`watch_thrice`].
async fn all_show(cluster: &Cluster, calls: u64) {
    let expected = [3 * calls, 2 * calls, calls].map(Some);
    for node in &cluster.nodes {
        let what = format!("{} to show {expected:?}", node.url());
        wait::until(&what, TIMEOUT, || async {
            let traffic = node.admin("traffic").ok()?;
            (sums(&traffic) == expected).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn slow_feeds_are_counted_once_at_the_place_of_their_client() {
    let cities = tempfile::NamedTempFile::new().expect("a file");
    let jinan = json!({"city": "Jinan", "country_code": "CN", "state1": "Shandong"});
    let data = tiny_mmdb::write(&[([114, 114, 0, 0], 16, jinan)]);
    std::fs::write(cities.path(), data).expect("written");
    let lines = format!(
        "[admin]\ncity_data = {:?}\n[api]\ntrusted_proxies = [\"127.0.0.1\"]\n",
        cities.path()
    );
    let mut cluster = Cluster::start_configured(3, &lines).await;
    for node in &cluster.nodes {
        watch_thrice(node).await;
    }
    all_show(&cluster, 3).await;

    // A node that stops reports what it has counted since its last report. Then it counts from zero.
    watch_thrice(&cluster.nodes[1]).await;
    cluster.stop(1).await;
    cluster.run(1);
    cluster.nodes[1].ready().await;
    watch_thrice(&cluster.nodes[1]).await;
    all_show(&cluster, 5).await;
    cluster.verify().await;

    let node = &cluster.nodes[0];
    let month = node.admin_output("traffic?days=30").await;
    let month: Value = serde_json::from_str(&month).expect("JSON");
    assert_eq!(sums(&month), [15, 10, 5].map(Some));
    assert_eq!(month["hours"].as_array().map(Vec::len), Some(30 * 24));
    let rejected = node.admin_output("traffic?days=31").await;
    assert!(rejected.contains("between 1 and 30"), "{rejected}");
    let metrics = node.admin_output("metrics").await;
    let counter = r#"yin_feeds_total{country="CN",region="Shandong",city="Jinan"} 2"#;
    assert!(metrics.contains(counter), "{metrics}");
}
