//! Limits, and the faults that stop a replica.
use model::account::login::Proof;
use model::account::token::{self, SESSIONS_PER_USER_MAX};
use model::account::user::Login;
use model::cluster::setting::{self, ChangeSettings, SettingEdit};
use model::engine::apply::apply;
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key};
use model::engine::level;
use model::engine::overlay::Changes;
use model::engine::read::Read;
use model::engine::record::{Record, Totals, VideoCounts};
use model::engine::sweep::{SWEEP_MAX, Sweep};
use model::error::{Fault, Rejection};
use model::id::{MessageId, UserId};
use model::page::SKIPPED_MAX;
use model::privacy::block::SetBlock;
use model::social::chat::{ChatReader, Part};
use model::social::comment::{self, AddComment, AddReply, DeleteComment, REPLIES_MAX};
use model::social::conversation::{self, MARK_SCAN_MAX, MarkRead};
use model::social::favorite::{Like, Unlike};
use model::social::group::{
    ADDED_BY_ONE_MAX, AddMember, CreateGroup, GROUPS_MAX, MEMBERS_MAX, RemoveMember,
};
use model::social::message::SendMessage;

use crate::chat::{add_friends, create_group, friends};
use crate::world::{World, token as token_of};

fn login(world: &mut World, user: UserId, label: &str) -> Reply {
    let login = Login {
        user,
        verified_hash: "$h".to_owned(),
        rehashed: None,
        token: token_of(label),
        user_agent: String::new(),
        proof: Proof::Password,
        code: None,
    };
    world.run("nobody", Operation::Login(login))
}

#[test]
fn threads_are_limited_and_the_first_page_skips_them() {
    let mut world = World::default();
    world.run("", level::raise(level::LATEST));
    world.register("alice");
    let video = world.publish("alice", "one");
    let text = String::new;
    let parents = [(); 3].map(|()| {
        match world.run(
            "alice",
            AddComment {
                video,
                text: text(),
            }
            .into(),
        ) {
            Reply::Commented { comment } => comment.id,
            other => panic!("{other:?}"),
        }
    });
    for reply_to in parents {
        let mut reply = || {
            world.run(
                "alice",
                AddReply {
                    video,
                    reply_to,
                    text: text(),
                }
                .into(),
            )
        };
        assert!((0..REPLIES_MAX).all(|_| matches!(reply(), Reply::Replied { .. })));
        assert_eq!(reply(), Reply::Rejected(Rejection::ThreadFull));
    }
    let first = comment::top_level(&world.memory, None, video, None, 9)
        .unwrap()
        .unwrap();
    assert_eq!((first.items.len(), first.next), (3, None));

    world.run(
        "alice",
        DeleteComment {
            video,
            comment: parents[0],
        }
        .into(),
    );
    let report = world.recount();
    assert_eq!(
        (report.comments, report.difference_count),
        (2 * (REPLIES_MAX + 1), 0)
    );
}

#[test]
fn a_read_mark_in_a_long_backlog_advances_in_bounded_steps() {
    let mut world = World::default();
    world.run("", level::raise(level::LATEST));
    let to = world.register("alice");
    let peer = world.register("bob");
    let send = |_| match world.run("bob", SendMessage::text(to, "m".to_owned()).into()) {
        Reply::Sent { message, .. } => message,
        other => panic!("{other:?}"),
    };
    let sent: Vec<_> = (0..2_600).map(send).collect();
    for unread in [2_600 - MARK_SCAN_MAX, 1_100, 1_100] {
        world.run(
            "alice",
            MarkRead {
                peer,
                up_to: Some(sent[1_499]),
            }
            .into(),
        );
        let listed = conversation::of_user(&world.memory, to, None, None, 1).unwrap();
        assert_eq!(listed[0].unread_count, unread);
    }
    assert_eq!(world.recount().differences, []);
}

#[test]
fn one_session_too_many_ends_the_first() {
    let mut world = World::at_level(0, level::LATEST);
    let alice = world.register("alice");
    let bob = world.register("bob");
    let is_valid = |world: &World, label: &str| {
        token::user(&world.memory, token_of(label))
            .unwrap()
            .is_some()
    };
    for number in 1..SESSIONS_PER_USER_MAX {
        assert_eq!(
            login(&mut world, alice, &format!("l{number}")),
            Reply::LoggedIn { user: alice }
        );
    }
    assert!(is_valid(&world, "alice"));
    login(&mut world, bob, "bob's second");
    for number in 0..3 {
        login(&mut world, alice, &format!("more{number}"));
    }
    assert!(
        !is_valid(&world, "alice"),
        "the session that expires first must end"
    );
    assert!(!is_valid(&world, "l2") && is_valid(&world, "l3") && is_valid(&world, "more2"));
    assert!(is_valid(&world, "bob"));
    let account = world
        .memory
        .read(&key::AccountOf { user: alice })
        .unwrap()
        .unwrap();
    assert_eq!(account.tokens, SESSIONS_PER_USER_MAX);
    assert_eq!(world.recount().differences, []);
}

#[test]
fn a_sweep_is_bounded_and_ends() {
    let mut world = World::at(1);
    for _ in 0..SWEEP_MAX + 5 {
        world.run(
            "nobody",
            Operation::Like(Like {
                video: model::id::VideoId(1),
            }),
        );
    }
    world.now += 4_000_000;
    let mut sweep = || world.run("nobody", Operation::Sweep(Sweep { limit: u32::MAX }));
    assert_eq!(
        sweep(),
        Reply::Swept {
            removed: u64::from(SWEEP_MAX)
        }
    );
    assert_eq!(sweep(), Reply::Swept { removed: 5 });
    assert_eq!(sweep(), Reply::Swept { removed: 0 });
}

/// Each edit stores the reason. Otherwise a short command could fill the memory of all replicas.
#[test]
fn a_long_reason_counts_for_each_edit() {
    let mut world = World::default();
    world.run("nobody", level::raise(level::LATEST));
    let mut change = |reason_bytes: usize| {
        let edits = (0..100).map(|number| SettingEdit {
            name: format!("setting{number}"),
            value: "v".to_owned(),
            seen: 0,
        });
        let change = ChangeSettings {
            edits: edits.collect(),
            author: "anna".to_owned(),
            reason: "r".repeat(reason_bytes),
        };
        let reply = world.run("nobody", Operation::ChangeSettings(change));
        (reply, setting::revision(&world.memory).unwrap())
    };
    let (rejected, revision) = change(11_000);
    assert!(
        matches!(rejected, Reply::Rejected(Rejection::InvalidSetting(_))),
        "{rejected:?}"
    );
    assert_eq!(revision, 0);
    assert_eq!(change(10_000), (Reply::Done, 100));
}

#[test]
fn a_counter_below_its_set_stops_the_replica() {
    let mut world = World::at_level(0, level::LATEST);
    world.register("alice");
    let video = world.publish("alice", "one");
    world.run("alice", Operation::Like(Like { video }));
    let wrong = VideoCounts {
        favorite_count: 0,
        comment_count: 0,
        ..Default::default()
    };
    let key = key::VideoCount { video }.encode();
    world
        .memory
        .commit(Changes::from([(key, Some(wrong.encode()))]));
    let command = world.command(Some("alice"), Operation::Unlike(Unlike { video }));
    let Fault(reason) = apply(&world.memory, command).unwrap_err();
    assert!(reason.contains("counter"), "{reason}");
}

#[test]
fn used_up_ids_stop_the_replica() {
    let mut world = World::default();
    world.register("alice");
    let totals = Totals {
        videos: (1 << 43) - 2,
        ..Totals::default()
    };
    world.memory.commit(Changes::from([(
        key::Watermarks {}.encode(),
        Some(totals.encode()),
    )]));
    let last = world.publish("alice", "last");
    assert!(last.0 < 1 << 53 && last.0 >= (1 << 53) - 1024);
    let mut publish = world.log.last().unwrap().clone();
    publish.request.0[0] = 1;
    if let Operation::Publish(publish) = &mut publish.operation {
        publish.video.key = "other".to_owned();
        publish.cover.key = "another".to_owned();
    }
    let Fault(reason) = apply(&world.memory, publish).unwrap_err();
    assert!(reason.contains("exhausted"), "{reason}");
}

#[test]
fn a_corrupt_record_stops_the_replica_and_names_its_kind() {
    let mut world = World::at_level(0, level::V0_11);
    let alice = world.register("alice");
    let key = key::UserById { user: alice }.encode();
    world
        .memory
        .commit(Changes::from([(key, Some(vec![1, 200]))]));
    let Fault(reason) = model::account::user::profile(&world.memory, None, alice).unwrap_err();
    assert!(reason.starts_with("UserById: "), "{reason}");
}

/// One author's many uploads delay another author's upload by one job at most.
#[test]
fn authors_take_turns_in_the_job_queue() {
    use model::video::job::{self, ClaimJob, Task};

    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    let [alice, bob] = ["alice", "bob"].map(|name| world.register(name));
    for (number, name) in ["alice", "alice", "alice", "bob", "bob"]
        .into_iter()
        .enumerate()
    {
        let mut publish = crate::samples::publish_video();
        publish.video.key = format!("v{number}");
        publish.cover.key = format!("c{number}");
        world.run(name, publish.into());
    }
    let mut served = vec![alice];
    for lease in 0..5 {
        let next = job::next(&world.memory, Task::Backfill, *served.last().unwrap());
        let job = next.unwrap().unwrap();
        let node = model::id::NodeId(1);
        let claim = ClaimJob {
            job,
            node,
            lease,
            lease_ms: 60_000,
        };
        assert_eq!(world.run("", claim.into()), Reply::Done);
        served.push(job.author);
    }
    assert_eq!(served[1..], [bob, alice, bob, alice, alice]);
    assert_eq!(job::next(&world.memory, Task::Backfill, bob), Ok(None));
}

#[test]
fn a_group_has_at_most_32_members() {
    let (mut world, users) = friends(MEMBERS_MAX + 1);
    let full = Reply::Rejected(Rejection::GroupFull);
    let name = "g".to_owned();
    let members = users.clone();
    assert_eq!(world.run("u0", CreateGroup { name, members }.into()), full);

    // The owner's id and repeated ids do not count.
    let members = [&users[..MEMBERS_MAX], &users[..2]].concat();
    let group = create_group(&mut world, "u0", &members);
    let add = |user| AddMember { group, user }.into();
    assert_eq!(world.run("u0", add(users[MEMBERS_MAX])), full);
    let user = users[1];
    assert_eq!(world.run("u0", add(user)), Reply::Done);
    world.run("u1", RemoveMember { group, user }.into());
    assert_eq!(world.run("u0", add(users[MEMBERS_MAX])), Reply::Done);
    assert_eq!(world.recount().differences, []);
}

#[test]
fn a_user_is_in_at_most_100_groups() {
    let (mut world, users) = friends(2);
    let user = users[1];
    let too_many = Reply::Rejected(Rejection::TooManyGroups);
    let own = [(); GROUPS_MAX].map(|()| create_group(&mut world, "u1", &[]));
    for (actor, members) in [("u1", vec![]), ("u0", vec![user])] {
        let name = "g".to_owned();
        assert_eq!(
            world.run(actor, CreateGroup { name, members }.into()),
            too_many
        );
    }
    let group = create_group(&mut world, "u0", &[]);
    assert_eq!(world.run("u0", AddMember { group, user }.into()), too_many);
    world.run(
        "u1",
        RemoveMember {
            group: own[0],
            user,
        }
        .into(),
    );
    assert_eq!(
        world.run("u0", AddMember { group, user }.into()),
        Reply::Done
    );
    assert_eq!(world.recount().differences, []);
}

#[test]
fn one_friend_cannot_fill_the_groups_of_a_user() {
    let mut world = World::at(1_000);
    world.run("", level::raise(level::V0_13));
    let [user, friend, other] = add_friends(&mut world, 3).try_into().unwrap();
    let leave = |group, user| Operation::from(RemoveMember { group, user });
    // Groups from before the upgrade count, and so do those that the friend has left.
    let first = create_group(&mut world, "u1", &[user]);
    world.run("", level::raise(level::LATEST));
    for index in 1..ADDED_BY_ONE_MAX {
        let group = create_group(&mut world, "u1", &[user][..index % 2]);
        assert_eq!(
            world.run("u1", AddMember { group, user }.into()),
            Reply::Done
        );
        assert_eq!(world.run("u1", leave(group, friend)), Reply::Done);
    }
    let too_many = Reply::Rejected(Rejection::TooManyGroups);
    let name = "g".to_owned();
    let members = vec![user];
    assert_eq!(
        world.run("u1", CreateGroup { name, members }.into()),
        too_many
    );
    let group = create_group(&mut world, "u1", &[]);
    assert_eq!(world.run("u1", AddMember { group, user }.into()), too_many);

    create_group(&mut world, "u2", &[user]);
    create_group(&mut world, "u0", &[friend, other]);
    assert_eq!(world.run("u0", leave(first, user)), Reply::Done);
    assert_eq!(
        world.run("u1", AddMember { group, user }.into()),
        Reply::Done
    );
    assert_eq!(world.recount().differences, []);
}

#[test]
fn slow_a_page_continues_behind_a_flood_of_hidden_messages() {
    let (mut world, users) = friends(3);
    let group = create_group(&mut world, "u0", &users);
    let text = |it: &str| Operation::from(SendMessage::text(group, it.to_owned()));
    world.run("u0", text("first"));
    for _ in 0..SKIPPED_MAX + 100 {
        world.run("u1", text("hidden"));
    }
    world.run("u0", text("last"));
    let user = users[1];
    world.run("u2", SetBlock { user, is_on: true }.into());

    let mut reader = ChatReader::new(&world.memory, users[2]);
    let chat = reader.open(group).unwrap().unwrap();
    let latest = reader.messages(&chat, Part::Latest, 2).unwrap();
    let rest = Part::Before(MessageId(latest.next.unwrap()));
    let earlier = reader.messages(&chat, rest, 1).unwrap();
    let texts = latest.iter().chain(earlier.iter()).map(|it| &it.text);
    assert_eq!(Vec::from_iter(texts), ["last", "first"]);
    // An event stream must start again, since a short list would look complete.
    let since = conversation::messages_since(&world.memory, users[2], earlier[0].id, 2);
    assert_eq!(since, Ok(None));
}
