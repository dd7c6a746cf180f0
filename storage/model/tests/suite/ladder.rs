//! The order of a video's jobs, withheld uploads, and repeated failures.

use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::id::{NodeId, VideoId};
use model::time::Timestamp;
use model::video::job::{self, ATTEMPTS_MAX, ClaimJob, FinishJob, JobResult, SettleJobs, Task};
use model::video::ladder::{self, QueueJobs, Transcoded};
use model::video::media::{Fragments, Media, Need, Rendition, Status, Trim};
use model::video::viewing::CountViews;
use model::video::{self, BlobRef, Publish, feed};

use crate::samples::{blob, properties};
use crate::world::World;

pub(crate) fn operations() -> [Operation; 2] {
    [trimmed(), retry(VideoId(2))]
}

pub(crate) fn records(out: &mut String) {
    let (mut world, video) = published();
    finish(&mut world, video, Task::Transcode, transcoded());
    finish(
        &mut world,
        video,
        Task::Thumbnail,
        JobResult::Cover(blob("t", "image/jpeg")),
    );
    crate::formats::line(
        out,
        "Video",
        &video::record(&world.memory, video).unwrap().unwrap(),
    );
}

pub(crate) fn add_failure(world: &mut World, author: &str) {
    let video = publish(world, author);
    finish(
        world,
        video,
        Task::Transcode,
        JobResult::Failed("f".to_owned()),
    );
}

pub(crate) fn trimmed() -> Operation {
    Publish {
        video: BlobRef {
            sha256: [72; 32],
            ..blob("whole", "video/mp4")
        },
        cover: blob("poster", "image/png"),
        properties: properties(Need::Withheld),
        is_current: true,
        trim: Trim {
            start_ms: 1,
            end_ms: Some(2),
        },
        ..Publish::default()
    }
    .into()
}

pub(crate) fn retry(video: VideoId) -> Operation {
    QueueJobs {
        video,
        repeats_failed: true,
    }
    .into()
}

pub(crate) fn rendition(codecs: &str) -> Rendition {
    let fragments = Fragments {
        codecs: codecs.to_owned(),
        init_start: 1,
        index: 2..3,
    };
    Rendition {
        fragments: Some(fragments),
        ..crate::samples::rendition(codecs).into()
    }
}

pub(crate) fn added(codecs: &str) -> JobResult {
    JobResult::Added(vec![rendition(codecs)])
}

pub(crate) fn transcoded() -> JobResult {
    JobResult::Transcoded(Box::new(Transcoded {
        properties: properties(Need::Playable),
        largest: Some(rendition("avc1.large")),
        cover: Some(BlobRef {
            bytes: 100_000,
            ..blob("frame", "image/jpeg")
        }),
        needs_smaller: true,
    }))
}

fn publish(world: &mut World, author: &str) -> VideoId {
    match world.run(author, trimmed()) {
        Reply::Published { video, .. } => video,
        other => panic!("{other:?}"),
    }
}

fn published() -> (World, VideoId) {
    let mut world = World::default();
    world.run("", level::raise(level::LATEST));
    world.register("alice");
    let video = publish(&mut world, "alice");
    (world, video)
}

fn claim(world: &mut World, video: VideoId, task: Task) -> job::JobId {
    let job = task.of(
        video::record(&world.memory, video).unwrap().unwrap().author,
        video,
    );
    world.run(
        "",
        ClaimJob {
            job,
            node: NodeId(1),
            lease: 1,
            lease_ms: 0,
        }
        .into(),
    );
    job
}

pub(crate) fn finish(world: &mut World, video: VideoId, task: Task, result: JobResult) {
    let job = claim(world, video, task);
    world.run(
        "",
        FinishJob {
            job,
            lease: 1,
            result,
        }
        .into(),
    );
}

pub(crate) fn state(world: &World, video: VideoId) -> (Media, Vec<Task>) {
    let record = video::record(&world.memory, video).unwrap().unwrap();
    let is_queued = |it: &Task| {
        job::get(&world.memory, it.of(record.author, video))
            .unwrap()
            .is_some()
    };
    (
        record.media.unwrap(),
        Task::ALL.into_iter().filter(is_queued).collect(),
    )
}

#[test]
fn a_withheld_upload_is_never_published_as_it_is() {
    let (mut world, video) = published();
    for _ in 0..=ATTEMPTS_MAX {
        claim(&mut world, video, Task::Transcode);
    }
    assert!(matches!(state(&world, video).0.status, Status::Failed(_)));
    assert_eq!(ladder::failures(&world.memory).count(), 1);
    world.run("", retry(video));
    world.run("", SettleJobs {}.into());
    assert_eq!(state(&world, video).0.status, Status::Processing);
    assert_eq!(feed::before(&world.memory, None, None, 9).unwrap().len(), 0);
    finish(&mut world, video, Task::Backfill, transcoded());
    assert!(state(&world, video).0.is_withheld());
    assert_eq!(
        feed::before(&world.memory, None, None, 9).unwrap()[0]
            .playable()
            .key,
        "avc1.large"
    );
}

#[test]
fn av1_follows_the_smaller_sizes_and_fifty_views() {
    let (mut world, video) = published();
    let watch = |world: &mut World, views| {
        world.run(
            "",
            CountViews {
                batches: (Timestamp(0), Timestamp(0)),
                views: vec![(video, views)],
            }
            .into(),
        );
        state(world, video).1
    };
    finish(&mut world, video, Task::Transcode, transcoded());
    finish(
        &mut world,
        video,
        Task::Thumbnail,
        JobResult::Cover(blob("t", "image/jpeg")),
    );
    finish(&mut world, video, Task::Downscale, added("avc1.small"));
    assert_eq!(watch(&mut world, 49), []);
    assert_eq!(watch(&mut world, 1), [Task::Av1, Task::Refine]);
    finish(&mut world, video, Task::Refine, JobResult::Added(vec![]));
    finish(
        &mut world,
        video,
        Task::Av1,
        JobResult::Failed("f".to_owned()),
    );
    assert_eq!(watch(&mut world, 1), [], "only an operator repeats it");
    world.run("", retry(video));
    let mut av1 = rendition("av01");
    av1.file.bytes -= 1;
    finish(&mut world, video, Task::Av1, JobResult::Added(vec![av1]));
    assert!(state(&world, video).0.renditions[2].is_av1());
    assert_eq!(watch(&mut world, 1), []);
}
