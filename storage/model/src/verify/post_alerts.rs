//! Checks the subscriptions to alerts for new posts, and the announcements.
use super::Audit;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::visibility::VideoState;
use crate::social::post_alert::announcement::QUEUED_MAX;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::SubscribedTo { user, author }, sequence) = entry?;
        audit.expect(&key, &key::Subscriber { author, user }, sequence)?;
        let follow = key::Follows {
            follower: user,
            followee: author,
        };
        audit.expect_that(&key, &follow, "an earlier follow", move |it| *it < sequence)?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::Subscriber { author, user }, sequence) = entry?;
        audit.expect(&key, &key::SubscribedTo { user, author }, sequence)?;
    }
    announcements(audit)
}

fn announcements<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::Unannounced { video }, ()) = entry?;
        let claim = "an upload that is not deleted";
        audit.expect_that(&key, &key::VideoById { video }, claim, |it| {
            !it.is_import() && it.access.state != VideoState::Deleted
        })?;
    }
    for entry in audit.view.list((), None) {
        let (key @ key::QueuedAnnouncements { author }, queue) = entry?;
        let is_valid = (1..=QUEUED_MAX).contains(&queue.len())
            && queue.iter().all(|it| it.sequence <= audit.totals.sequence);
        let what = || format!("the announcements of user {author} are valid");
        audit.compare(what, &is_valid, &true);
        for video in queue.into_iter().map(|it| it.video) {
            let claim = "an upload of this author";
            audit.expect_that(&key, &key::VideoById { video }, claim, move |it| {
                it.author == author && !it.is_import()
            })?;
        }
    }
    for entry in audit.view.list((), None) {
        let (key @ key::LastAnnounced { author }, time) = entry?;
        let what = || format!("the last announcement of user {author} is in the past");
        audit.compare(what, &(time <= audit.totals.clock), &true);
        audit.expect_that(&key, &key::UserById { user: author }, "a user", |_| true)?;
    }
    Ok(())
}
