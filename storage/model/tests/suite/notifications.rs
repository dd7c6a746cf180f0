//! Notifications: samples, script syntax, and the bounds that are too high for a script.
mod floods;

use model::engine::command::{Operation, Reply};
use model::engine::memory::Memory;
use model::engine::{key, level, record};
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::privacy::deletion::ForceDelete;
use model::privacy::visibility::VideoRef;
use model::social::comment::{AddComment, DeleteComment};
use model::social::conversation;
use model::social::favorite::Like;
use model::social::message::SendMessage;
use model::social::notification::{
    self, Actor, EARLIER_MAX, KEPT, Kind, LIKERS_MAX, Notification, ReadNotifications, STORED_MAX,
    SetNotifications, Summary, Topic,
};
use model::social::relation::Follow;
use model::time::Timestamp;

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::World;

pub(crate) fn operations() -> Vec<Operation> {
    let to = UserId(1025);
    let video = VideoId(2049);
    let text = "m".to_owned();
    let message = SendMessage::text(to, text);
    let kinds = vec![(Kind::Upload, false)];
    vec![
        ReadNotifications { up_to: Some(300) }.into(),
        SetNotifications { kinds }.into(),
        SendMessage {
            video: Some(video),
            ..message
        }
        .into(),
    ]
}

/// `to` is named by the first word, and `video` by the option `video`.
pub(crate) fn operation(word: &str, args: &Args, to: UserId, video: VideoId) -> Option<Operation> {
    let kinds = Kind::ALL.into_iter();
    let kinds = kinds.filter_map(|it| Some((it, args.option(it.name())? == "yes")));
    let kinds = kinds.collect();
    let up_to = args.number("up_to");
    let text = args.words.get(1).cloned().unwrap_or_default();
    let message = SendMessage::text(to, text);
    Some(match word {
        "read_notifications" => ReadNotifications { up_to }.into(),
        "set_notifications" => SetNotifications { kinds }.into(),
        "send_video" => SendMessage {
            video: Some(video),
            ..message
        }
        .into(),
        _ => return None,
    })
}

pub(crate) fn query(view: &Memory, user: UserId) -> String {
    let unread = notification::unread_count(view, user).unwrap();
    let items = notification::list(view, user, None, 100).unwrap();
    let lines = items.into_iter().map(|it| {
        let actor = it.actor.map(|it| it.name);
        let text = it.comment.map(|it| it.text);
        let title = it.video.map(|it| it.title);
        let read = "read".to_owned();
        let words = [actor, title, text, it.is_read.then_some(read)];
        let words = words.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let kind = it.kind.name();
        let count = it.actor_count;
        format!("\n{} {kind} by {count}: {words}", it.id)
    });
    lines.fold(format!("{unread} unread"), |all, it| all + it.trim_end())
}

pub(crate) fn records(out: &mut String) {
    let user = UserId(1025);
    let id = VideoId(2049);
    let created = Timestamp(9);
    let kind = Kind::Moderation;
    let video = Some(id);
    let comment = Some(CommentId(3073));
    let group = Notification {
        id: 300,
        sequence: 301,
        created,
        topic: Topic {
            kind,
            video,
            detail: 7,
        },
        actors: vec![Actor { user, comment }],
        others: 2,
        counted_likes: Some(3),
        earlier: Vec::new(),
    };
    line(out, "Notification", &group);
    let earlier = group.actors.clone();
    line(out, "Notification", &Notification { earlier, ..group });
    let summary = Summary {
        count: 1,
        trimmed: 2,
        disabled: 3,
    };
    line(out, "Summary", &summary);
    let message = record::Message {
        video: Some(VideoRef { id, link: Some(7) }),
        ..record::Message::new(MessageId(4097), user, String::new(), created)
    };
    line(out, "Message", &message);
}

/// Returns a state in which `ann` has one video.
fn start() -> (World, UserId, VideoId) {
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    let ann = world.register("ann");
    let video = world.publish("ann", "viral");
    (world, ann, video)
}

fn is_notification(key: &[u8]) -> bool {
    key::row(key).unwrap().name.contains("Notification")
}

/// Returns how many notification keys are stored after `likes` likes, and how many of the likes wrote one.
fn go_viral(likes: u64, read_every: u64) -> (usize, usize) {
    let (mut world, ann, video) = start();
    let mut writers = 0;
    world.register("friend");
    world.run("friend", Follow { user: ann }.into());
    for number in 1..=likes {
        let name = format!("fan{number}");
        world.register(&name);
        let like = world.command(Some(&name), Like { video }.into());
        let changes = world.apply(like).changes;
        writers += usize::from(changes.keys().any(|it| is_notification(it)));
        if number % read_every == 0 {
            world.run("ann", ReadNotifications { up_to: None }.into());
        }
    }
    let latest = notification::list(&world.memory, ann, None, 999).unwrap();
    assert_eq!(latest.last().unwrap().kind, Kind::Follow);
    assert_eq!(latest[0].actor_count, likes.min(read_every));
    assert_eq!(world.recount().differences, []);
    let keys = world.memory.pairs().filter(|it| is_notification(it.0));
    (keys.count(), writers)
}

#[test]
fn a_viral_video_leaves_a_bounded_number_of_records() {
    let likes = std::env::var_os("YIN_LONG").map_or(1_000, |_| 100_000);
    assert_eq!(go_viral(likes, u64::MAX), (3, LIKERS_MAX));
    // The author reads after every fifth like. One key is the summary.
    let records = go_viral(likes, 5).0 as u64 - 1;
    assert!((KEPT as u64..=STORED_MAX).contains(&records), "{records}");
}

#[test]
fn a_group_has_the_time_of_its_latest_action() {
    // Below level 13, only a comment has a time of its own.
    for (level, expected) in [(level::V0_11, [45, 1, 1]), (level::V0_12, [45, 45, 45])] {
        let mut world = World::at(1000);
        world.run("", level::raise(level));
        let ann = world.register("ann");
        let video = world.publish("ann", "viral");
        for (name, minute) in [("bob", 1), ("cai", 45)] {
            world.now = minute * 60_000;
            world.register(name);
            world.run(name, Follow { user: ann }.into());
            world.run(name, Like { video }.into());
            let text = name.to_owned();
            world.run(name, AddComment { video, text }.into());
        }
        let groups = notification::list(&world.memory, ann, None, 9).unwrap();
        let minutes = Vec::from_iter(groups.iter().map(|it| it.created.0 / 60_000));
        assert_eq!(minutes, expected);
    }
}

#[test]
fn a_group_counts_the_actors_that_it_no_longer_names() {
    let (mut world, ann, video) = start();
    for name in (0..15).map(|number| format!("fan{number}")) {
        world.register(&name);
        for text in ["first", "second"].map(str::to_owned) {
            world.run(&name, AddComment { video, text }.into());
        }
    }
    let expected = "1 unread\n1 comment by 15: fan14, viral, second";
    assert_eq!(query(&world.memory, ann), expected);
    for number in 7..15 {
        let user = model::account::user::named(&world.memory, &format!("fan{number}"));
        world.run("", ForceDelete::Account(user.unwrap().unwrap()).into());
    }
    assert_eq!(query(&world.memory, ann), "1 unread\n1 comment by 7: viral");
}

#[test]
fn a_group_remembers_the_first_and_the_latest_comments_of_an_actor() {
    let (mut world, ann, video) = start();
    world.register("ben");
    let mut ids = Vec::new();
    for number in 0..3 * EARLIER_MAX {
        let text = number.to_string();
        let Reply::Commented { comment } = world.run("ben", AddComment { video, text }.into())
        else {
            panic!("comment {number} was rejected");
        };
        ids.push(comment.id);
    }
    let mut shown = Vec::new();
    for &comment in ids.iter().rev() {
        let groups = notification::list(&world.memory, ann, None, 9).unwrap();
        shown.push(groups[0].comment.as_ref().unwrap().id);
        world.run("ben", DeleteComment { video, comment }.into());
    }
    shown.dedup();
    let latest = ids.iter().rev().take(EARLIER_MAX);
    assert!(shown.iter().eq(latest.chain(&ids[..1])));
    assert_eq!(query(&world.memory, ann), "0 unread");
}

#[test]
fn messages_since_an_id_come_from_a_bounded_number_of_conversations() {
    let (mut world, to, _) = start();
    for number in 0..=conversation::CONVERSATIONS_MAX {
        let text = format!("fan{number}");
        world.register(&text);
        world.run(&text.clone(), SendMessage::text(to, text).into());
    }
    let since = |world: &World, id, limit| {
        conversation::messages_since(&world.memory, to, MessageId(id), limit).unwrap()
    };
    assert_eq!(since(&world, 0, 2), None);
    let texts = since(&world, 2047, 2)
        .unwrap()
        .into_iter()
        .map(|it| it.text);
    assert!(texts.eq(["fan1", "fan2"]));
    for _ in 0..conversation::BACKLOG_MAX {
        let text = "more".to_owned();
        world.run("fan1", SendMessage::text(to, text).into());
    }
    assert!(since(&world, 2047, 2).is_some() && since(&world, 2047, 999).is_none());
}
