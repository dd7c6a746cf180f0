//! Chooses imports and schedules.
use harness::rng::Rng;
use model::engine::command::Operation;
use model::id::UserId;
use model::privacy::visibility::Audience::{Followers, Private, Public, Unlisted};
use model::time::Timestamp;
use model::video::EditVideo;
use model::video::import::Source;
use model::video::schedule::{PublishAt, PublishDue};

use super::{DAY_MS, Oracle, Steps};

impl Steps {
    /// Dates are too far apart to collide; the model's own tests cover that.
    pub(super) fn dated_operation(
        &mut self,
        rng: &mut Rng,
        oracle: &Oracle,
        me: UserId,
    ) -> Operation {
        let kind = rng.below(10);
        let at = Timestamp(self.now + rng.below(5_000));
        let mut publish = self.publish(rng);
        publish.sharing.audience = [Public, Unlisted, Followers, Private]
            .get(rng.index(8))
            .copied();
        publish.sharing.link = 1 + rng.below(3);
        match (kind, oracle.videos().iter().rfind(|it| it.author == me)) {
            (0..5, _) => {
                let created = Timestamp(self.now - rng.below(20 * DAY_MS));
                let key = rng.below(3).to_string();
                let created = (kind > 0).then_some(created);
                publish.import = (kind < 3).then_some(Source { key, created });
                publish.is_current = true;
                publish.details.permissions.allows_downloads = rng.in_thousand(300).then_some(true);
                publish.publish_at = (kind > 1).then_some(at);
                publish.into()
            }
            (5..7, Some(own)) => EditVideo {
                sharing: publish.sharing,
                publish_at: Some([PublishAt::Never, PublishAt::Time(at)][rng.index(2)]),
                ..EditVideo::title(own.id, None)
            }
            .into(),
            _ => PublishDue {}.into(),
        }
    }
}
