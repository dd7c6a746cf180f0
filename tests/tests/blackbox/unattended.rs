//! What time and outside services do to a site that nobody looks after. Each mock behaves as its service documents.
mod buckets;
mod ca;
mod certificates;
mod disk;
mod mail;
mod mock;
mod services;
mod time;
mod year;

use harness::cluster::Node;
use harness::wait::{self, TIMEOUT};

const DAY_S: i64 = 86_400;

fn warnings(node: &Node) -> Option<String> {
    Some(node.query("status").ok()?["warnings"].to_string())
}

async fn warns(node: &Node, words: &str) -> String {
    wait::until(words, TIMEOUT, || async {
        warnings(node).filter(|it| it.contains(words))
    })
    .await
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    wait::until(what, TIMEOUT, || async { condition().then_some(()) }).await;
}

/// Returns the value of a series; 0 if it is missing.
fn metric(node: &Node, series: &str) -> u64 {
    let all = harness::cluster::query_text(&node.data, "metrics").unwrap();
    let line = all
        .lines()
        .find_map(|it| it.strip_prefix(series)?.strip_prefix(' '));
    line.map_or(0, |it| it.parse().unwrap())
}
