//! `make bench-scale`: many nodes, an idle bucket, long lists and a million videos.
//!
//! Bytes are those of the whole loopback interface, with IP and UDP headers, so nothing else should use it meanwhile.
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures_util::future::join_all;
use harness::client::{Login, expect_response};
use harness::cluster::{Node, command};
use harness::process::run;
use rustix::process::Signal;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::http;
use crate::meter::resident_bytes;

const WINDOW_S: u32 = 20;
/// Until unused connections are no longer pinged every second.
const SETTLE: Duration = Duration::from_secs(60);
/// The longest interval of a job that uses the bucket more often than hourly.
const BUCKET_WINDOW: Duration = Duration::from_secs(600);

#[derive(clap::Args)]
pub(crate) struct Scale {
    /// The built `yin` binary.
    #[arg(long)]
    yin: PathBuf,
    /// The build to compare with.
    #[arg(long)]
    before: PathBuf,
    /// Directory for temporary data.
    #[arg(long, default_value = "data/bench")]
    dir: PathBuf,
    #[arg(long, default_value_t = 25, value_parser = clap::value_parser!(u8).range(4..=100))]
    nodes: u8,
    /// The parts to run. `size` is `nodes` without the older build.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "nodes,frozen,lists,videos,bucket"
    )]
    #[arg(value_parser = ["nodes", "size", "frozen", "lists", "videos", "bucket"])]
    only: Vec<String>,
}

/// A name and a value.
type Row = (&'static str, f64);

impl Scale {
    #[tokio::main(flavor = "current_thread")]
    pub(crate) async fn run(&self) -> Result<()> {
        std::fs::create_dir_all(&self.dir)?;
        let (old, new, nodes) = (
            &self.before.canonicalize()?,
            &self.yin.canonicalize()?,
            self.nodes.into(),
        );
        for part in &self.only {
            let dir = tempfile::tempdir_in(self.dir.canonicalize()?)?;
            let start = |yin, nodes| {
                let dir = tempfile::tempdir_in(&dir)?.keep();
                Cluster::start(yin, &dir, &dir, nodes)
            };
            match part.as_str() {
                "nodes" => compare(
                    traffic(start(old, nodes)?).await?,
                    traffic(start(new, nodes)?).await?,
                ),
                "size" => println!("{:.2?}", traffic(start(new, nodes)?).await?),
                "frozen" => compare(frozen(start(old, 4)?).await?, frozen(start(new, 4)?).await?),
                "lists" => fill("lists", 50_000, &dir.path().join("state"))?,
                "videos" => videos(start(new, 1)?)?,
                _ => {
                    let (old, new) = tokio::try_join!(
                        idle_bucket(old, start(old, 1)?),
                        idle_bucket(new, start(new, 1)?)
                    )?;
                    compare(old, new);
                }
            }
        }
        Ok(())
    }
}

fn compare(old: Vec<Row>, new: Vec<Row>) {
    for ((name, old), (_, new)) in old.into_iter().zip(new) {
        println!(
            "{name:64} before {old:9.2}, now {new:8.2} = {:.2} ×",
            new / old
        );
    }
}

/// Returns the sum of all series of a metric.
async fn metric(node: &Node, name: &str) -> f64 {
    let text = node.admin_output("metrics").await;
    let series = text.lines().filter(|line| line.starts_with(name));
    series
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum()
}

fn loopback_bytes() -> Result<f64> {
    let text = std::fs::read_to_string("/proc/net/dev")?;
    let counts = text
        .split_once(" lo:")
        .and_then(|it| it.1.split_whitespace().next());
    Ok(counts.context("no loopback interface")?.parse()?)
}

/// Starts `work` for the numbers up to `count`, at `rate` per second, and returns the median latency in ms.
async fn paced(rate: u32, count: u32, work: impl AsyncFn(usize)) -> f64 {
    let interval = Duration::from_secs(1) / rate;
    let one = async |n: u32| {
        sleep(interval * n).await;
        let began = Instant::now();
        work(n as usize).await;
        began.elapsed()
    };
    let mut times = join_all((0..count).map(one)).await;
    times.sort_unstable();
    times[times.len() / 2].as_secs_f64() * 1e3
}

/// Returns the positions of the leader, another voter and a learner, and `count` new users.
async fn prepare(cluster: &Cluster, count: usize) -> Result<([usize; 3], Vec<Login>)> {
    let (first, mut users) = (&cluster.members[0], Vec::new());
    for n in 0..count {
        users.push(first.client().register(&format!("user{n}")).await);
    }
    let status: serde_json::Value = serde_json::from_str(&first.admin_output("status").await)?;
    let (leader, voters) = (&status["leader"], &status["voters"]);
    let ids = [
        leader,
        &voters[usize::from(voters[0] == *leader)],
        &status["learners"][0],
    ];
    let positions = ids.map(|id| usize::try_from(id.as_u64()? - 1).ok());
    let [Some(leader), Some(voter), Some(learner)] = positions else {
        anyhow::bail!("a role is missing: {status}")
    };
    Ok(([leader, voter, learner], users))
}

async fn read(node: &harness::client::Client, user: &Login) {
    let query = [
        ("token", &user.token[..]),
        ("user_id", &user.id.to_string()),
    ];
    assert_eq!(node.get("/douyin/user/", &query).await["status_code"], 0);
}

async fn traffic(cluster: Cluster) -> Result<Vec<Row>> {
    sleep(SETTLE).await;
    let (nodes, seconds) = (&cluster.members, f64::from(WINDOW_S));
    let before = loopback_bytes()?;
    sleep(Duration::from_secs(WINDOW_S.into())).await;
    let idle_kb = (loopback_bytes()? - before) / seconds / nodes.len() as f64 / 1e3;
    let ([leader, voter, learner], users) = prepare(&cluster, nodes.len()).await?;
    let clients = Vec::from_iter(nodes.iter().map(Node::client));

    let handled = async |n: usize| metric(&nodes[n], "yin_transport_handled_total").await;
    let before = [handled(learner).await, handled(voter).await];
    let write = async |_| {
        expect_response(
            "a message",
            clients[leader]
                .message(&users[0], users[1].id, "hello")
                .await,
        );
    };
    paced(20, 200, write).await;
    let share = (handled(learner).await - before[0]) / (handled(voter).await - before[1]);

    let usage = async || {
        let cpu = load::cpu::of_family(cluster.pids()[leader])
            .unwrap_or_default()
            .as_secs_f64();
        [
            metric(&nodes[leader], "yin_transport_requests_total").await,
            handled(leader).await,
            cpu * 100.0,
        ]
    };
    let read = async |n: usize| read(&clients[n % nodes.len()], &users[n % nodes.len()]).await;
    paced(10, nodes.len().try_into()?, &read).await;
    let before = usage().await;
    paced(10, 10 * WINDOW_S, &read).await;
    let after = usage().await;
    let rate = |n: usize| (after[n] - before[n]) / seconds;
    Ok(vec![
        ("idle: kB/s per node (goal: 0.4 ×)", idle_kb),
        (
            "20 writes/s: a learner's requests over a voter's (goal: 0.4)",
            share,
        ),
        (
            "a reader at each node: the leader's requests/s (goal: 0.15 ×)",
            rate(0),
        ),
        ("  with its responses", rate(0) + rate(1)),
        ("  its CPU time in % (goal: 0.35 ×)", rate(2)),
    ])
}

/// Ten users of a frozen learner write at a follower, while other users send 40 writes per second there.
async fn frozen(mut cluster: Cluster) -> Result<Vec<Row>> {
    let ([_, voter, learner], users) = prepare(&cluster, 61).await?;
    let [follower, edge] = [voter, learner].map(|n| cluster.members[n].client());
    let write = async |n: usize| {
        expect_response(
            "a message",
            follower.message(&users[n], users[60].id, "hello").await,
        );
    };
    let others = || paced(40, 40, async |n| write(40 + n % 20).await);
    let usual = others().await;
    paced(100, 40, async |n| read(&edge, &users[n]).await).await;
    cluster.members[learner]
        .process
        .as_mut()
        .context("it runs")?
        .signal(Signal::STOP)?;
    let (moving, meanwhile) = tokio::join!(paced(10, 10, &write), others());
    Ok(vec![
        ("median write in ms", usual),
        (
            "  while users leave a frozen learner (goal: twice that)",
            meanwhile,
        ),
        ("  of those users", moving),
    ])
}

async fn idle_bucket(yin: &Path, cluster: Cluster) -> Result<Vec<Row>> {
    let (node, mut set) = (&cluster.members[0], command(yin));
    set.args(["config", "set", "backup.to", "s3://yin/backups", "--data"])
        .arg(&node.data);
    run(set)?;
    sleep(2 * SETTLE).await;
    ensure!(
        metric(node, "yin_backup_time_seconds").await > 0.0,
        "no backup was made"
    );
    let before = metric(node, "yin_blob_requests_total").await;
    sleep(BUCKET_WINDOW).await;
    ensure!(
        metric(node, "yin_backup_warnings").await == 0.0,
        "backups are unhealthy"
    );
    let count = metric(node, "yin_blob_requests_total").await - before;
    Ok(vec![(
        "one idle node with backups: bucket requests/day (goal: 0.1 ×)",
        count * 86_400.0 / BUCKET_WINDOW.as_secs_f64(),
    )])
}

fn fill(mode: &str, objects: usize, data: &Path) -> Result<()> {
    let mut fill = Command::new(std::env::current_exe()?.with_file_name("fill"));
    fill.args([
        mode,
        "--objects",
        &objects.to_string(),
        "--roster",
        "/dev/null",
        "--data",
    ]);
    ensure!(fill.arg(data).status()?.success(), "fill {mode} failed");
    Ok(())
}

fn videos(mut cluster: Cluster) -> Result<()> {
    // The videos are not in the log, so a new node needs a snapshot.
    cluster.more_settings = "[raft]\nsnapshot_entries = 4\nkeep_entries = 1\n".to_owned();
    let restart = cluster.while_stopped(|data| fill("grow", 1_000_000, data))?;
    let until_searchable = |node: &Node| {
        let began = Instant::now();
        while !http::is_ok(node.http, "/v1/search/videos?q=%E4%B8%80") {
            ensure!(began.elapsed().as_secs() < 600, "no index was built");
            std::thread::sleep(harness::wait::PAUSE);
        }
        Ok(began.elapsed())
    };
    let searchable = until_searchable(&cluster.members[0])?;
    let memory_mb = resident_bytes(cluster.pids()[0]).unwrap_or_default() / 1_000_000;
    println!(
        "Restart: ready after {restart:.1?}, searches {searchable:.1?} later, {memory_mb} MB resident"
    );
    let (join, searchable) = (cluster.add()?, until_searchable(&cluster.members[1])?);
    let found = http::raw_response(
        cluster.members[1].http,
        "GET",
        "/v1/search/videos?q=%E4%B8%80",
    )?;
    ensure!(found.contains("play_url"), "the new node finds no video");
    println!("Join: ready after {join:.1?}, searches {searchable:.1?} later");
    Ok(())
}
