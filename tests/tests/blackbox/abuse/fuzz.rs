//! Fuzzes requests, frames and videos. No node may panic, leak memory or diverge, and normal clients must
//! still be served.
//!
//! `YIN_FUZZ_ROUNDS` sets the number of inputs. The default is one round, or 150 with `YIN_LONG=1`.
//! `YIN_SEED` repeats what a run sent.
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use harness::client::{Client, Outcome, clip, login_of};
use harness::tier;
use harness::wait::{self, TIMEOUT};
use reqwest::Method;
use serde_json::Value;
use tests::cluster::Cluster;
use tests::fuzz::frames::{FRAMES, MESSAGES};
use tests::fuzz::inbox::{INBOX, Peer};
use tests::fuzz::record::Record;
use tests::fuzz::unauthenticated::{INTRUSIONS, JOINS, PACKETS};
use tests::fuzz::watch::Watch;
use tests::fuzz::{Fuzzer, REQUESTS, VIDEOS, v1};
use tokio::task::JoinHandle;

const ROUNDS_LONG: u64 = 150;
const SMALL_CACHES: &str = "--test-cache-bytes=6291456";
/// Write buffers are flushed with each snapshot. With [`SMALL_CACHES`], any growth is therefore a leak.
const CONFIG: &str = "
[raft]
snapshot_entries = 10000
keep_entries = 2000
";
/// The most that a node's memory may grow after the warm-up. The allocator keeps what a burst
/// needed.
const GROWTH_MIB_MAX: u64 = 96;
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How often a normal client sends its requests.
const VISIT_EVERY: Duration = Duration::from_secs(2);

fn rounds() -> u64 {
    match std::env::var("YIN_FUZZ_ROUNDS") {
        Ok(text) => text.parse().expect("YIN_FUZZ_ROUNDS is a number"),
        Err(_) if tier::is_long() => ROUNDS_LONG,
        Err(_) => 1,
    }
}

#[tokio::test]
async fn slow_mutated_input_harms_only_its_sender() {
    let seed = tier::seed();
    let rounds = rounds();
    println!("YIN_SEED={seed} YIN_FUZZ_ROUNDS={rounds}");
    let place = |dir: &Path, n| dir.join(format!("n{n}"));
    let cluster = Cluster::start_as(3, CONFIG, place, |_, node| {
        node.extra.push(format!("--public-url={}", node.url()));
        node.extra.push(SMALL_CACHES.to_owned());
    })
    .await;
    let peer = Peer::start(&cluster.nodes[0]).await;
    let mut watch = Watch::begin(&cluster.nodes);
    let mut fuzzer = Fuzzer::begin(&cluster, seed, rounds).await;
    let visits = tokio::spawn(keep_visiting(cluster.clients(), fuzzer.record.clone()));

    let record = fuzzer.record.clone();
    let sending = async {
        v1::fuzz(&cluster.nodes, &record, seed, rounds).await;
        peer.fuzz(&cluster.nodes, &record, seed, rounds).await;
        fuzzer.end().await;
    };
    let watching = async {
        let mut looks = tokio::time::interval(LOOK_EVERY);
        while record.faults().is_empty() {
            looks.tick().await;
            print_summary(&record, watch.look());
        }
    };
    tokio::select! {
        () = sending => {}
        () = watching => {}
    }
    end_visits(visits, &fuzzer.record).await;
    if fuzzer.record.faults().is_empty() {
        let last = visit_patiently(&cluster.clients(), "last").await;
        print_summary(&fuzzer.record, last.err());
        print_summary(&fuzzer.record, disagreement(&cluster).await);
        print_summary(&fuzzer.record, watch.look());
    }
    let growth = watch.growth();
    let counts = fuzzer.record.counts();
    println!("sent and answered: {counts:?}; grown by {growth:?} MiB");
    if growth.iter().any(|mib| *mib > GROWTH_MIB_MAX) {
        let reason = format!("nodes grew by {growth:?} MiB, {GROWTH_MIB_MAX} is the most");
        fuzzer.record.fault(reason);
    }
    let faults = fuzzer.record.faults();
    if !faults.is_empty() {
        let kept = keep(&fuzzer.record, &cluster, seed);
        panic!(
            "YIN_SEED={seed}: the last inputs and the nodes' logs are in {}\n{}",
            kept.display(),
            faults.join("\n")
        );
    }
    let silent = silent_kinds(&counts);
    assert!(silent.is_empty(), "no answer to {silent:?}: {counts:?}");
}

fn print_summary(record: &Record, faults: impl IntoIterator<Item = String>) {
    for fault in faults {
        record.fault(fault);
    }
}

/// Returns the kinds of input that were not served, or not sent where there is no response. A generator that no
/// node listens to finds nothing.
fn silent_kinds(counts: &BTreeMap<&'static str, (u64, u64)>) -> Vec<&'static str> {
    let of = |kind: &str| counts.get(kind).copied().unwrap_or_default();
    let mut silent = vec![REQUESTS, INBOX, VIDEOS, JOINS, INTRUSIONS, FRAMES];
    silent.retain(|kind| of(kind).1 == 0);
    let unsent = [PACKETS, MESSAGES].into_iter();
    silent.extend(unsent.filter(|kind| of(kind).0 == 0));
    silent
}

/// Saves the last inputs and the nodes' logs to the directory that cargo gives to tests.
fn keep(record: &Record, cluster: &Cluster, seed: u64) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("hostile-{seed}"));
    record.save(&dir).expect("the inputs are written");
    for (number, node) in (1..).zip(&cluster.nodes) {
        let log = dir.join(format!("node{number}.log"));
        std::fs::copy(node.data.with_extension("log"), log).expect("the log is copied");
    }
    dir
}

/// Differences between the nodes, or between one node's counters and data.
async fn disagreement(cluster: &Cluster) -> Option<String> {
    let reports = wait::until("all nodes to hold the same entries", TIMEOUT, || async {
        let reports = cluster.nodes.iter().map(|node| node.admin("verify").ok());
        let reports: Vec<Value> = reports.collect::<Option<_>>()?;
        let is_same = reports.iter().all(|it| it["index"] == reports[0]["index"]);
        is_same.then_some(reports)
    });
    // A shorter limit than above, so that the inputs are saved.
    let Ok(mut reports) = tokio::time::timeout(TIMEOUT / 2, reports).await else {
        return Some("the nodes do not come to hold the same entries".to_owned());
    };
    for report in &mut reports {
        report["node"] = Value::Null;
    }
    let is_fine = |it: &Value| it["difference_count"] == 0 && *it == reports[0];
    (!reports.iter().all(is_fine)).then(|| format!("the nodes differ: {reports:#?}"))
}

/// Sends a normal client's requests again and again, until the task is aborted.
async fn keep_visiting(clients: Vec<Client>, record: Arc<Record>) {
    let mut visits = tokio::time::interval(VISIT_EVERY);
    for number in 0.. {
        visits.tick().await;
        if let Err(reason) = visit_patiently(&clients, &format!("visitor{number}")).await {
            record.fault(reason);
            return;
        }
    }
}

async fn end_visits(visits: JoinHandle<()>, record: &Record) {
    visits.abort();
    if let Err(error) = visits.await
        && !error.is_cancelled()
    {
        record.fault(format!("a visit panicked: {error}"));
    }
}

/// Repeats a failed visit for a while, because the leader may just change.
async fn visit_patiently(clients: &[Client], name: &str) -> Result<(), String> {
    let begun = Instant::now();
    let mut tries = tokio::time::interval(LOOK_EVERY);
    let mut number = 0;
    loop {
        tries.tick().await;
        number += 1;
        match visit(clients, &format!("{name}-{number}")).await {
            Ok(()) => return Ok(()),
            Err(reason) if begun.elapsed() > TIMEOUT / 2 => {
                return Err(format!(
                    "{name} was not served, {number} times in a row: {reason}"
                ));
            }
            Err(reason) => println!("{name} tries again: {reason}"),
        }
    }
}

/// Checks the health of all nodes. Then it registers at the first node, logs in at the second,
/// uploads at the third, and reads all of that at the first.
async fn visit(clients: &[Client], name: &str) -> Result<(), String> {
    for client in clients {
        let health = client.raw(Method::GET, "/healthz").send().await;
        let health = health.and_then(reqwest::Response::error_for_status);
        health.map_err(|error| format!("is it alive: {error}"))?;
    }
    let [first, second, third] = clients else {
        return Err(format!("{} nodes instead of 3", clients.len()));
    };
    let account = [("username", name), ("password", "secret-1")];
    let registered = first.try_post("/douyin/user/register/", &account).await;
    done("register", registered)?;
    let login = second.try_post("/douyin/user/login/", &account).await;
    let login = login_of(&done("log in", login)?);
    done("upload", third.publish(&login, name, clip()).await)?;
    let id = login.id.to_string();
    let list = first
        .raw(Method::GET, "/douyin/publish/list/")
        .query(&[("user_id", id.as_str()), ("token", &login.token)]);
    let list = done("list", first.send(list).await)?;
    let url = list["video_list"][0]["play_url"].as_str();
    let url = url.ok_or_else(|| format!("the upload is not there: {list}"))?;
    let video = async { reqwest::get(url).await?.bytes().await };
    match video.await {
        Ok(video) if video == clip() => Ok(()),
        Ok(video) => Err(format!("{} other bytes came back", video.len())),
        Err(error) => Err(format!("play: {error}")),
    }
}

fn done(what: &str, outcome: Outcome) -> Result<Value, String> {
    match outcome {
        Outcome::Responded(body) if body["status_code"] == 0 => Ok(body),
        other => Err(format!("{what}: {other:?}")),
    }
}
