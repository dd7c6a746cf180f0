//! The oracle's rules for bars and for deleted subjects.
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::moderation::action::Measure as M;
use model::moderation::{Decide, Subject};
use model::privacy::visibility::{Audience, UserState, VideoState};
use model::time::Timestamp;

use super::{Expected, Oracle, Video};

impl Oracle {
    pub(super) fn decide(
        &mut self,
        it: &Decide,
        by: Option<UserId>,
        stamp: Timestamp,
        now: u64,
    ) -> Expected {
        let subject = self.authorize(it, by)?.0;
        let Some(index) = self
            .videos
            .iter()
            .position(|it| Subject::Video(it.id) == subject)
        else {
            return self.apply_decision(it, by, stamp, now);
        };
        let Video {
            id,
            is_barred,
            access,
            ..
        } = self.videos[index];
        let is_service = self.is_service(by);
        let is_release = it.measure == M::Approve && self.is_held(subject);
        if is_release && is_service && self.bars_against(id).next().is_some() {
            return Err(Rejection::RoleRequired);
        }
        let mut plain = it.clone();
        if it.measure == M::TakeDownPost {
            plain.measure = M::TakeDown;
        }
        let reply = self.apply_decision(&plain, by, stamp, now)?;

        let video = &mut self.videos[index];
        let known = &mut self.moderation;
        match it.measure {
            M::TakeDown => known.barring.push((id, known.last)),
            M::TakeDownPost => video.is_barred = is_barred,
            M::Dismiss => {}
            _ => known.barring.retain(|old| Some(old.1) != it.appeal),
        }
        video.is_barred &= known.barring.iter().any(|it| it.0 == id);
        known.barring.retain(|it| video.is_barred || it.0 != id);
        known.exempt.retain(|it| video.is_barred || it.0 != id);
        if !is_service && video.access.state == VideoState::Live && access.state != VideoState::Live
        {
            known
                .exempt
                .extend(known.barring.iter().map(|it| (it.0, id)));
        }
        Ok(reply)
    }

    /// Applies a measure and returns true, if it works although its video or user may be deleted.
    pub(super) fn outlives(
        &mut self,
        measure: M,
        subject: Subject,
        user: UserId,
        is_appeal: bool,
    ) -> Result<bool, Rejection> {
        let is_deleted = self.standing(user).state == UserState::Deleted;
        let is_pending = is_appeal || self.is_reported(subject);
        let (M::LiftBar | M::Restore | M::Approve | M::Label(_), Subject::Video(id)) =
            (measure, subject)
        else {
            let lifts = matches!(measure, M::Suspend(_)) || (measure == M::Unsuspend && is_appeal);
            let applies = is_deleted
                && is_pending
                && (lifts || matches!(measure, M::TakeDown | M::ResetBio | M::ResetName));
            if applies && lifts {
                self.lift(Subject::User(user), false);
            }
            return Ok(applies);
        };
        let video = self.video_of(subject).ok_or(Rejection::VideoNotFound)?;
        let is_stored = video.access.state != VideoState::Deleted;
        let applies = match measure {
            M::LiftBar if !video.is_barred => return Err(Rejection::ActionNotApplicable),
            M::LiftBar => true,
            _ if is_stored && !is_deleted => false,
            M::Restore => self
                .in_force(subject)
                .is_some_and(|it| it.measure == M::TakeDown),
            M::Approve => is_appeal || self.is_held(subject),
            _ => is_pending || self.is_held(subject),
        };
        if applies && matches!(measure, M::LiftBar | M::Restore) {
            self.moderation.barring.retain(|it| it.0 != id);
        }
        if applies && matches!(measure, M::Restore | M::Approve) {
            self.lift(subject, true);
        }
        if applies && is_stored && measure != M::LiftBar {
            self.delete_video(id)?;
        }
        Ok(applies)
    }

    pub(super) fn is_held(&self, subject: Subject) -> bool {
        self.video_of(subject)
            .is_some_and(|it| it.access.state == VideoState::Held)
    }

    pub(super) fn is_wider(&self, video: &Video, new: Option<Audience>) -> bool {
        use Audience::{Followers, Friends, Private, Public, Unlisted};
        video.access.state != VideoState::TakenDown
            && match (video.access.audience, new) {
                (Public, Some(Unlisted)) => self.standing(video.author).privacy.is_private,
                (Private, Some(new)) => new != Private,
                (Friends, Some(new)) => new != Friends && new != Private,
                (Followers, Some(Public | Unlisted)) | (Unlisted, Some(Public)) => true,
                _ => false,
            }
    }

    pub(super) fn bars_against(&self, id: VideoId) -> impl Iterator<Item = &Video> {
        let hash = self.video_of(Subject::Video(id)).map(|it| it.hash);
        self.videos.iter().filter(move |it| {
            it.is_barred && Some(it.hash) == hash && !self.moderation.exempt.contains(&(it.id, id))
        })
    }

    pub(super) fn hold_copy(&mut self, id: VideoId) {
        let subject = Subject::Video(id);
        let now = self.site.now;
        if self.bars_against(id).next().is_some()
            && self.in_force(subject).is_none()
            && let Some(video) = self.videos.iter_mut().find(|it| it.id == id)
        {
            video.access.state = VideoState::Held;
            let author = video.author;
            let mut action = self.action(M::Hold, subject, author, now);
            action.id = self.next_moderation_id(now);
            action.restricts = Some(subject);
            self.moderation.actions.push(action);
        }
    }

    pub(super) fn hold_published_copies(&mut self, user: UserId) {
        for index in (0..self.videos.len()).rev() {
            let it = &self.videos[index];
            if it.author == user && it.access.is_published() {
                self.hold_copy(it.id);
            }
        }
    }
}
