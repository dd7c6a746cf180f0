//! The oracle's rules for moderators' decisions.
use model::engine::command::Reply;
use model::error::Rejection::{self, ActionNotApplicable, RoleRequired};
use model::id::UserId;
use model::moderation::action::Measure as M;
use model::moderation::{Decide, Subject};
use model::privacy::purge::{Part, PurgeId};
use model::privacy::visibility::{Labels, Role, Standing, UserState, VideoState};
use model::time::Timestamp;

use super::{Expected, Oracle};

use super::moderation::Action;

/// Whether the measure sends no notice, unless it decides an appeal.
fn is_silent(measure: M) -> bool {
    matches!(
        measure,
        M::Dismiss | M::LiftBar | M::LegalHold | M::ReleaseHold
    )
}

impl Oracle {
    /// Returns the subject and the user of a decision that `by` may make, and the appealed action.
    pub(super) fn authorize(
        &self,
        it: &Decide,
        by: Option<UserId>,
    ) -> Result<(Subject, UserId, Option<Action>), Rejection> {
        let role = by.map_or(Role::Admin, |by| self.role(by));
        let needed = if matches!(it.measure, M::SetRole(_) | M::ReleaseHold) {
            Role::Admin
        } else {
            Role::Moderator
        };
        let is_for_services = it.appeal.is_none()
            && matches!(
                it.measure,
                M::Hold | M::Approve | M::Label(_) | M::TakeDown | M::TakeDownPost
            );
        if role < needed || (self.is_service(by) && !is_for_services) {
            return Err(RoleRequired);
        }
        let appealed = self
            .moderation
            .actions
            .iter()
            .find(|old| Some(old.id) == it.appeal);
        let (subject, user) = match (appealed, it.subject.filter(|_| it.appeal.is_none())) {
            (Some(old), _) if old.is_appeal_open => (old.subject, old.user),
            (Some(_), _) => return Err(ActionNotApplicable),
            (None, None) => return Err(Rejection::ActionNotFound),
            (None, Some(subject)) => {
                let reported = self.moderation.reports.iter().find(|it| it.0 == subject);
                if by.is_some() && reported.is_none() {
                    self.check_open(subject, it.measure)?;
                }
                (
                    subject,
                    reported.map_or_else(|| self.owner(subject), |it| Ok(it.1))?,
                )
            }
        };
        if role < Role::Admin
            && self
                .users
                .iter()
                .any(|it| it.id == user && it.standing.role > Role::User)
        {
            return Err(RoleRequired);
        }
        if by == Some(user) && !matches!(it.measure, M::SetRole(_)) {
            return Err(Rejection::OwnCase);
        }
        Ok((subject, user, appealed.copied()))
    }

    /// Checks that a moderator may decide on `subject` without a report.
    fn check_open(&self, subject: Subject, measure: M) -> Result<(), Rejection> {
        let is_video = matches!(subject, Subject::Video(_));
        let is_hidden = self.video_of(subject).is_some_and(|it| {
            let lifts = it.is_barred && matches!(measure, M::Restore | M::LiftBar);
            !(self.is_reviewable(it) || lifts)
                && (it.access.state, measure) != (VideoState::TakenDown, M::Restore)
        });
        match (is_hidden, is_video) {
            (false, _) => Ok(()),
            (_, true) => Err(Rejection::VideoNotFound),
            (_, false) => Err(Rejection::CommentNotFound),
        }
    }

    pub(super) fn video_of(&self, subject: Subject) -> Option<&super::Video> {
        self.videos.iter().find(|it| Some(it.id) == subject.ids().0)
    }

    pub(super) fn in_force(&self, subject: Subject) -> Option<Action> {
        self.moderation
            .actions
            .iter()
            .find(|it| it.restricts == Some(subject))
            .copied()
    }

    pub(super) fn remove_spam(
        &mut self,
        users: &[UserId],
        by: UserId,
        stamp: Timestamp,
        now: u64,
    ) -> Expected {
        self.moderator(by)?;
        for &user in users {
            let Standing { role, state, .. } = self.standing(user);
            let subject = Subject::User(user);
            if role != Role::User || state == UserState::Deleted {
                continue;
            }
            if state == UserState::Active
                || self.in_force(subject).is_some_and(|it| it.ends.is_some())
            {
                let mut action = self.action(M::Suspend(None), subject, user, now);
                action.restricts = self.enforce(action.measure, subject, user, stamp)?;
                action.id = self.next_moderation_id(now);
                self.moderation.actions.push(action);
            }
            self.moderation.spam_comments.insert(user, self.ever.len());
            self.purges.insert(PurgeId::of_user(Part::Spam, user));
        }
        Ok(Reply::Done)
    }

    /// Describes an action that is about to be applied.
    pub(super) fn action(&self, measure: M, subject: Subject, user: UserId, now: u64) -> Action {
        let access = self
            .video_of(subject)
            .map(|it| it.access)
            .unwrap_or_default();
        let replaced = |it: Action| (Labels::default(), it.prior.1, Some(it.id));
        let prior = match (measure, access.state) {
            (M::Suspend(_), _) => self.in_force(Subject::User(user)).map(replaced),
            (M::TakeDown, VideoState::TakenDown) => self.in_force(subject).map(replaced),
            (M::TakeDown, VideoState::Deleted) => self
                .in_force(subject)
                .filter(|it| it.measure == M::TakeDown)
                .map(replaced),
            (_, state) => Some((
                self.video_of(subject)
                    .map(super::Video::chosen_labels)
                    .unwrap_or_default(),
                measure == M::TakeDown && state == VideoState::Held,
                None,
            )),
        };
        let ends = match measure {
            M::Suspend(ms) => ms.map(|ms| now + ms),
            _ => None,
        };
        Action {
            id: 0,
            user,
            subject,
            measure,
            restricts: None,
            ends,
            has_notice: true,
            can_appeal: true,
            is_appeal_open: false,
            is_overturned: false,
            is_upheld: false,
            is_lifted: false,
            prior: prior.unwrap_or_default(),
        }
    }

    /// Returns the measure that undoes `old`; `None` if there is nothing to undo, or an earlier action takes its place.
    fn reverse(&mut self, old: Action, now: u64) -> Option<M> {
        self.overturn_reset(old.user, old.id);
        if let M::Label(set) = old.measure {
            let mut labels = self.video_of(old.subject)?.chosen_labels();
            let before = old.prior.0;
            if set.is_sensitive != before.is_sensitive {
                labels.is_sensitive = before.is_sensitive;
            }
            if set.is_ai_generated != before.is_ai_generated {
                labels.is_ai_generated = before.is_ai_generated;
            }
            return Some(M::Label(labels));
        }
        let restricted = old.restricts?;
        let mut id = old.prior.2;
        while let Some(index) = self
            .moderation
            .actions
            .iter()
            .position(|it| Some(it.id) == id)
        {
            let earlier = self.moderation.actions[index];
            if !earlier.is_overturned && earlier.ends.is_none_or(|end| end > now) {
                self.lift(restricted, false);
                let it = &mut self.moderation.actions[index];
                it.is_lifted = false;
                it.restricts = Some(restricted);
                it.can_appeal = !self.moderation.appealed.contains(&it.id);
                return None;
            }
            id = earlier.prior.2;
        }
        Some(match old.measure {
            M::Suspend(_) => M::Unsuspend,
            M::Hold => M::Approve,
            _ => M::Restore,
        })
    }

    /// If a reported video has been deleted, bars what remains of it and returns true.
    fn bar_deleted(&mut self, subject: Subject, user: UserId) -> Result<bool, Rejection> {
        let Subject::Video(id) = subject else {
            return Ok(false);
        };
        let is_held = self.is_held(subject);
        if !(is_held || self.is_reported(subject)) {
            return Ok(false);
        }
        let is_deleted = self
            .video_of(subject)
            .is_some_and(|it| it.access.state == VideoState::Deleted);
        if !is_deleted {
            if self.standing(user).state != UserState::Deleted {
                return Ok(false);
            }
            self.delete_video(id)?;
        }
        for it in self.videos.iter_mut().filter(|it| it.id == id) {
            it.is_barred |= self.purges.contains(&PurgeId::of_video(user, id));
        }
        self.lift(subject, false);
        Ok(true)
    }

    pub(super) fn is_service(&self, user: Option<UserId>) -> bool {
        user.is_some_and(|user| self.moderation.services.contains(&user))
    }

    fn is_suspended_longer(&self, user: UserId, new: &Action) -> bool {
        let old = self.in_force(Subject::User(user)).and_then(|it| it.ends);
        self.standing(user).state == UserState::Suspended
            && new.ends.is_some_and(|new| old.is_none_or(|old| old > new))
    }

    /// Decides as if every takedown had a bar.
    pub(super) fn apply_decision(
        &mut self,
        it: &Decide,
        by: Option<UserId>,
        stamp: Timestamp,
        now: u64,
    ) -> Expected {
        let (subject, user, appealed) = self.authorize(it, by)?;
        let reverses = matches!(it.measure, M::Restore | M::Approve | M::Unsuspend);
        let action = self.action(it.measure, subject, user, now);
        let effect = match (appealed, it.measure) {
            (None, M::Dismiss | M::Warn) if self.is_reported(subject) => None,
            (None, _)
            | (
                Some(Action {
                    measure: M::Label(_),
                    ..
                }),
                M::Label(_),
            ) => Some(it.measure),
            (_, M::Dismiss) => None,
            _ if !reverses => return Err(ActionNotApplicable),
            (Some(old), _) => self.reverse(old, now),
        };
        if self.is_suspended_longer(user, &action) {
            return Err(Rejection::LongerSuspension);
        }
        if matches!(
            effect,
            Some(M::Suspend(_) | M::SetRole(Role::User | Role::Moderator))
        ) {
            self.keep_admin(user)?;
        }
        let kept = self
            .video_of(subject)
            .filter(|_| reverses)
            .map(|it| it.access.labels);
        let restricts = match effect {
            Some(M::LegalHold) => {
                self.legal.users.insert(user);
                None
            }
            Some(M::ReleaseHold) => self.release_hold(user).map(|()| None)?,
            Some(M::TakeDown) if self.bar_deleted(subject, user)? => Some(subject),
            Some(measure) if self.outlives(measure, subject, user, appealed.is_some())? => {
                matches!(measure, M::Suspend(_)).then_some(Subject::User(user))
            }
            Some(measure) => self.enforce(measure, subject, user, stamp)?,
            None => None,
        };
        if let Some(M::Label(_)) = effect {
            self.follow_label(subject, kept.unwrap_or_default());
        }
        let is_adverse = self.close_case(it, by, subject, user);
        for old in &mut self.moderation.actions {
            old.is_appeal_open &= Some(old.id) != it.appeal;
            old.is_overturned |= reverses && Some(old.id) == it.appeal;
            old.can_appeal &= it.measure == M::Dismiss || Some(old.id) != it.appeal;
            old.is_upheld |= it.measure == M::Dismiss && Some(old.id) == it.appeal;
        }
        let id = self.next_moderation_id(now);
        if it.measure == M::ResetName {
            self.reset_name(user, id, stamp);
        }
        let has_notice = !is_silent(it.measure) || appealed.is_some();
        let can_appeal = is_adverse && appealed.is_none();
        self.moderation.actions.push(Action {
            id,
            restricts,
            has_notice,
            can_appeal,
            ..action
        });
        Ok(Reply::Recorded { id })
    }

    /// Closes the case that a decision settles, and returns whether the decision is adverse.
    fn close_case(
        &mut self,
        it: &Decide,
        by: Option<UserId>,
        subject: Subject,
        user: UserId,
    ) -> bool {
        let is_adverse = match it.measure {
            M::Label(labels) => labels != Labels::default(),
            measure => matches!(
                measure,
                M::TakeDown | M::Hold | M::Suspend(_) | M::ResetBio | M::ResetName | M::Warn
            ),
        };
        let stays_open = it.measure == M::Hold
            || (matches!(it.measure, M::Suspend(_)) && self.is_group_name(subject))
            || (self.is_service(by) && it.measure != M::TakeDown)
            || (subject != Subject::User(user)
                && (matches!(it.measure, M::ResetBio | M::ResetName)
                    || self.standing(user).state != UserState::Deleted)
                && matches!(it.measure, M::Suspend(Some(_)) | M::ResetBio | M::ResetName));
        if it.appeal.is_none() && (is_adverse || it.measure == M::Dismiss) && !stays_open {
            self.moderation.reports.retain(|it| it.0 != subject);
            self.release_avatars(user);
        }
        is_adverse
    }

    /// Applies a measure, and returns what it restricts.
    fn enforce(
        &mut self,
        measure: M,
        subject: Subject,
        user: UserId,
        stamp: Timestamp,
    ) -> Result<Option<Subject>, Rejection> {
        use VideoState::{Deleted, Held, Live, TakenDown};
        let was_held = self.in_force(subject).is_some_and(|it| it.prior.1);
        let next = self.next_time(stamp);
        let owner = self
            .users
            .iter_mut()
            .find(|it| it.id == user && it.standing.state != UserState::Deleted);
        let owner = owner.ok_or(Rejection::UserNotFound)?;
        let video = self
            .videos
            .iter_mut()
            .find(|it| subject == Subject::Video(it.id));
        let mut about = Some(Subject::User(user));
        match (measure, video, subject) {
            (M::TakeDown | M::Restore | M::Hold | M::Approve | M::Label(_), Some(video), _) => {
                about = Some(subject);
                match (measure, video.access.state) {
                    (_, Deleted) => return Err(Rejection::VideoNotFound),
                    (M::Label(labels), _) => {
                        video.access.labels = labels;
                        about = None;
                    }
                    (M::TakeDown, _) => video.access.state = TakenDown,
                    (M::Hold, Live | Held) => video.access.state = Held,
                    (M::Restore, TakenDown) => {
                        video.access.state = if was_held { Held } else { Live }
                    }
                    (M::Approve, Held) if video.import.is_some() => video.access.state = Live,
                    (M::Approve, Held) => {
                        video.access.state = Live;
                        video.published = next;
                    }
                    _ => return Err(ActionNotApplicable),
                }
                video.is_barred =
                    video.access.state == TakenDown && (video.is_barred || measure == M::TakeDown);
            }
            (M::TakeDown, _, Subject::Comment(_, id)) => {
                self.comments
                    .retain(|it| it.id != id && it.reply_to != Some(id));
                about = None;
            }
            (M::Suspend(_), ..) => owner.standing.state = UserState::Suspended,
            (M::Unsuspend, ..) if owner.standing.state == UserState::Suspended => {
                owner.standing.state = UserState::Active;
            }
            (M::ResetBio, ..) => {
                owner.account.bio = String::new();
                about = None;
            }
            (M::ResetName, ..) => about = None,
            (M::SetRole(role), ..) => {
                owner.standing.role = role;
                about = None;
            }
            _ => return Err(ActionNotApplicable),
        }
        let reverses = matches!(measure, M::Restore | M::Approve | M::Unsuspend);
        if let Some(about) = about {
            self.lift(about, reverses);
        }
        Ok(about.filter(|_| !reverses))
    }

    pub(super) fn lift(&mut self, subject: Subject, closes_appeal: bool) {
        for old in self
            .moderation
            .actions
            .iter_mut()
            .filter(|it| it.restricts == Some(subject))
        {
            old.restricts = None;
            old.can_appeal = false;
            old.is_lifted = true;
            old.is_appeal_open &= !closes_appeal;
        }
    }
}
