//! Federation with other servers, driven by the scripts in `tests/app/fediverse`.
use std::ffi::OsStr;
use std::path::PathBuf;

use harness::cluster::{Node, command};
use harness::ports::free_address;
use harness::process::{words, yin};
use harness::tier;
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tokio::process::Command;

use crate::social::app::{require_browser, root, run};

#[tokio::test]
async fn slow_a_fan_follows_from_fedify() {
    if !tier::lacks(&["node", "npm"]) {
        play("story.mjs", Some("./fedify.mjs"), None, None).await;
    }
}

#[tokio::test]
#[ignore = "long: snac takes three seconds for each activity"]
async fn a_fan_follows_from_snac_through_a_key_rotation_and_a_restore() {
    if let Some(browser) = require_browser("chromium") {
        let snac = run(&mut Command::new(root().join("tests/scripts/snac.sh"))).await;
        play(
            "story.mjs",
            Some("./snac.mjs"),
            Some(snac.trim()),
            Some(browser),
        )
        .await;
    }
}

#[tokio::test]
#[ignore = "long: it waits for timeouts, and measures latency"]
async fn deliveries_cost_few_entries_and_survive_hanging_peers() {
    if !tier::lacks(&["node", "npm"]) {
        play("delivery.mjs", None, None, None).await;
    }
}

async fn play(script: &str, peer: Option<&str>, snac: Option<&str>, browser: Option<PathBuf>) {
    let tools = run(&mut Command::new(root().join("tests/scripts/app-tools.sh"))).await;
    let url = format!("http://{}", free_address().expect("a port"));
    let flags = words(&["--public-url", &url]);
    let cluster = Cluster::start_with(3, |_, node| node.extra.clone_from(&flags)).await;
    let nodes = cluster.nodes.iter().map(|node| {
        let pid = node.process.as_ref().expect("it runs").pid();
        json!({"url": node.url(), "data": node.data, "pid": pid})
    });
    let setup = json!({
        "program": yin(),
        "url": url,
        "nodes": nodes.collect::<Vec<_>>(),
        "spare": spare_node(&cluster, flags),
        "peerUrl": format!("http://127.0.0.2:{}", free_address().expect("a port").port()),
        "peerData": cluster.dir.path().join("peer"),
        "browser": browser,
    });
    let mut story = Command::from(command("node"));
    story
        .arg(root().join("tests/app/fediverse").join(script))
        .args(peer)
        .arg(setup.to_string())
        .envs(snac.map(|path| ("YIN_APP_SNAC", path)))
        .env("YIN_APP_TOOLS", tools.trim());
    println!("{}", run(&mut story).await);
}

/// Describes a node that the story can restore and start.
fn spare_node(cluster: &Cluster, flags: Vec<String>) -> Value {
    let dir = cluster.dir.path();
    let mut node = Node::new(dir.join("spare"), dir.join("spare.log")).expect("free ports");
    node.extra = flags;
    let serve = node.command(&yin(), &dir.join("yin.toml"), cluster.s3.address);
    let arguments: Vec<_> = serve.get_args().map(OsStr::to_str).collect();
    json!({"url": node.url(), "data": node.data, "arguments": arguments})
}
