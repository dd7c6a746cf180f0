//! Samples and script syntax of deleted messages and message requests.
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::id::{MessageId, UserId, VideoId};
use model::privacy::journal;
use model::social::chat::{self, Part};
use model::social::conversation::ResolveMessageRequest;
use model::social::message::{DeleteMessage, SendMessage};

use crate::scripts::line::Args;
use crate::world::World;

pub(crate) fn operations(peer: UserId, message: MessageId, is_accepted: bool) -> [Operation; 2] {
    [
        DeleteMessage { to: peer, message }.into(),
        ResolveMessageRequest { peer, is_accepted }.into(),
    ]
}

pub(crate) fn keeping_unread(to: UserId, video: Option<VideoId>) -> Operation {
    let message = SendMessage {
        to,
        text: "m".to_owned(),
        video,
        keeps_unread: true,
        reply_to: None,
    };
    message.into()
}

pub(crate) fn operation(
    word: &str,
    args: &Args,
    peer: UserId,
    message: Option<MessageId>,
) -> Option<Operation> {
    let all = operations(peer, message.unwrap_or(MessageId(999)), !args.has("off"));
    all.into_iter()
        .chain([keeping_unread(peer, None)])
        .find(|it| crate::samples::word(it) == word)
}

/// Alice deletes a message to `to`, and declines their conversation.
pub(crate) fn add_data(world: &mut World, to: UserId) {
    let text = "deleted".to_owned();
    let Reply::Sent { message, .. } = world.run("alice", SendMessage::text(to, text).into()) else {
        panic!("the message was not sent");
    };
    for operation in operations(to, message, false) {
        assert_eq!(world.run("alice", operation), Reply::Done);
    }
}

#[test]
fn a_restore_deletes_a_message_again() {
    let mut world = World::at(1_000);
    world.run("", level::raise(level::LATEST));
    let alice = world.register("alice");
    let to = world.register("bob");
    let Reply::Sent { message, .. } =
        world.run("alice", SendMessage::text(to, "secret".to_owned()).into())
    else {
        panic!("the message was not sent");
    };
    let mut restored = world.memory.clone();
    world.run("alice", DeleteMessage { to, message }.into());
    let entries = journal::entries(&world.memory, 1..=1).unwrap();
    restored.commit(journal::repeat(&restored, &entries).unwrap());
    assert!(
        chat::between(&restored, to, alice, Part::Latest, 1)
            .unwrap()
            .unwrap()[0]
            .is_deleted()
    );
}
