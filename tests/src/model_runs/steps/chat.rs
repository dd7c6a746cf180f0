//! Chooses commands about groups, replies, reactions, and muted and cleared conversations.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::id::{MessageId, UserId};
use model::moderation::report::Category;
use model::moderation::{FileReport, Subject};
use model::social::group::{AddMember, CreateGroup, RemoveMember, RenameGroup};
use model::social::message::{Emoji, React, SendMessage};
use model::social::participation::{ClearConversation, MuteConversation};

use super::Oracle;

/// `me` is the actor.
pub(super) fn operation(rng: &mut Rng, oracle: &Oracle, me: UserId) -> Operation {
    let friends = oracle.friends(me);
    let user = match rng.choose(&friends) {
        Some(friend) if rng.in_thousand(800) => *friend,
        _ => super::user(rng, oracle),
    };
    let mut groups = Vec::from_iter(oracle.groups.keys().copied());
    if rng.in_thousand(900) {
        groups.retain(|it| oracle.is_member(me, *it));
    }
    let group = rng.choose(&groups).copied().unwrap_or(UserId::FIRST_GROUP);
    let is_in_group = !groups.is_empty() && rng.in_thousand(600);
    let peer = if is_in_group { group } else { user };
    let chosen = rng.choose(&oracle.between(me, peer)).copied();
    let message = chosen.map_or(MessageId(3), |it| it.id);
    let is_on = rng.in_thousand(600);
    let name = rng.below(3).to_string();
    match rng.below(12) {
        0 => MuteConversation { peer, is_on }.into(),
        1 => ClearConversation {
            peer,
            up_to: is_on.then_some(message),
        }
        .into(),
        2 => React {
            peer,
            message,
            emoji: Some(Emoji::Heart),
        }
        .into(),
        3 | 4 => CreateGroup {
            name,
            members: if is_on { friends } else { vec![user] },
        }
        .into(),
        5 => RenameGroup { group, name }.into(),
        6 => AddMember { group, user }.into(),
        7 => RemoveMember {
            group,
            user: if is_on { user } else { me },
        }
        .into(),
        8 | 9 => FileReport {
            subject: Subject::Message(chosen.map_or(user, |it| it.from), message),
            link: None,
            category: Category::Spam,
            text: name,
            is_guest: false,
            group: is_in_group.then_some(group),
        }
        .into(),
        _ => SendMessage {
            reply_to: is_on.then_some(message),
            ..SendMessage::text(peer, name)
        }
        .into(),
    }
}
