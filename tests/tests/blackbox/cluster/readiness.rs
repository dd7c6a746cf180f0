//! What a node reports to load balancers, health checks and scripts.
use std::time::{Duration, Instant};

use harness::client::{Outcome, clip, expect_response};
use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::process::run;

/// Returns the exit code of `yin status` with these flags, and what it printed.
fn status(node: &Node, flags: &[&str]) -> (i32, String) {
    let arguments = [&["status", "--data", path(&node.data)], flags].concat();
    let (status, output, errors) = run(&words(&arguments));
    (status.code().expect("it ended by itself"), output + &errors)
}

/// Waits until `yin status` ends with this code, and the end of what it prints.
async fn status_becomes(node: &Node, flags: &[&str], code: i32, end: &str) {
    wait::until(&format!("{code} and {end:?}"), TIMEOUT, || async {
        let (now, text) = status(node, flags);
        (now == code && text.ends_with(end)).then_some(())
    })
    .await;
}

/// Returns the HTTP status, or `None` if the node does not listen.
async fn respond(node: &Node, request: &str) -> Option<u16> {
    let response = reqwest::get(format!("{}{request}", node.url())).await;
    response.ok().map(|response| response.status().as_u16())
}

#[tokio::test]
async fn slow_the_exit_code_of_status_reports_whether_all_is_well() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    let client = cluster.nodes[0].client();
    let author = client.register("author").await;
    status_becomes(&cluster.nodes[0], &[], 0, "healthy: no warnings\n").await;
    status_becomes(&cluster.nodes[0], &["--ready"], 0, "ready\n").await;
    // It shows the path of ffmpeg or why there is none. Neither is a warning.
    let (_, text) = status(&cluster.nodes[0], &[]);
    let ffmpeg = text.lines().find(|line| line.starts_with("ffmpeg "));
    let is_known = |line: &str| line.ends_with("/ffmpeg") || line.ends_with("does not transcode");
    assert!(ffmpeg.is_some_and(is_known), "{text}");

    cluster.s3.kill();
    wait::until("the bucket to be missed", TIMEOUT, || async {
        let published = client.once().publish(&author, "nowhere", clip()).await;
        assert!(!matches!(published, Outcome::Responded(_)), "{published:?}");
        let (code, text) = status(&cluster.nodes[0], &["--output", "json"]);
        (code == 3 && text.contains("s3.endpoint")).then_some(())
    })
    .await;
    // It serves everything else.
    status_becomes(&cluster.nodes[0], &["--ready"], 0, "ready\n").await;

    cluster.kill(1);
    cluster.kill(2);
    let node = &cluster.nodes[0];
    wait::until("the quorum to be missed", TIMEOUT, || async {
        let (code, text) = status(node, &[]);
        (code == 3 && text.contains("no quorum")).then_some(())
    })
    .await;
    let (code, text) = status(node, &["--ready"]);
    assert!(code == 3 && text.contains("no quorum"), "{code}: {text}");
    assert_eq!(respond(node, "/readyz").await, Some(503));
    for request in ["/readyz?for=reads", "/douyin/feed/"] {
        wait::until(request, TIMEOUT, || async {
            (respond(node, request).await == Some(200)).then_some(())
        })
        .await;
    }

    cluster.kill(0);
    assert_eq!(status(&cluster.nodes[0], &[]).0, 1);
}

/// Gossip forgets a dead node after a while. A node that has just started never heard of it.
#[tokio::test]
async fn slow_a_dead_member_is_named_even_if_gossip_does_not_know_it() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(2).await;
    cluster.kill(1);
    cluster.kill(0);
    cluster.run(0);
    let node = &cluster.nodes[0];
    wait::until("the dead node to be named", TIMEOUT, || async {
        let (code, text) = status(node, &[]);
        (code == 3 && text.contains("node 2 is down")).then_some(())
    })
    .await;
    let members = node.admin("members").expect("members responds");
    assert_eq!(members.as_array().map(Vec::len), Some(2), "{members:#}");
}

/// Without this time, a balancer sends clients to a closed port. A machine that stalls may use it up, but
/// not each time.
#[tokio::test]
async fn a_stopping_node_serves_until_balancers_have_noticed() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start_configured(1, "[http]\ndrain_s = 2\n").await;
    for _ in 0..5 {
        let mut process = cluster.nodes[0].process.take().expect("it runs");
        process.request_exit().expect("it runs");
        let node = &cluster.nodes[0];
        wait::until("the node to be not ready", TIMEOUT, || async {
            (respond(node, "/readyz").await != Some(200)).then_some(())
        })
        .await;
        let feed = respond(node, "/douyin/feed/").await;
        let status = process.ended(TIMEOUT).await.expect("it ends");
        assert!(status.success(), "{status}");
        if feed == Some(200) {
            return;
        }
        cluster.run(0);
        cluster.nodes[0].ready().await;
    }
    panic!("it closes its port at once");
}

#[tokio::test]
async fn slow_without_a_leader_only_requests_that_need_one_wait() {
    let mut cluster = Cluster::start_configured(2, "[media]\njobs_max = 0\n").await;
    let leader = cluster.leader().await;
    let node = &cluster.nodes[1 - leader];
    let client = node.client();
    let admin = client.register("ada").await;
    let other = client.register("ben").await;
    node.yin(&["user", "role", "ada", "admin"]).await;
    expect_response("publish", client.publish(&admin, "a", clip()).await);
    let feed = client.get_newest("/douyin/feed/", &[]).await;
    let edit = format!("PATCH /videos/{}", feed["video_list"][0]["id"]);
    let private = json!({"audience": "private"});
    let video = node.call(&admin.token, &edit, private, 200).await;
    let signed = video["play_url"].as_str().expect("a URL");
    let signed = signed.strip_prefix(&node.url()).expect("of this node");
    cluster.kill(leader);

    let get = |path: &str, token: &str| client.raw(Method::GET, path).bearer_auth(token);
    // Each of them would wait for 5 s or more.
    for path in [signed, "/edge/nearest", "/v1/admin/nodes"] {
        wait::until(&format!("{path} to respond at once"), TIMEOUT, || async {
            let began = Instant::now();
            let response = get(path, &admin.token).send().await.ok()?;
            let is_prompt = began.elapsed() < Duration::from_secs(3);
            (is_prompt && response.status() == 200).then_some(())
        })
        .await;
    }
    let health = get("/v1/admin/health", &admin.token).send().await.unwrap();
    let health: Value = health.json().await.unwrap();
    assert!(health["warnings"].is_array(), "{health}");
    let forbidden = get("/v1/admin/nodes", &other.token).send().await.unwrap();
    assert_eq!(forbidden.status(), 403);
    let strict = get("/v1/admin/nodes", &admin.token).header("X-Yin-Consistency", "linearizable");
    let pending = tokio::time::timeout(Duration::from_secs(1), strict.send()).await;
    assert!(!pending.is_ok_and(|it| it.unwrap().status() == 200));
}
