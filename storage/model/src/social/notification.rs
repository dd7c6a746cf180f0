//! Notifications: what a user is told about the actions of others.
//!
//! Actions of one kind on one subject form a *group* while it is unread. Reading it closes it, and the next action
//! begins a new one. A record contains only ids. The [queries](list) hide what has been deleted, undone, blocked or
//! muted since, so those commands need not find it.
//!
//! The rules of other entities call the functions in this file, which do nothing during an import.
mod actors;
pub(crate) mod post;
mod query;
mod trim;

use serde::{Deserialize, Serialize};

pub use self::query::{
    NotificationItem, changed_since, get, head, last_read, list, settings, unread_count,
};
pub(crate) use self::trim::forget_user;
use crate::account::user;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record;
use crate::engine::transaction::{RuleResult, Transaction, up};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{CommentId, UserId, VideoId};
use crate::privacy::block;
use crate::privacy::visibility::{self, UserState};
use crate::social::post_alert::announcement;
use crate::time::Timestamp;
use crate::video::media::Status;

/// Maximum number of notifications of one user. One more removes the least important ones, down to [`KEPT`].
pub const STORED_MAX: u64 = 128;
/// The difference to [`STORED_MAX`] spreads the cost of choosing those over many notifications.
pub const KEPT: usize = 100;
/// The [`Topic::detail`] of an upload that reports an unavailable remix. It is shown only while that lasts.
const HIDDEN_REMIX: u64 = 1;
/// While an alert is unread, it is repeated at most this often.
const ALERT_INTERVAL_MS: u64 = 10 * 60 * 1000;
/// A group names its latest actors, and only counts earlier ones.
pub const ACTORS_MAX: usize = 8;
/// The maximum number of [`Notification::earlier`] comments of one actor.
pub const EARLIER_MAX: usize = 15;
/// A group of likes names its first actors. Further likes write nothing: the video's counter has their number.
pub const LIKERS_MAX: usize = 3;

crate::named! {
    /// The order of variants is a stored format: append only.
    #[derive(Serialize, Deserialize)]
    pub enum Kind {
        Like = "like",
        Comment = "comment",
        Reply = "reply",
        Mention = "mention",
        Follow = "follow",
        FollowRequest = "follow_request",
        Upload = "upload": "the processing of your video has ended, or your remix has become unavailable",
        Moderation = "moderation",
        /// See [`crate::account::alert`]. It cannot be turned off.
        Alert = "alert",
        FollowAccepted = "follow_accepted": "the `actor` has accepted your follow request",
        Post = "post": "the `actor`, whose alerts you have turned on, has published the `video`",
    }
}

/// What a notification is about. The actions of a group have the same topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    pub kind: Kind,
    pub video: Option<VideoId>,
    /// The thread of a reply, a moderator's action, an alert, the accepting user, or 1 for mentions in comments and for
    /// a hidden remix; otherwise zero.
    pub detail: u64,
}

/// One user's part in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    pub user: UserId,
    /// The user's latest comment in the group.
    pub comment: Option<CommentId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// The [`record::Totals::sequence`] of its first action.
    pub id: u64,
    /// That of its latest stored action.
    pub sequence: u64,
    /// The time of its latest stored action. For an alert, and below level 13, that of its first.
    pub created: Timestamp,
    pub topic: Topic,
    /// Distinct users, latest first.
    pub actors: Vec<Actor>,
    /// The number of further actors.
    pub others: u64,
    /// In an unread group of [`LIKERS_MAX`] likes: the video's number of likes after the last of them.
    pub counted_likes: Option<u64>,
    /// Earlier comments of `actors`, latest first. One is shown in place of a deleted one. This came with version 2.
    pub earlier: Vec<Actor>,
}

/// What is stored once for each user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The number of stored notifications.
    pub count: u64,
    /// The highest [`Notification::sequence`] that was removed to make space.
    pub trimmed: u64,
    /// One bit for each [`Kind`] that the user has turned off.
    pub disabled: u64,
}

/// The actor marks notifications as read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadNotifications {
    /// The highest id to mark. `None`: all.
    pub up_to: Option<u64>,
}

/// The actor turns kinds of notifications on or off. [`Kind::Moderation`] and security alerts stay on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetNotifications {
    pub kinds: Vec<(Kind, bool)>,
}

impl Kind {
    pub(crate) fn about(self, video: Option<VideoId>, detail: u64) -> Topic {
        Topic {
            kind: self,
            video,
            detail,
        }
    }
}

impl Topic {
    pub(crate) fn key(self, user: UserId) -> key::UnreadNotification {
        key::UnreadNotification {
            user,
            kind: self.kind as u64,
            video: self.video.unwrap_or(VideoId(0)),
            detail: self.detail,
        }
    }
}

impl Summary {
    #[must_use]
    pub fn wants(self, kind: Kind) -> bool {
        let kind = match kind {
            Kind::FollowAccepted => Kind::Follow,
            other => other,
        };
        self.disabled & 1 << kind as u64 == 0
    }
}

/// `user` has just liked a video of `author`. Only the first like of a user counts.
pub(crate) fn liked(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    video: VideoId,
    author: UserId,
) -> Result<(), Fault> {
    if is_silent(tx) {
        return Ok(());
    }
    let topic = Kind::Like.about(Some(video), 0);
    let group = tx.db.read(&topic.key(author))?;
    // If likes were removed since, the counter would not show this one.
    let is_counted = match group.as_ref().and_then(|it| it.counted_likes) {
        Some(counted) => query::like_count(&tx.db, topic)? > counted,
        None => false,
    };
    let needs_name = match &group {
        Some(it) if tx.has_v0_12() && are_remote(&it.actors) => {
            !user.is_remote() || query::is_from_hidden_remotes(&tx.db, it)?
        }
        _ => false,
    };
    if (is_counted && !needs_name) || tx.db.has(&key::FavoriteEnded { video, user })? {
        return Ok(());
    }
    // A deleted user's video cannot be liked.
    join(tx, author, topic, Some((user, None)), group)
}

/// `follower` has just followed `followee`, or requested it. Repeating that does not notify again.
pub(crate) fn followed(
    tx: &mut Transaction<'_, impl View>,
    kind: Kind,
    follower: UserId,
    followee: UserId,
) -> Result<(), Fault> {
    let topic = kind.about(None, 0);
    let is_repeated = |view| match kind {
        Kind::Follow => Read::has(view, &key::FollowEnded { follower, followee }),
        _ => knows(view, followee, topic, follower),
    };
    if is_silent(tx) || is_repeated(&tx.db)? {
        return Ok(());
    }
    add(tx, followee, topic, Some((follower, None)))
}

/// A comment was just stored. `parents` are the authors of its thread and of the comment that it replies to.
/// Each user gets one notification at most: as one of those, as mentioned, or as the video's author.
pub(crate) fn commented(
    tx: &mut Transaction<'_, impl View>,
    (video, id): (VideoId, CommentId),
    comment: &record::Comment,
    parents: &[UserId],
) -> Result<(), Fault> {
    if is_silent(tx) {
        return Ok(());
    }
    let parent = comment.reply_to.map_or(0, |it| it.0);
    let about = |kind: Kind, detail| kind.about(Some(video), detail);
    let mut all = Vec::from_iter(parents.iter().map(|&it| (it, about(Kind::Reply, parent))));
    let named = match comment.author.is_remote() {
        true => viewers(&tx.db, video, &tx.tagged)?,
        false => mentioned(&tx.db, video, &comment.text)?,
    };
    all.extend(named.into_iter().map(|it| (it, about(Kind::Mention, 1))));
    let record = crate::video::record(&tx.db, video)?;
    all.extend(record.map(|it| (it.author, about(Kind::Comment, 0))));
    let mut notified = Vec::new();
    for (user, topic) in all {
        if !notified.contains(&user) && settings(&tx.db, user)?.wants(topic.kind) {
            notified.push(user);
            add(tx, user, topic, Some((comment.author, Some(id))))?;
        }
    }
    Ok(())
}

/// A stored video was published, processed or approved. Notifies those whom its title or description mentions, and the
/// author of the source of a duet or a stitch, once. It also queues the alerts of a video that was not visible before.
pub(crate) fn shown(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    record: &record::Video,
) -> Result<(), Fault> {
    let status = record.media.as_ref().map(|it| &it.status);
    if is_silent(tx) || record.is_import() || status.is_some_and(|it| *it != Status::Ready) {
        return Ok(());
    }
    announcement::shown(tx, video)?;
    let topic = Kind::Mention.about(Some(video), 0);
    let mut users = mentioned(&tx.db, video, &text_of(&tx.db, video, record)?)?;
    users.extend(viewers(&tx.db, video, record.remixed_author().as_slice())?);
    for user in users {
        if !knows(&tx.db, user, topic, record.author)? {
            add(tx, user, topic, Some((record.author, None)))?;
        }
    }
    Ok(())
}

/// A remix of `author` has become unavailable. It notifies once, so that the author of a source cannot repeat that at will.
pub(crate) fn remix_hidden(
    tx: &mut Transaction<'_, impl View>,
    author: UserId,
    video: VideoId,
) -> Result<(), Fault> {
    let topic = Kind::Upload.about(Some(video), HIDDEN_REMIX);
    let stored = query::stored(&tx.db, author)?;
    if stored.iter().any(|(it, _)| it.topic == topic) {
        return Ok(());
    }
    add(tx, author, topic, None)
}

/// Returns whether the running rule notifies nobody.
fn is_silent(tx: &Transaction<'_, impl View>) -> bool {
    tx.is_import() || !tx.has(level::V0_9)
}

/// Records an action for `user`. `actor` is a user and that user's comment.
pub(crate) fn add(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    topic: Topic,
    actor: Option<(UserId, Option<CommentId>)>,
) -> Result<(), Fault> {
    if is_silent(tx)
        || user.is_remote()
        || visibility::standing(&tx.db, user)?.state == UserState::Deleted
    {
        return Ok(());
    }
    let group = tx.db.read(&topic.key(user))?;
    join(tx, user, topic, actor, group)
}

/// Like [`add`], for a user who is not deleted. `group` is the unread one with this topic.
fn join(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    topic: Topic,
    actor: Option<(UserId, Option<CommentId>)>,
    group: Option<Notification>,
) -> Result<(), Fault> {
    let mut summary = settings(&tx.db, user)?;
    // An upload has no actor. It is stored even if it is turned off, because event streams report it.
    if let Some((actor, _)) = actor {
        let barrier = block::between(&tx.db, actor, user)?;
        if actor == user || barrier.separates() || barrier.is_muted || !summary.wants(topic.kind) {
            return Ok(());
        }
    }

    let key = topic.key(user);
    let sequence = tx.next_sequence();
    let was_stored = group.is_some();
    let mut new = Notification {
        id: sequence,
        sequence,
        created: tx.stamp,
        topic,
        actors: Vec::new(),
        others: 0,
        counted_likes: None,
        earlier: Vec::new(),
    };
    // A hidden group is replaced, so that this action is reported as new. So is an alert, at a limited rate.
    let mut group = match group {
        Some(it) if topic.kind == Kind::Alert && it.created.0 + ALERT_INTERVAL_MS <= tx.stamp.0 => {
            new
        }
        Some(it) if query::visible_actors(&tx.db, user, &it, 1)?.is_some() => it,
        Some(hidden) if tx.has_v0_14() => {
            actors::inherit(&tx.db, user, &mut new, &hidden)?;
            new
        }
        _ => new,
    };
    group.sequence = sequence;
    if tx.has_v0_12() && topic.kind != Kind::Alert {
        group.created = tx.stamp;
    }
    if let Some((actor, comment)) = actor {
        actors::add(
            tx,
            user,
            &mut group,
            Actor {
                user: actor,
                comment,
            },
        )?;
    }
    if topic.kind == Kind::Like && group.actors.len() >= LIKERS_MAX {
        let likes = query::like_count(&tx.db, topic)?;
        group.counted_likes = Some(group.counted_likes.map_or(likes, |it| likes.min(it + 1)));
    }
    tx.db.put(&key, &group);
    let id = group.id;
    let is_new = group.id == sequence;
    if !was_stored {
        up(&mut summary.count)?;
        trim::if_full(tx, user, topic.kind, &mut summary)?;
        tx.db.put(&key::NotificationSummary { user }, &summary);
    }
    tx.emit(Event::Notified { user, id, is_new });
    Ok(())
}

fn are_remote(actors: &[Actor]) -> bool {
    !actors.is_empty() && actors.iter().all(|it| it.user.is_remote())
}

/// Returns whether a stored notification of `user` names `actor` for `topic`.
fn knows(view: &impl View, user: UserId, topic: Topic, actor: UserId) -> Result<bool, Fault> {
    let stored = query::stored(view, user)?;
    let groups = stored.iter().filter(|(it, _)| it.topic == topic);
    let mut actors = groups.flat_map(|(it, _)| &it.actors);
    Ok(actors.any(|it| it.user == actor))
}

/// Returns the text in which a video can mention users.
fn text_of(view: &impl View, video: VideoId, record: &record::Video) -> Result<String, Fault> {
    let description = crate::video::details::get(view, video)?.description;
    Ok(format!("{}\n{description}", record.title))
}

/// Returns the users whom `text` mentions and who may see `video`.
fn mentioned(view: &impl View, video: VideoId, text: &str) -> Result<Vec<UserId>, Fault> {
    let mut users = Vec::new();
    for name in user::mentions(view, text)? {
        users.extend(user::holder(view, user::mentioned_name(view, name)?)?);
    }
    viewers(view, video, &users)
}

/// Returns those of `named` who may see `video`.
fn viewers(view: &impl View, video: VideoId, named: &[UserId]) -> Result<Vec<UserId>, Fault> {
    let mut users = Vec::new();
    for &user in named {
        if query::sees_video(view, user, video)? {
            users.push(user);
        }
    }
    Ok(users)
}

impl ReadNotifications {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let mut groups = query::unread(&tx.db, user)?;
        groups.retain(|it| self.up_to.is_none_or(|last| it.id <= last));

        if !groups.is_empty() {
            tx.emit(Event::NotificationsChanged { user });
        }
        for mut group in groups {
            group.others = query::others(&tx.db, &group)?;
            group.counted_likes = None;
            tx.db.delete(&group.topic.key(user));
            let id = Newest(group.id);
            tx.db.put(&key::ReadNotification { user, id }, &group);
        }
        Ok(Reply::Done)
    }
}

impl SetNotifications {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let mut summary = settings(&tx.db, user)?;

        for (kind, is_on) in self.kinds {
            summary.disabled &= !(1 << kind as u64);
            summary.disabled |=
                u64::from(!is_on && !matches!(kind, Kind::Moderation | Kind::Alert)) << kind as u64;
        }
        tx.db.put(&key::NotificationSummary { user }, &summary);
        tx.emit(Event::NotificationsChanged { user });
        Ok(Reply::Done)
    }
}
