//! `deploy/monitoring` on a live cluster: Prometheus and VictoriaMetrics read three nodes, and each expression of
//! the dashboards and alerts finds its data there.
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use harness::client::{Client, clip};
use harness::ports::free_address;
use harness::process::{Process, path, words};
use harness::tier;
use harness::wait;
use reqwest::Method;
use serde_json::Value;
use tests::cluster::Cluster;

/// Time limit for data in all expressions. Nodes read some results every 10 s, and a rate needs two of them.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Time limit for the first call, which fetches the tools.
const FETCH_TIMEOUT: Duration = Duration::from_secs(600);
/// If a program finds data for this, it finds data for everything.
const MADE_UP: &str = "a_metric_that_no_node_has";
/// Parts of expressions that a young cluster without HTTPS cannot have data for.
const LATER: [&str; 4] = [" offset ", "[24h:", "ALERTS{", "yin_https_"];

/// A program that reads the metrics of all nodes every second.
pub(crate) struct Scraper {
    name: &'static str,
    url: String,
    http: reqwest::Client,
    _process: Process,
}

impl Scraper {
    /// Waits until it takes queries. Prometheus listens before that, and rejects them.
    async fn ready(&self) {
        wait::until(&format!("{} to be ready", self.name), TIMEOUT, || async {
            let response = self.http.get(format!("{}/-/ready", self.url)).send().await;
            response.ok()?.status().is_success().then_some(())
        })
        .await;
    }

    /// Returns the response of its API, which must not be an error.
    async fn get_json(&self, path: &str, query: &[(&str, &str)]) -> Value {
        let requested = self.http.get(format!("{}{path}", self.url)).query(query);
        let response = requested.send().await.expect("it responds");
        let body: Value = response.json().await.expect("JSON");
        assert_eq!(
            body["status"], "success",
            "{}: {query:?}: {body}",
            self.name
        );
        body["data"].clone()
    }

    /// Returns whether an expression has a value now.
    pub(crate) async fn has_data(&self, expression: &str) -> bool {
        let data = self
            .get_json("/api/v1/query", &[("query", expression)])
            .await;
        let mut series = data["result"].as_array().into_iter().flatten();
        series.any(|series| series["value"][1] != "NaN")
    }

    /// Waits until an alert has no value.
    async fn until_silent(&self, alert: &str) {
        let silence = format!("{}: silence of {alert}", self.name);
        wait::until(&silence, TIMEOUT, || async {
            (!self.has_data(alert).await).then_some(())
        })
        .await;
    }
}

/// Returns the directory with Prometheus, the `extra` programs, and in long runs VictoriaMetrics. The first call
/// installs them. Returns `None` if the test is skipped.
pub(crate) async fn tools(extra: &[&str]) -> Option<PathBuf> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/monitoring-tools.sh");
    let mut command = Command::new(script);
    command.args(extra);
    command.args(tier::is_long().then_some("victoria-metrics"));
    let fetched = harness::process::run_within(FETCH_TIMEOUT, command).await;
    let tools = fetched
        .inspect_err(|error| tier::skip(&format!("needs Prometheus: {error}")))
        .ok()?;
    Some(PathBuf::from(tools.trim()))
}

/// Returns the flags that open the admin port of a node at `address`. All nodes have the same token.
pub(crate) fn admin_port(folder: &Path, address: &str) -> Vec<String> {
    let token = folder.join("token");
    std::fs::write(&token, "the-same-for-all-nodes").expect("written");
    words(&[
        "--admin-listen",
        address,
        "--admin-token-file",
        path(&token),
    ])
}

/// Starts Prometheus, and in long runs VictoriaMetrics. Prometheus also evaluates the `alerts`, a file.
pub(crate) async fn start_scrapers(
    cluster: &Cluster,
    tools: &Path,
    targets: &[String],
    alerts: &Path,
) -> Vec<Scraper> {
    let folder = cluster.dir.path();
    let config = folder.join("scrape.yaml");
    let text = format!(
        "global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\n\
         rule_files: [{}]\n\
         scrape_configs:\n\
         - job_name: yin\n  \
           authorization: {{ credentials_file: {} }}\n  \
           static_configs: [{{ targets: {targets:?} }}]\n",
        path(alerts),
        path(&folder.join("token")),
    );
    std::fs::write(&config, text).expect("written");
    let flags: [(&str, &[&str], &str, &str); 2] = [
        (
            "prometheus",
            &["--storage.tsdb.path=.", "--log.level=warn"],
            "--config.file=",
            "--web.listen-address=",
        ),
        (
            "victoria-metrics",
            // It knows no `rule_files`, and usually hides the last half minute.
            &[
                "-promscrape.config.strictParse=false",
                "-search.latencyOffset=0s",
            ],
            "-promscrape.config=",
            "-httpListenAddr=",
        ),
    ];
    let mut scrapers = Vec::new();
    let count = if tier::is_long() { 2 } else { 1 };
    for (name, flags, config_flag, listen) in flags.into_iter().take(count) {
        let program = tools.join(name);
        let address = free_address().expect("a free port");
        let mut command = Command::new(program);
        // Both keep their data in the working directory.
        let data = folder.join(name);
        std::fs::create_dir(&data).expect("a directory");
        command.args(flags).current_dir(&data);
        command.arg(format!("{config_flag}{}", path(&config)));
        command.arg(format!("{listen}{address}"));
        let process = Process::start(command, &data.with_extension("log"));
        let mut process = process.expect("it can be started");
        process.listening(address).await.expect("it listens");
        let scraper = Scraper {
            name,
            url: format!("http://{address}"),
            http: reqwest::Client::new(),
            _process: process,
        };
        scraper.ready().await;
        scrapers.push(scraper);
    }
    scrapers
}

pub(crate) fn monitoring() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
    root.expect("the package lies in the root")
        .join("deploy/monitoring")
}

/// Returns the expressions of all dashboards, with what Grafana puts in for its variables.
fn panels() -> Vec<String> {
    let folder = monitoring().join("dashboards");
    let files = std::fs::read_dir(folder).expect("the dashboards are there");
    let mut expressions = Vec::new();
    for file in files {
        let text = std::fs::read_to_string(file.expect("a file").path()).expect("text");
        let dashboard: Value = serde_json::from_str(&text).expect("JSON");
        let panels = dashboard["panels"].as_array().expect("panels");
        let targets = panels.iter().flat_map(|panel| panel["targets"].as_array());
        for target in targets.flatten() {
            let expression = target["expr"].as_str().expect("an expression");
            let expression = expression.replace("$__rate_interval", "1m");
            expressions.push(expression.replace("$instance", ".*"));
        }
    }
    expressions
}

/// Returns the metrics in an expression, with their selectors. An alert is silent when all is well, but these
/// must have data even then.
fn selectors(expression: &str) -> Vec<String> {
    let is_name = |character: char| character.is_alphanumeric() || character == '_';
    let mut found = Vec::new();
    let mut rest = expression;
    while let Some(at) = rest.find(is_name) {
        rest = &rest[at..];
        let after_name = |character: char| !is_name(character);
        let (name, after) = rest.split_at(rest.find(after_name).unwrap_or(rest.len()));
        let mut bytes = name.len();
        if after.starts_with('{') {
            let mut is_value = false;
            let end = after.find(|character: char| {
                is_value ^= character == '"';
                character == '}' && !is_value
            });
            bytes += end.expect("it ends") + 1;
        }
        if name == "up" || name.starts_with("yin_") || name.starts_with("process_") {
            found.push(rest[..bytes].to_owned());
        }
        rest = &rest[bytes..];
    }
    found
}

/// Does once what the dashboards show, failures too.
async fn use_cluster(clients: &[Client], round: usize) {
    let client = &clients[round % clients.len()];
    let user = client.register(&format!("user{round}")).await;
    drop(client.publish(&user, "a film", clip()).await);
    drop(client.publish(&user, "no film", b"no film".to_vec()).await);
    for client in clients {
        let feed = client.get("/douyin/feed/", &[]).await;
        let video = &feed["video_list"][0];
        drop(
            client
                .favorite(&user, video["id"].as_u64().unwrap_or(0), true)
                .await,
        );
        if let Some(url) = video["play_url"].as_str() {
            let film = reqwest::get(url).await.expect("it responds");
            film.bytes().await.expect("a film");
        }
        let nothing = client.raw(Method::GET, "/douyin/nothing").send();
        nothing.await.expect("it responds");
    }
}

#[tokio::test]
async fn slow_every_expression_of_dashboards_and_alerts_finds_data() {
    let Some(tools) = tools(&[]).await else {
        return;
    };
    let mut targets = Vec::new();
    let cluster = Cluster::start_with(3, |folder, node| {
        let address = free_address().expect("a free port").to_string();
        node.extra = admin_port(folder, &address);
        targets.push(address);
    })
    .await;
    let metrics = cluster.nodes[0].admin_output("metrics").await;
    conforms(&tools.join("promtool"), &metrics);
    let alerts = monitoring().join("alerts.yaml");
    let scrapers = start_scrapers(&cluster, &tools, &targets, &alerts).await;
    let prometheus = &scrapers[0];
    // Counters have to be seen at zero first.
    wait::until("all nodes to be read", TIMEOUT, || async {
        prometheus.has_data("sum(up) == 3").await.then_some(())
    })
    .await;

    let rules = prometheus.get_json("/api/v1/rules", &[]).await;
    let groups = rules["groups"].as_array().expect("groups").iter();
    let alerts = groups.flat_map(|group| group["rules"].as_array()).flatten();
    let alerts: Vec<&str> = alerts.filter_map(|alert| alert["query"].as_str()).collect();
    assert!(alerts.len() > 20, "{rules:#}");
    let mut expressions = panels();
    expressions.extend(alerts.iter().copied().flat_map(selectors));
    assert!(expressions.len() > 100, "{expressions:?}");

    let clients = cluster.clients();
    let began = Instant::now();
    let pairs = scrapers.iter().flat_map(|scraper| {
        let expressions = expressions.iter();
        expressions.map(move |expression| (scraper, expression.as_str()))
    });
    let mut missing: Vec<(&Scraper, &str)> = pairs.collect();
    for round in 0.. {
        use_cluster(&clients, round).await;
        let mut still = Vec::new();
        for (scraper, expression) in missing {
            let is_later = LATER.iter().any(|part| expression.contains(part));
            if !scraper.has_data(expression).await && !is_later {
                still.push((scraper, expression));
            }
        }
        missing = still;
        if missing.is_empty() {
            break;
        }
        let names = missing.iter().map(|(scraper, it)| (scraper.name, *it));
        let names: Vec<_> = names.collect();
        assert!(began.elapsed() < TIMEOUT, "no data: {names:#?}");
    }
    for scraper in &scrapers {
        assert!(!scraper.has_data(MADE_UP).await, "{}", scraper.name);
        for alert in &alerts {
            // How long something takes depends on this machine. All other alerts must be silent. If the machine
            // stalls, a node may seem to be down for a moment.
            if alert.contains("_seconds") {
                scraper.has_data(alert).await;
            } else {
                scraper.until_silent(alert).await;
            }
        }
    }
}

/// Checks names, help texts and format by Prometheus' own rules.
fn conforms(promtool: &Path, metrics: &str) {
    let mut command = Command::new(promtool);
    command.args(["check", "metrics"]).stdin(Stdio::piped());
    let mut checking = command.spawn().expect("promtool can be started");
    let mut input = checking.stdin.take().expect("it is piped");
    input.write_all(metrics.as_bytes()).expect("it reads all");
    drop(input);
    let status = checking.wait().expect("it ends");
    assert!(
        status.success(),
        "promtool does not like /metrics: {metrics}"
    );
}
