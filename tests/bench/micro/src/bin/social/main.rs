//! Measures alerts for new posts, the first page of top comments, and views, on RocksDB in a temporary directory.
mod alerts;
mod comments;
mod views;

use std::time::Duration;

use anyhow::Result;
use micro::fill::Filler;
use micro::rest::process_time;
use micro::store::Store;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> Result<()> {
    for measure in [alerts::print, comments::print, views::print] {
        let dir = tempfile::tempdir()?;
        measure(&mut Filler::new(Store::create(dir.path())?, 0)?)?;
    }
    Ok(())
}

/// Returns the CPU time of all threads during `work`.
fn cpu_time(work: impl FnOnce() -> Result<()>) -> Result<Duration> {
    let before = process_time();
    work()?;
    Ok(process_time() - before)
}

/// Returns the median CPU time of one call of `work` for each of two cases, in µs. The cases alternate.
fn compare<T>(cases: &[T; 2], work: impl Fn(&T) -> Result<()>) -> Result<[f64; 2]> {
    const ROUNDS: usize = 21;
    const CALLS: u32 = 100;
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (case, times) in cases.iter().zip(&mut times) {
            times.push(cpu_time(|| (0..CALLS).try_for_each(|_| work(case)))? / CALLS);
        }
    }
    Ok(times.map(|it| median(it).as_secs_f64() * 1e6))
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}
