//! Files with hidden parts across an upgrade, a restore and a review.
use model::engine::command::Reply;
use model::engine::level;
use model::engine::record::Video;
use model::error::Rejection;
use model::id::{NodeId, VideoId};
use model::privacy::deletion::DeleteVideo;
use model::privacy::visibility::VideoState;
use model::video::consent::{GiveConsent, TOO_LONG};
use model::video::job::{self, AnnounceTranscoder, JobResult, Task};
use model::video::ladder::Transcoded;
use model::video::media::{Need, RecordCleaning, Status};
use model::video::{self, Publish};

use crate::ladder::finish;
use crate::samples::{blob, properties, rendition};
use crate::world::World;

/// Returns a site at `level` with one video of alice, whose file has this `need`.
fn site(level: u32, need: Need) -> (World, VideoId) {
    let mut world = World::at(1000);
    world.run("", level::raise(level));
    let video = publish(&mut world, need);
    (world, video)
}

/// Registers alice, and publishes her first video.
fn publish(world: &mut World, need: Need) -> VideoId {
    world.register("alice");
    let publish = Publish {
        video: blob("v", "video/mp4"),
        cover: blob("c", "image/jpeg"),
        properties: properties(need),
        ..Publish::default()
    };
    let Reply::Published { video, .. } = world.run("alice", publish.into()) else {
        panic!("the video was rejected");
    };
    video
}

fn upgraded(need: Need) -> (World, VideoId) {
    let (mut world, video) = site(level::V0_12, need);
    world.run("", level::raise(level::LATEST));
    (world, video)
}

fn examine(world: &mut World, video: VideoId, need: Need) -> Reply {
    let cleaning = RecordCleaning {
        video,
        cleaned: None,
        properties: properties(need),
    };
    world.run("", cleaning.into())
}

/// Also checks that the state is consistent.
fn record(world: &World, video: VideoId) -> Video {
    assert_eq!(world.recount().differences, []);
    video::record(&world.memory, video).unwrap().unwrap()
}

#[test]
fn an_ordinary_file_of_an_earlier_release_is_examined_once_and_stays_as_it_is() {
    let (mut world, video) = upgraded(Need::Playable);
    let before = record(&world, video);
    assert_eq!(examine(&mut world, video, Need::Smaller), Reply::Done);
    assert_eq!(record(&world, video), before);
    let repeat = examine(&mut world, video, Need::Undecided);
    assert_eq!(repeat, Reply::Rejected(Rejection::JobTaken));
}

#[test]
fn a_video_from_after_the_upgrade_is_not_examined() {
    let (mut world, _) = upgraded(Need::Nothing);
    let video = world.publish("alice", "next");
    let reply = examine(&mut world, video, Need::Undecided);
    assert_eq!(reply, Reply::Rejected(Rejection::JobTaken));
}

#[test]
fn a_failed_video_is_withheld_and_stays_failed() {
    let mut world = World::at(1000);
    world.run("", level::raise(level::V0_12));
    let transcoder = AnnounceTranscoder {
        node: NodeId(1),
        is_available: true,
    };
    world.run("", transcoder.into());
    let video = publish(&mut world, Need::Playable);
    finish(
        &mut world,
        video,
        Task::Transcode,
        JobResult::Failed(TOO_LONG.to_owned()),
    );
    world.run("", level::raise(level::LATEST));
    examine(&mut world, video, Need::Undecided);
    world.run("alice", GiveConsent { video }.into());

    let record = record(&world, video);
    assert!(record.is_undecided());
    assert_eq!(
        record.media.unwrap().status,
        Status::Failed(TOO_LONG.to_owned())
    );
    let backfill = Task::Backfill.of(record.author, video);
    assert!(job::get(&world.memory, backfill).unwrap().is_none());
}

#[test]
fn an_examined_video_can_be_deleted() {
    let (mut world, video) = upgraded(Need::Nothing);
    examine(&mut world, video, Need::Nothing);
    world.run("alice", DeleteVideo { video }.into());
    assert_eq!(record(&world, video).access.state, VideoState::Deleted);
}

#[test]
fn a_rendition_of_an_earlier_release_stays_published_without_its_original() {
    let (mut world, video) = site(level::V0_12, Need::Smaller);
    let result = JobResult::Renditions(vec![rendition("small")]);
    finish(&mut world, video, Task::Backfill, result);
    world.run("", level::raise(level::LATEST));
    examine(&mut world, video, Need::Undecided);
    let media = record(&world, video).media.unwrap();
    assert!(media.is_withheld() && !media.is_unavailable(), "{media:?}");
    assert_eq!(media.status, Status::Ready);
}

#[test]
fn a_restore_withholds_a_file_again_that_was_transcoded_since() {
    for need in [Need::Exposed, Need::Playable] {
        let (mut world, video) = upgraded(need);
        world.back_up();
        let transcoded = Transcoded {
            properties: properties(Need::Withheld),
            largest: Some(rendition("large").into()),
            ..Transcoded::default()
        };
        let result = JobResult::Transcoded(Box::new(transcoded));
        finish(&mut world, video, Task::Backfill, result);
        assert!(!record(&world, video).is_undecided());
        world.restore();
        assert!(record(&world, video).is_undecided(), "{need:?}");
    }
}

#[test]
fn a_video_that_nobody_could_watch_does_not_end_the_review_of_a_new_account() {
    let (mut world, video) = site(level::LATEST, Need::Undecided);
    world.run("", world.setting("review", "new_accounts"));
    let next = world.publish("alice", "next");
    assert_eq!(record(&world, next).access.state, VideoState::Held);
    world.run("alice", GiveConsent { video }.into());
    assert_eq!(record(&world, video).access.state, VideoState::Held);
}
