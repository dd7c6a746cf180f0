//! Bars across fingerprints, purges and restores. All sample files are identical.
use std::collections::BTreeSet;

use model::engine::command::Reply;
use model::engine::memory::Memory;
use model::engine::read::Read;
use model::engine::{key, level};
use model::id::{NodeId, UserId, VideoId};
use model::moderation::action::{self, Measure as M};
use model::moderation::copies::Fingerprint;
use model::moderation::{Decide, FileAppeal, Subject};
use model::privacy::deletion::DeleteVideo;
use model::privacy::journal;
use model::privacy::purge::{self, PURGE_MAX, Part, Purge};
use model::privacy::visibility::{Audience, Role, VideoState};
use model::video::job::{AnnounceTranscoder, ClaimJob, FinishJob, JobId, JobResult, Task};
use model::video::{self, EditVideo};

use crate::abuse::{decision, spam};
use crate::world::World;

pub(crate) fn barred(view: &Memory) -> BTreeSet<VideoId> {
    let files = view.list::<key::BarredFile>((), None);
    files.map(|it| it.unwrap().0.video).collect()
}

/// Returns the admin ann and a bot, her video, and two copies of it.
fn stolen() -> (World, [UserId; 2], [VideoId; 3]) {
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    let users = ["ann", "bot"].map(|name| world.register(name));
    let videos = [("ann", "a"), ("bot", "b"), ("bot", "c")].map(|it| world.publish(it.0, it.1));
    decide(&mut world, videos[0], M::SetRole(Role::Admin), None);
    (world, users, videos)
}

pub(crate) fn decide(world: &mut World, video: VideoId, measure: M, appeal: Option<u64>) -> u64 {
    let decide = Decide {
        is_operator: true,
        appeal,
        ..decision(Subject::Video(video), measure)
    };
    match world.run("", decide.into()) {
        Reply::Recorded { id } => id,
        other => panic!("{measure:?}: {other:?}"),
    }
}

pub(crate) fn purge_all(world: &mut World, part: Part) {
    while let Some(id) = purge::next(&world.memory, part, UserId(0)).unwrap() {
        let limit = PURGE_MAX;
        assert_eq!(world.run("", Purge { id, limit }.into()), Reply::Done);
    }
}

#[rustfmt::skip]
fn finish(world: &mut World, task: Task, author: UserId, video: VideoId, result: JobResult) {
    let job = JobId { task, author, video };
    let lease = 1;
    world.run("", ClaimJob { job, node: NodeId(1), lease, lease_ms: 9 }.into());
    assert_eq!(world.run("", FinishJob { job, lease, result }.into()), Reply::Done);
}

#[test]
fn the_bar_of_a_purged_video_can_be_lifted() {
    let (mut world, [_, bot], [_, seen, unseen]) = stolen();
    decide(&mut world, seen, M::TakeDown, None);
    world.run("ann", spam(bot));
    purge_all(&mut world, Part::Spam);
    let result = JobResult::Fingerprint(Fingerprint::default());
    finish(&mut world, Task::Fingerprint, bot, seen, result);
    for video in [seen, unseen] {
        world.run("bot", DeleteVideo { video }.into());
    }
    purge_all(&mut world, Part::Video);
    assert_eq!(barred(&world.memory), [seen].into());
    decide(&mut world, seen, M::LiftBar, None);
    world.publish("ann", "again");
    assert_eq!(world.memory.list::<key::FingerprintOf>((), None).count(), 0);
    assert_eq!(world.recount().differences, []);
}

#[test]
fn a_bar_holds_the_original_once() {
    let (mut world, [ann, bot], [own, copy, _]) = stolen();
    let node = NodeId(1);
    let is_available = true;
    world.run("", AnnounceTranscoder { node, is_available }.into());
    decide(&mut world, copy, M::TakeDown, None);
    let result = JobResult::Fingerprint(Fingerprint::default());
    finish(&mut world, Task::Fingerprint, bot, copy, result);
    let share_again = |world: &mut World| {
        for audience in [Audience::Private, Audience::Public] {
            let mut edit = EditVideo::title(own, None);
            edit.sharing.audience = Some(audience);
            assert_eq!(world.run("ann", edit.into()), Reply::Done);
        }
        let result = JobResult::Compared(Some(copy));
        finish(world, Task::Compare, ann, own, result);
        let holds = action::notices(&world.memory, ann, None).map(Result::unwrap);
        assert_eq!(holds.filter(|it| it.action.measure == M::Hold).count(), 1);
        video::record(&world.memory, own).unwrap().unwrap().access
    };
    assert_eq!(share_again(&mut world).state, VideoState::Held);
    decide(&mut world, own, M::Approve, None);
    assert_eq!(share_again(&mut world).state, VideoState::Live);
}

#[test]
fn a_restore_repeats_the_scope_and_leaves_appeals_decidable() {
    let (mut world, _, [own, post, content]) = stolen();
    let action = decide(&mut world, own, M::TakeDown, None);
    let text = String::new();
    world.run("ann", FileAppeal { action, text }.into());
    let mut restored = world.memory.clone();
    decide(&mut world, own, M::Restore, Some(action));
    decide(&mut world, post, M::TakeDownPost, None);
    decide(&mut world, content, M::TakeDown, None);

    let [old, new] = [&restored, &world.memory].map(|it| journal::length(it).unwrap());
    let entries = journal::entries(&world.memory, old + 1..=new).unwrap();
    restored.commit(journal::repeat(&restored, &entries).unwrap());
    world.memory = restored;
    assert_eq!(barred(&world.memory), [content].into());
    decide(&mut world, own, M::Restore, Some(action));
    assert_eq!(world.recount().differences, []);
}
