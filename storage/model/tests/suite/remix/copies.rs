//! Which videos are copies of a stitch that was taken down. Each scene has one frame.
use model::engine::command::Reply;
use model::engine::level;
use model::id::VideoId;
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::moderation::copies::{self, Fingerprint, FrameHash};
use model::privacy::deletion::DeleteVideo;
use model::video::job::{JobResult, Task};
use model::video::ladder::QueueJobs;
use sha2::{Digest as _, Sha256};

use super::{add_remix, upload, work};
use crate::ladder::finish;
use crate::moderation::decide;
use crate::world::World;

/// Each differs from the others in about half of its bits.
fn frames(scenes: &str) -> Vec<FrameHash> {
    scenes
        .bytes()
        .map(|it| Sha256::digest([it]).into())
        .collect()
}

fn hashed(scenes: &str) -> JobResult {
    JobResult::Fingerprint(Fingerprint::new(frames(scenes)))
}

/// Takes down a stitch whose source lasts six frames. Returns an earlier video that allows no remixes, the source and the
/// stitch.
fn take_down_stitch(level: u32, result: JobResult) -> (World, [VideoId; 3]) {
    let mut world = World::at(1_000);
    world.run("", level::raise(level));
    world.register("walker");
    let mut publish = upload("walk", None);
    publish.details.permissions.allows_remixes = None;
    let Reply::Published { video, .. } = world.run("walker", publish.into()) else {
        panic!("the video was not published");
    };
    let [source, stitch] = add_remix(&mut world);
    world.run("", decide(Subject::Video(stitch), Measure::TakeDown));
    finish(&mut world, stitch, Task::Fingerprint, result);
    (world, [video, source, stitch])
}

pub(super) fn stored_sample() -> Fingerprint {
    let (world, _) = take_down_stitch(level::V0_14, hashed("a"));
    copies::next(&world.memory, VideoId(0)).unwrap().unwrap().1
}

fn is_copy(world: &World, video: VideoId, scenes: &str) -> bool {
    assert_eq!(world.recount().differences, []);
    let (original, fingerprint) = copies::next(&world.memory, VideoId(0)).unwrap().unwrap();
    copies::is_copy(
        &world.memory,
        video,
        &frames(scenes),
        original,
        &fingerprint,
    )
    .unwrap()
}

#[test]
fn the_own_part_and_the_whole_stitch_are_copies() {
    let (world, [_, source, _]) = take_down_stitch(level::LATEST, hashed("abc"));
    let found = ["abc", "Sab", "S", "STa"].map(|it| is_copy(&world, source, it));
    assert_eq!(found, [true, true, false, false]);
}

#[test]
fn a_fingerprint_of_the_mixed_picture_is_made_again_once() {
    let failed = JobResult::Failed("undecodable".to_owned());
    for (result, knows_more) in [(hashed("abcd"), true), (failed, false)] {
        let (mut world, [_, source, video]) = take_down_stitch(level::V0_13, hashed("STUVWXabc"));
        assert!(!is_copy(&world, source, "ST"));
        let queue = QueueJobs {
            video,
            repeats_failed: false,
        };
        let queued = |removed| Reply::Swept { removed };
        assert_eq!(world.run("", queue.clone().into()), queued(0));
        world.run("", level::raise(level::LATEST));
        assert_eq!(world.run("", queue.clone().into()), queued(1));
        finish(&mut world, video, Task::Fingerprint, result);
        assert_eq!(world.run("", queue.into()), queued(0));
        let later = VideoId(u64::MAX);
        let found = ["ST", "abc", "d"].map(|it| is_copy(&world, later, it));
        assert_eq!(found, [false, true, knows_more]);
    }
}

#[test]
fn the_old_fingerprint_of_a_purged_stitch_spares_its_source() {
    let (mut world, [unrelated, source, video]) =
        take_down_stitch(level::V0_13, hashed("STUVWXabc"));
    assert_eq!(
        world.run("dancer", DeleteVideo { video }.into()),
        Reply::Done
    );
    work::settle(&mut world);
    world.run("", level::raise(level::LATEST));
    assert!(!is_copy(&world, source, "ST"));
    assert!(is_copy(&world, VideoId(u64::MAX), "abc"));
    // No stitch can have used this earlier video.
    assert!(is_copy(&world, unrelated, "ST"));
}
