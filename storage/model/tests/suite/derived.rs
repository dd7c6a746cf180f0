//! Files that are made again: with fewer bytes for a popular video, or after their loss.

use model::cluster::bucket;
use model::engine::command::{Operation, Reply};
use model::engine::key::Key as _;
use model::engine::read::Read as _;
use model::engine::record::Record as _;
use model::engine::sweep::RetireBlob;
use model::engine::{key, level};
use model::error::Rejection;
use model::id::{NodeId, VideoId};
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::privacy::deletion::DeleteVideo;
use model::time::Timestamp;
use model::video::job::{AnnounceTranscoder, JobResult, Task};
use model::video::ladder::Transcoded;
use model::video::media::{ChooseCover, Rendition};
use model::video::remake::{self, ConfirmFile, RemakeFile};
use model::video::viewing::CountViews;
use model::video::{self, popular};

use crate::ladder::{finish, rendition, state, transcoded, trimmed};
use crate::original::{confirm, release_after};
use crate::samples::blob;
use crate::world::World;

const REJECTED: Reply = Reply::Rejected(Rejection::JobTaken);

pub(crate) fn remake(key: &str) -> Operation {
    let key = key.to_owned();
    RemakeFile { key }.into()
}

pub(crate) fn confirm_file(key: &str) -> Operation {
    let key = key.to_owned();
    ConfirmFile { key }.into()
}

pub(crate) fn records(out: &mut String) {
    crate::formats::line(out, "Option<Rendition>", &Some(rendition("avc1")));
}

/// Leaves a popular video of `author` whose chosen cover is lost. Its renditions are verified, and its jobs have kept no
/// file.
pub(crate) fn add_data(world: &mut World, author: &str) {
    let video = crate::original::add_data(world, author);
    watch(world, video);
    for task in [Task::Refine, Task::Av1] {
        finish(world, video, task, JobResult::Added(Vec::new()));
    }
    let time_ms = 700;
    world.run(author, ChooseCover { video, time_ms }.into());
    finish_cover(world, video, "chosen frame");
    // Without its job, which is stored only once, and so could go missing unnoticed.
    let key = "chosen frame".to_owned();
    let lost = (key::LostBlob { key }.encode(), Some(().encode()));
    world.memory.commit([lost].into());
}

fn finish_cover(world: &mut World, video: VideoId, key: &str) {
    let cover = JobResult::Cover(blob(key, "image/jpeg"));
    finish(world, video, Task::Cover, cover);
}

fn watch(world: &mut World, video: VideoId) {
    let batches = (Timestamp(0), Timestamp(0));
    let views = vec![(video, 50)];
    world.run("", CountViews { batches, views }.into());
}

/// Its key is also its codec.
fn file(key: &str, width: u32, bytes: u64) -> Rendition {
    let mut it = rendition(key);
    it.width = width;
    it.height = width / 2;
    it.file.bytes = bytes;
    it.file.sha256 = [key.bytes().fold(0, u8::wrapping_add); 32];
    it
}

fn add(world: &mut World, video: VideoId, task: Task, files: &[Rendition]) {
    finish(world, video, task, JobResult::Added(files.to_vec()));
}

/// Returns a popular, withheld video with three sizes, of which the largest has 300 bytes.
fn converted(level: u32) -> (World, VideoId) {
    let mut world = World::at_level(1_000, level);
    world.register("alice");
    let Reply::Published { video, .. } = world.run("alice", trimmed()) else {
        panic!("not published");
    };
    let node = NodeId(1);
    let is_available = true;
    world.run("", AnnounceTranscoder { node, is_available }.into());
    finish(&mut world, video, Task::Transcode, transcoded());
    let thumbnail = JobResult::Cover(blob("thumbnail", "image/jpeg"));
    finish(&mut world, video, Task::Thumbnail, thumbnail);
    let smaller = [file("avc1.medium", 640, 9), file("avc1.small", 320, 9)];
    add(&mut world, video, Task::Downscale, &smaller);
    watch(&mut world, video);
    (world, video)
}

/// Returns the keys of the renditions and the queued tasks, after a recount.
fn summary(world: &World, video: VideoId) -> (String, Vec<Task>) {
    assert_eq!(world.recount().differences, []);
    let (media, tasks) = state(world, video);
    let keys = media.renditions.into_iter().map(|it| it.file.key);
    (Vec::from_iter(keys).join(" ").replace("avc1.", ""), tasks)
}

#[test]
fn a_popular_video_keeps_only_files_that_are_smaller_and_gets_each_job_once() {
    for (refined, av1, expected) in [
        (299, 298, "refined medium small av01"),
        (299, 299, "refined medium small"),
        (300, 299, "large medium small av01"),
        (300, 300, "large medium small"),
    ] {
        let mut results = [
            (Task::Refine, file("avc1.refined", 1280, refined)),
            (Task::Av1, file("av01", 1280, av1)),
        ];
        for _ in 0..2 {
            let (mut world, video) = converted(level::LATEST);
            crate::moderation::take_down(&mut world, video);
            for (task, file) in results.clone() {
                add(&mut world, video, task, &[file]);
            }
            assert_eq!(summary(&world, video).0, expected);
            results.reverse();
        }
        let (mut world, video) = converted(level::LATEST);
        for (task, file) in results {
            add(&mut world, video, task, &[file]);
        }
        watch(&mut world, video);
        assert_eq!(summary(&world, video), (expected.to_owned(), vec![]));
    }
}

#[test]
fn a_video_of_the_previous_release_is_refined_and_loses_av1_that_is_larger() {
    let (mut world, video) = converted(level::PREVIOUS);
    assert_eq!(summary(&world, video).1, [Task::Av1]);
    add(&mut world, video, Task::Av1, &[file("av01", 1280, 400)]);
    assert_eq!(summary(&world, video).0, "large medium small av01");
    world.run("", level::raise(level::LATEST));
    watch(&mut world, video);
    let refined = file("avc1.refined", 1280, 200);
    add(&mut world, video, Task::Refine, &[refined]);
    watch(&mut world, video);
    let expected = ("refined medium small".to_owned(), vec![]);
    assert_eq!(summary(&world, video), expected);
}

#[test]
fn a_superseded_rendition_is_named_until_its_blob_is_retired() {
    let (mut world, video) = converted(level::LATEST);
    let refined = file("avc1.refined", 1280, 200);
    add(&mut world, video, Task::Refine, &[refined]);
    let superseded = |world: &World| popular::superseded(&world.memory, video).unwrap();
    release_after(&mut world, "0d");
    assert_eq!(confirm(&mut world, video), Reply::Done);
    let key = superseded(&world).unwrap().file.key;
    assert_eq!(key, "avc1.large");
    world.run("", RetireBlob { key }.into());
    assert_eq!(superseded(&world), None);
}

#[test]
fn a_takedown_bars_the_files_that_viewers_got_before_they_were_made_again() {
    let (mut world, video) = converted(level::LATEST);
    let barred = |world: &World| {
        summary(world, video);
        world
            .memory
            .read(&key::BarOf { video })
            .unwrap()
            .unwrap()
            .files
    };
    let first = state(&world, video).0.renditions[0].file.sha256;
    add(
        &mut world,
        video,
        Task::Refine,
        &[file("avc1.refined", 1280, 200)],
    );
    crate::moderation::take_down(&mut world, video);
    let before = barred(&world);
    assert!(before.contains(&first));
    assert_eq!(world.run("", remake("avc1.refined")), Reply::Done);
    assert_eq!(barred(&world), before);
    let again = Transcoded {
        largest: Some(file("avc1.again", 1280, 300)),
        ..Transcoded::default()
    };
    finish(
        &mut world,
        video,
        Task::Backfill,
        JobResult::Transcoded(Box::new(again)),
    );
    assert!(barred(&world).is_superset(&before) && barred(&world) != before);
}

#[test]
fn without_its_original_a_video_is_not_refined_and_its_largest_rendition_has_no_source() {
    let (mut world, video) = converted(level::LATEST);
    release_after(&mut world, "0d");
    assert_eq!(confirm(&mut world, video), Reply::Done);
    watch(&mut world, video);
    assert_eq!(summary(&world, video).1, [Task::Av1]);
    assert_eq!(world.run("", remake("avc1.large")), REJECTED);
    assert_eq!(world.run("", remake("avc1.small")), Reply::Done);
}

#[test]
fn a_lost_file_leaves_its_video_and_queues_the_job_that_makes_it() {
    let all = "large medium small av01";
    for (lost, source, task, left) in [
        ("avc1.large", "whole", Task::Backfill, "medium small av01"),
        (
            "avc1.medium",
            "avc1.large",
            Task::Downscale,
            "large small av01",
        ),
        ("av01", "whole", Task::Av1, "large medium small"),
        ("frame", "avc1.large", Task::Cover, all),
        ("thumbnail", "frame", Task::Thumbnail, all),
    ] {
        let (mut world, video) = converted(level::LATEST);
        add(&mut world, video, Task::Refine, &[]);
        add(&mut world, video, Task::Av1, &[file("av01", 1280, 9)]);
        let found = remake::derivation(&world.memory, lost).unwrap().unwrap();
        assert_eq!(found.source.key, source);
        assert_eq!(world.run("", remake(lost)), Reply::Done);
        assert_eq!(summary(&world, video), (left.to_owned(), vec![task]));
        assert_eq!(world.run("", remake("whole")), REJECTED);
    }
}

#[test]
fn the_frame_of_a_chosen_cover_is_known_until_the_video_is_deleted() {
    let (mut world, video) = converted(level::LATEST);
    let frame = |world: &World| {
        summary(world, video);
        remake::cover_frame(&world.memory, video).unwrap()
    };
    let choose = |time_ms| ChooseCover { video, time_ms }.into();
    world.run("alice", choose(700));
    assert_eq!(frame(&world), None);
    finish_cover(&mut world, video, "chosen");
    assert_eq!(world.run("", remake("chosen")), Reply::Done);
    finish_cover(&mut world, video, "again");
    assert_eq!(frame(&world), Some(700));

    world.run("alice", choose(800));
    let failure = JobResult::Failed("f".to_owned());
    finish(&mut world, video, Task::Cover, failure);
    assert_eq!(frame(&world), Some(700));
    world.run("alice", choose(900));
    finish_cover(&mut world, video, "another");
    assert_eq!(frame(&world), Some(900));
    world.run("alice", DeleteVideo { video }.into());
    assert_eq!(frame(&world), None);
}

#[test]
fn a_cover_that_could_not_be_made_again_is_not_tried_until_its_author_chooses_one() {
    let (mut world, video) = converted(level::LATEST);
    assert_eq!(world.run("", remake("frame")), Reply::Done);
    let failure = JobResult::Failed("f".to_owned());
    finish(&mut world, video, Task::Cover, failure);
    summary(&world, video);
    assert_eq!(world.run("", remake("frame")), REJECTED);
    let time_ms = 700;
    world.run("alice", ChooseCover { video, time_ms }.into());
    finish_cover(&mut world, video, "chosen");
    assert_eq!(world.run("", remake("chosen")), Reply::Done);
}

#[test]
fn a_size_that_is_made_again_takes_its_place() {
    let (mut world, video) = converted(level::LATEST);
    add(&mut world, video, Task::Av1, &[file("av01", 1280, 9)]);
    world.run("", remake("avc1.medium"));
    let again = file("avc1.again", 640, 9);
    add(&mut world, video, Task::Downscale, &[again]);
    assert_eq!(summary(&world, video).0, "large again small av01");
}

#[test]
fn a_withheld_upload_is_not_served_while_its_renditions_are_made_again() {
    let (mut world, video) = converted(level::LATEST);
    for lost in ["avc1.small", "avc1.large", "avc1.medium"] {
        assert_eq!(world.run("", remake(lost)), Reply::Done);
    }
    let expected = ("medium".to_owned(), vec![Task::Backfill]);
    assert_eq!(summary(&world, video), expected);
    let record = video::record(&world.memory, video).unwrap().unwrap();
    assert!(record.media.unwrap().is_withheld());

    let failure = JobResult::Failed("f".to_owned());
    finish(&mut world, video, Task::Backfill, failure);
    assert_eq!(world.run("", remake("avc1.medium")), REJECTED);
}

#[test]
fn a_legal_hold_keeps_no_file_that_was_lost_and_made_again() {
    for is_held_before in [true, false] {
        let (mut world, video) = converted(level::LATEST);
        let record = video::record(&world.memory, video).unwrap().unwrap();
        let hold = crate::moderation::decide(Subject::User(record.author), Measure::LegalHold);
        if is_held_before {
            world.run("", hold.clone());
        }
        // The last two stay in the video until their jobs have finished.
        let lost = ["avc1.small", "avc1.large", "avc1.medium", "frame"];
        for key in lost {
            assert_eq!(world.run("", remake(key)), Reply::Done);
        }
        summary(&world, video);
        let again = Transcoded {
            largest: Some(file("avc1.again", 1280, 300)),
            ..Transcoded::default()
        };
        let again = JobResult::Transcoded(Box::new(again));
        finish(&mut world, video, Task::Backfill, again);
        finish_cover(&mut world, video, "again");
        world.run("", hold);

        assert_eq!(summary(&world, video).0, "again");
        for key in lost {
            assert!(!bucket::is_used(&world.memory, key).unwrap(), "{key}");
        }
        assert!(bucket::is_used(&world.memory, "poster").unwrap());
    }
}

#[test]
fn a_legal_hold_keeps_a_lost_file_that_was_put_back() {
    let (mut world, video) = converted(level::LATEST);
    let record = video::record(&world.memory, video).unwrap().unwrap();
    let hold = crate::moderation::decide(Subject::User(record.author), Measure::LegalHold);
    for operation in [remake("frame"), confirm_file("frame"), hold] {
        world.run("", operation);
    }
    finish_cover(&mut world, video, "again");
    summary(&world, video);
    assert!(bucket::is_used(&world.memory, "frame").unwrap());
}
