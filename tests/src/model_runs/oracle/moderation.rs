//! The oracle's rules for roles, reports, decisions, appeals and review.
use model::account::user::fold_name;
use model::engine::command::{Operation, Reply};
use model::engine::slot;
use model::error::Rejection::{self, ActionNotApplicable, RoleRequired};
use model::id::UserId;
use model::moderation::action::Measure as M;
use model::moderation::{Decide, FileHash, FileReport, IssueServiceToken, Subject};
use model::privacy::visibility::{Audience, Labels, Role, Standing, UserState, VideoState};
use model::time::Timestamp;

use super::accounts::Account;
use super::{DAY_MS, Expected, Oracle, User, numbered};

#[derive(Debug, Default)]
pub(super) struct Moderation {
    last: u64,
    /// Of open cases: subject, its user, reporter, and id.
    reports: Vec<(Subject, UserId, Option<UserId>, u64)>,
    actions: Vec<Action>,
    services: Vec<UserId>,
}

#[derive(Clone, Copy, Debug)]
struct Action {
    id: u64,
    user: UserId,
    subject: Subject,
    measure: M,
    /// The video or user that it restricts, until it is reversed or replaced.
    restricts: Option<Subject>,
    ends: Option<u64>,
    has_notice: bool,
    can_appeal: bool,
    is_appeal_open: bool,
}

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_moderation(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
        (stamp, now): (Timestamp, u64),
    ) -> Option<Expected> {
        let unless = |is_absent: bool| (!is_absent).then(|| actor.clone()).transpose();
        Some(match operation {
            Operation::FileReport(it) => {
                unless(it.is_guest).and_then(|by| self.file_report(it, by, now))
            }
            Operation::Decide(it) => {
                unless(it.is_operator).and_then(|by| self.decide(it, by, stamp, now))
            }
            Operation::FileAppeal(it) => {
                actor.clone().and_then(|by| self.file_appeal(it.action, by))
            }
            Operation::IssueServiceToken(it) => self.issue_service_token(it, stamp, now),
            _ => return None,
        })
    }

    /// Returns the state of a new video.
    pub(super) fn admit_upload(
        &self,
        author: UserId,
        file: FileHash,
    ) -> Result<VideoState, Rejection> {
        if self.videos.iter().any(|it| it.is_barred && it.hash == file) {
            return Err(Rejection::FileBarred);
        }
        Ok(if self.is_reviewed(author) {
            VideoState::Held
        } else {
            VideoState::Live
        })
    }

    pub(super) fn is_reviewed(&self, author: UserId) -> bool {
        let own = self.videos.iter().rev().filter(|it| it.author == author);
        let states = own
            .map(|it| it.access.state)
            .filter(|it| *it != VideoState::Deleted);
        let is_new = states.take(20).all(|it| it != VideoState::Live);
        let review = self.settings.get("review").map_or("off", String::as_str);
        let is_user = self
            .users
            .iter()
            .any(|it| it.id == author && it.standing.role == Role::User);
        !self.is_import && is_user && (review == "all" || (review == "new_accounts" && is_new))
    }

    pub(super) fn is_reported(&self, subject: Subject) -> bool {
        self.moderation.reports.iter().any(|it| it.0 == subject)
    }

    /// Returns the role whose rights a user has.
    pub(super) fn role(&self, user: UserId) -> Role {
        let active = self
            .users
            .iter()
            .find(|it| it.id == user && it.standing.state == UserState::Active);
        active.map_or(Role::User, |it| it.standing.role)
    }

    /// Checks that `user` is a person with the rights of a moderator.
    pub(super) fn moderator(&self, user: UserId) -> Result<(), Rejection> {
        let is_moderator = self.role(user) > Role::User && !self.is_service(Some(user));
        is_moderator.then_some(()).ok_or(RoleRequired)
    }

    pub(super) fn forget_appeals(&mut self, user: UserId) {
        for action in &mut self.moderation.actions {
            action.is_appeal_open &= action.user != user;
        }
    }

    /// Is part of each sweep.
    pub(super) fn end_suspensions(&mut self, now: u64) {
        let is_due = |it: &Action| it.restricts.is_some() && it.ends.is_some_and(|end| end <= now);
        for action in self.moderation.actions.clone().into_iter().filter(is_due) {
            self.lift(Subject::User(action.user), false);
            let is_suspended =
                |it: &&mut User| it.id == action.user && it.standing.state == UserState::Suspended;
            if let Some(user) = self.users.iter_mut().find(is_suspended) {
                user.standing.state = UserState::Active;
                self.next_moderation_id(now);
            }
        }
    }

    /// Returns the actions against users, and whether each has an open appeal.
    pub(in super::super) fn adverse_actions(&self) -> Vec<(u64, bool)> {
        let actions = self.moderation.actions.iter();
        let adverse = actions.filter(|it| it.can_appeal || it.is_appeal_open);
        adverse.map(|it| (it.id, it.is_appeal_open)).collect()
    }

    fn next_moderation_id(&mut self, now: u64) -> u64 {
        self.moderation.last = now.max(self.moderation.last + 1);
        self.moderation.last
    }

    fn owner(&self, subject: Subject) -> Result<UserId, Rejection> {
        match subject {
            Subject::User(id) => self
                .users
                .iter()
                .any(|it| it.id == id)
                .then_some(id)
                .ok_or(Rejection::UserNotFound),
            Subject::Video(id) => {
                let video = self.videos.iter().find(|it| it.id == id);
                video.map(|it| it.author).ok_or(Rejection::VideoNotFound)
            }
            Subject::Comment(video, id) => {
                let comment = self
                    .comments
                    .iter()
                    .find(|it| (it.video, it.id) == (video, id));
                comment
                    .map(|it| it.author)
                    .ok_or(Rejection::CommentNotFound)
            }
            Subject::Message(..) => Err(Rejection::MessageNotFound),
        }
    }

    fn file_report(&mut self, it: &FileReport, by: Option<UserId>, now: u64) -> Expected {
        if it
            .subject
            .ids()
            .0
            .is_some_and(|video| self.open(by, video).is_err())
        {
            return Err(Rejection::VideoNotFound);
        }
        let user = self.owner(it.subject)?;
        match it.subject {
            Subject::User(_) if !self.finds(by, user) && !self.finds(None, user) => {
                return Err(Rejection::UserNotFound);
            }
            Subject::Comment(..) if !self.lists(by, user) && !self.lists(None, user) => {
                return Err(Rejection::CommentNotFound);
            }
            _ => {}
        }
        let mut reports = self.moderation.reports.iter();
        if let Some(&(.., id)) =
            reports.find(|old| by.is_some() && (old.0, old.2) == (it.subject, by))
        {
            return Ok(Reply::Recorded { id });
        }
        let id = self.next_moderation_id(now);
        self.moderation.reports.push((it.subject, user, by, id));
        Ok(Reply::Recorded { id })
    }

    fn file_appeal(&mut self, id: u64, by: UserId) -> Expected {
        let mut actions = self.moderation.actions.iter_mut();
        let action = actions.find(|it| it.id == id && it.user == by && it.has_notice);
        let action = action.ok_or(Rejection::ActionNotFound)?;
        if !action.can_appeal {
            return Err(Rejection::CannotAppeal);
        }
        (action.can_appeal, action.is_appeal_open) = (false, true);
        Ok(Reply::Recorded { id })
    }

    /// Returns the subject and the user of a decision that `by` may make, and the appealed action.
    fn authorize(
        &self,
        it: &Decide,
        by: Option<UserId>,
    ) -> Result<(Subject, UserId, Option<Action>), Rejection> {
        let role = by.map_or(Role::Admin, |by| self.role(by));
        let needed = if matches!(it.measure, M::SetRole(_)) {
            Role::Admin
        } else {
            Role::Moderator
        };
        let is_for_services = it.appeal.is_none()
            && matches!(it.measure, M::Hold | M::Approve | M::Label(_) | M::TakeDown);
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
                let mut hidden = self.videos.iter().filter(|it| {
                    it.access.audience != Audience::Public && it.access.state == VideoState::Live
                });
                if by.is_some()
                    && reported.is_none()
                    && hidden.any(|it| subject == Subject::Video(it.id))
                {
                    return Err(Rejection::VideoNotFound);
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
        Ok((subject, user, appealed.copied()))
    }

    pub(super) fn is_service(&self, user: Option<UserId>) -> bool {
        user.is_some_and(|user| self.moderation.services.contains(&user))
    }

    fn decide(&mut self, it: &Decide, by: Option<UserId>, stamp: Timestamp, now: u64) -> Expected {
        let (subject, user, appealed) = self.authorize(it, by)?;
        let reverses = matches!(it.measure, M::Restore | M::Approve | M::Unsuspend);
        let effect = match (
            appealed.map(|old| (old.measure, old.restricts.is_some())),
            it.measure,
        ) {
            (None, M::Dismiss) if self.is_reported(subject) => None,
            (None, _) | (Some((M::Label(_), _)), M::Label(_)) => Some(it.measure),
            (_, M::Dismiss) => None,
            _ if !reverses => return Err(ActionNotApplicable),
            (Some((M::Label(_), _)), _) => Some(M::Label(Labels::default())),
            (Some((M::Suspend(_), true)), _) => Some(M::Unsuspend),
            (Some((M::Hold, true)), _) => Some(M::Approve),
            (Some((_, is_in_force)), _) => is_in_force.then_some(M::Restore),
        };
        let restricts = effect
            .map(|measure| self.enforce(measure, subject, user, stamp))
            .transpose()?
            .flatten();
        let is_adverse = match it.measure {
            M::Label(labels) => labels != Labels::default(),
            measure => matches!(measure, M::TakeDown | M::Hold | M::Suspend(_) | M::ResetBio),
        };
        let stays_open =
            it.measure == M::Hold || (self.is_service(by) && it.measure != M::TakeDown);
        if appealed.is_none() && (is_adverse || it.measure == M::Dismiss) && !stays_open {
            self.moderation.reports.retain(|it| it.0 != subject);
        }
        for old in &mut self.moderation.actions {
            old.is_appeal_open &= Some(old.id) != it.appeal;
        }
        let id = self.next_moderation_id(now);
        self.moderation.actions.push(Action {
            id,
            user,
            subject,
            measure: it.measure,
            restricts,
            ends: if let M::Suspend(Some(ms)) = it.measure {
                Some(now + ms)
            } else {
                None
            },
            has_notice: it.measure != M::Dismiss || appealed.is_some(),
            can_appeal: is_adverse && appealed.is_none(),
            is_appeal_open: false,
        });
        Ok(Reply::Recorded { id })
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
        let newest = self
            .videos
            .iter()
            .map(|it| it.published.0)
            .max()
            .unwrap_or(0);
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
                    (M::Label(labels), _) => (video.access.labels, about) = (labels, None),
                    (M::TakeDown, _) => video.access.state = TakenDown,
                    (M::Hold, Live | Held) => video.access.state = Held,
                    (M::Restore, TakenDown) => video.access.state = Live,
                    (M::Approve, Held) => {
                        (video.access.state, video.published) =
                            (Live, Timestamp(stamp.0.max(newest + 1)));
                    }
                    _ => return Err(ActionNotApplicable),
                }
                video.is_barred = video.access.state == TakenDown;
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
            (M::ResetBio, ..) => (owner.account.bio, about) = (String::new(), None),
            (M::SetRole(role), ..) => (owner.standing.role, about) = (role, None),
            _ => return Err(ActionNotApplicable),
        }
        let reverses = matches!(measure, M::Restore | M::Approve | M::Unsuspend);
        if let Some(about) = about {
            self.lift(about, reverses);
        }
        Ok(about.filter(|_| !reverses))
    }

    fn lift(&mut self, subject: Subject, closes_appeal: bool) {
        for old in self
            .moderation
            .actions
            .iter_mut()
            .filter(|it| it.restricts == Some(subject))
        {
            (old.restricts, old.can_appeal) = (None, false);
            old.is_appeal_open &= !closes_appeal;
        }
    }

    fn issue_service_token(
        &mut self,
        it: &IssueServiceToken,
        stamp: Timestamp,
        now: u64,
    ) -> Expected {
        self.is_token_free(it.token)?;
        let known = self.users.iter().find(|user| {
            fold_name(&user.name) == fold_name(&it.name)
                && user.standing.state != UserState::Deleted
        });
        let user = if let Some(user) = known
            .map(|it| it.id)
            .filter(|it| self.is_service(Some(*it)))
        {
            user
        } else {
            let folded = fold_name(&it.name);
            if self.users.iter().any(|it| fold_name(&it.name) == folded) {
                return Err(Rejection::NameTaken);
            }
            let id = UserId(numbered(self.users.len() + 1, slot::of_name(&folded)));
            self.users.push(User {
                id,
                name: it.name.clone(),
                password: it.password_hash.clone(),
                account: Account::default(),
                standing: Standing::default(),
            });
            self.moderation.services.push(id);
            id
        };
        let promote = Decide {
            subject: Some(Subject::User(user)),
            appeal: None,
            measure: M::SetRole(Role::Moderator),
            reason: String::new(),
            is_operator: true,
        };
        self.decide(&promote, None, stamp, now)?;
        let reply = self.end(user, |_| true);
        self.agents.remove(&it.token);
        self.sessions.insert(it.token, (user, now + 3650 * DAY_MS));
        Ok(reply)
    }
}
