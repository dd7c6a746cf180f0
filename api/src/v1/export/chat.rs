//! The conversations in an export: what the user sees or saw until leaving, and all that the user has written.
use model::cluster::access;
use model::engine::key;
use model::engine::read::Read;
use model::error::Fault;
use model::id::UserId;
use model::privacy::visibility;
use model::social::chat::ChatReader;
use model::social::{conversation, group};
use serde_json::{Value, json};
use storage::state::SharedView;

use super::contents::{Page, page};
use crate::v1::scalar::{Id, Time};

/// Returns all users and groups with which `user` has or had a conversation. They come from one view, because each new
/// message reorders the inbox.
pub(super) fn peers(view: &SharedView, user: UserId) -> Result<Vec<UserId>, Fault> {
    let inbox = view.list::<key::Inbox>(user, None);
    let users = inbox.map(|entry| entry.map(|(_, peer)| peer));
    let peer = UserId::FIRST_GROUP;
    let before_groups = key::ParticipationOf { user, peer };
    let groups = view.list(user, Some(&before_groups));
    let groups = groups.map(|entry| entry.map(|(key, _)| key.peer));
    // Muted remote accounts have higher ids.
    let groups = groups.filter(|peer| peer.as_ref().map_or(true, |it| it.is_group()));
    users.chain(groups).collect()
}

/// Returns a page of the user's present and former groups, and of the conversations that the user has muted or cleared.
pub(super) fn conversations(
    view: &SharedView,
    user: UserId,
    from: Vec<u8>,
) -> Result<Page<Value>, Fault> {
    let is_shut_out = access::is_shut_out(view, user)?;
    page::<key::ParticipationOf, _>(view, user, from, |key, own| {
        let mut item = json!({
            if key.peer.is_group() { "group_id" } else { "user_id" }: Id(key.peer.0),
            "muted": own.is_muted,
            "cleared": own.first > own.joined,
        });
        if key.peer.is_group() {
            item["member"] = json!(own.is_member());
        }
        if let Some(record) = group::shown(view, user, key.peer)?.filter(|_| !is_shut_out) {
            item["name"] = json!(record.name);
            item["member_ids"] = record.members.iter().map(|it| json!(Id(it.0))).collect();
        }
        Ok(Some(item))
    })
}

/// Returns a page of a conversation, oldest first. Of a hidden message of another user, it has only the reaction of
/// `user`, if there is one.
pub(super) fn messages(
    view: &SharedView,
    user: UserId,
    peer: UserId,
    from: Vec<u8>,
) -> Result<Page<Value>, Fault> {
    let mut reader = ChatReader::new(view, user);
    let chat = reader.load(peer)?;
    let unread = conversation::unread_from(view, user, peer)?;
    let first_unread = match peer.is_group() {
        true => Some(chat.participation.read + 1),
        false => unread.map(|it| it.first),
    };
    let folder = conversation::folder(view, user, peer)?.name();
    // A group goes on without a user whom a members-only site has suspended.
    let sees_others = !peer.is_group() || !access::is_shut_out(view, user)?;
    let name = |id| Ok::<_, Fault>(visibility::user(view, Some(user), id)?.map(|it| it.name));
    page::<key::MessageIn, _>(view, (chat.id.low, chat.id.high), from, |key, stored| {
        let reaction = stored.reactions.iter().find(|it| it.user == user);
        let reaction = reaction.map(|it| it.emoji.name());
        let is_sent = stored.from == user;
        let other = if is_sent { peer } else { stored.from };
        let is_seen = is_sent || (sees_others && reader.sees(&chat, key.number, other)?);
        let other_name = if is_seen { name(other)? } else { None };
        if !is_sent && other_name.is_none() {
            return Ok(reaction.map(|it| json!({"id": Id(stored.id.0), "reaction": it})));
        }
        let message = reader.resolve(&chat, key.number, stored)?;
        let is_unread =
            !is_sent && message.has_content() && first_unread.is_some_and(|it| key.number >= it);
        Ok(Some(json!({
            "id": Id(message.id.0),
            if is_sent { "to" } else { "from" }: {"id": Id(other.0), "name": other_name},
            "kind": message.kind.name(),
            "text": message.text,
            "video_id": message.video.map(|it| Id(it.id.0)),
            "reply_to": message.reply_to.map(|it| Id(it.0)),
            "reaction": reaction,
            "created_at": Time(message.created),
            "folder": folder,
            "deleted": message.is_deleted(),
            "unread": is_unread,
        })))
    })
}
