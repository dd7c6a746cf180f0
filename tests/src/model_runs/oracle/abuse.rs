//! The oracle's rules against abuse that span several commands.
use model::error::Rejection;
use model::id::UserId;
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::privacy::purge::{Part, PurgeId};
use model::privacy::visibility::{Audience, Role, Standing, UserState, VideoState, ViewerStanding};

use super::{Oracle, Video};

impl Oracle {
    pub(in super::super) fn viewer_standing(&self, viewer: Option<UserId>) -> ViewerStanding {
        match viewer {
            Some(me) if self.active(me).is_err() => ViewerStanding::Suspended,
            Some(me) if self.role(me) > Role::User => ViewerStanding::Staff,
            _ => ViewerStanding::Ordinary,
        }
    }

    /// Checks that `user` may stop being an active admin.
    pub(super) fn keep_admin(&self, user: UserId) -> Result<(), Rejection> {
        let admins = self
            .user_ids()
            .into_iter()
            .filter(|it| self.role(*it) == Role::Admin && !self.is_service(Some(*it)));
        match admins.eq([user]) {
            true => Err(Rejection::LastAdmin),
            false => Ok(()),
        }
    }

    pub(super) fn is_reviewable(&self, video: &Video) -> bool {
        let audience = video.access.audience;
        let subject = Subject::Video(video.id);
        audience == Audience::Public
            && !self.standing(video.author).privacy.is_private
            && self.has_public_sources(video)
            || audience != Audience::Private && video.access.state == VideoState::Held
            || self.is_reported(subject)
            || self.is_appealed(subject)
            || self.moderation.actions.iter().any(|it| {
                it.is_appeal_open
                    && self.level >= model::engine::level::V0_14
                    && audience != Audience::Private
                    && it.subject == subject
                    && matches!(
                        it.measure,
                        Measure::TakeDown | Measure::Hold | Measure::Label(_) | Measure::Warn
                    )
            })
    }

    /// Applies the consequences of the latest command's changes to `before`.
    pub(super) fn follow_standings(&mut self, before: Vec<(UserId, Standing)>) {
        let is_public = |it: Standing| it.state == UserState::Active && !it.privacy.is_private;
        for (user, old) in before {
            let is_demoted = self.role(user) < Role::Admin
                && (old.role, old.state) == (Role::Admin, UserState::Active);
            let is_promoted = old.role == Role::User && self.standing(user).role > Role::User;
            self.end_reset_links(|by, owner| {
                (is_demoted && by == user) || (is_promoted && owner == user)
            });
            if self.role(user) == Role::User {
                self.site.invitations.retain(|it| it.creator != Some(user));
            }
            if !is_public(old) && is_public(self.standing(user)) {
                self.hold_published_copies(user);
            }
        }
    }

    /// Releases the avatars of `user` that are neither current nor evidence.
    pub(super) fn release_avatars(&mut self, user: UserId) {
        let is_reported = self.is_reported(Subject::User(user));
        for own in self
            .users
            .iter_mut()
            .filter(|it| it.id == user)
            .map(|it| &mut it.account)
        {
            own.reported_avatars.retain(|_| is_reported);
            let old = own.avatars.extract_if(.., |it| {
                Some(it.0) != own.avatar && !own.reported_avatars.contains(&it.0)
            });
            self.processing
                .replaced
                .extend(old.map(|it| (it.1, self.site.now)));
        }
    }

    pub(super) fn purge_spam(&mut self, owner: UserId) {
        if self.active(owner).is_ok() {
            return;
        }
        for index in (0..self.videos.len()).rev() {
            let Video {
                id, author, access, ..
            } = self.videos[index];
            if author == owner
                && access.audience != Audience::Private
                && matches!(access.state, VideoState::Live | VideoState::Held)
            {
                let subject = Subject::Video(id);
                let now = self.site.now;
                let mut action = self.action(Measure::TakeDown, subject, owner, now);
                self.lift(subject, false);
                action.id = self.next_moderation_id(now);
                action.restricts = Some(subject);
                self.moderation.actions.push(action);
                self.videos[index].access.state = VideoState::TakenDown;
                self.videos[index].is_barred = false;
            }
        }
        let mut reports = std::mem::take(&mut self.moderation.reports);
        reports.retain(|it| it.1 != owner || self.is_group_name(it.0));
        self.moderation.reports = reports;
        self.release_avatars(owner);
        self.likes.retain(|it| it.0 != owner);
        self.comment_likes.retain(|it| it.0 != owner);
        self.reposts.retain(|it| it.0 != owner);
        self.follows.retain(|it| it.0 != owner);
        self.relations.requests.retain(|it| it.0 != owner);
        let purge = PurgeId::of_user(Part::Spam, owner);
        self.remove_comments(purge, self.moderation.spam_comments[&owner]);
    }
}
