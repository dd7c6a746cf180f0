//! Properties of log time and request time, for any behaviour of the clocks.
use model::engine::apply::apply;
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::error::Rejection;
use model::id::VideoId;
use model::social::favorite::Like;
use model::time::{AdvanceClock, JUMP_MS_MAX, Timestamp, log_time, request_time};
use proptest::prelude::*;

use crate::world::World;

const DAY_MS: u64 = 24 * 3_600_000;

/// Makes a cluster at the latest level, with a user and a video.
fn raised() -> (World, VideoId) {
    let mut world = World::at(100 * DAY_MS);
    world.run("nobody", level::raise(level::LATEST));
    world.register("alice");
    let video = world.publish("alice", "one");
    (world, video)
}

/// Steps between a leader's stamps: mostly up to 40 seconds, sometimes up to 20 days forward or
/// back.
fn stamps() -> impl Strategy<Value = Vec<i64>> {
    let far = i64::try_from(20 * DAY_MS).expect("some days");
    let step = prop_oneof![3 => 0..40_000_i64, 1 => -far..far];
    prop::collection::vec(step, 1..55)
}

proptest! {
    /// An entry node marks a request by the state that it has applied, which may be up to 54
    /// commands old.
    #[test]
    fn no_clock_rejects_a_request(steps in stamps(), behind in 0..54_usize) {
        let (mut world, video) = raised();
        let mut issued = vec![request_time(&world.memory).unwrap()];
        for step in steps {
            world.now = world.now.saturating_add_signed(step);
            let mut like = world.command(Some("alice"), Operation::Like(Like { video }));
            like.issued = issued[issued.len().saturating_sub(behind + 1)];
            let reply = world.apply(like.clone()).reply;
            prop_assert_ne!(&reply, &Reply::Rejected(Rejection::RequestExpired));
            // A repeat of it is recognised.
            prop_assert_eq!(apply(&world.memory, like).unwrap().reply, reply);
            issued.push(request_time(&world.memory).unwrap());
        }
    }

    /// Neither time runs back, and request time gains at most a minute per command.
    #[test]
    fn both_times_only_rise(steps in stamps()) {
        let (mut world, video) = raised();
        let mut before = Timestamp(0);
        let mut requested = Timestamp(0);
        for step in steps {
            world.now = world.now.saturating_add_signed(step);
            let like = world.command(Some("alice"), Operation::Like(Like { video }));
            world.apply(like);
            let now = log_time(&world.memory).unwrap();
            let request = request_time(&world.memory).unwrap();
            prop_assert!(now >= before && request >= requested);
            prop_assert!(requested == Timestamp(0) || request.0 - requested.0 <= 60_000);
            before = now;
            requested = request;
        }
    }
}

/// The clocks are wrong, right, and wrong again. The two leaps do not add up.
#[test]
fn two_wrong_leaps_are_not_more_than_one() {
    let (mut world, video) = raised();
    let right = world.now;
    let leap = |world: &mut World, days: u64| {
        let to = Timestamp(right + days * DAY_MS);
        world.run(
            "nobody",
            AdvanceClock {
                to,
                is_ordered: false,
            }
            .into(),
        )
    };
    assert_eq!(leap(&mut world, 6), Reply::Done);
    assert_eq!(log_time(&world.memory).unwrap().0, right + 6 * DAY_MS);
    world.run("alice", Operation::Like(Like { video }));
    assert_eq!(
        leap(&mut world, 12),
        Reply::Rejected(Rejection::LeapTooLong)
    );
    assert_eq!(leap(&mut world, 6), Reply::Done);
    assert_eq!(log_time(&world.memory).unwrap().0, right + 6 * DAY_MS);
    assert_eq!(JUMP_MS_MAX, 7 * DAY_MS);
}

#[test]
fn a_level_that_this_build_does_not_know_stops_the_replica() {
    let mut world = World::at(1);
    let command = world.command(None, level::raise(level::LATEST + 1));
    let fault = apply(&world.memory, command).unwrap_err();
    assert!(fault.0.contains("start the newer build"), "{fault}");
}
