//! What the role of moderator adds to the visibility rule.
use super::{
    Access, Audience, Context, Role, UserState, VideoRef, VideoState, Viewpoint, effective_access,
    standing,
};
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::engine::{key, level, record};
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::moderation::queue::Queue;
use crate::moderation::{Subject, action};
use crate::video;

/// Returns whether `viewer` could open `video` only through the role of moderator.
pub fn needs_role(view: &impl View, viewer: UserId, video: VideoRef) -> Result<bool, Fault> {
    let Some(record) = view.read(&key::VideoById { video: video.id })? else {
        return Ok(false);
    };
    let author = standing(view, record.author)?;
    let from = Viewpoint::of_video(view, Some(viewer), video.link, &record, &author)?;
    let access = effective_access(view, &record)?;
    Ok(!from.sees_video(&access, &author, Context::Direct))
}

/// Returns whether the role of moderator alone gives access to a video: its author has made it public or submitted
/// it for review or appeal, or somebody who could see it has reported it.
pub(crate) fn is_reviewable(
    view: &impl View,
    video: VideoId,
    record: &record::Video,
) -> Result<bool, Fault> {
    let Access {
        audience, state, ..
    } = record.access;
    let subject = Subject::Video(video);
    let is_appealed = |action| view.has(&Queue::Appeals.key(action));
    Ok(
        (is_public(view, record)? && has_public_sources(view, record)?)
            || (state == VideoState::Held && audience != Audience::Private)
            || view.has(&subject.open_case())?
            || view
                .read(&subject.in_force())?
                .map_or(Ok(false), is_appealed)?
            || (audience != Audience::Private
                && level::of(view)? >= level::V0_14
                && action::is_video_appealed(view, record.author, video)?),
    )
}

/// Returns whether the author has made a video public, whatever moderators have decided since.
fn is_public(view: &impl View, record: &record::Video) -> Result<bool, Fault> {
    Ok(record.access.audience == Audience::Public
        && !standing(view, record.author)?.privacy.is_private)
}

/// A remix must not show moderators what the author of a source has withdrawn from them.
fn has_public_sources(view: &impl View, record: &record::Video) -> Result<bool, Fault> {
    for source in record.remix_sources() {
        let stored = video::named(view, source.video)?;
        let is_deleted = stored.access.state == VideoState::Deleted
            || standing(view, source.author)?.state == UserState::Deleted;
        if is_deleted || !is_public(view, &stored)? {
            return Ok(false);
        }
    }
    Ok(true)
}

pub(crate) fn is_moderator(view: &impl View, viewer: Option<UserId>) -> Result<bool, Fault> {
    let record = viewer.map(|user| view.read(&key::UserById { user }));
    Ok(record.transpose()?.flatten().is_some_and(|record| {
        record.standing.role >= Role::Moderator && record.standing.state == UserState::Active
    }))
}
