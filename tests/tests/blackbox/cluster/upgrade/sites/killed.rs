//! Three nodes of 0.10.0 that were killed at different log indexes start under this build.
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use harness::client::Client;
use harness::cluster::Node;
use harness::wait::{self, TIMEOUT};
use model::engine::level::PREVIOUS;
use serde_json::Value;

use super::records::{list, log_in, read, text};
use super::replay::{advance, applied, differences, pairs};
use super::site::{Site, serves_at, stop, upgraded};
use crate::durability::verify::open_state;

/// Returns the address that the cluster has stored for a node. No other test uses this network.
fn address(number: u8) -> SocketAddr {
    SocketAddr::from(([127, 10, 0, number], 7001))
}

#[tokio::test]
async fn slow_they_keep_every_acknowledged_write_and_end_with_the_same_bytes() {
    // Nodes use UDP, so the TCP port can be a lock against another run of this test.
    let claim = || async { TcpListener::bind(address(1)).ok() };
    let _lock = wait::until("the cluster's addresses", 2 * TIMEOUT, claim).await;
    let site = Site::of("cluster-0.10.0").await;
    let mut nodes = [1, 2, 3].map(|number| {
        let mut node = site.node(&format!("node{number}"));
        node.cluster = address(number);
        node
    });
    // The former leader is late, so its last entries, which no other node has, are replaced.
    let [leader, followers @ ..] = &mut nodes;
    for node in &mut *followers {
        site.spawn(node, &[]);
    }
    for node in followers {
        serves_at(node, PREVIOUS).await;
    }
    site.spawn(leader, &[]);
    for node in &mut nodes {
        upgraded(node).await;
    }
    let acknowledged = site.json("acknowledged.json");
    for node in &nodes {
        has_the_writes(&node.client(), &acknowledged).await;
        site.verify(node);
    }
    futures_util::future::join_all(nodes.iter_mut().map(stop)).await;
    assert_same_bytes(&nodes);
}

async fn has_the_writes(client: &Client, acknowledged: &Value) {
    let author = &acknowledged["author"];
    let author = log_in(client, text(&author["name"]), text(&author["password"])).await;
    let path = format!("comment/list/?video_id={}", acknowledged["video"]);
    let comments = read(client, &author.token, &path).await;
    for comment in list(&acknowledged["comments"]) {
        let is_same = |it: &&Value| it["content"] == comment["text"];
        let found = list(&comments["comment_list"]).iter().filter(is_same);
        assert_eq!(Vec::from_iter(found.map(|it| &it["id"])), [&comment["id"]]);
    }
    for (sender, messages) in acknowledged["messages"].as_object().expect("an object") {
        let path = format!("message/chat/?to_user_id={sender}&pre_msg_time=0");
        let chat = read(client, &author.token, &path).await;
        let stored = list(&chat["message_list"]).iter();
        let stored = Vec::from_iter(stored.map(|it| it["content"].clone()));
        // One more may have been committed without a response.
        assert!(stored.starts_with(list(messages)), "{stored:?}");
        assert!(stored.len() <= list(messages).len() + 1, "{stored:?}");
    }
}

/// A node may have stopped before it applied the last entries, so they are applied here.
fn assert_same_bytes(nodes: &[Node; 3]) {
    let states = nodes.each_ref().map(|it| Arc::new(open_state(&it.data)));
    let indexes = states.iter().map(|it| applied(&**it));
    let (index, latest) = indexes.zip(nodes).max_by_key(|it| it.0).expect("a node");
    let [first, others @ ..] = states.map(|state| {
        advance(state.clone(), &latest.data, index);
        pairs(&*state)
    });
    assert!(first.len() > 200, "{} pairs", first.len());
    for other in others {
        assert_eq!(differences(&first, &other), [""; 0]);
    }
}
