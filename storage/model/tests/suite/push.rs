//! Web Push: its samples, script syntax, bounds, and the rule for unread messages.
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::record::Record as _;
use model::id::{MessageId, UserId};
use model::privacy::block::{SetBlock, SetMute};
use model::social::conversation::{MarkRead, ResolveMessageRequest};
use model::social::message::{DeleteMessage, SendMessage};
use model::social::push::{
    self, Lane, PushBounds, PushEntry, QUEUED_MAX, SETTLED_MAX, SUBSCRIPTIONS_MAX, SettlePushes,
    Subject, SubscribePush, Subscription, Subscriptions, UnsubscribePush,
};

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::{World, token};

/// One of each, in the order of variants.
pub(crate) fn operations() -> Vec<Operation> {
    let endpoint = "e".to_owned();
    let gone = vec![(UserId(1025), "e".to_owned())];
    let settle = settle(Lane::Main, 300, gone);
    vec![subscribe("e"), UnsubscribePush { endpoint }.into(), settle]
}

pub(crate) fn records(out: &mut String) {
    let all = Subscriptions(vec![(token("a"), subscription("e"))]);
    line(out, "Subscriptions", &all);
    line(out, "PushBounds", &PushBounds { first: 1, next: 9 });
    let user = UserId(1025);
    let from = UserId(2049);
    let id = MessageId(300);
    let subject = Subject::Message { from, id };
    line(out, "PushEntry", &PushEntry { user, subject });
}

/// Parses a line of a script. `user` is the one that the first word names.
pub(crate) fn operation(word: &str, args: &Args, user: UserId) -> Option<Operation> {
    let endpoint = args.option("endpoint").map(str::to_owned);
    Some(match word {
        "subscribe_push" => subscribe(&endpoint?),
        "unsubscribe_push" => {
            Operation::from(endpoint.map(|endpoint| UnsubscribePush { endpoint })?)
        }
        "settle_pushes" => {
            let gone = Vec::from_iter(endpoint.map(|it| (user, it)));
            settle(Lane::Main, args.number("until")?, gone)
        }
        "settle_alert_pushes" => settle(Lane::Alerts, args.number("until")?, Vec::new()),
        _ => return None,
    })
}

pub(crate) fn settle(lane: Lane, until: u64, gone: Vec<(UserId, String)>) -> Operation {
    SettlePushes { until, gone, lane }.into()
}

pub(crate) fn subscribe(endpoint: &str) -> Operation {
    let subscription = subscription(endpoint);
    SubscribePush { subscription }.into()
}

#[test]
fn subscriptions_and_the_queue_are_bounded() {
    let (mut world, alice, _) = two_users();
    for number in 0..=SUBSCRIPTIONS_MAX {
        world.run("alice", subscribe(&number.to_string()));
    }
    let kept = push::subscriptions(&world.memory, alice).unwrap();
    assert_eq!((kept.len(), &*kept[0].endpoint), (SUBSCRIPTIONS_MAX, "1"));

    world.run("bob", message(alice, "oldest"));
    let first = 0;
    let next = QUEUED_MAX;
    let full = Some(PushBounds { first, next }.encode());
    let changes = [(key::PushQueue {}.encode(), full)];
    world.memory.commit(changes.into());
    world.run("bob", message(alice, "newest"));
    let numbers = Lane::Main.queued(&world.memory, 0).map(|it| it.unwrap().0);
    assert_eq!(Vec::from_iter(numbers), [QUEUED_MAX]);
    world.run("", settle(Lane::Main, u64::MAX, Vec::new()));
    assert_eq!(
        Lane::Main.bounds(&world.memory).unwrap().first,
        1 + SETTLED_MAX
    );

    // The sessions have expired, but are not swept yet.
    world.now += 365 * 24 * 3_600_000;
    world.register("carol");
    assert_eq!(push::subscriptions(&world.memory, alice).unwrap(), []);
}

#[test]
fn a_message_is_pushed_only_while_it_is_unread_and_wanted() {
    let (mut world, alice, user) = two_users();
    let Reply::Sent { message: id, .. } = world.run("bob", message(alice, "first")) else {
        panic!("the message was rejected");
    };
    let peer = user;
    let up_to = None;
    let mute = |is_on| SetMute { user, is_on }.into();
    let block = |is_on| SetBlock { user, is_on }.into();
    let resolve = |is_accepted| ResolveMessageRequest { peer, is_accepted }.into();
    let steps = [
        ("bob", message(alice, "second"), Some("second")),
        ("alice", resolve(false), None),
        ("alice", resolve(true), Some("second")),
        ("alice", mute(true), None),
        ("alice", mute(false), Some("second")),
        ("alice", block(true), None),
        ("alice", block(false), Some("second")),
        ("alice", crate::messages::keeping_unread(user, None), None),
        ("bob", message(alice, "third"), Some("third")),
        ("alice", MarkRead { peer, up_to }.into(), None),
        ("bob", message(alice, "this one has its own entry"), None),
    ];
    for (step, (actor, operation, expected)) in steps.into_iter().enumerate() {
        world.run(actor, operation);
        let pushed = push::unread_message(&world.memory, alice, user, id).unwrap();
        assert_eq!(pushed.map(|it| it.1.text).as_deref(), expected, "{step}");
    }
}

#[test]
fn an_answer_cancels_the_push_of_earlier_messages() {
    let (mut world, alice, bob) = two_users();
    let Reply::Sent { message: id, .. } = world.run("bob", message(alice, "first")) else {
        panic!("the message was rejected");
    };
    world.run("alice", message(bob, "an answer"));
    world.run("bob", message(alice, "this one has its own entry"));
    let pushed = push::unread_message(&world.memory, alice, bob, id).unwrap();
    assert!(pushed.is_none());
}

#[test]
fn deleting_a_message_cancels_only_its_own_push() {
    let (mut world, to, bob) = two_users();
    let ids = ["one", "two"].map(|text| match world.run("bob", message(to, text)) {
        Reply::Sent { message, .. } => message,
        other => panic!("{other:?}"),
    });
    let message = ids[1];
    world.run("bob", DeleteMessage { to, message }.into());
    let pushed = ids.map(|id| push::unread_message(&world.memory, to, bob, id).unwrap());
    let texts = pushed.map(|it| it.map(|(_, message)| message.text));
    assert_eq!(texts, [Some("one".to_owned()), None]);
}

fn two_users() -> (World, UserId, UserId) {
    let mut world = World::at(1_000);
    world.run("", level::raise(level::LATEST));
    let alice = world.register("alice");
    let bob = world.register("bob");
    world.run(
        "alice",
        model::social::relation::Follow { user: bob }.into(),
    );
    (world, alice, bob)
}

fn message(to: UserId, text: &str) -> Operation {
    let text = text.to_owned();
    SendMessage::text(to, text).into()
}

fn subscription(endpoint: &str) -> Subscription {
    Subscription {
        endpoint: endpoint.to_owned(),
        public_key: vec![4],
        auth_secret: [1; 16],
        site: "s".to_owned(),
    }
}
