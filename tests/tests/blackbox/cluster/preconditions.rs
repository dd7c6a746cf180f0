//! Tests that commands which act on nodes check their preconditions, such as keeping a quorum.
use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::TIMEOUT;
use tests::cluster::Cluster;
use tests::process::run;

use crate::cluster::replacement::output_of;

/// Runs a command that must fail, and returns its error.
fn rejected(node: &Node, command: &[&str]) -> String {
    let (status, output, errors) = run(&words(&[command, &["--data", path(&node.data)]].concat()));
    assert!(!status.success(), "{command:?}: {output}{errors}");
    errors
}

#[tokio::test]
async fn slow_no_drain_or_transfer_stops_the_writes_unless_it_is_forced() {
    let mut cluster = Cluster::start(3).await;
    let drain = ["drain", "--wait-s", "0"];
    let concurrently = [1, 2].map(|n| {
        let data = ["--data", path(&cluster.nodes[n].data)];
        let arguments = words(&[&drain[..], &data].concat());
        tokio::task::spawn_blocking(move || run(&arguments).0.success())
    });
    let mut drained = Vec::new();
    for (n, draining) in (1..).zip(concurrently) {
        if draining.await.expect("it ran") {
            drained.push(n);
        }
    }
    assert!(drained.len() < 2, "two of three voters were drained");
    // Each may have seen that the other one is leaving.
    let gone = drained.pop().unwrap_or_else(|| {
        cluster.kill(2);
        2
    });

    // Gossip has not noticed it yet.
    let node = &cluster.nodes[0];
    let number = (gone + 1).to_string();
    let silent = format!("node {number} does not respond");
    let reason = rejected(node, &drain);
    assert!(
        reason.contains(&silent) && reason.contains("--force"),
        "{reason}"
    );
    let reason = rejected(node, &["transfer", "--to", &number]);
    assert!(reason.contains(&silent), "{reason}");
    node.client().register("anna").await;
    let other = (3 - gone + 1).to_string();
    let output = output_of(node, &["transfer", "--to", &other]);
    assert_eq!(output.trim(), format!("node {other} is the leader"));

    output_of(node, &[&drain[..], &["--force"]].concat());
    let process = cluster.nodes[0].process.as_mut().expect("it was started");
    assert!(process.ended(TIMEOUT).await.expect("it ends").success());
}

#[test]
fn init_prepares_no_cluster_that_cannot_start() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let init = |flags: &[&str]| {
        let (status, _, errors) = run(&words(
            &[&["init", "--data", path(dir.path())], flags].concat(),
        ));
        assert!(!status.success(), "{flags:?}: {errors}");
        errors
    };
    assert!(init(&["--uses", "0"]).contains("--uses"));
    assert!(init(&["--ttl-hours", "0"]).contains("--ttl-hours"));
}
