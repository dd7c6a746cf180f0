//! Another node joins a loaded cluster with one command and serves correct reads.
use harness::process::{Process, path, words};
use harness::wait::TIMEOUT;
use tests::cluster::Cluster;
use tests::process::run;
use transport::token::PlainJoinToken;

use crate::load::Load;

#[tokio::test]
async fn story_a_fourth_node_joins_under_load() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    let mut load = Load::begin(&cluster, "growth").await;
    let fourth = cluster.add();
    cluster.nodes[fourth].ready().await;
    load.end().await;
    let client = cluster.nodes[fourth].client();
    load.check(&client).await;
    cluster.verify().await;
    let status = cluster.nodes[fourth]
        .query("status")
        .expect("status responds");
    assert_eq!(status["node"], 4);
    assert_eq!(status["role"], "learner", "three voters are enough");
}

#[tokio::test]
async fn slow_outsiders_do_not_get_in() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let mut wrong_secret: PlainJoinToken = cluster.token.parse().expect("a token");
    wrong_secret.secret[0] ^= 1;
    // A token of another cluster pins another CA.
    let outsider = cluster.dir.path().join("outsider");
    let (_, foreign, _) = run(&words(&["init", "--data", path(&outsider)]));
    for (name, token, message) in [
        (
            "wrong-secret",
            wrong_secret.to_string(),
            "the join token is unknown, used up or expired",
        ),
        (
            "wrong-pin",
            foreign.trim().to_owned(),
            "does not belong to the cluster that issued this join token",
        ),
        ("nonsense", "hello".to_owned(), "this is not a join token"),
    ] {
        cluster.token = token;
        let n = cluster.add();
        let mut process: Process = cluster.nodes[n].process.take().expect("it was started");
        let status = process.ended(TIMEOUT * 2).await.expect("it ends");
        assert!(!status.success(), "{name} got in");
        let printed = process.log().expect("a log");
        let is_reported =
            |line: &str| line.contains(message) && line.contains(r#""level":"ERROR""#);
        assert!(printed.lines().any(is_reported), "{name}: {printed}");
        assert!(!cluster.nodes[n].data.join("identity.json").exists());
    }
    let status = cluster.nodes[0].query("status").expect("status responds");
    assert_eq!(status["learners"].as_array().map(Vec::len), Some(0));
}

/// The cluster remembers a rejected request, so the next try has to be a new one.
#[tokio::test]
async fn slow_a_node_that_was_rejected_joins_with_a_new_token() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(1).await;
    let data = path(&cluster.nodes[0].data).to_owned();
    let token = || {
        let (status, printed, errors) = run(&words(&["token", "--data", &data]));
        assert!(status.success(), "{errors}");
        printed.trim().to_owned()
    };
    cluster.token = token();
    let first = cluster.add();
    cluster.nodes[first].ready().await;
    let late = cluster.add();
    let process = cluster.nodes[late]
        .process
        .as_mut()
        .expect("it was started");
    let ended = process.ended(TIMEOUT).await.expect("it ends");
    assert!(!ended.success(), "the token was used up");
    cluster.token = token();
    cluster.run(late);
    cluster.nodes[late].ready().await;
}
