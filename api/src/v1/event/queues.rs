//! Notices changes of the moderators' queues, by comparing a digest of what a moderator would be shown.
use std::time::Duration;

use model::engine::view::View;
use model::error::Fault;
use model::id::UserId;
use model::moderation::{queue, role};
use model::privacy::visibility::Role;
use tokio::time::Instant;

/// Less than the interval between pings, so that an idle stream checks at each.
const CHECK_EVERY: Duration = Duration::from_secs(2);

/// The queues as a stream last saw them.
pub(super) struct QueueWatch {
    /// `None` for a user who cannot read the queues.
    digest: Option<u64>,
    check_at: Instant,
}

impl QueueWatch {
    /// A stream that `is_resumed` may have missed a change, so its first check reports one.
    pub(super) fn begin(view: &impl View, user: UserId, is_resumed: bool) -> Result<Self, Fault> {
        Ok(Self {
            digest: digest(view, user)?.filter(|_| !is_resumed),
            check_at: Instant::now(),
        })
    }

    /// Returns whether the queues differ from those of the last check.
    pub(super) fn has_changed(&mut self, view: &impl View, user: UserId) -> Result<bool, Fault> {
        let now = Instant::now();
        if now < self.check_at {
            return Ok(false);
        }
        self.check_at = now + CHECK_EVERY;
        let old = std::mem::replace(&mut self.digest, digest(view, user)?);
        Ok(self.digest.is_some() && self.digest != old)
    }
}

fn digest(view: &impl View, user: UserId) -> Result<Option<u64>, Fault> {
    if role::effective(view, user)? == Role::User || role::lacks_second_factor(view, user)? {
        return Ok(None);
    }
    queue::digest(view, user, std::hash::DefaultHasher::new()).map(Some)
}
