//! Wakes event streams and chat polls when this node applies a change that concerns their user.
//!
//! Every node applies every change, so listeners need no requests to other nodes. A listener learns only what to
//! read again, so nothing queues up for a slow one. One task serves all listeners, and only while there are any.
use std::collections::HashMap;
use std::sync::Arc;

use futures_util::FutureExt as _;
use model::engine::event::{ConversationChange, Event};
use model::id::{MessageId, UserId};
use parking_lot::Mutex;
use raft::replica::Replica;
use raft::subscriber::{Subscriber, Update};
use tokio::sync::Notify;

/// Maximum length of [`Changes::readers`], [`Changes::deleted`] and [`Changes::moved`].
const READERS_MAX: usize = 16;
/// Maximum length of [`Changes::reacted`] and [`Changes::edited`]. It allows one change by each member of a group.
const UPDATES_MAX: usize = 2 * model::social::group::MEMBERS_MAX;

/// All listeners on this node. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Listeners(Arc<Mutex<Registry>>);

#[derive(Default)]
struct Registry {
    /// No list is empty.
    by_user: HashMap<UserId, Vec<Arc<Mailbox>>>,
    is_following: bool,
}

struct Mailbox {
    /// If set, only messages from and to this user wake the listener.
    peer: Option<UserId>,
    changes: Mutex<Changes>,
    changed: Notify,
}

/// What may have changed for a user.
#[derive(Default)]
pub(crate) struct Changes {
    /// The messages, or their unread count.
    pub(crate) messages: bool,
    pub(crate) notifications: bool,
    /// Peers who have read the user's messages.
    pub(crate) readers: Vec<UserId>,
    pub(crate) lacks_readers: bool,
    /// Some of the messages that were deleted, with the peers of their conversations.
    pub(crate) deleted: Vec<(UserId, MessageId)>,
    /// The peers of some of the conversations that have moved to another folder.
    pub(crate) moved: Vec<UserId>,
    /// Some of the reactions that have changed: the peer, the message, and the user who has reacted.
    pub(crate) reacted: Vec<(UserId, MessageId, UserId)>,
    /// The peers of some of the conversations that were muted or cleared, whose group has changed, or that have
    /// more changes than fit into the other lists.
    pub(crate) edited: Vec<UserId>,
    /// The replica has stopped, and no further changes will be reported.
    pub(crate) has_ended: bool,
}

/// One event stream or waiting poll.
pub(crate) struct Listener {
    all: Listeners,
    user: UserId,
    mailbox: Arc<Mailbox>,
}

impl Listeners {
    /// Begins to listen for `user`; with `peer`, only for the messages between the two. Every change that is applied
    /// from now on wakes the listener, so a read after this call misses nothing.
    pub(crate) fn listen(&self, replica: &Replica, user: UserId, peer: Option<UserId>) -> Listener {
        let mailbox = Arc::new(Mailbox {
            peer,
            changes: Mutex::default(),
            changed: Notify::new(),
        });
        let mut registry = self.0.lock();
        let mailboxes = registry.by_user.entry(user).or_default();
        mailboxes.push(Arc::clone(&mailbox));
        if !registry.is_following {
            registry.is_following = true;
            let mut updates = replica.subscribe();
            // The first update is a view, which the caller's read covers. After an error, the task tries again.
            drop(updates.next().now_or_never());
            tokio::spawn(self.clone().follow(updates));
        }
        let all = self.clone();
        Listener { all, user, mailbox }
    }

    /// Returns the number of event streams of `user`.
    pub(crate) fn streams_of(&self, user: UserId) -> usize {
        let registry = self.0.lock();
        let mailboxes = registry.by_user.get(&user).into_iter().flatten();
        mailboxes.filter(|it| it.peer.is_none()).count()
    }

    /// Wakes listeners until there are none.
    async fn follow(self, mut updates: Subscriber) {
        loop {
            let update = updates.next().await;
            let has_ended = update.is_err();
            let mut registry = self.0.lock();
            if let Ok(Update::Events(events)) = update {
                events.iter().for_each(|event| registry.wake_for(event));
            } else {
                // The missed events may concern anybody.
                for mailbox in registry.by_user.values().flatten() {
                    mailbox.wake(|it| {
                        it.messages = true;
                        it.notifications = true;
                        it.lacks_readers = true;
                        it.has_ended |= has_ended;
                    });
                }
            }
            if has_ended || registry.by_user.is_empty() {
                registry.is_following = false;
                return;
            }
        }
    }
}

impl Registry {
    fn wake_for(&self, event: &Event) {
        // `peer` is the other user of a message.
        let wake = |user, peer: Option<UserId>, change: &dyn Fn(&mut Changes)| {
            let mailboxes = self.by_user.get(&user).into_iter().flatten();
            let concerned = mailboxes.filter(|it| it.peer.is_none() || it.peer == peer);
            concerned.for_each(|it| it.wake(change));
        };
        match *event {
            Event::MessagePosted { from, to, .. } => {
                wake(to, Some(from), &|it| it.messages = true);
                wake(from, Some(to), &|it| it.messages = true);
            }
            Event::MessageDeleted { message, from, to } if !to.is_group() => {
                let change = ConversationChange::Deleted { message };
                wake(from, None, &|it| it.add(to, change));
                wake(to, None, &|it| it.add(from, change));
            }
            Event::ConversationChanged {
                ref users,
                peer,
                change,
            } => {
                for &user in users {
                    wake(user, None, &|it| it.add(peer, change));
                }
            }
            Event::FolderChanged { user, peer } => wake(user, None, &|it| {
                it.messages = true;
                push_bounded(&mut it.moved, peer, READERS_MAX);
            }),
            Event::MessagesRead { user, peer } => {
                wake(user, None, &|it| it.messages = true);
                wake(peer, None, &|it| it.add_reader(user));
            }
            Event::Notified { user, .. }
            | Event::NotificationsChanged { user }
            | Event::FollowRequested { followee: user, .. } => {
                wake(user, None, &|it| it.notifications = true);
            }
            // Only the user who acted: the other one must not learn of a block or a mute by an event.
            Event::BarrierChanged { user, .. } => wake(user, None, &|it| {
                it.messages = true;
                it.notifications = true;
            }),
            _ => {}
        }
    }
}

impl Mailbox {
    fn wake(&self, change: impl FnOnce(&mut Changes)) {
        change(&mut self.changes.lock());
        self.changed.notify_one();
    }
}

impl Changes {
    fn add(&mut self, peer: UserId, change: ConversationChange) {
        self.messages |= !matches!(change, ConversationChange::Reacted { .. });
        match change {
            ConversationChange::Posted { .. } => {}
            ConversationChange::Deleted { message } if self.deleted.len() < READERS_MAX => {
                self.deleted.push((peer, message));
            }
            ConversationChange::Reacted { message, user } if self.reacted.len() < UPDATES_MAX => {
                push_bounded(&mut self.reacted, (peer, message, user), UPDATES_MAX);
            }
            // A client then loads the conversation again, which also covers the changes that did not fit.
            ConversationChange::Deleted { .. }
            | ConversationChange::Reacted { .. }
            | ConversationChange::Edited => push_bounded(&mut self.edited, peer, UPDATES_MAX),
        }
    }

    fn add_reader(&mut self, reader: UserId) {
        self.readers.retain(|it| *it != reader);
        self.readers.push(reader);
        self.lacks_readers |= self.readers.len() > READERS_MAX;
        self.readers.truncate(READERS_MAX);
    }
}

impl Listener {
    /// Waits for a change since the last call, or since the listening began. Cancel safe.
    pub(crate) async fn woken(&self) {
        self.mailbox.changed.notified().await;
    }

    /// Returns what has changed since the last call. Take a view only afterwards.
    pub(crate) fn take_changes(&self) -> Changes {
        std::mem::take(&mut self.mailbox.changes.lock())
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let by_user = &mut self.all.0.lock().by_user;
        if let Some(mailboxes) = by_user.get_mut(&self.user) {
            mailboxes.retain(|it| !Arc::ptr_eq(it, &self.mailbox));
            if mailboxes.is_empty() {
                by_user.remove(&self.user);
            }
        }
    }
}

/// Appends `item` unless `list` has it. In a full list, it replaces the last one.
fn push_bounded<T: PartialEq>(list: &mut Vec<T>, item: T, limit: usize) {
    if !list.contains(&item) {
        list.truncate(limit - 1);
        list.push(item);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_that_does_not_fit_marks_its_conversation_as_changed() {
        let mut changes = Changes::default();
        let deleted = |id| ConversationChange::Deleted {
            message: MessageId(id),
        };
        for id in 0..READERS_MAX as u64 {
            changes.add(UserId(1), deleted(id));
        }
        assert_eq!(changes.edited, []);
        changes.add(UserId(2), deleted(99));
        assert_eq!(changes.deleted.len(), READERS_MAX);
        assert_eq!(changes.edited, [UserId(2)]);
    }
}
