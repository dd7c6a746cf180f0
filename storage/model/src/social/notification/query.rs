//! Notifications as their user sees them. A query reads at most [`super::STORED_MAX`] records.
use std::cmp::Reverse;

use super::{Actor, HIDDEN_REMIX, Kind, Notification, Summary, Topic};
use crate::account::alert::Alert;
use crate::account::rename;
use crate::account::user::{self, Profile};
use crate::engine::key::{self, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::federation::{note, remote};
use crate::id::{UserId, VideoId};
use crate::moderation::action::Measure;
use crate::moderation::role;
use crate::page::Page;
use crate::privacy::link;
use crate::privacy::visibility::Role;
use crate::privacy::visibility::{self, Context, VideoRef, Viewpoint};
use crate::social::comment::CommentItem;
use crate::social::post_alert;
use crate::time::Timestamp;
use crate::video::{self, VideoItem, remix};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotificationItem {
    pub id: u64,
    /// Increases with each stored change of the group. It is never less than `id`.
    pub sequence: u64,
    pub kind: Kind,
    /// The latest visible one of the actors that the group names.
    pub actor: Option<Profile>,
    /// Includes `actor`. Zero for uploads and moderation.
    pub actor_count: u64,
    pub video: Option<VideoItem>,
    /// The comment of `actor`.
    pub comment: Option<CommentItem>,
    /// The id of a moderator's action.
    pub action: Option<u64>,
    /// What that action did.
    pub measure: Option<Measure>,
    pub alert: Option<Alert>,
    /// The time of `comment`, or else [`Notification::created`].
    pub created: Timestamp,
    pub is_read: bool,
}

/// Returns the notifications of `user` with ids below `before`, latest first.
pub fn list(
    view: &impl View,
    user: UserId,
    before: Option<u64>,
    limit: usize,
) -> Result<Page<NotificationItem>, Fault> {
    let summary = settings(view, user)?;
    let mut all = stored(view, user)?;
    all.retain(|(it, _)| before.is_none_or(|id| it.id < id) && summary.wants(it.topic.kind));
    let entries = all.into_iter().map(|it| Ok((it.0.id, it)));
    Page::collect(entries, limit, |batch| {
        let items = batch.iter().map(|it| item(view, user, it).transpose());
        items.flatten().collect()
    })
}

/// Returns the notification `id` of `user`, unless it is missing or hidden.
pub fn get(view: &impl View, user: UserId, id: u64) -> Result<Option<NotificationItem>, Fault> {
    let page = list(view, user, Some(id.saturating_add(1)), 1)?;
    Ok(page.into_iter().find(|it| it.id == id))
}

/// Returns the first `limit` notifications of `user` that have changed after the sequence number `after`, in the
/// order of their last changes. Uploads are included even if they are turned off.
pub fn changed_since(
    view: &impl View,
    user: UserId,
    after: u64,
    limit: usize,
) -> Result<Vec<NotificationItem>, Fault> {
    let summary = settings(view, user)?;
    let is_wanted = |kind| kind == Kind::Upload || summary.wants(kind);
    let mut all = stored(view, user)?;
    all.retain(|(it, _)| it.sequence > after && is_wanted(it.topic.kind));
    all.sort_by_key(|(it, _)| it.sequence);
    let items = all.iter().map(|it| item(view, user, it).transpose());
    items.flatten().take(limit).collect()
}

/// Returns a sequence number that no stored notification exceeds, and every later change does.
pub fn head(view: &impl View) -> Result<u64, Fault> {
    Ok(view.read(&key::Watermarks {})?.unwrap_or_default().sequence)
}

/// Returns the number of unread notifications that [`list`] shows.
pub fn unread_count(view: &impl View, user: UserId) -> Result<u64, Fault> {
    let summary = settings(view, user)?;
    let mut count = 0;
    for group in unread(view, user)? {
        let is_wanted = summary.wants(group.topic.kind);
        count += u64::from(is_wanted && visible_actors(view, user, &group, 1)?.is_some());
    }
    Ok(count)
}

/// Returns the highest id that `user` has marked as read, or zero.
pub fn last_read(view: &impl View, user: UserId) -> Result<u64, Fault> {
    let latest = view.list::<key::ReadNotification>(user, None).next();
    Ok(latest.transpose()?.map_or(0, |(_, group)| group.id))
}

/// Returns the settings of `user`, and how many notifications are stored.
pub fn settings(view: &impl View, user: UserId) -> Result<Summary, Fault> {
    let summary = view.read(&key::NotificationSummary { user })?;
    Ok(summary.unwrap_or_default())
}

pub(super) fn unread(view: &impl View, user: UserId) -> Result<Vec<Notification>, Fault> {
    let listed = view.list::<key::UnreadNotification>(user, None);
    listed.map(|entry| Ok(entry?.1)).collect()
}

/// Returns all records of `user`, latest first, each with whether it is read.
pub(super) fn stored(view: &impl View, user: UserId) -> Result<Vec<(Notification, bool)>, Fault> {
    let mut all = Vec::from_iter(unread(view, user)?.into_iter().map(|it| (it, false)));
    for entry in view.list::<key::ReadNotification>(user, None) {
        all.push((entry?.1, true));
    }
    all.sort_by_key(|(it, _)| Reverse(it.id));
    Ok(all)
}

pub(super) fn like_count(view: &impl View, topic: Topic) -> Result<u64, Fault> {
    let video = topic.video.unwrap_or(VideoId(0));
    let counts = view.read(&key::VideoCount { video })?;
    Ok(counts.unwrap_or_default().favorite_count)
}

/// Returns the number of actors that a group does not name.
pub(super) fn others(view: &impl View, group: &Notification) -> Result<u64, Fault> {
    Ok(match group.counted_likes {
        Some(counted) => like_count(view, group.topic)?.saturating_sub(counted),
        None => group.others,
    })
}

/// Returns up to `limit` of the named actors that `user` may see; `None` if the whole group is hidden.
pub(super) fn visible_actors(
    view: &impl View,
    user: UserId,
    group: &Notification,
    limit: usize,
) -> Result<Option<Vec<Actor>>, Fault> {
    let is_visible = match (group.topic.kind, group.topic.video) {
        (_, None) => true,
        (Kind::Post, Some(video)) => post_alert::may_show(view, user, video)?,
        (_, Some(video)) => sees_video(view, user, video)?,
    };
    if !is_visible {
        return Ok(None);
    }
    let mut actors = Vec::new();
    for &actor in &group.actors {
        if actors.len() < limit {
            actors.extend(latest_visible(view, user, group, actor)?);
        }
    }
    let is_shown = match group.topic.kind {
        Kind::Upload if group.topic.detail == HIDDEN_REMIX => {
            let record = video::named(view, group.topic.video.unwrap_or(VideoId(0)))?;
            // A purge has its own notification.
            record.access.is_source_unavailable && !record.is_purged_remix()
        }
        Kind::Upload | Kind::Moderation => true,
        Kind::Alert => match Alert::of(group.topic) {
            Some(Alert::UrgentReport) => role::effective(view, user)? > Role::User,
            Some(Alert::SiteWarning) => role::effective(view, user)? == Role::Admin,
            _ => true,
        },
        // Requests are accepted or declined, so the unnamed ones have probably gone too.
        Kind::FollowRequest => !actors.is_empty(),
        // A few hidden actors must not hide the many that are only counted.
        _ => {
            !actors.is_empty()
                || (others(view, group)? > 0 && !is_from_hidden_remotes(view, group)?)
        }
    };
    Ok(is_shown.then_some(actors))
}

/// Returns whether a group names only hidden remote accounts. It then has no member, because one is always named.
pub(super) fn is_from_hidden_remotes(
    view: &impl View,
    group: &Notification,
) -> Result<bool, Fault> {
    for actor in &group.actors {
        if !remote::is_hidden(view, actor.user)? {
            return Ok(false);
        }
    }
    Ok(!group.actors.is_empty() && level::of(view)? >= level::V0_12)
}

/// Returns whether the notifications of `user` may contain a video, and with it the link of an unlisted one.
pub(super) fn sees_video(view: &impl View, user: UserId, id: VideoId) -> Result<bool, Fault> {
    let Some(record) = video::record(view, id)? else {
        return Ok(false);
    };
    let link = link::is_known(view, user, id, &record.access)?.then_some(record.access.link);
    if visibility::video(view, Some(user), VideoRef { id, link }, Context::List)?.is_none() {
        return Ok(false);
    }
    // Commands use this too, to decide who is notified.
    Ok(!remix::shows_blocked(view, Some(user), &record)? || level::of(view)? < level::V0_14)
}

/// Returns the latest action of `actor` that still stands, if `user` may be told about that user.
fn latest_visible(
    view: &impl View,
    user: UserId,
    group: &Notification,
    actor: Actor,
) -> Result<Option<Actor>, Fault> {
    for action in group.actions_of(actor) {
        if stands(view, user, group.topic, action)? {
            let from = Viewpoint::read(view, Some(user), actor.user)?;
            let is_shown = !from.barrier.mutes
                && from.lists_user(&visibility::shown_standing(view, actor.user)?);
            return Ok(is_shown.then_some(action));
        }
    }
    Ok(None)
}

/// Returns whether an action that concerns `user` is not undone.
pub(super) fn stands(
    view: &impl View,
    user: UserId,
    topic: Topic,
    actor: Actor,
) -> Result<bool, Fault> {
    let follower = actor.user;
    let followee = user;
    Ok(match (topic.kind, topic.video, actor.comment.map(Newest)) {
        (Kind::Follow, ..) => view.has(&key::Follows { follower, followee })?,
        (Kind::FollowRequest, ..) => view.has(&key::Requested { follower, followee })?,
        (Kind::FollowAccepted, ..) => view.has(&key::Follows {
            follower: user,
            followee: actor.user,
        })?,
        (Kind::Like, Some(video), _) => {
            let user = actor.user;
            view.has(&key::Favorite { video, user })?
        }
        // Commands use this too, to decide whether an action joins a group.
        (Kind::Mention, Some(video), _) if level::of(view)? >= level::V0_11 => {
            still_mentions(view, user, video, actor)?
        }
        (_, Some(video), Some(comment)) => view.has(&key::CommentOn { video, comment })?,
        _ => true,
    })
}

/// Returns whether the current text of the actor's comment, or else of the video, mentions `user`.
fn still_mentions(
    view: &impl View,
    user: UserId,
    video: VideoId,
    actor: Actor,
) -> Result<bool, Fault> {
    let current = match actor.comment.map(Newest) {
        Some(Newest(id)) if actor.user.is_remote() => {
            return Ok(note::get(view, id)?.is_some_and(|it| it.mentions.contains(&user)));
        }
        Some(comment) => match view.read(&key::CommentOn { video, comment })? {
            Some(it) if it.edited.is_some() => it.text,
            unedited => return Ok(unedited.is_some()),
        },
        None => match video::record(view, video)? {
            Some(record) if record.remixed_author() == Some(user) => return Ok(true),
            Some(record) => super::text_of(view, video, &record)?,
            None => return Ok(false),
        },
    };
    for name in user::mentions(view, &current)? {
        let name = user::mentioned_name(view, name)?;
        let owner = match user::holder(view, name)? {
            None => rename::former_owner(view, name)?,
            holder => holder,
        };
        if owner == Some(user) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn item(
    view: &impl View,
    user: UserId,
    (group, is_read): &(Notification, bool),
) -> Result<Option<NotificationItem>, Fault> {
    let Some(actors) = visible_actors(view, user, group, usize::MAX)? else {
        return Ok(None);
    };
    let Topic {
        kind,
        video,
        detail,
    } = group.topic;
    let latest = actors.first();
    let actor = user::named_profiles(view, Some(user), latest.map(|it| it.user).as_slice())?.pop();
    let mut comment = None;
    if let (Some(video), Some(id), Some(author)) = (video, latest.and_then(|it| it.comment), &actor)
    {
        let record = crate::social::comment::referenced(view, video, id)?;
        comment = Some(CommentItem::new(id, author.clone(), record));
    }
    let created = comment.as_ref().map_or(group.created, |it| it.created);
    let action = (kind == Kind::Moderation).then_some(detail);
    let decision = action.map(|id| view.read(&key::ActionById { action: Newest(id) }));
    Ok(Some(NotificationItem {
        id: group.id,
        sequence: group.sequence,
        kind,
        actor,
        actor_count: actors.len() as u64 + others(view, group)?,
        video: video::named_items(view, Some(user), video.as_slice())?.pop(),
        comment,
        action,
        measure: decision.transpose()?.flatten().map(|it| it.measure),
        alert: Alert::of(group.topic),
        created,
        is_read: *is_read,
    }))
}
