//! Watches a child process: ends it when it hangs or times out, measures its memory, and suspends it while more urgent
//! work needs the CPU.

mod cpu_quota;
mod usage;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use self::cpu_quota::CpuQuota;
use self::usage::{HangDetector, Usage};

/// How often a running child is measured. ffmpeg allocates most of its memory within a second.
const TICK: Duration = Duration::from_millis(100);

static CHILDREN_BYTES: AtomicU64 = AtomicU64::new(0);

tokio::task_local! {
    static CHILDREN: Arc<Children>;
}

/// The child processes of one job.
#[derive(Debug, Default)]
pub struct Children {
    is_paused: watch::Sender<bool>,
    bytes: AtomicU64,
}

/// Why a child must be killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overdue {
    TimedOut,
    Hung,
}

/// The memory of one child, which counts until this is dropped.
struct Resident {
    job: Arc<Children>,
    bytes: u64,
}

/// Returns the resident anonymous memory of all child processes in bytes, including paused ones.
pub fn children_bytes() -> u64 {
    CHILDREN_BYTES.load(Ordering::Relaxed)
}

impl Children {
    /// Runs `work`, whose child processes then belong to these.
    pub fn adopt<F: Future>(self: Arc<Self>, work: F) -> impl Future<Output = F::Output> {
        CHILDREN.scope(self, work)
    }

    /// Stops or continues them. They keep their memory and files, and a pause does not count towards their timeouts.
    pub fn set_paused(&self, is_paused: bool) {
        self.is_paused
            .send_if_modified(|it| std::mem::replace(it, is_paused) != is_paused);
    }

    /// Like [`children_bytes`].
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }
}

impl Resident {
    fn set(&mut self, bytes: u64) {
        let change = bytes.wrapping_sub(std::mem::replace(&mut self.bytes, bytes));
        for total in [&CHILDREN_BYTES, &self.job.bytes] {
            total.fetch_add(change, Ordering::Relaxed);
        }
    }
}

impl Drop for Resident {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// Returns once `child` has run for the time `left`, or hangs. It must not be polled after the child was reaped, because
/// its id may be reused.
pub(crate) async fn supervise(child: Pid, mut left: Duration) -> Overdue {
    let send = |signal| {
        if let Err(error) = kill_process(child, signal) {
            tracing::debug!(%error, "a child process could not be paused or continued");
        }
    };
    let job = CHILDREN.try_with(Arc::clone).ok();
    // A request waits for any other child.
    let is_confined = job.is_some();
    let job = job.unwrap_or_default();
    let mut is_paused = job.is_paused.subscribe();
    let mut resident = Resident { job, bytes: 0 };
    let mut detector = HangDetector::new();
    let mut quota: Option<CpuQuota> = None;
    loop {
        let began = Instant::now();
        let must_pause = tokio::select! {
            biased;
            () = becomes(&mut is_paused, true) => true,
            () = sleep(left.min(TICK)) => false,
        };
        let measuring = tokio::task::spawn_blocking(move || {
            if is_confined {
                quota
                    .get_or_insert_with(CpuQuota::of_this_process)
                    .confine(child);
            }
            (quota, Usage::of(child))
        });
        let usage;
        (quota, usage) = measuring.await.unwrap_or_default();
        left = left.saturating_sub(began.elapsed());
        // Without /proc, only the timeout applies.
        if let Some(usage) = usage {
            resident.set(usage.anonymous_bytes);
            if detector.is_hung(usage, began.elapsed()) {
                return Overdue::Hung;
            }
        }
        if must_pause {
            send(Signal::STOP);
            becomes(&mut is_paused, false).await;
            send(Signal::CONT);
        } else if left.is_zero() {
            return Overdue::TimedOut;
        }
    }
}

async fn becomes(flag: &mut watch::Receiver<bool>, value: bool) {
    let changed = flag.wait_for(|it| *it == value).await;
    changed.expect("the supervisor keeps the sender");
}

#[cfg(test)]
mod tests {
    use rustix::process::{WaitOptions, waitpid};
    use tokio::process::{Child, Command};

    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    fn start(script: &str) -> (Child, Pid) {
        let mut command = Command::new("sh");
        command
            .args(["-c", script])
            .stdin(std::process::Stdio::piped());
        let child = command.kill_on_drop(true).spawn().unwrap();
        let pid = Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();
        (child, pid)
    }

    #[tokio::test(start_paused = true)]
    async fn a_paused_child_keeps_its_memory_and_times_out_only_after_it_continues() {
        let (_child, pid) = start("text=$(seq 400000); kill -STOP $$; read line");
        let status = |options| waitpid(Some(pid), options).unwrap().unwrap().1;
        assert!(status(WaitOptions::UNTRACED).stopped());
        kill_process(pid, Signal::CONT).unwrap();
        let children = Arc::new(Children::default());
        children.set_paused(true);
        let mut supervised = Box::pin(children.clone().adopt(supervise(pid, Duration::ZERO)));

        let ended = tokio::time::timeout(HOUR, &mut supervised).await;
        assert!(ended.is_err() && status(WaitOptions::UNTRACED).stopped());
        assert!((1 << 20..=children_bytes()).contains(&children.bytes()));
        children.set_paused(false);
        assert_eq!(supervised.await, Overdue::TimedOut);
        assert!(status(WaitOptions::CONTINUED | WaitOptions::NOHANG).continued());
        assert_eq!(children.bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_child_that_something_else_has_stopped_is_hung_within_two_minutes() {
        let (_child, pid) = start("kill -STOP $$");
        waitpid(Some(pid), WaitOptions::UNTRACED).unwrap();
        let began = Instant::now();
        assert_eq!(supervise(pid, HOUR).await, Overdue::Hung);
        assert!((30..120).contains(&began.elapsed().as_secs()));
    }

    /// The test's clock runs so fast that the child gets almost no CPU time in a minute.
    #[tokio::test(start_paused = true)]
    async fn a_starved_child_is_not_hung() {
        let (_child, pid) = start("while :; do :; done");
        let timeout = Duration::from_mins(2);
        assert_eq!(supervise(pid, timeout).await, Overdue::TimedOut);
    }
}
