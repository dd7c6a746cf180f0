//! Checks the lists of pinned videos.
use std::collections::BTreeSet;

use super::Audit;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::privacy::visibility::VideoState;
use crate::video::pin::PINS_MAX;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::PinsOf { user }, pins) = entry?;
        let allowed = BTreeSet::from_iter(&pins).len().clamp(1, PINS_MAX);
        let what = || format!("pinned videos of user {user}");
        audit.compare(what, &pins.len(), &allowed);
        for video in pins {
            let claim = "a video of this user that is not deleted";
            audit.expect_that(&key, &key::VideoById { video }, claim, move |it| {
                it.author == user && it.access.state != VideoState::Deleted
            })?;
        }
    }
    Ok(())
}
