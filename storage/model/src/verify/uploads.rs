//! Checks resumable uploads and their index by expiry time.
use super::Audit;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::video::upload::{Upload, expiry};

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::UploadOf { user, .. }, it): (_, Upload) = entry?;
        let mut pairs = it.pieces.windows(2);
        let is_valid = it.length.is_none_or(|length| it.offset() <= length)
            && pairs.all(|pair| pair[0].may_precede(pair[1].bytes));
        let what = || key::describe(&key.encode()) + " is valid";
        audit.compare(what, &is_valid, &true);
        audit.expect(&key, &expiry(&key, it.expires), ())?;
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
    }
    for entry in audit.view.list::<key::UploadExpiry>((), None) {
        let (key, ()) = entry?;
        let expires = key.expires;
        let user = key.user;
        let upload = key.upload;
        let stored = key::UploadOf { user, upload };
        audit.expect_that(&key, &stored, "this expiry", move |it| {
            it.expires == expires
        })?;
    }
    Ok(())
}
