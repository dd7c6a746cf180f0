//! Notifies the subscribers of the queued videos, in bounded steps.
//!
//! Muted words are matched with Unicode tables that change between releases, so no rule can do that. The leader matches
//! them in [`next_step`], and the command names the subscribers to omit.
use serde::{Deserialize, Serialize};

use super::may_show;
use crate::engine::command::Reply;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::privacy::visibility::VideoState;
use crate::social::notification::post;
use crate::video::{self, details};

/// The maximum number of subscribers that one step visits.
pub const STEP_MAX: usize = 100;

/// Returns whether one of a user's muted words is in one of the texts, which are a title and a description.
pub type Matcher = fn(&[String], [&str; 2]) -> bool;

/// Continues the first queued announcement of `author`. It changes nothing unless that is at `video` and `from`, so two
/// leaders notify nobody twice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SendAlerts {
    pub author: UserId,
    pub video: VideoId,
    pub from: UserId,
    /// The first subscriber whose muted words were not checked. `None`: there is none.
    pub until: Option<UserId>,
    /// The subscribers who have muted a word of the video.
    pub muted: Vec<UserId>,
}

/// Returns the next step, or `None` if nothing is queued. Authors take turns: pass that of the previous step as `after`.
pub fn next_step(
    view: &impl View,
    after: UserId,
    is_muted: Matcher,
) -> Result<Option<SendAlerts>, Fault> {
    let after = key::QueuedAnnouncements { author: after };
    let first_after = |after| view.list::<key::QueuedAnnouncements>((), after).next();
    let found = first_after(Some(&after)).or_else(|| first_after(None));
    let Some((key::QueuedAnnouncements { author }, queue)) = found.transpose()? else {
        return Ok(None);
    };
    let empty = || Fault(format!("the announcements of user {author} are empty"));
    let current = queue.first().ok_or_else(empty)?;
    let title = video::named(view, current.video)?.title;
    let description = details::get(view, current.video)?.description;
    let listed = subscribers(view, author, current.from)?;
    let users = Vec::from_iter(listed.iter().take(STEP_MAX).map(|(user, _)| *user));
    let words = view.read_many(users.iter().map(|&user| key::MutedWordsOf { user }))?;
    let muted = users
        .into_iter()
        .zip(words)
        .filter_map(|(user, words)| is_muted(&words?, [&title, &description]).then_some(user));
    Ok(Some(SendAlerts {
        author,
        video: current.video,
        from: current.from,
        until: listed.get(STEP_MAX).map(|(user, _)| *user),
        muted: muted.collect(),
    }))
}

/// Returns the subscribers of one step and the first of the next, each with the sequence number of the subscription.
fn subscribers(
    view: &impl View,
    author: UserId,
    from: UserId,
) -> Result<Vec<(UserId, u64)>, Fault> {
    let from = key::Subscriber { author, user: from }.encode();
    let listed = view.list_from::<key::Subscriber>(author, from);
    let listed = listed.map(|entry| entry.map(|(key, sequence)| (key.user, sequence)));
    listed.take(STEP_MAX + 1).collect()
}

impl SendAlerts {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let author = self.author;
        let key = key::QueuedAnnouncements { author };
        let mut queue = tx.db.read(&key)?.unwrap_or_default();
        let first = queue.first().copied();
        let Some(mut current) = first.filter(|it| (it.video, it.from) == (self.video, self.from))
        else {
            return Ok(Reply::Done);
        };

        let (has_notified, next) = self.visit(tx, current.sequence)?;
        if has_notified && !current.has_notified {
            current.has_notified = true;
            let now = tx.now;
            tx.db.put(&key::LastAnnounced { author }, &now);
            // The other videos are within the same hour.
            queue.truncate(1);
        }
        if let Some(from) = next {
            current.from = from;
            queue[0] = current;
        } else {
            queue.remove(0);
            let video = self.video;
            let is_held = video::named(&tx.db, video)?.access.state == VideoState::Held;
            if is_held && !current.has_notified {
                // Its approval announces it.
                tx.db.put(&key::Unannounced { video }, &());
            }
        }
        match queue.is_empty() {
            true => tx.db.delete(&key),
            false => tx.db.put(&key, &queue),
        }
        Ok(Reply::Done)
    }

    /// Visits the subscribers of this step whose subscriptions began up to `sequence`. Returns whether it has notified
    /// one, and the first subscriber of the next step.
    fn visit(
        &self,
        tx: &mut Transaction<'_, impl View>,
        sequence: u64,
    ) -> Result<(bool, Option<UserId>), Fault> {
        let record = video::named(&tx.db, self.video)?;
        if record.access.state != VideoState::Live {
            return Ok((false, None));
        }
        let told = post::told_otherwise(&tx.db, self.video, &record)?;
        let listed = subscribers(&tx.db, self.author, self.from)?;
        let mut has_notified = false;
        for (index, (user, since)) in listed.into_iter().enumerate() {
            if index == STEP_MAX || self.until.is_some_and(|until| user >= until) {
                return Ok((has_notified, Some(user)));
            }
            if since <= sequence
                && !self.muted.contains(&user)
                && !told.contains(&user)
                && may_show(&tx.db, user, self.video)?
            {
                has_notified |= post::add(tx, user, self.video, self.author)?;
            }
        }
        Ok((has_notified, None))
    }
}
