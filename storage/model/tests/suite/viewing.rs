//! Samples, script syntax and stored data of views and feed preferences.
use model::engine::command::Operation;
use model::engine::level;
use model::id::{UserId, VideoId};
use model::privacy::journal;
use model::time::Timestamp;
use model::video::viewing::{self, CountViews, Group, RecordViews, Signal, TuneFeed};

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::World;

fn record() -> Operation {
    let signals = [Signal::Skipped, Signal::Watched, Signal::Liked].map(|it| (VideoId(2049), it));
    let groups = vec![Group::new(UserId(1025), 1, signals.into())];
    RecordViews {
        groups,
        plays: None,
    }
    .into()
}

fn count(video: VideoId, after: u64, until: u64) -> Operation {
    let (batches, views) = ((Timestamp(after), Timestamp(until)), vec![(video, 2)]);
    CountViews { batches, views }.into()
}

pub(crate) fn operations() -> [Operation; 3] {
    let tune = TuneFeed::ClearHistory.into();
    [record(), count(VideoId(2049), 5, 9), tune]
}

pub(crate) fn operation(word: &str, args: &Args, video: VideoId) -> Option<Operation> {
    Some(match word {
        "record_views" => record(),
        "count_views" => count(video, args.number("after")?, args.number("until")?),
        "tune_feed" if args.words.is_empty() => TuneFeed::ClearHistory.into(),
        "tune_feed" => TuneFeed::Dismiss(video).into(),
        _ => return None,
    })
}

pub(crate) fn add_data(world: &mut World) {
    world.run("", record());
    world.run("alice", TuneFeed::ClearHistory.into());
}

/// Also checks that a restore clears a history again.
pub(crate) fn records(out: &mut String) {
    let mut world = World::at(1000);
    let user = world.register("alice");
    world.run("", level::raise(level::LATEST));
    let mut restored = world.memory.clone();
    add_data(&mut world);
    let view = &world.memory;
    let entries = journal::entries(view, 1..=1).unwrap();
    restored.commit(journal::repeat(&restored, &entries).unwrap());
    let batch = viewing::batches(view, Timestamp(0)).next().unwrap();
    let preferences = viewing::preferences(&restored, user).unwrap();
    assert_eq!(preferences.generation, 1);
    let progress = viewing::progress(view).unwrap();
    line(out, "crate::video::viewing::Progress", &progress);
    line(out, "crate::video::viewing::Batch", &batch.unwrap().1);
    line(out, "crate::video::viewing::Preferences", &preferences);
}
