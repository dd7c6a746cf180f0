//! Notifications: samples, script syntax, and the bounds that are too high for a script.
use model::command::Operation;
use model::comment::AddComment;
use model::favorite::Like;
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::memory::Memory;
use model::message::{SendMessage, SendVideo};
use model::notification::{
    self, Actor, KEPT, Kind, LIKERS_MAX, Notification, ReadNotifications, STORED_MAX,
    SetNotifications, Summary, Topic,
};
use model::time::Timestamp;
use model::visibility::VideoRef;
use model::{conversation, key, level, record};

use crate::formats::line;
use crate::scripts::line::{Args, Line};
use crate::world::World;

pub(crate) fn operations() -> Vec<Operation> {
    let lines = [
        "read_notifications up_to=300",
        "set_notifications like=no",
        "send_video - m",
    ];
    let operations = lines.map(|text| match Line::parse(&format!("> {text}")) {
        Some(Line::Command { word, args, .. }) => {
            operation(&word, &args, UserId(1025), VideoId(2049))
        }
        _ => None,
    });
    operations.into_iter().flatten().collect()
}

/// `to` is named by the first word, and `video` by the option `video`.
pub(crate) fn operation(word: &str, args: &Args, to: UserId, video: VideoId) -> Option<Operation> {
    let kinds = [Kind::Like, Kind::Reply, Kind::Upload, Kind::Moderation].into_iter();
    let kinds = kinds.filter_map(|it| Some((it, args.option(it.name())? == "yes")));
    let (kinds, up_to) = (kinds.collect(), args.number("up_to"));
    let text = args.words.get(1).cloned().unwrap_or_default();
    let message = SendMessage { to, text };
    Some(match word {
        "read_notifications" => ReadNotifications { up_to }.into(),
        "set_notifications" => SetNotifications { kinds }.into(),
        "send_video" => SendVideo { message, video }.into(),
        _ => return None,
    })
}

pub(crate) fn query(view: &Memory, user: UserId) -> String {
    let unread = notification::unread_count(view, user).unwrap();
    let items = notification::list(view, user, None, 100)
        .unwrap()
        .into_iter();
    let lines = items.map(|it| {
        let (actor, text) = (it.actor.map(|it| it.name), it.comment.map(|it| it.text));
        let words = [
            actor,
            it.video.map(|it| it.title),
            text,
            it.is_read.then(|| "read".to_owned()),
        ];
        let words = words.into_iter().flatten().collect::<Vec<_>>().join(", ");
        format!(
            "\n{} {} by {}: {words}",
            it.id,
            it.kind.name(),
            it.actor_count
        )
    });
    lines.fold(format!("{unread} unread"), |all, it| all + it.trim_end())
}

pub(crate) fn records(out: &mut String) {
    let (user, id, created) = (UserId(1025), VideoId(2049), Timestamp(9));
    let (kind, video, comment) = (Kind::Moderation, Some(id), Some(CommentId(3073)));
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
    };
    line(out, "Notification", &group);
    line(
        out,
        "Summary",
        &Summary {
            count: 1,
            trimmed: 2,
            disabled: 3,
        },
    );
    let message = record::Message {
        id: MessageId(4097),
        from: user,
        text: String::new(),
        created,
        video: Some(VideoRef { id, link: Some(7) }),
    };
    line(out, "Message", &message);
}

/// Returns a state in which `ann` has one video.
fn start() -> (World, UserId, VideoId) {
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    let (ann, video) = (world.register("ann"), world.publish("ann", "viral"));
    (world, ann, video)
}

fn is_notification(key: &[u8]) -> bool {
    key::row(key).unwrap().name.contains("Notification")
}

/// Returns how many notification keys are stored after `likes` likes, and how many of the likes wrote one.
fn go_viral(likes: u64, read_every: u64) -> (usize, usize) {
    let ((mut world, ann, video), mut writers) = (start(), 0);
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
    let latest = notification::list(&world.memory, ann, None, 1).unwrap();
    assert_eq!(latest[0].actor_count, likes.min(read_every));
    assert_eq!(world.recount().differences, []);
    let keys = world.memory.pairs().filter(|it| is_notification(it.0));
    (keys.count(), writers)
}

#[test]
fn a_viral_video_leaves_a_bounded_number_of_records() {
    let likes = if std::env::var_os("YIN_LONG").is_some() {
        100_000
    } else {
        1_000
    };
    assert_eq!(go_viral(likes, u64::MAX), (2, LIKERS_MAX));
    // The author reads after every fifth like. One key is the summary.
    let (keys, _) = go_viral(likes, 5);
    assert!(
        (KEPT as u64..=STORED_MAX).contains(&(keys as u64 - 1)),
        "{keys}"
    );
}

#[test]
fn a_group_counts_the_actors_that_it_no_longer_names() {
    let (mut world, ann, video) = start();
    for name in (0..30).map(|number| format!("fan{}", number / 2)) {
        if model::user::named(&world.memory, &name).unwrap().is_none() {
            world.register(&name);
        }
        let text = format!("at {}", world.now);
        world.run(&name, AddComment { video, text }.into());
    }
    let expected = "1 unread\n1 comment by 15: fan14, viral, at 1047";
    assert_eq!(query(&world.memory, ann), expected);
}

#[test]
fn messages_since_an_id_come_from_a_bounded_number_of_conversations() {
    let (mut world, to, _) = start();
    for number in 0..=conversation::CONVERSATIONS_MAX {
        let text = format!("fan{number}");
        world.register(&text);
        world.run(&text.clone(), SendMessage { to, text }.into());
    }
    let since = |id| conversation::messages_since(&world.memory, to, MessageId(id), 2).unwrap();
    assert_eq!(since(0), None);
    let texts = since(2047).unwrap().into_iter().map(|it| it.text);
    assert!(texts.eq(["fan1", "fan2"]));
}
