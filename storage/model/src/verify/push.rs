//! Checks push subscriptions and the push queues.
use super::Audit;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::social::push::{Lane, SUBSCRIPTIONS_MAX};

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::PushOf>((), None) {
        let (key @ key::PushOf { user }, all) = entry?;
        let is_valid = (1..=SUBSCRIPTIONS_MAX).contains(&all.0.len());
        let what = || format!("user {user} has a valid number of push subscriptions");
        audit.compare(what, &is_valid, &true);
        for (token, _) in all.0 {
            let session = key::Session { token };
            let claim = "a session of this user";
            audit.expect_that(&key, &session, claim, move |it| it.user == user)?;
        }
    }
    for lane in Lane::ALL {
        let bounds = lane.bounds(audit.view)?;
        let mut next = bounds.first;
        for entry in lane.queued(audit.view, 0) {
            let number = entry?.0;
            audit.compare(|| "number of a queued push".to_owned(), &number, &next);
            next = number.saturating_add(1);
        }
        audit.compare(|| "end of the push queue".to_owned(), &bounds.next, &next);
    }
    Ok(())
}
