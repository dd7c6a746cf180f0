//! Every node reports the nearest nodes to clients, and stops recommending a failed node.
use std::time::Duration;

use harness::client::{Client, expect_response};
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::run;

/// A dead node is named no longer than this, and a new one is named after this time.
const KNOWN_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the nodes in the order in which `client` should use them.
async fn nearest(client: &Client) -> Vec<u64> {
    let body = client.get("/edge/nearest", &[("limit", "9")]).await;
    let nodes = body["nodes"].as_array().expect("a list").iter();
    nodes.filter_map(|node| node["node"].as_u64()).collect()
}

/// Waits until a client gets these nodes, in any order.
async fn names(client: &Client, ids: &[u64]) {
    let what = format!("{} to name {ids:?}", client.base);
    wait::until(&what, KNOWN_TIMEOUT, || async {
        let mut named = nearest(client).await;
        named.sort_unstable();
        (named == ids).then_some(())
    })
    .await;
}

/// Waits until a client gets these nodes in this order.
async fn prefers(client: &Client, ids: &[u64]) {
    let what = format!("{} to name {ids:?} in this order", client.base);
    wait::until(&what, TIMEOUT, || async {
        (nearest(client).await == ids).then_some(())
    })
    .await;
}

async fn report(client: &Client, times: &'static str) {
    let request = client.raw(Method::POST, "/edge/probe").body(times);
    let body: Value = expect_response("reporting round trips", client.send(request).await);
    assert_eq!(body["status_code"], 0, "{body}");
}

#[tokio::test]
async fn slow_every_node_names_the_living_ones_and_what_clients_measured_counts() {
    let mut cluster = Cluster::start(3).await;
    let clients = cluster.clients();
    for client in &clients {
        names(client, &[1, 2, 3]).await;
        let probe = client.raw(Method::GET, "/edge/probe").send().await;
        assert_eq!(probe.expect("a response").status(), 204);
    }

    // The client itself is believed at once, at each node. A busy machine may make a node seem dead for a
    // moment.
    wait::until("a report to count at once", TIMEOUT, || async {
        report(&clients[0], r#"{"1": 90, "2": 40, "3": 5}"#).await;
        (nearest(&clients[0]).await == [3, 2, 1]).then_some(())
    })
    .await;
    prefers(&clients[1], &[3, 2, 1]).await;

    // Its neighbour is next to node 2, and asks there. For the others, it relies on what was reported to node
    // 1.
    let url = cluster.nodes[1].url();
    let neighbour = Client::at_address(url, Some([127, 0, 0, 2].into()));
    report(&clients[0], r#"{"1": 9, "2": 1, "3": 5}"#).await;
    prefers(&neighbour, &[2, 3, 1]).await;
    report(&clients[0], r#"{"1": 5, "2": 1, "3": 9}"#).await;
    prefers(&neighbour, &[2, 1, 3]).await;

    cluster.kill(2);
    for client in &clients[..2] {
        names(client, &[1, 2]).await;
    }
    let fourth = cluster.add();
    cluster.nodes[fourth].ready().await;
    let newest = cluster.nodes[fourth].client();
    for client in [&clients[0], &newest] {
        names(client, &[1, 2, 4]).await;
    }
}

#[tokio::test]
async fn slow_nodes_without_a_public_address_stay_private() {
    const FIRST: &str = "https://one.yin.example";
    let mut cluster = Cluster::start(2).await;
    // The operator has come as far as the first node.
    cluster.configure(&format!("[http]\nadvertise_url = \"{FIRST}\"\n"));
    cluster.stop(0).await;
    cluster.run(0);
    cluster.nodes[0].ready().await;
    for client in cluster.clients() {
        let is_first = client.base == cluster.nodes[0].url();
        // The second node only has the address that the client uses.
        let expected = if is_first {
            vec![FIRST]
        } else {
            vec!["http://balancer.example", FIRST]
        };
        let what = format!("{} to name {expected:?}", client.base);
        wait::until(&what, KNOWN_TIMEOUT, || async {
            let request = client.raw(Method::GET, "/edge/nearest");
            let request = request.header("Host", "balancer.example");
            let body = expect_response("asking for nodes", client.send(request).await);
            let nodes = body["nodes"].as_array().expect("a list").iter();
            let mut urls: Vec<&str> = nodes.filter_map(|node| node["url"].as_str()).collect();
            let private = urls.iter().find(|url| url.contains("127.0.0.1"));
            assert_eq!(private, None, "{body}");
            urls.sort_unstable();
            (urls == expected).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn slow_a_cut_off_node_names_the_others_and_claims_no_lag_even_after_a_restart() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(2).await;
    let other = cluster.nodes[0].url();
    let client = cluster.nodes[1].client();
    let file = cluster.nodes[1].data.join("urls.json");
    wait::until("the URL to be stored", TIMEOUT, || async {
        file.exists().then_some(())
    })
    .await;
    cluster.kill(0);
    for is_restarted in [false, true] {
        if is_restarted {
            cluster.kill(1);
            cluster.run(1);
        }
        let text = async |path: &str| {
            let response = client.raw(Method::GET, path).send().await.ok()?;
            response.error_for_status().ok()?.text().await.ok()
        };
        let list = wait::until("the node to be cut off", TIMEOUT, || async {
            let list: Value = serde_json::from_str(&text("/edge/nearest").await?).ok()?;
            let status = cluster.nodes[1].admin("status").ok()?;
            let is_alone = status["failures_left"] == -1 && list["cut_off"] == true;
            (is_alone && list["nodes"][1]["node"] == 2).then_some(list)
        })
        .await;
        assert_eq!(list["nodes"][0]["url"], other);
        assert!(list["nodes"][1]["lag_entries"].is_null(), "{list}");
        let page = wait::until("the page", TIMEOUT, || text("/")).await;
        let response = client.raw(Method::GET, "/").send().await.expect("the page");
        let policy = &response.headers()["content-security-policy"];
        let policy = policy.to_str().expect("text");
        // Browsers ignore a source with an IPv6 address.
        let source = other.replace("[::1]", "*");
        assert!(policy.contains(&format!(" {source}/")), "{policy}");
        assert!(page.contains(&format!(r#"name="yin-nodes" content="{other}""#)));
        let (_, printed, _) = run(&words(&["status", "--data", path(&cluster.nodes[1].data)]));
        assert!(printed.contains("none: no quorum"), "{printed}");
        let status = cluster.nodes[1].admin("status").expect("a status");
        let is_stale = status["staleness_ms"].as_u64().map(|ms| ms > 1_000);
        assert_eq!(is_stale, (!is_restarted).then_some(true), "{status}");
    }
}
