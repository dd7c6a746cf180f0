//! Comments by their likes: paging while they change, and the ranking of those from before level 15.
use std::collections::BTreeSet;

use harness::rng::Rng;
use model::engine::command::Reply;
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::record::Record as _;
use model::id::{CommentId, VideoId};
use model::social::comment::change::{LikeComment, PinComment};
use model::social::comment::ranking::{self, RankComments, STEP_MAX};
use model::social::comment::top::{self, TOP_MAX};
use model::social::comment::{AddComment, AddReply, DeleteComment};

use crate::world::World;

const USERS: [&str; 4] = ["ann", "ben", "cat", "dan"];

/// Adds the position of an upgrade that has passed all likes.
pub(crate) fn add_data(world: &mut World) {
    let from = key::CommentLike::prefix(u64::MAX);
    let change = (key::UnrankedFrom {}.encode(), Some(from.encode()));
    world.memory.commit([change].into());
}

/// Returns a video by ann and its comments, oldest first.
fn start(level: u32, count: usize) -> (World, VideoId, Vec<CommentId>) {
    let mut world = World::at_level(1000, level);
    for name in USERS {
        world.register(name);
    }
    let video = world.publish("ann", "one");
    let ids = Vec::from_iter((0..count).map(|_| comment(&mut world, video)));
    (world, video, ids)
}

fn comment(world: &mut World, video: VideoId) -> CommentId {
    let text = world.now.to_string();
    match world.run("ben", AddComment { video, text }.into()) {
        Reply::Commented { comment } => comment.id,
        other => panic!("no comment: {other:?}"),
    }
}

fn like(world: &mut World, name: &str, (video, comment): (VideoId, CommentId), is_on: bool) {
    let like = LikeComment {
        video,
        comment,
        is_on,
    };
    world.run(name, like.into());
}

/// Returns the ids on all pages. `change` runs between them.
fn all_pages(
    world: &mut World,
    video: VideoId,
    limit: usize,
    mut change: impl FnMut(&mut World),
) -> Vec<CommentId> {
    let mut seen = Vec::new();
    let mut from = None;
    loop {
        let page = top::page(&world.memory, None, video, from, limit);
        let (items, next) = page.unwrap().unwrap();
        seen.extend(items.iter().map(|it| it.id));
        let Some(next) = next else {
            return seen;
        };
        assert!(items.len() == limit && next.leading.len() <= TOP_MAX + 1);
        from = Some(next);
        change(world);
    }
}

#[test]
fn only_the_top_comments_are_ordered_by_likes_and_the_others_follow_by_time() {
    let (mut world, video, ids) = start(level::LATEST, TOP_MAX + 10);
    for &id in &ids[..TOP_MAX + 5] {
        like(&mut world, "ann", (video, id), true);
    }
    like(&mut world, "ben", (video, ids[0]), true);
    let mut expected = vec![ids[0]];
    expected.extend(ids[6..TOP_MAX + 5].iter().rev());
    expected.extend(ids[TOP_MAX + 5..].iter().rev());
    expected.extend(ids[1..6].iter().rev());
    for limit in [1, 7, TOP_MAX, 100] {
        assert_eq!(all_pages(&mut world, video, limit, |_| ()), expected);
    }
}

/// Changes a random comment. Returns it if it is deleted.
fn change_any(
    world: &mut World,
    rng: &mut Rng,
    video: VideoId,
    ids: &[CommentId],
) -> Option<CommentId> {
    let id = ids[rng.index(ids.len())];
    let is_on = rng.in_thousand(700);
    let operation = match rng.below(10) {
        0 => {
            world.run("ben", DeleteComment { video, comment: id }.into());
            return Some(id);
        }
        1 => PinComment {
            video,
            comment: id,
            is_on,
        }
        .into(),
        2 => AddReply {
            video,
            reply_to: id,
            text: world.now.to_string(),
        }
        .into(),
        3 => {
            comment(world, video);
            return None;
        }
        _ => {
            like(world, USERS[rng.index(USERS.len())], (video, id), is_on);
            return None;
        }
    };
    world.run("ann", operation);
    None
}

#[test]
fn pages_neither_repeat_nor_skip_while_comments_change() {
    for seed in 0..20 {
        let mut rng = Rng::new(seed);
        let (mut world, video, ids) = start(level::LATEST, 2 * TOP_MAX);
        let mut deleted = BTreeSet::new();
        let limit = 1 + rng.index(25);
        let mut change = |world: &mut World, count| {
            for _ in 0..count {
                deleted.extend(change_any(world, &mut rng, video, &ids));
            }
        };
        change(&mut world, 15 * seed);
        let seen = all_pages(&mut world, video, limit, |world| change(world, 5));
        let distinct = BTreeSet::from_iter(seen.iter().copied());
        assert_eq!(distinct.len(), seen.len(), "seed {seed}");
        let is_missed = |id: &&CommentId| !distinct.contains(id) && !deleted.contains(id);
        assert_eq!(ids.iter().find(is_missed), None, "seed {seed}");
        assert_eq!(world.recount().differences, []);
    }
}

#[test]
fn the_upgrade_ranks_earlier_likes_in_bounded_steps_while_they_change() {
    let (mut world, video, ids) = start(level::V0_13, 2 * STEP_MAX + 10);
    for &id in &ids {
        like(&mut world, "ann", (video, id), true);
    }
    let [early, late, changed, comment] = [0, 2 * STEP_MAX + 1, STEP_MAX + 1, 1].map(|it| ids[it]);
    for id in [early, late] {
        like(&mut world, "ben", (video, id), true);
    }
    world.run("ben", DeleteComment { video, comment }.into());
    let ranked = |world: &World| {
        assert_eq!(world.recount().differences, []);
        let keys = world.memory.pairs();
        let count = keys.filter(|(key, _)| key.starts_with(key::TopComment::TAG));
        (count.count(), ranking::is_due(&world.memory).unwrap())
    };
    assert_eq!(ranked(&world), (0, false));

    world.run("", level::raise(level::LATEST));
    assert_eq!(ranked(&world), (STEP_MAX - 1, true));
    for name in ["ben", "cat"] {
        like(&mut world, name, (video, changed), true);
    }
    like(&mut world, "ann", (video, ids[ids.len() - 1]), false);
    world.run("", RankComments {}.into());
    assert_eq!(ranked(&world), (2 * STEP_MAX - 1, true));
    world.run("", RankComments {}.into());
    assert_eq!(ranked(&world), (ids.len() - 2, false));
    let seen = all_pages(&mut world, video, 100, |_| ());
    assert_eq!(seen[..3], [changed, late, early]);
}
