//! Wrong clocks, as reported by operators of similar systems. No write may be rejected, and the node must
//! report which clock is wrong.
use std::time::{Duration, Instant};

use harness::client::{Login, Outcome, clip, expect_response, login_of};
use harness::clock::Clock;
use harness::cluster::Node;
use harness::process::{path, words};
use harness::wait::{self, TIMEOUT};
use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::run;

const HOUR_S: i64 = 3_600;
const DAY_S: i64 = 24 * HOUR_S;

/// Starts a cluster at the latest feature level. Each node has its own clock.
async fn with_clocks(count: usize) -> (Cluster, Vec<Clock>) {
    let mut clocks = Vec::new();
    let cluster = Cluster::start_with(count, |dir, node: &mut Node| {
        let dir = dir.join(format!("clock{}", clocks.len()));
        std::fs::create_dir(&dir).expect("a directory for the clock");
        let clock = Clock::build(&dir).expect("a C compiler");
        node.environment = clock.environment();
        clocks.push(clock);
    })
    .await;
    for node in &cluster.nodes {
        status_when(node, "the feature level to rise", |it| it["level"] != 0).await;
    }
    (cluster, clocks)
}

async fn status_when(node: &Node, what: &str, is_expected: impl Fn(&Value) -> bool) -> Value {
    wait::until(what, TIMEOUT, || async {
        node.query("status")
            .ok()
            .filter(|status| is_expected(status))
    })
    .await
}

fn warns(status: &Value, words: &str) -> bool {
    let warnings = status["warnings"].as_array().expect("a list");
    let mut warnings = warnings.iter().filter_map(Value::as_str);
    warnings.any(|warning| warning.contains(words))
}

/// Checks that every kind of write succeeds at its first try.
async fn writes_pass(node: &Node, old: &Login, name: &str) {
    let client = node.client();
    let new = client.register(name).await;
    let parameters = [("username", name), ("password", "secret-1")];
    let body = client.post("/douyin/user/login/", &parameters).await;
    assert_eq!(login_of(&body).id, new.id, "{body}");
    let published = expect_response("publish", client.publish(old, name, clip()).await);
    assert_eq!(published["status_code"], 0, "{name}: {published}");
    let user = old.id.to_string();
    let list = [("user_id", user.as_str()), ("token", &old.token)];
    let list = client.get("/douyin/publish/list/", &list).await;
    let video = list["video_list"][0]["id"].as_u64().expect("a video");
    for (what, outcome) in [
        ("like", client.favorite(old, video, true).await),
        ("comment", client.comment(old, video, name).await),
        ("follow", client.follow(old, new.id, true).await),
        ("message", client.message(old, new.id, name).await),
    ] {
        let body = expect_response(what, outcome);
        assert_eq!(body["status_code"], 0, "{name}, {what}: {body}");
    }
    let token = words(&["token", "--data", path(&node.data)]);
    let (status, _, errors) = run(&token);
    assert!(status.success(), "{name}: {errors}");
}

/// Reports R3 (8 hours fast for a while, then right) and R7 (2 hours fast for good).
#[tokio::test]
async fn slow_one_node_accepts_writes_while_its_clock_is_wrong_and_after() {
    let (cluster, clocks) = with_clocks(1).await;
    let node = &cluster.nodes[0];
    let clock = &clocks[0];
    let login = node.client().register("anna").await;
    for (number, hours) in [8, 0, -8, 0, 2].into_iter().enumerate() {
        clock.set_ahead(hours * HOUR_S).expect("it is set");
        writes_pass(node, &login, &format!("at once {number}").replace(' ', "-")).await;
        let status = status_when(node, "the clock to be named, or not", |status| {
            warns(status, "cluster time") == (hours != 0)
        });
        status.await;
        writes_pass(node, &login, &format!("after-{number}")).await;
    }
    node.wait_for_log("yin clock --accept").await;
}

/// The clock of one machine is wrong.
#[tokio::test]
async fn slow_writes_enter_at_a_node_whose_clock_is_wrong() {
    let (cluster, clocks) = with_clocks(3).await;
    let login = cluster.nodes[0].client().register("anna").await;
    let leader = cluster.leader().await;
    for (number, (wrong, minutes)) in [
        (leader, 8 * 60),
        (leader, -8 * 60),
        ((leader + 1) % 3, 90),
        ((leader + 1) % 3, -8 * 60),
    ]
    .into_iter()
    .enumerate()
    {
        clocks[wrong].set_ahead(minutes * 60).unwrap();
        writes_pass(&cluster.nodes[wrong], &login, &format!("at-once-{number}")).await;
        let named = format!("the clock of node {} is", wrong + 1);
        for node in &cluster.nodes {
            let status = status_when(node, "the clock to be named", |it| warns(it, &named));
            status.await;
        }
        for node in &cluster.nodes {
            let name = format!("later-{number}-{}", node.http.port());
            writes_pass(node, &login, &name).await;
        }
        let measured = format!("the offset by {minutes} minutes to be measured");
        wait::until(&measured, TIMEOUT, || async {
            let members = cluster.nodes[wrong].query("members").ok()?;
            let mut others = members.as_array()?.iter();
            let other = others.find(|member| member["node"] != wrong as u64 + 1)?;
            let off_ms = other["clock_offset_ms"].as_i64()? + minutes * 60_000;
            (off_ms.abs() < 1_000).then_some(())
        })
        .await;
        clocks[wrong].set_ahead(0).unwrap();
    }
    let node = &cluster.nodes[leader];
    node.wait_for_log("this machine's clock is wrong").await;
    let metrics = node.admin_output("metrics").await;
    assert!(metrics.contains("yin_clock_offset_seconds"), "{metrics}");
    cluster.verify().await;
}

/// All nodes were off for a weekend, then for a month.
#[tokio::test]
async fn slow_a_cluster_that_was_off_accepts_writes_within_ten_seconds() {
    let (mut cluster, clocks) = with_clocks(3).await;
    let login = cluster.nodes[0].client().register("anna").await;
    let friend = cluster.nodes[0].client().register("ben").await;
    for (days, is_named) in [(3, false), (33, true)] {
        for (node, clock) in cluster.nodes.iter_mut().zip(&clocks) {
            let process = node.process.take().expect("it runs");
            process.terminate(TIMEOUT).await.expect("it stops");
            clock.set_ahead(days * DAY_S).expect("it is set");
        }
        for n in 0..3 {
            cluster.run(n);
        }
        let began = Instant::now();
        let node = &cluster.nodes[0];
        let client = node.client();
        wait::until("a first write", Duration::from_secs(10), || async {
            let sent = client.message(&login, friend.id, "back").await;
            matches!(sent, Outcome::Responded(body) if body["status_code"] == 0).then_some(())
        })
        .await;
        println!("{days} days off: first write after {:?}", began.elapsed());
        node.ready().await;
        writes_pass(node, &login, &format!("after-{days}")).await;
        let words = "ahead of cluster time";
        let status = status_when(node, "the clocks to be looked at", |status| {
            status["level"] != 0 && warns(status, words) == is_named
        });
        status.await;
    }
    let node = &cluster.nodes[0];
    let accept = words(&["clock", "--accept", "--data", path(&node.data)]);
    let (status, output, errors) = run(&accept);
    assert!(
        status.success() && output.contains(" d "),
        "{output}{errors}"
    );
    status_when(node, "all to be well", |it| {
        it["warnings"] == Value::Array(vec![])
    })
    .await;
    writes_pass(node, &login, "accepted").await;
}

/// A node with a clock that is months ahead signs a new node's certificate (found by chaos). The
/// new node's clock is right, and it must not wait until then.
#[tokio::test]
async fn slow_a_newcomer_is_ready_whatever_the_clock_that_signed_its_certificate() {
    let (mut cluster, clocks) = with_clocks(1).await;
    clocks[0].set_ahead(140 * DAY_S).unwrap();
    let new = cluster.add();
    cluster.nodes[new].ready().await;
}
