//! The circuit breakers for a bucket that hangs, is slow and recovers, and for a missing leader.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use dev_s3::{FaultInjector, InjectedFault, Options, Server};
use futures_util::future::{join_all, select_all};
use harness::client::{Client, Outcome, clip, expect_response};
use harness::cluster::{KEYS, Node};
use harness::process::{path, words};
use harness::wait::{self, PAUSE, TIMEOUT};
use reqwest::header::RETRY_AFTER;
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use tests::cluster::Cluster;
use tests::process::run;

use crate::operations::config::{config, has_risen};

/// Players give up after this time, so that a bucket that hangs does not keep the test.
const PLAYER_TIMEOUT: Duration = Duration::from_millis(500);
/// A response that waits for nothing comes within this time, at least once in a few times.
const AT_ONCE: Duration = Duration::from_millis(500);

/// Returns a figure of the bucket's breaker: a metric, with the rest of its labels.
async fn metric_value(node: &Node, metric: &str, labels: &str) -> f64 {
    let text = node.admin_output("metrics").await;
    let name = format!("{metric}{{breaker=\"bucket\"{labels}}} ");
    let value = text.lines().find_map(|line| line.strip_prefix(&name));
    let value = value.unwrap_or_else(|| panic!("there is no {name}in {text}"));
    value.parse().expect("a number")
}

async fn changes_to(node: &Node, state: &str) -> f64 {
    let labels = format!(",to=\"{state}\"");
    metric_value(node, "yin_breaker_changes_total", &labels).await
}

/// Requests the video like eight players, enough to open the breaker. Returns whether one of them got it.
async fn plays(node: &Node, video: &str) -> bool {
    let client = node.client();
    let players = (0..8).map(|_| {
        let request = client.raw(Method::GET, video).timeout(PLAYER_TIMEOUT);
        async move {
            let response = request.send().await.ok()?;
            let is_there = response.status() == StatusCode::OK;
            response.bytes().await.ok().filter(|_| is_there)
        }
    });
    join_all(players).await.iter().any(Option::is_some)
}

/// Plays until the breaker has changed to `state` more than `before` times.
async fn play_until_more(node: &Node, video: &str, state: &str, before: f64) {
    let what = format!("the breaker to be {state} again");
    wait::until(&what, TIMEOUT, || async {
        plays(node, video).await;
        (changes_to(node, state).await > before).then_some(())
    })
    .await;
}

/// Requests the feed, with its one video, until `is_over`. Returns how long half of the responses took at most.
async fn feeds_go_on(client: Client, is_over: Arc<AtomicBool>) -> Duration {
    let mut times = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        let began = Instant::now();
        let feed = client.get("/douyin/feed/", &[]).await;
        times.push(began.elapsed());
        let videos = feed["video_list"].as_array().map(Vec::len);
        assert_eq!(videos, Some(1), "{feed}");
        tokio::time::sleep(PAUSE).await;
    }
    times.sort();
    times[times.len() / 2]
}

/// Replaces the cluster's bucket by one in this process, which has the same files and these faults.
async fn replace_bucket(cluster: &mut Cluster, faults: &FaultInjector) -> Server {
    cluster.s3.kill();
    let [(_, access_key), (_, secret_key)] = KEYS;
    let bucket = Server::start(Options {
        listen: cluster.s3.address,
        dir: cluster.dir.path().join("s3"),
        access_key: access_key.to_owned(),
        secret_key: secret_key.to_owned(),
        buckets: vec!["yin".to_owned()],
        faults: Some(faults.clone()),
        ..Options::default()
    });
    bucket.await.expect("the bucket is back")
}

// The bucket runs in this process, and must continue while the test waits for a command.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_a_slow_bucket_is_left_alone_until_it_is_back() {
    let mut cluster = Cluster::start_with_defaults(1, "media_cache_bytes = 0\n", |_, _| {}).await;
    has_risen(&cluster.nodes[0]).await;
    let client = cluster.nodes[0].client();
    let author = client.register("author").await;
    let published = client.publish(&author, "a clip", clip()).await;
    expect_response("publish", published);

    let faults = FaultInjector::default();
    let bucket = replace_bucket(&mut cluster, &faults).await;
    let node = &cluster.nodes[0];
    config(node, &["set", "breaker.bucket.slow_ms", "150"]).expect("it is set");
    let feed = node.client().get("/douyin/feed/", &[]).await;
    let video = feed["video_list"][0]["play_url"].as_str().expect("a url");
    let video = video.strip_prefix(&node.url()).expect("of this node");
    wait::until("the video", TIMEOUT, || async {
        plays(node, video).await.then_some(())
    })
    .await;

    let is_over = Arc::new(AtomicBool::new(false));
    let feeds = tokio::spawn(feeds_go_on(node.client(), Arc::clone(&is_over)));
    faults.always(InjectedFault::Hang);
    play_until_more(node, video, "open", changes_to(node, "open").await).await;
    let status = node.query("status").expect("status responds");
    assert_ne!(status["breakers"]["bucket"], "closed", "{status:#}");

    // Now it responds, but too late: one request tries, and the breaker opens again.
    faults.clear();
    faults.always(InjectedFault::Delay(Duration::from_millis(200)));
    let tried = changes_to(node, "half-open").await;
    play_until_more(node, video, "half-open", tried).await;
    play_until_more(node, video, "open", changes_to(node, "open").await).await;

    faults.clear();
    wait::until("the breaker to close", TIMEOUT, || async {
        let is_there = plays(node, video).await;
        let state = metric_value(node, "yin_breaker_state", "").await;
        (is_there && state == 0.0).then_some(())
    })
    .await;
    assert!(changes_to(node, "closed").await >= 1.0);
    is_over.store(true, Ordering::Relaxed);
    let usual = feeds.await.expect("every feed is served");
    harness::tier::assert_fast(usual, AT_ONCE);
    cluster.kill(0);
    bucket.shutdown().await;
}

/// Runs `yin limits` with one more flag.
fn limit_node(node: &Node, flag: &str) {
    let flags = ["limits", flag, "--data", path(&node.data)];
    let (status, _, errors) = run(&words(&flags));
    assert!(status.success(), "{errors}");
}

/// Returns the first response to two concurrent requests. The other may be the breaker's trial, which waits.
async fn first_of_two<F: Future>(send: impl Fn() -> F) -> F::Output {
    select_all([send(), send()].map(Box::pin)).await.0
}

/// Sends a request a few times, until one response came at once.
async fn at_once(client: &Client, request: impl Fn() -> RequestBuilder) -> Outcome {
    for _ in 0..5 {
        let began = Instant::now();
        let outcome = first_of_two(|| client.send(request())).await;
        if began.elapsed() < AT_ONCE {
            return outcome;
        }
    }
    panic!("each answer had to wait");
}

#[tokio::test]
async fn slow_without_a_leader_a_node_serves_at_once_what_it_can() {
    let mut cluster = Cluster::start_with_defaults(2, "", |_, _| {}).await;
    has_risen(&cluster.nodes[0]).await;
    let leader = cluster.leader().await;
    let client = cluster.nodes[1 - leader].client();
    let anna = client.register("anna").await;
    cluster.kill(leader);
    let node = &cluster.nodes[1 - leader];
    let profile = |level: &str| {
        let request = client.raw(Method::GET, "/douyin/user/");
        let request = request.query(&[("token", &anna.token)]);
        request.header("X-Yin-Consistency", level)
    };
    wait::until("the breaker of the leader to open", TIMEOUT, || async {
        join_all((0..24).map(|_| client.send(profile("linearizable")))).await;
        let status = node.query("status").ok()?;
        (status["breakers"]["leader"].as_str()? != "closed").then_some(())
    })
    .await;

    let feed = at_once(&client, || client.raw(Method::GET, "/douyin/feed/")).await;
    assert_eq!(expect_response("a feed", feed)["status_code"], 0);
    let own = at_once(&client, || profile("local")).await;
    assert_eq!(expect_response("a profile", own)["user"]["name"], "anna");
    let newest = at_once(&client, || profile("linearizable")).await;
    assert!(!matches!(newest, Outcome::Responded(_)), "{newest:?}");
    let follow = || {
        let request = client.raw(Method::POST, "/douyin/relation/action/");
        let to = anna.id.to_string();
        let token = anna.token.as_str();
        request.query(&[("token", token), ("to_user_id", &to), ("action_type", "1")])
    };
    let written = at_once(&client, follow).await;
    assert!(matches!(written, Outcome::NotApplied(_)), "{written:?}");
    let rejected = first_of_two(|| follow().send()).await;
    let rejected = rejected.expect("a response");
    assert_eq!(rejected.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert!(rejected.headers().contains_key(RETRY_AFTER));

    // Without the cluster, an operator can still limit a node that gets too much.
    limit_node(node, "--set=requests=1/1");
    let feeds = (0..10).map(|_| client.raw(Method::GET, "/douyin/feed/").send());
    let feeds = join_all(feeds).await;
    let is_rejected = |feed: &reqwest::Result<Response>| {
        let feed = feed.as_ref().expect("a response");
        feed.status() == StatusCode::SERVICE_UNAVAILABLE
    };
    assert!(feeds.iter().any(is_rejected));
    limit_node(node, "--reset");
    let feed = client.send(client.raw(Method::GET, "/douyin/feed/")).await;
    assert_eq!(expect_response("a feed", feed)["status_code"], 0);
}
