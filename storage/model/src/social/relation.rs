//! Follows between users. Friends are users that follow each other.
pub mod approval;
mod friend;

use serde::{Deserialize, Serialize};

pub(crate) use self::friend::are_friends;
pub use self::friend::{FriendItem, friends, friends_after, friendship_place};
use crate::account::quota;
use crate::account::user::{self, Profile};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction, down, up};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::federation::remote;
use crate::id::UserId;
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::visibility::{self, UserState, Viewpoint};
use crate::social::conversation::{self, Folder};
use crate::social::notification::{self, Kind};
use crate::social::post_alert;

/// The maximum of [`request_count`].
pub const REQUESTS_COUNTED_MAX: usize = 100;

/// The actor follows `user`, or requests it if that account is private. Following twice changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follow {
    pub user: UserId,
}

/// The actor no longer follows `user`, or withdraws the request. Unfollowing twice changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unfollow {
    pub user: UserId,
}

/// The actor accepts the follow request of `user`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptFollower {
    pub user: UserId,
}

/// The actor removes `user` as a follower, or declines the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveFollower {
    pub user: UserId,
}

/// Returns the users that `user` follows, latest first; `None` if the user is missing or hidden.
///
/// The sort key is the follow's [`place`].
pub fn following(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
    after: Option<u64>,
    limit: usize,
) -> Result<Option<Page<Profile>>, Fault> {
    let after = after.map(|sequence| key::Following {
        user,
        sequence: Newest(sequence),
    });
    user::list_of(view, viewer, user, Viewpoint::sees_follows, || {
        let listed = Filter::new(viewer, Rule::Users, limit)
            .scan(view, user, after, |_, other| Subject::User(*other));
        let users = listed.map(|entry| entry.map(|(key, other)| (key.sequence.0, other)));
        Page::collect(users, limit, |it| user::listed_profiles(view, viewer, &it))
    })
}

/// Returns the followers of `user`, latest first; `None` if the user is missing or hidden.
///
/// The sort key is the follow's [`place`].
pub fn followers(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
    after: Option<u64>,
    limit: usize,
) -> Result<Option<Page<Profile>>, Fault> {
    let after = after.map(|sequence| key::Follower {
        user,
        sequence: Newest(sequence),
    });
    user::list_of(view, viewer, user, Viewpoint::sees_follows, || {
        let listed = Filter::new(viewer, Rule::Users, limit)
            .scan(view, user, after, |_, other| Subject::User(*other));
        let users = listed.map(|entry| entry.map(|(key, other)| (key.sequence.0, other)));
        Page::collect(users, limit, |it| user::listed_profiles(view, viewer, &it))
    })
}

/// Returns the users whose requests to follow `followee` await approval. The sort key is the user's id.
pub fn requests(
    view: &impl View,
    followee: UserId,
    after: Option<u64>,
    limit: usize,
) -> Result<Page<Profile>, Fault> {
    let after = after.map(UserId);
    let after = after.map(|follower| key::FollowRequest { followee, follower });
    let listed =
        Filter::new(Some(followee), Rule::Users, limit)
            .scan(view, followee, after, |key, _| Subject::User(key.follower));
    let users = listed.map(|entry| entry.map(|(key, _)| (key.follower.0, key.follower)));
    Page::collect(users, limit, |users| {
        user::listed_profiles(view, Some(followee), &users)
    })
}

/// Returns the number of users in [`requests`], up to [`REQUESTS_COUNTED_MAX`]. It reads no profiles.
pub fn request_count(view: &impl View, followee: UserId) -> Result<u64, Fault> {
    let filter = Filter {
        viewer: Some(followee),
        rule: Rule::Users,
        unchecked: 0,
    };
    let listed = filter
        .scan::<key::FollowRequest>(view, followee, None, |key, _| Subject::User(key.follower));
    listed
        .take(REQUESTS_COUNTED_MAX)
        .try_fold(0, |count, entry| entry.map(|_| count + 1))
}

/// Returns the sequence number that positions a follow in both users' lists, even if the follow has
/// ended. `None` if it never existed.
pub fn place(view: &impl View, follower: UserId, followee: UserId) -> Result<Option<u64>, Fault> {
    let standing = view.read(&key::Follows { follower, followee })?;
    if standing.is_some() {
        return Ok(standing);
    }
    view.read(&key::FollowEnded { follower, followee })
}

impl Follow {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let followee = self.user;
        let follower = tx.active_actor()?;
        if followee.is_remote() {
            return Err(Rejection::UserNotFound.into());
        }
        if follower == followee {
            return Err(Rejection::CannotFollowSelf.into());
        }
        let (standing, from) = visibility::reachable_user(&tx.db, follower, followee)?;
        if from.follows {
            return Ok(Reply::Done);
        }

        quota::spend_as_new(tx, follower, "")?;
        if !standing.privacy.is_private {
            add_follow(tx, follower, followee)?;
            notification::followed(tx, Kind::Follow, follower, followee)?;
        } else if !tx.db.has(&key::Requested { follower, followee })? {
            let now = tx.now;
            tx.db.put(&key::Requested { follower, followee }, &now);
            tx.db.put(&key::FollowRequest { followee, follower }, &now);
            tx.emit(Event::FollowRequested { follower, followee });
            notification::followed(tx, Kind::FollowRequest, follower, followee)?;
        }
        Ok(Reply::Done)
    }
}

impl Unfollow {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let actor = tx.actor()?;
        detach(tx, actor, actor, self.user)
    }
}

impl RemoveFollower {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let actor = tx.actor()?;
        detach(tx, actor, self.user, actor)
    }
}

impl AcceptFollower {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let follower = self.user;
        let followee = tx.active_actor()?;
        visibility::reachable_user(&tx.db, followee, follower)?;
        if tx.db.has(&key::Requested { follower, followee })? {
            approval::accept(tx, follower, followee)?;
        } else if !tx.db.has(&key::Follows { follower, followee })? {
            return Err(Rejection::UserNotFound.into());
        }
        Ok(Reply::Done)
    }
}

/// Ends a follow or a request for `actor`, who is one of the two users. The other one may be hidden now.
fn detach(
    tx: &mut Transaction<'_, impl View>,
    actor: UserId,
    follower: UserId,
    followee: UserId,
) -> RuleResult {
    if follower == followee {
        return Err(Rejection::CannotFollowSelf.into());
    }
    if !end_follow(tx, follower, followee)? && !end_request(tx, follower, followee)? {
        let other = if actor == follower {
            followee
        } else {
            follower
        };
        visibility::user(&tx.db, Some(actor), other)?.ok_or(Rejection::UserNotFound)?;
    }
    Ok(Reply::Done)
}

/// Adds a follow that does not exist yet, in place of its request.
fn add_follow(
    tx: &mut Transaction<'_, impl View>,
    follower: UserId,
    followee: UserId,
) -> Result<(), Fault> {
    end_request(tx, follower, followee)?;
    conversation::move_to(tx, follower, followee, Folder::Accepted)?;
    let is_followed = tx.db.has(&key::Follows {
        follower: followee,
        followee: follower,
    })?;
    let number = tx.next_sequence();
    let sequence = Newest(number);
    tx.db.put(&key::Follows { follower, followee }, &number);
    let user = follower;
    tx.db.put(&key::Following { user, sequence }, &followee);
    let user = followee;
    tx.db.put(&key::Follower { user, sequence }, &follower);
    if is_followed {
        for (user, friend) in [(follower, followee), (followee, follower)] {
            tx.db.put(&key::Friend { user, sequence }, &friend);
        }
    }
    if let Some(key) = remote::follower_key(&tx.db, follower, followee)? {
        tx.db.put(&key, &());
    }
    tx.count_user(follower, |counts| up(&mut counts.follow_count))?;
    tx.count_user(followee, |counts| up(&mut counts.follower_count))?;
    tx.emit(Event::Followed { follower, followee });
    post_alert::followed(tx, follower, followee)
}

/// Makes a new user and the creator of the invitation follow each other. Both have agreed, so a private account needs no
/// request.
pub(crate) fn introduce(
    tx: &mut Transaction<'_, impl View>,
    newcomer: UserId,
    inviter: UserId,
) -> Result<(), Fault> {
    if visibility::standing(&tx.db, inviter)?.state != UserState::Active {
        return Ok(());
    }
    add_follow(tx, newcomer, inviter)?;
    add_follow(tx, inviter, newcomer)?;
    notification::followed(tx, Kind::Follow, newcomer, inviter)
}

/// Ends a follow with its alerts, and stores its place in `FollowEnded`. Returns whether it existed.
pub(crate) fn end_follow(
    tx: &mut Transaction<'_, impl View>,
    follower: UserId,
    followee: UserId,
) -> Result<bool, Fault> {
    let edge = key::Follows { follower, followee };
    let Some(number) = tx.db.read_once(&edge)? else {
        return Ok(false);
    };
    let back = tx.db.read(&key::Follows {
        follower: followee,
        followee: follower,
    })?;
    tx.db.delete(&edge);
    post_alert::unsubscribe(tx, follower, followee)?;
    let user = follower;
    let sequence = Newest(number);
    tx.db.delete(&key::Following { user, sequence });
    let user = followee;
    tx.db.delete(&key::Follower { user, sequence });
    if tx.has(level::LIST_PLACES) {
        tx.db.put(&key::FollowEnded { follower, followee }, &number);
    }
    if let Some(back) = back {
        let sequence = Newest(number.max(back));
        for user in [follower, followee] {
            tx.db.delete(&key::Friend { user, sequence });
        }
    }
    if let Some(key) = remote::follower_key(&tx.db, follower, followee)? {
        tx.db.delete(&key);
    }
    tx.count_user(follower, |counts| down(&mut counts.follow_count))?;
    tx.count_user(followee, |counts| down(&mut counts.follower_count))?;
    tx.emit(Event::Unfollowed { follower, followee });
    Ok(true)
}

/// Removes a follow request. Returns whether it existed.
pub(crate) fn end_request(
    tx: &mut Transaction<'_, impl View>,
    follower: UserId,
    followee: UserId,
) -> Result<bool, Fault> {
    let exists = tx.db.has(&key::Requested { follower, followee })?;
    if exists {
        tx.db.delete(&key::Requested { follower, followee });
        tx.db.delete(&key::FollowRequest { followee, follower });
        tx.emit(Event::NotificationsChanged { user: followee });
    }
    Ok(exists)
}

/// Removes the follow requests that `follower` has made, and returns their number.
pub(crate) fn withdraw_requests(
    tx: &mut Transaction<'_, impl View>,
    follower: UserId,
) -> Result<u64, Fault> {
    let listed = tx.db.list::<key::Requested>(follower, None);
    let requests = listed.collect::<Result<Vec<_>, _>>()?;
    for (key, _) in &requests {
        end_request(tx, follower, key.followee)?;
    }
    Ok(requests.len() as u64)
}
