//! Properties of paging and deduplication. `tests/src/model_runs` tests whole random histories.
use model::engine::apply::apply_all;
use model::engine::command::{Command, Operation, Reply};
use model::engine::level;
use model::engine::sweep::Sweep;
use model::error::Rejection;
use model::id::VideoId;
use model::social::chat::{self, Part};
use model::social::message;
use model::time::Timestamp;
use model::video::Publish;
use model::video::feed;
use proptest::prelude::*;

use crate::samples::blob;
use crate::world::World;

/// A limit that no list reaches.
const ALL: usize = 1000;

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    /// A client pages through the feed while others publish, with clocks that run back and forth.
    #[test]
    fn paging_the_feed_shows_each_video_once(
        stamps in prop::collection::vec(0..300_u64, 1..60),
        page in 1..7_usize,
        between in 0..3_usize,
    ) {
        let mut world = World::at_level(0, level::LATEST);
        world.register("alice");
        let mut stamps = stamps.into_iter().enumerate();
        let mut published = Vec::new();
        let mut publish = |world: &mut World, stamp: (usize, u64)| {
            world.now = stamp.1;
            published.push(world.publish("alice", &format!("{}", stamp.0)));
        };
        for _ in 0..30 {
            if let Some(stamp) = stamps.next() {
                publish(&mut world, stamp);
            }
        }
        let mut seen = Vec::new();
        let mut bound = None;
        loop {
            let items = feed::before(&world.memory, None, bound, page).unwrap();
            let Some(last) = items.last() else { break };
            bound = Some(last.published);
            prop_assert!(items.windows(2).all(|pair| pair[0].published > pair[1].published));
            seen.extend(items.into_iter().map(|item| item.id));
            for _ in 0..between {
                if let Some(stamp) = stamps.next() {
                    publish(&mut world, stamp);
                }
            }
        }
        let mut expected: Vec<VideoId> = published;
        expected.reverse();
        let start = expected.iter().position(|it| *it == seen[0]).unwrap();
        prop_assert_eq!(&seen, &expected[start..]);
    }

    /// A client that polls with the time of its last message gets every message exactly once.
    #[test]
    fn polling_a_chat_shows_each_message_once(
        timed in prop::collection::vec((0..50_u64, any::<bool>()), 0..60),
        limit in 1..9_usize,
    ) {
        let mut world = World::at_level(0, level::LATEST);
        let alice = world.register("alice");
        let bob = world.register("bob");
        let mut sent = Vec::new();
        for (number, (now, is_alice)) in timed.into_iter().enumerate() {
            world.now = now;
            let (from, to) = if is_alice { ("alice", bob) } else { ("bob", alice) };
            let text = format!("{number}");
            let send = message::SendMessage::text(to, text.clone());
            world.run(from, Operation::SendMessage(send));
            sent.push((is_alice, text));
        }
        for includes_own in [false, true] {
            let mut got = Vec::new();
            let mut time = Timestamp(0);
            loop {
                let part = Part::After { time, includes_own };
                let some = chat::between(&world.memory, alice, bob, part, limit).unwrap().unwrap();
                let Some(last) = some.last() else { break };
                prop_assert!(some.len() <= limit);
                time = last.created;
                got.extend(some.into_iter().map(|it| (it.from == alice, it.text)));
            }
            let wanted: Vec<_> =
                sent.iter().filter(|(is_alice, _)| includes_own || !is_alice).cloned().collect();
            prop_assert_eq!(got, wanted);
        }
        let latest = chat::between(&world.memory, bob, alice, Part::Latest, limit).unwrap();
        let texts: Vec<_> = latest.unwrap().into_iter().map(|it| it.text).collect();
        let skipped = sent.len().saturating_sub(limit);
        prop_assert_eq!(texts, sent[skipped..].iter().map(|it| it.1.clone()).collect::<Vec<_>>());
    }

    /// A request is remembered for an hour of request time, then rejected and swept. So it never
    /// runs twice, and never after it was rejected. That holds for repeats at any time and for
    /// leaders with different clocks.
    #[test]
    fn no_request_runs_twice(
        repeats in prop::collection::vec((0..10_usize, 0..900_000_u64, 0..5_000_000_u64), 1..60),
        level in level::V0_11..=level::LATEST,
    ) {
        let mut world = World::at(10_000_000);
            world.run("nobody", level::raise(level));
        world.register("alice");
        let commands: Vec<Command> = (0..10).map(|number| late_publish(&mut world, number)).collect();
        let mut first: Vec<Option<Reply>> = vec![None; 10];
        for (number, pause, behind) in repeats {
            world.now += pause;
            let mut command = commands[number].clone();
            command.stamp = Timestamp(world.now - behind);
            let reply = world.apply(command).reply;
            let expired = Reply::Rejected(Rejection::RequestExpired);
            match &first[number] {
                None => first[number] = Some(reply),
                // A forgotten request is rejected, but it never runs again.
                Some(first) => prop_assert!(reply == *first || reply == expired),
            }
            let sweep = Sweep { limit: 3 };
            world.run("nobody", Operation::Sweep(sweep));
        }
        let ran = first.iter().flatten().filter(|it| matches!(it, Reply::Published { .. })).count();
        let listed = feed::before(&world.memory, None, None, ALL).unwrap();
        prop_assert_eq!(listed.len(), ran);
    }
}

/// Creates a publish that is issued now and proposed later.
fn late_publish(world: &mut World, number: usize) -> Command {
    world.now += 200_000;
    let publish = Publish {
        title: "late".to_owned(),
        video: blob(&format!("{number}.mp4"), "video/mp4"),
        cover: blob(&format!("{number}.jpg"), "image/jpeg"),
        ..Publish::default()
    };
    world.command(Some("alice"), Operation::Publish(publish))
}

/// One entry may contain a request, other commands, and a repeat of that request.
#[test]
fn a_repeat_in_the_same_batch_does_nothing() {
    let mut world = World::at_level(0, level::LATEST);
    world.register("alice");
    let publish = late_publish(&mut world, 1);
    let batch = apply_all(&world.memory, [publish.clone(), publish]).unwrap();
    assert!(matches!(batch.replies[0], Reply::Published { .. }));
    assert_eq!(batch.replies[0], batch.replies[1]);
    world.memory.commit(batch.changes);
    assert_eq!(
        feed::before(&world.memory, None, None, ALL).unwrap().len(),
        1
    );
}
