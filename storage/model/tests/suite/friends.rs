//! The audience `friends`: its feature level, schedules, and its place among the audiences in a restore.
use model::engine::command::{Operation, Reply};
use model::engine::idempotency::Idempotent;
use model::engine::level;
use model::error::Rejection;
use model::id::VideoId;
use model::privacy::SetPrivacy;
use model::privacy::visibility::Audience::{Followers, Friends, Private, Public, Unlisted};
use model::privacy::visibility::{self, Audience};
use model::social::relation::{Follow, Unfollow};
use model::video::schedule::PublishDue;
use model::video::{self, EditVideo};

use crate::dates::dated;
use crate::world::{World, idempotency_key};

fn world_at(at_level: u32) -> World {
    let mut world = World::at(1_000);
    world.run("", level::raise(at_level));
    world
}

fn share(video: VideoId, audience: Audience) -> Operation {
    let mut edit = EditVideo::title(video, None);
    edit.sharing.audience = Some(audience);
    edit.into()
}

fn set_default(audience: Audience) -> Operation {
    Operation::from(SetPrivacy {
        default_audience: Some(audience),
        ..SetPrivacy::default()
    })
}

fn publish_for_friends(at: Option<u64>) -> Operation {
    let mut publish = dated("party", None, at);
    publish.sharing.audience = Some(Friends);
    publish.into()
}

#[test]
fn every_command_that_names_friends_needs_level_13() {
    let mut world = world_at(level::V0_11);
    world.register("alice");
    let video = world.publish("alice", "one");
    let needed = level::V0_12;
    for plain in [
        publish_for_friends(None),
        publish_for_friends(Some(9_000)),
        share(video, Friends),
        set_default(Friends),
    ] {
        let keyed = Idempotent {
            key: idempotency_key("k"),
            fingerprint: Some(1),
            operation: Box::new(plain.clone()),
        };
        for operation in [plain, keyed.into()] {
            assert_eq!(operation.level(), needed, "{operation:?}");
            let reply = world.run("alice", operation);
            assert_eq!(reply, Reply::Rejected(Rejection::LevelTooLow { needed }));
        }
    }
    assert_eq!(world.run("alice", share(video, Followers)), Reply::Done);
}

#[test]
fn a_scheduled_video_is_shown_to_friends_and_a_restore_keeps_an_unfollow() {
    let mut world = world_at(level::LATEST);
    let alice = world.register("alice");
    let bob = world.register("bob");
    world.run("alice", Follow { user: bob }.into());
    world.run("bob", Follow { user: alice }.into());
    let Reply::Published { video, .. } = world.run("alice", publish_for_friends(Some(9_000)))
    else {
        panic!("no video");
    };
    let is_shown = |world: &World| {
        video::item(&world.memory, Some(bob), video)
            .unwrap()
            .is_some()
    };
    assert!(!is_shown(&world));
    world.now = 9_000;
    world.run("", PublishDue {}.into());
    assert!(is_shown(&world));
    assert!(!visibility::needs_role(&world.memory, bob, video.into()).unwrap());

    world.back_up();
    world.run("alice", Unfollow { user: bob }.into());
    world.restore();
    assert!(!is_shown(&world));
}

#[test]
fn a_restore_ranks_friends_between_followers_and_private() {
    for (old, new, of_video, default) in [
        (Friends, Private, Private, Private),
        (Private, Friends, Private, Private),
        (Friends, Followers, Friends, Friends),
        (Followers, Friends, Friends, Friends),
        (Friends, Public, Friends, Friends),
        (Public, Friends, Friends, Friends),
        (Unlisted, Friends, Friends, Friends),
        // Friends without the link have lost access.
        (Friends, Unlisted, Unlisted, Friends),
    ] {
        // Where possible, the backup is from before the upgrade.
        let mut world = world_at(level::V0_11.max(old.level()));
        let alice = world.register("alice");
        let video = world.publish("alice", "one");
        let choose = |world: &mut World, audience| {
            assert_eq!(world.run("alice", share(video, audience)), Reply::Done);
            assert_eq!(world.run("alice", set_default(audience)), Reply::Done);
        };
        choose(&mut world, old);
        world.back_up();
        world.run("", level::raise(level::V0_12));
        choose(&mut world, new);
        world.restore();

        let record = video::record(&world.memory, video).unwrap().unwrap();
        assert_eq!(record.access.audience, of_video, "{old:?}, then {new:?}");
        let privacy = visibility::standing(&world.memory, alice).unwrap().privacy;
        assert_eq!(privacy.default_audience, default, "{old:?}, then {new:?}");
        assert_eq!(level::of(&world.memory).unwrap(), level::V0_12);
    }
}
