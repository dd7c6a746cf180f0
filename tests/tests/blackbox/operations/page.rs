//! The operator status page: its data for all nodes, its behaviour in a browser while a node fails, and its
//! CPU cost.
use std::path::PathBuf;
use std::time::Duration;

use harness::cluster::{KEYS, Node};
use harness::process::words;
use harness::wait::{self, TIMEOUT};
use reqwest::header::{ETAG, IF_NONE_MATCH};
use reqwest::{Method, StatusCode};
use serde_json::Value;
use tests::cluster::Cluster;
use tokio::process::Command;
use tokio::time::interval;

use crate::social::app;

/// Names the folder for the pictures. Default: `tmp/page` in cargo's target directory.
const PICTURES: &str = "YIN_PAGE_PICTURES";

/// How often the page asks its node.
const EVERY: Duration = Duration::from_secs(5);
/// How often it asks while its cost is measured: for a minute.
const REQUESTS: u32 = 12;
/// The unit of processor times in `/proc`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// Starts three nodes in three zones. Each has the page.
async fn cluster() -> Cluster {
    let mut zones = ["frankfurt", "paris", "zurich"].into_iter();
    Cluster::start_with(3, |_, node| {
        let zone = zones.next().expect("one for each node");
        node.extra = words(&["--zone", zone, "--admin-listen", "127.0.0.1:0"]);
    })
    .await
}

/// Returns the address and the password of a node's page, as `yin status` tells them.
fn page_of(node: &Node) -> (String, String) {
    let status = node.query("status").expect("a status");
    let text = |name: &str| {
        let text = status["page"][name].as_str();
        text.expect("the admin port is open").to_owned()
    };
    let token = std::fs::read_to_string(text("token_file")).expect("a token");
    (text("url"), token.trim().to_owned())
}

#[tokio::test]
async fn slow_the_page_reports_what_to_do_when_a_node_dies() {
    let cluster = cluster().await;
    let (_, token) = page_of(&cluster.nodes[0]);
    let overview = wait::until("all nodes to tell their part", TIMEOUT, || async {
        let text = cluster.nodes[0].admin_output("overview").await;
        let overview: Value = serde_json::from_str(&text).expect("JSON");
        let nodes = overview["nodes"].as_array()?;
        let is_reported = nodes.len() == 3 && nodes.iter().all(|node| node["requests"].is_u64());
        is_reported.then_some(text)
    })
    .await;
    for secret in [token.as_str(), &cluster.token, KEYS[1].1] {
        assert!(!overview.contains(secret), "{overview}");
    }
    let Some(chromium) = app::require_browser("chromium") else {
        return;
    };
    let usual = || PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("page");
    let pictures = std::env::var_os(PICTURES).map_or_else(usual, PathBuf::from);
    std::fs::create_dir_all(&pictures).expect("a folder");
    let tools = app::run(&mut Command::new(
        app::root().join("tests/scripts/app-tools.sh"),
    ))
    .await;
    let victim = &cluster.nodes[2];
    let number = victim.query("status").expect("a status")["node"].to_string();
    let pid = victim.process.as_ref().expect("it runs").pid();
    let mut looking = Command::new("node");
    looking
        .arg(app::root().join("tests/app/operators.mjs"))
        .arg(chromium)
        .arg(pictures)
        .arg(cluster.nodes[1].url())
        .arg(format!("{number}={pid}"))
        .args(cluster.nodes.iter().map(page_of).flat_map(<[_; 2]>::from))
        .env("YIN_APP_TOOLS", tools.trim());
    println!("{}", app::run(&mut looking).await);
}

/// Returns the CPU time that a node has used.
fn processor_time(node: &Node) -> Duration {
    let pid = node.process.as_ref().expect("it runs").pid();
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("it runs");
    // The name of the program, in brackets, may contain spaces. User and system time are fields 14 and 15.
    let (_, fields) = stat.rsplit_once(") ").expect("a name in brackets");
    let times = fields.split(' ').skip(11).take(2);
    let ticks: u32 = times.map(|it| it.parse::<u32>().expect("a number")).sum();
    CLOCK_TICK * ticks
}

/// Returns the CPU time that a node uses in a minute. With `is_open`, it is asked as an open page does.
async fn time_of_a_minute(node: &Node, is_open: bool) -> Duration {
    let (url, token) = page_of(node);
    let page = node.client().at(url.trim_end_matches('/'));
    let mut tag = None;
    let mut ticks = interval(EVERY);
    ticks.tick().await;
    let before = processor_time(node);
    for _ in 0..REQUESTS {
        if is_open {
            let mut requested = page.raw(Method::GET, "/overview");
            if let Some(tag) = tag {
                requested = requested.header(IF_NONE_MATCH, tag);
            }
            let response = requested.basic_auth("anna", Some(&token)).send().await;
            let response = response.expect("responded");
            let status = response.status();
            assert!(
                status == StatusCode::OK || status == StatusCode::NOT_MODIFIED,
                "{status}"
            );
            tag = response.headers().get(ETAG).cloned();
            response.bytes().await.expect("a whole response");
        }
        ticks.tick().await;
    }
    processor_time(node) - before
}

#[tokio::test]
#[ignore = "long: measures CPU time for two minutes"]
async fn the_page_costs_a_node_at_most_a_hundredth_of_a_core() {
    let cluster = cluster().await;
    let node = &cluster.nodes[0];
    let closed = time_of_a_minute(node, false).await;
    let open = time_of_a_minute(node, true).await;
    println!("processor time in a minute: {closed:?}, and {open:?} with the page");
    let most = EVERY * REQUESTS / 100;
    assert!(open.saturating_sub(closed) <= most, "{closed:?}, {open:?}");
}
