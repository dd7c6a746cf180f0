//! A node's memory does not grow if its metrics are never scraped.
use std::time::Duration;

use harness::cluster::{Node, command};
use harness::process::{run_within, yin};
use serde_json::Value;
use tests::cluster::Cluster;

/// Requests to each node.
const REQUESTS: u64 = 3_000_000;
/// So much more memory than the other one may the node take that is never read. If it kept the time of each request,
/// that would be some 50 MB.
const MORE_MAX: u64 = 2 << 20;
/// `yin bench` measures for a minute, after a warm-up.
const BENCH_TIMEOUT: Duration = Duration::from_secs(300);

/// Sends requests until this many were served.
async fn run_reads(node: &Node, enough: u64) {
    let flags = "--users 2 --videos 2 --seconds 60 --connections 8 --scenario read-local";
    let mut done = 0;
    while done < enough {
        let mut bench = command(yin());
        bench.args(["bench", "--output", "json", "--node", &node.url()]);
        bench.args(flags.split(' '));
        let printed = run_within(BENCH_TIMEOUT, bench).await.expect("stats");
        let stats: Value = serde_json::from_str(&printed).expect("JSON");
        done += stats[0]["done"].as_u64().expect("a number");
    }
}

async fn memory(node: &Node) -> u64 {
    let process = node.process.as_ref().expect("it runs");
    process.memory().await.expect("it runs")
}

#[tokio::test]
#[ignore = "long: measures memory growth"]
async fn a_node_that_is_never_scraped_stays_as_small_as_another() {
    let cluster = Cluster::start(1).await;
    let read = &cluster.nodes[0];
    let unread = cluster.found_beside("unread", &[]).await;
    let reading = async {
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        for _ in 0..u64::MAX {
            seconds.tick().await;
            read.admin_output("metrics").await;
        }
    };
    let load = async {
        // Fills caches and pools, which belong to each node.
        tokio::join!(run_reads(read, 1), run_reads(&unread, 1));
        let (of_read, of_unread) = tokio::join!(memory(read), memory(&unread));
        tokio::join!(run_reads(read, REQUESTS), run_reads(&unread, REQUESTS));
        let (read_now, unread_now) = tokio::join!(memory(read), memory(&unread));
        [(of_read, read_now), (of_unread, unread_now)]
    };
    let sizes = tokio::select! {
        sizes = load => sizes,
        () = reading => unreachable!("it goes on for ever"),
    };
    println!("bytes before and after {REQUESTS} requests, read each second and never: {sizes:?}");
    let [of_read, of_unread] = sizes.map(|(before, after)| after.saturating_sub(before));
    assert!(of_unread <= of_read + MORE_MAX, "{sizes:?}");
}
