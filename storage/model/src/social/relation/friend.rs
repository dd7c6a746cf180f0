//! Friends: users that follow each other.
use std::collections::BTreeSet;

use super::place;
use crate::account::user::{self, Profile};
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{MessageId, UserId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::visibility::Viewpoint;
use crate::social::chat::{ChatMessage, ChatReader};
use crate::social::message;

/// How many conversations are checked for friends in one read.
const INBOX_STEP: usize = 64;
/// Above this many friends, the list is read from the inbox, which is already sorted. Short lists
/// avoid the inbox, which may have many conversations with other users.
const FRIENDS_SORTED_MAX: usize = 512;

/// A friend with the latest message, as the owner of the list sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FriendItem {
    pub profile: Profile,
    /// The latest message with this friend, unless it was cleared. Always `None` in another user's list.
    pub message: Option<ChatMessage>,
    /// Whether the viewer sent that message.
    pub is_sent: bool,
}

/// Returns the friends of `user`; `None` if the user is missing or hidden.
///
/// In the user's own list, friends with the latest message come first, then the latest friendships.
/// Another user's list shows the latest friendships first, and no messages.
pub fn friends(
    view: &impl View,
    viewer: UserId,
    user: UserId,
    limit: usize,
) -> Result<Option<Vec<FriendItem>>, Fault> {
    friends_after(view, viewer, user, None, limit)
}

/// Like [`friends`], but continues after the friend `after`, from the position that this friend has now or
/// would have. If the two never had a [`friendship_place`], the list begins again.
pub fn friends_after(
    view: &impl View,
    viewer: UserId,
    user: UserId,
    after: Option<UserId>,
    limit: usize,
) -> Result<Option<Vec<FriendItem>>, Fault> {
    let page = user::list_of(view, Some(viewer), user, Viewpoint::sees_follows, || {
        let mut page = Page::<FriendItem>::default();
        let mut after = after;
        let mut skipped = 0;
        while page.len() < limit && page.may_skip(skipped) {
            let wanted = limit - page.len();
            let mut filter = Filter::new(Some(viewer), Rule::Users, limit.max(FRIENDS_SORTED_MAX));
            if skipped > 0 {
                filter.unchecked = 0;
            }
            let mut friends = all_friends_after(view, filter, viewer, user, after, wanted)?;
            let read = friends.len();
            after = friends.last().map(|it| it.profile.id);
            friends.retain(|it| it.profile.is_listed(Some(viewer)));
            skipped += read - friends.len();
            page.items.extend(friends);
            if read < wanted {
                break;
            }
        }
        Ok(page)
    })?;
    Ok(page.map(|page| page.items))
}

/// Like [`friends_after`], including the hidden friends that `filter` passes.
fn all_friends_after(
    view: &impl View,
    filter: Filter,
    viewer: UserId,
    user: UserId,
    after: Option<UserId>,
    limit: usize,
) -> Result<Vec<FriendItem>, Fault> {
    // Messages decide the order only in the viewer's own list.
    let last_message = |peer: UserId| -> Result<Option<MessageId>, Fault> {
        if viewer != user {
            return Ok(None);
        }
        let head = message::heads_of(view, user, &[peer])?.pop().flatten();
        Ok(head.map(|head| head.last))
    };
    let before = after.map(last_message).transpose()?.flatten();
    let silent_after = match after {
        Some(friend) if before.is_none() => friendship_place(view, user, friend)?,
        _ => None,
    };
    let mut friends = Vec::new();
    if viewer == user && silent_after.is_none() {
        friends = friends_with_messages(view, filter, user, before, limit)?;
    }
    let talking: BTreeSet<_> = friends.iter().copied().collect();
    let silent_after = silent_after.map(|sequence| key::Friend {
        user,
        sequence: Newest(sequence),
    });
    for entry in filter.scan(view, user, silent_after, |_, friend| Subject::User(*friend)) {
        if friends.len() >= limit {
            break;
        }
        let (_, friend) = entry?;
        // `talking` lacks the friends of earlier pages.
        if !talking.contains(&friend) && (after.is_none() || last_message(friend)?.is_none()) {
            friends.push(friend);
        }
    }

    let profiles = user::named_profiles(view, Some(viewer), &friends)?;
    let last = if viewer == user {
        // The caller omits hidden friends.
        let mut reader = ChatReader::new(view, user);
        let chats = reader.with_visible(&friends)?;
        reader.last_of(&chats)?
    } else {
        vec![None; friends.len()]
    };
    let items = profiles
        .into_iter()
        .zip(last)
        .map(|(profile, last)| FriendItem {
            is_sent: last.as_ref().is_some_and(|it| it.from == viewer),
            message: last,
            profile,
        });
    Ok(items.collect())
}

/// Returns the current or former position of a friendship in both users' lists. `None` unless both
/// follows have a [`place`].
pub fn friendship_place(
    view: &impl View,
    one: UserId,
    other: UserId,
) -> Result<Option<u64>, Fault> {
    let both = place(view, one, other)?.zip(place(view, other, one)?);
    Ok(both.map(|(there, back)| there.max(back)))
}

/// Returns whether two users follow each other.
pub(crate) fn are_friends(view: &impl View, one: UserId, other: UserId) -> Result<bool, Fault> {
    let there = key::Follows {
        follower: one,
        followee: other,
    };
    let back = key::Follows {
        follower: other,
        followee: one,
    };
    Ok(view.read_many([there, back])?.iter().all(Option::is_some))
}

/// Returns the friends that `user` has a conversation with, latest message first. With `before`, only those
/// whose latest message is older than that one.
fn friends_with_messages(
    view: &impl View,
    filter: Filter,
    user: UserId,
    before: Option<MessageId>,
    limit: usize,
) -> Result<Vec<UserId>, Fault> {
    let listed = filter.scan::<key::Friend>(view, user, None, |_, friend| Subject::User(*friend));
    let few = listed
        .take(FRIENDS_SORTED_MAX + 1)
        .map(|entry| entry.map(|(_, friend)| friend));
    let few = few.collect::<Result<Vec<_>, _>>()?;
    if few.len() > FRIENDS_SORTED_MAX {
        return friends_in_inbox(view, user, before, limit);
    }
    friends_by_head(view, user, &few, before, limit)
}

/// Returns those of `friends` with a conversation, latest message first.
fn friends_by_head(
    view: &impl View,
    user: UserId,
    friends: &[UserId],
    before: Option<MessageId>,
    limit: usize,
) -> Result<Vec<UserId>, Fault> {
    let heads = message::heads_of(view, user, friends)?;
    let both = friends.iter().zip(heads);
    let mut talking: Vec<_> = both
        .filter_map(|(&friend, head)| Some((head?.last, friend)))
        .filter(|(last, _)| before.is_none_or(|before| *last < before))
        .collect();
    talking.sort_unstable_by(|one, other| other.cmp(one));
    talking.truncate(limit);
    Ok(talking.into_iter().map(|(_, friend)| friend).collect())
}

/// Returns the friends in the inbox of `user`, latest message first.
fn friends_in_inbox(
    view: &impl View,
    user: UserId,
    before: Option<MessageId>,
    limit: usize,
) -> Result<Vec<UserId>, Fault> {
    let mut friends = Vec::new();
    let after = before.map(|last| key::Inbox {
        user,
        last: Newest(last),
    });
    let mut inbox =
        Filter::new(Some(user), Rule::Senders(None), limit)
            .scan(view, user, after, |_, peer| Subject::User(*peer));
    while friends.len() < limit {
        let some = inbox
            .by_ref()
            .take(INBOX_STEP)
            .map(|entry| entry.map(|(_, peer)| peer));
        let peers = some.collect::<Result<Vec<_>, _>>()?;
        if peers.is_empty() {
            break;
        }
        let edges = peers.iter().flat_map(|&peer| {
            [
                key::Follows {
                    follower: user,
                    followee: peer,
                },
                key::Follows {
                    follower: peer,
                    followee: user,
                },
            ]
        });
        let edges = view.read_many(edges)?;
        let both = peers.iter().zip(edges.chunks(2));
        friends.extend(
            both.filter(|(_, edges)| edges.iter().all(Option::is_some))
                .map(|(&peer, _)| peer),
        );
    }
    friends.truncate(limit);
    Ok(friends)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::memory::Memory;
    use crate::engine::overlay::Overlay;
    use crate::engine::record::Conversation;
    use crate::time::Timestamp;

    /// Creates a user with friends and other users, and conversations with every second one of them.
    fn with_friends(me: UserId) -> (Memory, Vec<UserId>) {
        let empty = Memory::default();
        let mut changes = Overlay::new(&empty);
        let mut friends = Vec::new();
        for number in 1..=200_u64 {
            let peer = UserId(me.0 - 100 + number + u64::from(number >= 100));
            if number % 3 != 0 {
                friends.push(peer);
                let sequence = Newest(number);
                changes.put(&key::Friend { user: me, sequence }, &peer);
                for (follower, followee) in [(me, peer), (peer, me)] {
                    changes.put(&key::Follows { follower, followee }, &number);
                }
            }
            if number % 2 == 0 {
                let last = MessageId(1_000_003 * number % 1_009);
                let head = Conversation {
                    messages: 1,
                    last,
                    last_created: Timestamp(1),
                };
                let (low, high) = (me.min(peer), me.max(peer));
                changes.put(&key::ConversationOf { low, high }, &head);
                let last = Newest(last);
                changes.put(&key::Inbox { user: me, last }, &peer);
            }
        }
        let mut memory = Memory::default();
        memory.commit(changes.into_changes());
        (memory, friends)
    }

    #[test]
    fn few_friends_are_in_the_order_of_the_inbox() {
        let me = UserId(5_000);
        let (fixture, friends) = with_friends(me);
        // The second one is the latest message with a friend.
        for before in [None, Some(MessageId(1_000_003 * 2 % 1_009))] {
            for limit in [0, 1, 7, 66, 67, 500] {
                let sorted = friends_by_head(&fixture, me, &friends, before, limit).unwrap();
                assert_eq!(
                    sorted,
                    friends_in_inbox(&fixture, me, before, limit).unwrap()
                );
                assert_eq!(
                    sorted,
                    friends_with_messages(
                        &fixture,
                        Filter::new(Some(me), Rule::Users, limit),
                        me,
                        before,
                        limit
                    )
                    .unwrap()
                );
            }
        }
        let all = friends_by_head(&fixture, me, &friends, None, 500).unwrap();
        assert!(all.len() > 60 && all.len() < friends.len());
    }
}
