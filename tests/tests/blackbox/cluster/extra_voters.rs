//! A cluster that an orchestrator scales between three and five voters.
use serde_json::{Value, json};
use tests::cluster::Cluster;

use crate::cluster::replacement::status_when;

#[tokio::test]
async fn slow_three_nodes_tolerate_a_failure_after_the_extra_voters_have_stopped() {
    let mut cluster = Cluster::start(1).await;
    // The extra voters join first, so they would be two of three voters.
    for flags in [&["--extra-voter"][..], &["--extra-voter"], &[], &[]] {
        let node = cluster.add_with(flags);
        cluster.nodes[node].ready().await;
    }
    cluster.voters(5).await;
    let are_three = |it: &Value| it["voters"] == json!([1, 4, 5]) && it["voters_changing"] == false;

    cluster.kill(1);
    cluster.kill(2);
    status_when(&cluster.nodes[0], "three voters after a crash", are_three).await;
    cluster.run(1);
    cluster.run(2);
    cluster.voters(5).await;

    let drain = |node: usize| cluster.nodes[node].yin(&["drain", "--force", "--wait-s", "3"]);
    tokio::join!(drain(1), drain(2));
    let is_healthy = |it: &Value| {
        are_three(it) && it["voters_alive"] == 3 && !it["warnings"].to_string().contains("is down")
    };
    status_when(&cluster.nodes[0], "no warning after a drain", is_healthy).await;
    cluster.kill(3);
    let works = |it: &Value| it["voters_alive"] == 2 && (it["leader"] == 1 || it["leader"] == 5);
    status_when(&cluster.nodes[0], "a leader among the rest", works).await;
    cluster.nodes[0].client().register("anna").await;
}
