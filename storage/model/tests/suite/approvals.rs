//! An account that becomes public with more follow requests than one log entry accepts.
use model::account::user;
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::record::Record as _;
use model::id::{UserId, VideoId};
use model::privacy::SetPrivacy;
use model::privacy::deletion::ForceDelete;
use model::social::relation::approval::{self, ApproveRequests, STEP_MAX};
use model::social::relation::{self, Follow, REQUESTS_COUNTED_MAX, Unfollow};

use crate::world::World;

const STEP: u64 = STEP_MAX as u64;

/// Adds a queued approval and a known link, without the many users and the video that would cause them.
pub(crate) fn add_data(world: &mut World, user: UserId, video: VideoId) {
    let queued = (key::QueuedApproval { user }.encode(), Some(user.encode()));
    let link = (
        key::KnownLink { user, video }.encode(),
        Some(7_u64.encode()),
    );
    world.memory.commit([queued, link].into());
}

fn set_private(world: &mut World, is_on: bool) {
    let change = SetPrivacy {
        is_private: Some(is_on),
        ..SetPrivacy::default()
    };
    world.run("ann", change.into());
}

/// Returns a private account with two steps of requests and three more, and the first user who has asked.
fn start(level: u32) -> (World, UserId, UserId) {
    let mut world = World::at_level(1000, level);
    let ann = world.register("ann");
    set_private(&mut world, true);
    let fans = (0..2 * STEP + 3).map(|number| {
        let name = format!("fan{number}");
        let fan = world.register(&name);
        world.run(&name, Follow { user: ann }.into());
        fan
    });
    let first = fans.min().unwrap();
    (world, ann, first)
}

/// Returns the numbers of followers and of requests, and whether a step is due.
fn progress(world: &World, ann: UserId) -> (u64, u64, bool) {
    assert_eq!(world.recount().differences, []);
    let view = &world.memory;
    let profile = user::profile(view, Some(ann), ann).unwrap().unwrap();
    let requests = relation::request_count(view, ann).unwrap();
    (
        profile.follower_count,
        requests,
        approval::is_due(view).unwrap(),
    )
}

#[test]
fn each_step_accepts_a_bounded_number_of_requests_and_none_of_a_deleted_user() {
    let (mut world, ann, first) = start(level::LATEST);
    assert_eq!(
        progress(&world, ann),
        (0, REQUESTS_COUNTED_MAX as u64, false)
    );
    world.run("", ForceDelete::Account(first).into());
    set_private(&mut world, false);
    assert_eq!(progress(&world, ann), (STEP - 1, STEP + 3, true));
    world.run("", ApproveRequests {}.into());
    assert_eq!(progress(&world, ann), (2 * STEP - 1, 3, true));
    world.run("", ApproveRequests {}.into());
    assert_eq!(progress(&world, ann), (2 * STEP + 2, 0, false));
}

#[test]
fn nobody_is_accepted_once_the_account_is_private_again() {
    let (mut world, ann, _) = start(level::LATEST);
    set_private(&mut world, false);
    set_private(&mut world, true);
    world.run("", ApproveRequests {}.into());
    assert_eq!(progress(&world, ann), (STEP, STEP + 3, false));
}

#[test]
fn going_public_again_also_accepts_a_request_from_before_the_last_step() {
    let (mut world, ann, _) = start(level::LATEST);
    set_private(&mut world, false);
    set_private(&mut world, true);
    world.run("fan0", Unfollow { user: ann }.into());
    world.run("fan0", Follow { user: ann }.into());
    set_private(&mut world, false);
    world.run("", ApproveRequests {}.into());
    assert_eq!(progress(&world, ann), (2 * STEP + 3, 0, false));
}

#[test]
fn the_deletion_of_the_account_ends_its_approvals() {
    let (mut world, ann, _) = start(level::LATEST);
    set_private(&mut world, false);
    world.run("", ForceDelete::Account(ann).into());
    world.run("", ApproveRequests {}.into());
    assert_eq!(world.recount().follows, STEP);
    assert_eq!(approval::is_due(&world.memory), Ok(false));
}

#[test]
fn the_upgrade_queues_the_requests_of_public_accounts_only() {
    for is_private in [false, true] {
        let (mut world, ann, _) = start(level::V0_13);
        set_private(&mut world, is_private);
        world.run("", level::raise(level::LATEST));
        assert_eq!(progress(&world, ann).2, !is_private);
        for _ in 0..3 {
            world.run("", ApproveRequests {}.into());
        }
        let followers = if is_private { 0 } else { 2 * STEP + 3 };
        assert_eq!(progress(&world, ann).0, followers);
    }
}
