//! A members-only site stays closed: through restores, without a leader, and after a careless change of settings.
use harness::client::{clip, expect_response};
use harness::cluster::Node;
use harness::process::path;
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::Value;
use tests::cluster::Cluster;

use crate::durability::backups::{run, start};
use crate::operations::config::has_risen;

const NO_TRANSCODING: &str = "[media]\njobs_max = 0\n";

/// Returns the status of a guest's request for the feed.
pub(crate) async fn guest_gets(node: &Node) -> u16 {
    let request = node.client().raw(Method::GET, "/v1/feeds/latest");
    request.send().await.expect("a response").status().as_u16()
}

async fn config(node: &Node, words: &str) -> Result<String, String> {
    let words = ["config"].into_iter().chain(words.split(' '));
    run(&Vec::from_iter(words.chain(["--data", path(&node.data)]))).await
}

#[tokio::test]
async fn slow_no_restore_and_no_rollback_of_settings_opens_a_closed_site() {
    let mut cluster = Cluster::start_configured(1, NO_TRANSCODING).await;
    let old = &cluster.nodes[0];
    has_risen(old).await;
    let anna = old.client().register("anna").await;
    expect_response("publish", old.client().publish(&anna, "ours", clip()).await);
    let place = cluster.dir.path().join("backups");
    let data = old.data.clone();
    let backup = ["backup", "--data", path(&data), "--to", path(&place)];
    run(&backup).await.expect("a backup");
    let index = old.query("status").expect("a status")["applied_index"].to_string();

    config(old, "set site.access members")
        .await
        .expect("closed");
    let warnings = old.query("status").expect("a status")["warnings"].to_string();
    assert!(warnings.contains("registration is open"), "{warnings}");
    for change in [
        "set site.access public",
        "set site.access --default",
        "rollback",
    ] {
        let error = config(old, change).await.expect_err(change);
        assert!(error.contains("--open-site"), "{error}");
    }
    let canary = config(old, "set site.access public --canary 1").await;
    canary.expect_err("the setting is the same on all nodes");
    assert_eq!(guest_gets(old).await, 401);
    run(&backup).await.expect("a second backup");
    cluster.stop(0).await;

    for (number, flag) in ["--undelete", "--exact", "--keep-level"]
        .into_iter()
        .enumerate()
    {
        let new = cluster.dir.path().join(format!("new{number}"));
        let restore = ["restore", "--from", path(&place), "--data", path(&new)];
        let output = run(&[&restore[..], &["--index", &index, flag]].concat()).await;
        let output = output.expect("restored");
        assert!(output.contains("the site is for members only"), "{output}");
        let node = start(&cluster, &new, &[]).await;
        assert_eq!(guest_gets(&node).await, 401, "{flag}");
        let feed = node.call(&anna.token, "GET /feeds/latest", Value::Null, 200);
        assert_eq!(feed.await["items"][0]["title"], "ours");
        assert_eq!(
            node.admin("verify").expect("verified")["difference_count"],
            0
        );
        config(&node, "set site.access public --open-site")
            .await
            .expect("opened");
        assert_eq!(guest_gets(&node).await, 200);
    }
}

#[tokio::test]
async fn slow_a_node_without_the_others_stays_closed_even_after_a_crash() {
    let mut cluster = Cluster::start_configured(3, NO_TRANSCODING).await;
    let leader = cluster.leader().await;
    let last = (leader + 1) % 3;
    has_risen(&cluster.nodes[leader]).await;
    let closing = config(&cluster.nodes[leader], "set site.access members");
    closing.await.expect("closed");
    let applied = |n: usize| cluster.nodes[n].query("status").ok()?["applied_index"].as_u64();
    let closed_at = applied(leader).expect("an index");
    wait::until("the closing", TIMEOUT, || async {
        applied(last).filter(|it| *it >= closed_at)
    })
    .await;
    for n in (0..3).filter(|it| *it != last) {
        cluster.kill(n);
    }
    assert_eq!(guest_gets(&cluster.nodes[last]).await, 401);

    cluster.kill(last);
    cluster.run(last);
    let node = &cluster.nodes[last];
    let status = wait::until("a decision", TIMEOUT, || async {
        let response = node.client().raw(Method::GET, "/v1/feeds/latest").send();
        Some(response.await.ok()?.status().as_u16()).filter(|it| *it != 503)
    });
    assert_eq!(status.await, 401);
}
