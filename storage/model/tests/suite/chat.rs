//! Samples and script syntax of groups, replies, reactions, and muted and cleared conversations.
pub(crate) mod cost;

use model::engine::apply::Outcome;
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key as _};
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::record::{Message, Record as _};
use model::error::Rejection;
use model::id::{MessageId, UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::group::GroupMessage;
use model::moderation::queue::Queue;
use model::moderation::report::Category;
use model::moderation::{FileReport, Subject};
use model::privacy::purge;
use model::privacy::visibility::Role;
use model::social::chat::{ChatMessage, ChatReader, Part};
use model::social::conversation::{self, InboxItem};
use model::social::group::{AddMember, CreateGroup, Group, Recent, RemoveMember, RenameGroup, Run};
use model::social::message::{Emoji, MessageKind, React, Reaction, SendMessage};
use model::social::participation::{ClearConversation, MuteConversation, Participation};
use model::social::relation::Follow;
use model::time::Timestamp;

use crate::abuse::{decision, spam};
use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::World;

pub(crate) const REJECTIONS: [Rejection; 4] = [
    Rejection::GroupNotFound,
    Rejection::NotTheOwner,
    Rejection::GroupFull,
    Rejection::TooManyGroups,
];

/// One of each command and form, in the order of tags.
pub(crate) fn operations() -> Vec<Operation> {
    let group = UserId(UserId::FIRST_GROUP.0 + 1025);
    let peer = UserId(4);
    let user = UserId(5);
    let message = MessageId(300);
    let name = || "n".to_owned();
    let reply = SendMessage {
        video: Some(VideoId(2)),
        keeps_unread: true,
        reply_to: Some(message),
        ..SendMessage::text(peer, "m".to_owned())
    };
    vec![
        MuteConversation { peer, is_on: true }.into(),
        ClearConversation {
            peer,
            up_to: Some(message),
        }
        .into(),
        React {
            peer,
            message,
            emoji: Some(Emoji::Thanks),
        }
        .into(),
        CreateGroup {
            name: name(),
            members: vec![peer, user],
        }
        .into(),
        RenameGroup {
            group,
            name: name(),
        }
        .into(),
        AddMember { group, user }.into(),
        RemoveMember { group, user }.into(),
        reply.into(),
        report(user, message, Some(group)),
    ]
}

pub(crate) fn records(out: &mut String) {
    let user = UserId(1025);
    let group = Group {
        name: "n".to_owned(),
        members: vec![user, UserId(4)],
        recent: Recent(vec![Run {
            from: user,
            length: 300,
            content: 5,
        }]),
        naming: Some(300),
    };
    line(out, "Group", &group);
    let place = GroupMessage {
        group: UserId::FIRST_GROUP,
        number: 300,
    };
    line(out, "GroupMessage", &place);
    let own = Participation {
        first: 3,
        last: Some(300),
        is_muted: true,
        joined: 2,
        read: 4,
        added_by: None,
    };
    line(out, "Participation", &own);
    let added_by = Some(user);
    line(out, "Participation", &Participation { added_by, ..own });
    line(out, "Vec<UserId>", &vec![UserId::FIRST_GROUP]);
    let plain = Message::new(MessageId(4097), user, "m".to_owned(), Timestamp(9));
    let reply = Message {
        reply_to: Some(300),
        reactions: Emoji::ALL.map(|emoji| Reaction { user, emoji }).into(),
        ..plain.clone()
    };
    line(out, "Message", &reply);
    for kind in MessageKind::ALL {
        line(
            out,
            "Message",
            &Message {
                kind,
                ..plain.stub()
            },
        );
    }
}

/// The first word names the peer. A message is the option `message`.
pub(crate) fn operation(
    word: &str,
    args: &Args,
    named: impl Fn(&str) -> UserId,
    message: Option<MessageId>,
) -> Option<Operation> {
    let peer = named(args.words.first()?);
    let group = peer;
    let user = || named(args.word(1));
    let text = |index| args.word(index).to_owned();
    let emoji = Emoji::ALL.into_iter().find(|it| args.has(it.name()));
    Some(match word {
        "mute_conversation" => MuteConversation {
            peer,
            is_on: !args.has("off"),
        }
        .into(),
        "clear_conversation" => ClearConversation {
            peer,
            up_to: message,
        }
        .into(),
        "react" => React {
            peer,
            message: message?,
            emoji,
        }
        .into(),
        "create_group" => {
            let members = args.words[1..].iter().map(|it| named(it)).collect();
            CreateGroup {
                name: text(0),
                members,
            }
            .into()
        }
        "rename_group" => RenameGroup {
            group,
            name: text(1),
        }
        .into(),
        "add_member" => AddMember {
            group,
            user: user(),
        }
        .into(),
        "remove_member" => RemoveMember {
            group,
            user: user(),
        }
        .into(),
        "send_reply" => SendMessage {
            reply_to: message,
            ..SendMessage::text(peer, text(1))
        }
        .into(),
        "report_in_group" => report(user(), message?, Some(group)),
        _ => return None,
    })
}

pub(crate) fn report(sender: UserId, message: MessageId, group: Option<UserId>) -> Operation {
    let report = FileReport {
        subject: Subject::Message(sender, message),
        link: None,
        category: Category::Spam,
        text: "t".to_owned(),
        is_guest: false,
        group,
    };
    report.into()
}

/// Returns the messages that a command has written to announce changes of groups.
pub(crate) fn announcements(outcome: &Outcome) -> Vec<MessageId> {
    let is_message = |key: &[u8]| key.starts_with(key::MessageIn::TAG);
    let values = outcome.changes.iter().filter(|(key, _)| is_message(key));
    let messages = values.map(|(_, value)| Message::decode(value.as_ref().unwrap()).unwrap());
    let announcements = messages.filter(|it| it.kind != MessageKind::Ordinary);
    announcements.map(|it| it.id).collect()
}

pub(crate) fn messages(view: &Memory, user: UserId, peer: UserId) -> String {
    let mut reader = ChatReader::new(view, user);
    let Some(chat) = reader.open(peer).unwrap() else {
        return "there is none".to_owned();
    };
    let page = reader.messages(&chat, Part::Latest, 100).unwrap();
    lines(page.iter().map(describe))
}

pub(crate) fn inbox(view: &Memory, user: UserId) -> String {
    let page = conversation::inbox(view, user, None, None, 100).unwrap();
    lines(page.iter().map(|item| {
        let (last, unread, is_muted) = match item {
            InboxItem::User(it) => (Some(&it.last), it.unread_count, it.is_muted),
            InboxItem::Group(it) => (it.last.as_ref(), it.unread_count, it.is_muted),
        };
        let muted = if is_muted { ", muted" } else { "" };
        let last = last.map_or("no preview".to_owned(), describe);
        let name = match item {
            InboxItem::User(_) => String::new(),
            InboxItem::Group(it) => format!(" named {:?}", it.name),
        };
        format!("{:?}{name}, {unread} unread{muted}: {last}", item.peer())
    }))
}

fn lines(all: impl Iterator<Item = String>) -> String {
    let all = Vec::from_iter(all.map(|it| format!("  {it}")));
    match all.is_empty() {
        true => "nothing".to_owned(),
        false => all.join("\n"),
    }
}

fn describe(it: &ChatMessage) -> String {
    let mut parts = vec![match it.kind {
        MessageKind::Ordinary => format!("{:?} {:?} {:?}", it.id, it.from, it.text),
        kind => format!("{:?} {:?} {}", it.id, it.from, kind.name()),
    }];
    parts.extend(it.reply_to.map(|id| format!("replies to {id:?}")));
    parts.extend(it.quoted.iter().map(|it| format!("quotes {:?}", it.text)));
    let reactions = it.reactions.iter();
    parts.extend(reactions.map(|it| format!("{:?} {}", it.user, it.emoji.name())));
    parts.join(", ")
}

/// Returns a state with the users `u0`, `u1` and so on. The first is a friend of all others.
pub(crate) fn friends(count: usize) -> (World, Vec<UserId>) {
    let mut world = World::at(1_700_000_000_000);
    world.run("", level::raise(level::LATEST));
    let users = add_friends(&mut world, count);
    (world, users)
}

pub(crate) fn add_friends(world: &mut World, count: usize) -> Vec<UserId> {
    let users = Vec::from_iter((0..count).map(|it| world.register(&format!("u{it}"))));
    for (index, &user) in users.iter().enumerate().skip(1) {
        world.run("u0", Follow { user }.into());
        world.run(&format!("u{index}"), Follow { user: users[0] }.into());
    }
    users
}

pub(crate) fn create_group(world: &mut World, actor: &str, members: &[UserId]) -> UserId {
    let name = "g".to_owned();
    let members = members.to_vec();
    match world.run(actor, CreateGroup { name, members }.into()) {
        Reply::Recorded { id } => UserId(id),
        other => panic!("the group was not created: {other:?}"),
    }
}

fn send(world: &mut World, actor: &str, message: SendMessage) -> MessageId {
    match world.run(actor, message.into()) {
        Reply::Sent { message, .. } => message,
        other => panic!("the message was not sent: {other:?}"),
    }
}

/// Adds a group with a reply, a reaction, a member who joined later, and one who has left.
pub(crate) fn add_data(world: &mut World) {
    let users = add_friends(world, 3);
    let group = create_group(world, "u0", &users[1..2]);
    let text = SendMessage::text(group, "hi".to_owned());
    let message = send(world, "u1", text.clone());
    let reply_to = Some(message);
    send(world, "u0", SendMessage { reply_to, ..text });
    let filed = world.run("u0", report(users[1], message, Some(group)));
    assert!(matches!(filed, Reply::Recorded { .. }));
    let emoji = Some(Emoji::Heart);
    for operation in [
        React {
            peer: group,
            message,
            emoji,
        }
        .into(),
        AddMember {
            group,
            user: users[2],
        }
        .into(),
        RemoveMember {
            group,
            user: users[1],
        }
        .into(),
        AddMember {
            group,
            user: users[1],
        }
        .into(),
        RemoveMember {
            group,
            user: users[1],
        }
        .into(),
    ] {
        assert_eq!(world.run("u0", operation), Reply::Done);
    }
    let group = create_group(world, "u0", &[]);
    let leave = RemoveMember {
        group,
        user: users[0],
    };
    assert_eq!(world.run("u0", leave.into()), Reply::Done);
}

#[test]
fn a_removal_as_spam_leaves_the_case_of_a_group_name_open() {
    let mut world = World::at(1_000);
    world.run("", level::raise(level::LATEST));
    let users = add_friends(&mut world, 2);
    let mut promotion = decision(Subject::User(users[1]), Measure::SetRole(Role::Moderator));
    promotion.is_operator = true;
    world.run("", promotion.into());
    let group = create_group(&mut world, "u0", &users[1..]);
    let record = model::social::group::named(&world.memory, group).unwrap();
    let naming = record.naming_message(&world.memory, group).unwrap();
    let text = send(&mut world, "u0", SendMessage::text(group, "buy".to_owned()));
    let messages = [naming.unwrap().id, text];
    let cases = messages.map(|it| world.run("u1", report(users[0], it, Some(group))));
    world.run("u1", spam(users[0]));
    crate::bars::purge_all(&mut world, purge::Part::Spam);
    let open = Queue::Reports.ids(&world.memory, None);
    let open = Vec::from_iter(open.map(|id| Reply::Recorded { id: id.unwrap() }));
    assert_eq!(open, cases[..1]);
}
