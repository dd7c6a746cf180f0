//! Runs jobs: placement, feature levels, retries, shutdown and status.
//!
//! Every `select!` here is biased, and all timers are tokio's, so that simulated runs are deterministic.
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use raft::clock::Clock;
use raft::interface::Role;
use raft::replica::Replica;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::job::{Job, Placement, Progress, Spec};
use crate::status::{JobError, JobState, JobStatus};

/// How often leadership and the feature level are polled. Watching the replica's status instead would wake
/// the jobs on every write.
const POLL_EVERY: Duration = Duration::from_millis(500);
/// See [`JobStatus::is_failing`].
const FAILING_AFTER: Duration = Duration::from_secs(30);

/// What decides whether a job may run. Implemented by [`Replica`].
pub trait ClusterState: Send + Sync + 'static {
    /// Returns the current term if this node is the leader.
    fn leader_term(&self) -> Option<u64>;

    /// Returns the feature level that this node has applied.
    fn feature_level(&self) -> Result<u32>;
}

impl ClusterState for Replica {
    fn leader_term(&self) -> Option<u64> {
        let status = self.status();
        (status.role == Role::Leader).then_some(status.term)
    }

    fn feature_level(&self) -> Result<u32> {
        self.level().context("reading the feature level")
    }
}

/// Runs the jobs of one node. Clones share their status.
#[derive(Clone)]
pub struct Runner {
    cluster: Arc<dyn ClusterState>,
    clock: Arc<dyn Clock>,
    statuses: Arc<Mutex<Vec<JobStatus>>>,
}

impl Runner {
    /// `clock` only provides the timestamps in [`JobStatus`]; it does not affect scheduling.
    pub fn new(cluster: impl ClusterState, clock: Arc<dyn Clock>) -> Self {
        Self {
            cluster: Arc::new(cluster),
            clock,
            statuses: Arc::default(),
        }
    }

    /// Starts one task per job. The tasks end after `stop` is cancelled and [`Job::finish`] has returned.
    pub fn spawn(&self, jobs: Vec<Box<dyn Job>>, tasks: &TaskTracker, stop: &CancellationToken) {
        let mut statuses = self.statuses.lock();
        for job in jobs {
            let spec = job.spec();
            let task = Task {
                runner: self.clone(),
                index: statuses.len(),
                job,
                spec,
                has_level: spec.level == 0,
                has_run: false,
                first_failure: Instant::now(),
            };
            statuses.push(JobStatus::new(&spec));
            tasks.spawn(task.run_until(stop.clone()));
        }
    }

    /// Returns the status of all jobs, in the order in which they were started.
    #[must_use]
    pub fn statuses(&self) -> Vec<JobStatus> {
        self.statuses.lock().clone()
    }
}

/// The task of one job.
struct Task {
    runner: Runner,
    /// The job's position in [`Runner::statuses`].
    index: usize,
    job: Box<dyn Job>,
    spec: Spec,
    /// Cached, because feature levels never decrease.
    has_level: bool,
    has_run: bool,
    /// When the current series of failures began.
    first_failure: Instant,
}

impl Task {
    async fn run_until(mut self, stop: CancellationToken) {
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = self.run() => {}
        }
        if self.has_run {
            self.job.finish().await;
        }
    }

    async fn run(&mut self) {
        loop {
            let term = self.term();
            let started = Instant::now();
            let result = match self.blocked(term) {
                Ok(None) => self.work().await,
                Ok(Some(state)) => {
                    self.update(|status| {
                        status.state = state;
                        status.clear_failures();
                    });
                    sleep(POLL_EVERY).await;
                    continue;
                }
                Err(error) => Err(error),
            };
            let due = match result {
                Ok(progress) => {
                    self.record_success();
                    if progress == Progress::More {
                        tokio::task::yield_now().await;
                        continue;
                    }
                    self.spec.interval.map(|interval| started + interval)
                }
                Err(error) => {
                    let failures = self.record_failure(&error);
                    Some(Instant::now() + self.spec.retry_delay(failures))
                }
            };
            self.wait(due, term).await;
        }
    }

    /// Returns the term in which this node is the leader, for a job that depends on it.
    fn term(&self) -> Option<u64> {
        match self.spec.placement {
            Placement::EveryNode => None,
            Placement::Leader => self.runner.cluster.leader_term(),
        }
    }

    /// Returns why the job may not run now, if so.
    fn blocked(&mut self, term: Option<u64>) -> Result<Option<JobState>> {
        if self.spec.placement == Placement::Leader && term.is_none() {
            return Ok(Some(JobState::Standby));
        }
        self.has_level = self.has_level || self.runner.cluster.feature_level()? >= self.spec.level;
        Ok((!self.has_level).then_some(JobState::WaitingForLevel))
    }

    async fn work(&mut self) -> Result<Progress> {
        self.has_run = true;
        self.update(|status| status.state = JobState::Running);
        let result = AssertUnwindSafe(self.job.work()).catch_unwind().await;
        result.unwrap_or_else(|_| Err(anyhow!("the job panicked; the log has the details")))
    }

    /// Waits until `due`, until the job has new work, or until this node's leadership in `term` ends.
    async fn wait(&mut self, due: Option<Instant>, term: Option<u64>) {
        let cluster = &self.runner.cluster;
        let term_ended = async {
            while cluster.leader_term() == term {
                sleep(POLL_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = self.job.wait() => {}
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            () = term_ended, if term.is_some() => {}
        }
    }

    fn record_success(&self) {
        let now = self.runner.clock.now();
        let failures = self.update(|status| {
            let failures = status.consecutive_failures;
            status.state = JobState::Idle;
            status.last_success_ms = Some(now.0);
            status.clear_failures();
            failures
        });
        if failures > 0 {
            tracing::info!(job = self.spec.name, failures, "background job recovered");
        }
    }

    /// Returns the number of consecutive failures.
    fn record_failure(&mut self, error: &anyhow::Error) -> u32 {
        let job = self.spec.name;
        let error = format!("{error:#}");
        let failures = self.update(|status| status.consecutive_failures.saturating_add(1));
        // Only the first failure of a series is a warning, so that an outage does not flood the log.
        if failures == 1 {
            self.first_failure = Instant::now();
            tracing::warn!(job, error, "background job failed; retrying");
        } else {
            tracing::debug!(job, error, failures, "background job failed again");
        }
        let at_ms = self.runner.clock.now().0;
        self.update(|status| {
            status.state = JobState::Idle;
            status.consecutive_failures = failures;
            status.is_failing = self.first_failure.elapsed() >= FAILING_AFTER;
            status.last_error = Some(JobError {
                at_ms,
                message: error,
            });
        });
        failures
    }

    fn update<T>(&self, change: impl FnOnce(&mut JobStatus) -> T) -> T {
        change(&mut self.runner.statuses.lock()[self.index])
    }
}

#[cfg(test)]
mod tests {
    use anyhow::bail;
    use futures_util::future::BoxFuture;
    use model::time::Timestamp;
    use tokio::sync::Notify;

    use super::*;

    /// A fake cluster and clock, and a record of what the job did.
    struct World {
        began: Instant,
        term: Mutex<Option<u64>>,
        level: Mutex<u32>,
        event: Notify,
        /// The start of each run, in seconds.
        runs: Mutex<Vec<u64>>,
        is_finished: Mutex<bool>,
    }

    impl ClusterState for Arc<World> {
        fn leader_term(&self) -> Option<u64> {
            *self.term.lock()
        }

        fn feature_level(&self) -> Result<u32> {
            Ok(*self.level.lock())
        }
    }

    impl Clock for World {
        fn now(&self) -> Timestamp {
            Timestamp(self.since_boot().as_secs() * 1_000)
        }

        fn since_boot(&self) -> Duration {
            self.began.elapsed()
        }
    }

    /// Each run takes one letter of the script: `f`ail, `p`anic, `m`ore or `h`ang. Later runs succeed.
    struct Scripted(Spec, std::str::Chars<'static>, Arc<World>);

    impl Job for Scripted {
        fn spec(&self) -> Spec {
            self.0
        }

        fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
            Box::pin(async move {
                self.2.runs.lock().push(self.2.since_boot().as_secs());
                match self.1.next() {
                    Some('f') => bail!("no luck"),
                    Some('p') => panic!("on purpose"),
                    Some('m') => Ok(Progress::More),
                    Some('h') => std::future::pending().await,
                    _ => Ok(Progress::Done),
                }
            })
        }

        fn wait(&mut self) -> BoxFuture<'_, ()> {
            Box::pin(async move {
                self.2.event.notified().await;
            })
        }

        fn finish(&mut self) -> BoxFuture<'_, ()> {
            Box::pin(async move {
                *self.2.is_finished.lock() = true;
            })
        }
    }

    struct Fixture {
        world: Arc<World>,
        runner: Runner,
        tasks: TaskTracker,
        stop: CancellationToken,
    }

    impl Fixture {
        fn start(spec: Spec, script: &'static str) -> Self {
            let world = Arc::new(World {
                began: Instant::now(),
                term: Mutex::default(),
                level: Mutex::default(),
                event: Notify::new(),
                runs: Mutex::default(),
                is_finished: Mutex::default(),
            });
            let runner = Runner::new(world.clone(), world.clone());
            let tasks = TaskTracker::new();
            let stop = CancellationToken::new();
            let job = Scripted(spec, script.chars(), world.clone());
            runner.spawn(vec![Box::new(job)], &tasks, &stop);
            Self {
                world,
                runner,
                tasks,
                stop,
            }
        }

        /// Advances the paused clock to just after `second`.
        async fn at(&self, second: u64) -> JobStatus {
            sleep_until(self.world.began + Duration::from_millis(second * 1_000 + 100)).await;
            self.runner.statuses().remove(0)
        }

        fn runs(&self) -> Vec<u64> {
            self.world.runs.lock().clone()
        }

        /// Returns whether `finish` was called.
        async fn shut_down(self) -> bool {
            self.stop.cancel();
            self.tasks.close();
            let ended = tokio::time::timeout(POLL_EVERY, self.tasks.wait()).await;
            ended.expect("the task ends");
            *self.world.is_finished.lock()
        }
    }

    const TEN_S: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn a_job_runs_at_startup_while_work_is_pending_periodically_and_on_events() {
        let it = Fixture::start(Spec::every_node("a").every(TEN_S), "mm");
        it.at(13).await;
        it.world.event.notify_one();
        assert_eq!(it.at(24).await.last_success_ms, Some(23_000));
        assert_eq!(it.runs(), [0, 0, 0, 10, 13, 23]);
    }

    #[tokio::test(start_paused = true)]
    async fn retries_back_off_and_only_lasting_failures_count_as_failing() {
        let it = Fixture::start(Spec::every_node("a").every(TEN_S), "pffffff");
        let panicked = it.at(0).await.last_error.unwrap();
        assert!(panicked.message.contains("panicked"), "{panicked:?}");
        assert!(!it.at(34).await.is_failing);
        let failing = it.at(35).await;
        assert!(failing.is_failing);
        assert_eq!(failing.consecutive_failures, 7);
        assert_eq!(failing.last_success_ms, None);
        let recovered = it.at(45).await;
        assert!(!recovered.is_failing);
        assert_eq!(recovered.last_success_ms, Some(45_000));
        let error = recovered.last_error.unwrap();
        assert_eq!((error.at_ms, &*error.message), (35_000, "no luck"));
        assert_eq!(it.runs(), [0, 1, 3, 7, 15, 25, 35, 45]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_job_without_an_interval_is_retried_and_then_waits_for_events() {
        let it = Fixture::start(Spec::every_node("a").first_retry(2 * TEN_S), "ff");
        it.at(1_000).await;
        assert_eq!(it.runs(), [0, 20, 50]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_job_needs_leadership_and_its_level_and_runs_in_each_term() {
        let spec = Spec::leader("a").from_level(2).first_retry(TEN_S);
        let it = Fixture::start(spec, "df");
        assert_eq!(it.at(1).await.state, JobState::Standby);
        *it.world.term.lock() = Some(1);
        assert_eq!(it.at(2).await.state, JobState::WaitingForLevel);
        *it.world.level.lock() = 2;
        assert_eq!(it.at(5).await.state, JobState::Idle);
        *it.world.term.lock() = Some(3);
        assert_eq!(it.at(6).await.consecutive_failures, 1);
        *it.world.term.lock() = None;
        let deposed = it.at(100).await;
        assert_eq!(deposed.state, JobState::Standby);
        assert_eq!(deposed.consecutive_failures, 0);
        assert_eq!(it.runs(), [2, 5]);
    }

    #[tokio::test(start_paused = true)]
    async fn shutdown_cancels_work_and_finishes_only_jobs_that_ran() {
        let hanging = Fixture::start(Spec::every_node("a"), "h");
        assert_eq!(hanging.at(1).await.state, JobState::Running);
        assert!(hanging.shut_down().await);
        let standby = Fixture::start(Spec::leader("a"), "");
        standby.at(1).await;
        assert!(!standby.shut_down().await);
    }
}
