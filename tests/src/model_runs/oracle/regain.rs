//! The oracle's rules for what a recovery stops and renews. The promise to the owner is a law in the model's suite.
use model::id::UserId;
use model::moderation::Subject;
use model::privacy::visibility::{Audience, VideoState};
use model::video::media::Status;

use super::{DAY_MS, Oracle};

const QUOTAS: [&str; 4] = ["uploads", "comments", "conversations", "imports"];

impl Oracle {
    pub(super) fn regain(&mut self, user: UserId, is_by_staff: bool) {
        self.stop_videos(user);
        let now = self.site.now;
        self.uploads
            .retain(|key, it| key.0 != user || it.published.is_some() || it.expires <= now);
        self.relations.requests.retain(|it| it.0 != user);
        self.relations.approvals.remove(&user);
        let is_exhausted = QUOTAS.iter().any(|name| {
            let action = (user, now / DAY_MS, (*name).to_owned());
            let count = self.site.actions.iter().filter(|it| **it == action).count() as u64;
            let limit = self.limit(&format!("quota.{name}_per_day"));
            limit.is_some_and(|limit| count >= limit)
        });
        let account = &mut self.user(user).expect("it was recovered").account;
        account.names.allow_return(is_by_staff);
        if is_exhausted && (is_by_staff || account.next_renewal <= now) {
            account.next_renewal = now + 30 * DAY_MS;
            self.site
                .actions
                .retain(|it| it.0 != user || !QUOTAS.contains(&it.2.as_str()));
        }
        if is_by_staff {
            self.site.actions.retain(|it| it.0 != user);
            self.allow_appeals_again(user);
        }
    }

    fn stop_videos(&mut self, user: UserId) {
        for index in 0..self.videos.len() {
            let subject = Subject::Video(self.videos[index].id);
            let is_appealed = self.is_appealed(subject);
            let was_held = self.in_force(subject).is_some_and(|it| it.prior.1);
            let video = &mut self.videos[index];
            if video.author != user {
                continue;
            }
            let mut media = video.media.iter();
            let is_unfinished = video.access.is_source_unavailable
                || media.any(|it| it.status != Status::Ready || it.is_unavailable());
            let waits = match video.access.state {
                VideoState::Live => is_unfinished,
                VideoState::Held => true,
                VideoState::TakenDown => is_appealed && (is_unfinished || was_held),
                VideoState::Deleted => false,
            };
            video.schedule = None;
            if waits {
                video.access.audience = Audience::Private;
                video.access.link = 0;
            }
        }
        self.cancel_covers(user);
    }

    fn allow_appeals_again(&mut self, user: UserId) {
        let moderation = &mut self.moderation;
        for action in &mut moderation.actions {
            if action.user == user && (action.is_upheld || action.is_appeal_open) {
                action.is_upheld = false;
                action.can_appeal = !action.is_lifted;
                moderation.appealed.retain(|it| *it != action.id);
            }
        }
    }
}
