//! Samples, script syntax and stored data of views, statistics and feed preferences.
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::engine::sweep::Sweep;
use model::id::{UserId, VideoId};
use model::privacy::journal;
use model::time::Timestamp;
use model::video::statistics::{PlayList, Plays};
use model::video::viewing::{self, CountViews, Group, MuteWords, RecordViews, Signal, TuneFeed};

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

pub(crate) fn plays(video: VideoId) -> PlayList {
    PlayList(vec![(
        video,
        Plays {
            guests: 1,
            ..Plays::one(300, 1_000)
        },
    )])
}

pub(crate) fn record_plays(video: VideoId, user: UserId) -> Operation {
    let groups = vec![Group::new(user, 0, vec![(video, Signal::Skipped)])];
    let plays = Some(plays(video));
    RecordViews { groups, plays }.into()
}

pub(crate) fn record_impressions(video: VideoId) -> Operation {
    let signals = [Signal::LeftEarly, Signal::Repeated].map(|it| (video, it));
    let groups = vec![Group::new(UserId(999), 0, signals.into())];
    let plays = Some(plays(video));
    RecordViews { groups, plays }.into()
}

pub(crate) fn mute_words() -> Operation {
    let words = vec!["w".to_owned()];
    let personalize = None;
    MuteWords { words, personalize }.into()
}

fn count(video: VideoId, after: u64, until: u64) -> Operation {
    let batches = (Timestamp(after), Timestamp(until));
    let views = vec![(video, 2)];
    CountViews { batches, views }.into()
}

pub(crate) fn operations() -> [Operation; 3] {
    let tune = TuneFeed::ClearHistory.into();
    [record(), count(VideoId(2049), 5, 9), tune]
}

pub(crate) fn operation(word: &str, args: &Args, video: VideoId) -> Option<Operation> {
    Some(match word {
        "record_views" => record(),
        "record_plays" => record_plays(video, UserId(999)),
        "record_impressions" => record_impressions(video),
        "mute_words" => mute_words(),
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

/// Adds a batch of plays that is counted, and one that is not.
pub(crate) fn add_plays(world: &mut World, video: VideoId, user: UserId) {
    assert_eq!(world.run("", record_plays(video, user)), Reply::Done);
    let last = viewing::progress(&world.memory).unwrap().last;
    let batches = (Timestamp(0), last);
    let views = Vec::new();
    world.run("", CountViews { batches, views }.into());
    world.run("", record_plays(video, user));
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
    crate::recall::records(out);
}

#[test]
fn a_long_view_reaches_the_end_or_18_seconds() {
    for (duration_ms, view_ms, long_ms) in [
        (Some(5_000), 2_500, 4_900),
        (Some(120_000), 3_000, 18_000),
        (None, 3_000, 18_000),
    ] {
        let signals =
            [view_ms - 1, view_ms, long_ms - 1, long_ms].map(|it| Signal::of_play(it, duration_ms));
        assert_eq!(
            signals,
            [
                Signal::Skipped,
                Signal::LeftEarly,
                Signal::LeftEarly,
                Signal::Watched
            ]
        );
    }
}

/// Stores three batches of 5,000 views at `level`, and sets their limit to 10,000.
fn beyond_the_limit(level: u32) -> World {
    let mut world = World::at(1000);
    world.run("", level::raise(level));
    for user in 1..=3 {
        let signals = Vec::from_iter((0..5_000).map(|it| (VideoId(it), Signal::Watched)));
        let groups = vec![Group::new(UserId(user), 0, signals)];
        let plays = None;
        world.run("", RecordViews { groups, plays }.into());
    }
    let limit = world.setting("feed.views_max", "10000");
    assert_eq!(world.run("", limit), Reply::Done);
    world
}

fn count_all(world: &mut World) {
    let last = viewing::progress(&world.memory).unwrap().last;
    assert_eq!(world.run("", count(VideoId(1), 0, last.0)), Reply::Done);
}

fn stored_after_sweep(world: &mut World) -> u64 {
    world.run("", Sweep { limit: 100 }.into());
    viewing::progress(&world.memory).unwrap().stored
}

#[test]
fn views_beyond_the_limit_expire_once_they_are_counted() {
    let mut world = beyond_the_limit(level::V0_13);
    assert_eq!(stored_after_sweep(&mut world), 15_000);
    count_all(&mut world);
    assert_eq!(stored_after_sweep(&mut world), 10_000);

    let too_low = world.setting("feed.views_max", "9999");
    assert_ne!(world.run("", too_low), Reply::Done);
    let default = world.setting("feed.views_max", "");
    world.run("", default);
    assert_eq!(viewing::stored_max(&world.memory).unwrap(), 50_000_000);
}

#[test]
fn the_limit_of_views_is_an_unknown_setting_until_all_nodes_are_upgraded() {
    let mut world = beyond_the_limit(level::V0_12);
    count_all(&mut world);
    assert_eq!(stored_after_sweep(&mut world), 15_000);
    assert_eq!(viewing::stored_max(&world.memory).unwrap(), 5_000_000);

    let invalid = world.setting("feed.views_max", "many");
    assert_eq!(world.run("", invalid), Reply::Done);
    world.run("", level::raise(level::V0_13));
    assert_eq!(viewing::stored_max(&world.memory).unwrap(), 50_000_000);
}
