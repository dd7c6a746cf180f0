//! Checks that imported users and videos exist under their new ids.
use super::Audit;
use crate::cluster::import::OldNoun;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list::<key::Imported>((), None) {
        let (imported, new) = entry?;
        if imported.noun == OldNoun::User.number() {
            let user = key::UserById { user: UserId(new) };
            audit.expect_that(&imported, &user, "an imported user", |_| true)?;
        } else if imported.noun == OldNoun::Video.number() {
            let video = key::VideoById {
                video: VideoId(new),
            };
            audit.expect_that(&imported, &video, "an imported video", |_| true)?;
        }
        // Comments can be deleted, and messages have no index by id.
    }
    Ok(())
}
