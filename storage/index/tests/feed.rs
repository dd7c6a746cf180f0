//! An index that follows random batches must agree with one that is rebuilt, and with a naive count.
use std::collections::BTreeMap;

use harness::rng::Rng;
use index::Index as _;
use index::feed::{FeedIndex, VideoSet};
use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::engine::command::{Command, Operation, RequestId};
use model::engine::memory::Memory;
use model::engine::sweep::Sweep;
use model::id::{UserId, VideoId};
use model::time::{self, Timestamp};
use model::video::viewing::{self, Group, RecordViews, Signal};

fn set(name: &str, value: &str) -> Operation {
    let (name, value, seen) = (name.to_owned(), value.to_owned(), 0);
    let (edits, (author, reason)) = (vec![SettingEdit { name, value, seen }], Default::default());
    Operation::from(ChangeSettings {
        edits,
        author,
        reason,
    })
}

#[test]
fn a_rebuilt_index_has_the_same_trend_after_repeats_expiry_and_new_settings() {
    let (mut rng, mut state) = (Rng::new(harness::tier::seed()), Memory::default());
    let mut followed = FeedIndex::build(&state).unwrap();
    // The latest batch of each view that has not expired.
    let mut stored = BTreeMap::new();
    for step in 0..2_000_u64 {
        // The popular videos change, so that their slots are freed and reused.
        let (user, video) = (UserId(rng.below(9)), VideoId(step / 50 + rng.below(6)));
        let signal = [Signal::Watched, Signal::Skipped, Signal::Liked][rng.index(3)];
        let groups = vec![Group::new(user, 0, vec![(video, signal)])];
        let operation = match step {
            0 => model::engine::level::raise(model::engine::level::LATEST),
            1 => set("erasure.deadline_s", "600"),
            700 => set("feed.half_life_short_s", "60"),
            1_400 => set("feed.like_weight", "7"),
            _ if rng.in_thousand(100) => Sweep { limit: 99 }.into(),
            _ => RecordViews {
                groups,
                plays: None,
            }
            .into(),
        };
        let is_view = operation.name() == "RecordViews" && signal == Signal::Watched;
        let command = Command {
            request: RequestId(u128::from(step).to_be_bytes()),
            issued: time::request_time(&state).unwrap(),
            stamp: Timestamp(1_000 * step),
            actor: None,
            operation,
        };
        let outcome = model::engine::apply::apply(&state, command).unwrap();
        state.commit(outcome.changes);
        followed.update(&state, &outcome.events).unwrap();
        let trend = |index: &FeedIndex| index.rank(None, &VideoSet::new());
        assert_eq!(trend(&followed), trend(&FeedIndex::build(&state).unwrap()));

        let progress = viewing::progress(&state).unwrap();
        stored.retain(|_, batch| *batch > progress.expired);
        let is_first = is_view && stored.insert((user, video), progress.last).is_none();
        let until = followed.due_counts(Timestamp(0)).map(|it| it.batches.1);
        assert!(!is_view || (until == Some(progress.last)) == is_first);
    }
    assert!(viewing::progress(&state).unwrap().stored < 200);
}

#[test]
fn clearing_the_history_does_not_lift_the_limit_per_user() {
    let (mut index, mut stored) = (FeedIndex::build(&Memory::default()).unwrap(), 0);
    for generation in 0..150 {
        let signals = (0..100).map(|it| (VideoId(it), Signal::Watched));
        let mut group = Group::new(UserId(1), generation, signals.collect());
        index.retain_new(&mut group);
        stored += group.signals.len();
        index.add(Timestamp(generation.into()), &[group]);
    }
    assert_eq!(stored, 10_000);
}
