//! Each alert fires on a live cluster when its cause is present, and resolves afterwards.
//!
//! Prometheus evaluates the alerts of `deploy/monitoring` with shortened durations. `alerts-test.yaml`
//! tests the real durations.
mod machine;
mod nodes;
mod requests;
mod slow_link;

use std::cell::Cell;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::client::{Client, Login};
use harness::cluster::Node;
use harness::ports::free_address;
use harness::preload;
use harness::process::{path, words};
use harness::wait::{self, PAUSE, TIMEOUT};
use tests::cluster::Cluster;
use tests::process::run;

use crate::operations::monitoring::{self, Scraper};
use crate::operations::traces::metric_value;

/// Times in alerts.yaml, and shorter ones. Lags are shorter, too, since few writes come in that time.
const FAST_MOTION: [(&str, &str); 10] = [
    ("[5m]", "[15s]"),
    ("[10m]", "[30s]"),
    ("[15m]", "[45s]"),
    ("[1h]", "[60s]"),
    ("[6h]", "[60s]"),
    ("offset 5m", "offset 15s"),
    ("offset 10m", "offset 30s"),
    ("\"transcode\"}) > 1800", "\"transcode\"}) > 5"),
    ("event_age_seconds) > 600", "event_age_seconds) > 5"),
    ("lag_entries > 20000", "lag_entries > 200"),
];
const FIRES_TIMEOUT: Duration = Duration::from_secs(240);
/// The longest time above, and some more for the nodes to recover.
const ENDS_TIMEOUT: Duration = Duration::from_secs(240);

/// A library for a process, see there.
const FAULTS: &str = include_str!("alerts/faults.c");
const NO_FAULT: i32 = 0;
const SYNCS_FAIL: i32 = -1;
const NO_TOKENS: i32 = -2;
const SYNCS_HANG: i32 = -3;

/// A cluster whose alerts Prometheus evaluates.
struct Watched {
    cluster: Cluster,
    prometheus: Scraper,
}

impl Watched {
    /// Returns `None` if the test is skipped.
    async fn start(count: usize, mut equip: impl FnMut(&Path, &mut Node)) -> Option<Self> {
        let tools = monitoring::tools(&[]).await?;
        let mut targets = Vec::new();
        let cluster = Cluster::start_with_defaults(count, "", |folder, node| {
            let address = free_address().expect("a free port").to_string();
            node.extra = monitoring::admin_port(folder, &address);
            targets.push(address);
            equip(folder, node);
        })
        .await;
        let alerts = cluster.dir.path().join("alerts.yaml");
        std::fs::write(&alerts, in_fast_motion()).expect("written");
        let scrapers = monitoring::start_scrapers(&cluster, &tools, &targets, &alerts).await;
        let prometheus = scrapers.into_iter().next().expect("Prometheus");
        let all = format!("sum(up) == {count}");
        wait::until("all nodes to be read", TIMEOUT, || async {
            prometheus.has_data(&all).await.then_some(())
        })
        .await;
        Some(Self {
            cluster,
            prometheus,
        })
    }

    async fn fires(&self, alert: &str) -> bool {
        let firing = format!("ALERTS{{alertname=\"{alert}\",alertstate=\"firing\"}}");
        self.prometheus.has_data(&firing).await
    }

    /// Waits until all these alerts fire. Some need more than one event, so `again` brings about the next.
    async fn until_firing(&self, alerts: &[&str], mut again: impl AsyncFnMut()) {
        let begun = Instant::now();
        for alert in alerts {
            while !self.fires(alert).await {
                assert!(begun.elapsed() < FIRES_TIMEOUT, "{alert} does not fire");
                again().await;
                tokio::time::sleep(PAUSE).await;
            }
            println!("{alert} fires after {:?}", begun.elapsed());
        }
    }

    /// Waits until none of these alerts fires.
    async fn until_silent(&self, alerts: &[&str]) {
        for alert in alerts {
            wait::until(&format!("{alert} to go out"), ENDS_TIMEOUT, || async {
                (!self.fires(alert).await).then_some(())
            })
            .await;
        }
    }

    /// Starts a node again that has ended.
    async fn start_again(&mut self, n: usize) {
        self.cluster.run(n);
        self.cluster.nodes[n].ready().await;
    }
}

fn in_fast_motion() -> String {
    let file = monitoring::monitoring().join("alerts.yaml");
    let mut text = std::fs::read_to_string(file).expect("the alerts are there");
    for (slow, fast) in FAST_MOTION {
        assert!(text.contains(slow), "no alert has {slow} any more");
        text = text.replace(slow, fast);
    }
    let lines = text.lines().map(|line| match line.split_once("for: ") {
        Some((indent, _)) if indent.trim().is_empty() => format!("{indent}for: 1s\n"),
        _ => format!("{line}\n"),
    });
    lines.collect()
}

/// Two users: one follows the other and takes that back, again and again.
struct FollowLoad {
    client: Client,
    login: Login,
    star: u64,
    follows: Cell<bool>,
}

impl FollowLoad {
    async fn at(node: &Node) -> Self {
        let client = node.client();
        Self {
            login: client.register("fan").await,
            star: client.register("star").await.id,
            client,
            follows: Cell::new(false),
        }
    }

    /// Writes once. It may fail.
    async fn write(&self) {
        let follows = !self.follows.get();
        self.follows.set(follows);
        drop(self.client.follow(&self.login, self.star, follows).await);
    }
}

/// Chooses what is wrong with the machine of each node that has [`FAULTS`].
fn set_fault(cluster: &Cluster, fault: i32) {
    let file = cluster.dir.path().join("fault");
    std::fs::write(file, fault.to_string()).expect("written");
}

fn add_faults(folder: &Path, node: &mut Node) {
    let library = preload::build(folder, "faults.so", FAULTS).expect("a C compiler");
    let fault = folder.join("fault");
    let variables = [("LD_PRELOAD", &library), ("TEST_FAULT", &fault)];
    let variables = variables.map(|(name, file)| (name.to_owned(), path(file).to_owned()));
    node.environment = variables.to_vec();
}

/// Runs a command at a node. It may fail.
fn run_command(node: &Node, command: &[&str]) -> bool {
    let (status, output, errors) = run(&words(&[command, &["--data", path(&node.data)]].concat()));
    if !status.success() {
        println!("{command:?}: {output}{errors}");
    }
    status.success()
}

/// Returns a metric that is a whole number.
async fn count(node: &Node, metric: &str) -> u64 {
    let metrics = node.admin_output("metrics").await;
    let count = format!("{:.0}", metric_value(&metrics, metric));
    count.parse().expect("it is not below zero")
}
