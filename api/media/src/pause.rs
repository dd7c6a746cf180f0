//! Suspends the child processes of a job while more urgent work needs the CPU.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

tokio::task_local! {
    static IS_PAUSED: watch::Receiver<bool>;
}

/// Runs `work`, and keeps its child processes stopped while `is_paused` is true. They keep their memory and files, and
/// that time does not count towards their timeouts.
pub fn pausable<F: Future>(
    is_paused: watch::Receiver<bool>,
    work: F,
) -> impl Future<Output = F::Output> {
    IS_PAUSED.scope(is_paused, work)
}

/// Stops and continues `child` as [`pausable`] requests, and returns once it has run for the time `left`. It must not
/// be polled after the child was reaped, because its id may be reused.
pub(crate) async fn supervise(child: Pid, mut left: Duration) {
    let send = |signal| {
        if let Err(error) = kill_process(child, signal) {
            tracing::debug!(%error, "a child process could not be paused or continued");
        }
    };
    let Ok(mut is_paused) = IS_PAUSED.try_with(Clone::clone) else {
        return sleep(left).await;
    };
    loop {
        let began = Instant::now();
        tokio::select! {
            biased;
            true = becomes(&mut is_paused, true) => left = left.saturating_sub(began.elapsed()),
            () = sleep(left) => return,
        }
        send(Signal::STOP);
        let is_controlled = becomes(&mut is_paused, false).await;
        send(Signal::CONT);
        if !is_controlled {
            return sleep(left).await;
        }
    }
}

/// Returns false if the sender is dropped first.
async fn becomes(flag: &mut watch::Receiver<bool>, value: bool) -> bool {
    flag.wait_for(|it| *it == value).await.is_ok()
}

#[cfg(test)]
mod tests {
    use rustix::process::{WaitOptions, waitpid};

    use super::*;

    #[tokio::test]
    async fn a_paused_child_is_stopped_and_times_out_only_after_it_continues() {
        let mut command = tokio::process::Command::new("sleep");
        let child = command.arg("60").kill_on_drop(true).spawn().unwrap();
        let pid = Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();
        let status = |options| waitpid(Some(pid), options).unwrap().unwrap().1;
        let (pause, is_paused) = watch::channel(true);
        let mut supervised = Box::pin(pausable(is_paused, supervise(pid, Duration::ZERO)));

        let ended = tokio::time::timeout(Duration::from_millis(20), &mut supervised).await;
        assert!(ended.is_err() && status(WaitOptions::UNTRACED).stopped());
        pause.send_replace(false);
        supervised.await;
        assert!(status(WaitOptions::CONTINUED | WaitOptions::NOHANG).continued());
    }
}
