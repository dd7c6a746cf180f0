//! Upgrades a running cluster from the previous release.
mod older_peers;
mod sites;

use std::path::PathBuf;
use std::time::Duration;

use harness::cluster::Node;
use harness::process::{path, run_within, words, yin};
use harness::wait::{self, TIMEOUT};
use model::engine::level::LATEST;
use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::run_program;

use crate::durability::backups;
use crate::http::contract;
use crate::load::Load;
use crate::social::members::guest_gets;

/// Returns the previous release, which `make test-long` compiles (`tests/scripts/old-yin.sh`).
pub(crate) fn old_yin() -> PathBuf {
    let old = std::env::var_os("YIN_OLD");
    old.expect("set YIN_OLD=$(tests/scripts/old-yin.sh)").into()
}

async fn restart(cluster: &mut Cluster, n: usize, program: Option<PathBuf>) {
    let process = cluster.nodes[n].process.take().expect("it runs");
    let ended = process.terminate(TIMEOUT).await.expect("it stops");
    assert!(ended.success(), "{ended}");
    cluster.nodes[n].program = program;
    cluster.run(n);
    cluster.nodes[n].ready().await;
}

async fn lead(node: &Node) {
    wait::until("the node to lead", TIMEOUT, || async {
        let id = node.query("status").ok()?["node"].to_string();
        let mut transfer = harness::cluster::command(yin());
        transfer.args(["transfer", "--to", &id, "--data", path(&node.data)]);
        run_within(TIMEOUT, transfer).await.ok()
    })
    .await;
}

async fn status_when(node: &Node, what: &str, is_expected: impl Fn(&Value) -> bool) {
    wait::until(what, TIMEOUT, || async {
        node.query("status")
            .ok()
            .filter(|status| is_expected(status))
            .map(drop)
    })
    .await;
}

#[tokio::test]
#[ignore = "long: needs the previous release in YIN_OLD"]
async fn the_douyin_contract_holds_at_every_step_of_an_upgrade() {
    let old = old_yin();
    let mut cluster = Cluster::start_with(3, |_, node| node.program = Some(old.clone())).await;
    let mut load = Load::begin(&cluster, "upgrade").await;
    contract::check(&cluster, 0).await;
    // The first node is also rolled back once.
    let steps = [
        (0, None),
        (1, None),
        (0, Some(old.clone())),
        (0, None),
        (2, None),
    ];
    for (run, (n, program)) in (1..).zip(steps) {
        restart(&mut cluster, n, program).await;
        // With one old node left, each release leads once.
        match run {
            2 => lead(&cluster.nodes[2]).await,
            4 => lead(&cluster.nodes[0]).await,
            _ => {}
        }
        contract::check(&cluster, run).await;
        cluster.verify().await;
    }
    for node in &cluster.nodes {
        status_when(node, "the new level", |it| it["level"] == LATEST).await;
    }
    contract::check(&cluster, 6).await;
    load.end().await;
    for client in cluster.clients() {
        load.check(&client).await;
        let feed = client.get_newest("/douyin/feed/", &[]).await;
        let videos = feed["video_list"].as_array().expect("a list");
        assert_eq!(videos.len(), 1 + 7 * 3);
        for video in videos {
            contract::media_is_reachable(video).await;
        }
    }
    println!("{} writes", load.ledger.lock().acknowledged_at.len());
    cluster.verify().await;
    rollback_is_rejected(&mut cluster, old).await;
}

#[tokio::test]
#[ignore = "long: needs the previous release in YIN_OLD"]
async fn a_site_cannot_be_closed_while_a_node_runs_the_previous_release() {
    let old = old_yin();
    let mut cluster = Cluster::start_with(3, |_, node| node.program = Some(old.clone())).await;
    let data = cluster.nodes[0].data.clone();
    let close = [
        "config",
        "set",
        "site.access",
        "members",
        "--data",
        path(&data),
    ];
    for n in [0, 1] {
        restart(&mut cluster, n, None).await;
    }
    for leader in [2, 0] {
        lead(&cluster.nodes[leader]).await;
        let error = backups::run(&close)
            .await
            .expect_err("the old node would serve guests");
        assert!(error.contains("must be upgraded"), "{error}");
    }
    assert_eq!(guest_gets(&cluster.nodes[0]).await, 200);
    cluster.verify().await;
    restart(&mut cluster, 2, None).await;
    status_when(&cluster.nodes[0], "the new level", |it| {
        it["level"] == LATEST
    })
    .await;
    backups::run(&close).await.expect("closed");
    assert_eq!(guest_gets(&cluster.nodes[0]).await, 401);
}

/// Checks that an older build now refuses to start, and to join.
async fn rollback_is_rejected(cluster: &mut Cluster, old: PathBuf) {
    let noted = || std::fs::read_to_string(cluster.nodes[2].data.join("identity.json"));
    wait::until("the level to be noted", TIMEOUT, || async {
        noted()
            .ok()
            .filter(|text| text.contains(&format!("\"level\": {LATEST}")))
    })
    .await;
    let process = cluster.nodes[2].process.take().expect("it runs");
    process.terminate(TIMEOUT).await.expect("it stops");
    cluster.nodes[2].program = Some(old.clone());
    cluster.run(2);
    let process = cluster.nodes[2].process.as_mut().expect("it was started");
    let ended = process.ended(Duration::from_secs(10)).await;
    let ended = ended.expect("it ends");
    assert!(!ended.success());
    let log = cluster.nodes[2].log();
    assert!(log.contains("start the newer build again"), "{log}");

    let first = cluster.nodes[0].cluster.to_string();
    let token = cluster.token.clone();
    let data = cluster.dir.path().join("late");
    let join = words(&[
        "serve",
        "--data",
        path(&data),
        "--join",
        &first,
        "--token",
        &token,
    ]);
    let (status, _, errors) = run_program(&old, &join);
    assert!(
        !status.success() && errors.contains(&format!("feature level {LATEST}")),
        "{errors}"
    );

    cluster.nodes[2].program = None;
    cluster.run(2);
    cluster.nodes[2].ready().await;
    cluster.verify().await;
}
