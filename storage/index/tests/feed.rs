//! An index that follows random batches must agree with one that is rebuilt, and with a naive count.
use std::collections::BTreeMap;

use harness::rng::Rng;
use index::Index as _;
use index::feed::{FeedIndex, VideoSet};
use model::command::{Command, Operation, RequestId};
use model::id::{UserId, VideoId};
use model::memory::Memory;
use model::setting::{ChangeSettings, SettingEdit};
use model::sweep::Sweep;
use model::time::{self, Timestamp};
use model::viewing::{self, Group, RecordViews, Signal};

fn set(name: &str, value: &str) -> Operation {
    let edits = vec![SettingEdit {
        name: name.into(),
        value: value.into(),
        seen: 0,
    }];
    let (author, reason) = Default::default();
    ChangeSettings {
        edits,
        author,
        reason,
    }
    .into()
}

#[test]
fn a_rebuilt_index_has_the_same_trend_after_repeats_expiry_and_new_settings() {
    let (mut rng, mut state, mut stamp) = (
        Rng::new(harness::tier::seed()),
        Memory::default(),
        Timestamp(1),
    );
    let mut followed = FeedIndex::build(&state).unwrap();
    // The latest batch of each view that has not expired.
    let mut stored = BTreeMap::new();
    for step in 0..2_000_u64 {
        // The popular videos change, so that their slots are freed and reused.
        let (user, video) = (UserId(rng.below(9)), VideoId(step / 50 + rng.below(6)));
        let signal = [Signal::Watched, Signal::Skipped, Signal::Liked][rng.index(3)];
        let (generation, signals) = (0, vec![(video, signal)]);
        let operation = match step {
            0 => model::level::raise(model::level::VIEWS),
            1 => set("erasure.deadline_s", "600"),
            700 => set("feed.half_life_short_s", "5"),
            1_400 => set("feed.like_weight", "7"),
            _ if rng.in_thousand(100) => Sweep { limit: 99 }.into(),
            _ => RecordViews {
                groups: vec![Group {
                    user,
                    generation,
                    signals,
                }],
            }
            .into(),
        };
        let is_view = operation.name() == "RecordViews" && signal == Signal::Watched;
        stamp.0 += rng.below(2_000);
        let (request, issued) = (
            RequestId(u128::from(step).to_be_bytes()),
            time::request_time(&state).unwrap(),
        );
        let outcome = model::apply::apply(
            &state,
            Command {
                request,
                issued,
                stamp,
                actor: None,
                operation,
            },
        )
        .unwrap();
        state.commit(outcome.changes);
        followed.update(&state, &outcome.events).unwrap();
        let trend = |index: &FeedIndex| index.rank(None, &mut VideoSet::new());
        assert_eq!(
            trend(&followed),
            trend(&FeedIndex::build(&state).unwrap()),
            "step {step}"
        );

        let progress = viewing::progress(&state).unwrap();
        stored.retain(|_, batch| *batch > progress.expired);
        let is_first = is_view && stored.insert((user, video), progress.last).is_none();
        let due = followed
            .due_counts(stamp)
            .filter(|it| it.until == progress.last);
        assert!(!is_view || due.is_some() == is_first, "step {step}");
    }
    assert!(viewing::progress(&state).unwrap().stored < 200);
}
