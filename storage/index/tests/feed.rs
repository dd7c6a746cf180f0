//! An index that follows random batches must agree with one that is rebuilt, and with a naive count.
use std::collections::{BTreeMap, BTreeSet};

use harness::rng::Rng;
use index::feed::{
    Description, FeedIndex, Reason, Recall, Request, Uncounted, Unremembered, VideoSet, Viewer,
};
use index::{Coverage, Index as _};
use model::account::registration::Register;
use model::account::token::TokenHash;
use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::engine::command::{Command, Operation, RequestId};
use model::engine::event::Event;
use model::engine::key::{self, Key as _};
use model::engine::memory::Memory;
use model::engine::sweep::Sweep;
use model::id::{UserId, VideoId};
use model::privacy::SetPrivacy;
use model::privacy::deletion::DeleteVideo;
use model::time::{self, Timestamp};
use model::video::Publish;
use model::video::viewing::{self, CountViews, Group, RecordViews, Signal};

const SIGNALS: [Signal; 5] = [
    Signal::Skipped,
    Signal::Watched,
    Signal::Liked,
    Signal::LeftEarly,
    Signal::Repeated,
];

fn set(name: &str, value: &str) -> Operation {
    let name = name.to_owned();
    let value = value.to_owned();
    let seen = 0;
    let edits = vec![SettingEdit { name, value, seen }];
    let (author, reason) = Default::default();
    Operation::from(ChangeSettings {
        edits,
        author,
        reason,
    })
}

/// Applies `operation` at `time_ms`, which no other one may have.
fn apply(state: &mut Memory, time_ms: u64, operation: Operation) -> Vec<Event> {
    apply_as(state, time_ms, None, operation)
}

fn apply_as(
    state: &mut Memory,
    time_ms: u64,
    actor: Option<TokenHash>,
    operation: Operation,
) -> Vec<Event> {
    let command = Command {
        request: RequestId(u128::from(time_ms).to_be_bytes()),
        issued: time::request_time(state).expect("memory can be read"),
        stamp: Timestamp(time_ms),
        actor,
        operation,
    };
    let outcome = model::engine::apply::apply(state, command).expect("memory can be read");
    state.commit(outcome.changes);
    outcome.events
}

/// Returns what a leader proposes. Its index is `None` while it is being built.
fn due_counts(state: &Memory, index: Option<&FeedIndex>) -> Vec<CountViews> {
    let Some(mut uncounted) = Uncounted::read(state, 60_000).expect("memory can be read") else {
        return Vec::new();
    };
    if let Some(index) = index {
        uncounted.search_index(index);
    }
    uncounted.into_commands(state).expect("memory can be read")
}

fn record(user: UserId, signals: Vec<(VideoId, Signal)>) -> Operation {
    let groups = vec![Group::new(user, 0, signals)];
    let plays = None;
    RecordViews { groups, plays }.into()
}

fn latest_state() -> Memory {
    let mut state = Memory::default();
    let raise = model::engine::level::raise(model::engine::level::LATEST);
    apply(&mut state, 1, raise);
    state
}

#[test]
fn counts_are_exact_whatever_the_memory_of_the_leader() {
    let mut rng = Rng::new(harness::tier::seed());
    let mut state = latest_state();
    let mut indexes = [0, 4_000, 20_000, u64::MAX]
        .map(|bytes| FeedIndex::build(&state, Coverage::FULL.with_views(bytes)).unwrap());
    let mut viewed = BTreeSet::new();
    let mut counted = BTreeMap::new();
    for step in 1..400 {
        let user = UserId(rng.below(9));
        let signals = Vec::from_iter(
            (0..3).map(|_| (VideoId(rng.below(40)), SIGNALS[rng.index(SIGNALS.len())])),
        );
        let views = signals.iter().filter(|it| it.1.is_view());
        viewed.extend(views.map(|it| (it.0, user)));
        let mut time_ms = 25_000 * step;
        let events = apply(&mut state, time_ms, record(user, signals));
        for index in &mut indexes {
            index.update(&state, &events).unwrap();
        }
        let leader = match step {
            399 => indexes.last(),
            _ if rng.in_thousand(500) => continue,
            _ => indexes.get(rng.index(indexes.len() + 1)),
        };
        for command in due_counts(&state, leader) {
            for (video, count) in &command.views {
                *counted.entry(*video).or_default() += count;
            }
            time_ms += 1;
            apply(&mut state, time_ms, command.into());
        }
    }
    let mut expected = BTreeMap::<VideoId, u64>::new();
    for (video, _) in viewed {
        *expected.entry(video).or_default() += 1;
    }
    assert_eq!(counted, expected);
    assert!(indexes[2].expired() > Timestamp(0));
}

#[test]
fn only_batches_without_the_user_are_skipped() {
    let mut state = latest_state();
    let user = UserId(1);
    let add = |state: &mut Memory, number: u64| {
        let viewer = if number.is_multiple_of(50) {
            user
        } else {
            UserId(2)
        };
        let view = record(viewer, vec![(VideoId(number), Signal::Watched)]);
        apply(state, 1_000 * number, view);
    };
    (1..=500).for_each(|number| add(&mut state, number));
    // The second holds about a hundred views, and neither has the last hundred.
    let indexes = [Coverage::FULL, Coverage::FULL.with_views(63_000)];
    let indexes = indexes.map(|it| FeedIndex::build(&state, it).unwrap());
    (501..=600).for_each(|number| add(&mut state, number));
    let read = indexes.map(|index| {
        let known = index.batches_of(user);
        let mut after = Timestamp(0);
        let mut users = Vec::new();
        while let Some(entry) = viewing::batches(&state, after).next() {
            let (key, batch) = entry.unwrap();
            users.push(batch.groups[0].user);
            after = Timestamp(known.next_after(key.id).0 - 1);
        }
        assert_eq!(users.iter().filter(|it| **it == user).count(), 12);
        users.len()
    });
    assert_eq!(read[0], 1 + 10 + 100);
    assert!((500..520).contains(&read[1]), "{read:?}");
}

#[test]
fn a_small_index_holds_the_newest_views_also_after_a_restart() {
    let mut state = latest_state();
    // About a hundred views, each of a video that only this view keeps in the index.
    let coverage = Coverage::FULL.with_views(63_000);
    let mut followed = FeedIndex::build(&state, coverage).unwrap();
    let user = UserId(1);
    for number in 1..=500 {
        let view = record(user, vec![(VideoId(number), Signal::Watched)]);
        let events = apply(&mut state, 1_000 * number, view);
        followed.update(&state, &events).unwrap();
    }
    let rebuilt = FeedIndex::build(&state, coverage).unwrap();
    let without_memory = FeedIndex::build(&state, Coverage::FULL.with_views(0)).unwrap();
    assert_eq!(without_memory.history(user, 0).count(), 0);
    for index in [followed, rebuilt] {
        let history = Vec::from_iter(index.history(user, 0).map(|it| it.1.0));
        assert!((85..=100).contains(&history.len()), "{}", history.len());
        let newest = (1..=500).rev().take(history.len());
        assert_eq!(history, Vec::from_iter(newest));
    }
}

#[test]
fn slow_a_rebuilt_index_has_the_same_ranks_after_repeats_expiry_and_new_settings() {
    let mut rng = Rng::new(harness::tier::seed());
    let mut state = Memory::default();
    let mut followed = FeedIndex::build(&state, Coverage::FULL).unwrap();
    // The latest batch of each view that has not expired.
    let mut stored = BTreeMap::new();
    for step in 0..2_000_u64 {
        // The popular videos change, so that their slots are freed and reused.
        let user = UserId(rng.below(9));
        let video = VideoId(step / 50 + rng.below(6));
        let signal = SIGNALS[rng.index(SIGNALS.len())];
        let groups = vec![Group::new(user, 0, vec![(video, signal)])];
        let operation = match step {
            0 => model::engine::level::raise(model::engine::level::LATEST),
            1 => set("erasure.deadline_s", "36000"),
            1_400 => set("feed.like_weight", "7"),
            _ if rng.in_thousand(100) => Sweep { limit: 99 }.into(),
            _ => RecordViews {
                groups,
                plays: None,
            }
            .into(),
        };
        let is_view = matches!(operation, Operation::RecordViews(_)) && signal.is_view();
        // The steps span three epochs of 16 hours.
        let events = apply(&mut state, 60_000 * step, operation);
        followed.update(&state, &events).unwrap();
        let rebuilt = FeedIndex::build(&state, Coverage::FULL).unwrap();
        assert!(followed.trending().eq(rebuilt.trending()));
        let videos = Vec::from_iter(rebuilt.trending());
        followed.refresh(time::last_stamp(&state).unwrap());
        assert_eq!(
            followed.scores(None, &videos),
            rebuilt.scores(None, &videos)
        );

        let progress = viewing::progress(&state).unwrap();
        stored.retain(|_, batch| *batch > progress.expired);
        let is_first = is_view && stored.insert((user, video), progress.last).is_none();
        let mut counted = 0;
        for command in due_counts(&state, Some(&followed)) {
            counted += command.views.len();
            apply(&mut state, 60_000 * step + 1, command.into());
        }
        assert_eq!(counted, usize::from(is_first));
    }
    assert!(viewing::progress(&state).unwrap().stored < 200);
}

/// One site keeps its views, and the other has only their sums in the end. Each user sees each video once.
#[test]
fn slow_scores_do_not_change_when_views_are_remembered_or_expire() {
    let mut rng = Rng::new(harness::tier::seed());
    let mut kept = latest_state();
    let mut users = Vec::new();
    for number in 0..20 {
        let token = TokenHash([number; 32]);
        let time_ms = 10 + 2 * u64::from(number);
        apply(
            &mut kept,
            time_ms,
            Register::new(format!("u{number}"), "$h".to_owned(), token).into(),
        );
        let mut publish = Publish::default();
        publish.video.key = format!("v{number}");
        publish.cover.key = format!("c{number}");
        apply_as(&mut kept, time_ms + 1, Some(token), publish.into());
        users.push(model::account::token::user(&kept, token).unwrap().unwrap());
    }
    let videos = Vec::from_iter(model::video::records(&kept, VideoId(0)).map(|it| it.unwrap().0));
    let mut state = kept.clone();
    apply(&mut state, 99, set("erasure.deadline_s", "7200"));
    let mut followed = FeedIndex::build(&state, Coverage::FULL).unwrap();
    let mut recall = Recall::default();
    for step in 0..460 {
        let mut time_ms = 30_000 * (step as u64 + 1);
        let mut operations = vec![Sweep { limit: 99 }.into()];
        if step < 400 {
            operations.push(record(
                users[step % 20],
                vec![(videos[step / 20], SIGNALS[rng.index(4)])],
            ));
        }
        for operation in &operations {
            time_ms += 1;
            apply(&mut kept, time_ms, operation.clone());
        }
        if let Some(due) = Unremembered::read(&state, followed.expired()).unwrap() {
            let (seen, outcomes) = recall.commands(&followed, &due);
            operations.splice(
                ..0,
                seen.into_iter().map(Into::into).chain([outcomes.into()]),
            );
        }
        for (time_ms, operation) in (time_ms - operations.len() as u64 + 1..).zip(operations) {
            let events = apply(&mut state, time_ms, operation);
            followed.update(&state, &events).unwrap();
        }
        followed.refresh(time::last_stamp(&state).unwrap());
        if step % 10 == 9 {
            let scores = |state| {
                FeedIndex::build(state, Coverage::FULL)
                    .unwrap()
                    .scores(None, &videos)
            };
            assert_eq!(followed.scores(None, &videos), scores(&kept), "{step}");
            assert_eq!(scores(&state), scores(&kept), "{step}");
        }
    }
    assert_eq!(viewing::progress(&state).unwrap().stored, 0);
    let latest_first = Vec::from_iter(videos.into_iter().rev());
    for user in users {
        assert_eq!(
            model::video::recall::seen(&state, user).unwrap().0,
            latest_first
        );
    }
}

#[test]
fn the_search_for_earlier_views_ends_when_all_are_found() {
    let mut state = latest_state();
    let view = |video| record(UserId(1), vec![(VideoId(video), Signal::Watched)]);
    apply(&mut state, 1_000, view(1));
    apply(&mut state, 2_000, view(2));
    let counted = viewing::progress(&state).unwrap().last;
    let batches = (Timestamp(0), counted);
    apply(
        &mut state,
        2_001,
        CountViews {
            batches,
            views: Vec::new(),
        }
        .into(),
    );
    apply(&mut state, 3_000, view(1));
    // Reading the second batch would fail.
    state.commit([(key::ViewBatch { id: counted }.encode(), Some(vec![255]))].into());
    let uncounted = Uncounted::read(&state, 0).unwrap().unwrap();
    assert_eq!(uncounted.into_commands(&state).unwrap()[0].views, []);
}

#[test]
fn slow_clearing_the_history_does_not_lift_the_limit_per_user() {
    let mut index = FeedIndex::build(&Memory::default(), Coverage::FULL).unwrap();
    let mut stored = 0;
    for generation in 0..150 {
        let signals = (0..100).map(|it| (VideoId(it), Signal::Watched));
        let mut group = Group::new(UserId(1), generation, signals.collect());
        index.retain_new(&mut group);
        stored += group.signals.len();
        index.add(Timestamp(generation.into()), &[group]);
    }
    assert_eq!(stored, 10_000);
}

/// Returns an index of the videos from 1 to `count`, one per second, each with its author and hashtag.
fn site(count: u64, topics: impl Fn(u64) -> (u64, u64)) -> FeedIndex {
    let mut index =
        FeedIndex::build(&Memory::default(), Coverage::FULL).expect("memory can be read");
    for video in 1..=count {
        let tag = topics(video).1.to_string();
        let description = Description {
            author: UserId(topics(video).0),
            published: Timestamp(1_000 * video),
            duration_ms: 30_000,
            tags: vec![&tag],
            is_listed: true,
        };
        index.publish(VideoId(video), &description);
    }
    index.refresh(Timestamp(0));
    index
}

fn page(index: &FeedIndex, viewer: Option<&Viewer>, seed: u64) -> Vec<(u64, Reason)> {
    let skip = &VideoSet::new();
    let shown = &[];
    let limit = 10;
    let ranked = index.recommend(Request {
        viewer,
        skip,
        shown,
        limit,
        seed,
    });
    assert!(ranked.len() < 500);
    ranked[..limit].iter().map(|it| (it.0.0, it.1)).collect()
}

#[test]
fn a_private_authors_videos_are_no_candidates_until_the_account_is_public_again() {
    let mut state = latest_state();
    let token = TokenHash([1; 32]);
    let register = Register::new("anna".to_owned(), "$h".to_owned(), token);
    apply(&mut state, 1_000, register.into());
    for number in 1..=3 {
        let mut publish = Publish::default();
        publish.video.key = format!("v{number}");
        publish.cover.key = format!("c{number}");
        apply_as(&mut state, 1_000 + number, Some(token), publish.into());
    }
    let mut index = FeedIndex::build(&state, Coverage::FULL).unwrap();
    let videos = Vec::from_iter(model::video::records(&state, VideoId(0)).map(|it| it.unwrap().0));
    let privacy = |it| SetPrivacy {
        is_private: Some(it),
        ..SetPrivacy::default()
    };
    let steps: [(Operation, usize); 5] = [
        (privacy(true).into(), 0),
        (privacy(false).into(), 3),
        (privacy(true).into(), 0),
        (DeleteVideo { video: videos[0] }.into(), 0),
        (privacy(false).into(), 2),
    ];
    for (time_ms, (operation, candidates)) in (2_000..).zip(steps) {
        let is_privacy = matches!(operation, Operation::SetPrivacy(_));
        let events = apply_as(&mut state, time_ms, Some(token), operation);
        // A change of privacy must not need the videos' records.
        let mut shown = state.clone();
        let keys = videos
            .iter()
            .map(|&video| key::VideoById { video }.encode());
        shown.commit(keys.filter(|_| is_privacy).map(|it| (it, None)).collect());
        index.update(&shown, &events).unwrap();
        let ranked = index.recommend(Request {
            viewer: None,
            skip: &VideoSet::new(),
            shown: &[],
            limit: 10,
            seed: 1,
        });
        assert_eq!(ranked.len(), candidates);
    }
}

#[test]
fn fifty_uploads_get_no_more_exposure_than_one() {
    let index = site(70, |video| (video.min(21), video));
    let pages = Vec::from_iter((0..400).map(|seed| page(&index, None, seed)));
    assert!(
        pages
            .iter()
            .all(|it| it[0] == (70, Reason::Latest) && it[4].1 == Reason::New)
    );
    let shown = || pages.iter().flatten().map(|it| it.0);
    assert!(shown().filter(|video| *video > 20).count() < 480);
    assert!((1..=20).all(|video| shown().any(|it| it == video)));
}

#[test]
fn lasting_signals_reach_videos_far_from_the_best() {
    let index = site(2_000, |video| (video, (video - 1) / 2));
    let (preferences, recent) = Default::default();
    let user = UserId(9_999);
    let liked = vec![VideoId(1)];
    let followed = vec![UserId(7)];
    let mut viewer = Viewer {
        user,
        preferences,
        recent,
        liked,
        followed,
    };
    viewer.preferences.dismissed.push(VideoId(1_999));
    let page = page(&index, Some(&viewer), 1);
    assert!(
        page.contains(&(2, Reason::Similar(VideoId(1)))) && page.contains(&(7, Reason::Following))
    );
    assert!(page.iter().all(|it| it.0 != 2_000), "{page:?}");
}

#[test]
fn a_repeat_does_not_become_a_skip_when_the_long_view_expires() {
    let mut index = site(2, |video| (video, video));
    let score = |index: &mut FeedIndex| {
        index.refresh(Timestamp(0));
        index.scores(None, &[VideoId(1)])
    };
    let unwatched = score(&mut index);
    for (batch, video) in [(1, 1), (2, 2), (3, 1)] {
        let mut group = Group::new(UserId(9), 0, vec![(VideoId(video), Signal::Watched)]);
        index.retain_new(&mut group);
        index.add(Timestamp(batch), &[group]);
    }
    assert!(score(&mut index) > unwatched);
    index.expire(Timestamp(2));
    assert_eq!(score(&mut index), unwatched);
}

#[test]
fn a_cleared_view_is_not_linked_with_later_ones() {
    for (generation, is_linked) in [(0, true), (1, false)] {
        let mut index = site(20, |video| (video, video));
        for (video, generation) in [(1, 0), (2, generation)] {
            let signals = vec![(VideoId(video), Signal::Watched)];
            index.add(
                Timestamp(video),
                &[Group::new(UserId(99), generation, signals)],
            );
        }
        index.refresh(Timestamp(0));
        let (preferences, recent, followed) = Default::default();
        let user = UserId(98);
        let liked = vec![VideoId(2)];
        let viewer = Viewer {
            user,
            preferences,
            recent,
            liked,
            followed,
        };
        let [personal, general] = [Some(&viewer), None].map(|it| index.scores(it, &[VideoId(1)]));
        assert_eq!(personal > general, is_linked, "{personal:?}, {general:?}");
    }
}

#[test]
fn a_few_accounts_cannot_attach_a_video_to_a_popular_one() {
    // Of the 100 viewers of video 1, this many also watch video 2.
    for (common, is_similar) in [(10, false), (60, true)] {
        let mut index = site(3, |video| (video, video));
        for user in 0..300 {
            let first = VideoId(if user < 100 { 1 } else { 3 });
            let mut signals = vec![(first, Signal::Watched)];
            if user < common {
                signals.push((VideoId(2), Signal::Watched));
            }
            index.add(Timestamp(1), &[Group::new(UserId(100 + user), 0, signals)]);
        }
        index.refresh(Timestamp(0));
        let viewer = Viewer {
            user: UserId(99),
            preferences: viewing::Preferences::default(),
            recent: vec![(VideoId(1), Signal::Watched)],
            liked: vec![VideoId(1)],
            followed: Vec::new(),
        };
        let score = |viewer| index.scores(viewer, &[VideoId(2)])[0];
        let gain = score(Some(&viewer)) - score(None);
        assert_eq!(gain > 0.11, is_similar, "{common}: {gain}");
    }
}
