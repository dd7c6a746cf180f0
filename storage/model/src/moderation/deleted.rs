//! Decisions about deleted videos and accounts. A deletion prevents no decision, and no decision undoes a deletion.
use super::action::{self, Action, AppealStatus, Measure};
use super::enforce::lift;
use super::{Subject, Target, bar, case, named};
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::VideoId;
use crate::legacy;
use crate::privacy::deletion;
use crate::privacy::visibility::{Standing, UserState, VideoState};
use crate::social::group;

/// If `action` decides something that has outlived its subject, applies what remains to do and returns true.
pub(super) fn enforce(
    tx: &mut Transaction<'_, impl View>,
    action: &Action,
    standing: Standing,
) -> Result<bool, Fault> {
    use Measure as M;
    let Target { user, subject } = action.target;
    let is_user_deleted = standing.state == UserState::Deleted;
    let is_pending = action.case.or(action.appeal).is_some();
    match (action.measure, subject) {
        (
            M::TakeDown | M::TakeDownPost | M::Restore | M::Approve | M::Label(_),
            Subject::Video(id),
        ) => {
            return video(tx, action, id, is_user_deleted);
        }
        _ if !(tx.has_v0_11() && is_user_deleted && is_pending) => return Ok(false),
        (M::Suspend(_), _) => lift(tx, Subject::User(user), None)?,
        (M::Unsuspend, _) if action.appeal.is_some() => lift(tx, Subject::User(user), None)?,
        (M::RemoveComments, _) => case::close_comments(tx, user)?,
        // The purge of an account leaves the names of groups.
        (M::TakeDown, Subject::Message(..)) => {
            if let Some(it) = super::group::of(&tx.db, subject)?.filter(|it| it.is_name) {
                group::reset_name(tx, it.id, user)?;
            }
        }
        // The purge removes the content, unless a legal hold preserves it.
        (M::TakeDown | M::ResetAvatar | M::ResetBio | M::ResetDisplayName | M::ResetName, _) => {}
        _ => return Ok(false),
    }
    Ok(true)
}

fn video(
    tx: &mut Transaction<'_, impl View>,
    action: &Action,
    video: VideoId,
    is_user_deleted: bool,
) -> Result<bool, Fault> {
    let record = named(&tx.db, &key::VideoById { video })?;
    let subject = Subject::Video(video);
    let state = record.access.state;
    if state != VideoState::Deleted && !is_user_deleted {
        return Ok(false);
    }
    if !tx.has_v0_11() {
        return legacy::bars::take_down_deleted(tx, action, video, record);
    }
    let is_awaited = action.appeal.is_some() || state == VideoState::Held;
    let applies = match action.measure {
        Measure::Restore => bar::change(tx, video, false)? || is_taken_down(&tx.db, video)?,
        Measure::Approve => is_awaited,
        _ => is_awaited || action.case.is_some(),
    };
    if !applies {
        return Ok(false);
    }
    // The purge of a deleted account may not have reached the video yet.
    deletion::delete_video(tx, video)?;
    if matches!(action.measure, Measure::Restore | Measure::Approve) {
        lift(tx, subject, Some(AppealStatus::Overturned))?;
    }
    Ok(true)
}

/// Returns whether a takedown is in force, which the state of a deleted video does not show.
pub(super) fn is_taken_down(view: &impl View, video: VideoId) -> Result<bool, Fault> {
    let in_force = view.read(&Subject::Video(video).in_force())?;
    in_force.map_or(Ok(false), |id| {
        Ok(action::get(view, id)?.action.measure.is_takedown())
    })
}
