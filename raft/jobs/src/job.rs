//! What a job declares and implements.
use std::time::Duration;

use anyhow::Result;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

/// A background job. It contains no loop: the [`Runner`](crate::Runner) alternates between `work` and `wait`.
pub trait Job: Send + 'static {
    /// Returns the job's name and schedule. Called once.
    fn spec(&self) -> Spec;

    /// Does one unit of work. It must be idempotent: it is retried after an error or a panic, and cancelled at
    /// any `await` on shutdown. It is not cancelled when the node loses leadership.
    fn work(&mut self) -> BoxFuture<'_, Result<Progress>>;

    /// Returns when there is new work, which starts a run before the interval or the retry delay has passed.
    /// Must be cancel-safe. By default it never returns.
    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    /// Cleans up on shutdown, if the job has ever run. Shutdown waits for it, so it needs a short timeout.
    fn finish(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// The result of a successful unit of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Nothing is left to do for now.
    Done,
    /// More work is pending: run again immediately.
    More,
}

/// Which nodes run a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Placement {
    EveryNode,
    /// The leader, starting at the beginning of each term. This is not mutual exclusion: a deposed leader may
    /// still be running the job.
    Leader,
}

/// A job's name and schedule.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    pub(crate) name: &'static str,
    pub(crate) placement: Placement,
    pub(crate) level: u32,
    pub(crate) interval: Option<Duration>,
    first_retry: Duration,
}

/// The longest retry delay of a job without an interval.
const RETRY_MAX: Duration = Duration::from_secs(30);

impl Spec {
    /// A job that runs on every node: at startup, and whenever [`Job::wait`] returns. Operators see `name` in
    /// `yin jobs` and in the log.
    #[must_use]
    pub fn every_node(name: &'static str) -> Self {
        Self {
            name,
            placement: Placement::EveryNode,
            level: 0,
            interval: None,
            first_retry: Duration::from_secs(1),
        }
    }

    /// A job that runs only on the leader.
    #[must_use]
    pub fn leader(name: &'static str) -> Self {
        Self {
            placement: Placement::Leader,
            ..Self::every_node(name)
        }
    }

    /// Also runs the job periodically. `interval` is measured from the start of the previous run.
    #[must_use]
    pub fn every(mut self, interval: Duration) -> Self {
        self.interval = Some(interval);
        self
    }

    /// Holds the job back until the cluster has reached this feature level.
    #[must_use]
    pub fn from_level(mut self, level: u32) -> Self {
        self.level = level;
        self
    }

    /// Sets the delay after the first failure (default: 1 s). The delay doubles with each further failure, up
    /// to the job's interval, or 30 s if it has none.
    #[must_use]
    pub fn first_retry(mut self, delay: Duration) -> Self {
        self.first_retry = delay;
        self
    }

    /// Returns a job whose unit of work is one call of `work`, for jobs that need no other method of [`Job`].
    pub fn run<F>(self, work: impl FnMut() -> F + Send + 'static) -> Box<dyn Job>
    where
        F: Future<Output = Result<()>> + Send,
    {
        Box::new(FnJob(self, work))
    }

    /// Returns the delay after `failures` (at least 1) consecutive failures.
    pub(crate) fn retry_delay(&self, failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(failures - 1);
        let delay = self.first_retry.saturating_mul(factor);
        delay.min(self.interval.unwrap_or(RETRY_MAX))
    }
}

struct FnJob<W>(Spec, W);

impl<W, F> Job for FnJob<W>
where
    W: FnMut() -> F + Send + 'static,
    F: Future<Output = Result<()>> + Send,
{
    fn spec(&self) -> Spec {
        self.0
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move { (self.1)().await.map(|()| Progress::Done) })
    }
}
