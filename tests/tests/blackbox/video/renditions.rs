//! Media jobs with real processes: transcoding under failures, and replaced files in backups.
mod copies;
mod derived;
mod remix;

use std::time::Instant;

use harness::client::{Login, clip, expect_response};
use harness::cluster::Node;
use harness::process::{path, words};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::Value;
use tests::cluster::Cluster;

use crate::durability::backups::{self, run};

pub(crate) const HEVC: &[u8] = include_bytes!("../../../fixtures/hevc.mp4");
const JOBS: usize = 20;
/// Lets a sweep delete a replaced file at once, unless a backup holds it.
const NO_GRACE: &str = "orphan_age_s = 0\n";

pub(crate) async fn admin(node: &Node, command: &[&str]) -> Result<Value, String> {
    let printed =
        run(&[command, &["--output", "json", "--data", path(&node.data)]].concat()).await?;
    Ok(serde_json::from_str(&printed).expect("JSON"))
}

pub(crate) async fn until_backlog(
    node: &Node,
    what: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    wait::until(what, 3 * TIMEOUT, || async {
        // Starting `yin jobs` this often would take the CPU from ffmpeg, which has a lower priority.
        node.query("jobs/backlog").ok().filter(&condition)
    })
    .await
}

/// Returns the number of unfinished jobs in each queue.
fn queue_lengths(backlog: &Value) -> Vec<u64> {
    let count = |it: &Value| it.as_u64().expect("a count");
    let queues = backlog["queues"].as_array().expect("queues").iter();
    queues
        .map(|it| count(&it["waiting"]) + count(&it["running"]))
        .collect()
}

/// Returns the number of unfinished jobs.
fn unfinished(backlog: &Value) -> u64 {
    queue_lengths(backlog).iter().sum()
}

/// Applies the timeout to each job, because the time for all of them depends on the machine's load.
pub(crate) async fn until_all_jobs_finish(node: &Node) {
    let mut last = until_backlog(node, "a backlog", |_| true).await;
    // A video has at most one job in each queue.
    for _ in 0..=JOBS * queue_lengths(&last).len() {
        if unfinished(&last) == 0 {
            return;
        }
        let has_changed = |it: &Value| queue_lengths(it) != queue_lengths(&last);
        last = until_backlog(node, &format!("a job of {last}"), has_changed).await;
    }
    panic!("jobs are queued repeatedly: {last}");
}

/// Returns the videos that `/v1` lists for an anonymous viewer.
pub(crate) async fn feed(node: &Node) -> Vec<Value> {
    let request = node.client().raw(Method::GET, "/v1/feeds/latest?limit=100");
    let response = request
        .header("X-Yin-Consistency", "linearizable")
        .send()
        .await;
    let text = response.expect("a response").text().await.expect("a body");
    let page: Value = serde_json::from_str(&text).expect("JSON");
    page["items"]
        .as_array()
        .unwrap_or_else(|| panic!("{page}"))
        .clone()
}

pub(crate) async fn download(url: &Value) -> Vec<u8> {
    let response = reqwest::get(url.as_str().expect("a URL")).await;
    let response = response.and_then(reqwest::Response::error_for_status);
    response
        .expect("a file")
        .bytes()
        .await
        .expect("its bytes")
        .to_vec()
}

pub(crate) fn contains(file: &[u8], text: &str) -> bool {
    file.windows(text.len())
        .any(|window| window == text.as_bytes())
}

pub(crate) async fn publish(node: &Node, author: &Login, file: Vec<u8>) {
    let body = expect_response("publish", node.client().publish(author, "film", file).await);
    assert_eq!(body["status_code"], 0, "{body}");
}

pub(crate) async fn assert_nothing_is_missing(node: &Node) -> Value {
    let report = admin(node, &["verify", "--blobs"])
        .await
        .expect("no blob is missing");
    assert_eq!(report["missing_count"], 0, "{report}");
    report
}

/// Restarts the only node, which then sweeps the bucket. Returns how many replaced files are left.
pub(crate) async fn sweep(cluster: &mut Cluster) -> Value {
    cluster.stop(0).await;
    let file = cluster.dir.path().join("yin.toml");
    let config = std::fs::read_to_string(&file)
        .expect("a configuration")
        .replace(NO_GRACE, "");
    std::fs::write(
        file,
        config.replace("[api.upload]\n", &format!("[api.upload]\n{NO_GRACE}")),
    )
    .expect("written");
    cluster.run(0);
    let node = &cluster.nodes[0];
    wait::until("a sweep", TIMEOUT, || async {
        let jobs = node.query("jobs").ok()?;
        let job = jobs
            .as_array()?
            .iter()
            .find(|job| job["name"] == "sweep-blobs")?;
        job["last_success_ms"].as_u64()
    })
    .await;
    until_backlog(node, "a backlog", |_| true).await["replaced_blobs"].take()
}

/// Restores the latest backup in `location` beside the cluster, and checks its files.
pub(crate) async fn restore(cluster: &Cluster, location: &str) {
    let data = cluster.dir.path().join("restored");
    run(&["restore", "--from", location, "--data", path(&data)])
        .await
        .expect("restored");
    let node = backups::start(cluster, &data, &[]).await;
    assert_eq!(assert_nothing_is_missing(&node).await["named"], 2);
}

/// Starts the stopped `learner`, and kills it while it holds a lease. `witness` is another node.
async fn kill_during_a_job(cluster: &mut Cluster, learner: usize, witness: usize) {
    // A kill between two jobs leaves no lease behind, and is repeated.
    let running = |it: &Value| it["queues"][0]["running"].as_u64().expect("a count");
    for attempt in 1.. {
        assert!(attempt <= 5, "no kill interrupted a job");
        cluster.run(learner);
        until_backlog(&cluster.nodes[witness], "a running job", |it| {
            running(it) > 0
        })
        .await;
        cluster.kill(learner);
        // This read waits for all that the learner has committed.
        feed(&cluster.nodes[witness]).await;
        if running(&until_backlog(&cluster.nodes[witness], "a backlog", |_| true).await) > 0 {
            break;
        }
    }
}

#[tokio::test]
async fn story_an_hevc_upload_is_served_as_h264() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let author = node.client().register("anna").await;
    publish(node, &author, HEVC.to_vec()).await;
    // ffmpeg has a low priority, so a busy machine delays it more than the node.
    let video = wait::until("the rendition", 5 * TIMEOUT, || async {
        feed(node).await.pop()
    })
    .await;
    let file = download(&video["play_url"]).await;
    assert!(
        contains(&file, "avc1") && !contains(&file, "hvc1"),
        "{video}"
    );
}

#[tokio::test]
#[ignore = "long: more than a CPU minute"]
async fn each_job_completes_once_although_its_learner_and_the_leader_are_killed() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let mut cluster =
        Cluster::start_with(3, |_, node| node.extra = words(&["--media-jobs-max", "0"])).await;
    let learner = cluster.add();
    let leader = cluster.leader().await;
    let witness = (leader + 1) % 3;
    let only_learner = |it: &Value| it["transcoders"] == serde_json::json!([4]);
    until_backlog(&cluster.nodes[witness], "a transcoder", only_learner).await;
    cluster.kill(learner);
    let client = cluster.nodes[witness].client();
    let authors = [client.register("anna").await, client.register("ben").await];
    for number in 0..JOBS {
        publish(&cluster.nodes[witness], &authors[number % 2], HEVC.to_vec()).await;
    }
    assert_eq!(
        feed(&cluster.nodes[witness]).await.len(),
        0,
        "all are processing"
    );

    kill_during_a_job(&mut cluster, learner, witness).await;
    let before = unfinished(&until_backlog(&cluster.nodes[witness], "a backlog", |_| true).await);
    cluster.run(learner);
    let left = until_backlog(&cluster.nodes[witness], "progress", |it| {
        unfinished(it) < before
    })
    .await;
    assert!(unfinished(&left) > 1, "{left}");
    cluster.kill(leader);
    let node = &cluster.nodes[witness];
    until_all_jobs_finish(node).await;
    let backlog = admin(node, &["jobs", "--backlog"]).await;
    assert_eq!(unfinished(&backlog.expect("a backlog")), 0);

    let videos = feed(node).await;
    let log = cluster.nodes[learner].log();
    assert_eq!(videos.len(), JOBS);
    for video in &videos {
        assert_eq!(
            video["sources"].as_array().map(Vec::len),
            Some(2),
            "{video}"
        );
        let file = download(&video["play_url"]).await;
        assert!(
            contains(&file, "avc1") && !contains(&file, "hvc1"),
            "{video}"
        );
        // A kill may lose the line, but no job may have two.
        let id = video["id"].as_str().expect("an id");
        let finished = log
            .lines()
            .filter(|line| line.contains("a media job is finished"));
        let own = finished
            .filter(|line| line.contains(&format!("\"video\":{id},\"task\":\"transcode\"")));
        assert!(own.count() <= 1, "{log}");
    }
    assert!(
        log.matches(",\"task\":\"transcode\"").count() > JOBS / 2,
        "{log}"
    );
    assert_eq!(assert_nothing_is_missing(node).await["named"], 3 * JOBS);
    cluster.verify().await;
}

#[tokio::test]
async fn slow_a_replaced_cover_is_swept_after_the_last_backup_that_names_it() {
    if tier::lacks(&["ffmpeg"]) {
        return;
    }
    let mut cluster = Cluster::start(1).await;
    let node = &cluster.nodes[0];
    let anna = node.client().register("anna").await;
    publish(node, &anna, clip()).await;
    until_backlog(node, "no jobs", |it| unfinished(it) == 0).await;
    let old = feed(node).await.remove(0);
    let data = node.data.clone();
    let location = cluster.dir.path().join("backups");
    let backup = [
        "backup",
        "--keep",
        "1",
        "--data",
        path(&data),
        "--to",
        path(&location),
    ];
    run(&backup).await.expect("a backup");

    let route = format!("/v1/videos/{}/cover", old["id"].as_str().expect("an id"));
    let request = node
        .client()
        .raw(Method::PUT, &route)
        .bearer_auth(&anna.token);
    let response = request.body(r#"{"time_ms": 900}"#).send().await;
    assert_eq!(response.expect("a response").status(), 202);
    until_backlog(node, "the cover", |it| unfinished(it) == 0).await;
    let replaced = Instant::now();
    assert_ne!(feed(node).await[0]["cover_url"], old["cover_url"]);
    assert_eq!(sweep(&mut cluster).await, 1);
    restore(&cluster, path(&location)).await;

    // The times of backups are whole seconds, so one in the second of the replacement would still hold the file.
    wait::until("the next second", TIMEOUT, || async {
        (replaced.elapsed().as_secs() > 0).then_some(())
    })
    .await;
    run(&backup).await.expect("a backup");
    assert_eq!(sweep(&mut cluster).await, 0);
    assert_nothing_is_missing(&cluster.nodes[0]).await;
}
