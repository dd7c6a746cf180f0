//! Imported and scheduled videos. The random histories of the crate `tests` cover quotas, review and the lists' order.
use std::collections::BTreeSet;

use model::engine::command::{Operation, Reply};
use model::engine::{level, record};
use model::id::{UserId, VideoId};
use model::privacy::visibility::Audience;
use model::social::notification;
use model::time::Timestamp;
use model::video::dates::Origin;
use model::video::import::Source;
use model::video::schedule::{PublishAt, PublishDue, Schedule};
use model::video::{self, EditVideo, Publish, feed};

use crate::formats::line;
use crate::samples::blob;
use crate::world::World;

const NOW: u64 = 1_700_000_000_000;

pub(crate) fn operations() -> [Operation; 3] {
    let both = dated("k", Some(300), Some(400));
    [
        PublishDue {}.into(),
        both.into(),
        reschedule(VideoId(2), Some(300)),
    ]
}

pub(crate) fn records(out: &mut String, mut video: record::Video) {
    let at = Timestamp(300);
    let audience = Audience::Unlisted;
    let link = 7;
    video.schedule = Some(Schedule { at, audience, link });
    let key = "k".to_owned();
    let arrived = Timestamp(8);
    for origin in [
        Origin::Import { key, arrived },
        Origin::Released { position: 6 },
    ] {
        video.origin = origin;
        line(out, "Video", &video);
    }
}

pub(crate) fn add_data(world: &mut World) {
    for (name, created, at) in [("later", Some(5), NOW), ("due", None, 1)] {
        let mut video = dated(name, created, Some(at));
        video.sharing.audience = Some(Audience::Followers);
        // This avoids a job for automatic captions, whose loss could not be found.
        video.captions = vec![crate::details::captions("en", Some("c"))];
        publish(world, "alice", video);
    }
    world.run("", PublishDue {}.into());
}

#[test]
fn videos_with_one_date_get_distinct_times_nearby() {
    let (mut world, alice, _) = site();
    let hidden = world.publish("bob", "own");
    let date = stored(&world, hidden).published.0;
    world.run("bob", share(hidden, Audience::Private));
    world.now += 3_600_000;
    let ids = Vec::from_iter((0..120).map(|number| {
        let mut import = dated(&number.to_string(), Some(date), None);
        import.sharing.audience = (number % 2 == 1).then_some(Audience::Private);
        publish(&mut world, "alice", import)
    }));
    for id in &ids {
        world.run("alice", share(*id, Audience::Public));
    }
    world.run("bob", share(hidden, Audience::Public));

    assert_eq!(world.recount().differences, []);
    assert_eq!(stored(&world, ids[0]).published.0, date);
    let all = feed::before(&world.memory, None, None, 200).unwrap();
    let seconds = Vec::from_iter(all.iter().map(|it| (it.published.0 - NOW) / 1_000));
    assert!(all.len() == 121 && seconds[0] < 120, "{seconds:?}");
    assert!(seconds.chunk_by(|a, b| a == b).all(|it| it.len() <= 25));
    let profile = video::published_by(&world.memory, None, alice, None, 200);
    let listed = profile.unwrap().unwrap().into_iter().map(|it| it.id);
    assert_eq!(BTreeSet::from_iter(listed), BTreeSet::from_iter(ids));
}

#[test]
fn a_schedule_makes_a_video_new_once_and_an_import_never() {
    let (mut world, _, bob) = site();
    let at = Some(NOW + 100);
    let [new, old] = [dated("new", None, at), dated("old", Some(5), at)]
        .map(|it| publish(&mut world, "alice", it));
    let mut edit = EditVideo::title(new, Some("@bob again".to_owned()));
    edit.sharing.comments_off = Some(true);
    world.run("alice", edit.into());
    let run = |world: &mut World| {
        world.run("", PublishDue {}.into());
        let shown = feed::before(&world.memory, None, None, 9).unwrap();
        let notified = notification::list(&world.memory, bob, None, 9).unwrap();
        (
            Vec::from_iter(shown.iter().map(|it| (it.id, it.published.0))),
            notified.len(),
        )
    };
    assert_eq!(run(&mut world), (vec![], 0));
    world.now = NOW + 99;
    let expected = (vec![(new, NOW + 100), (old, 5)], 1);
    assert_eq!(run(&mut world), expected);
    world.run("alice", share(new, Audience::Private));
    world.run("alice", reschedule(new, at));
    assert_eq!(run(&mut world), expected);
}

#[test]
fn a_restore_keeps_later_changes_of_a_schedule() {
    let (mut world, ..) = site();
    let ids = ["cancelled", "postponed", "withdrawn", "published"]
        .map(|name| publish(&mut world, "alice", dated(name, None, Some(NOW))));
    world.back_up();
    world.run("alice", reschedule(ids[0], None));
    world.run("alice", reschedule(ids[1], Some(2 * NOW)));
    world.run("", PublishDue {}.into());
    world.run("alice", share(ids[2], Audience::Private));
    world.restore();
    let times = ids.map(|id| stored(&world, id).schedule.map(|it| it.at.0));
    assert_eq!(times, [None, Some(2 * NOW), None, Some(NOW)]);
}

fn site() -> (World, UserId, UserId) {
    let mut world = World::at(NOW);
    world.run("", level::raise(level::V0_11));
    let alice = world.register("alice");
    let bob = world.register("bob");
    (world, alice, bob)
}

/// Returns a video that is an import if it has `created`.
pub(crate) fn dated(name: &str, created: Option<u64>, at: Option<u64>) -> Publish {
    let key = name.to_owned();
    let created = created.map(Timestamp);
    let mut video = blob(&format!("{name}.mp4"), "video/mp4");
    // Not the file that other tests bar.
    video.sha256 = [94; 32];
    Publish {
        title: "@bob".to_owned(),
        video,
        cover: blob(&format!("{name}.jpg"), "image/jpeg"),
        is_current: true,
        import: created.map(|_| Source { key, created }),
        publish_at: at.map(Timestamp),
        ..Publish::default()
    }
}

fn publish(world: &mut World, actor: &str, it: Publish) -> VideoId {
    match world.run(actor, it.into()) {
        Reply::Published { video, .. } => video,
        other => panic!("{other:?}"),
    }
}

fn stored(world: &World, id: VideoId) -> record::Video {
    video::record(&world.memory, id).unwrap().unwrap()
}

fn share(video: VideoId, audience: Audience) -> Operation {
    let mut edit = EditVideo::title(video, None);
    edit.sharing.audience = Some(audience);
    edit.into()
}

pub(crate) fn reschedule(video: VideoId, at: Option<u64>) -> Operation {
    let mut edit = EditVideo::title(video, None);
    edit.publish_at = Some(at.map(Timestamp).map_or(PublishAt::Never, PublishAt::Time));
    edit.into()
}
