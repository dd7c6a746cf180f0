//! `yin bench`: benchmarks a cluster through its public API.
//!
//! It needs only the nodes' addresses, so they may run another version. The `load` crate generates the load.
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use comfy_table::{Table, presets};
use load::{Api, Node, Pace, Plan, Progress, Scenario, Sizes, Stats, Until, World, drive};
use yin_data::random;

use crate::cli::output::Output;

/// Connections for registering users and publishing videos.
const LOAD_CONNECTIONS: usize = 8;
const LIKES_PER_USER: u64 = 10;

#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    /// A node's URL, `http://host:port`. May be repeated; connections are distributed across the nodes.
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) node: Vec<String>,
    /// Scenarios to run: like, like-hot, like-v1, follow, comment, chat, register, login, feed, feed-viewer, feed-roaming,
    /// feed-v1, latest, for-you, search, read, read-roaming, read-staying, read-local, read-linearizable,
    /// read-linearizable-v1, publish, media.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "feed,read,like,comment,chat"
    )]
    pub(crate) scenario: Vec<String>,
    /// Number of concurrent connections. Each scenario runs once for each value.
    #[arg(long, value_delimiter = ',', default_value = "1,64,256")]
    pub(crate) connections: Vec<usize>,
    /// Duration of each measurement in seconds, after a warm-up of one fifth of that time.
    #[arg(long, default_value_t = 10.0)]
    pub(crate) seconds: f64,
    /// Starts this many operations per second, regardless of response times (open loop). Latency is then measured
    /// from the scheduled start. Default: each connection starts an operation when its previous one completes.
    #[arg(long)]
    pub(crate) rate: Option<f64>,
    /// Number of users to register before measuring.
    #[arg(long, default_value_t = 100)]
    pub(crate) users: usize,
    /// Number of videos to publish before measuring.
    #[arg(long, default_value_t = 30)]
    pub(crate) videos: usize,
    /// Number of client threads.
    #[arg(long, default_value_t = 1)]
    pub(crate) threads: usize,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
}

/// Runs the scenarios and prints the results.
///
/// # Errors
/// When a flag is invalid, a node is unreachable, or no operation succeeded.
pub(crate) fn run(flags: &BenchArgs) -> Result<()> {
    let nodes = nodes(flags)?;
    let scenarios = scenarios(flags)?;
    let prefix = prefix();
    eprintln!(
        "This benchmark creates {} users whose names begin with {prefix}, {} videos, and their activity. The data \
         is not deleted afterwards.",
        flags.users, flags.videos
    );
    let sizes = Sizes {
        users: flags.users,
        videos: flags.videos,
        likes: LIKES_PER_USER * flags.users as u64,
        follows: LIKES_PER_USER * flags.users as u64,
    };
    let clip = load::CLIP.into();
    let world = World::load(
        &nodes,
        LOAD_CONNECTIONS,
        sizes,
        &prefix,
        clip,
        &PrintProgress,
    );
    let world = world.context("creating users and videos")?;
    let mut all = Vec::new();
    for scenario in scenarios {
        for &connections in &flags.connections {
            eprintln!("{} at {connections} connections", scenario.name());
            let api = Api {
                nodes: nodes.clone(),
                world: Arc::clone(&world),
                scenario,
            };
            let stats = drive(&plan(flags, connections), &api, &mut |_| {});
            all.push(stats.with_context(|| format!("measuring {}", scenario.name()))?);
        }
    }
    match flags.output {
        Output::Table => println!("{}", table(&all)),
        Output::Json => println!("{}", serde_json::to_string_pretty(&all)?),
    }
    for hint in hints(&all) {
        eprintln!("{hint}");
    }
    ensure!(
        all.iter().any(|stats| stats.done > 0),
        "no operation succeeded: see the errors above"
    );
    Ok(())
}

fn nodes(flags: &BenchArgs) -> Result<Vec<Node>> {
    let nodes = flags.node.iter().map(|url| Node::parse(url));
    nodes
        .collect::<Result<_, String>>()
        .map_err(anyhow::Error::msg)
}

fn scenarios(flags: &BenchArgs) -> Result<Vec<Scenario>> {
    ensure!(
        flags.users >= 2,
        "--users must be at least 2, because users follow each other"
    );
    ensure!(
        flags.videos >= 2,
        "--videos must be at least 2, because one is reserved as the hot video"
    );
    ensure!(flags.seconds > 0.0, "--seconds must be greater than 0");
    ensure!(
        !flags.connections.contains(&0),
        "--connections must be at least 1"
    );
    ensure!(
        flags.rate.is_none_or(|rate| rate > 0.0),
        "--rate must be greater than 0"
    );
    let names = flags.scenario.iter();
    names
        .map(|name| {
            let Some(scenario) = Scenario::parse(name) else {
                let known: Vec<&str> = Scenario::ALL.map(Scenario::name).to_vec();
                bail!(
                    "--scenario: unknown scenario `{name}`; choose from {}",
                    known.join(", ")
                );
            };
            Ok(scenario)
        })
        .collect()
}

fn plan(flags: &BenchArgs, connections: usize) -> Plan {
    Plan {
        connections,
        pace: match flags.rate {
            None => Pace::Closed,
            Some(per_second) => Pace::Open { per_second },
        },
        until: Until::Time(Duration::from_secs_f64(flags.seconds)),
        warm_up: Duration::from_secs_f64(flags.seconds / 5.0),
        threads: flags.threads,
        seed: 1,
    }
}

/// Returns nine letters and digits, so that a second run uses new names.
fn prefix() -> String {
    let bytes = random::bytes::<4>();
    format!("b{:08x}", u32::from_be_bytes(bytes))
}

/// Prints what is being created.
struct PrintProgress;

impl Progress for PrintProgress {
    fn stage(&self, name: &str, total: u64, _: &Arc<AtomicU64>) {
        eprintln!("creating {total}: {name}");
    }
}

fn table(all: &[Stats]) -> String {
    let mut table = Table::new();
    table.load_style(presets::UTF8_HORIZONTAL_ONLY);
    table.set_header([
        "scenario",
        "connections",
        "op/s",
        "p50 ms",
        "p99 ms",
        "p999 ms",
        "max ms",
        "client µs/op",
        "errors",
    ]);
    for stats in all {
        let ms = |us: f64| format!("{:.2}", us / 1e3);
        let errors = stats.errors.iter();
        let errors: Vec<String> = errors.map(|(what, n)| format!("{n} × {what}")).collect();
        table.add_row([
            stats.scenario.clone(),
            stats.connections.to_string(),
            format!("{:.0}", stats.per_second),
            ms(stats.latency.p50_us),
            ms(stats.latency.p99_us),
            ms(stats.latency.p999_us),
            ms(stats.latency.max_us),
            format!("{:.1}", stats.client_cpu_us),
            errors.join("; "),
        ]);
    }
    table.to_string()
}

/// Returns notes that explain unusual results.
fn hints(all: &[Stats]) -> Vec<&'static str> {
    let has = |what: &str| all.iter().any(|stats| stats.errors.contains_key(what));
    let mut hints = Vec::new();
    if has("HTTP 429") {
        hints.push(
            "HTTP 429: the nodes rate-limit writes per address and user ([api.limits]), and all of this load \
             comes from one address",
        );
    }
    if all.iter().any(is_behind) {
        hints.push(
            "the request rate exceeded the throughput: latency includes queueing and grows with --seconds; use a \
             lower --rate to measure it without a backlog",
        );
    }
    if has("HTTP 503") {
        hints.push("HTTP 503: the nodes rejected requests that they could not complete in time");
    }
    hints
}

/// Returns whether the nodes were slower than the planned rate.
fn is_behind(stats: &Stats) -> bool {
    stats.rate.is_some_and(|rate| stats.per_second < 0.9 * rate)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::{Cli, CliCommand};

    fn flags(more: &[&str]) -> BenchArgs {
        let words = ["yin", "bench", "--node", "http://127.0.0.1:1"];
        match Cli::parse_from(words.iter().chain(more)).command {
            CliCommand::Bench(flags) => flags,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_defaults_make_sense() {
        let flags = flags(&[]);
        assert_eq!(nodes(&flags).unwrap().len(), 1);
        assert!(!scenarios(&flags).unwrap().is_empty());
        assert_eq!(plan(&flags, 3).pace, Pace::Closed);
        assert_eq!(prefix().len(), 9);
        assert_ne!(prefix(), prefix());
    }

    #[test]
    fn nonsense_is_named() {
        for (words, expected) in [
            (["--scenario", "nothing"], "like, like-hot"),
            (["--users", "1"], "--users"),
            (["--connections", "0"], "--connections"),
            (["--rate", "0"], "--rate"),
        ] {
            let error = scenarios(&flags(&words)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(nodes(&flags(&["--node", "ftp://a"])).is_err());
    }

    #[test]
    fn an_unreachable_server_is_reported_at_once() {
        let error = run(&flags(&["--users", "2"])).unwrap_err();
        assert!(
            format!("{error:#}").contains("creating users and videos: connection"),
            "{error:#}"
        );
    }

    #[test]
    fn a_limit_is_explained() {
        let mut stats = Stats::default();
        assert!(hints(std::slice::from_ref(&stats)).is_empty());
        stats.errors.insert("HTTP 429".to_owned(), 3);
        assert_eq!(hints(std::slice::from_ref(&stats)).len(), 1);
        assert!(table(&[stats]).contains("3 × HTTP 429"));
        let open = |per_second| Stats {
            rate: Some(100.0),
            per_second,
            ..Stats::default()
        };
        assert_eq!(hints(&[open(97.0)]).len(), 0);
        assert_eq!(hints(&[open(60.0)]).len(), 1);
    }
}
