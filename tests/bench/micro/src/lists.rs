//! Tests the first page of every list that can grow without limit, on RocksDB: clean, behind hidden entries, and behind
//! deleted ones.
use anyhow::{Result, ensure};
use harness::rng::Rng;
use index::feed::FeedIndex;
use index::{Coverage, Index as _};
use model::engine::command::Operation;
use model::engine::overlay::Overlay;
use model::engine::view::View;
use model::id::{UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::{Decide, Subject};
use model::privacy::SetPrivacy;
use model::privacy::block::{self, SetBlock, SetMute};
use model::privacy::deletion::{DeleteVideo, ForceDelete};
use model::privacy::purge::{self, PURGE_MAX, Purge};
use model::privacy::visibility::{Audience, Role};
use model::social::comment::{self, AddComment};
use model::social::conversation;
use model::social::favorite::{self, Like};
use model::social::message::SendMessage;
use model::social::relation::{self, Follow, Unfollow};
use model::video::following;
use model::video::{self, EditVideo, feed};

use crate::fill::Filler;
use crate::store::Store;
use crate::world::{World, publish, token};

const LISTS: [&str; 11] = [
    "feed",
    "following feed",
    "videos",
    "likes",
    "comments",
    "top-level comments",
    "followers",
    "follows",
    "friends",
    "conversations",
    "blocks",
];
const AUDIENCES: [Audience; 4] = [
    Audience::Public,
    Audience::Followers,
    Audience::Friends,
    Audience::Private,
];
const PAGE: usize = 30;
/// User 0 owns the lists, and user 1 reads them. The users before this number stay visible.
const FIRST_BOT: usize = PAGE + 2;

/// Returns the ids on a first page of user 0, or of the first video.
fn page(view: &impl View, world: &World, list: &str, me: UserId, limit: usize) -> Result<Vec<u64>> {
    let owner = world.users[0];
    let video = world.videos[0];
    let viewer = Some(me);
    macro_rules! ids {
        ($page:expr $(, $field:ident)?) => {
            $page.into_iter().flatten().map(|it| it$(.$field)?.id.0).collect()
        };
    }
    Ok(match list {
        "feed" => ids!([feed::before(view, viewer, None, limit)?]),
        "following feed" => ids!([following::page(
            view,
            me,
            following::sources(view, me)?,
            &mut Vec::new(),
            None,
            limit
        )?]),
        "videos" => ids!(video::published_by(view, viewer, owner, None, limit)?),
        "likes" => ids!(favorite::liked_by(view, viewer, owner, None, limit)?),
        "comments" => ids!(comment::of_video(view, viewer, video, None, limit)?),
        "top-level comments" => ids!(comment::top_level(view, viewer, video, None, limit)?),
        "followers" => ids!(relation::followers(view, viewer, owner, None, limit)?),
        "follows" => ids!(relation::following(view, viewer, owner, None, limit)?),
        "friends" => ids!(relation::friends(view, owner, owner, limit)?, profile),
        "conversations" => ids!(
            [conversation::of_user(view, owner, None, None, limit)?],
            peer
        ),
        _ => ids!([block::list(
            view,
            world.users[2],
            |it| it.blocks,
            None,
            limit
        )?]),
    })
}

/// Gives each of `users` an entry in the lists of user 0. Both publish one video for that.
fn add_entries(filler: &mut Filler, users: impl Iterator<Item = usize> + Clone) -> Result<World> {
    let first = filler.world(0, 0)?.videos.len();
    for (number, author) in (first..).zip(users.clone().flat_map(|user| [0, user])) {
        filler.push(Some(token(author)), publish(number))?;
    }
    let world = filler.world(0, 0)?;
    let owner = world.users[0];
    let video = world.videos[0];
    let text = || "hello".to_owned();
    for (user, videos) in users.zip(world.videos[first..].chunks(2)) {
        filler.push(Some(token(0)), Like { video: videos[1] }.into())?;
        filler.push(
            Some(token(0)),
            Follow {
                user: world.users[user],
            }
            .into(),
        )?;
        filler.push(Some(token(user)), Follow { user: owner }.into())?;
        filler.push(
            Some(token(user)),
            AddComment {
                video,
                text: text(),
            }
            .into(),
        )?;
        filler.push(Some(token(user)), SendMessage::text(owner, text()).into())?;
    }
    filler.flush()?;
    Ok(world)
}

fn decide(user: UserId, measure: Measure) -> Operation {
    Decide {
        subject: Some(Subject::User(user)),
        appeal: None,
        measure,
        reason: "spam".to_owned(),
        is_operator: true,
        version: None,
    }
    .into()
}

fn share(video: VideoId, audience: Audience) -> Operation {
    let mut edit = EditVideo::title(video, None);
    edit.sharing.audience = Some(audience);
    edit.into()
}

/// Checks that the first pages stay the same behind `count` hidden or deleted entries.
fn check_first_pages(filler: &mut Filler, count: usize) -> Result<()> {
    let first_pages = |filler: &mut Filler, world: &World| -> Result<Vec<_>> {
        filler.flush()?;
        let state = filler.store.state();
        state
            .compact_lists()
            .map(|done| done.blocking_recv())
            .transpose()?
            .transpose()?;
        let view = filler.store.view()?;
        let mut pages = Vec::new();
        for list in LISTS {
            let first = page(&view, world, list, world.users[1], PAGE)?;
            // The first read has cached the gaps.
            let second = page(&view, world, list, world.users[1], PAGE)?;
            ensure!(first == second, "{list}: the second read differs");
            pages.push(first);
        }
        Ok(pages)
    };
    let bots = FIRST_BOT..FIRST_BOT + count;
    filler.world(bots.end + PAGE, 0)?;
    let world = add_entries(filler, 1..FIRST_BOT)?;
    for &user in &world.users[bots.end..] {
        filler.push(Some(token(2)), SetBlock { user, is_on: true }.into())?;
    }
    let clean = first_pages(filler, &world)?;
    let first = world.videos.len();
    let world = add_entries(filler, bots.clone())?;
    check_following(filler, &world, bots.end)?;
    let added = || bots.clone().zip(world.videos[first..].iter().step_by(2));
    for (bot, &video) in added() {
        filler.push(Some(token(0)), share(video, Audience::Private))?;
        filler.push(
            Some(token(bot)),
            SetBlock {
                user: world.users[2],
                is_on: true,
            }
            .into(),
        )?;
        filler.push(None, decide(world.users[bot], Measure::Suspend(None)))?;
    }
    let hidden = first_pages(filler, &world)?;
    for (bot, &video) in added() {
        filler.push(Some(token(0)), DeleteVideo { video }.into())?;
        filler.push(None, ForceDelete::Account(world.users[bot]).into())?;
    }
    finish_purges(filler)?;
    let deleted = first_pages(filler, &world)?;
    for (n, list) in LISTS.iter().enumerate() {
        let ids = &clean[n];
        ensure!(
            ids.len() == PAGE && hidden[n] == *ids && deleted[n] == *ids,
            "{list}: the pages differ"
        );
    }
    Ok(())
}

fn finish_purges(filler: &mut Filler) -> Result<()> {
    for _ in 0..10 {
        filler.flush()?;
        let pending = Vec::from_iter(purge::pending(&filler.store.view()?));
        for entry in pending {
            filler.push(
                None,
                Purge {
                    id: entry?.0,
                    limit: PURGE_MAX,
                }
                .into(),
            )?;
        }
    }
    ensure!(
        purge::oldest(&filler.store.view()?)?.is_none(),
        "the purge is unfinished"
    );
    Ok(())
}

/// Lets the user `reader` follow more and more authors. The bounds from the feed index must not change the page.
fn check_following(filler: &mut Filler, world: &World, reader: usize) -> Result<()> {
    for follows in [20, 2_000] {
        for &user in world.users[FIRST_BOT..reader].iter().take(follows) {
            filler.push(Some(token(reader)), Follow { user }.into())?;
        }
        filler.flush()?;
        storage::state::StateStore::make_durable(filler.store.state())?;
        let view = filler.store.view()?;
        let me = world.users[reader];
        let index = FeedIndex::build(&view, Coverage::FULL)?;
        let read = |sources| following::page(&view, me, sources, &mut Vec::new(), None, 20);
        let expected = read(following::sources(&view, me)?)?;
        let mut bounded = following::sources(&view, me)?;
        index.bound_sources(&mut bounded);
        ensure!(expected.len() == 20 && read(bounded)? == expected);
    }
    Ok(())
}

#[test]
fn first_pages_stay_full_behind_hidden_and_deleted_entries() {
    let dir = tempfile::tempdir().unwrap();
    check_first_pages(
        &mut Filler::new(Store::create(dir.path()).unwrap(), 0).unwrap(),
        600,
    )
    .unwrap();
}

#[test]
fn a_follow_by_either_user_drops_the_gaps_of_videos_for_friends() {
    let dir = tempfile::tempdir().unwrap();
    let mut filler = Filler::new(Store::create(dir.path()).unwrap(), 0).unwrap();
    filler.world(2, 0).unwrap();
    let world = add_entries(&mut filler, std::iter::repeat_n(1, 60)).unwrap();
    for (number, video) in world.videos.iter().step_by(2).enumerate() {
        // A scan uses a gap only at a hidden entry, so some must stay hidden.
        let audience = [Audience::Friends, Audience::Private][number % 2];
        filler
            .push(Some(token(0)), share(*video, audience))
            .unwrap();
    }
    for actor in [0, 1] {
        let user = world.users[1 - actor];
        for (operation, count) in [
            (Operation::from(Unfollow { user }), 0),
            (Follow { user }.into(), 30),
        ] {
            filler.push(Some(token(actor)), operation).unwrap();
            filler.flush().unwrap();
            let view = filler.store.view().unwrap();
            for list in ["following feed", "videos"] {
                let ids = page(&view, &world, list, world.users[1], PAGE).unwrap();
                assert_eq!(ids.len(), count, "{list}, after a change by user {actor}");
            }
        }
    }
}

/// An overlay has no gaps, and a page longer than its list is not filtered.
#[test]
fn gaps_hide_nothing_from_any_viewer_in_current_or_old_views() {
    let dir = tempfile::tempdir().unwrap();
    let mut rng = Rng::new(harness::tier::seed());
    let mut filler = Filler::new(Store::create(dir.path()).unwrap(), 0).unwrap();
    filler.world(4, 0).unwrap();
    let world = add_entries(&mut filler, (0..150).map(|n| 1 + n / 50)).unwrap();
    let mut views = Vec::new();
    let mut with_gaps = 0;
    for step in 0..300 {
        let actor = rng.index(4);
        let user = world.users[rng.index(4)];
        let is_on = rng.in_thousand(400);
        let audience = AUDIENCES[rng.index(AUDIENCES.len())];
        let operations = match rng.below(9) {
            0 | 1 => vec![decide(
                user,
                if is_on {
                    Measure::Suspend(None)
                } else {
                    Measure::Unsuspend
                },
            )],
            2 => vec![decide(user, Measure::SetRole(Role::ALL[rng.index(2)]))],
            3 => vec![SetBlock { user, is_on }.into()],
            4 => vec![SetMute { user, is_on }.into()],
            5 => vec![
                SetPrivacy {
                    is_private: Some(is_on),
                    ..SetPrivacy::default()
                }
                .into(),
            ],
            6 => vec![if is_on {
                Unfollow { user }.into()
            } else {
                Follow { user }.into()
            }],
            _ => world.videos[1 + rng.index(299)..]
                .iter()
                .map(|it| share(*it, audience))
                .collect(),
        };
        let commands = operations
            .into_iter()
            .map(|it| filler.store.command(Some(token(actor)), it))
            .collect();
        if let Err(error) = filler.store.apply(commands) {
            assert!(error.to_string().contains("rejected"), "{error}");
        }
        views.push(filler.store.view().unwrap());
        for list in &LISTS[..5] {
            let view = &views[views.len().saturating_sub(1 + rng.index(3))];
            let me = world.users[rng.index(4)];
            let mut expected = page(&Overlay::new(view), &world, list, me, 999).unwrap();
            let limit = [5, 999][rng.index(2)];
            expected.truncate(limit);
            assert_eq!(
                page(view, &world, list, me, limit).unwrap(),
                expected,
                "step {step}: {list} for {me}"
            );
        }
        let feed = <model::engine::key::Feed as model::engine::key::Key>::TAG;
        with_gaps += usize::from(views[step].gaps().unwrap().any_in(feed));
    }
    assert!(with_gaps > 30, "{with_gaps}");
}
