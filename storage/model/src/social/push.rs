//! Web Push: the users' subscriptions, and the replicated queue of what may have to be pushed.
//!
//! A command that gives a subscribed user something to read appends an entry to the queue. The leader later pushes
//! what is still unread, and removes the entries with [`SettlePushes`]. An entry contains only ids.
use serde::{Deserialize, Serialize};

use crate::account::token::{self, TokenHash};
use crate::account::user::{self, Profile};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{MessageId, UserId};
use crate::social::message::{self, ChatMessage, Part, UserPair};

/// Maximum number of subscriptions per user. A further one replaces the oldest.
pub const SUBSCRIPTIONS_MAX: usize = 10;
/// Maximum length of the queue. A further entry replaces the oldest.
pub const QUEUED_MAX: u64 = 100_000;
/// Maximum number of entries that one command removes.
pub const SETTLED_MAX: u64 = 1_000;
/// How many of a conversation's latest messages are searched for one that is not deleted.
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

/// Returns the bounds of the queue.
pub fn bounds(view: &impl View) -> Result<PushBounds, Fault> {
    Ok(view.read(&key::PushQueue {})?.unwrap_or_default())
}

/// Returns the entries of the queue from the number `from` on, with their numbers.
pub fn queued(
    view: &impl View,
    from: u64,
) -> impl Iterator<Item = Result<(u64, PushEntry), Fault>> {
    let listed = view.list_from::<key::QueuedPush>((), key::QueuedPush { number: from }.encode());
    listed.map(|entry| entry.map(|(key, entry)| (key.number, entry)))
}

/// Returns the sender and the latest undeleted message from `id` on, if the message `id` is still unread. `None` also
/// if `user` has replied, has muted the sender, or no longer sees the conversation.
pub fn unread_message(
    view: &impl View,
    user: UserId,
    peer: UserId,
    id: MessageId,
) -> Result<Option<(Profile, ChatMessage)>, Fault> {
    let Some(unread) = view.read(&key::UnreadFrom { user, peer })? else {
        return Ok(None);
    };
    let first = view.read(&UserPair::of(user, peer).message(unread.first))?;
    if first.is_none_or(|first| first.id > id) {
        return Ok(None);
    }
    let sender = user::profile(view, Some(user), peer)?;
    let sender = sender.filter(|it| it.is_listed(Some(user)) && !it.barrier.mutes);
    let recent = message::between(view, user, peer, Part::Latest, SEARCHED_MAX)?;
    let latest = (recent.into_iter().flatten().rev())
        .take_while(|it| it.from == peer && it.id >= id)
        .find(|it| !it.is_deleted());
    Ok(sender.zip(latest))
}

/// Queues what the running command gave subscribed users to read.
pub(crate) fn follow_events(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    for index in 0..tx.events.len() {
        let (user, subject) = match tx.events[index] {
            Event::MessagePosted { message, from, to }
                if !tx.db.has(&key::FolderOf {
                    user: to,
                    peer: from,
                })? =>
            {
                (to, Subject::Message { from, id: message })
            }
            // An unread group that grows is not pushed again.
            Event::Notified { user, id, is_new } if is_new => (user, Subject::Notification { id }),
            _ => continue,
        };
        if !tx.db.has(&key::PushOf { user })? {
            continue;
        }
        let PushBounds { mut first, next } = bounds(&tx.db)?;
        if next - first >= QUEUED_MAX {
            tx.db.delete(&key::QueuedPush { number: first });
            first += 1;
        }
        let key = key::QueuedPush { number: next };
        let next = next + 1;
        tx.db.put(&key, &PushEntry { user, subject });
        tx.db.put(&key::PushQueue {}, &PushBounds { first, next });
    }
    Ok(())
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
        let mut queue = bounds(&tx.db)?;
        let until = self.until.min(queue.next).min(queue.first + SETTLED_MAX);
        if until > queue.first {
            for number in queue.first..until {
                tx.db.delete(&key::QueuedPush { number });
            }
            queue.first = until;
            tx.db.put(&key::PushQueue {}, &queue);
        }
        Ok(Reply::Done)
    }
}
