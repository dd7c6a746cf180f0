//! Upgrades from the previous release: its data directory, its backup, and a running cluster.
use std::path::PathBuf;
use std::time::Duration;

use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use model::engine::level::LATEST;
use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::{fatal, run, run_program};

use crate::http::contract;
use crate::load::Load;

/// Returns release 0.9.0, which `make test-long` compiles (`tests/scripts/old-yin.sh`).
fn old_yin() -> PathBuf {
    let old = std::env::var_os("YIN_OLD");
    old.expect("set YIN_OLD=$(tests/scripts/old-yin.sh)").into()
}

pub(crate) async fn restart(cluster: &mut Cluster, n: usize, program: Option<PathBuf>) {
    let process = cluster.nodes[n].process.take().expect("it runs");
    let ended = process.terminate(TIMEOUT).await.expect("it stops");
    assert!(ended.success(), "{ended}");
    cluster.nodes[n].program = program;
    cluster.run(n);
    cluster.nodes[n].ready().await;
}

async fn level_when(node: &Node, what: &str, is_so: impl Fn(&Value) -> bool) {
    wait::until(what, TIMEOUT, || async {
        node.admin("status")
            .ok()
            .filter(|status| is_so(status))
            .map(drop)
    })
    .await;
}

#[tokio::test]
#[ignore = "long: needs release 0.9.0 in YIN_OLD"]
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
        contract::check(&cluster, run).await;
        // Old and new nodes must have stored the same bytes.
        cluster.verify().await;
    }
    for node in &cluster.nodes {
        level_when(node, "the new level", |it| it["level"] == LATEST).await;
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
    the_way_back_is_closed(&mut cluster, old).await;
}

/// Checks that an older build now refuses to start, and to join.
async fn the_way_back_is_closed(cluster: &mut Cluster, old: PathBuf) {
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

    let (first, token) = (cluster.nodes[0].cluster.to_string(), cluster.token.clone());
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

/// A newer build has used the data directory.
#[tokio::test]
async fn a_build_that_is_too_old_reports_it_before_it_starts() {
    let mut cluster = Cluster::start(1).await;
    let process = cluster.nodes[0].process.take().expect("it runs");
    process.terminate(TIMEOUT).await.expect("it stops");
    let file = cluster.nodes[0].data.join("identity.json");
    let text = std::fs::read_to_string(&file).expect("an identity");
    let mut identity: Value = serde_json::from_str(&text).expect("JSON");
    identity["level"] = 99.into();
    identity
        .as_object_mut()
        .expect("an object")
        .remove("checksum");
    std::fs::write(&file, identity.to_string()).expect("written");
    let serve = words(&[
        "serve",
        "--data",
        path(&cluster.nodes[0].data),
        "--http-listen",
        "127.0.0.1:0",
    ]);
    let (status, _, errors) = run(&serve);
    assert!(!status.success());
    let expected =
        format!("the cluster is at feature level 99 and this build of yin knows {LATEST} at most");
    let reason = fatal(&errors).unwrap_or_default();
    assert!(reason.starts_with(&expected), "{errors}");
}
