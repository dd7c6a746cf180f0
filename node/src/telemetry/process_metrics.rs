//! The standard Prometheus `process_*` metrics.
use std::fs;
use std::io;
use std::time::SystemTime;

use metrics::{counter, gauge};
use rustix::process::{Resource, getrlimit};

/// What `/proc/self/stat` says about this process.
#[derive(Debug, PartialEq, Eq)]
struct ProcessStat {
    /// Time on processors, in clock ticks.
    cpu_ticks: u64,
    threads: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl ProcessStat {
    fn parse(text: &str) -> Option<Self> {
        // The second field is the program's name, which may contain spaces and brackets.
        let (_, fields) = text.rsplit_once(')')?;
        let fields: Vec<&str> = fields.split_whitespace().collect();
        // `man proc_pid_stat` counts the fields from 1, and the first one here is the third.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            cpu_ticks: field(14)? + field(15)?,
            threads: field(20)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

/// Records the start of this process.
pub(crate) fn begin() {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    gauge!("process_start_time_seconds").set(now.unwrap_or_default());
}

/// Updates the other metrics.
pub(crate) fn update() {
    if let Err(error) = read() {
        tracing::debug!(%error, "could not read process statistics");
    }
}

fn read() -> io::Result<()> {
    let text = fs::read_to_string("/proc/self/stat")?;
    let stat = ProcessStat::parse(&text).ok_or(io::ErrorKind::InvalidData)?;
    let ticks = rustix::param::clock_ticks_per_second();
    counter!("process_cpu_seconds_total").absolute(stat.cpu_ticks / ticks);
    gauge!("process_threads").set(stat.threads as f64);
    gauge!("process_virtual_memory_bytes").set(stat.virtual_bytes as f64);
    let page_bytes = rustix::param::page_size() as u64;
    let resident_bytes = stat.resident_pages * page_bytes;
    gauge!("process_resident_memory_bytes").set(resident_bytes as f64);
    // Without the directory itself, which is open while it is read.
    let open = fs::read_dir("/proc/self/fd")?.count().saturating_sub(1);
    gauge!("process_open_fds").set(open as f64);
    if let Some(most) = getrlimit(Resource::Nofile).current {
        gauge!("process_max_fds").set(most as f64);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found_behind_any_name() {
        let text =
            "7 (a) b) c) S 1 7 7 0 -1 4194304 9 9 9 9 250 50 0 0 20 0 12 0 99 4096000 300 0\n";
        let stat = ProcessStat {
            cpu_ticks: 300,
            threads: 12,
            virtual_bytes: 4_096_000,
            resident_pages: 300,
        };
        assert_eq!(ProcessStat::parse(text), Some(stat));
        assert_eq!(ProcessStat::parse("7 (yin) S 1"), None);
        read().unwrap();
    }
}
