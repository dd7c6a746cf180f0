//! Alerts for new posts: their samples, and what needs more users or videos than a script has.
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::record::Record as _;
use model::id::{UserId, VideoId};
use model::social::message::SendMessage;
use model::social::notification::{self, KEPT, Kind, STORED_MAX};
use model::social::post_alert::SetAlerts;
use model::social::post_alert::announcement::{Announcement, INTERVAL_MS, QUEUED_MAX};
use model::social::post_alert::delivery::{self, STEP_MAX, SendAlerts};
use model::social::push::{Lane, PushBounds, PushEntry, Subject};
use model::social::relation::Follow;
use model::time::Timestamp;
use model::video::schedule::PublishDue;
use model::video::viewing::MuteWords;

use crate::chat::cost::measure;
use crate::formats::line;
use crate::world::World;

pub(crate) fn operations() -> [Operation; 4] {
    let user = UserId(1025);
    [
        SetAlerts { user, is_on: true }.into(),
        sample_step().into(),
        crate::push::settle(Lane::Alerts, 300, vec![(user, "e".to_owned())]),
        model::social::comment::ranking::RankComments {}.into(),
    ]
}

pub(crate) fn sample_step() -> SendAlerts {
    SendAlerts {
        author: UserId(1025),
        video: VideoId(2),
        from: UserId(3),
        until: Some(UserId(300)),
        muted: vec![UserId(4)],
    }
}

pub(crate) fn records(out: &mut String) {
    line(out, "Vec<Announcement>", &vec![announcement(VideoId(2049))]);
}

fn announcement(video: VideoId) -> Announcement {
    Announcement {
        video,
        sequence: 3,
        from: UserId(1025),
        has_notified: true,
    }
}

/// Subscribes carol to the author of `video`, and adds an announcement in progress without the many users that it would need.
pub(crate) fn add_data(world: &mut World, video: VideoId, carol: UserId) {
    let record = model::video::record(&world.memory, video).unwrap();
    let author = record.unwrap().author;
    subscribe(world, "carol", author);
    let queue = vec![announcement(video)];
    let entry = PushEntry {
        user: carol,
        subject: Subject::Notification { id: 1 },
    };
    let bounds = PushBounds { first: 0, next: 1 };
    let pairs = [
        (key::QueuedAnnouncements { author }.encode(), queue.encode()),
        (
            key::LastAnnounced { author }.encode(),
            Timestamp(9).encode(),
        ),
        (key::AlertPushQueue {}.encode(), bounds.encode()),
        (key::QueuedAlertPush { number: 0 }.encode(), entry.encode()),
    ];
    let changes = pairs.map(|(key, value)| (key, Some(value)));
    world.memory.commit(changes.into());
}

pub(crate) fn next_step(world: &World) -> Option<SendAlerts> {
    delivery::next_step(&world.memory, UserId(0), contains).unwrap()
}

fn contains(words: &[String], texts: [&str; 2]) -> bool {
    words.iter().any(|word| texts.concat().contains(word))
}

/// Returns the number of steps that it took.
fn deliver(world: &mut World) -> usize {
    let mut steps = 0;
    while let Some(step) = next_step(world) {
        assert_eq!(world.run("", step.into()), Reply::Done);
        steps += 1;
    }
    assert_eq!(world.recount().differences, []);
    steps
}

fn subscribe(world: &mut World, name: &str, user: UserId) {
    world.run(name, Follow { user }.into());
    let on = SetAlerts { user, is_on: true };
    assert_eq!(world.run(name, on.into()), Reply::Done);
}

/// Returns ann and her subscribers `fan0`, `fan1` and so on.
fn start(count: usize) -> (World, UserId, Vec<UserId>) {
    let mut world = World::at_level(1000, level::LATEST);
    let ann = world.register("ann");
    let fans = Vec::from_iter((0..count).map(|number| {
        let name = format!("fan{number}");
        let fan = world.register(&name);
        subscribe(&mut world, &name, ann);
        fan
    }));
    (world, ann, fans)
}

fn alert_count(world: &World, user: UserId) -> usize {
    let all = notification::list(&world.memory, user, None, 100).unwrap();
    all.iter().filter(|it| it.kind == Kind::Post).count()
}

#[test]
fn bounded_steps_notify_each_earlier_subscriber_once_even_with_two_leaders() {
    let (mut world, ann, fans) = start(2 * STEP_MAX + 2);
    let last = format!("fan{}", fans.len() - 1);
    let mute = MuteWords {
        words: vec!["cat".to_owned()],
        personalize: None,
    };
    world.run(&last, mute.into());
    world.publish("ann", "my cat");
    let count = |world: &World| fans.iter().map(|it| alert_count(world, *it)).sum::<usize>();
    assert_eq!(count(&world), 0);

    let first = next_step(&world).unwrap();
    for _ in 0..2 {
        world.run("", first.clone().into());
        assert_eq!(count(&world), STEP_MAX);
    }
    let late = world.register("late");
    subscribe(&mut world, "late", ann);
    assert_eq!(deliver(&mut world), 2);
    assert_eq!(count(&world), fans.len() - 1);
    assert_eq!(alert_count(&world, fans[fans.len() - 1]), 0);
    assert_eq!(alert_count(&world, late), 0);
}

#[test]
fn a_step_ends_before_the_subscribers_whose_words_were_not_checked() {
    let (mut world, user, fans) = start(STEP_MAX + 1);
    world.publish("ann", "one");
    let step = next_step(&world).unwrap();
    world.run("fan0", SetAlerts { user, is_on: false }.into());
    world.run("", step.into());
    assert_eq!(alert_count(&world, fans[STEP_MAX]), 0);
    assert_eq!(deliver(&mut world), 1);
    assert_eq!(alert_count(&world, fans[STEP_MAX]), 1);
}

#[test]
fn publishing_reads_and_writes_as_many_keys_with_many_subscribers_as_with_few() {
    let costs = [2, 300].map(|count| {
        let (mut world, ..) = start(count);
        let publish = crate::dates::dated("one", None, None);
        let cost = measure(&mut world, "ann", publish.into());
        assert!(next_step(&world).is_some());
        (cost.keys_read, cost.keys_written)
    });
    assert_eq!(costs[0], costs[1]);
}

#[test]
fn an_import_of_100_videos_causes_no_alert() {
    let (mut world, _, fans) = start(1);
    for number in 0..100 {
        // Half of them are dated now, and so are at the top of the feed.
        let created = if number % 2 == 0 { number } else { u64::MAX };
        let import = crate::dates::dated(&format!("old{number}"), Some(created), None);
        let reply = world.run("ann", import.into());
        assert!(matches!(reply, Reply::Published { .. }), "{reply:?}");
    }
    assert_eq!(deliver(&mut world), 0);
    world.publish("ann", "new");
    deliver(&mut world);
    assert_eq!(alert_count(&world, fans[0]), 1);
}

#[test]
fn a_video_that_was_scheduled_before_the_upgrade_is_announced_unless_it_is_an_import() {
    let mut world = World::at_level(1000, level::V0_13);
    let ann = world.register("ann");
    let fan = world.register("fan");
    let schedules = [
        ("import", Some(5), INTERVAL_MS, 0),
        ("upload", None, 3 * INTERVAL_MS, 1),
    ];
    for (name, created, at, _) in schedules {
        let publish = crate::dates::dated(name, created, Some(at));
        let reply = world.run("ann", publish.into());
        assert!(matches!(reply, Reply::Published { .. }), "{reply:?}");
    }
    world.run("", level::raise(level::LATEST));
    subscribe(&mut world, "fan", ann);
    assert_eq!(deliver(&mut world), 0);

    for (name, _, at, expected) in schedules {
        world.now = at;
        assert_eq!(world.run("", PublishDue {}.into()), Reply::Done);
        deliver(&mut world);
        assert_eq!(alert_count(&world, fan), expected, "{name}");
    }
}

#[test]
fn the_queue_of_an_author_is_bounded() {
    let (mut world, user, _) = start(1);
    for number in 0..2 * QUEUED_MAX {
        world.publish("ann", &number.to_string());
    }
    world.run("fan0", SetAlerts { user, is_on: false }.into());
    assert_eq!(deliver(&mut world), QUEUED_MAX);
}

#[test]
fn authors_take_turns() {
    let (mut world, ann, fans) = start(1);
    subscribe(&mut world, "ann", fans[0]);
    world.publish("ann", "one");
    world.publish("fan0", "two");
    for (after, next) in [(ann, fans[0]), (fans[0], ann)] {
        let step = delivery::next_step(&world.memory, after, contains).unwrap();
        assert_eq!(step.unwrap().author, next);
    }
}

#[test]
fn alerts_and_messages_are_pushed_from_separate_queues() {
    let (mut world, _, fans) = start(3);
    for name in ["fan0", "fan1"] {
        world.run(name, crate::push::subscribe(name));
    }
    world.publish("ann", "one");
    deliver(&mut world);
    world.run("fan0", SendMessage::text(fans[2], "hi".to_owned()).into());
    world.run("fan2", SendMessage::text(fans[0], "ho".to_owned()).into());
    let lengths = |world: &World| Lane::ALL.map(|it| it.queued(&world.memory, 0).count());
    assert_eq!(lengths(&world), [1, 2]);
    world.run("", crate::push::settle(Lane::Alerts, 9, Vec::new()));
    assert_eq!(lengths(&world), [1, 0]);
}

#[test]
fn the_inboxes_of_subscribers_overflow_at_different_videos() {
    let (mut world, _, fans) = start(20);
    let mut overflows = Vec::new();
    for number in 0..=STORED_MAX {
        world.now += INTERVAL_MS;
        world.publish("ann", &number.to_string());
        world.run("", next_step(&world).unwrap().into());
        let summary = |fan: &UserId| notification::settings(&world.memory, *fan).unwrap();
        let summaries = fans.iter().map(summary);
        let trimmed = summaries.filter(|it| it.trimmed > 0 && it.count == KEPT as u64);
        overflows.push(trimmed.count());
    }
    assert_eq!(overflows.iter().sum::<usize>(), fans.len());
    assert!(overflows.iter().all(|it| *it <= 4), "{overflows:?}");
}
