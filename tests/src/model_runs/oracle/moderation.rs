//! The oracle's rules for roles, reports, decisions, appeals and review.
use model::account::user::fold_name;
use model::engine::command::{Operation, Reply};
use model::engine::slot;
use model::error::Rejection::{self, RoleRequired};
use model::id::{UserId, VideoId};
use model::moderation::action::Measure as M;
use model::moderation::{Decide, FileHash, FileReport, IssueServiceToken, Subject};
use model::privacy::visibility::{Labels, Role, Standing, UserState, VideoState};
use model::time::Timestamp;
use model::video::media::Need;

use super::accounts::Account;
use super::{DAY_MS, Expected, Oracle, User, numbered};

#[derive(Debug, Default)]
pub(super) struct Moderation {
    pub(super) last: u64,
    /// Of open cases: subject, its user, reporter, and id.
    pub(super) reports: Vec<(Subject, UserId, Option<UserId>, u64)>,
    pub(super) actions: Vec<Action>,
    pub(super) services: Vec<UserId>,
    pub(super) appealed: Vec<u64>,
    /// Pairs of a barred video and one that a person has approved since.
    pub(super) exempt: Vec<(VideoId, VideoId)>,
    /// The takedowns on which the bars rest.
    pub(super) barring: Vec<(VideoId, u64)>,
    /// How many comments had been made when a user was removed as spam.
    pub(super) spam_comments: std::collections::BTreeMap<UserId, usize>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Action {
    pub(super) id: u64,
    pub(super) user: UserId,
    pub(super) subject: Subject,
    pub(super) measure: M,
    /// The video or user that it restricts, until it is reversed or replaced.
    pub(super) restricts: Option<Subject>,
    pub(super) ends: Option<u64>,
    pub(super) has_notice: bool,
    pub(super) can_appeal: bool,
    pub(super) is_appeal_open: bool,
    pub(super) is_overturned: bool,
    /// Its appeal was rejected.
    pub(super) is_upheld: bool,
    /// It was reversed or replaced.
    pub(super) is_lifted: bool,
    /// The video's labels before it, whether the video was held, and the action that it replaced.
    pub(super) prior: (Labels, bool, Option<u64>),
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
            // The steps set a version only for measures that ignore it.
            Operation::Decide(it) => {
                unless(it.is_operator).and_then(|by| self.decide(it, by, stamp, now))
            }
            Operation::RemoveSpam(it) => actor
                .clone()
                .and_then(|by| self.remove_spam(&it.users, by, stamp, now)),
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
        let kept = own.filter(|it| it.access.state != VideoState::Deleted);
        let is_new = kept
            .take(20)
            .all(|it| it.access.state != VideoState::Live || it.has_file_with(Need::Undecided));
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

    pub(super) fn is_appealed(&self, subject: Subject) -> bool {
        self.moderation
            .actions
            .iter()
            .any(|it| it.restricts == Some(subject) && it.is_appeal_open)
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

    pub(super) fn next_moderation_id(&mut self, now: u64) -> u64 {
        self.moderation.last = now.max(self.moderation.last + 1);
        self.moderation.last
    }

    pub(super) fn owner(&self, subject: Subject) -> Result<UserId, Rejection> {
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
            .is_some_and(|video| self.open(by, video).is_err() && self.open(None, video).is_err())
        {
            return Err(Rejection::VideoNotFound);
        }
        let user = match it.subject {
            Subject::Message(from, id) => self.check_received(by, from, id, it.group)?,
            subject => self.owner(subject)?,
        };
        match it.subject {
            Subject::User(_) if !self.finds(by, user) && !self.finds(None, user) => {
                return Err(Rejection::UserNotFound);
            }
            Subject::Comment(..) if !self.lists(by, user) && !self.lists(None, user) => {
                return Err(Rejection::CommentNotFound);
            }
            _ => {}
        }
        if it.subject == Subject::User(user) {
            let own = &mut self.user(user)?.account;
            own.reported_avatars.extend(own.avatar);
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

    /// Returns whether a reported subject is the name of a group, which outlasts a suspension of its author.
    pub(super) fn is_group_name(&self, subject: Subject) -> bool {
        let mut announcements = self.messages.iter().filter(|it| !it.is_ordinary);
        announcements.any(|it| subject == Subject::Message(it.from, it.id))
    }

    fn file_appeal(&mut self, id: u64, by: UserId) -> Expected {
        let mut actions = self.moderation.actions.iter_mut();
        let action = actions.find(|it| it.id == id && it.user == by && it.has_notice);
        let action = action.ok_or(Rejection::ActionNotFound)?;
        if !action.can_appeal {
            return Err(Rejection::CannotAppeal);
        }
        action.can_appeal = false;
        action.is_appeal_open = true;
        action.is_upheld = false;
        self.moderation.appealed.push(id);
        Ok(Reply::Recorded { id })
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
            if self.was_name(&folded) || self.handles.contains_key(&folded) {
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
            version: None,
        };
        self.decide(&promote, None, stamp, now)?;
        let reply = self.end(user, |_| true);
        self.agents.remove(&it.token);
        self.sessions.insert(it.token, (user, now + 3650 * DAY_MS));
        Ok(reply)
    }
}
