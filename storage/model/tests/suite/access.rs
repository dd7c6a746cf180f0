//! Closing a site: its feature level, its webhook, and restores.
use model::cluster::site::is_members_only;
use model::engine::command::Reply;
use model::engine::level;
use model::error::Rejection;
use model::moderation::outbox::{self, Hook, SetWebhook, Subject, Target};
use model::moderation::{self, Decide, action::Measure};
use model::restore::Comparison;
use model::social::notification::{self, Kind};
use model::social::push::{self, PushEntry};
use model::social::relation::Follow;

use crate::world::World;

fn set(world: &mut World, value: &str) -> Reply {
    world.run("nobody", world.setting("site.access", value))
}

#[test]
fn a_restore_of_an_earlier_level_is_closed_and_leaves_that_level() {
    let mut world = World::at_level(1_000, level::PREVIOUS);
    world.register("anna");
    world.publish("anna", "ours");
    let early = set(&mut world, "members");
    assert!(matches!(
        early,
        Reply::Rejected(Rejection::LevelTooLow { .. })
    ));
    world.back_up();
    world.run("nobody", level::raise(level::LATEST));
    assert_eq!(set(&mut world, "members"), Reply::Done);

    world.restore_by(Comparison::new(true), false);
    assert!(is_members_only(&world.memory).unwrap());
    assert_eq!(level::of(&world.memory).unwrap(), level::V0_14);
}

#[test]
fn a_restore_is_closed_if_either_state_is() {
    for (restored, later, expected) in [
        ("public", &["members"][..], true),
        ("public", &["members", ""], false),
        ("public", &["members", "public", "members"], true),
        ("members", &["public"], true),
    ] {
        let mut world = World::at_level(1_000, level::LATEST);
        set(&mut world, restored);
        world.back_up();
        for value in later {
            assert_eq!(set(&mut world, value), Reply::Done);
        }
        world.restore();
        let is_closed = is_members_only(&world.memory).unwrap();
        assert_eq!(is_closed, expected, "{restored} {later:?}");
    }
}

#[test]
fn each_closing_purges_the_cdn_once() {
    let mut world = World::at_level(1_000, level::LATEST);
    let target = Some(Target {
        url: "https://cdn.example".to_owned(),
        secret: Default::default(),
    });
    let hook = Hook::Cdn;
    world.run("nobody", SetWebhook { hook, target }.into());
    for value in ["public", "members", "members", "", "members"] {
        assert_eq!(set(&mut world, value), Reply::Done);
    }
    let queued = outbox::queued(&world.memory, hook, 10).unwrap();
    let subjects = Vec::from_iter(queued.iter().map(|it| it.1.subject));
    assert_eq!(subjects, [Subject::SiteClosed; 2]);
}

#[test]
fn a_suspended_user_gets_pushes_only_about_their_account() {
    let mut world = World::at_level(1_000, level::LATEST);
    let user = world.register("anna");
    world.register("ben");
    world.run("ben", Follow { user }.into());
    let suspend = Decide {
        subject: Some(moderation::Subject::User(user)),
        appeal: None,
        measure: Measure::Suspend(None),
        reason: "r".to_owned(),
        is_operator: true,
        version: None,
    };
    world.run("nobody", suspend.into());
    let pushed = |world: &World| {
        let mut all = notification::list(&world.memory, user, None, 10)
            .unwrap()
            .items;
        all.retain(|it| {
            let subject = push::Subject::Notification { id: it.id };
            push::recipients(&world.memory, PushEntry { user, subject }).unwrap() == [user]
        });
        Vec::from_iter(all.iter().map(|it| it.kind))
    };
    assert_eq!(pushed(&world), [Kind::Moderation, Kind::Follow]);
    set(&mut world, "members");
    assert_eq!(pushed(&world), [Kind::Moderation]);
}
