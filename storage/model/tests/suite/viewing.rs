//! Samples, script syntax and stored data of views and feed preferences.
use model::command::Operation;
use model::id::{UserId, VideoId};
use model::record::VideoCounts;
use model::time::Timestamp;
use model::viewing::{self, CountViews, Group, RecordViews, Signal, TuneFeed};

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::World;

fn record(user: UserId, video: VideoId) -> Operation {
    let signals = [Signal::Skipped, Signal::Watched, Signal::Liked].map(|it| (video, it));
    let (generation, signals) = (1, signals.into());
    let groups = vec![Group {
        user,
        generation,
        signals,
    }];
    RecordViews { groups }.into()
}

fn count(video: VideoId, after: u64, until: u64) -> Operation {
    let (after, until, views) = (Timestamp(after), Timestamp(until), vec![(video, 2)]);
    CountViews {
        after,
        until,
        views,
    }
    .into()
}

pub(crate) fn operations() -> [Operation; 3] {
    let (user, video) = (UserId(1025), VideoId(2049));
    [
        record(user, video),
        count(video, 5, 9),
        TuneFeed::Dismiss(video).into(),
    ]
}

pub(crate) fn operation(
    word: &str,
    args: &Args,
    user: UserId,
    video: VideoId,
) -> Option<Operation> {
    let number = |name| args.number(name).unwrap_or(0);
    Some(match (word, args.option("action")) {
        ("record_views", _) => record(user, VideoId(number("video"))),
        ("count_views", _) => count(video, number("after"), number("until")),
        ("tune_feed", Some("dismiss")) => TuneFeed::Dismiss(video).into(),
        ("tune_feed", Some("clear")) => TuneFeed::ClearHistory.into(),
        _ => return None,
    })
}

pub(crate) fn add_data(world: &mut World) {
    world.run("", record(UserId(1025), VideoId(2049)));
    world.run("alice", TuneFeed::ClearHistory.into());
}

pub(crate) fn records(out: &mut String) {
    let mut world = World::at(1000);
    let (user, video) = (world.register("alice"), world.publish("alice", "a"));
    world.run("", model::level::raise(model::level::VIEWS));
    add_data(&mut world);
    world.run("alice", TuneFeed::Dismiss(video).into());
    let view = &world.memory;
    line(out, "viewing::Progress", &viewing::progress(view).unwrap());
    line(
        out,
        "Batch",
        &viewing::batches(view, Timestamp(0))
            .next()
            .unwrap()
            .unwrap()
            .1,
    );
    line(
        out,
        "Preferences",
        &viewing::preferences(view, user).unwrap(),
    );
    line(
        out,
        "VideoCounts",
        &VideoCounts {
            view_count: 7,
            ..Default::default()
        },
    );
}

#[test]
fn a_restore_clears_the_history_again() {
    let mut world = World::at(1000);
    let user = world.register("alice");
    world.run("", model::level::raise(model::level::VIEWS));
    let mut restored = world.memory.clone();
    add_data(&mut world);
    let entries = model::journal::entries(&world.memory, 1..=1).unwrap();
    restored.commit(model::journal::repeat(&restored, &entries).unwrap());
    assert_eq!(viewing::preferences(&restored, user).unwrap().generation, 1);
}
