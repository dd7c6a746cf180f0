//! Reads what a child process uses, and decides from that whether it hangs.

use std::time::Duration;

use rustix::process::Pid;
use tokio::time::Instant;

/// A child hangs if it makes no progress for this long, ...
const HUNG_AFTER: Duration = Duration::from_mins(1);
/// ... and was not paused for at least this much of that time.
const UNPAUSED_MIN: Duration = Duration::from_secs(5);
/// The clock ticks of CPU time that count as progress: 50 ms. A hung ffmpeg still wakes up twice a second.
const PROGRESS_TICKS: u64 = 5;

/// One measurement of a process.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    cpu_ticks: u64,
    /// A thread has a CPU or waits for one.
    is_runnable: bool,
    pub(super) anonymous_bytes: u64,
}

pub(super) struct HangDetector {
    /// The CPU time at the last progress.
    cpu_ticks: u64,
    progress_at: Instant,
    unpaused: Duration,
}

/// Returns the threads of a process, or none if it has exited. Blocking.
pub(super) fn threads(process: Pid) -> impl Iterator<Item = Pid> {
    let entries = std::fs::read_dir(format!("/proc/{process}/task"));
    let entries = entries.into_iter().flatten().flatten();
    entries.filter_map(|it| Pid::from_raw(it.file_name().to_str()?.parse().ok()?))
}

/// Returns the fields of a `stat` file from the state on. The name before them may contain anything.
fn stat_fields(path: &str) -> Option<Vec<String>> {
    let text = std::fs::read_to_string(path).ok()?;
    let fields = text.rsplit_once(") ")?.1.split(' ');
    Some(fields.map(str::to_owned).collect())
}

impl Usage {
    /// Returns `None` if the process has exited, or /proc is not mounted. Blocking.
    pub(super) fn of(process: Pid) -> Option<Self> {
        let stat = stat_fields(&format!("/proc/{process}/stat"))?;
        let ticks = |field: usize| stat.get(field)?.parse::<u64>().ok();
        let statm = std::fs::read_to_string(format!("/proc/{process}/statm")).ok()?;
        let pages = |field: usize| statm.split(' ').nth(field)?.parse::<u64>().ok();
        let mut states = threads(process)
            .filter_map(|it| stat_fields(&format!("/proc/{process}/task/{it}/stat")));
        Some(Self {
            cpu_ticks: ticks(11)? + ticks(12)?,
            is_runnable: states.any(|it| it[0] == "R"),
            anonymous_bytes: pages(1)?.saturating_sub(pages(2)?)
                * rustix::param::page_size() as u64,
        })
    }
}

impl HangDetector {
    pub(super) fn new() -> Self {
        Self {
            cpu_ticks: 0,
            progress_at: Instant::now(),
            unpaused: Duration::ZERO,
        }
    }

    /// Takes a measurement that follows the last one by `unpaused` and any pause.
    pub(super) fn is_hung(&mut self, usage: Usage, unpaused: Duration) -> bool {
        self.unpaused += unpaused;
        if usage.cpu_ticks >= self.cpu_ticks + PROGRESS_TICKS {
            *self = Self {
                cpu_ticks: usage.cpu_ticks,
                ..Self::new()
            };
        }
        !usage.is_runnable
            && self.unpaused >= UNPAUSED_MIN
            && self.progress_at.elapsed() >= HUNG_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second in which a sleeping child hangs, if it uses a tick of CPU time every `period_s`.
    async fn hung_at(period_s: u64, unpaused_ms_per_s: u64) -> Option<u64> {
        let mut detector = HangDetector::new();
        for second in 1..600 {
            tokio::time::advance(Duration::from_secs(1)).await;
            let usage = Usage {
                cpu_ticks: second / period_s,
                is_runnable: false,
                anonymous_bytes: 0,
            };
            if detector.is_hung(usage, Duration::from_millis(unpaused_ms_per_s)) {
                return Some(second);
            }
        }
        None
    }

    #[tokio::test(start_paused = true)]
    async fn waking_up_is_no_progress_even_if_the_child_is_mostly_paused() {
        assert_eq!(hung_at(30, 1_000).await, Some(60));
        assert_eq!(hung_at(30, 100).await, Some(60));
        assert_eq!(hung_at(10, 1_000).await, None);
        assert_eq!(hung_at(30, 0).await, None);
    }
}
