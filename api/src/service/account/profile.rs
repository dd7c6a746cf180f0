//! Editing the caller's profile: display name, bio and avatar.
use api_common::http::error::ApiError;
use api_common::limits::rate_limit::Cost;
use model::account::profile::{EditProfile, SetAvatar};
use model::engine::idempotency::fingerprint;
use raft::interface::Written;

use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::text::{self, Input};

pub(crate) const DISPLAY_NAME_CHARACTERS_MAX: usize = 50;
pub(crate) const BIO_CHARACTERS_MAX: usize = 300;
/// Maximum size of an uploaded avatar, in bytes.
pub(crate) const AVATAR_BYTES_MAX: usize = 10 << 20;

/// Validates and changes the given fields; an empty one is cleared. The word filter treats a display name like
/// a user name, and a bio like a comment.
pub(crate) async fn edit(
    call: &Call,
    caller: Caller,
    display_name: Option<Input<'_>>,
    bio: Option<Input<'_>>,
) -> Result<Written, ApiError> {
    let raw = |input: Option<Input<'_>>| input.map(|it| it.value.trim().to_owned());
    let sent = fingerprint(
        &EditProfile {
            display_name: raw(display_name),
            bio: raw(bio),
        }
        .into(),
    );
    let display_name = unless_empty(display_name, |field, value| {
        text::check_line(field, value, DISPLAY_NAME_CHARACTERS_MAX)?;
        text::check_direction(field, value)?;
        call.app
            .filtered(field, value.to_owned(), |words| words.names)
    });
    let bio = unless_empty(bio, |field, value| {
        let lines = text::lines(field, value, BIO_CHARACTERS_MAX)?;
        call.app.filtered(field, lines, |words| words.comments)
    });
    let edit = display_name.and_then(|display_name| {
        Ok(EditProfile {
            display_name,
            bio: bio?,
        }
        .into())
    });
    call.write_checked(caller, sent, edit).await
}

/// Re-encodes `image`, stores it in the bucket, and makes it the caller's avatar. If the write fails, the
/// sweeper deletes the blob.
pub(crate) async fn set_avatar(
    call: &Call,
    caller: Caller,
    image: &[u8],
) -> Result<Written, ApiError> {
    let uploads = &call.app.uploads;
    let _slot = uploads.enter_as(caller.user).await?;
    let stored = async {
        let avatar = uploads.square(image, None).await?;
        call.charge(caller.user, Cost::Bytes(avatar.bytes.len() as u64))?;
        uploads.store_avatar(&avatar).await
    };
    let operation = stored
        .await
        .map(|blob| SetAvatar { image: Some(blob) }.into());
    call.write_checked(
        caller,
        crate::service::call::idempotency::fingerprint_of(&[image]),
        operation,
    )
    .await
}

fn unless_empty(
    input: Option<Input<'_>>,
    validate: impl FnOnce(&str, &str) -> Result<String, ApiError>,
) -> Result<Option<String>, ApiError> {
    let validated = input.map(|input| match input.value.trim() {
        "" => Ok(String::new()),
        value => validate(input.field, value),
    });
    validated.transpose()
}
