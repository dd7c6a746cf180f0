//! Clients find their nearest node: `/edge/nearest`, `/edge/probe`, `X-Yin-Nearest`, and redirects.
use std::collections::BTreeMap;
use std::time::Duration;

use api::edge::nodes::{Availability, EdgeNode, NodeMap, UrlSource};
use api_common::options::Options;
use model::id::NodeId;
use reqwest::Method;
use serde_json::{Value, json};

use crate::support::client::{Client, TestResponse};
use crate::support::node::{Cluster, options};

const SECOND: &str = "http://second.example";
const THIRD: &str = "http://third.example";

/// Tells the only node that there are two others, so many milliseconds away.
fn add_nodes(cluster: &Cluster, apart_ms: u64) {
    add_nodes_with(cluster, apart_ms, UrlSource::Listening);
}

/// Like [`add_nodes`]. `third` specifies where the address of the third node comes from.
fn add_nodes_with(cluster: &Cluster, apart_ms: u64, third: UrlSource) {
    let first = cluster.first().url("");
    let nodes = [(1, first.as_str()), (2, SECOND), (3, THIRD)].map(|(id, url)| {
        let others = (1..=3).filter(|other| *other != id);
        let round_trips = others.map(|other| (NodeId(other), Duration::from_millis(apart_ms)));
        let node = EdgeNode {
            url: url.to_owned(),
            url_source: if id == 3 { third } else { UrlSource::Listening },
            zone: format!("zone {id}"),
            availability: Availability::Serving,
            applied: 10 * id,
            load: 7,
            round_trips: round_trips.collect(),
        };
        (NodeId(id), node)
    });
    let nodes = BTreeMap::from(nodes);
    cluster.first().edge.set_nodes(NodeId(1), NodeMap { nodes });
}

async fn report(client: &Client, times: &str) -> TestResponse {
    let request = client.request(Method::POST, "/edge/probe");
    client.send(request.body(times.to_owned())).await
}

async fn nearest(client: &Client, query: &str) -> Vec<Value> {
    let response = client.get(&format!("/edge/nearest{query}")).await.ok();
    response["nodes"].as_array().unwrap().clone()
}

fn ids(nodes: &[Value]) -> Vec<u64> {
    let ids = nodes.iter().map(|node| node["node"].as_u64().unwrap());
    ids.collect()
}

#[tokio::test]
async fn a_probe_needs_no_login_and_any_script_can_time_it() {
    let cluster = Cluster::one().await;
    let got = cluster.client().get("/edge/probe").await;
    assert_eq!((got.status.as_u16(), &*got.text), (204, ""));
    for (name, value) in [
        ("timing-allow-origin", "*"),
        ("access-control-allow-origin", "*"),
        ("cache-control", "no-store"),
        ("x-yin-node", "1"),
    ] {
        assert_eq!(got.header(name), Some(value), "{name}");
    }
}

#[tokio::test]
async fn client_measurements_decide_the_order() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    assert!(
        nearest(&client, "").await.is_empty(),
        "no node is known yet"
    );
    add_nodes(&cluster, 80);
    let nodes = nearest(&client, "").await;
    assert_eq!(ids(&nodes)[0], 1);
    assert_eq!(nodes[0]["source"], "measured");
    assert_eq!(nodes[1]["source"], "calculated");
    let far = nodes[1]["round_trip_ms"].as_f64().unwrap();
    assert!((60.0..100.0).contains(&far), "{nodes:?}");

    let third = format!(r#"{{"1": 90, "2": 40.04, "{THIRD}": 5}}"#);
    report(&client, &third).await.ok();
    let nodes = nearest(&client, "").await;
    assert_eq!(ids(&nodes), [3, 2, 1]);
    let second = json!({
        "node": 2, "url": SECOND, "zone": "zone 2", "round_trip_ms": 40.0, "source": "measured",
        "lag_entries": 10, "load": 7,
    });
    assert_eq!(nodes[1], second);
    assert_eq!(ids(&nearest(&client, "?limit=1").await), [3]);
    client.get("/edge/nearest?limit=0").await.rejected(1003);
}

#[tokio::test]
async fn neighbours_share_what_they_measure() {
    let cluster = Cluster::one().await;
    add_nodes(&cluster, 1);
    let neighbour = cluster.first().client_from([127, 0, 0, 2].into());
    for (times, order) in [
        (r#"{"2": 5, "3": 9}"#, [1, 2, 3]),
        (r#"{"2": 9, "3": 5}"#, [1, 3, 2]),
    ] {
        report(&cluster.client(), times).await.ok();
        let nodes = nearest(&neighbour, "").await;
        assert_eq!(ids(&nodes), order);
        assert_eq!(nodes[1]["source"], "neighbours");
    }
}

#[tokio::test]
async fn an_invalid_report_is_rejected_with_a_reason() {
    let cluster = Cluster::one().await;
    add_nodes(&cluster, 1);
    for (times, message) in [
        ("2=5", "must be JSON"),
        (r#"{"2": -5}"#, "between 0 and 60000"),
        (r#"{"9": 5}"#, "there is no node 9"),
    ] {
        let rejected = report(&cluster.client(), times).await.rejected(1006);
        let reason = rejected["status_msg"].as_str().unwrap();
        assert!(reason.contains(message), "{times}: {reason}");
    }
    let long = " ".repeat(20_000);
    report(&cluster.client(), &long).await.failed(413, 4003);
}

#[tokio::test]
async fn behind_a_balancer_the_nodes_addresses_stay_private() {
    let cluster = Cluster::one().await;
    add_nodes(&cluster, 80);
    let client = cluster.client();
    report(&client, r#"{"1": 90, "2": 1}"#).await.ok();
    let get = |path| {
        let request = client.request(Method::GET, path);
        client.send(request.header("Host", "balancer.example"))
    };
    let response = get("/edge/nearest").await.ok();
    assert_eq!(response["nodes"][0]["url"], "http://balancer.example");
    assert_eq!(response["nodes"].as_array().unwrap().len(), 1);
    assert_eq!(get("/douyin/feed/").await.header("x-yin-nearest"), None);

    // The operator has set an address at one node so far. A nearer one without it is no reason to stay.
    add_nodes_with(&cluster, 80, UrlSource::Advertised);
    report(&client, r#"{"1": 90, "2": 1, "3": 5}"#).await.ok();
    let response = get("/edge/nearest").await.ok();
    let nodes = response["nodes"].as_array().unwrap();
    assert_eq!(ids(nodes), [3, 1]);
    assert_eq!(nodes[0]["url"], THIRD);
    assert_eq!(nodes[1]["url"], "http://balancer.example");
    let hint = get("/douyin/feed/").await;
    assert_eq!(hint.header("x-yin-nearest"), Some(THIRD));
}

#[tokio::test]
async fn a_response_names_a_clearly_nearer_node() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    for (apart_ms, times, hint) in [
        // All nodes are in one place, so a far client is far from each of them.
        (1, r#"{"1": 90, "2": 5}"#, None),
        (80, r#"{"1": 90, "2": 85}"#, None),
        (80, r#"{"1": 90, "2": 85, "3": 12}"#, Some(THIRD)),
        (80, r#"{"1": 12, "2": 5, "3": 5}"#, None),
    ] {
        add_nodes(&cluster, apart_ms);
        report(&client, times).await.ok();
        let got = client.get("/douyin/feed/").await;
        assert_eq!(got.header("x-yin-nearest"), hint, "{times}");
        got.ok();
    }
}

#[tokio::test]
async fn pages_and_videos_are_redirected_if_the_operator_wants_it() {
    for is_wanted in [false, true] {
        let options = Options {
            redirect_to_nearest: is_wanted,
            ..options()
        };
        let cluster = Cluster::with(1, options).await;
        add_nodes(&cluster, 80);
        report(&cluster.client(), r#"{"1": 90, "2": 5}"#).await.ok();
        let http = reqwest::Client::builder().no_proxy();
        let http = http.redirect(reqwest::redirect::Policy::none());
        let http = http.build().unwrap();
        for (path, target) in [
            ("/", Some("/?redirected")),
            (
                "/media/video/1-ab.mp4?a=1",
                Some("/media/video/1-ab.mp4?a=1&redirected"),
            ),
            ("/media/video/1-ab.mp4?redirected", None),
            ("/douyin/feed/", None),
            ("/healthz", None),
        ] {
            let response = http.get(cluster.first().url(path)).send().await.unwrap();
            let is_redirect = response.status() == 307;
            let location = response.headers().get("location");
            let location = location.map(|value| value.to_str().unwrap().to_owned());
            let target = target.filter(|_| is_wanted);
            assert_eq!(is_redirect, target.is_some(), "{path}");
            assert_eq!(location, target.map(|path| format!("{SECOND}{path}")));
        }
    }
}

#[tokio::test]
async fn an_embedded_player_falls_back_to_the_other_nodes() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let video = client.publish(&client.register("anna").await, "A").await;
    add_nodes(&cluster, 10);
    let page = client.get(&format!("/embed/{video}")).await;
    let policy = page.header("content-security-policy").unwrap();
    for node in [cluster.first().url("").as_str(), SECOND, THIRD] {
        let source = format!(r#"<source src="{node}/media/video/{video}-"#);
        assert!(page.text.contains(&source), "{}", page.text);
        assert!(policy.contains(node), "{policy}");
    }
}
