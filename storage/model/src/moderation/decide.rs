//! Decisions. One log entry applies a measure, records it, notifies the user, and closes the case or the appeal.
use serde::{Deserialize, Serialize};

use super::action::{self, Action, AppealStatus, Measure};
use super::enforce::{close_appeal, close_case, enforce, lift, record};
use super::queue::Queue;
use super::reversal::{self, Prior};
use super::{Subject, Target, bar, deleted, named, role};
use crate::account::rename;
use crate::engine::command::Reply;
use crate::engine::key::{self, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::Audience;
use crate::privacy::visibility::{self, Labels, Role, Standing, UserState, VideoState};
use crate::time::Timestamp;
use crate::video;

/// A moderator or an operator applies a measure. The reason is already validated.
///
/// A moderator may act only on ordinary users, and an admin on anybody else. [`Measure::SetRole`] and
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
    /// The [`super::case::version`] that the moderator saw, which the subject must still have. Measures that hide the subject
    /// apply in any case, so that constant edits cannot prevent them.
    #[serde(skip)]
    pub version: Option<u64>,
}

impl Decide {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let by = (!self.is_operator).then(|| self.moderator(tx));
        let (by, is_automated) = by.transpose()?.unzip();
        let (target, case) = self.target(&tx.db)?;
        let standing = visibility::standing(&tx.db, target.user)?;
        if let Some(by) = by {
            self.check_moderator(tx, by, target.user, standing)?;
        }
        self.check_version(&tx.db, target)?;
        let (measure, has_effect) = match self.appeal {
            Some(appealed) => verdict(tx, appealed, self.measure)?,
            None => (
                self.measure,
                !matches!(self.measure, Measure::Dismiss | Measure::Warn) || case.is_none(),
            ),
        };
        let expires = match measure {
            Measure::Suspend(ms) => ms.map(|ms| Timestamp(tx.now.0.saturating_add(ms))),
            _ => None,
        };
        let mut action = Action {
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

        let prior = Prior::capture(&tx.db, &action)?;
        let is_checked = tx.has_v0_10() && by.is_some() && measure == Measure::Restore;
        let was_closed = is_checked && !is_reviewable(&tx.db, target.subject)?;
        if has_effect && !deleted::enforce(tx, &action, standing)? {
            enforce_with_sources(tx, &action, standing, self.measure != measure)?;
        }
        // A video that was held returns to review. Unless its author appeals, that must not reveal it.
        if was_closed && is_reviewable(&tx.db, target.subject)? {
            return Err(Rejection::VideoNotFound.into());
        }
        match (action.appeal, case) {
            (Some(id), _) if measure == Measure::Dismiss => {
                close_appeal(tx, id, AppealStatus::Upheld)?;
            }
            (Some(id), _) => close_appeal(tx, id, AppealStatus::Overturned)?,
            (None, Some(case)) => close_case(tx, case, &action)?,
            (None, None) => {}
        }
        if tx.has_v0_11() {
            bar::follow(tx, &action, has_effect)?;
        }
        if tx.has_v0_14() && !has_effect && self.appeal.is_some() && measure != Measure::Dismiss {
            action.measure = Measure::Overturn;
        }
        let id = record(tx, &action)?;
        prior.store(tx, id);
        Ok(Reply::Recorded { id })
    }

    /// Checks that `by` may decide about `user`, who has `standing`.
    fn check_moderator(
        &self,
        tx: &Transaction<'_, impl View>,
        by: UserId,
        user: UserId,
        standing: Standing,
    ) -> Result<(), Error> {
        if standing.role > Role::User && role::effective(&tx.db, by)? < Role::Admin {
            return Err(Rejection::RoleRequired.into());
        }
        if tx.has_v0_10() && by == user && !matches!(self.measure, Measure::SetRole(_)) {
            return Err(Rejection::OwnCase.into());
        }
        Ok(())
    }

    fn check_version(&self, view: &impl View, target: Target) -> Result<(), Error> {
        use Measure::{Hold, LegalHold, Suspend};
        let hides =
            self.measure.is_takedown() || matches!(self.measure, Hold | Suspend(_) | LegalHold);
        let Some(seen) = self.version.filter(|_| !hides) else {
            return Ok(());
        };
        // A moderator who has read an appeal may also decide on its subject directly.
        let in_force = view.read(&target.subject.in_force())?;
        for appealed in [self.appeal, self.appeal.or(in_force)] {
            if seen == action::version(view, target, appealed)? {
                return Ok(());
            }
        }
        Err(Rejection::SubjectChanged.into())
    }

    /// Returns the actor, and whether it is a service account.
    fn moderator(&self, tx: &Transaction<'_, impl View>) -> Result<(UserId, bool), Error> {
        use Measure::{Approve, Hold, Label};
        let user = tx.actor()?;
        if (self.measure.is_takedown() || matches!(self.measure, Hold | Approve | Label(_)))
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
                self.video(view, video)?
                    .ok_or(Rejection::VideoNotFound)?
                    .author
            }
            Subject::Comment(video, comment) => {
                let comment = Newest(comment);
                let record = view.read(&key::CommentOn { video, comment })?;
                let is_open = level::of(view)? < level::V0_10 || self.video(view, video)?.is_some();
                let record = record.filter(|_| is_open);
                record.ok_or(Rejection::CommentNotFound)?.author
            }
            Subject::Message(..) => return Err(Rejection::MessageNotFound.into()),
        };
        Ok((Target { user, subject }, None))
    }

    /// Returns a video if it may be decided on without a case. Otherwise a moderator could hold any restricted video in
    /// order to watch it.
    fn video(
        &self,
        view: &impl View,
        id: VideoId,
    ) -> Result<Option<crate::engine::record::Video>, Fault> {
        let Some(record) = video::record(view, id)? else {
            return Ok(None);
        };
        let state = record.access.state;
        if level::of(view)? < level::V0_10 {
            let is_open = record.access.audience == Audience::Public || state != VideoState::Live;
            return Ok((is_open || self.is_operator).then_some(record));
        }
        let is_open = (state, self.measure) == (VideoState::TakenDown, Measure::Restore)
            || (matches!(self.measure, Measure::Restore | Measure::LiftBar)
                && view.has(&key::BarOf { video: id })?)
            || visibility::is_reviewable(view, id, &record)?;
        Ok((is_open || self.is_operator).then_some(record))
    }
}

/// Applies an action. The reversal of a label leaves a remix the labels that it inherits.
fn enforce_with_sources(
    tx: &mut Transaction<'_, impl View>,
    action: &Action,
    standing: Standing,
    is_reversal: bool,
) -> Result<(), Error> {
    let (Measure::Label(_), Subject::Video(video)) = (action.measure, action.target.subject) else {
        return enforce(tx, action.target, action.measure, standing);
    };
    let kept = match is_reversal {
        true => video::named(&tx.db, video)?.access.labels,
        false => Labels::default(),
    };
    enforce(tx, action.target, action.measure, standing)?;
    Ok(video::remix::labels::follow_decision(tx, video, kept)?)
}

/// Returns the measure that decides an appeal as `wanted`, and whether it has anything to change.
fn verdict(
    tx: &mut Transaction<'_, impl View>,
    appealed: u64,
    wanted: Measure,
) -> Result<(Measure, bool), Error> {
    use Measure::{Approve, Dismiss, Hold, Label, Restore, Suspend, Unsuspend};
    let view = &tx.db;
    let action = action::get(view, appealed)?.action;
    let current = action.in_force().map(|key| view.read(&key)).transpose()?;
    let is_reversal = matches!(wanted, Restore | Approve | Unsuspend);
    if is_reversal
        && tx.has_v0_10()
        && let (Label(set), Subject::Video(video)) = (action.measure, action.target.subject)
    {
        return Ok((
            Label(reversal::labels_without(view, appealed, video, set)?),
            true,
        ));
    }
    if is_reversal && action.measure == Measure::ResetName {
        rename::overturn_reset(tx, action.target.user, action.created)?;
    }
    let is_in_force =
        is_reversal && current.flatten() == Some(appealed) && !reversal::reinstate(tx, appealed)?;
    let is_in_force = is_in_force && !(tx.has_v0_11() && lift_if_outdated(tx, &action)?);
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

/// Ends an action and returns true if its subject has another state now: a restore repeats states, but not decisions.
fn lift_if_outdated(tx: &mut Transaction<'_, impl View>, action: &Action) -> Result<bool, Fault> {
    let Target { user, mut subject } = action.target;
    let is_outdated = match (action.measure, subject) {
        (Measure::Hold | Measure::TakeDown | Measure::TakeDownPost, Subject::Video(video)) => {
            match named(&tx.db, &key::VideoById { video })?.access.state {
                VideoState::Live => true,
                VideoState::Held => action.measure != Measure::Hold,
                VideoState::TakenDown => action.measure == Measure::Hold,
                VideoState::Deleted => false,
            }
        }
        _ => {
            subject = Subject::User(user);
            visibility::standing(&tx.db, user)?.state == UserState::Active
        }
    };
    if is_outdated {
        lift(tx, subject, None)?;
    }
    Ok(is_outdated)
}

fn is_reviewable(view: &impl View, subject: Subject) -> Result<bool, Error> {
    let Subject::Video(video) = subject else {
        return Ok(true);
    };
    let record = view
        .read(&key::VideoById { video })?
        .ok_or(Rejection::VideoNotFound)?;
    Ok(visibility::is_reviewable(view, video, &record)?)
}
