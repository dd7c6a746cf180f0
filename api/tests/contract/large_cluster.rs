//! What a client gets does not grow with the cluster, and leads to nodes that have room.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::edge::nodes::{Availability, EdgeNode, NodeMap, UrlSource};
use model::id::NodeId;
use reqwest::Method;

use crate::support::client::{Client, TestResponse};
use crate::support::node::Cluster;

const DOMAIN: &str = "videos.example.org";

/// Returns 60 nodes below `domain`. Those up to 20 are in the zone of node 1, and the two other zones 80 ms away.
fn sixty(domain: &str) -> NodeMap {
    let zone = |id: u64| (id - 1) / 20;
    let nodes = (1..=60).map(|id| {
        let apart = |other| Duration::from_millis(if zone(id) == zone(other) { 1 } else { 80 });
        // The tests reach node 1 without TLS.
        let scheme = if id == 1 { "http" } else { "https" };
        let node = EdgeNode {
            url: format!("{scheme}://edge-{id:02}.{domain}"),
            url_source: UrlSource::Advertised,
            zone: format!("zone {}", zone(id)),
            availability: Availability::Serving,
            applied: 0,
            load: 0,
            round_trips: (1..=60).map(|it| (NodeId(it), apart(it))).collect(),
        };
        (NodeId(id), node)
    });
    let nodes = BTreeMap::from_iter(nodes);
    NodeMap { nodes }
}

/// Tells the only node that it is the first of `sixty`, after `change` has got each of them with its id.
fn grow(cluster: &Cluster, domain: &str, change: impl Fn(u64, &mut EdgeNode)) {
    let mut map = sixty(domain);
    for (id, node) in &mut map.nodes {
        change(id.0, node);
    }
    cluster.first().edge.set_nodes(NodeId(1), map);
}

async fn get_at(client: &Client, domain: &str, path: &str) -> TestResponse {
    let request = client.request(Method::GET, path);
    let request = request.header("Host", format!("edge-01.{domain}"));
    client.send(request).await
}

/// Returns the ids of the nodes that `text` names with HTTPS, in their order.
fn ids_in(text: &str) -> Vec<u64> {
    let names = text.split("https://edge-").skip(1);
    names.map(|name| name[..2].parse().unwrap()).collect()
}

fn ids_in_meta(html: &str, name: &str) -> Vec<u64> {
    let start = format!(r#"name="{name}" content=""#);
    let (_, rest) = html.split_once(&start).unwrap_or_default();
    ids_in(rest.split('"').next().unwrap())
}

/// Returns the other nodes that the page names, after checking that its policy allows exactly those.
fn offered(html: &str, policy: &str) -> Vec<u64> {
    let ids = ids_in_meta(html, "yin-nodes");
    assert_eq!(ids_in(policy), ids.repeat(3), "{policy}");
    assert!(!policy.contains('*'), "{policy}");
    ids
}

fn offered_by(page: &TestResponse) -> Vec<u64> {
    offered(&page.text, page.header("content-security-policy").unwrap())
}

fn header_bytes(response: &TestResponse) -> usize {
    let lines = response.headers.iter();
    let lines = lines.map(|(name, value)| name.as_str().len() + value.len() + ": \r\n".len());
    lines.sum::<usize>() + "HTTP/1.1 200 OK\r\n\r\n".len()
}

#[tokio::test]
async fn headers_stay_small_and_name_another_zone_however_long_the_names_are() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let video = client.publish(&client.register("anna").await, "A").await;
    let longest = vec!["a".repeat(60); 4].join(".") + "b:65535";
    // The second limit leaves nginx's 4,096 bytes room for `X-Yin-Nearest`.
    let long = format!("{}.{DOMAIN}", "a".repeat(30));
    for (domain, bytes_max, count) in [(DOMAIN, 2_500, 8), (&long, 2_500, 4), (&longest, 3_800, 2)]
    {
        grow(&cluster, domain, |_, _| {});
        for path in ["/", "/@anna", "/v/0", &format!("/v/{video}")] {
            let page = get_at(&client, domain, path).await;
            let bytes = header_bytes(&page);
            assert!(bytes <= bytes_max, "{path}: {bytes}");
            let ids = offered_by(&page);
            assert_eq!(ids.len(), count, "{path}");
            assert!(ids[0] <= 20 && ids[1] > 20, "{ids:?}");
        }
        let embedded = get_at(&client, domain, &format!("/embed/{video}")).await;
        assert!(header_bytes(&embedded) <= bytes_max);
        assert!(ids_in(&embedded.text).iter().any(|id| *id > 20));
        let copy = get_at(&client, domain, "/app/release.json").await.json();
        let [html, policy] = ["html", "policy"].map(|name| copy[name].as_str().unwrap());
        assert_eq!(offered(html, policy).len(), count);
    }
}

/// nginx takes a node with more than 4,096 bytes of headers for failed, and stops sending it anybody's requests.
#[tokio::test]
async fn no_request_makes_the_headers_too_large_for_a_proxy() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    let video = client.publish(&client.register("anna").await, "A").await;
    grow(&cluster, DOMAIN, |_, _| {});
    let long = "1".repeat(4_000);
    for path in ["/v/1/", "/embed/1/", "/about/", "/v1/oidc/callback"] {
        let response = client.get(&format!("{path}?{long}")).await;
        assert_eq!(response.status, 413, "{path}");
        assert!(header_bytes(&response) <= 3_800, "{path}");
    }
    for host in [format!("a.example:{long}"), format!("{long}.example")] {
        for path in ["/", &format!("/v/{video}"), &format!("/embed/{video}")] {
            let request = client.request(Method::GET, path).header("Host", &host);
            assert!(header_bytes(&client.send(request).await) <= 3_800, "{path}");
        }
    }
}

#[tokio::test]
async fn pages_vary_among_equal_nodes_and_omit_dead_and_crowded_ones() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    grow(&cluster, DOMAIN, |id, node| match id {
        2..=5 | 41.. => node.availability = Availability::Gone,
        6..=9 => node.load = 100,
        _ => {}
    });
    let mut seen = BTreeSet::new();
    for _ in 0..12 {
        let page = get_at(&client, DOMAIN, "/about").await;
        assert!(ids_in_meta(&page.text, "yin-node").is_empty());
        seen.extend(offered_by(&page));
    }
    assert!(seen.iter().all(|id| (10..=40).contains(id)), "{seen:?}");
    assert!(seen.len() > 8, "{seen:?}");
}

#[tokio::test]
async fn a_crowded_node_sends_clients_to_a_near_one_with_room() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    grow(&cluster, DOMAIN, |id, node| {
        node.load = if id == 7 || id > 20 { 3 } else { 60 };
    });
    let list = get_at(&client, DOMAIN, "/edge/nearest").await;
    assert_eq!(ids_in(&list.text)[0], 7);
    assert_eq!(list.json()["load"], 60);
    let page = get_at(&client, DOMAIN, "/about").await;
    assert_eq!(ids_in_meta(&page.text, "yin-node"), [7]);
    assert_eq!(offered_by(&page)[0], 7);
    let copy = get_at(&client, DOMAIN, "/app/release.json").await.json();
    assert!(ids_in_meta(copy["html"].as_str().unwrap(), "yin-node").is_empty());

    // A region is quiet at night. That does not show that this one is full.
    grow(&cluster, DOMAIN, |id, node| {
        node.load = if id > 20 { 0 } else { 60 };
    });
    let list = get_at(&client, DOMAIN, "/edge/nearest").await;
    assert_eq!(list.json()["nodes"][0]["node"], 1);
}

#[tokio::test]
async fn the_list_of_nearest_nodes_is_short_and_reaches_another_zone() {
    let cluster = Cluster::one().await;
    let client = cluster.client();
    grow(&cluster, DOMAIN, |_, _| {});
    let listed = async |query: &str| {
        let path = format!("/edge/nearest{query}");
        let list = client.get(&path).await.ok();
        let nodes = list["nodes"].as_array().unwrap().iter();
        Vec::from_iter(nodes.map(|node| node["node"].as_u64().unwrap()))
    };
    assert_eq!(listed("?limit=1000").await.len(), 16);
    let ids = listed("").await;
    assert!(ids[0] == 1 && ids[1] <= 20 && ids[2] > 20, "{ids:?}");
    let among = format!("?among=https://edge-45.{DOMAIN}/+https://edge-09.{DOMAIN}");
    assert_eq!(listed(&among).await, [1, 9, 45]);
}
