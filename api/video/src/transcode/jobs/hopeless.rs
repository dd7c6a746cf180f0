//! Finds the jobs for which no node has room. A worker claims such a job nevertheless, so that it uses up its attempts,
//! and its video and the jobs behind it stop waiting.
use std::collections::BTreeMap;
use std::time::Duration;

use model::engine::view::View;
use model::error::Fault;
use model::id::{NodeId, UserId};
use model::time;
use model::video::job::{self, JobId, Task};
use tokio::time::Instant;

/// A younger job is left to other nodes.
const AGE_MIN_MS: u64 = 3_600_000;
/// A shortage must last this long for each attempt, because the room changes with the load.
const SHORTAGE_MIN: Duration = Duration::from_mins(10);
/// The limit on the jobs that are watched, and on those that are searched for a lease.
const JOBS_MAX: usize = 2_000;

/// The jobs that one worker has found too large for its node.
pub(super) struct Oversized {
    node: NodeId,
    since: BTreeMap<JobId, Instant>,
}

impl Oversized {
    pub(super) fn new(node: NodeId) -> Self {
        Self {
            node,
            since: BTreeMap::new(),
        }
    }

    /// Records that a job of this age lacks room, and returns whether it should be claimed.
    pub(super) fn is_hopeless(
        &mut self,
        view: &impl View,
        job: JobId,
        age_ms: u64,
    ) -> Result<bool, Fault> {
        if self.since.len() < JOBS_MAX {
            self.since.entry(job).or_insert_with(Instant::now);
        }
        let since = self.since.get(&job);
        Ok(since.is_some_and(|it| it.elapsed() >= SHORTAGE_MIN)
            && age_ms >= AGE_MIN_MS
            && !self.runs_elsewhere(view, job.task)?)
    }

    /// Records that a job fits, or was claimed.
    pub(super) fn forget(&mut self, job: JobId) {
        self.since.remove(&job);
    }

    pub(super) fn forget_finished(&mut self, view: &impl View) -> Result<(), Fault> {
        for job in Vec::from_iter(self.since.keys().copied()) {
            if job::get(view, job)?.is_none() {
                self.forget(job);
            }
        }
        Ok(())
    }

    /// Returns whether another node works on a job of `task`. It may have more room, and take a waiting one next.
    fn runs_elsewhere(&self, view: &impl View, task: Task) -> Result<bool, Fault> {
        let now = time::request_time(view)?;
        for entry in job::list(view, task, UserId(0)).take(JOBS_MAX) {
            let (_, job) = entry?;
            if job.valid_lease(now).is_some_and(|it| it.node != self.node) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use model::engine::key::{Key as _, QueuedJob};
    use model::engine::memory::Memory;
    use model::engine::record::Record as _;
    use model::id::VideoId;
    use model::time::Timestamp;
    use model::video::job::{Job, Lease};
    use tokio::time::advance;

    use super::*;

    const OWN: NodeId = NodeId(1);

    /// Queues a job, on which `worker` works.
    fn queue(memory: &mut Memory, video: u64, worker: Option<NodeId>) -> JobId {
        let key = QueuedJob {
            task: Task::Backfill,
            author: UserId(1),
            video: VideoId(video),
        };
        let lease = worker.map(|node| Lease {
            id: 1,
            node,
            length_ms: 1,
            expires: Timestamp(u64::MAX),
            percent: 0,
        });
        let job = Job {
            queued: Timestamp(0),
            cover_ms: None,
            attempts: 0,
            lease,
        };
        memory.commit([(key.encode(), Some(job.encode()))].into());
        key.task.of(key.author, key.video)
    }

    #[tokio::test(start_paused = true)]
    async fn each_job_waits_for_its_own_lasting_shortage_however_busy_the_node_is() {
        let mut memory = Memory::default();
        let [first, second] = [1, 2].map(|video| queue(&mut memory, video, None));
        let small = queue(&mut memory, 3, Some(OWN));
        let mut oversized = Oversized::new(OWN);
        let search = |oversized: &mut Oversized, memory: &Memory, age_ms| {
            oversized.forget_finished(memory).unwrap();
            oversized.forget(small);
            [first, second].map(|job| oversized.is_hopeless(memory, job, age_ms).unwrap())
        };
        assert_eq!(search(&mut oversized, &memory, AGE_MIN_MS), [false; 2]);
        advance(SHORTAGE_MIN).await;
        assert_eq!(search(&mut oversized, &memory, AGE_MIN_MS - 1), [false; 2]);
        assert_eq!(search(&mut oversized, &memory, AGE_MIN_MS), [true; 2]);
        oversized.forget(first);
        assert_eq!(search(&mut oversized, &memory, AGE_MIN_MS), [false, true]);

        queue(&mut memory, 3, Some(NodeId(2)));
        assert_eq!(search(&mut oversized, &memory, AGE_MIN_MS), [false; 2]);
        oversized.forget_finished(&Memory::default()).unwrap();
        assert!(oversized.since.is_empty());
    }
}
