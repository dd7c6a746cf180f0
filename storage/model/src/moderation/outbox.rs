//! Webhooks and their replicated queues.
//!
//! While a webhook has a target, a command appends its events in the same batch as its other changes. The
//! leader delivers them in order, and then removes them with [`AckEvents`]. An event contains only ids, so it
//! never keeps deleted text.
use serde::{Deserialize, Serialize};

use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{CommentId, UserId, VideoId};
use crate::moderation;
use crate::privacy::visibility::{Standing, UserState};
use crate::time::Timestamp;

/// Maximum length of a queue. A further event replaces the oldest one.
pub const QUEUED_MAX: u64 = 100_000;
/// Maximum number of events that one command removes.
pub const ACKED_MAX: u64 = 1_000;

/// The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hook {
    /// Receives new content and reports.
    Moderation,
    /// Receives the media that is no longer public.
    Cdn,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub url: String,
    /// The key with which requests are signed.
    pub secret: [u8; 32],
}

/// A webhook and the bounds of its queue, which holds the numbers `first..next`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Webhook {
    pub first: u64,
    pub next: u64,
    /// How many events were lost because the queue was full.
    pub dropped: u64,
    pub target: Option<Target>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedEvent {
    /// Log time.
    pub created: Timestamp,
    pub subject: Subject,
}

/// The order of variants is a stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    UserCreated(UserId),
    UserUpdated(UserId),
    VideoCreated(VideoId),
    VideoUpdated(VideoId),
    CommentCreated(VideoId, CommentId),
    ReportCreated(u64, moderation::Target),
    AppealCreated(u64, moderation::Target),
    /// The video is no longer public, or one of its files was replaced.
    VideoHidden(VideoId),
    /// All videos and the avatar.
    UserHidden(UserId),
    AvatarRemoved(UserId),
    CommentUpdated(VideoId, CommentId),
    /// All videos and avatars.
    SiteClosed,
}

/// The operator sets or removes the target of a webhook. Queued events stay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetWebhook {
    pub hook: Hook,
    pub target: Option<Target>,
}

/// Removes the events with numbers below `until`, at most [`ACKED_MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AckEvents {
    pub hook: Hook,
    pub until: u64,
}

impl Hook {
    pub const ALL: [Self; 2] = [Self::Moderation, Self::Cdn];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Moderation => "moderation",
            Self::Cdn => "cdn",
        }
    }

    pub(crate) fn key(self) -> key::WebhookOf {
        key::WebhookOf { hook: self as u64 }
    }

    pub(crate) fn event_key(self, number: u64) -> key::Outbox {
        let hook = self as u64;
        key::Outbox { hook, number }
    }
}

/// Returns the target and the queue bounds of a webhook.
pub fn webhook(view: &impl View, hook: Hook) -> Result<Webhook, Fault> {
    Ok(view.read(&hook.key())?.unwrap_or_default())
}

/// Returns the oldest `limit` events of a webhook, with their numbers.
pub fn queued(
    view: &impl View,
    hook: Hook,
    limit: usize,
) -> Result<Vec<(u64, QueuedEvent)>, Fault> {
    // Starts after the tombstones of delivered events.
    let from = hook.event_key(webhook(view, hook)?.first).encode();
    let listed = view.list_from::<key::Outbox>(hook as u64, from).take(limit);
    let events = listed.map(|entry| entry.map(|(key, event)| (key.number, event)));
    events.collect()
}

/// Queues what the running command did for the webhooks.
pub(crate) fn follow_events(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    use Hook::{Cdn, Moderation};
    for index in 0..tx.events.len() {
        let (hook, subject) = match tx.events[index] {
            Event::UserRegistered { user } => (Moderation, Subject::UserCreated(user)),
            Event::ProfileEdited { user } => (Moderation, Subject::UserUpdated(user)),
            Event::VideoPublished { video, .. } => (Moderation, Subject::VideoCreated(video)),
            Event::VideoEdited { video } | Event::DetailsEdited { video } => {
                (Moderation, Subject::VideoUpdated(video))
            }
            Event::CommentAdded { video, comment } => {
                (Moderation, Subject::CommentCreated(video, comment))
            }
            Event::CommentEdited { video, comment } => {
                (Moderation, Subject::CommentUpdated(video, comment))
            }
            Event::ReportFiled { report, target } => {
                (Moderation, Subject::ReportCreated(report, target))
            }
            Event::AppealFiled { action, target } => {
                (Moderation, Subject::AppealCreated(action, target))
            }
            Event::VideoAccessChanged { video, old, new }
                if old.is_published() && !new.is_published() =>
            {
                (Cdn, Subject::VideoHidden(video))
            }
            // A classifier can see the video only now.
            Event::VideoAccessChanged { video, old, new }
                if (old.audience != new.audience || old.is_source_unavailable)
                    && new.is_published() =>
            {
                (Moderation, Subject::VideoUpdated(video))
            }
            Event::StandingChanged { user, old, new } if hides_media(&old, &new) => {
                (Cdn, Subject::UserHidden(user))
            }
            _ => continue,
        };
        push(tx, hook, subject)?;
    }
    Ok(())
}

fn hides_media(old: &Standing, new: &Standing) -> bool {
    let becomes_private = new.privacy.is_private && !old.privacy.is_private;
    old.state == UserState::Active && (new.state != UserState::Active || becomes_private)
}

/// Appends an event if the webhook has a target.
pub(crate) fn push(
    tx: &mut Transaction<'_, impl View>,
    hook: Hook,
    subject: Subject,
) -> Result<(), Fault> {
    let mut webhook = webhook(&tx.db, hook)?;
    if webhook.target.is_none() {
        return Ok(());
    }
    if webhook.next - webhook.first >= QUEUED_MAX {
        tx.db.delete(&hook.event_key(webhook.first));
        webhook.first += 1;
        webhook.dropped += 1;
    }
    let created = tx.now;
    let key = hook.event_key(webhook.next);
    tx.db.put(&key, &QueuedEvent { created, subject });
    webhook.next += 1;
    tx.db.put(&hook.key(), &webhook);
    Ok(())
}

impl SetWebhook {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut webhook = webhook(&tx.db, self.hook)?;
        webhook.target = self.target;
        tx.db.put(&self.hook.key(), &webhook);
        Ok(Reply::Done)
    }
}

impl AckEvents {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let mut webhook = webhook(&tx.db, self.hook)?;
        let until = self.until.min(webhook.next).min(webhook.first + ACKED_MAX);
        if until > webhook.first {
            for number in webhook.first..until {
                tx.db.delete(&self.hook.event_key(number));
            }
            webhook.first = until;
            tx.db.put(&self.hook.key(), &webhook);
        }
        Ok(Reply::Done)
    }
}
