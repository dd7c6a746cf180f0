//! A user's part in a conversation: which messages the user may read, and whether it is muted.
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::event::{ConversationChange, Event};
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{MessageId, UserId};
use crate::social::chat::{Chat, ChatReader};
use crate::social::conversation;

/// All numbers are those of the conversation's messages. The default, which includes all of them, is not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Participation {
    /// The first message that the user may read. Clearing and joining raise it.
    pub first: u64,
    /// The last one, if the user has left the group.
    pub last: Option<u64>,
    /// Its messages are not pushed, and are not in the user's total of unread messages.
    pub is_muted: bool,
    /// In a group, the value of `first` when the user last joined. Otherwise zero.
    pub joined: u64,
    /// In a group, the last message that the user has read. Otherwise zero: see [`key::UnreadFrom`].
    pub read: u64,
    /// The owner who has added a current member of a group, from level 15 on. This field came with version 2.
    pub added_by: Option<UserId>,
}

/// The actor mutes or unmutes the conversation with `peer`, a user or a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MuteConversation {
    pub peer: UserId,
    pub is_on: bool,
}

/// The actor gives up reading the messages so far from and to `peer`, a user or a group. They count as read, and stay
/// for the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClearConversation {
    pub peer: UserId,
    /// The last message to clear. `None`: all.
    pub up_to: Option<MessageId>,
}

impl Participation {
    /// Returns what applies while nothing is stored: all messages of a user, and none of a group.
    pub(crate) fn absent(peer: UserId) -> Self {
        Self {
            last: peer.is_group().then_some(0),
            ..Self::default()
        }
    }

    /// Returns the numbers of the messages that the user may read, including future ones.
    #[must_use]
    pub fn range(self) -> Range<u64> {
        self.first.max(1)..self.last.map_or(u64::MAX, |last| last + 1)
    }

    #[must_use]
    pub fn includes(self, number: u64) -> bool {
        self.range().contains(&number)
    }

    /// Returns whether the user is a member of the group now.
    #[must_use]
    pub fn is_member(self) -> bool {
        self.joined > 0 && self.last.is_none()
    }
}

/// Returns the part of `user` in the conversation with `peer`, a user or a group.
pub fn of(view: &impl View, user: UserId, peer: UserId) -> Result<Participation, Fault> {
    let stored = view.read(&key::ParticipationOf { user, peer })?;
    Ok(stored.unwrap_or_else(|| Participation::absent(peer)))
}

/// Returns whether `user` has received the message `number` from `peer`, and has not cleared it. Unlike
/// [`Participation::includes`], it covers earlier memberships, so that removing and adding a member prevents no report.
pub(crate) fn has_received(
    view: &impl View,
    user: UserId,
    peer: UserId,
    number: u64,
) -> Result<bool, Fault> {
    if of(view, user, peer)?.includes(number) {
        return Ok(true);
    }
    let earlier = earlier_from(view, user, peer, number)?;
    Ok(earlier.is_some_and(|it| it.includes(number)))
}

/// Returns the first earlier membership of `user` that has not ended before the message `number`.
pub(crate) fn earlier_from(
    view: &impl View,
    user: UserId,
    group: UserId,
    number: u64,
) -> Result<Option<Participation>, Fault> {
    let last = number;
    let from = key::EarlierMembership { user, group, last }.encode();
    let mut listed = view.list_from::<key::EarlierMembership>((user, group), from);
    Ok(listed.next().transpose()?.map(|(_, it)| it))
}

/// Keeps a membership that another one replaces. It has ended with the message `last`.
pub(crate) fn keep_earlier(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    group: UserId,
    old: Participation,
    last: u64,
) {
    if (1..=last).contains(&old.joined) {
        let ended = Participation {
            last: Some(last),
            ..old
        };
        tx.db
            .put(&key::EarlierMembership { user, group, last }, &ended);
    }
}

/// Stores a participation, and tells its user.
pub(crate) fn store(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    new: Participation,
) {
    let key = key::ParticipationOf { user, peer };
    if new == Participation::default() {
        tx.db.delete(&key);
    } else {
        tx.db.put(&key, &new);
    }
    tx.emit(Event::ConversationChanged {
        users: vec![user],
        peer,
        change: ConversationChange::Edited,
    });
}

/// Marks a group's messages up to `number` as read by its member `user`.
pub(crate) fn mark_read(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    peer: UserId,
    number: u64,
) -> Result<(), Fault> {
    let mut own = of(&tx.db, user, peer)?;
    if number > own.read {
        own.read = number;
        tx.db.put(&key::ParticipationOf { user, peer }, &own);
        tx.emit(Event::MessagesRead { user, peer });
    }
    Ok(())
}

/// Takes the messages before the number `first`, which is at most [`Chat::end`], out of the range of `user`.
pub(crate) fn clear(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    chat: &Chat,
    first: u64,
) -> Result<(), Fault> {
    let old = chat.participation;
    let Some(head) = chat.head.filter(|_| first > old.range().start) else {
        return Ok(());
    };
    store(tx, user, chat.peer, Participation { first, ..old });
    conversation::mark_read_before(tx, user, chat.peer, head, first)
}

impl MuteConversation {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let chat = ChatReader::new(&tx.db, user).open(self.peer)?;
        let mut own = chat.ok_or(Rejection::UserNotFound)?.participation;
        if own.is_muted != self.is_on {
            own.is_muted = self.is_on;
            store(tx, user, self.peer, own);
        }
        Ok(Reply::Done)
    }
}

impl ClearConversation {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let chat = ChatReader::new(&tx.db, user).open(self.peer)?;
        let chat = chat.ok_or(Rejection::UserNotFound)?;
        let first = chat.number_after(&tx.db, self.up_to)?;
        clear(tx, user, &chat, first)?;
        Ok(Reply::Done)
    }
}
