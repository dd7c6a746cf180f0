//! A cluster of a release that cannot be upgraded node by node.
use std::path::PathBuf;

use harness::wait::TIMEOUT;
use model::engine::level::{LATEST, PREVIOUS};
use serde_json::Value;
use tests::cluster::Cluster;

use super::status_when;

const ADVICE: &str =
    "cannot be upgraded node by node, so this node waits and serves no clients: stop all nodes";

/// Starts three nodes of a release before the previous one, which `make test-long` compiles.
async fn older_cluster() -> Cluster {
    let older = std::env::var_os("YIN_OLDER");
    let older = PathBuf::from(older.expect("set YIN_OLDER=$(tests/scripts/old-yin.sh a1bf339d)"));
    Cluster::start_with(3, |_, node| node.program = Some(older.clone())).await
}

fn run_this_build(cluster: &mut Cluster, n: usize) {
    cluster.nodes[n].program = None;
    cluster.run(n);
}

async fn replace_and_see_it_wait(cluster: &mut Cluster, n: usize) {
    cluster.stop(n).await;
    run_this_build(cluster, n);
    let node = &cluster.nodes[n];
    let advises = |status: &Value| status["warnings"].to_string().contains(ADVICE);
    status_when(node, "the advice", advises).await;
    node.wait_for_log(ADVICE).await;
    assert!(!node.is_ready().await);
    // Sent once, because the test client repeats a request after a 503.
    let site = node.client().raw(reqwest::Method::GET, "/v1/site").send();
    assert_eq!(site.await.expect("a response").status(), 503);
}

async fn all_serve(cluster: &Cluster, users: &[&str]) {
    for node in &cluster.nodes {
        node.ready().await;
        status_when(node, "the new level", |it| it["level"] == LATEST).await;
        for name in users {
            let credentials = [("username", *name), ("password", "secret-1")];
            let login = node
                .client()
                .post("/douyin/user/login/", &credentials)
                .await;
            assert_eq!(login["status_code"], 0, "{name}: {login}");
        }
    }
    cluster.verify().await;
}

#[tokio::test]
#[ignore = "long: needs a release before the previous one in YIN_OLDER"]
async fn a_node_waits_beside_an_older_release_and_continues_when_that_is_replaced() {
    let mut cluster = older_cluster().await;
    let before = cluster.nodes[0].query("status").expect("a status");
    cluster.nodes[0].client().register("ann").await;
    replace_and_see_it_wait(&mut cluster, 2).await;
    cluster.nodes[0].client().register("bob").await;

    // The way back is open.
    cluster.stop(2).await;
    cluster.nodes[2].program = cluster.nodes[0].program.clone();
    cluster.run(2);
    cluster.nodes[2].ready().await;

    for n in [2, 1] {
        replace_and_see_it_wait(&mut cluster, n).await;
        status_when(&cluster.nodes[n], "the old level", |it| {
            it["level"] == before["level"]
        })
        .await;
    }
    cluster.kill(0);
    run_this_build(&mut cluster, 0);
    all_serve(&cluster, &["ann", "bob"]).await;
}

#[tokio::test]
#[ignore = "long: needs a release before the previous one in YIN_OLDER"]
async fn an_older_node_that_was_down_stops_at_the_new_level_and_keeps_its_data() {
    let mut cluster = older_cluster().await;
    cluster.nodes[0].client().register("ann").await;
    for n in 0..3 {
        cluster.kill(n);
    }
    for n in [0, 1] {
        run_this_build(&mut cluster, n);
    }
    cluster.nodes[0].ready().await;
    status_when(&cluster.nodes[0], "a level", |it| it["level"] == PREVIOUS).await;
    cluster.nodes[0].client().register("bob").await;

    cluster.run(2);
    let process = cluster.nodes[2].process.as_mut().expect("it was started");
    assert!(!process.ended(TIMEOUT).await.expect("it ends").success());
    let log = cluster.nodes[2].log();
    // It fails at the new level, or at a later command that it receives together with that.
    assert!(log.contains("the replica has stopped"), "{log}");

    run_this_build(&mut cluster, 2);
    all_serve(&cluster, &["ann", "bob"]).await;
    assert_eq!(
        cluster.nodes[2].query("status").expect("a status")["node"],
        3
    );
}
