//! The responses to remote followers. A follow is accepted when it begins, and rejected when this site ends it.
use super::change::{self, Kind};
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::visibility::{self, UserState};

/// Returns the id of the `Follow` activity of an existing follow by a remote account.
pub fn id(view: &impl View, follower: UserId, followee: UserId) -> Result<Option<String>, Fault> {
    view.read(&key::FollowActivity { follower, followee })
}

/// Stores the activity id of an existing follow, and queues its `Accept`. Does nothing if that id is already stored.
pub(crate) fn accept(
    tx: &mut Transaction<'_, impl View>,
    follower: UserId,
    followee: UserId,
    follow: String,
) -> Result<(), Fault> {
    if id(&tx.db, follower, followee)?.as_ref() == Some(&follow) {
        return Ok(());
    }
    tx.db
        .put(&key::FollowActivity { follower, followee }, &follow);
    change::push(
        tx,
        Kind::Accept {
            follower,
            followee,
            follow,
        },
    )
}

/// Removes the activity id of a follow, whose end then causes no `Reject`.
pub(crate) fn forget(
    tx: &mut Transaction<'_, impl View>,
    follower: UserId,
    followee: UserId,
) -> Result<(), Fault> {
    let key = key::FollowActivity { follower, followee };
    if tx.db.has(&key)? {
        tx.db.delete(&key);
    }
    Ok(())
}

/// Queues a `Reject` for each remote follow that the running command has ended, unless an account is deleted.
pub(super) fn follow_events(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    for index in 0..tx.events.len() {
        if let Event::Unfollowed { follower, followee } = tx.events[index]
            && follower.is_remote()
            && let Some(follow) = id(&tx.db, follower, followee)?
        {
            forget(tx, follower, followee)?;
            let state = |user| visibility::standing(&tx.db, user).map(|it| it.state);
            if ![state(follower)?, state(followee)?].contains(&UserState::Deleted) {
                change::push(
                    tx,
                    Kind::Reject {
                        follower,
                        followee,
                        follow,
                    },
                )?;
            }
        }
    }
    Ok(())
}
