//! Measures the feed and the search of one node with many videos and views.
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use harness::process::run;
use load::client::{ApiRequest, Client};
use load::{LoadError, Node, Pace, Plan, Until, Work};

use crate::cluster::Cluster;
use crate::meter::Disk;
use crate::{http, sample};

/// The views in a request: one page of a feed.
const VIEWS: usize = 20;

#[derive(clap::Args)]
pub(crate) struct Discovery {
    /// The built `yin` binary.
    #[arg(long)]
    yin: PathBuf,
    /// Directory for temporary data.
    #[arg(long, default_value = "data/bench")]
    dir: PathBuf,
    /// The number of videos. There are ten times as many views.
    #[arg(long, default_value = "100000")]
    videos: String,
}

/// The tokens, video ids and queries that `fill` lists.
type Roster = (Vec<String>, Vec<u64>, Vec<String>);

/// A request's name, its node, its data, and the cursor of the second page of the latest videos.
#[derive(Clone)]
struct Case(&'static str, Node, Arc<Roster>, String);

impl Discovery {
    pub(crate) fn run(&self) -> Result<()> {
        std::fs::create_dir_all(&self.dir)?;
        let temporary = tempfile::tempdir_in(self.dir.canonicalize()?)?;
        let dir = temporary.path();
        let mut memory = String::new();
        let mut cluster = Cluster::start(&self.yin.canonicalize()?, dir, dir, 1)?;
        cluster.while_stopped(|data| {
            for part in ["discovery", "index-memory"] {
                let mut fill = Command::new(std::env::current_exe()?.with_file_name("fill"));
                fill.args([part, "--objects", &self.videos, "--data"]);
                fill.arg(data).arg("--roster").arg(dir.join("roster"));
                // jemalloc would otherwise keep freed pages for ten more seconds.
                fill.env("MALLOC_CONF", "dirty_decay_ms:0");
                memory = run(fill)?;
            }
            Ok(())
        })?;
        let started = Instant::now();
        let address = cluster.first_http();
        let roster = Arc::new(serde_json::from_slice(&std::fs::read(dir.join("roster"))?)?);
        let page = http::raw_response(address, "GET", "/v1/feeds/latest")?;
        let cursor = page.rsplit('"').nth(1).context("no cursor")?;
        let measure = |name, seconds| {
            let plan = Plan {
                connections: crate::case::USUAL,
                pace: Pace::Closed,
                until: Until::Time(Duration::from_secs(seconds)),
                warm_up: Duration::from_secs(seconds / 4),
                threads: 1,
                seed: seconds,
            };
            let case = Case(
                name,
                Node::at(address),
                Arc::clone(&roster),
                cursor.to_owned(),
            );
            let sample = sample::measure(&cluster.servers(), Disk::of(dir)?, &plan, &case)?;
            let stats = sample.stats;
            let cpu_us = sample.server_cpu_us;
            ensure!(stats.errors.is_empty(), "{name}: {:?}", stats.errors);
            let rate = stats.per_second;
            let p99 = stats.latency.p99_us / 1e3;
            println!("{name:14} {cpu_us:7.1} µs of CPU time {rate:7.0}/s   p99 {p99:.1} ms");
            Ok(cpu_us)
        };
        println!("While the indexes are built:");
        measure("for-you", 1)?;
        let has =
            |path, text| http::raw_response(address, "GET", path).is_ok_and(|it| it.contains(text));
        while !(has("/v1/search/tags?q=", "items") && has("/v1/feeds/for-you", "trending")) {
            ensure!(started.elapsed().as_secs() < 300, "no index was built");
            std::thread::sleep(harness::wait::PAUSE);
        }
        println!("Both were built {:.1?} after the start.", started.elapsed());
        let first = measure("latest, cached", 4)?;
        let latest = measure("latest", 4)?;
        for name in ["for-you", "search"] {
            let cost = measure(name, 4)?;
            let ratio = cost / latest;
            let cached = cost / first;
            println!(
                "  {ratio:.2} × latest (goal: at most 3); {cached:.2} × its cached first page"
            );
        }
        let ratio = measure("views", 8)? / VIEWS as f64 / measure("like", 8)?;
        println!("  a view in a request of {VIEWS}: {ratio:.3} × like (goal: at most 0.1)");
        println!("Both indexes: {} MB (goal: at most 150)", memory.trim());
        Ok(())
    }
}

impl Work for Case {
    type Client = Client;

    fn name(&self) -> &str {
        self.0
    }

    async fn connect(&self, index: usize, seed: u64) -> Result<Client, LoadError> {
        Ok(Client::new(index, self.1.clone(), seed))
    }

    async fn perform(&self, client: &mut Client) -> Result<(), LoadError> {
        let (tokens, videos, queries) = &*self.2;
        let mut any = |count: usize| client.rng.index(count);
        let mut request = match self.0 {
            "latest, cached" => ApiRequest::get("/v1/feeds/latest".to_owned()),
            "latest" => ApiRequest::get(format!("/v1/feeds/latest?cursor={}", self.3)),
            "for-you" => ApiRequest::get("/v1/feeds/for-you".to_owned()),
            "search" => {
                let query = queries[any(queries.len())].bytes();
                let query: String = query.map(|it| format!("%{it:02x}")).collect();
                ApiRequest::get(format!("/v1/search/videos?q={query}"))
            }
            "like" => ApiRequest {
                method: hyper::Method::PUT,
                ..ApiRequest::get(format!("/v1/videos/{}/like", videos[any(videos.len())]))
            },
            _ => {
                let view = |_| {
                    format!(
                        r#"{{"video_id":"{}","watched_ms":9000}}"#,
                        videos[any(videos.len())]
                    )
                };
                let views = Vec::from_iter((0..VIEWS).map(view)).join(",");
                ApiRequest {
                    body: format!(r#"{{"views":[{views}]}}"#).into(),
                    ..ApiRequest::post("/v1/views".to_owned())
                }
            }
        };
        // A thousand users are online.
        let token = &tokens[any(tokens.len().min(1_000))];
        request.authorization = format!("Bearer {token}").parse().ok();
        // A node takes a limited number of views per second, and then asks clients to retry.
        for _ in 0..100 {
            match client.send(request.clone().plain()).await {
                Err(LoadError::Http(503)) if self.0 == "views" => {
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
                done => return done.map(drop),
            }
        }
        Err(LoadError::Late)
    }
}
