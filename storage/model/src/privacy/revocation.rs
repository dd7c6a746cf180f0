//! Recognises the commands that only take access away, which may exceed a user's write limit.
//!
//! None of them is a revocation a second time until an ordinary write has granted that access again. So the write
//! limits still bound their number.
use crate::engine::command::Operation;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::SetPrivacy;
use crate::privacy::visibility::{self, Audience};
use crate::video::{self, EditVideo};

/// Returns whether `operation` by `actor`, if it succeeds on `view`, ends some access and adds no content.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn is_revocation(
    view: &impl View,
    actor: UserId,
    operation: &Operation,
) -> Result<bool, Fault> {
    Ok(match operation {
        Operation::Logout(_) | Operation::EndSession(_) => true,
        Operation::Unfollow(it) => follows_or_requests(view, actor, it.user)?,
        Operation::RemoveFollower(it) => follows_or_requests(view, it.user, actor)?,
        // Not for strangers: one account could store a block of every user.
        Operation::SetBlock(it) if it.is_on => {
            follows_or_requests(view, actor, it.user)? || follows_or_requests(view, it.user, actor)?
        }
        Operation::SetPrivacy(it) => {
            let private = SetPrivacy {
                is_private: Some(true),
                ..SetPrivacy::default()
            };
            *it == private && !visibility::standing(view, actor)?.privacy.is_private
        }
        Operation::EditVideo(it) => only_narrows(view, it)?,
        _ => false,
    })
}

fn follows_or_requests(
    view: &impl View,
    follower: UserId,
    followee: UserId,
) -> Result<bool, Fault> {
    Ok(view.has(&key::Follows { follower, followee })?
        || view.has(&key::Requested { follower, followee })?)
}

fn only_narrows(view: &impl View, edit: &EditVideo) -> Result<bool, Fault> {
    let mut plain = EditVideo::title(edit.video, None);
    plain.sharing.audience = edit.sharing.audience;
    plain.sharing.link = edit.sharing.link;
    let Some(new) = edit.sharing.audience.filter(|_| *edit == plain) else {
        return Ok(false);
    };
    let Some(record) = video::record(view, edit.video)? else {
        return Ok(false);
    };
    if record.schedule.is_some() {
        return Ok(new == Audience::Private);
    }
    let old = record.access.audience;
    Ok(new != old && !new.widens(old, &visibility::standing(view, record.author)?))
}
