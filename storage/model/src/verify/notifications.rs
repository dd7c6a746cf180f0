//! Checks notifications: their number, their keys, and the users and videos that they name.
use super::Audit;
use super::cursor::Cursor;
use crate::engine::key::{self, Key};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::social::notification::Notification;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    let mut unread = Cursor::new(audit.view, |key: &key::UnreadNotification| key.user);
    let mut read = Cursor::new(audit.view, |key: &key::ReadNotification| key.user);
    for entry in audit.view.list((), None) {
        let (key @ key::NotificationSummary { user }, summary) = entry?;
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
        let mut count = 0;
        unread.of(&user, audit, |audit, key, group| {
            count += 1;
            check(audit, &key, key == group.topic.key(user), &group)
        })?;
        read.of(&user, audit, |audit, key, group| {
            count += 1;
            check(audit, &key, key.id.0 == group.id, &group)
        })?;
        let what = || format!("user {user} notification count");
        audit.compare(what, &summary.count, &count);
    }
    unread.finish(audit)?;
    read.finish(audit)
}

fn check<V: View>(
    audit: &mut Audit<'_, V>,
    key: &impl Key,
    matches_key: bool,
    group: &Notification,
) -> Result<(), Fault> {
    let is_ordered = (group.id..=audit.totals.sequence).contains(&group.sequence);
    let what = || format!("{} has its key and order", key::describe(&key.encode()));
    audit.compare(what, &(matches_key && is_ordered), &true);
    let is_named = |user| group.actors.iter().any(|it| it.user == user);
    let what = || format!("{} names its commenters", key::describe(&key.encode()));
    audit.compare(
        what,
        &group.earlier.iter().all(|it| is_named(it.user)),
        &true,
    );
    for user in group.actors.iter().map(|it| it.user) {
        audit.expect_that(key, &key::UserById { user }, "a user", |_| true)?;
    }
    group.topic.video.map_or(Ok(()), |video| {
        audit.expect_that(key, &key::VideoById { video }, "a video", |_| true)
    })
}
