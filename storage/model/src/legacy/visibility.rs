//! Who sees a hidden video below level 11.
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::record::Video;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::moderation::Subject;
use crate::privacy::visibility::{self, Audience, UserState, VideoState, Viewpoint};

/// Adds the exceptions to the viewpoint of `user`: a like replaces the link, and a moderator sees what is reported or
/// restricted.
pub(crate) fn widen(
    view: &impl View,
    mut from: Viewpoint,
    user: UserId,
    video: VideoId,
    record: &Video,
) -> Result<Viewpoint, Fault> {
    let author = visibility::standing(view, record.author)?;
    let is_restricted = record.access.state != VideoState::Live
        || (author.state != UserState::Active && record.access.audience != Audience::Private);
    from.has_link |= view.has(&key::Favorite { video, user })?;
    from.reviews = visibility::is_moderator(view, Some(user))?
        && (is_restricted || view.has(&Subject::Video(video).open_case())?);
    Ok(from)
}
