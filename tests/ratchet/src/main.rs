//! Prints what requests cost in one node without the network: see [`ratchet`].
//!
//! CPU time is that of the thread that serves the request. `compare.sh` compares instruction and allocation
//! counts with an older commit.
use clap::Parser;
use ratchet::{Kind, Scale, Served, observe};

/// Measures reads and likes on one node.
#[derive(Parser)]
struct Flags {
    /// Requests of each kind.
    #[arg(long, default_value_t = 20_000)]
    requests: usize,
    /// Measure only this kind.
    #[arg(long)]
    kind: Option<String>,
    #[arg(long, default_value_t = 50)]
    users: usize,
    #[arg(long, default_value_t = 300)]
    videos: usize,
    /// Likes and follows of each user.
    #[arg(long, default_value_t = 20)]
    edges: usize,
    /// Size of the cache of values in front of the database.
    #[arg(long, default_value_t = 64 << 20)]
    value_cache_bytes: usize,
}

fn main() {
    let flags = Flags::parse();
    observe();
    let scale = Scale {
        users: flags.users,
        videos: flags.videos,
        edges: flags.edges,
    };
    let served = Served::start(scale, flags.value_cache_bytes);
    println!("{:<18} {:>8} {:>12}", "kind", "bytes", "µs processor");
    for kind in Kind::READS.into_iter().chain([Kind::Like, Kind::V1Like]) {
        if flags.kind.as_ref().is_some_and(|name| name != kind.name()) {
            continue;
        }
        let bytes = (0..flags.users)
            .map(|round| served.handle(kind, round))
            .max();
        let begun = thread_nanos();
        for round in 0..flags.requests {
            served.handle(kind, round);
        }
        let micros = (thread_nanos() - begun) / 1_000.0 / flags.requests as f64;
        println!(
            "{:<18} {:>8} {micros:>12.1}",
            kind.name(),
            bytes.unwrap_or_default()
        );
    }
}

/// CPU time of this thread in nanoseconds.
fn thread_nanos() -> f64 {
    let stats = std::fs::read_to_string("/proc/thread-self/schedstat");
    let stats = stats.expect("Linux counts the time of threads");
    let nanos = stats.split(' ').next().and_then(|first| first.parse().ok());
    nanos.expect("its first figure is the time on a processor")
}
