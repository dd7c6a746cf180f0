//! What workers and the leader do in the background, for the tests of remixes.
use model::engine::command::Reply;
use model::federation::review::{self as posts, ReviewPosts};
use model::id::{NodeId, UserId};
use model::moderation::copies::Fingerprint;
use model::privacy::purge::{self, Part, Purge, PurgeId};
use model::video::BlobRef;
use model::video::job::{self, ClaimJob, FinishJob, JobId, JobResult, Task};
use model::video::ladder::Transcoded;
use model::video::media::{Need, Rendition};
use model::video::remix::review::{self, ReviewRemixes};

use super::file;
use crate::samples::{properties, rendition};
use crate::world::World;

/// Returns all queued jobs.
pub(crate) fn jobs(world: &World) -> Vec<JobId> {
    let of_task = |task| job::list(&world.memory, task, UserId(0));
    let listed = Task::ALL.into_iter().flat_map(of_task);
    listed.map(|it| it.unwrap().0).collect()
}

/// Takes a lease that expires at once.
pub(crate) fn claim(world: &mut World, job: JobId, lease: u64) -> Reply {
    let claim = ClaimJob {
        job,
        node: NodeId(1),
        lease,
        lease_ms: 0,
    };
    world.run("", claim.into())
}

/// Returns a result whose files and captions have `name`, followed by a dot.
pub(crate) fn result(task: Task, name: &str) -> JobResult {
    let video = |suffix| Rendition {
        file: file(&format!("{name}.{suffix}")),
        ..rendition("").into()
    };
    // It is large enough to need a thumbnail.
    let cover = BlobRef {
        bytes: 100_000,
        ..file(&format!("{name}.cover"))
    };
    match task {
        Task::Transcode | Task::Backfill => JobResult::Transcoded(Box::new(Transcoded {
            properties: properties(Need::Nothing),
            largest: Some(video("large")),
            cover: Some(cover),
            needs_smaller: true,
        })),
        Task::Cover => JobResult::Cover(cover),
        Task::Thumbnail => JobResult::Cover(file(&format!("{name}.thumbnail"))),
        Task::Downscale | Task::Av1 | Task::Refine => JobResult::Added(vec![video("small")]),
        Task::Fingerprint => JobResult::Fingerprint(Fingerprint::new(vec![[1; 32]; 2])),
        Task::Compare => JobResult::Compared(None),
        Task::Transcribe => JobResult::Transcript(crate::details::captions(
            "en",
            Some(&format!("{name}.text")),
        )),
    }
}

/// Finishes all jobs, including those that they queue, and returns their tasks.
pub(crate) fn finish_jobs(world: &mut World) -> Vec<Task> {
    let mut tasks = Vec::new();
    while let Some(&job) = jobs(world).first() {
        let lease = world.now;
        let result = result(job.task, &lease.to_string());
        assert_eq!(claim(world, job, lease), Reply::Done);
        assert_eq!(
            world.run("", FinishJob { job, lease, result }.into()),
            Reply::Done
        );
        tasks.push(job.task);
    }
    tasks
}

/// Returns the next purge of each part that need not wait.
pub(crate) fn purges(world: &World) -> Vec<PurgeId> {
    let next = |part| purge::next(&world.memory, part, UserId(0)).unwrap();
    Part::ALL.into_iter().filter_map(next).collect()
}

/// Finishes all reviews, and the purges that need not wait.
pub(crate) fn settle(world: &mut World) {
    let limit = 200;
    for _ in 0..1_000 {
        let operation = if review::is_due(&world.memory).unwrap() {
            ReviewRemixes { limit }.into()
        } else if posts::is_due(&world.memory).unwrap() {
            ReviewPosts { limit }.into()
        } else if let Some(&id) = purges(world).first() {
            Purge { id, limit }.into()
        } else {
            return;
        };
        assert_eq!(world.run("", operation), Reply::Done);
    }
    panic!("the reviews and purges do not end");
}
