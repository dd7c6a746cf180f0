//! Background jobs in `yin jobs` and `yin status`.
use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::run;

/// Waits until the status of the job `name` satisfies `condition`.
async fn until_job(node: &Node, name: &str, condition: impl Fn(&Value) -> bool) {
    wait::until(&format!("the status of {name}"), TIMEOUT, || async {
        let jobs = node.admin("jobs").ok()?;
        let job = jobs.as_array()?.iter().find(|job| job["name"] == name)?;
        condition(job).then_some(())
    })
    .await;
}

#[tokio::test]
async fn slow_jobs_are_listed_and_a_failing_one_is_a_warning() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(2).await;
    let leader = cluster.leader().await;
    let follower = 1 - leader;
    let has_succeeded = |job: &Value| job["last_success_ms"].is_u64();
    until_job(&cluster.nodes[leader], "sweep-expired", has_succeeded).await;
    until_job(&cluster.nodes[leader], "publish-scheduled", has_succeeded).await;
    let is_standby = |job: &Value| job["state"] == "standby";
    until_job(&cluster.nodes[follower], "sweep-expired", is_standby).await;

    // A node checks the bucket when it starts.
    cluster.s3.kill();
    cluster.kill(follower);
    cluster.run(follower);
    let node = &cluster.nodes[follower];
    let has_failed = |job: &Value| job["consecutive_failures"].as_u64() >= Some(3);
    until_job(node, "check-bucket", has_failed).await;
    until_job(node, "check-bucket", |job| job["is_failing"] == true).await;
    let (_, table, _) = run(&words(&["jobs", "--data", path(&node.data)]));
    let is_failing = |row: &str| row.starts_with("check-bucket") && row.contains("FAILING");
    assert!(table.lines().any(is_failing), "{table}");
    let (_, status, _) = run(&words(&["status", "--data", path(&node.data)]));
    assert!(
        status.contains("warning: background job check-bucket has failed"),
        "{status}"
    );
}
