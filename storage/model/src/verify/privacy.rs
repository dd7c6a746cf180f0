//! Checks blocks, mutes and follow requests, which are stored under both users.
use super::Audit;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::BarrierOf>((), None) {
        let (key, barrier) = entry?;
        let user = key.other;
        let other = key.user;
        audit.expect(&key, &key::BarrierOf { user, other }, barrier.reversed())?;
        if barrier.separates() {
            let follower = user;
            let followee = other;
            let follow = key::Follows { follower, followee };
            let what = key::describe(&follow.encode());
            audit.lookup(&follow, move |audit, stored| {
                audit.compare(|| format!("{what}, despite a block"), &stored, &None);
                Ok(())
            })?;
        }
    }
    for entry in audit.view.list((), None) {
        let (key @ key::LimitedReach { user }, ()) = entry?;
        let owner = key::UserById { user };
        let claim = "a user who is not purged";
        audit.expect_that(&key, &owner, claim, |it| !it.name.is_empty())?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::LanguageOf { user }, _) = entry?;
        let owner = key::UserById { user };
        let claim = "a user who is not purged";
        audit.expect_that(&key, &owner, claim, |it| !it.name.is_empty())?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::KnownLink { user, video }, _) = entry?;
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
        audit.expect_that(&key, &key::VideoById { video }, "a video", |_| true)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::QueuedApproval { user }, _) = entry?;
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
    }
    for entry in audit.view.list::<key::FollowRequest>((), None) {
        let (key, time) = entry?;
        let key::FollowRequest { followee, follower } = key;
        audit.expect(&key, &key::Requested { follower, followee }, time)?;
    }
    for entry in audit.view.list::<key::Requested>((), None) {
        let (key, time) = entry?;
        let key::Requested { follower, followee } = key;
        audit.expect(&key, &key::FollowRequest { followee, follower }, time)?;
    }
    Ok(())
}
