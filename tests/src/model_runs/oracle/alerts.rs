//! The oracle's rules for alerts about new posts. It knows the subscriptions, and who may get an alert.
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::privacy::visibility::Audience;
use model::social::post_alert::SetAlerts;

use super::{Expected, Oracle};

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_alerts(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
    ) -> Option<Expected> {
        match operation {
            Operation::SetAlerts(it) => Some(actor.clone().and_then(|me| self.set_alerts(me, it))),
            Operation::SendAlerts(_) => Some(Ok(Reply::Done)),
            _ => None,
        }
    }

    fn set_alerts(&mut self, me: UserId, &SetAlerts { user, is_on }: &SetAlerts) -> Expected {
        if is_on {
            self.reach(self.active(me)?, user)?;
            if !self.follows.contains(&(me, user)) {
                return Err(Rejection::NotFollowing);
            }
            self.alerts.insert((me, user));
        } else if !self.alerts.remove(&(me, user)) && !self.finds(Some(me), user) {
            return Err(Rejection::UserNotFound);
        }
        Ok(Reply::Done)
    }

    /// Ends the subscriptions of ended follows, and on a members-only site adds those of new ones.
    pub(super) fn follow_follows(&mut self, before: &[(UserId, UserId)]) {
        self.alerts.retain(|it| self.follows.contains(it));
        if self
            .settings
            .get("site.access")
            .is_some_and(|it| it == "members")
        {
            let new = self.follows.iter().filter(|it| !before.contains(it));
            self.alerts.extend(new);
        }
    }

    /// Returns whether an alert may show the video `id` of `author` to `me`.
    pub(in super::super) fn may_alert(&self, me: UserId, author: UserId, id: VideoId) -> bool {
        let hidden = self.standing(me).privacy.hidden_labels;
        self.videos.iter().any(|it| {
            (it.id, it.author) == (id, author)
                && it.import.is_none()
                && it.access.audience != Audience::Unlisted
                && !it.access.labels.intersects(hidden)
                && !self.relations.mutes.contains(&(me, author))
                && self.active(me).is_ok()
                && self.lists_video(Some(me), it)
        })
    }
}
