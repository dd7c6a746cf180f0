//! Checks resumable uploads and their index by expiry time.
use super::Audit;
use crate::error::Fault;
use crate::key::{self, Key as _};
use crate::read::Read;
use crate::upload::{PIECE_BYTES_MIN, Upload};
use crate::view::View;

pub(super) fn recount<V: View>(audit: &mut Audit<'_, V>) -> Result<(), Fault> {
    for entry in audit.view.list((), None) {
        let (key @ key::UploadOf { user, upload }, it): (_, Upload) = entry?;
        let mut earlier = it.pieces.iter().rev().skip(1);
        let is_valid = it.length.is_none_or(|length| it.offset() <= length)
            && earlier.all(|piece| piece.bytes >= PIECE_BYTES_MIN);
        audit.compare(
            || key::describe(&key.encode()) + " is valid",
            &is_valid,
            &true,
        );
        let expires = it.expires;
        audit.expect(
            &key,
            &key::UploadExpiry {
                expires,
                user,
                upload,
            },
            (),
        )?;
        audit.expect_that(&key, &key::UserById { user }, "a user", |_| true)?;
    }
    for entry in audit.view.list((), None) {
        let (
            key @ key::UploadExpiry {
                expires,
                user,
                upload,
            },
            (),
        ) = entry?;
        let (stored, claim) = (
            key::UploadOf { user, upload },
            "an upload that expires then",
        );
        audit.expect_that(&key, &stored, claim, move |it| it.expires == expires)?;
    }
    Ok(())
}
