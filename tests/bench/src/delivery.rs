//! Compares video delivery with nginx's `proxy_cache`: CPU time per GB when warm, and behaviour when cold.
//!
//! One node serves 200 videos to 32 clients with Zipf popularity. nginx caches the same URLs from that node.
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use dev_s3::{FaultInjector, InjectedFault};
use harness::client::{Client, expect_response, provide_tls};
use harness::cluster::{KEYS, Node, command};
use harness::ports::free_address;
use harness::process::{Process, run};
use harness::rng::Rng;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::task::JoinSet;

use crate::meter::resident_bytes;
use crate::process::{await_port, start, stop};

/// Part of the workload: how long a viewer watches the first video of a feed before swiping on.
const WATCH_TIME: Duration = Duration::from_secs(2);
const VIDEOS: usize = 200;
const CLIENTS: u64 = 32;
const PAUSED_PLAYERS: u64 = 5_000;
/// What the web app requests: one second of 240p, 360p, 480p and 720p.
const RANGE_BYTES: [u64; 4] = [44_000, 80_000, 140_000, 280_000];
const BUCKET_LATENCY: Duration = Duration::from_millis(100);
/// Name, URL scheme, whether it is HTTP/2, and the goal for yin's CPU time ÷ nginx's.
const PROTOCOLS: [(&str, &str, bool, f64); 3] = [
    ("plain HTTP", "http", false, 1.5),
    ("HTTPS/1.1", "https", false, 1.0),
    ("HTTP/2", "https", true, 1.0),
];

#[derive(clap::Args)]
pub(crate) struct Delivery {
    /// The built `yin` binary.
    #[arg(long)]
    yin: PathBuf,
    #[arg(long, default_value = "nginx")]
    nginx: PathBuf,
    /// Directory for temporary data (2 GB) and for `delivery.md`.
    #[arg(long, default_value = "data/bench")]
    dir: PathBuf,
    /// Number of measurements of each case; medians are shown.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of one measurement in seconds.
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
}

/// The path and the size of each video, the newest and most popular first.
type Catalogue = Vec<(String, u64)>;

struct Stage<'a> {
    args: &'a Delivery,
    dir: PathBuf,
    node: Node,
    s3: SocketAddr,
    faults: FaultInjector,
}

impl Delivery {
    pub(crate) fn run(&self) -> Result<()> {
        ensure!(self.rounds > 0, "--rounds must be at least 1");
        provide_tls();
        let dir = self.dir.join("delivery");
        if dir.try_exists()? {
            std::fs::remove_dir_all(&dir)?;
        }
        std::fs::create_dir_all(&dir)?;
        let measuring = self.measure(dir.canonicalize()?);
        let report = tokio::runtime::Runtime::new()?.block_on(measuring)?;
        std::fs::remove_dir_all(dir)?;
        Ok(std::fs::write(self.dir.join("delivery.md"), report)?)
    }

    async fn measure(&self, dir: PathBuf) -> Result<String> {
        let s3 = free_address()?;
        let faults = FaultInjector::default();
        let _bucket = dev_s3::Server::start(dev_s3::Options {
            listen: s3,
            dir: dir.join("s3"),
            access_key: KEYS[0].1.to_owned(),
            secret_key: KEYS[1].1.to_owned(),
            buckets: vec!["yin".to_owned()],
            faults: Some(faults.clone()),
            disk: std::sync::Arc::new(crate::quick::Unsynced),
            ..dev_s3::Options::default()
        })
        .await?;
        // The curve of yin's own certificates.
        let signing_key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let cert =
            rcgen::CertificateParams::new(["localhost".to_owned()])?.self_signed(&signing_key)?;
        let made = rcgen::CertifiedKey { cert, signing_key };
        std::fs::write(dir.join("tls.crt"), made.cert.pem())?;
        std::fs::write(dir.join("tls.key"), made.signing_key.serialize_pem())?;
        let node = Node::new(dir.join("node"), dir.join("node.log"))?;
        let mut init = command(&self.yin);
        init.args(["init", "--data"]).arg(&node.data);
        run(init)?;
        let mut stage = Stage {
            args: self,
            dir,
            node,
            s3,
            faults,
        };
        stage.restart("").await?;
        let videos = stage.publish().await?;
        let warm = stage.warm(&videos).await?;
        println!("{warm}");
        let paused = stage.paused(&videos).await?;
        println!("{paused}");
        let cold = stage.cold(&videos).await?;
        println!("{cold}");
        Ok(format!("{warm}\n{paused}\n{cold}"))
    }
}

impl Stage<'_> {
    /// Starts the node with an empty cache. It serves plain HTTP too, because loopback is a trusted proxy.
    async fn restart(&mut self, storage: &str) -> Result<()> {
        if let Some(process) = self.node.process.take() {
            stop(process)?;
            std::fs::remove_dir_all(self.node.data.join("cache"))?;
        }
        let config = self.dir.join("yin.toml");
        let dir = self.dir.display();
        let text = format!(
            "[https]\ncertificate_file = '{dir}/tls.crt'\nkey_file = '{dir}/tls.key'\n[media]\njobs_max = 0\n\
             [api]\ntrusted_proxies = ['127.0.0.1']\n[storage]\n{storage}\n"
        );
        std::fs::write(&config, text)?;
        let command = self.node.command(&self.args.yin, &config, self.s3);
        self.node.start(command)?;
        self.node.ready().await;
        Ok(())
    }

    async fn publish(&self) -> Result<Catalogue> {
        let client = self.node.client();
        let mut rng = Rng::new(1);
        let mut videos = Vec::new();
        let author = client.register("author").await;
        for _ in 0..VIDEOS {
            let filler = vec![0xff; 500_000 + rng.index(4_500_000)];
            let clip = harness::clip::with_filler(load::CLIP, &filler);
            expect_response("an upload", client.publish(&author, "video", clip).await);
            let feed = client.get_newest("/douyin/feed/", &[]).await;
            let url = feed["video_list"][0]["play_url"]
                .as_str()
                .context("no feed")?;
            let path = reqwest::Url::parse(url)?.path().to_owned();
            let bytes = get(client.raw(reqwest::Method::GET, &path)).await?;
            videos.insert(0, (path, bytes));
        }
        Ok(videos)
    }

    /// Starts nginx as one process, which uses less CPU time than several workers.
    fn nginx(&self, plain: SocketAddr, secure: SocketAddr) -> Result<Process> {
        let dir = self.dir.display();
        let node = self.node.http;
        let kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let temporary = kinds.map(|kind| format!("{kind}_temp_path {dir}/{kind};"));
        let text = format!(
            "daemon off; master_process off; pid {dir}/nginx.pid; events {{}}
             http {{ access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000; {}
               proxy_cache_path {dir}/nginx keys_zone=videos:10m inactive=1d;
               server {{ listen {plain}; listen {secure} ssl http2; ssl_protocols TLSv1.3;
                 ssl_certificate {dir}/tls.crt; ssl_certificate_key {dir}/tls.key;
                 location / {{ slice 1m; proxy_cache videos; proxy_cache_key $uri$slice_range;
                   proxy_set_header Range $slice_range; proxy_cache_valid 200 206 1d;
                   proxy_http_version 1.1; proxy_pass http://{node}; }} }} }}",
            temporary.concat()
        );
        std::fs::write(self.dir.join("nginx.conf"), text)?;
        let mut nginx = Command::new(&self.args.nginx);
        nginx.args(["-e", "stderr", "-c", &format!("{dir}/nginx.conf")]);
        let mut nginx = start(nginx, &self.dir.join("nginx.log"))?;
        await_port(&mut nginx, plain)?;
        Ok(nginx)
    }

    async fn warm(&self, videos: &Catalogue) -> Result<String> {
        let plain = free_address()?;
        let secure = free_address()?;
        let nginx = self.nginx(plain, secure)?;
        let client = Client::new(format!("http://{plain}"));
        for (path, _) in videos {
            get(client.raw(reqwest::Method::GET, path)).await?;
        }
        rustix::fs::sync();
        let yin = self.node.process.as_ref().context("the node runs")?.pid();
        let mut report =
            "| CPU seconds per GB | yin | nginx | ratio | goal |\n|---|---|---|---|---|\n"
                .to_owned();
        let duration = Duration::from_secs_f64(self.args.seconds);
        for (name, scheme, is_http2, goal) in PROTOCOLS {
            let peer = if scheme == "http" { plain } else { secure };
            for (kind, is_ranged) in [("whole files", false), ("ranges", true)] {
                let mut samples = [Vec::new(), Vec::new(), Vec::new()];
                for _ in 0..self.args.rounds {
                    let mut costs = Vec::new();
                    for (pid, address) in [(yin, self.node.http), (nginx.pid(), peer)] {
                        let cpu = || load::cpu::of_family(pid).context("a server has ended");
                        let base = format!("{scheme}://{address}");
                        let before = cpu()?;
                        let bytes = play(&base, videos, is_http2, is_ranged, duration).await?;
                        costs.push((cpu()? - before).as_secs_f64() / bytes as f64 * 1e9);
                    }
                    let round = [costs[0], costs[1], costs[0] / costs[1]];
                    samples
                        .iter_mut()
                        .zip(round)
                        .for_each(|(all, it)| all.push(it));
                }
                let [yin, nginx, ratio] = samples.map(median);
                let verdict = if ratio <= goal { "met" } else { "**missed**" };
                let stats = format!("{yin:.2} | {nginx:.2} | {ratio:.2} | {goal:.1}: {verdict}");
                writeln!(report, "| {name}, {kind} | {stats} |")?;
            }
        }
        let fetched = self.fetched_bytes().await?;
        writeln!(report, "\nBytes read from the bucket: {fetched}.")?;
        Ok(report)
    }

    /// Measures the node's memory for players that stop reading, once the blocks that they share are loaded.
    async fn paused(&mut self, videos: &Catalogue) -> Result<String> {
        let mut report = format!("Memory for each of {PAUSED_PLAYERS} paused players:\n\n");
        let mut limit = getrlimit(Resource::Nofile);
        limit.current = limit.maximum;
        setrlimit(Resource::Nofile, limit)?;
        for (name, scheme, is_http2, _) in PROTOCOLS {
            self.restart("").await?;
            let base = format!("{scheme}://{}", self.node.http);
            for (path, _) in videos.iter().chain(videos) {
                get(player(is_http2).build()?.get(format!("{base}{path}"))).await?;
            }
            let yin = self.node.process.as_ref().context("the node runs")?.pid();
            let resident = || resident_bytes(yin).context("the node has ended");
            let before = resident()?;
            let mut players = Vec::new();
            for (_, (path, _)) in (0..PAUSED_PLAYERS).zip(videos.iter().cycle()) {
                let client = player(is_http2).http2_initial_stream_window_size(128 << 10);
                let response = client.build()?.get(format!("{base}{path}")).send().await?;
                players.push(response.error_for_status()?);
            }
            let each = resident()?.saturating_sub(before) / PAUSED_PLAYERS / 1_000;
            writeln!(report, "- {name}: {each} kB (goal: 120).")?;
        }
        Ok(report)
    }

    /// Measures with a distant bucket, without and with the cache.
    async fn cold(&mut self, videos: &Catalogue) -> Result<String> {
        let mut report = format!("With the bucket {BUCKET_LATENCY:?} away:\n\n");
        self.faults.always(InjectedFault::Delay(BUCKET_LATENCY));
        for (name, setting) in [("without", "media_cache_bytes = 0"), ("with", "")] {
            self.restart(setting).await?;
            let client = self.node.client();
            let request = |path: &str| client.raw(reqwest::Method::GET, path);
            client.get("/douyin/feed/", &[]).await;
            tokio::time::sleep(WATCH_TIME).await;
            let mut times = Vec::new();
            for (path, _) in &videos[1..30] {
                let begun = Instant::now();
                request(path)
                    .send()
                    .await?
                    .error_for_status()?
                    .chunk()
                    .await?;
                times.push(begun.elapsed().as_secs_f64() * 1e3);
            }
            let first_ms = median(times);
            writeln!(
                report,
                "- First byte of a video from a fresh feed page, {name} the cache: {first_ms:.1} ms."
            )?;
        }
        self.restart("").await?;
        let client = self.node.client();
        let (path, bytes) = videos.iter().max_by_key(|it| it.1).context("no videos")?;
        let crowd = (0..200).map(|_| get(client.raw(reqwest::Method::GET, path)));
        for sent in crowd.collect::<JoinSet<_>>().join_all().await {
            ensure!(sent? == *bytes, "a viewer received too few bytes");
        }
        let share = self.fetched_bytes().await? as f64 / *bytes as f64;
        writeln!(
            report,
            "- 200 simultaneous viewers of a cold video fetch {share:.2} × its bytes."
        )?;
        Ok(report)
    }

    async fn fetched_bytes(&self) -> Result<u64> {
        let metrics = self.node.admin_output("metrics").await;
        let mut lines = metrics.lines();
        let value = lines.find_map(|line| line.strip_prefix("yin_media_fetched_bytes_total "));
        Ok(value.context("the node has no media cache")?.parse()?)
    }
}

/// Returns the size of the response's body.
async fn get(request: reqwest::RequestBuilder) -> Result<u64> {
    let mut response = request.send().await?.error_for_status()?;
    let mut bytes = 0;
    while let Some(chunk) = response.chunk().await? {
        bytes += chunk.len() as u64;
    }
    Ok(bytes)
}

fn player(is_http2: bool) -> reqwest::ClientBuilder {
    let builder = reqwest::Client::builder().no_proxy();
    let builder = builder.tls_danger_accept_invalid_certs(true);
    match is_http2 {
        true => builder.http2_prior_knowledge(),
        false => builder.http1_only(),
    }
}

/// Runs the clients, each with its own connection, and returns the bytes that they received.
async fn play(
    base: &str,
    videos: &Catalogue,
    is_http2: bool,
    is_ranged: bool,
    duration: Duration,
) -> Result<u64> {
    let until = Instant::now() + duration;
    let mut clients = JoinSet::new();
    for seed in 0..CLIENTS {
        let client = player(is_http2).build()?;
        let base = base.to_owned();
        let videos = videos.clone();
        let mut rng = Rng::new(seed);
        clients.spawn(async move {
            let mut received = 0;
            while Instant::now() < until {
                let rank = rng.below(VIDEOS as u64);
                // Rejection sampling gives rank r the weight 1 / (r + 1).
                if rng.below(rank + 1) > 0 {
                    continue;
                }
                let (path, bytes) = &videos[usize::try_from(rank)?];
                let mut request = client.get(format!("{base}{path}"));
                let mut wanted = *bytes;
                if is_ranged {
                    let size = RANGE_BYTES[rng.index(RANGE_BYTES.len())];
                    let start = rng.below(bytes - size);
                    let range = format!("bytes={start}-{}", start + size - 1);
                    request = request.header("range", range);
                    wanted = size;
                }
                ensure!(get(request).await? == wanted, "{path} has the wrong size");
                received += wanted;
            }
            Ok(received)
        });
    }
    clients.join_all().await.into_iter().sum()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
