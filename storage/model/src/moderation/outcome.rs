//! What a reversal has left in place. It is read from the present state, so it agrees with what viewers get.
use super::action::{Action, Measure};
use super::{Subject, named};
use crate::engine::key::{self, Newest};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::VideoId;
use crate::privacy::visibility::{self, Audience, Labels, UserState, VideoState};
use crate::video::{self, remix};

crate::named! {
    /// Why the subject of a reversed action is not as it was before that action.
    pub enum Restriction {
        Deleted = "deleted": "it cannot be brought back",
        TakenDown = "taken_down": "by another action",
        Held = "held": "the video awaits a review",
        Suspended = "suspended": "the account, by another action",
        Private = "private": "the audience of the video",
        SourceUnavailable = "source_unavailable": "of a remix",
        Labelled = "labelled": "the video still has one of the appealed labels",
    }
}

/// Returns `None` if `action` reverses nothing, or nothing remains of what it has reversed.
pub(super) fn restriction(view: &impl View, action: &Action) -> Result<Option<Restriction>, Fault> {
    use Measure as M;
    let reversed = match (action.measure, action.appeal) {
        (M::Dismiss, _) => return Ok(None),
        (_, Some(id)) => named(view, &key::ActionById { action: Newest(id) })?.measure,
        (M::Restore | M::Approve, None) => M::TakeDown,
        _ => return Ok(None),
    };
    let of_account = match visibility::standing(view, action.target.user)?.state {
        UserState::Active => None,
        UserState::Suspended => Some(Restriction::Suspended),
        UserState::Deleted => Some(Restriction::Deleted),
    };
    Ok(match (reversed, action.target.subject) {
        (M::Suspend(_), _) => of_account,
        (M::Label(appealed), Subject::Video(id)) => {
            has_any(view, id, appealed)?.then_some(Restriction::Labelled)
        }
        (M::TakeDown | M::TakeDownPost | M::Hold, Subject::Video(id)) => {
            of_video(view, id)?.or(of_account)
        }
        (M::TakeDown | M::RemoveComments, _)
        | (M::ResetAvatar | M::ResetBio | M::ResetDisplayName, _) => Some(Restriction::Deleted),
        _ => None,
    })
}

fn of_video(view: &impl View, id: VideoId) -> Result<Option<Restriction>, Fault> {
    let Some(record) = video::record(view, id)? else {
        return Ok(Some(Restriction::Deleted));
    };
    let access = remix::current_access(view, &record)?;
    Ok(match access.state {
        VideoState::Deleted => Some(Restriction::Deleted),
        VideoState::TakenDown => Some(Restriction::TakenDown),
        VideoState::Held => Some(Restriction::Held),
        VideoState::Live if access.is_source_unavailable => Some(Restriction::SourceUnavailable),
        VideoState::Live => (access.audience == Audience::Private).then_some(Restriction::Private),
    })
}

fn has_any(view: &impl View, id: VideoId, labels: Labels) -> Result<bool, Fault> {
    let Some(record) = video::record(view, id)? else {
        return Ok(false);
    };
    let present = remix::current_access(view, &record)?.labels;
    Ok((labels.is_sensitive && present.is_sensitive)
        || (labels.is_ai_generated && present.is_ai_generated))
}
