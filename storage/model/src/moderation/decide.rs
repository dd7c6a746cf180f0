//! Decisions. One log entry applies a measure, records it, notifies the user, and closes the case or the appeal.
use serde::{Deserialize, Serialize};

use super::action::{self, Action, AppealStatus, Measure};
use super::queue::Queue;
use super::report::{Case, CaseStatus};
use super::{Subject, Target, first, named, next_id, role};
use crate::account::{profile, user};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::deletion;
use crate::privacy::visibility::{self, Audience, Labels, Role, Standing, UserState, VideoState};
use crate::social::comment;
use crate::social::notification::{self, Kind};
use crate::time::Timestamp;
use crate::video;

/// The maximum number of suspensions that one sweep ends.
const ENDED_MAX: usize = 100;

/// A moderator or an operator applies a measure. The reason is already validated.
///
/// A moderator may act only on ordinary users, and an admin on anybody. [`Measure::SetRole`] and
/// [`Measure::ReleaseHold`] need an admin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decide {
    /// Ignored if `appeal` is given.
    pub subject: Option<Subject>,
    /// The action whose open appeal this decides. [`Measure::Dismiss`] upholds it. `Restore`, `Approve` and
    /// `Unsuspend` all overturn it, and reverse it if possible. `Label` overturns a label.
    pub appeal: Option<u64>,
    pub measure: Measure,
    pub reason: String,
    /// The command came through a node's admin socket, and has no actor.
    pub is_operator: bool,
}

impl Decide {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let by = (!self.is_operator).then(|| self.moderator(tx));
        let (by, is_automated) = by.transpose()?.unzip();
        let (target, case) = self.target(&tx.db)?;
        let standing = visibility::standing(&tx.db, target.user)?;
        if let Some(by) = by
            && standing.role > Role::User
            && role::effective(&tx.db, by)? < Role::Admin
        {
            return Err(Rejection::RoleRequired.into());
        }
        let (measure, has_effect) = match self.appeal {
            Some(appealed) => verdict(&tx.db, appealed, self.measure)?,
            None => (
                self.measure,
                self.measure != Measure::Dismiss || case.is_none(),
            ),
        };
        let expires = match measure {
            Measure::Suspend(ms) => ms.map(|ms| Timestamp(tx.now.0.saturating_add(ms))),
            _ => None,
        };
        let action = Action {
            target,
            measure,
            reason: self.reason,
            by,
            is_automated: is_automated.unwrap_or(false),
            created: tx.stamp,
            expires,
            appeal: self.appeal,
            case,
        };

        if has_effect {
            enforce(tx, target, measure, standing)?;
        }
        match (action.appeal, case) {
            (Some(id), _) if measure == Measure::Dismiss => {
                close_appeal(tx, id, AppealStatus::Upheld)?;
            }
            (Some(id), _) => close_appeal(tx, id, AppealStatus::Overturned)?,
            (None, Some(case)) => close_case(tx, case, &action)?,
            (None, None) => {}
        }
        let id = record(tx, &action)?;
        Ok(Reply::Recorded { id })
    }

    /// Returns the actor, and whether it is a service account.
    fn moderator(&self, tx: &Transaction<'_, impl View>) -> Result<(UserId, bool), Error> {
        use Measure::{Approve, Hold, Label, TakeDown};
        let user = tx.actor()?;
        if matches!(self.measure, Hold | Approve | Label(_) | TakeDown)
            && self.appeal.is_none()
            && tx.db.has(&key::ServiceAccount { user })?
            && role::effective(&tx.db, user)? >= Role::Moderator
        {
            return Ok((user, true));
        }
        let needed = match self.measure {
            Measure::SetRole(_) | Measure::ReleaseHold => Role::Admin,
            _ => Role::Moderator,
        };
        Ok((tx.actor_with(needed)?, false))
    }

    /// Returns the target, and its open case unless this decides an appeal.
    fn target(&self, view: &impl View) -> Result<(Target, Option<u64>), Error> {
        let Some(subject) = self.subject.filter(|_| self.appeal.is_none()) else {
            let id = self.appeal.ok_or(Rejection::ActionNotFound)?;
            let action = view.read(&key::ActionById { action: Newest(id) })?;
            let target = action.ok_or(Rejection::ActionNotFound)?.target;
            if !view.has(&Queue::Appeals.key(id))? {
                return Err(Rejection::ActionNotApplicable.into());
            }
            return Ok((target, None));
        };
        // The subject of a case may have been deleted since.
        if let Some(case) = view.read(&subject.open_case())? {
            let target = named(view, &key::CaseById { case })?.target;
            if target.subject == subject {
                return Ok((target, Some(case)));
            }
        }
        let user = match subject {
            Subject::User(user) => {
                view.read(&key::UserById { user })?
                    .ok_or(Rejection::UserNotFound)?;
                user
            }
            Subject::Video(video) => {
                // Otherwise a moderator could hold any restricted video in order to watch it.
                let is_hidden = |it: &crate::engine::record::Video| {
                    let is_restricted = it.access.audience != Audience::Public;
                    !self.is_operator && is_restricted && it.access.state == VideoState::Live
                };
                let record = video::record(view, video)?.filter(|it| !is_hidden(it));
                record.ok_or(Rejection::VideoNotFound)?.author
            }
            Subject::Comment(video, comment) => {
                let comment = Newest(comment);
                let record = view.read(&key::CommentOn { video, comment })?;
                record.ok_or(Rejection::CommentNotFound)?.author
            }
            Subject::Message(..) => return Err(Rejection::MessageNotFound.into()),
        };
        Ok((Target { user, subject }, None))
    }
}

/// Returns the measure that decides an appeal as `wanted`, and whether it has anything to change.
fn verdict(view: &impl View, appealed: u64, wanted: Measure) -> Result<(Measure, bool), Error> {
    use Measure::{Approve, Dismiss, Hold, Label, Restore, Suspend, Unsuspend};
    let action = action::get(view, appealed)?.action;
    let current = action.in_force().map(|key| view.read(&key)).transpose()?;
    let is_in_force = current.flatten() == Some(appealed);
    Ok(match (action.measure, wanted) {
        (_, Dismiss) => (Dismiss, false),
        (Label(_), Label(_)) => (wanted, true),
        (Label(_), Restore | Approve | Unsuspend) => (Label(Labels::default()), true),
        (Suspend(_), Restore | Approve | Unsuspend) => (Unsuspend, is_in_force),
        (Hold, Restore | Approve | Unsuspend) => (Approve, is_in_force),
        (_, Restore | Approve | Unsuspend) => (Restore, is_in_force),
        _ => return Err(Rejection::ActionNotApplicable.into()),
    })
}

/// Applies a measure. `standing` is that of the target's user.
fn enforce(
    tx: &mut Transaction<'_, impl View>,
    Target { user, subject }: Target,
    measure: Measure,
    standing: Standing,
) -> Result<(), Error> {
    use Measure as M;
    match (measure, subject) {
        (M::LegalHold, _) => {
            let since = tx.db.read(&key::LegalHold { user })?.unwrap_or(tx.now);
            tx.db.put(&key::LegalHold { user }, &since);
            tx.emit(Event::LegalHoldChanged { user });
        }
        (M::ReleaseHold, _) if tx.db.has(&key::LegalHold { user })? => release_hold(tx, user)?,
        _ if standing.state == UserState::Deleted => return Err(Rejection::UserNotFound.into()),
        (M::TakeDown | M::Restore | M::Hold | M::Approve | M::Label(_), Subject::Video(video)) => {
            moderate_video(tx, video, measure)?;
        }
        (M::TakeDown, Subject::Comment(video, id)) => {
            // Its author may have deleted it since the report.
            comment::delete(tx, video, id)?;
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
        (M::RemoveComments, _) => deletion::remove_comments_of(tx, user)?,
        (M::ResetAvatar | M::ResetBio | M::ResetDisplayName, _) => reset(tx, user, measure)?,
        (M::SetRole(role), _) => user::set_standing(tx, user, Standing { role, ..standing })?,
        _ => return Err(Rejection::ActionNotApplicable.into()),
    }
    Ok(())
}

fn moderate_video(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    measure: Measure,
) -> Result<(), Error> {
    use VideoState::{Deleted, Held, Live, TakenDown};
    let mut record = named(&tx.db, &key::VideoById { video })?;
    let (mut access, subject) = (record.access, Subject::Video(video));
    match (measure, access.state) {
        (_, Deleted) => return Err(Rejection::VideoNotFound.into()),
        (Measure::Label(labels), _) => access.labels = labels,
        (Measure::TakeDown, _) => access.state = TakenDown,
        (Measure::Hold, Live | Held) => access.state = Held,
        (Measure::Restore, TakenDown) | (Measure::Approve, Held) => {
            lift(tx, subject, Some(AppealStatus::Overturned))?;
            access.state = Live;
        }
        _ => return Err(Rejection::ActionNotApplicable.into()),
    }
    if measure == Measure::Approve {
        record.published = video::next_publish_time(tx);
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
    tx.db.delete(&key::LegalHold { user });
    tx.emit(Event::LegalHoldChanged { user });
    if let Some((oldest, _)) = first(tx.db.list::<key::CopiedText>(user, None), 1)?.pop() {
        let mut progress = named(&tx.db, &key::Moderated {})?;
        progress.expired = progress.expired.min(oldest.case - 1);
        tx.db.put(&key::Moderated {}, &progress);
    }
    Ok(())
}

/// Ends the action that is in force for `subject`, if any. Its open appeal gets the status `appeal`.
fn lift(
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

fn close_appeal(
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
fn close_case(
    tx: &mut Transaction<'_, impl View>,
    case: u64,
    action: &Action,
) -> Result<(), Fault> {
    let status = match action.measure {
        Measure::Dismiss => CaseStatus::Dismissed,
        Measure::Hold => return Ok(()),
        Measure::Label(_) if action.is_automated => return Ok(()),
        measure if measure.is_adverse() => CaseStatus::Actioned,
        _ => return Ok(()),
    };
    let record = named(&tx.db, &key::CaseById { case })?;
    tx.db
        .put(&key::CaseById { case }, &Case { status, ..record });
    tx.db.delete(&record.target.subject.open_case());
    tx.db.delete(&Queue::Reports.key(case));
    Ok(())
}

/// Appends to the audit log, and returns the id of the entry.
fn record(tx: &mut Transaction<'_, impl View>, entry: &Action) -> Result<u64, Fault> {
    let (id, target) = (next_id(tx)?, entry.target);
    let (user, action) = (target.user, Newest(id));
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
    let (action, kind) = (id, entry.measure.name());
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
            let action = Action {
                target: Target { user, subject },
                measure: Measure::Unsuspend,
                reason: "the suspension has ended".to_owned(),
                by: None,
                is_automated: true,
                created: tx.stamp,
                expires: None,
                appeal: None,
                case: None,
            };
            record(tx, &action)?;
        }
    }
    Ok(())
}
