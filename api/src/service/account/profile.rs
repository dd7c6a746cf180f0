//! Editing the caller's profile: display name, bio and avatar.
use api_common::http::error::ApiError;
use api_common::limits::rate_limit::Cost;
use model::account::profile::{EditProfile, SetAvatar};
use model::engine::command::Operation;
use model::engine::idempotency::fingerprint;
use raft::interface::Written;

use crate::service::call::Call;
use crate::service::call::idempotency::fingerprint_of;
use crate::service::call::session::Caller;
use crate::service::text;

pub(crate) const DISPLAY_NAME_CHARACTERS_MAX: usize = 50;
pub(crate) const BIO_CHARACTERS_MAX: usize = 300;
/// Maximum size of an uploaded avatar, in bytes.
pub(crate) const AVATAR_BYTES_MAX: usize = 10 << 20;

/// The texts of a profile that a request changes. An empty one is cleared.
#[derive(Clone, Copy)]
pub(crate) struct Texts<'a> {
    pub(crate) display_name: Option<&'a str>,
    pub(crate) bio: Option<&'a str>,
}

impl Texts<'_> {
    /// Returns the command as the client has sent it, for its fingerprint.
    fn unchecked(self, avatar: Option<SetAvatar>) -> Operation {
        let trimmed = |text: Option<&str>| text.map(|it| it.trim().to_owned());
        EditProfile {
            display_name: trimmed(self.display_name),
            bio: trimmed(self.bio),
            avatar,
        }
        .into()
    }

    /// The word filter treats a display name like a user name, and a bio like a comment.
    fn checked(self, call: &Call, avatar: Option<SetAvatar>) -> Result<EditProfile, ApiError> {
        let display_name = unless_empty("display_name", self.display_name, |field, value| {
            text::check_line(field, value, DISPLAY_NAME_CHARACTERS_MAX)?;
            text::check_direction(field, value)?;
            call.app
                .filtered(field, value.to_owned(), |words| words.names)
        })?;
        let bio = unless_empty("bio", self.bio, |field, value| {
            let lines = text::lines(field, value, BIO_CHARACTERS_MAX)?;
            call.app.filtered(field, lines, |words| words.comments)
        })?;
        Ok(EditProfile {
            display_name,
            bio,
            avatar,
        })
    }

    fn is_empty(self) -> bool {
        self.display_name.is_none() && self.bio.is_none()
    }
}

/// Validates and changes `texts`, and removes the avatar if asked to: all or nothing.
pub(crate) async fn edit(
    call: &Call,
    caller: Caller,
    texts: Texts<'_>,
    removes_avatar: bool,
) -> Result<Written, ApiError> {
    let avatar = removes_avatar.then_some(SetAvatar { image: None });
    let sent = fingerprint(&texts.unchecked(avatar.clone()));
    let edit = texts.checked(call, avatar).map(Operation::from);
    call.write_checked(caller, sent, edit).await
}

/// Re-encodes `image`, stores it in the bucket, and makes it the caller's avatar, together with `texts`: all or
/// nothing. If the write fails, the sweeper deletes the blob.
pub(crate) async fn set_avatar(
    call: &Call,
    caller: Caller,
    image: &[u8],
    texts: Texts<'_>,
) -> Result<Written, ApiError> {
    let uploads = &call.app.uploads;
    let _slot = uploads.enter_as(caller.user).await?;
    let operation = async {
        let mut edit = texts.checked(call, None)?;
        let square = uploads.square(image, None).await?;
        call.charge(caller.user, Cost::Bytes(square.bytes.len() as u64))?;
        let image = Some(uploads.store_avatar(&square).await?);
        if texts.is_empty() {
            return Ok(SetAvatar { image }.into());
        }
        edit.avatar = Some(SetAvatar { image });
        Ok(edit.into())
    };
    let sent = match texts.is_empty() {
        true => fingerprint_of(&[image]),
        false => fingerprint_of(&[image, &fingerprint(&texts.unchecked(None)).to_be_bytes()]),
    };
    call.write_checked(caller, sent, operation.await).await
}

fn unless_empty(
    field: &str,
    text: Option<&str>,
    validate: impl FnOnce(&str, &str) -> Result<String, ApiError>,
) -> Result<Option<String>, ApiError> {
    let validated = text.map(|text| match text.trim() {
        "" => Ok(String::new()),
        value => validate(field, value),
    });
    validated.transpose()
}
