//! The leader's job that sends Web Push messages for what stays unread.
//!
//! It starts a task for each entry of the [queue](model::social::push) and device, and removes an entry when the tasks of
//! all entries up to it have ended. After a change of leader, a message may therefore be sent twice.
//!
//! Each [`Lane`] has its own job, with its own connections and concurrency limits.
use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use anyhow::{Context as _, Result};
use api_common::options::Current;
use api_video::delivery::url;
use futures_util::future::BoxFuture;
use jobs::{Job, Progress, Spec};
use metrics::counter;
use model::account::alert::Alert;
use model::account::user::Profile;
use model::cluster;
use model::engine::level;
use model::id::UserId;
use model::moderation::action::Measure;
use model::privacy::visibility::Role;
use model::social::group;
use model::social::notification::{self, Kind, NotificationItem};
use model::social::push::{self, Lane, PushEntry, SETTLED_MAX, SettlePushes, Subject};
use model::video::media::{Media, Status};
use model::video::{VideoItem, remix};
use raft::interface::Consistency;
use raft::replica::Replica;
use serde::Serialize;
use storage::state::SharedView;
use tokio::task::{self, JoinSet};
use tokio::time::Instant;

use crate::notify::push::VapidKey;
use crate::notify::push::limit::Limit;
use crate::notify::push::retries::{Delivery, Retries, Target};
use crate::notify::push::sender::{DEADLINE, Outcome, Sender};

/// How long something must stay unread. A user who has the app open reads it earlier.
const DELAY: Duration = Duration::from_secs(10);
/// The timeout of one read or write of the state.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of entries that one run reads, and of dead subscriptions that it removes.
const BATCH_MAX: usize = 100;
/// No further entries are read while this many messages are being sent or wait for their turn.
const TASKS_MAX: usize = 10_000;
/// Texts and names are cut to this length. Even with JSON's escapes, a payload then fits into one push message.
const CHARACTERS_MAX: usize = 200;

pub(crate) struct Push {
    lane: Lane,
    replica: Replica,
    /// `api.push_trusted_origins`.
    trusted_origins: Current<Vec<String>>,
    /// Built on first use, because that loads the trusted certificates.
    sender: Option<Sender>,
    /// The end of the queue at recent moments, oldest first. No wall clock decides what is due.
    ends: VecDeque<(Instant, u64)>,
    /// The entries with lower numbers have waited for [`DELAY`].
    due: u64,
    /// The first entry that has not been read.
    next: u64,
    /// By user and tag: the end of the queue at the last push, which covered all entries up to there.
    covered: HashMap<(UserId, String), u64>,
    /// The same for the pushes that were repeated for one device.
    resumed: HashMap<Target, u64>,
    limit: Limit<(UserId, Category)>,
    tasks: JoinSet<Outcome>,
    /// What each task sends.
    running: HashMap<task::Id, Delivery>,
    retries: Retries,
    gone: Vec<(UserId, String)>,
}

/// A kind, a rare variant of it, and whether it has words of somebody whom the user follows.
type Category = (u8, Option<&'static str>, bool);

/// What the device receives; see `docs/guides/push.md`.
#[derive(Serialize)]
pub(super) struct Payload {
    pub(super) kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    actor_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    actor_count: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    action_kind: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    remix_kind: Option<&'static str>,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    url: String,
    /// A later message with the same tag replaces this one.
    pub(super) tag: String,
    /// `None` if it is not limited.
    #[serde(skip)]
    category: Option<Category>,
}

impl Job for Push {
    fn spec(&self) -> Spec {
        let spec = match self.lane {
            Lane::Main => Spec::leader("web-push"),
            Lane::Alerts => Spec::leader("web-push-alerts").from_level(level::V0_14),
        };
        spec.every(Duration::from_secs(1))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            let view = self.replica.read(Consistency::Local, TIMEOUT).await?.view;
            let queue = self.lane.bounds(&view)?;
            if self.ends.back().map_or(self.due, |it| it.1) < queue.next {
                self.ends.push_back((Instant::now(), queue.next));
            }
            while let Some((_, end)) = self.ends.pop_front_if(|it| it.0.elapsed() >= DELAY) {
                self.due = end;
            }
            self.next = self.next.max(queue.first);
            self.finish_tasks()?;
            let has_resumed = self.resume(&view, queue.next)?;
            let progress = self.start_batch(&view, queue.next)?;
            drop(view);

            // A message that waits out a pause would have a new leader repeat all later ones.
            let unfinished = self.running.values().chain(self.retries.iter());
            let recent = unfinished.filter(|it| it.begun.elapsed() <= DEADLINE);
            let until = recent.map(|it| it.number).min().unwrap_or(self.next);
            if until > queue.first || !self.gone.is_empty() {
                self.covered.retain(|_, end| *end > self.next);
                // If the proposal fails, the next message finds out again that they are dead.
                let gone = self.gone.drain(..self.gone.len().min(BATCH_MAX)).collect();
                let lane = self.lane;
                let settle = SettlePushes { until, gone, lane }.into();
                let settled = self.replica.propose(settle, TIMEOUT).await;
                settled.context("removing entries from the push queue")?;
            }
            let has_more =
                has_resumed || until > queue.first + SETTLED_MAX || !self.gone.is_empty();
            Ok(if has_more { Progress::More } else { progress })
        })
    }
}

impl Push {
    pub(crate) fn job(
        lane: Lane,
        replica: Replica,
        trusted_origins: Current<Vec<String>>,
    ) -> Box<dyn Job> {
        Box::new(Self {
            lane,
            replica,
            trusted_origins,
            sender: None,
            ends: VecDeque::new(),
            due: 0,
            next: 0,
            covered: HashMap::new(),
            resumed: HashMap::new(),
            limit: Limit::new(),
            tasks: JoinSet::new(),
            running: HashMap::new(),
            retries: Retries::default(),
            gone: Vec::new(),
        })
    }

    /// Acts on the outcomes of the tasks that have ended.
    fn finish_tasks(&mut self) -> Result<()> {
        while let Some(ended) = self.tasks.try_join_next_with_id() {
            let id = ended.as_ref().map_or_else(|it| it.id(), |it| it.0);
            let delivery = self
                .running
                .remove(&id)
                .context("an unknown task has ended")?;
            let (user, endpoint, _) = delivery.target.clone();
            let failed = |error: &anyhow::Error| {
                let error = format!("{error:#}");
                let host = endpoint.split('/').nth(2);
                tracing::info!(%user, host, error, "a push message was not delivered");
                "failed"
            };
            let result = match ended.context("sending a push message")?.1 {
                Outcome::Sent => "ok",
                Outcome::Gone => {
                    self.gone.push((user, endpoint));
                    "gone"
                }
                Outcome::Failed(error) => failed(&error),
                Outcome::Retry(retry) => match self.retries.insert(delivery, &retry) {
                    true => continue,
                    false => failed(&retry.error),
                },
            };
            counter!("yin_push_messages_total", "result" => result).increment(1);
        }
        Ok(())
    }

    /// Starts the tasks for the retries that are due and still wanted. Returns whether any was due.
    fn resume(&mut self, view: &SharedView, end: u64) -> Result<bool> {
        self.resumed.retain(|_, end| *end > self.next);
        let Some(sender) = &mut self.sender else {
            return Ok(false);
        };
        let space = TASKS_MAX.saturating_sub(self.tasks.len());
        let due = self.retries.take_due(space.min(BATCH_MAX));
        for delivery in &due {
            let (user, ref endpoint, _) = delivery.target;
            let mut devices = push::subscriptions(view, user)?.into_iter();
            if let Some(device) = devices.find(|it| it.endpoint == *endpoint)
                && push::recipients(view, delivery.entry)?.contains(&user)
                && let Some(payload) = payload(view, user, delivery.entry)?
            {
                let task = self.tasks.spawn(sender.send(user, &device, &payload));
                self.running.insert(task.id(), delivery.clone());
                self.resumed.insert(delivery.target.clone(), end);
            }
        }
        Ok(!due.is_empty())
    }

    /// Starts the tasks for the next entries that are due. `end` is the end of the queue in `view`.
    fn start_batch(&mut self, view: &SharedView, end: u64) -> Result<Progress> {
        if self.next >= self.due || self.tasks.len() >= TASKS_MAX {
            return Ok(Progress::Done);
        }
        let sender = match &mut self.sender {
            Some(sender) => sender,
            none => {
                let identity = cluster::identity(view)?.context("the cluster has no identity")?;
                let trusted = (self.trusted_origins)();
                none.insert(Sender::new(VapidKey::of(&identity.position_key), trusted)?)
            }
        };
        sender.forget_idle();
        let mut progress = Progress::Done;
        for queued in self.lane.queued(view, self.next).take(BATCH_MAX) {
            let (number, entry) = queued?;
            if number >= self.due || self.tasks.len() >= TASKS_MAX {
                return Ok(Progress::Done);
            }
            self.next = number + 1;
            progress = Progress::More;
            for user in push::recipients(view, entry)? {
                let tag = tag(entry);
                let covered = self.covered.get(&(user, tag.clone()));
                if covered.is_some_and(|it| number < *it) {
                    continue;
                }
                let Some(payload) = payload(view, user, entry)? else {
                    continue;
                };
                if let Some(category) = payload.category {
                    let last_read = notification::last_read(view, user)?;
                    let now = Instant::now().into_std();
                    if !self.limit.admits((user, category), last_read, now) {
                        continue;
                    }
                }
                for device in push::subscriptions(view, user)? {
                    let target = (user, device.endpoint.clone(), tag.clone());
                    if self.resumed.get(&target).is_some_and(|it| number < *it) {
                        continue;
                    }
                    let task = self.tasks.spawn(sender.send(user, &device, &payload));
                    let delivery = Delivery {
                        target,
                        entry,
                        number,
                        begun: Instant::now(),
                        retries: 0,
                    };
                    self.retries.remove(&delivery.target);
                    self.running.insert(task.id(), delivery);
                }
                self.covered.insert((user, tag), end);
            }
        }
        Ok(progress)
    }
}

/// Returns the user or the group in whose conversation the recipients of `entry` find a message of `sender`.
fn peer(entry: PushEntry, sender: UserId) -> UserId {
    if entry.user.is_group() {
        entry.user
    } else {
        sender
    }
}

fn tag(entry: PushEntry) -> String {
    match entry.subject {
        Subject::Message { from, .. } => format!("conversation-{}", peer(entry, from)),
        Subject::Notification { id } => format!("notification-{id}"),
    }
}

/// Returns the kind of the duet or stitch of a video by `user` that a mention reports, if it reports one.
fn remix_kind(item: &NotificationItem, user: UserId) -> Option<remix::Kind> {
    let remix = item.video.as_ref()?.remix.as_ref()?;
    let (_, source_author) = remix.source.as_ref()?;
    let is_reported = item.kind == Kind::Mention
        && item.comment.is_none()
        && source_author.id == user
        && remix.kind != remix::Kind::Sound;
    is_reported.then_some(remix.kind)
}

/// Returns `None` for a security alert or a new video of a chosen author. The user must not miss these, and the model
/// limits their rate.
fn category(item: &NotificationItem, user: UserId) -> Option<Category> {
    let has_problem = |it: &VideoItem| {
        let is_undecided = it.media.as_ref().is_some_and(Media::is_undecided);
        matches!(it.status(), Status::Failed(_)) || it.access.is_source_unavailable || is_undecided
    };
    let variant = match item.kind {
        Kind::Alert | Kind::Post => return None,
        Kind::Moderation => item.measure.map(Measure::name),
        Kind::Mention if item.comment.is_some() => Some("comment"),
        Kind::Mention => remix_kind(item, user).map(remix::Kind::name),
        Kind::Upload if item.video.as_ref().is_some_and(has_problem) => Some("problem"),
        _ => None,
    };
    let has_words = item.comment.is_some() || item.kind == Kind::Mention;
    let is_followed = item.actor.as_ref().is_some_and(|it| it.is_follow);
    Some((item.kind as u8, variant, has_words && is_followed))
}

/// Returns what to push to `user` for an entry; `None` if it has been read or is no longer visible.
fn payload(view: &SharedView, user: UserId, entry: PushEntry) -> Result<Option<Payload>> {
    Ok(match entry.subject {
        Subject::Message { from, id } => {
            let peer = peer(entry, from);
            let Some((sender, message)) = push::unread_message(view, user, peer, id)? else {
                return Ok(None);
            };
            let group = peer.is_group().then(|| group::shown(view, user, peer));
            Some(Payload {
                kind: "message",
                actor_name: Some(name(&sender)),
                group_name: group.transpose()?.flatten().map(|it| it.name),
                actor_count: None,
                action_kind: None,
                role: None,
                remix_kind: None,
                text: cut(&message.text),
                url: format!("/#/messages/{peer}"),
                tag: tag(entry),
                category: None,
            })
        }
        Subject::Notification { id } => {
            let unread = notification::get(view, user, id)?.filter(|it| !it.is_read);
            unread.map(|it| notification_payload(it, user, tag(entry)))
        }
    })
}

fn notification_payload(item: NotificationItem, user: UserId, tag: String) -> Payload {
    let url = match (&item.video, &item.comment) {
        (Some(video), Some(comment)) => {
            let key = url::key(video).map(|it| format!("&key={it}"));
            format!(
                "/#/video/{}?comment={}{}",
                video.id,
                comment.id,
                key.unwrap_or_default()
            )
        }
        (Some(video), None) if item.kind == Kind::Post => format!("/#/video/{}", video.id),
        _ => "/#/inbox".to_owned(),
    };
    let category = category(&item, user);
    let remix_kind = remix_kind(&item, user).map(remix::Kind::name);
    let comment = item.comment.map(|it| it.text);
    let title = item.video.map(|it| it.title);
    Payload {
        kind: item.alert.map_or(item.kind.name(), Alert::name),
        actor_name: item.actor.as_ref().map(name),
        group_name: None,
        actor_count: Some(item.actor_count),
        action_kind: item.measure.map(Measure::name),
        role: item.measure.and_then(Measure::role).map(Role::name),
        remix_kind,
        text: cut(&comment.or(title).unwrap_or_default()),
        url,
        tag,
        category,
    }
}

fn cut(text: &str) -> String {
    text.chars().take(CHARACTERS_MAX).collect()
}

fn name(user: &Profile) -> String {
    match user.display_name.as_str() {
        "" => cut(&user.name),
        name => cut(name),
    }
}
