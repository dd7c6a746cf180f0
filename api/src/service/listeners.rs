//! Wakes event streams and chat polls when this node applies a change that concerns their user.
//!
//! Every node applies every change, so listeners need no requests to other nodes. A listener learns only what to
//! read again, so nothing queues up for a slow one. One task serves all listeners, and only while there are any.
use std::collections::HashMap;
use std::sync::Arc;

use futures_util::FutureExt as _;
use model::engine::event::Event;
use model::id::{MessageId, UserId};
use parking_lot::Mutex;
use raft::replica::Replica;
use raft::subscriber::{Subscriber, Update};
use tokio::sync::Notify;

/// Maximum length of [`Changes::readers`], [`Changes::deleted`] and [`Changes::moved`].
const READERS_MAX: usize = 16;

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
            Event::MessageDeleted { message, from, to } => {
                for (user, peer) in [(from, to), (to, from)] {
                    wake(user, None, &|it| {
                        it.messages = true;
                        it.deleted.truncate(READERS_MAX - 1);
                        it.deleted.push((peer, message));
                    });
                }
            }
            Event::FolderChanged { user, peer } => wake(user, None, &|it| {
                it.messages = true;
                it.moved.truncate(READERS_MAX - 1);
                it.moved.push(peer);
            }),
            Event::MessagesRead { user, peer } => {
                wake(user, None, &|it| it.messages = true);
                wake(peer, None, &|it| it.add_reader(user));
            }
            Event::Notified { user, .. } | Event::NotificationsChanged { user } => {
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
