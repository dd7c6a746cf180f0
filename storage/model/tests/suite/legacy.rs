//! The commands of old logs, and what the upgrade of an old site repairs. `scripts/legacy_*.txt` have the old rules.
use model::account::{rename, user};
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::read::Read as _;
use model::engine::sweep::RetireBlob;
use model::engine::view::View as _;
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::legacy::commands::{
    ClaimBucket, ConfigureUnchecked, CountVideos, EditTitle, LoginUntracked, PublishUncleaned,
    RegisterUntracked,
};
use model::legacy::migrations::recount_upgraded;
use model::privacy::deletion::{DeleteVideo, ForceDelete};
use model::privacy::purge::{self, Part, Purge};
use model::social::comment::AddComment;
use model::video::media::{Properties, RecordCleaning};
use model::video::replaced;

use crate::names::change;
use crate::samples::blob;
use crate::scripts::line::{Args, Line};
use crate::scripts::player::Player;
use crate::world::{World, token};

/// Every route from the first format to the current level: directly, and through each release.
const ROUTES: [&[u32]; 5] = [
    &[15],
    &[5, 15],
    &[6, 9, 15],
    &[10, 14, 15],
    &[5, 10, 11, 12, 13, 14, 15],
];

pub(crate) fn operations() -> Vec<Operation> {
    vec![
        register("n", "t"),
        login(UserId(4), "t"),
        publish("t"),
        configure("voters", "3"),
    ]
}

pub(crate) fn operation(
    word: &str,
    args: &Args,
    user: UserId,
    video: VideoId,
) -> Option<Operation> {
    let label = || args.option("token").unwrap_or_else(|| args.word(0));
    Some(match word {
        "register_untracked" => register(args.word(0), label()),
        "login_untracked" => login(user, label()),
        "publish_uncleaned" => publish(args.word(0)),
        "configure_unchecked" => configure(args.word(0), args.word(1)),
        "edit_title" => {
            let title = Some(args.word(1).to_owned());
            EditTitle { video, title }.into()
        }
        "count_videos" => CountVideos {}.into(),
        "claim_bucket" => ClaimBucket {}.into(),
        _ => return None,
    })
}

fn register(name: &str, label: &str) -> Operation {
    Operation::RegisterUntracked(RegisterUntracked {
        name: name.to_owned(),
        password_hash: "$h".to_owned(),
        token: token(label),
    })
}

fn login(user: UserId, label: &str) -> Operation {
    Operation::LoginUntracked(LoginUntracked {
        user,
        verified_hash: "$h".to_owned(),
        rehashed: None,
        token: token(label),
    })
}

fn publish(title: &str) -> Operation {
    Operation::PublishUncleaned(PublishUncleaned {
        title: title.to_owned(),
        video: blob(&format!("v/{title}"), "video/mp4"),
        cover: blob(&format!("c/{title}"), "image/jpeg"),
    })
}

fn configure(name: &str, value: &str) -> Operation {
    Operation::ConfigureUnchecked(ConfigureUnchecked {
        name: name.to_owned(),
        value: value.to_owned(),
    })
}

fn add_user(world: &mut World, name: &str) -> UserId {
    match world.run("", register(name, name)) {
        Reply::Registered { user } => user,
        other => panic!("{name}: {other:?}"),
    }
}

fn add_video(world: &mut World, actor: &str, title: &str) -> VideoId {
    match world.run(actor, publish(title)) {
        Reply::Published { video, .. } => video,
        other => panic!("{title}: {other:?}"),
    }
}

fn raise(world: &mut World, levels: &[u32]) {
    for &to in levels {
        assert_eq!(world.run("", level::raise(to)), Reply::Done);
    }
}

fn finish_purges(world: &mut World) {
    for _ in 0..100 {
        let next = |part| purge::next(&world.memory, part, UserId(0)).unwrap();
        let Some(id) = Part::ALL.into_iter().find_map(next) else {
            return;
        };
        assert_eq!(world.run("", Purge { id, limit: 100 }.into()), Reply::Done);
    }
    panic!("the purges do not end");
}

fn owner(world: &World, name: &str) -> Option<UserId> {
    user::account(&world.memory, name).unwrap().map(|it| it.id)
}

#[test]
fn every_old_name_finds_its_own_account() {
    let names = [
        "sam  ito",
        "ki\u{200b}m",
        "ann lee",
        "ann  lee",
        "ann\u{200b}  lee",
        "bo  li",
        "bo   li",
    ];
    for route in ROUTES {
        let mut world = World::at(1_000);
        let users = names.map(|it| add_user(&mut world, it));
        raise(&mut world, route);
        assert_eq!(
            names.map(|it| owner(&world, it)),
            users.map(Some),
            "{route:?}"
        );
        assert_eq!(owner(&world, "Sam Ito"), Some(users[0]));
        assert_eq!(owner(&world, "kim"), Some(users[1]));
        for name in ["sam ito", "bo li", "ann   lee"] {
            let reply = world.run("", register(name, "new"));
            assert_eq!(reply, Reply::Rejected(Rejection::NameTaken), "{name}");
        }
        assert_eq!(world.recount().differences, [], "{route:?}");
    }
}

#[test]
fn queries_find_the_right_namesake_before_the_last_level() {
    let mut world = World::at(1_000);
    let names = ["ann lee", "ann  lee", "ida", "ida\u{2060}", "bo  li"];
    let users = names.map(|it| add_user(&mut world, it));
    raise(&mut world, &[level::V0_9, level::V0_12, level::PREVIOUS]);
    assert_eq!(names.map(|it| owner(&world, it)), users.map(Some));
    let named = names.map(|it| user::named(&world.memory, it).unwrap());
    assert_eq!(named, users.map(Some));

    world.run("", ForceDelete::Account(users[4]).into());
    assert_eq!(owner(&world, "bo  li"), None);
}

#[test]
fn deleting_or_renaming_an_account_leaves_its_namesake_alone() {
    for level in [level::V0_12, level::V0_13, level::LATEST] {
        for is_renamed in [false, true] {
            let mut world = World::at(1_000);
            let stays = add_user(&mut world, "ann lee");
            let leaves = add_user(&mut world, "ann  lee");
            raise(&mut world, &[level::V0_9, level::V0_12, level]);
            let operation = match is_renamed {
                true => change("bea", None).into(),
                false => ForceDelete::Account(leaves).into(),
            };
            let reply = world.run("ann  lee", operation);
            assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
            raise(&mut world, &[level::LATEST]);

            assert_eq!(owner(&world, "ann lee"), Some(stays), "{level}");
            assert_eq!(owner(&world, "ann  lee"), Some(stays), "{level}");
            assert_eq!(world.recount().differences, [], "{level}");
        }
    }
}

#[test]
fn a_user_who_registered_the_same_spelling_again_keeps_both_accounts() {
    for route in [&[15][..], &[14, 15]] {
        let mut world = World::at(1_000);
        let earlier = add_user(&mut world, "sam  ito");
        raise(&mut world, &[level::V0_9, level::V0_10]);
        world.run("sam  ito", user::Logout { everywhere: true }.into());
        let later = world.register("sam  ito");
        raise(&mut world, route);

        let accounts = user::accounts(&world.memory, "sam  ito").unwrap();
        assert_eq!(
            Vec::from_iter(accounts.iter().map(|it| it.id)),
            [later, earlier]
        );
        assert_eq!(user::named(&world.memory, "sam  ito"), Ok(Some(later)));
        assert_eq!(world.recount().differences, []);
    }
}

#[test]
fn namesakes_can_both_change_their_names() {
    let mut world = World::at(1_000);
    let first = add_user(&mut world, "ann  lee");
    add_user(&mut world, "ann lee");
    raise(&mut world, &[level::LATEST]);
    for (actor, name) in [("ann  lee", "bea"), ("ann lee", "cleo")] {
        assert_eq!(world.run(actor, change(name, None).into()), Reply::Done);
        assert_eq!(world.recount().differences, []);
    }
    assert_eq!(rename::owner(&world.memory, "ann  lee"), Ok(Some(first)));
}

#[test]
fn a_namesake_whose_entry_was_taken_gets_it_back() {
    let mut world = World::at(1_000);
    let stays = add_user(&mut world, "ann lee");
    let returns = add_user(&mut world, "ann  lee");
    raise(&mut world, &[level::V0_9, level::V0_12, level::V0_13]);
    for name in ["bea", "ann  lee"] {
        assert_eq!(
            world.run("ann  lee", change(name, None).into()),
            Reply::Done
        );
        world.now += rename::INTERVAL_MS;
    }
    assert_ne!(world.recount().differences, []);
    assert_eq!(recount_upgraded(&world.memory).unwrap().differences, []);

    raise(&mut world, &[level::LATEST]);
    assert_eq!(
        ["ann lee", "ann  lee"].map(|it| owner(&world, it)),
        [stays, returns].map(Some)
    );
}

#[test]
fn a_former_name_is_not_taken_from_a_namesake() {
    let mut world = World::at(1_000);
    let stays = add_user(&mut world, "ann lee");
    let leaves = add_user(&mut world, "ann  lee");
    let alone = add_user(&mut world, "bo  li");
    add_user(&mut world, "bo   li");
    raise(&mut world, &[level::LATEST]);
    assert_eq!(
        world.run("ann  lee", change("bea", None).into()),
        Reply::Done
    );
    assert_eq!(
        world.run("bo  li", change("Bo  Li", None).into()),
        Reply::Done
    );
    world.now += rename::INTERVAL_MS;
    assert_eq!(
        world.run("bo  li", change("bo li", None).into()),
        Reply::Done
    );

    let reply = world.run("ann  lee", change("ann lee", None).into());
    assert_eq!(reply, Reply::Rejected(Rejection::NameTaken));
    let owners = ["ann lee", "bea", "bo li"].map(|it| owner(&world, it));
    assert_eq!(owners, [stays, leaves, alone].map(Some));
    assert_eq!(world.recount().differences, []);
}

#[test]
fn indexes_that_were_left_unfinished_are_completed() {
    for route in ROUTES {
        let mut world = World::at(1_000);
        let ann = add_user(&mut world, "ann");
        let bob = add_user(&mut world, "bob");
        let video = add_video(&mut world, "ann", "one");
        // More than the migration reads at once.
        for actor in std::iter::repeat_n("ann", 1_001).chain(["bob"]) {
            let text = "hi".to_owned();
            world.run(actor, AddComment { video, text }.into());
        }
        let (_, earlier) = route.split_last().unwrap();
        raise(&mut world, earlier);
        if earlier.last() == Some(&level::V0_13) {
            world.run("", ForceDelete::Account(bob).into());
            finish_purges(&mut world);
        }
        raise(&mut world, &[level::LATEST]);
        assert_eq!(world.recount().differences, [], "{route:?}");

        world.run("", ForceDelete::Account(bob).into());
        finish_purges(&mut world);
        assert_eq!(world.recount().comments, 1_001, "{route:?}");
        let stored = world.memory.read(&key::StoredBy { user: ann });
        assert_eq!(stored, Ok(Some(blob("", "").bytes)), "{route:?}");
    }
}

#[test]
fn unrecorded_backups_keep_the_original_of_a_video_until_it_is_deleted() {
    for (route, is_kept) in [(&[15][..], false), (&[5, 15], true), (&[10, 13, 15], true)] {
        let mut world = World::at(1_000);
        add_user(&mut world, "ann");
        let video = add_video(&mut world, "ann", "one");
        raise(&mut world, route);
        let cleaning = RecordCleaning {
            video,
            cleaned: Some(blob("v/clean", "video/mp4")),
            properties: Properties::default(),
        };
        assert_eq!(world.run("", cleaning.into()), Reply::Done);
        assert_eq!(replaced::is_held(&world.memory, "v/one"), Ok(is_kept));

        assert_eq!(world.run("ann", DeleteVideo { video }.into()), Reply::Done);
        finish_purges(&mut world);
        for key in ["v/one", "v/clean", "c/one"].map(str::to_owned) {
            let reply = world.run("", RetireBlob { key }.into());
            assert_eq!(reply, Reply::Swept { removed: 1 }, "{route:?}");
        }
    }
}

#[test]
fn the_totals_of_level_0_have_the_first_version() {
    let mut world = World::at(1_000);
    add_user(&mut world, "ann");
    let key = key::Watermarks {}.encode();
    let stored = world.memory.pairs().find(|it| it.0 == key).unwrap().1;
    assert_eq!(stored, [1, 0xe9, 7, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
}

/// A restore of release 0.10.0 repeats the state of a video, but not the decision that has changed it.
#[test]
fn an_appeal_against_an_outdated_hold_is_rejected_below_level_12() {
    for (level, expected) in [(level::V0_10, "rejected"), (level::V0_11, "Recorded")] {
        let mut player = Player::at_level(level);
        for line in ["> register ann", "> ann: publish one", "at 100"] {
            player.play(Line::parse(line).unwrap());
        }
        let video = player.video("v1");
        let key = key::VideoById { video }.encode();
        let live = player.world.memory.get(&key).unwrap();
        for line in [
            "> decide operator hold video=v1",
            "> ann: file_appeal action=101",
        ] {
            player.play(Line::parse(line).unwrap());
        }
        player.world.memory.commit([(key, live)].into());
        let reply = player.play(Line::parse("> decide operator approve appeal=101").unwrap());
        assert!(reply.starts_with(expected), "{level}: {reply}");
    }
}
