//! The release of originals.
use model::cluster::backup::{BackupEvent, CompletedBackup, ReportBackup};
use model::engine::command::Reply;
use model::engine::level;
use model::engine::record::Video;
use model::engine::sweep::RetireBlob;
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::{Subject, bar, queue};
use model::privacy::deletion::DeleteVideo;
use model::time::Timestamp;
use model::video::job::{JobResult, Task};
use model::video::ladder::Transcoded;
use model::video::media::{Need, RecordCleaning, Trim};
use model::video::original::{self, ConfirmRenditions};
use model::video::replaced::HoldBlobs;
use model::video::{self, BlobRef, Publish};

use crate::ladder::finish;
use crate::moderation::{decide, report};
use crate::samples::{blob, properties, rendition};
use crate::world::World;

const SETTING: &str = "media.release_originals_after";
const ORIGINAL: &str = "original";
const CHECKSUM: [u8; 32] = [73; 32];
const REJECTED: Reply = Reply::Rejected(Rejection::JobTaken);

/// Leaves a video of `author` whose renditions are verified.
pub(crate) fn add_data(world: &mut World, author: &str) -> VideoId {
    let video = publish(world, author);
    transcode(world, video);
    downscale(world, video);
    release_after(world, "1d");
    assert_eq!(confirm(world, video), Reply::Done);
    video
}

fn publish(world: &mut World, author: &str) -> VideoId {
    let publish = Publish {
        video: BlobRef {
            sha256: CHECKSUM,
            ..blob(ORIGINAL, "video/quicktime")
        },
        cover: blob("original.jpg", "image/jpeg"),
        properties: properties(Need::Withheld),
        is_current: true,
        trim: Trim {
            start_ms: 1,
            end_ms: Some(2),
        },
        ..Publish::default()
    };
    match world.run(author, publish.into()) {
        Reply::Published { video, .. } => video,
        other => panic!("{other:?}"),
    }
}

fn transcode(world: &mut World, video: VideoId) {
    let transcoded = Transcoded {
        properties: properties(Need::Withheld),
        largest: Some(rendition("largest").into()),
        cover: None,
        needs_smaller: true,
    };
    let result = JobResult::Transcoded(Box::new(transcoded));
    finish(world, video, Task::Transcode, result);
}

fn downscale(world: &mut World, video: VideoId) {
    let result = JobResult::Added(vec![rendition("smaller").into()]);
    finish(world, video, Task::Downscale, result);
}

pub(crate) fn release_after(world: &mut World, value: &str) {
    let change = world.setting(SETTING, value);
    world.run("", change);
}

pub(crate) fn confirm(world: &mut World, video: VideoId) -> Reply {
    let reply = world.run("", ConfirmRenditions { video }.into());
    assert_eq!(world.recount().differences, []);
    reply
}

fn record(world: &World, video: VideoId) -> Video {
    video::record(&world.memory, video).unwrap().unwrap()
}

fn releasable_bytes(world: &World) -> u64 {
    queue::site_counts(&world.memory).unwrap().releasable_bytes
}

/// Returns a site on which alice has published a video.
fn published() -> (World, UserId, VideoId) {
    let mut world = World::at(1_000);
    world.run("", level::raise(level::LATEST));
    let alice = world.register("alice");
    world.register("bob");
    let video = publish(&mut world, "alice");
    (world, alice, video)
}

/// Like [`published`], but the video has all its renditions.
fn converted() -> (World, UserId, VideoId) {
    let (mut world, alice, video) = published();
    transcode(&mut world, video);
    downscale(&mut world, video);
    (world, alice, video)
}

#[test]
fn originals_are_kept_by_default() {
    let (mut world, _, video) = converted();
    assert_eq!(confirm(&mut world, video), REJECTED);
    assert_eq!(releasable_bytes(&world), record(&world, video).video.bytes);
}

#[test]
fn an_original_is_released_only_after_all_renditions_exist() {
    let (mut world, _, video) = published();
    release_after(&mut world, "0d");
    assert_eq!(confirm(&mut world, video), REJECTED);
    transcode(&mut world, video);
    assert_eq!(confirm(&mut world, video), REJECTED);
    downscale(&mut world, video);
    assert_eq!(confirm(&mut world, video), Reply::Done);

    let released = record(&world, video);
    assert_eq!(released.source().key, "largest");
    assert!(released.blobs().all(|it| it.key != ORIGINAL));
    assert_eq!(released.media.unwrap().trim, Trim::default());
    assert_eq!(releasable_bytes(&world), 0);
    assert_eq!(confirm(&mut world, video), REJECTED);
}

#[test]
fn an_upload_that_needs_no_rendition_is_kept() {
    let (mut world, ..) = published();
    let plain = Publish {
        video: blob("plain", "video/mp4"),
        cover: blob("plain.jpg", "image/jpeg"),
        is_current: true,
        ..Publish::default()
    };
    let Reply::Published { video, .. } = world.run("alice", plain.into()) else {
        panic!("it was not published");
    };
    release_after(&mut world, "0d");
    assert_eq!(confirm(&mut world, video), REJECTED);
}

#[test]
fn the_delay_counts_from_the_first_verification_and_ignores_a_wrong_clock() {
    let (mut world, _, video) = converted();
    release_after(&mut world, "1d");
    // Request time gains at most a minute with each command.
    for _ in 0..24 * 60 {
        world.now += 5 * 60_000;
        let reply = world.run("", ConfirmRenditions { video }.into());
        assert_eq!(reply, Reply::Done);
        assert_eq!(record(&world, video).source().key, ORIGINAL);
    }
    world.now += 60_000;
    confirm(&mut world, video);
    assert_eq!(record(&world, video).source().key, "largest");
}

#[test]
fn moderation_keeps_an_original() {
    let (_, alice, video) = converted();
    let user = Subject::User(alice);
    let post = Subject::Video(video);
    for (actor, operation) in [
        ("bob", report(post)),
        ("bob", report(user)),
        ("", decide(user, Measure::LegalHold)),
        ("", decide(user, Measure::Suspend(None))),
        ("", decide(post, Measure::Hold)),
        ("", decide(post, Measure::TakeDown)),
        ("alice", DeleteVideo { video }.into()),
    ] {
        let (mut world, ..) = converted();
        release_after(&mut world, "1d");
        assert_eq!(confirm(&mut world, video), Reply::Done);
        world.run(actor, operation.clone());
        release_after(&mut world, "0d");
        assert_eq!(confirm(&mut world, video), REJECTED, "{operation:?}");
        assert_eq!(releasable_bytes(&world), 0, "{operation:?}");
    }
}

#[test]
fn a_takedown_still_bars_a_released_original() {
    let (mut world, _, video) = converted();
    release_after(&mut world, "0d");
    confirm(&mut world, video);
    world.run("", decide(Subject::Video(video), Measure::TakeDown));
    assert_eq!(bar::on_file(&world.memory, CHECKSUM).count(), 1);
    assert_eq!(world.recount().differences, []);
}

#[test]
fn a_backup_keeps_a_released_original_and_restores_it() {
    let (mut world, _, video) = converted();
    let hold = HoldBlobs {
        location: "/backups".to_owned(),
        node: None,
        oldest: Some(Timestamp(world.now)),
    };
    world.run("", hold.into());
    world.back_up();
    release_after(&mut world, "0d");
    confirm(&mut world, video);
    let key = ORIGINAL.to_owned();
    let retired = world.run("", RetireBlob { key }.into());
    assert_eq!(retired, Reply::Swept { removed: 0 });
    world.restore();
    assert_eq!(record(&world, video).source().key, ORIGINAL);
}

#[test]
fn backups_that_copy_videos_get_the_original_first() {
    let back_up = |world: &mut World| {
        let backup = CompletedBackup {
            location: "/backups".to_owned(),
            name: "b".to_owned(),
            index: world.log.len() as u64,
            written: Timestamp(world.now),
            has_blobs: true,
        };
        let events = vec![BackupEvent::Completed {
            backup,
            is_scheduled: true,
        }];
        world.run("", ReportBackup { events }.into());
    };
    for has_earlier_backup in [true, false] {
        let (mut world, _, video) = converted();
        let change = world.setting("backup.to", "/backups");
        world.run("", change);
        if has_earlier_backup {
            back_up(&mut world);
        }
        release_after(&mut world, "0d");
        confirm(&mut world, video);
        confirm(&mut world, video);
        assert_eq!(record(&world, video).source().key, ORIGINAL);
        back_up(&mut world);
        confirm(&mut world, video);
        assert_eq!(record(&world, video).source().key, "largest");
    }
}

#[test]
fn a_restore_does_not_turn_the_release_on_again() {
    let (mut world, ..) = converted();
    release_after(&mut world, "0d");
    world.back_up();
    release_after(&mut world, "never");
    world.restore();
    assert_eq!(original::retention_ms(&world.memory), Ok(None));
}

#[test]
fn a_restore_withholds_an_uncleaned_file_only_if_its_released_copy_was_withheld() {
    for was_withheld in [false, true] {
        let (mut world, ..) = published();
        let video = world.publish("alice", "import");
        world.remove_media(video);
        world.back_up();
        let cleaning = RecordCleaning {
            video,
            cleaned: Some(blob("cleaned", "video/mp4")),
            properties: properties(Need::Smaller),
        };
        world.run("", cleaning.into());
        let need = [Need::Smaller, Need::Withheld][usize::from(was_withheld)];
        let transcoded = Transcoded {
            properties: properties(need),
            largest: Some(rendition("largest").into()),
            ..Transcoded::default()
        };
        let result = JobResult::Transcoded(Box::new(transcoded));
        finish(&mut world, video, Task::Backfill, result);
        release_after(&mut world, "0d");
        assert_eq!(confirm(&mut world, video), Reply::Done);

        world.restore();
        let restored = record(&world, video);
        assert_eq!(restored.source().key, "import.mp4");
        let need = restored.media.map(|it| it.original.need);
        assert_eq!(need, was_withheld.then_some(Need::Withheld));
    }
}
