//! Leaves the server its part of a cgroup's CPU quota.
//!
//! A low priority does not help under a quota: threads that run on many CPUs use it up early in each period, and the
//! kernel then stops the server too. So children may run only on as many CPUs as the server leaves of the quota.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use rustix::time::{ClockId, clock_gettime};

use super::usage::threads;

/// The CPUs of all children. They differ between the servers of one machine.
static FIRST_CPU: LazyLock<usize> = LazyLock::new(sched_getcpu);

pub(super) struct CpuQuota {
    /// As many as the quota has. Empty if the server may use all of its CPUs.
    cpus: Vec<usize>,
    /// The server's CPU time at the last call of [`Self::confine`].
    measured: (Instant, Duration),
}

fn server_cpu_time() -> (Instant, Duration) {
    let used = clock_gettime(ClockId::ProcessCPUTime);
    (Instant::now(), used.try_into().unwrap_or_default())
}

/// Returns how many of `quota` CPUs are left after the server has `used` this CPU time in `elapsed`; at least one.
fn cpus_left(quota: usize, used: Duration, elapsed: Duration) -> usize {
    let taken = used.saturating_sub(elapsed / 4).as_micros();
    let taken = taken.div_ceil(elapsed.as_micros().max(1));
    quota
        .saturating_sub(taken.try_into().unwrap_or(quota))
        .max(1)
}

impl CpuQuota {
    /// Blocking.
    pub(super) fn of_this_process() -> Self {
        let quota = std::thread::available_parallelism().map_or(usize::MAX, usize::from);
        let allowed = sched_getaffinity(None).unwrap_or_default();
        let mut cpus = Vec::from_iter((0..CpuSet::MAX_CPU).filter(|it| allowed.is_set(*it)));
        cpus.sort_by_key(|it| *it < *FIRST_CPU);
        // On one CPU, a child uses no more than it would without threads.
        let is_binding = (2..cpus.len()).contains(&quota);
        cpus.truncate(if is_binding { quota } else { 0 });
        Self {
            cpus,
            measured: server_cpu_time(),
        }
    }

    /// Restricts the threads of `child` to the CPUs that the server has left since the last call. Blocking.
    pub(super) fn confine(&mut self, child: Pid) {
        if self.cpus.is_empty() {
            return;
        }
        let (then, before) = std::mem::replace(&mut self.measured, server_cpu_time());
        let (now, used) = self.measured;
        let count = cpus_left(self.cpus.len(), used.saturating_sub(before), now - then);
        let mut set = CpuSet::new();
        for cpu in &self.cpus[..count] {
            set.set(*cpu);
        }
        for thread in threads(child) {
            if let Err(error) = sched_setaffinity(Some(thread), &set) {
                tracing::debug!(%error, "a thread of a child process was not confined");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_get_the_cpus_that_the_server_leaves() {
        let ms = Duration::from_millis;
        let left = [0, 25, 26, 125, 126, 400].map(|it| cpus_left(4, ms(it), ms(100)));
        assert_eq!(left, [4, 4, 3, 3, 2, 1]);
    }

    #[tokio::test]
    async fn a_child_is_confined_to_those_cpus() {
        let mut command = tokio::process::Command::new("sleep");
        let child = command.arg("60").kill_on_drop(true).spawn().unwrap();
        let pid = Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();
        let mut quota = CpuQuota {
            cpus: vec![*FIRST_CPU],
            measured: server_cpu_time(),
        };
        quota.confine(pid);
        let set = sched_getaffinity(Some(pid)).unwrap();
        assert!(set.count() == 1 && set.is_set(*FIRST_CPU));
    }
}
