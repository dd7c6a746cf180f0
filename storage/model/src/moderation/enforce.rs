//! The effects of measures, and their entries in the audit log.
use super::action::{self, Action, AppealStatus, Measure};
use super::case;
use super::queue::Queue;
use super::report::CaseStatus;
use super::reversal::Prior;
use super::{Subject, Target, bar, first, named, next_id};
use crate::account::{profile, rename, user};
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::{self, Standing, UserState, VideoState};
use crate::privacy::{deletion, hold};
use crate::social::comment;
use crate::social::notification::{self, Kind};
use crate::time::Timestamp;
use crate::video;

/// The maximum number of suspensions that one sweep ends.
const ENDED_MAX: usize = 100;

/// Applies a measure. `standing` is that of the target's user.
pub(super) fn enforce(
    tx: &mut Transaction<'_, impl View>,
    Target { user, subject }: Target,
    measure: Measure,
    standing: Standing,
) -> Result<(), Error> {
    use Measure as M;
    match (measure, subject) {
        (M::LegalHold, _) => hold::place(tx, user)?,
        (M::ReleaseHold, _) if tx.db.has(&key::LegalHold { user })? => release_hold(tx, user)?,
        (M::LiftBar, Subject::Video(video)) => {
            if !bar::change(tx, video, false)? {
                return Err(Rejection::ActionNotApplicable.into());
            }
        }
        _ if standing.state == UserState::Deleted => return Err(Rejection::UserNotFound.into()),
        (M::TakeDownPost, Subject::Video(video)) => take_down_post(tx, video)?,
        (M::TakeDown | M::Restore | M::Hold | M::Approve | M::Label(_), Subject::Video(video)) => {
            moderate_video(tx, video, measure)?;
        }
        (M::TakeDown, Subject::Comment(video, id)) => {
            // Its author may have deleted it since the report.
            comment::delete(tx, video, id)?;
        }
        (M::TakeDown, Subject::Message(_, id)) => super::group::take_down(tx, user, id)?,
        (M::Suspend(Some(ms)), _)
            if tx.has_v0_10()
                && standing.state == UserState::Suspended
                && suspension_end(&tx.db, user)?
                    .is_none_or(|end| end.0 > tx.now.0.saturating_add(ms)) =>
        {
            return Err(Rejection::LongerSuspension.into());
        }
        (M::Suspend(_), _) => {
            lift(tx, Subject::User(user), None)?;
            let state = UserState::Suspended;
            user::set_standing(tx, user, Standing { state, ..standing })?;
        }
        (M::Unsuspend, _) if standing.state == UserState::Suspended => {
            lift(tx, Subject::User(user), Some(AppealStatus::Overturned))?;
            let state = UserState::Active;
            user::set_standing(tx, user, Standing { state, ..standing })?;
        }
        (M::RemoveComments, _) => {
            deletion::remove_comments_of(tx, user)?;
            case::close_comments(tx, user)?;
        }
        (M::ResetAvatar | M::ResetBio | M::ResetDisplayName, _) => reset(tx, user, measure)?,
        (M::ResetName, _) if !user.is_remote() => rename::reset(tx, user)?,
        (M::SetRole(role), _) if !user.is_remote() => {
            user::set_standing(tx, user, Standing { role, ..standing })?;
        }
        _ => return Err(Rejection::ActionNotApplicable.into()),
    }
    Ok(())
}

/// Suspends `user` indefinitely without closing a case, since the actor may not have read it.
pub(super) fn suspend_unseen(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    standing: Standing,
    reason: &str,
) -> Result<(), Error> {
    let subject = Subject::User(user);
    let action = Action {
        by: Some(tx.actor()?),
        is_automated: false,
        ..automated(
            Target { user, subject },
            Measure::Suspend(None),
            reason.to_owned(),
            tx.stamp,
        )
    };
    let prior = Prior::capture(&tx.db, &action)?;
    enforce(tx, action.target, action.measure, standing)?;
    let id = record(tx, &action)?;
    prior.store(tx, id);
    Ok(())
}

/// Holds a video as a copy of `original`.
pub(super) fn hold_copy(
    tx: &mut Transaction<'_, impl View>,
    target: Target,
    standing: Standing,
    original: VideoId,
) -> Result<(), Error> {
    let reason = format!("it resembles video {original}, which was taken down");
    let action = automated(target, Measure::Hold, reason, tx.stamp);
    enforce(tx, action.target, action.measure, standing)?;
    record(tx, &action)?;
    Ok(())
}

pub(super) fn automated(
    target: Target,
    measure: Measure,
    reason: String,
    created: Timestamp,
) -> Action {
    Action {
        target,
        measure,
        reason,
        by: None,
        is_automated: true,
        created,
        expires: None,
        appeal: None,
        case: None,
    }
}

/// Returns when the suspension of `user` ends; `None` if it is indefinite, or there is none.
pub(super) fn suspension_end(view: &impl View, user: UserId) -> Result<Option<Timestamp>, Fault> {
    let in_force = view.read(&Subject::User(user).in_force())?;
    in_force.map_or(Ok(None), |id| Ok(action::get(view, id)?.action.expires))
}

/// Takes a video down, and leaves it with a bar only if it had one.
fn take_down_post(tx: &mut Transaction<'_, impl View>, video: VideoId) -> Result<(), Error> {
    let was_barred = tx.db.has(&key::BarOf { video })?;
    moderate_video(tx, video, Measure::TakeDown)?;
    bar::change(tx, video, was_barred)?;
    Ok(())
}

fn moderate_video(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    measure: Measure,
) -> Result<(), Error> {
    use VideoState::{Deleted, Held, Live, TakenDown};
    let mut record = named(&tx.db, &key::VideoById { video })?;
    let mut access = record.access;
    let subject = Subject::Video(video);
    match (measure, access.state) {
        (_, Deleted) => return Err(Rejection::VideoNotFound.into()),
        (Measure::Label(labels), _) => access.labels = labels,
        (Measure::TakeDown, _) => access.state = TakenDown,
        (Measure::Hold, Live | Held) => access.state = Held,
        (Measure::Restore, TakenDown) | (Measure::Approve, Held) => {
            let was_held = Prior::of(&tx.db, tx.db.read(&subject.in_force())?)?.was_held;
            lift(tx, subject, Some(AppealStatus::Overturned))?;
            access.state = if was_held { Held } else { Live };
        }
        _ => return Err(Rejection::ActionNotApplicable.into()),
    }
    if measure == Measure::Approve && !record.is_import() {
        video::dates::renew(tx, video, &mut record)?;
    }
    Ok(video::set_access(tx, video, &mut record, access)?)
}

fn reset(tx: &mut Transaction<'_, impl View>, user: UserId, measure: Measure) -> Result<(), Fault> {
    let mut record = named(&tx.db, &key::UserById { user })?;
    match measure {
        Measure::ResetBio => record.bio.clear(),
        Measure::ResetDisplayName => record.display_name.clear(),
        _ => {
            record.avatar = None;
            profile::release_avatars(tx, user, None)?;
        }
    }
    tx.db.put(&key::UserById { user }, &record);
    tx.emit(Event::ProfileEdited { user });
    Ok(())
}

/// Ends a legal hold, and makes the sweep return to the copied texts that it skipped.
pub(crate) fn release_hold(tx: &mut Transaction<'_, impl View>, user: UserId) -> Result<(), Fault> {
    hold::release(tx, user)?;
    if let Some((oldest, _)) = first(tx.db.list::<key::CopiedText>(user, None), 1)?.pop() {
        let mut progress = named(&tx.db, &key::Moderated {})?;
        progress.expired = progress.expired.min(oldest.case - 1);
        tx.db.put(&key::Moderated {}, &progress);
    }
    Ok(())
}

/// Ends the action that is in force for `subject`, if any. Its open appeal gets the status `appeal`.
pub(super) fn lift(
    tx: &mut Transaction<'_, impl View>,
    subject: Subject,
    appeal: Option<AppealStatus>,
) -> Result<(), Fault> {
    let Some(id) = tx.db.read(&subject.in_force())? else {
        return Ok(());
    };
    tx.db.delete(&subject.in_force());
    let action = action::get(&tx.db, id)?.action;
    if let Some(expires) = action.expires {
        let user = action.target.user;
        tx.db.delete(&key::SuspensionEnd { expires, user });
    }
    appeal.map_or(Ok(()), |status| close_appeal(tx, id, status))
}

pub(super) fn close_appeal(
    tx: &mut Transaction<'_, impl View>,
    action: u64,
    status: AppealStatus,
) -> Result<(), Fault> {
    let appeal = tx.db.read(&key::AppealOf { action })?;
    if let Some(mut appeal) = appeal.filter(|it| it.status == AppealStatus::Open) {
        appeal.status = status;
        tx.db.put(&key::AppealOf { action }, &appeal);
        tx.db.delete(&Queue::Appeals.key(action));
    }
    Ok(())
}

/// Closes a case if the action settles it. After a hold or a classifier's label, a person must still decide.
pub(super) fn close_case(
    tx: &mut Transaction<'_, impl View>,
    case: u64,
    action: &Action,
) -> Result<(), Fault> {
    let is_deleted = visibility::standing(&tx.db, action.target.user)?.state == UserState::Deleted;
    let group = super::group::of(&tx.db, action.target.subject)?;
    let status = match action.measure {
        Measure::Dismiss => CaseStatus::Dismissed,
        Measure::Hold => return Ok(()),
        Measure::Label(_) if action.is_automated => return Ok(()),
        // No suspension replaces a group's name, and its messages return after a timed suspension.
        Measure::Suspend(ms)
            if group.is_some_and(|it| it.is_name || (ms.is_some() && !is_deleted)) =>
        {
            return Ok(());
        }
        Measure::Suspend(_) if is_deleted => CaseStatus::Actioned,
        measure if tx.has_v0_10() && !measure.settles(action.target.subject) => return Ok(()),
        measure if measure.is_adverse() => CaseStatus::Actioned,
        _ => return Ok(()),
    };
    case::close(tx, case, status)
}

/// Appends to the audit log, and returns the id of the entry.
pub(super) fn record(tx: &mut Transaction<'_, impl View>, entry: &Action) -> Result<u64, Fault> {
    let id = next_id(tx)?;
    let target = entry.target;
    let user = target.user;
    let action = Newest(id);
    tx.db.put(&key::ActionById { action }, entry);
    tx.db.put(&key::ActionOn { user, action }, &());
    if entry.has_notice() && visibility::standing(&tx.db, user)?.state != UserState::Deleted {
        tx.db.put(&key::Notice { user, action }, &());
        notification::add(tx, user, Kind::Moderation.about(None, id), None)?;
    }
    if let Some(key) = entry.in_force() {
        tx.db.put(&key, &id);
    }
    if let Some(expires) = entry.expires {
        tx.db.put(&key::SuspensionEnd { expires, user }, &());
    }
    let action = id;
    let kind = entry.measure.name();
    tx.emit(Event::Decided {
        action,
        kind,
        target,
    });
    Ok(id)
}

/// Ends the timed suspensions that have expired by log time. Their appeals stay open.
pub(super) fn end_due_suspensions(tx: &mut Transaction<'_, impl View>) -> Result<(), Error> {
    let ends = tx.db.list::<key::SuspensionEnd>((), None);
    let is_due = |key: &key::SuspensionEnd| key.expires <= tx.now;
    let due = ends.take_while(|entry| entry.as_ref().map_or(true, |(key, ())| is_due(key)));
    for (key::SuspensionEnd { user, .. }, ()) in first(due, ENDED_MAX)? {
        let subject = Subject::User(user);
        lift(tx, subject, None)?;
        let standing = visibility::standing(&tx.db, user)?;
        if standing.state == UserState::Suspended {
            let state = UserState::Active;
            user::set_standing(tx, user, Standing { state, ..standing })?;
            let reason = "the suspension has ended".to_owned();
            let action = automated(
                Target { user, subject },
                Measure::Unsuspend,
                reason,
                tx.stamp,
            );
            record(tx, &action)?;
        } else if standing.state == UserState::Deleted {
            crate::account::former_identity::release_if_due(tx, user)?;
        }
    }
    Ok(())
}
