//! `make bench`: measures the built binary and the baselines on this machine.
//!
//! The benchmark uses only the binary's command line and HTTP API, as does `load`. A separate program,
//! `fill` in the package `micro`, writes states directly.
//!
//! See [`cluster`] for the processes, [`baseline`] for the baselines, [`case`] for the measured
//! operations, [`rounds`] for their order, and [`depth`] for large data sets.
mod baseline;
mod binary;
mod case;
mod chat;
mod cluster;
mod delivery;
mod depth;
mod discovery;
mod http;
mod meter;
mod process;
mod progress;
mod quick;
mod report;
mod rounds;
mod routes;
mod sample;
mod spread;
mod stage;

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};

#[derive(Parser)]
#[command(
    name = "bench",
    about = "Benchmarks a yin cluster and baseline systems on this machine"
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Starts an S3 server and three nodes, loads data, measures, and prints tables.
    Run(Box<Run>),
    /// Compares video delivery with nginx's cache.
    Delivery(delivery::Delivery),
    /// Measures the "for you" feed, search and views on one node with 100,000 videos.
    Discovery(discovery::Discovery),
    /// Compares messages to groups, and an inbox of groups, with those of two users.
    Chat(chat::Chat),
    /// Times every route and command on a small site and on a large one.
    Routes(routes::Routes),
    /// A server to compare with (started by `run`).
    #[command(subcommand, hide = true)]
    Serve(Serve),
}

#[derive(Args)]
struct Run {
    /// The built `yin` binary. Use a release build: results of a debug build are not meaningful.
    #[arg(long)]
    yin: PathBuf,
    /// Another `yin` binary. Each case except `like-lasting` is also measured with it, and the ratios are printed.
    #[arg(long)]
    before: Option<PathBuf>,
    /// The memory budget of each node of `--yin`, in bytes.
    #[arg(long)]
    memory_bytes: Option<u64>,
    /// Directory for data and results; the contents of its `run` folder are deleted.
    #[arg(long, default_value = "data/bench")]
    dir: PathBuf,
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Number of measurements of each case; medians are shown.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of one measurement in seconds. The warm-up takes another fifth of that.
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Duration in seconds of `like-lasting` and `mixed`. A short run misses compactions.
    #[arg(long, default_value_t = 600.0)]
    lasting: f64,
    /// Amount of data: 1 is 10,000 users, 50,000 videos, 1,000,000 likes and 500,000 follows. 0 only tests the
    /// benchmark, with few requests and without load shedding.
    #[arg(long, default_value_t = 1.0)]
    scale: f64,
    /// Measures only these scenarios and baselines, by name.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Numbers of connections of the closed loops. With the default, `like` also runs with 2 and 4.
    #[arg(long, value_delimiter = ',', default_values_t = case::CONNECTIONS)]
    connections: Vec<usize>,
    /// Writes per second of `like-steady` and `etcd-put-steady`.
    #[arg(long, value_delimiter = ',', default_value = "50,500")]
    rates: Vec<NonZeroU32>,
    /// Two numbers of objects, to compare the cost of a request. Restarts are timed with the larger
    /// one. The default takes over half an hour to fill.
    #[arg(long, value_delimiter = ',', default_value = "10000,10000000")]
    depth: Vec<usize>,
    /// Seconds for which each case of `depth` first warms the larger site's caches. Default: `--seconds`.
    #[arg(long)]
    depth_warm_up: Option<f64>,
    /// Number of objects for `mixed`, which runs only if `--only` names it.
    #[arg(long, default_value_t = 1_000_000)]
    mixed_objects: usize,
    /// The built `fill` (package micro); the default is the one beside this program.
    #[arg(long)]
    fill: Option<PathBuf>,
    /// The `fill` for `--before`, if that build writes its files differently. Default: `--fill`.
    #[arg(long, requires = "before")]
    before_fill: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Serve {
    /// The service on MariaDB and Redis.
    Stack {
        #[arg(long)]
        listen: SocketAddr,
        /// MariaDB's socket.
        #[arg(long)]
        mariadb: PathBuf,
        /// Redis' socket.
        #[arg(long)]
        redis: PathBuf,
    },
    /// An S3 server that does not sync, for loading data.
    QuickS3 {
        #[arg(long)]
        listen: SocketAddr,
        #[arg(long)]
        dir: PathBuf,
    },
}

fn main() -> ExitCode {
    let done = match Cli::parse().command {
        Command::Run(run) => rounds::run(&run),
        Command::Delivery(delivery) => delivery.run(),
        Command::Discovery(discovery) => discovery.run(),
        Command::Chat(chat) => chat.run(),
        Command::Routes(routes) => routes.run(),
        Command::Serve(serve) => match serve {
            Serve::Stack {
                listen,
                mariadb,
                redis,
            } => baseline::stack::service::serve(listen, &mariadb, &redis),
            Serve::QuickS3 { listen, dir } => quick::serve(listen, dir),
        },
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}
