//! What the commands of chat read and write, by counting. `--nocapture` prints the figures.
use std::cell::Cell;

use model::engine::apply::apply;
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::view::{Pair, View};
use model::error::Fault;
use model::id::UserId;
use model::social::conversation::{self, Folder, ResolveMessageRequest};
use model::social::group::{
    AddMember, CreateGroup, MEMBERS_MAX, RECENT_MAX, RemoveMember, RenameGroup,
};
use model::social::message::{Emoji, React, SendMessage};
use model::social::participation::{ClearConversation, MuteConversation};

use super::{create_group, friends, send};
use crate::world::World;

/// The write limit counts a request once, and once more for each this many logged bytes.
const UNIT_BYTES: usize = 256;
/// A group's name has up to 50 characters.
const NAME_BYTES_MAX: usize = 200;

/// Counts the keys that are read.
struct Counting<'a> {
    memory: &'a Memory,
    reads: Cell<usize>,
}

#[derive(Debug)]
pub(crate) struct Cost {
    pub(crate) keys_read: usize,
    pub(crate) keys_written: usize,
    bytes_written: usize,
    /// The net growth of keys and values in bytes, divided by how often the write limit counts the command.
    pub(crate) growth: usize,
}

impl View for Counting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.reads.update(|it| it + 1);
        self.memory.get(key)
    }

    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        self.reads.update(|it| it + 1);
        let pairs = self.memory.scan(prefix, from);
        Box::new(pairs.inspect(|_| self.reads.update(|it| it + 1)))
    }
}

pub(crate) fn measure(world: &mut World, actor: &str, operation: Operation) -> Cost {
    let members = match &operation {
        Operation::CreateGroup(it) => it.members.len(),
        _ => 0,
    };
    let logged = postcard::to_vec(&operation).unwrap().len();
    let counted = 1 + logged / UNIT_BYTES + members;
    let size =
        |it: &Memory| -> usize { it.pairs().map(|(key, value)| key.len() + value.len()).sum() };
    let before = size(&world.memory);
    let command = world.command(Some(actor), operation);
    let view = Counting {
        memory: &world.memory,
        reads: Cell::new(0),
    };
    let outcome = apply(&view, command).unwrap();
    assert!(
        !matches!(outcome.reply, Reply::Rejected(_)),
        "{:?}",
        outcome.reply
    );
    let keys_read = view.reads.get();
    let keys_written = outcome.changes.len();
    let written = outcome.changes.iter();
    let bytes_written = written
        .map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len))
        .sum();
    world.memory.commit(outcome.changes);
    let growth = size(&world.memory).saturating_sub(before) / counted;
    Cost {
        keys_read,
        keys_written,
        bytes_written,
        growth,
    }
}

fn text(to: UserId, bytes: usize) -> SendMessage {
    SendMessage::text(to, "x".repeat(bytes))
}

#[test]
fn a_message_to_a_full_group_writes_nothing_for_each_member() {
    let (mut world, users) = friends(MEMBERS_MAX);
    let peers = [
        users[1],
        create_group(&mut world, "u0", &users[..2]),
        create_group(&mut world, "u0", &users),
    ];
    let [pair, small, full] = peers.map(|to| {
        for _ in 0..RECENT_MAX / 2 {
            send(&mut world, "u0", text(to, 1));
            send(
                &mut world,
                "u1",
                text(if to.is_group() { to } else { users[0] }, 1),
            );
        }
        measure(&mut world, "u0", text(to, 100).into())
    });
    println!("one user: {pair:?}\n2 members: {small:?}\n32 members: {full:?}");
    assert_eq!(full.keys_written, small.keys_written);
    assert!(full.keys_written <= pair.keys_written);
    // Without subscribers, it looks for the push subscriptions of each member.
    assert!(full.keys_read <= small.keys_read + MEMBERS_MAX);
    assert!(full.keys_read <= 4 * pair.keys_read);
    assert!(full.bytes_written <= 4 * pair.bytes_written);
}

#[test]
fn no_command_grows_the_state_faster_than_a_message_to_a_stranger() {
    let (mut world, users) = friends(MEMBERS_MAX);
    // Nearly the longest text that counts once.
    let bound = measure(&mut world, "u1", text(users[2], 248).into()).growth;
    println!("a first message to a stranger: {bound}");
    let group = create_group(&mut world, "u0", &users[1..3]);
    let peer = users[3];
    let user = users[4];
    let message = send(&mut world, "u1", text(group, 1));
    send(&mut world, "u0", text(peer, 1));
    let name = || "x".repeat(NAME_BYTES_MAX);
    let create = |members: &[UserId]| {
        CreateGroup {
            name: name(),
            members: members.to_vec(),
        }
        .into()
    };
    let reply = SendMessage {
        reply_to: Some(message),
        ..text(group, 236)
    };
    let emoji = Some(Emoji::Heart);
    let commands = [
        ("a group of one", create(&[])),
        ("a group of two", create(&users[5..6])),
        ("a full group", create(&users[1..])),
        ("a message to a group", text(group, 243).into()),
        ("a reply", reply.into()),
        (
            "a reaction",
            React {
                peer: group,
                message,
                emoji,
            }
            .into(),
        ),
        (
            "a name",
            RenameGroup {
                group,
                name: name(),
            }
            .into(),
        ),
        ("a new member", AddMember { group, user }.into()),
        ("a removal", RemoveMember { group, user }.into()),
        (
            "muting",
            MuteConversation {
                peer: user,
                is_on: true,
            }
            .into(),
        ),
        ("clearing", ClearConversation { peer, up_to: None }.into()),
    ];
    for (what, operation) in commands {
        let growth = measure(&mut world, "u0", operation).growth;
        println!("{what}: {growth}");
        assert!(growth <= bound, "{what}: {growth} bytes, above {bound}");
    }
}

/// Lets the stranger with this number send a message to `user`, and returns the stranger.
fn request(world: &mut World, user: UserId, number: usize) -> UserId {
    let name = format!("stranger{number}");
    let stranger = world.register(&name);
    world.run(&name, SendMessage::text(user, "hi".to_owned()).into());
    stranger
}

/// Returns the unread messages in each folder, and how many keys were read to count them.
fn unread(world: &World, user: UserId) -> ([u64; 3], usize) {
    let view = Counting {
        memory: &world.memory,
        reads: Cell::new(0),
    };
    let count = |folder| conversation::unread_total(&view, user, folder).unwrap();
    let counts = [count(Folder::Accepted), count(Folder::Requests)];
    let declined = conversation::unread_total(&world.memory, user, Folder::Declined).unwrap();
    ([counts[0], counts[1], declined], view.reads.get())
}

#[test]
fn counting_unread_messages_costs_the_same_with_more_requests() {
    let mut world = World::at_level(1_000, level::LATEST);
    let star = world.register("star");
    let counted = [0..210, 210..420].map(|numbers| {
        for number in numbers {
            request(&mut world, star, number);
        }
        unread(&world, star)
    });
    assert_eq!(counted[0].0, [0, 200, 0]);
    assert_eq!(counted[0], counted[1]);
}

#[test]
fn unread_requests_of_both_levels_follow_their_conversations() {
    let mut world = World::at_level(1_000, level::PREVIOUS);
    let star = world.register("star");
    let old = [0, 1, 2].map(|number| request(&mut world, star, number));
    world.run("", level::raise(level::LATEST));
    let new = [3, 4, 5].map(|number| request(&mut world, star, number));
    for sender in ["stranger2", "stranger5"] {
        world.run(sender, SendMessage::text(star, "again".to_owned()).into());
    }
    assert_eq!(unread(&world, star).0, [0, 8, 0]);
    for peers in [old, new] {
        for (peer, is_accepted) in peers.into_iter().zip([true, false]) {
            world.run("star", ResolveMessageRequest { peer, is_accepted }.into());
        }
    }
    assert_eq!(unread(&world, star).0, [2, 4, 2]);
    assert_eq!(world.recount().differences, []);
}
