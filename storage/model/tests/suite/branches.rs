//! Two histories continue from one state. The one that is kept gets the other's restrictions, and keeps its own edits.
use model::account::profile::{EditProfile, SetAvatar};
use model::engine::command::Operation;
use model::engine::key;
use model::engine::level;
use model::engine::read::Read as _;
use model::id::{UserId, VideoId};
use model::privacy::journal::{AssignedIds, Change};
use model::privacy::visibility::{Audience, VideoState};
use model::restore::{Comparison, keep_own_edits};
use model::social::notification::{self, Kind, SetNotifications};
use model::video::EditVideo;

use crate::samples::blob;
use crate::world::World;

fn site() -> (World, UserId, VideoId) {
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    let anna = world.register("anna");
    let video = world.publish("anna", "call 555");
    world.run("anna", avatar("first"));
    world.run("anna", bio("at 5 Elm Street"));
    (world, anna, video)
}

fn avatar(name: &str) -> Operation {
    let mut image = blob(name, "image/jpeg");
    image.sha256[0] = name.as_bytes()[0];
    SetAvatar { image: Some(image) }.into()
}

fn bio(text: &str) -> Operation {
    EditProfile {
        bio: Some(text.to_owned()),
        display_name: None,
        avatar: None,
    }
    .into()
}

fn merge(base: &World, own: &mut World, mut other: World) {
    let edits = keep_own_edits(&base.memory, &own.memory, &other.memory);
    other.memory.commit(edits.expect("three states"));
    let mut comparison = Comparison::default();
    while let Some(step) = comparison
        .step_since(Some(&base.memory), &own.memory, &other.memory, 1)
        .expect("a step")
    {
        own.memory.commit(step);
    }
}

#[test]
fn later_edits_survive_the_edits_of_the_other_history() {
    let (base, anna, video) = site();
    let title = |text: &str| EditVideo::title(video, Some(text.to_owned())).into();
    let mut other = site().0;
    other.run("anna", bio("at home"));
    other.run("anna", title("call 777"));
    let mut own = site().0;
    own.run("anna", avatar("second"));
    own.run("anna", title("no calls"));
    let user = key::UserById { user: anna };
    let chosen = own.memory.read(&user).unwrap().unwrap().avatar;

    merge(&base, &mut own, other);
    let profile = own.memory.read(&user).unwrap().unwrap();
    assert_eq!((&*profile.bio, profile.avatar), ("at home", chosen));
    let record = own.memory.read(&key::VideoById { video }).unwrap();
    assert_eq!(record.unwrap().title, "no calls");
    assert_eq!(own.recount().differences, []);
}

#[test]
fn a_later_audience_survives_another_restriction_of_the_other_history() {
    let share = |world: &mut World, video, audience, comments_off| {
        let mut edit = EditVideo::title(video, None);
        edit.sharing.audience = audience;
        edit.sharing.comments_off = comments_off;
        world.run("anna", edit.into());
    };
    let [mut base, mut own, mut other] = [(); 3].map(|()| site().0);
    let video = site().2;
    for world in [&mut base, &mut own, &mut other] {
        share(world, video, Some(Audience::Followers), None);
    }
    share(&mut other, video, None, Some(true));
    share(&mut own, video, Some(Audience::Public), None);
    merge(&base, &mut own, other);
    let access = own
        .memory
        .read(&key::VideoById { video })
        .unwrap()
        .unwrap()
        .access;
    assert_eq!(
        (access.audience, access.comments_off),
        (Audience::Public, true)
    );
}

#[test]
fn only_the_ids_from_before_the_branch_are_shared() {
    let (mut world, anna, old) = site();
    let ids = AssignedIds::of(&world.memory).unwrap();
    let ben = world.register("ben");
    let new = world.publish("anna", "new");
    let state = VideoState::Deleted;
    assert_eq!(
        [old, new].map(|video| ids.cover(Change::Video { video, state })),
        [true, false]
    );
    assert_eq!(
        [anna, ben].map(|user| ids.cover(Change::HistoryCleared { user })),
        [true, false]
    );
}

#[test]
fn notifications_that_were_turned_off_stay_off_unless_the_kept_history_has_turned_them_on() {
    let set = |world: &mut World, kind, is_on| {
        let kinds = vec![(kind, is_on)];
        world.run("anna", SetNotifications { kinds }.into());
    };
    let [mut base, mut own, mut other] = [(); 3].map(|()| site().0);
    let anna = site().1;
    let disabled = |world: &World| {
        notification::settings(&world.memory, anna)
            .unwrap()
            .disabled
    };
    for world in [&mut base, &mut own, &mut other] {
        set(world, Kind::Mention, false);
    }
    set(&mut own, Kind::Mention, true);
    set(&mut other, Kind::Post, false);
    merge(&base, &mut own, other);
    assert_eq!(disabled(&own), 1 << Kind::Post as u64);

    base.back_up();
    set(&mut base, Kind::Post, false);
    let latest = disabled(&base);
    base.restore();
    assert_eq!(disabled(&base), latest);
    assert_eq!(base.recount().differences, []);
}
