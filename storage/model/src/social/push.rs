//! Web Push: the users' subscriptions, and the replicated queue of what may have to be pushed.
//!
//! A command that gives a subscribed user something to read appends an entry to the queue. The leader later pushes
//! what is still unread, and removes the entries with [`SettlePushes`]. An entry contains only ids.
mod lane;

use serde::{Deserialize, Serialize};

pub use self::lane::Lane;
use crate::account::token::{self, TokenHash};
use crate::account::user::{self, Profile};
use crate::cluster::access;
use crate::engine::command::Reply;
use crate::engine::event::{ConversationChange, Event};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{MessageId, UserId};
use crate::social::chat::{Chat, ChatMessage, ChatReader};
use crate::social::message::ConversationId;
use crate::social::{conversation, group, participation};

/// Maximum number of subscriptions per user. A further one replaces the oldest.
pub const SUBSCRIPTIONS_MAX: usize = 10;
/// Maximum length of the queue of a [`Lane`]. A further entry replaces the oldest.
pub const QUEUED_MAX: u64 = 100_000;
/// Maximum number of entries that one command removes.
pub const SETTLED_MAX: u64 = 1_000;
/// How many of the latest messages between two users are searched for one that is not deleted.
const SEARCHED_MAX: usize = 8;

/// Where and how one device receives push messages. The fields are already validated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    pub endpoint: String,
    /// The device's P-256 key, as an uncompressed point of 65 bytes.
    pub public_key: Vec<u8>,
    pub auth_secret: [u8; 16],
    /// The URL of the site at which the device subscribed. Push services require it as the sender's contact.
    pub site: String,
}

/// A user's subscriptions with the sessions that made them, oldest first. Never stored empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscriptions(pub Vec<(TokenHash, Subscription)>);

/// The queue holds the numbers `first..next`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushBounds {
    pub first: u64,
    pub next: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushEntry {
    /// The recipient: a user, or a group for all of its members.
    pub user: UserId,
    pub subject: Subject,
}

/// The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    Message { from: UserId, id: MessageId },
    Notification { id: u64 },
}

/// The actor subscribes a device until the session ends. This replaces a subscription with the same endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscribePush {
    pub subscription: Subscription,
}

/// The actor removes the subscription with this endpoint, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsubscribePush {
    pub endpoint: String,
}

/// The leader reports its progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettlePushes {
    /// The entries with lower numbers are removed, at most [`SETTLED_MAX`].
    pub until: u64,
    /// The users and endpoints of subscriptions that their push services no longer know.
    pub gone: Vec<(UserId, String)>,
    #[serde(skip)]
    pub lane: Lane,
}

/// Returns the subscriptions of the unexpired sessions of `user`, oldest first.
pub fn subscriptions(view: &impl View, user: UserId) -> Result<Vec<Subscription>, Fault> {
    let mut valid = Vec::new();
    for (session, subscription) in view.read(&key::PushOf { user })?.unwrap_or_default().0 {
        if token::user(view, session)?.is_some() {
            valid.push(subscription);
        }
    }
    Ok(valid)
}

/// Returns the users whom an entry may concern: its user, or the members of its group who have subscriptions.
pub fn recipients(view: &impl View, entry: PushEntry) -> Result<Vec<UserId>, Fault> {
    let mut users = Vec::new();
    for user in addressees(view, entry)? {
        if !access::is_shut_out(view, user)? || is_about_account(view, entry)? {
            users.push(user);
        }
    }
    Ok(users)
}

/// Returns whether `entry` is a notification that names no other user, such as a moderator's decision.
fn is_about_account(view: &impl View, entry: PushEntry) -> Result<bool, Fault> {
    let Subject::Notification { id } = entry.subject else {
        return Ok(false);
    };
    let item = super::notification::get(view, entry.user, id)?;
    Ok(item.is_some_and(|it| it.actor.is_none()))
}

fn addressees(view: &impl View, entry: PushEntry) -> Result<Vec<UserId>, Fault> {
    if !entry.user.is_group() {
        return Ok(vec![entry.user]);
    }
    let members = group::named(view, entry.user)?.members;
    let stored = view.read_many(members.iter().map(|&user| key::PushOf { user }))?;
    let both = members.into_iter().zip(stored);
    Ok(both.filter_map(|(user, it)| it.map(|_| user)).collect())
}

/// Returns the latest undeleted message from `id` on and its sender, if the message `id` from `peer`, a user or a group,
/// is still unread. `None` also if `user` has replied, has muted the conversation or the sender, has declined the
/// conversation, or no longer sees it.
pub fn unread_message(
    view: &impl View,
    user: UserId,
    peer: UserId,
    id: MessageId,
) -> Result<Option<(Profile, ChatMessage)>, Fault> {
    if participation::of(view, user, peer)?.is_muted || !is_unread(view, user, peer, id)? {
        return Ok(None);
    }
    let mut reader = ChatReader::new(view, user);
    let Some(chat) = reader.open(peer)? else {
        return Ok(None);
    };
    let mut muted = Vec::new();
    for (number, from) in unanswered(view, user, &chat)? {
        if muted.contains(&from) {
            continue;
        }
        let message = chat.id.read(view, number)?;
        if message.id < id {
            break;
        }
        let sender = user::profile(view, Some(user), from)?;
        match sender.filter(|it| it.is_listed(Some(user)) && !it.barrier.mutes) {
            Some(sender) => return Ok(Some((sender, reader.resolve(&chat, number, message)?))),
            None => muted.push(from),
        }
    }
    Ok(None)
}

/// Returns the numbers and senders of the latest undeleted messages after the last one of `user`, latest first. Hidden
/// messages add no work, so a blocked member cannot delay the queue.
fn unanswered(view: &impl View, user: UserId, chat: &Chat) -> Result<Vec<(u64, UserId)>, Fault> {
    if chat.peer.is_group() {
        return group::unanswered(view, user, chat);
    }
    let mut reader = ChatReader::new(view, user);
    let mut found = Vec::new();
    for number in (1..chat.end()).rev().take(SEARCHED_MAX) {
        let message = chat.id.read(view, number)?;
        if message.from == user || !reader.sees(chat, number, message.from)? {
            break;
        }
        found.extend(message.has_content().then_some((number, message.from)));
    }
    Ok(found)
}

fn is_unread(view: &impl View, user: UserId, peer: UserId, id: MessageId) -> Result<bool, Fault> {
    if peer.is_group() {
        return Ok(conversation::read_mark(view, user, peer)?.is_none_or(|read| read < id));
    }
    let is_declined = conversation::folder(view, user, peer)? == conversation::Folder::Declined;
    let Some(unread) = conversation::unread_from(view, user, peer)?.filter(|_| !is_declined) else {
        return Ok(false);
    };
    let first = view.read(&ConversationId::of(user, peer).message(unread.first))?;
    Ok(first.is_some_and(|first| first.id <= id))
}

/// Queues what the running command gave subscribed users to read.
pub(crate) fn follow_events(tx: &mut Transaction<'_, impl View>, lane: Lane) -> Result<(), Fault> {
    for index in 0..tx.events.len() {
        let Some(entry) = entry_for(&tx.db, &tx.events[index])? else {
            continue;
        };
        lane.append(tx, entry)?;
    }
    Ok(())
}

/// Returns the entry for an event, if one of its recipients has a subscription.
fn entry_for(view: &impl View, event: &Event) -> Result<Option<PushEntry>, Fault> {
    let (user, subject) = match *event {
        Event::MessagePosted { message, from, to }
            if !view.has(&key::FolderOf {
                user: to,
                peer: from,
            })? =>
        {
            (to, Subject::Message { from, id: message })
        }
        Event::ConversationChanged {
            ref users,
            peer,
            change: ConversationChange::Posted { message, from },
        } => {
            let others = users.iter().filter(|it| **it != from);
            for &user in others {
                if view.has(&key::PushOf { user })? {
                    let subject = Subject::Message { from, id: message };
                    return Ok(Some(PushEntry {
                        user: peer,
                        subject,
                    }));
                }
            }
            return Ok(None);
        }
        // An unread group of notifications that grows is not pushed again.
        Event::Notified { user, id, is_new } if is_new => (user, Subject::Notification { id }),
        _ => return Ok(None),
    };
    let is_subscribed = view.has(&key::PushOf { user })?;
    Ok(is_subscribed.then_some(PushEntry { user, subject }))
}

/// Removes the subscriptions of `user` that `is_removed` selects.
pub(crate) fn remove(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    is_removed: impl Fn(TokenHash, &str) -> bool,
) -> Result<(), Fault> {
    let key = key::PushOf { user };
    let Some(mut all) = tx.db.read(&key)? else {
        return Ok(());
    };
    let before = all.0.len();
    all.0.retain(|it| !is_removed(it.0, &it.1.endpoint));
    if all.0.is_empty() {
        tx.db.delete(&key);
    } else if all.0.len() < before {
        tx.db.put(&key, &all);
    }
    Ok(())
}

impl SubscribePush {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let (session, user) = tx.token()?;
        let mut all = tx.db.read(&key::PushOf { user })?.unwrap_or_default();
        let new = self.subscription;
        all.0.retain(|(_, old)| old.endpoint != new.endpoint);
        if all.0.len() >= SUBSCRIPTIONS_MAX {
            all.0.remove(0);
        }
        all.0.push((session, new));
        tx.db.put(&key::PushOf { user }, &all);
        Ok(Reply::Done)
    }
}

impl UnsubscribePush {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        remove(tx, user, |_, endpoint| endpoint == self.endpoint)?;
        Ok(Reply::Done)
    }
}

impl SettlePushes {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        for (user, gone) in self.gone {
            remove(tx, user, |_, endpoint| endpoint == gone)?;
        }
        self.lane.settle(tx, self.until)?;
        Ok(Reply::Done)
    }
}
