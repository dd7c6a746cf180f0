//! Nodes in several zones: which of them vote, and why.
use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::process::run;

async fn status_when(node: &Node, what: &str, is_expected: impl Fn(&Value) -> bool) {
    wait::until(what, TIMEOUT, || async {
        node.query("status")
            .ok()
            .filter(|status| is_expected(status))
    })
    .await;
}

/// Returns whether `yin status` gives this reason for any node.
fn is_reported(status: &Value, reason: &str) -> bool {
    let roles = status["roles"].as_object();
    let mut roles = roles.into_iter().flatten();
    roles.any(|(_, cause)| cause == reason)
}

#[tokio::test]
async fn slow_each_zone_gets_a_vote_and_any_one_may_be_lost() {
    let _ipv6 = harness::ports::prefer_ipv6();
    // A new zone gets a vote once it was there for three seconds.
    let mut cluster = Cluster::start_configured(1, "[cluster]\nreplace_after_s = 3\n").await;
    // It joined without a zone, and gets one later.
    cluster.stop(0).await;
    cluster.nodes[0].extra = words(&["--zone", "eu"]);
    cluster.run(0);
    cluster.nodes[0].ready().await;
    for zone in ["eu", "us"] {
        let node = cluster.add_with(&["--zone", zone]);
        cluster.nodes[node].ready().await;
    }
    cluster.voters(3).await;
    let asia = cluster.add_with(&["--zone", "asia"]);
    cluster.nodes[asia].ready().await;
    let has_moved = |it: &Value| {
        let voters = it["voters"].as_array().map(Vec::as_slice);
        matches!(voters, Some([_, us, asia]) if *us == json!(3) && *asia == json!(4))
    };
    status_when(&cluster.nodes[0], "asia to vote", has_moved).await;
    for reason in [
        "votes: the only voter of zone eu",
        "votes: the only node of zone us",
        "votes: the only node of zone asia",
        "learner: zone eu has its voter",
    ] {
        status_when(&cluster.nodes[0], reason, |it| is_reported(it, reason)).await;
    }
    let data = path(&cluster.nodes[0].data);
    let (_, text, errors) = run(&words(&["status", "--data", data]));
    let has_reason = text.contains("node 4") && text.contains("votes: the only node of zone asia");
    assert!(has_reason, "{text}{errors}");

    // All of eu is gone.
    cluster.kill(0);
    cluster.kill(1);
    cluster.nodes[2].client().register("anna").await;
}
