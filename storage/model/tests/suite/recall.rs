//! What the feed recalls of expired views, and sessions that last while they are used.
use model::account::token::{self, ExtendSessions, TokenHash};
use model::engine::command::{Operation, Reply};
use model::engine::record::Record as _;
use model::error::Rejection;
use model::id::{ID_MAX, UserId, VideoId};
use model::time::Timestamp;
use model::video::recall::{self, Outcomes, RememberOutcomes, RememberSeen, Seen};
use model::video::viewing::{self, TuneFeed};

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::World;

fn see(user: UserId, generation: u16, videos: impl IntoIterator<Item = u64>) -> Operation {
    let seen = Seen(videos.into_iter().map(VideoId).collect());
    let users = vec![(user, generation, seen)];
    RememberSeen { users }.into()
}

fn remember(video: VideoId, batches: (Timestamp, Timestamp), impressions: u32) -> Operation {
    let long = impressions / 2;
    let videos = vec![(video, Outcomes { impressions, long })];
    RememberOutcomes { batches, videos }.into()
}

pub(crate) fn operations() -> [Operation; 3] {
    let tokens = vec![TokenHash([5; 32])];
    let batches = (Timestamp(5), Timestamp(9));
    [
        ExtendSessions { tokens }.into(),
        see(UserId(4), 1, [2, 300]),
        remember(VideoId(2), batches, 300),
    ]
}

pub(crate) fn operation(
    word: &str,
    args: &Args,
    user: UserId,
    video: VideoId,
) -> Option<Operation> {
    Some(match word {
        "extend_sessions" => {
            let tokens = args
                .words
                .iter()
                .map(|it| crate::world::token(it))
                .collect();
            ExtendSessions { tokens }.into()
        }
        "remember_seen" => see(user, 0, [args.number("video")?]),
        "remember_outcomes" => {
            let [after, until] = [args.number("after")?, args.number("until")?].map(Timestamp);
            remember(video, (after, until), 4)
        }
        _ => return None,
    })
}

pub(crate) fn records(out: &mut String) {
    line(
        out,
        "crate::video::recall::Outcomes",
        &Outcomes {
            impressions: 300,
            long: 2,
        },
    );
    line(
        out,
        "crate::video::recall::Seen",
        &Seen(vec![VideoId(300), VideoId(2)]),
    );
}

/// The world must have a batch of views that is not remembered.
pub(crate) fn add_data(world: &mut World, video: VideoId, user: UserId) {
    let generation = viewing::preferences(&world.memory, user)
        .unwrap()
        .generation;
    assert_eq!(world.run("", see(user, generation, [video.0])), Reply::Done);
    let last = viewing::progress(&world.memory).unwrap().last;
    assert_eq!(
        world.run("", remember(video, (Timestamp(0), last), 5_000)),
        Reply::Done
    );
}

fn site() -> (World, UserId, VideoId) {
    let mut world = World::at(1000);
    world.run(
        "",
        model::engine::level::raise(model::engine::level::LATEST),
    );
    let user = world.register("alice");
    let video = world.publish("alice", "clip");
    world.run("", crate::viewing::record_impressions(video));
    add_data(&mut world, video, user);
    (world, user, video)
}

#[test]
fn the_list_has_the_latest_videos_once_within_8_kb_until_it_is_cleared() {
    let (mut world, user, video) = site();
    let seen = |world: &World| recall::seen(&world.memory, user).unwrap();
    for _ in 0..2 {
        world.run("", see(user, 0, [7, 8]));
    }
    world.run("", see(user, 0, [8]));
    assert_eq!(seen(&world).0, [VideoId(8), VideoId(7), video]);
    for first in [1 << 20, ID_MAX - 5_000] {
        world.run("", see(user, 0, first..first + 4_000));
        assert_eq!(seen(&world).0[0], VideoId(first));
        assert!((7_900..=8_000).contains(&seen(&world).encode().len()));
    }
    world.run("alice", TuneFeed::ClearHistory.into());
    world.run("", see(user, 0, [7]));
    assert_eq!(seen(&world), Seen::default());
}

#[test]
fn a_batch_is_added_once_and_large_sums_are_halved() {
    let (mut world, _, video) = site();
    let last = viewing::progress(&world.memory).unwrap().last;
    let again = world.run("", remember(video, (Timestamp(0), last), 9));
    assert_eq!(again, Reply::Rejected(Rejection::JobTaken));
    let sums = recall::outcomes(&world.memory, video).unwrap();
    assert_eq!((sums.impressions, sums.long), (1_250, 625));
}

#[test]
fn a_restore_keeps_a_session_that_was_extended_since() {
    let (mut world, user, _) = site();
    let mut restored = world.memory.clone();
    let hash = crate::world::token("alice");
    let expiry = |state: &model::engine::memory::Memory| {
        token::valid(state, hash).unwrap().map(|it| it.expires)
    };
    let to = Timestamp(5 * 86_400_000);
    world.run(
        "",
        model::time::AdvanceClock {
            to,
            is_ordered: true,
        }
        .into(),
    );
    world.run("", ExtendSessions { tokens: vec![hash] }.into());
    assert!(expiry(&world.memory) > expiry(&restored));
    let mut comparison = model::restore::Comparison::new(false);
    while let Some(changes) = comparison.step(&restored, &world.memory, 100).unwrap() {
        restored.commit(changes);
    }
    assert_eq!(token::user(&restored, hash).unwrap(), Some(user));
    assert_eq!(expiry(&restored), expiry(&world.memory));
}

#[test]
fn a_restore_keeps_the_shorter_fixed_lifetime_of_sessions() {
    let name = "token.lifetime_days";
    for (before, after, expected) in [
        ("", "90", "90"),
        ("90", "7", "7"),
        ("7", "90", "7"),
        ("7", "", "7"),
    ] {
        let (mut world, ..) = site();
        world.run("", world.setting(name, before));
        let mut restored = world.memory.clone();
        world.run("", world.setting(name, after));
        let mut comparison = model::restore::Comparison::new(false);
        while let Some(changes) = comparison.step(&restored, &world.memory, 100).unwrap() {
            restored.commit(changes);
        }
        let settings = model::cluster::setting::stored(&restored).unwrap();
        assert_eq!(settings[name].value, expected);
    }
}
