//! `yin config` changes a setting on all nodes, including one that was offline at the time.
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use harness::client::{Login, Outcome, clip, expect_response};
use harness::cluster::{Node, command};
use harness::process::{Process, path, yin};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use model::engine::level::LATEST;
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::cluster::replacement::{is_warned, output_of, status_when};

const DURATION: &str = "api.upload.duration_s_max";
const WRITES: &str = "api.limits.write_per_user";
/// How long a change may take until all nodes use it.
const EVERYWHERE_TIMEOUT: Duration = Duration::from_secs(2);
/// Values that no node accepts, and what the rejection says.
const INVALID: [(&str, &str, &str); 8] = [
    (DURATION, "86401", "0 to 86400"),
    (DURATION, "many", "0 to 86400"),
    (WRITES, "20", "each 0 to 1000000"),
    ("cluster.voters", "4", "1, 3 or 5"),
    ("token.lifetime_days", "0", "1 to 3650"),
    ("api.words.comments", "hide", "pass, mask or reject"),
    ("log.filter", "loud", "error, warn, info"),
    ("breaker.bucket.slow_percent", "60", "not a cluster setting"),
];

/// Runs `yin config` at this node. Returns its JSON, or what it printed when it failed.
pub(crate) fn config(node: &Node, words: &[&str]) -> Result<Value, String> {
    let mut pending = command(yin());
    pending.arg("config").args(words);
    pending.args(["--output", "json", "--data", path(&node.data)]);
    let output = pending.output().expect("yin can be started");
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    if !output.status.success() {
        return Err(errors);
    }
    Ok(serde_json::from_slice(&output.stdout).expect("JSON"))
}

/// Returns the value of [`DURATION`] that this node gives to clients, in seconds.
async fn announced(node: &Node) -> u64 {
    let request = node.client().raw(reqwest::Method::GET, "/v1/site");
    let response = request.send().await.expect("a response");
    let site: Value = response.json().await.expect("JSON");
    site["max_duration_ms"].as_u64().unwrap_or(0) / 1_000
}

/// Waits until this node announces this value.
async fn announces(node: &Node, seconds: u64) {
    let what = format!("{} to allow {seconds} s", node.url());
    wait::until(&what, TIMEOUT, || async {
        (announced(node).await == seconds).then_some(())
    })
    .await;
}

/// Waits until the cluster accepts changes of settings.
pub(crate) async fn has_risen(node: &Node) {
    wait::until("the latest feature level", TIMEOUT, || async {
        (node.query("status").ok()?["level"] == LATEST).then_some(())
    })
    .await;
}

fn is_current(node: &Value) -> bool {
    node["is_current"] == true
}

/// Changes a setting. Returns how long it took until all nodes used the new value.
pub(crate) async fn set_everywhere(node: &Node, name: &str, value: &str) -> Duration {
    let began = Instant::now();
    let mut spread = config(node, &["set", name, value]).expect("it is set");
    wait::until("all nodes to use a setting", TIMEOUT, || {
        let nodes = spread["nodes"].as_array().expect("a list");
        let is_everywhere = nodes.iter().all(is_current);
        if !is_everywhere && let Ok(newer) = config(node, &["status"]) {
            spread = newer;
        }
        std::future::ready(is_everywhere.then_some(()))
    })
    .await;
    began.elapsed()
}

/// Returns whether a limit of this node rejects one of ten writes. They are concurrent, because a slow machine
/// would stay within the rate otherwise.
async fn is_limited(node: &Node, fan: &Login, star: &Login) -> bool {
    let client = node.client().once();
    let outcomes = join_all((0..10).map(|_| client.follow(fan, star.id, true))).await;
    outcomes
        .iter()
        .any(|it| matches!(it, Outcome::NotApplied(reason) if reason.starts_with("429")))
}

/// Limits the writes of each user at one node. From then on, all nodes do it.
async fn a_limit_is_in_force_everywhere(cluster: &Cluster, fan: &Login, star: &Login) {
    let nodes = &cluster.nodes;
    let mut quickest = Duration::MAX;
    // A machine that stalls makes any change slow, but not each time.
    for burst in 1..=5 {
        let value = format!("1/{burst}");
        let took = set_everywhere(&nodes[burst % nodes.len()], WRITES, &value).await;
        println!("all nodes used a new limit after {took:?}");
        quickest = quickest.min(took);
        for node in nodes {
            assert!(is_limited(node, fan, star).await, "{value}: {}", node.url());
        }
        if !tier::is_long() || quickest < EVERYWHERE_TIMEOUT {
            break;
        }
    }
    tier::assert_fast(quickest, EVERYWHERE_TIMEOUT);
    set_everywhere(&nodes[0], WRITES, "200/4000").await;
    for node in nodes {
        assert!(!is_limited(node, fan, star).await, "{}", node.url());
    }
}

/// Tries values that are not allowed at one node.
fn invalid_values_are_rejected(node: &Node) {
    for (name, value, range) in INVALID {
        let rejected = config(node, &["set", name, value]).expect_err("not allowed");
        assert!(rejected.contains(range), "{name}: {rejected}");
    }
    let rejected = config(node, &["set", "chat.friends_only", "true", "--canary", "2"]);
    let rejected = rejected.expect_err("commands read it");
    assert!(
        rejected.contains("cannot be set for one node"),
        "{rejected}"
    );
}

/// Sets a list of sensitive words at one node, and writes texts at the others.
async fn words_are_filtered(cluster: &Cluster, star: &Login) {
    set_everywhere(&cluster.nodes[0], "api.words.list", "spam,敏感词").await;
    let [_, writer, reader] = cluster.nodes.as_slice() else {
        panic!("three nodes");
    };
    let client = writer.client();
    let fan = client.register("fan-4").await;
    let output = client.message(&fan, star.id, "这是敏感词 and ｓｐａｍ");
    expect_response("message", output.await);
    let id = fan.id.to_string();
    let parameters = [("token", star.token.as_str()), ("to_user_id", &id)];
    let path = "/douyin/message/chat/";
    let chat = reader.client().get_newest(path, &parameters).await;
    assert_eq!(
        chat["message_list"][0]["content"], "这是*** and ****",
        "{chat}"
    );
    let parameters = [("username", "s p a m"), ("password", "secret")];
    let rejected = client.try_post("/douyin/user/register/", &parameters);
    assert!(matches!(rejected.await, Outcome::Responded(body) if body["status_code"] == 1010));
}

#[tokio::test]
async fn slow_a_setting_holds_on_all_nodes_and_after_an_absence() {
    let _ipv6 = harness::ports::prefer_ipv6();
    let mut cluster = Cluster::start(3).await;
    has_risen(&cluster.nodes[0]).await;
    let client = cluster.nodes[0].client();
    let star = client.register("star").await;

    let set = [
        "set", DURATION, "2", "--author", "anna", "--reason", "a test",
    ];
    config(&cluster.nodes[0], &set).expect("it is set");
    for node in &cluster.nodes {
        announces(node, 2).await;
        invalid_values_are_rejected(node);
        let setting = config(node, &["get", DURATION]).expect("it is there");
        assert_eq!(setting["value"], "2", "{setting:#}");
        assert_eq!(setting["origin"], "cluster", "{setting:#}");
    }
    let history = config(&cluster.nodes[1], &["history"]).expect("a history");
    assert_eq!(history.as_array().map(Vec::len), Some(1), "{history:#}");
    assert_eq!(history[0]["author"], "anna", "{history:#}");

    cluster.stop(2).await;
    let changed = config(&cluster.nodes[0], &["set", DURATION, "1"]).expect("it is set");
    let nodes = changed["nodes"].as_array().expect("a list");
    assert!(!is_current(&nodes[2]), "{changed:#}");
    cluster.run(2);
    cluster.nodes[2].ready().await;
    assert_eq!(announced(&cluster.nodes[2]).await, 1, "once it is ready");

    config(&cluster.nodes[2], &["rollback"]).expect("it is revoked");
    for node in &cluster.nodes {
        announces(node, 2).await;
    }
    let output = output_of(&cluster.nodes[1], &["config", "rollback"]);
    assert!(
        output.contains(&format!("{DURATION}: 2 -> default")),
        "{output}"
    );
    config(&cluster.nodes[1], &["rollback"]).expect_err("no change is left");
    config(&cluster.nodes[1], &["rollback", "0"]).expect("all is as at the start");
    for node in &cluster.nodes {
        announces(node, 600).await;
    }
    let fan = client.register("fan-5").await;
    a_limit_is_in_force_everywhere(&cluster, &fan, &star).await;
    words_are_filtered(&cluster, &star).await;
    wait::until("all nodes to use the latest settings", TIMEOUT, || async {
        let status = config(&cluster.nodes[1], &["status"]).ok()?;
        status["nodes"]
            .as_array()?
            .iter()
            .all(is_current)
            .then_some(())
    })
    .await;
}

/// Returns the value of [`DURATION`] that a node uses, and where it comes from.
fn value_and_origin(node: &Node) -> [Value; 2] {
    let setting = config(node, &["get", DURATION]).expect("it is there");
    [setting["value"].clone(), setting["origin"].clone()]
}

#[tokio::test]
async fn slow_a_value_is_tried_on_one_node_compared_watched_and_edited() {
    let mut cluster = Cluster::start(2).await;
    let [first, second] = cluster.nodes.as_slice() else {
        panic!("two nodes");
    };
    has_risen(first).await;
    let tried = ["set", DURATION, "20", "--canary", "2"];
    config(first, &tried).expect("it is set");
    wait::until("node 2 to try it", TIMEOUT, || async {
        (value_and_origin(second) == ["20", "canary"]).then_some(())
    })
    .await;
    assert_eq!(value_and_origin(first), ["600", "default"]);
    set_everywhere(first, DURATION, "30").await;
    assert_eq!(value_and_origin(second), ["30", "cluster"]);
    let differences = config(second, &["diff", "0"]).expect("differences");
    assert_eq!(differences, json!({ DURATION: [null, "30"] }));

    let log = cluster.dir.path().join("watch.log");
    let mut watching = command(yin());
    watching.args(["config", "watch", "--data", path(&second.data)]);
    let watching = Process::start(watching, &log).expect("it can be started");
    let mut value = 30;
    wait::until("a change to be seen", TIMEOUT, || {
        value += 1;
        config(first, &["set", DURATION, &value.to_string()]).expect("it is set");
        let seen = watching.log().expect("a log");
        std::future::ready(seen.contains(DURATION).then_some(()))
    })
    .await;
    drop(watching);

    let mut editing = command(yin());
    editing.args(["config", "edit", "--data", path(&first.data)]);
    editing.env(
        "VISUAL",
        format!("sed -i 's/^{DURATION} = .*/{DURATION} = 50/'"),
    );
    let edited = editing.output().expect("it can be started");
    let errors = String::from_utf8_lossy(&edited.stderr);
    assert!(edited.status.success(), "{errors}");
    wait::until("the edited value", TIMEOUT, || async {
        (value_and_origin(first) == ["50", "cluster"]).then_some(())
    })
    .await;
    values_without_effect_are_named_on_any_node(&mut cluster).await;
}

async fn values_without_effect_are_named_on_any_node(cluster: &mut Cluster) {
    let file = cluster.dir.path().join("words.txt");
    std::fs::write(&file, "spam").expect("written");
    set_everywhere(&cluster.nodes[0], "api.words.file", path(&file)).await;
    set_everywhere(&cluster.nodes[0], "log.filter", "info,access=warn").await;
    let is_well = |it: &Value| it["warnings"] == json!([]);
    status_when(&cluster.nodes[0], "no warning", is_well).await;
    cluster.stop(1).await;
    std::fs::remove_file(&file).expect("removed");
    cluster.run(1);
    cluster.nodes[1].ready().await;
    output_of(&cluster.nodes[1], &["config", "status"]);
    output_of(&cluster.nodes[1], &["log-level", "warn"]);
    status_when(&cluster.nodes[0], "warnings about node 2", |it| {
        is_warned(it, "api.words.file on node 2: the value is not in use")
            && is_warned(it, "log.filter on node 2: `yin log-level` overrides it")
    })
    .await;
}

#[tokio::test]
async fn a_change_keeps_earlier_promises_or_reports_it() {
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    has_risen(node).await;
    let login = node.client().register("anna").await;
    // An empty MP4 box makes the video larger than the new limit.
    let padding = 2_u32 << 20;
    let mut video = [&clip()[..], &padding.to_be_bytes(), b"free"].concat();
    video.resize(video.len() + padding as usize - 8, 0);
    let part = "--b\r\nContent-Disposition: form-data; name=\"data\"; filename=\"a.mp4\"\r\n\r\n";
    let body = [part.as_bytes(), &video, b"\r\n--b--\r\n"].concat();
    let head = format!(
        "POST /douyin/publish/action/?token={}&title=a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\
         Content-Type: multipart/form-data; boundary=b\r\nContent-Length: {}\r\n\r\n",
        login.token,
        body.len()
    );
    let (start, rest) = body.split_at(100_000);
    let mut upload = TcpStream::connect(node.http).await.expect("connected");
    let start = [head.as_bytes(), start].concat();
    upload.write_all(&start).await.expect("sent");
    wait::until("the upload to begin", TIMEOUT, || async {
        let mut spooled = std::fs::read_dir(node.data.join("spool")).ok()?;
        spooled.next().map(drop)
    })
    .await;
    set_everywhere(node, "api.upload.bytes_max", "1048576").await;
    upload.write_all(rest).await.expect("sent");
    let mut response = String::new();
    upload.read_to_string(&mut response).await.expect("read");
    assert!(response.contains("\"status_code\":0"), "{response}");

    let output = output_of(node, &["config", "set", "token.lifetime_days", "1"]);
    assert!(
        output.contains("default -> 1") && output.contains("new logins only"),
        "{output}"
    );
    let output = output_of(node, &["limits", "--set", "write_per_user=900/9000"]);
    assert!(output.contains("200/4000"), "{output}");
    // The only voter can be drained.
    output_of(node, &["drain", "--wait-s", "0"]);
}

#[tokio::test]
async fn slow_words_stay_in_force_while_their_file_is_away_and_a_late_file_is_read() {
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    has_risen(node).await;
    let client = node.client();
    let is_rejected = async |name: &str| {
        let parameters = [("username", name), ("password", "secret")];
        let response = client.try_post("/douyin/user/register/", &parameters);
        matches!(response.await, Outcome::Responded(body) if body["status_code"] == 1010)
    };
    let has_problem = || {
        let status = config(node, &["status"]).expect("a status");
        status.to_string().contains("cannot be read")
    };
    let file = cluster.dir.path().join("words.txt");
    std::fs::write(&file, "spam").expect("written");
    set_everywhere(node, "api.words.file", path(&file)).await;
    std::fs::remove_file(&file).expect("removed");
    config(node, &["set", DURATION, "20"]).expect("it is set");
    wait::until("the node to miss the file", TIMEOUT, || async {
        has_problem().then_some(())
    })
    .await;
    assert!(is_rejected("spam").await);
    // The list is loaded together with the file, so it has to wait for it.
    set_everywhere(node, "api.words.list", "ham").await;

    std::fs::write(&file, "spam").expect("written");
    wait::until("the node to find the file", TIMEOUT, || async {
        (!has_problem()).then_some(())
    })
    .await;
    assert!(is_rejected("ham").await);
    assert!(is_rejected("spam").await);
}
