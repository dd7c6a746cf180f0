//! Who may see a video or a user. Every list, command and media request uses this rule.
//!
//! The rule is the methods of [`Viewpoint`], which are pure functions. [`video()`] and [`user()`] read their
//! inputs from the state. Callers treat a hidden object exactly like a missing one.
//!
//! The order of all variants in this file is a stored format: append only.
mod staff;

use serde::{Deserialize, Serialize};

pub(crate) use self::staff::is_moderator;
pub(crate) use self::staff::is_reviewable;
pub use self::staff::needs_role;
use crate::engine::key;
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::federation::remote::Exclusions;
use crate::id::{UserId, VideoId};
use crate::legacy;
use crate::moderation::{Subject, role};
use crate::privacy::block::{self, Barrier};
use crate::video::{consent, remix};

crate::named! {
    /// Whom the author wants to see a video.
    #[derive(Default, Serialize, Deserialize)]
    pub enum Audience {
        /// Everybody, or only followers if the account is private.
        #[default]
        Public = "public",
        Unlisted = "unlisted": "users with its `share_url`",
        Followers = "followers",
        Private = "private",
        Friends = "friends": "followers whom the author follows; requires the feature `friends`",
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum VideoState {
    #[default]
    Live,
    /// Awaits a moderator's approval.
    Held,
    TakenDown,
    /// The record is a stub, or will become one.
    Deleted,
}

/// Content labels, by which viewers can filter their feeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Labels {
    pub is_sensitive: bool,
    pub is_ai_generated: bool,
}

/// The part of a video's record that the rule reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    pub audience: Audience,
    pub state: VideoState,
    /// The random secret in the link of an unlisted video. Zero, which matches no link, for other audiences.
    pub link: u64,
    pub comments_off: bool,
    pub labels: Labels,
    /// This [`remix`] is hidden because of one of its sources. The record's version 6 stores it.
    #[serde(skip)]
    pub is_source_unavailable: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserState {
    #[default]
    Active,
    /// Can log in, read, appeal, export and delete, but is hidden and cannot post.
    Suspended,
    /// The record is a stub, or will become one.
    Deleted,
}

crate::named! {
    /// Each role has the rights of those before it.
    #[derive(Default, PartialOrd, Ord, Serialize, Deserialize)]
    pub enum Role {
        #[default]
        User = "user",
        Moderator = "moderator",
        Admin = "admin",
    }
}

crate::named! {
    /// Who may send messages to a user.
    #[derive(Default, Serialize, Deserialize)]
    pub enum MessagesFrom {
        #[default]
        Everyone = "everyone",
        Following = "following": "users that you follow",
        Nobody = "nobody",
    }
}

/// A user's own settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Privacy {
    /// Follows need approval, and only followers see the user's videos and lists.
    pub is_private: bool,
    pub hides_likes: bool,
    pub messages_from: MessagesFrom,
    /// For uploads that name no audience.
    pub default_audience: Audience,
    /// The user's feeds omit videos with any of these labels.
    pub hidden_labels: Labels,
}

/// The part of a user's record that the rule reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    pub state: UserState,
    pub role: Role,
    pub privacy: Privacy,
}

/// Where a video would be shown or used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Context {
    /// Feeds and other discovery. The viewer's feed omits videos with any of these labels.
    Feed(Labels),
    /// The feed of followed users: like [`Context::Feed`], but with the videos that only followers or friends may see.
    Following(Labels),
    /// The author's list, and lists of liked videos.
    List,
    /// A request by id, and the video's comments.
    Direct,
    /// Its files and cover.
    Media,
    /// Liking and commenting.
    Interaction,
}

/// How the viewer's own account changes the effect of follows and blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ViewerStanding {
    #[default]
    Ordinary,
    /// A follow grants no access.
    Suspended,
    /// An active moderator or admin. Blocking one prevents interaction, but hides nothing.
    Staff,
}

/// How a viewer is related to a user and that user's video. The default is a guest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Viewpoint {
    pub is_self: bool,
    pub follows: bool,
    /// The user follows the viewer. Read only for a video with [`Audience::Friends`].
    pub is_followed: bool,
    pub barrier: Barrier,
    /// The viewer has the video's link.
    pub has_link: bool,
    /// The viewer is a moderator who may review this object.
    pub reviews: bool,
    pub viewer: ViewerStanding,
}

/// A video's id, with the secret of the link by which the viewer came, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VideoRef {
    pub id: VideoId,
    pub link: Option<u64>,
}

impl From<VideoId> for VideoRef {
    fn from(id: VideoId) -> Self {
        Self { id, link: None }
    }
}

impl Labels {
    /// Returns whether both have a label in common.
    #[must_use]
    pub fn intersects(self, other: Self) -> bool {
        (self.is_sensitive && other.is_sensitive) || (self.is_ai_generated && other.is_ai_generated)
    }

    /// Returns the labels that either has.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self {
            is_sensitive: self.is_sensitive || other.is_sensitive,
            is_ai_generated: self.is_ai_generated || other.is_ai_generated,
        }
    }
}

impl Access {
    /// Returns whether the video has a `Feed` key and counts in its author's `work_count`.
    #[must_use]
    pub fn is_published(&self) -> bool {
        self.state == VideoState::Live
            && self.audience == Audience::Public
            && !self.is_source_unavailable
    }

    /// Returns whether following the author can change the result of [`Viewpoint::sees_video`].
    fn is_for_followers(&self, author: &Standing) -> bool {
        match self.audience {
            Audience::Public => author.privacy.is_private,
            Audience::Followers | Audience::Friends => true,
            Audience::Unlisted | Audience::Private => false,
        }
    }
}

impl ViewerStanding {
    pub(crate) fn read(view: &impl View, user: UserId) -> Result<Self, Fault> {
        let standing = view
            .read(&key::UserById { user })?
            .map(|it| it.standing)
            .unwrap_or_default();
        let found = Self::of(standing);
        let is_ordinary = found == Self::Ordinary || level::of(view)? < level::V0_10;
        Ok(if is_ordinary { Self::Ordinary } else { found })
    }

    pub(crate) fn of(standing: Standing) -> Self {
        match (standing.state, standing.role) {
            (UserState::Active, Role::User) => Self::Ordinary,
            (UserState::Active, _) => Self::Staff,
            _ => Self::Suspended,
        }
    }
}

impl Viewpoint {
    /// Returns the viewpoint for what the viewer has received from the user: messages. The sender cannot hide
    /// these by a block, which would prevent reporting them.
    #[must_use]
    pub fn as_recipient(mut self) -> Self {
        self.barrier.is_blocked = false;
        self
    }

    /// Returns whether the viewer may see a profile by its id or name. This includes users whom the viewer
    /// has blocked, so that they can be unblocked.
    #[must_use]
    pub fn sees_user(self, user: &Standing) -> bool {
        let is_open = user.state == UserState::Active && !self.barrier.is_blocked;
        user.state != UserState::Deleted && (self.is_self || self.reviews || is_open)
    }

    /// Returns whether lists of users, comments and conversations show the user.
    #[must_use]
    pub fn lists_user(self, user: &Standing) -> bool {
        let is_open = user.state == UserState::Active && !self.is_separated();
        user.state != UserState::Deleted && (self.is_self || is_open)
    }

    /// Returns whether the viewer may see the user's followers, followed users and friends.
    #[must_use]
    pub fn sees_follows(self, user: &Standing) -> bool {
        self.lists_user(user) && (self.is_self || self.is_follower() || !user.privacy.is_private)
    }

    /// Returns whether the viewer may see which videos the user likes.
    #[must_use]
    pub fn sees_likes(self, user: &Standing) -> bool {
        self.sees_follows(user) && (self.is_self || !user.privacy.hides_likes)
    }

    /// Returns whether the viewer may see or use a video in `context`.
    #[must_use]
    pub fn sees_video(self, video: &Access, author: &Standing, context: Context) -> bool {
        if video.state == VideoState::Deleted || author.state == UserState::Deleted {
            return false;
        }
        let is_for_all = video.audience == Audience::Public && !author.privacy.is_private;
        let is_in_audience = match video.audience {
            Audience::Public | Audience::Followers => is_for_all || self.is_follower(),
            Audience::Friends => self.is_follower() && self.is_followed,
            Audience::Unlisted => self.has_link,
            Audience::Private => false,
        };
        let is_open = video.state == VideoState::Live
            && author.state == UserState::Active
            && !self.is_separated()
            && is_in_audience
            && !video.is_source_unavailable;
        let is_own_and_up =
            self.is_self && video.state != VideoState::TakenDown && !video.is_source_unavailable;
        match context {
            Context::Feed(hidden) => {
                is_open && is_for_all && !self.barrier.mutes && !video.labels.intersects(hidden)
            }
            Context::Following(hidden) => {
                let is_listed = video.audience != Audience::Unlisted;
                is_open && is_listed && !self.barrier.mutes && !video.labels.intersects(hidden)
            }
            Context::List => is_open || self.is_self,
            Context::Direct => is_open || self.is_self || self.reviews,
            Context::Media => is_open || is_own_and_up || self.reviews,
            Context::Interaction => (is_open && !self.barrier.separates()) || is_own_and_up,
        }
    }

    fn is_follower(self) -> bool {
        self.follows && self.viewer != ViewerStanding::Suspended
    }

    pub(crate) fn is_separated(self) -> bool {
        self.barrier.blocks || (self.barrier.is_blocked && self.viewer != ViewerStanding::Staff)
    }

    /// Reads how `viewer` is related to `user`, without `is_followed`, `has_link` and `reviews`.
    pub(crate) fn read(
        view: &impl View,
        viewer: Option<UserId>,
        user: UserId,
    ) -> Result<Self, Fault> {
        Self::read_relations(view, viewer, user, true)
    }

    /// Reads how `viewer`, who came by `link`, is related to a video, without `reviews`.
    fn of_video(
        view: &impl View,
        viewer: Option<UserId>,
        link: Option<u64>,
        video: &record::Video,
        author: &Standing,
    ) -> Result<Self, Fault> {
        let needs_follow = video.access.is_for_followers(author);
        let mut from = Self::read_relations(view, viewer, video.author, needs_follow)?;
        from.is_followed = from.follows && is_followed(view, viewer, video)?;
        from.has_link = video.access.link != 0 && link == Some(video.access.link);
        Ok(from)
    }

    /// Like [`Self::read`], but leaves `follows` false unless `needs_follow` is set.
    pub(crate) fn read_relations(
        view: &impl View,
        viewer: Option<UserId>,
        user: UserId,
        needs_follow: bool,
    ) -> Result<Self, Fault> {
        let Some(follower) = viewer.filter(|viewer| *viewer != user) else {
            let is_self = viewer.is_some();
            return Ok(Self {
                is_self,
                ..Self::default()
            });
        };
        let followee = user;
        let mut from = Self {
            follows: needs_follow && view.has(&key::Follows { follower, followee })?,
            barrier: block::between(view, follower, user)?,
            ..Self::default()
        };
        if from.follows || from.barrier.is_blocked {
            from.viewer = ViewerStanding::read(view, follower)?;
        }
        Ok(from)
    }
}

/// Returns the standing of a user that a session or another record refers to.
///
/// # Errors
/// [`Fault`] if the state cannot be read, or the user is not stored.
pub fn standing(view: &impl View, user: UserId) -> Result<Standing, Fault> {
    Ok(referenced(view, user)?.standing)
}

/// Like [`standing`], for showing a user who may be remote: see [`Exclusions::standing`].
pub(crate) fn shown_standing(view: &impl View, user: UserId) -> Result<Standing, Fault> {
    Exclusions::default().standing(view, user, &referenced(view, user)?)
}

/// Returns the record of a user that a session or another record refers to, even if it is hidden.
pub(crate) fn referenced(view: &impl View, user: UserId) -> Result<record::User, Fault> {
    let record = view.read(&key::UserById { user })?;
    record.ok_or_else(|| Fault(format!("user {user} is referenced but not stored")))
}

/// Returns the record of `user` if `viewer` may see it.
pub fn user(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
) -> Result<Option<record::User>, Fault> {
    Ok(user_and_viewpoint(view, viewer, user)?.map(|(record, _)| record))
}

/// Like [`user()`], with the viewer's relation to the user.
pub(crate) fn user_and_viewpoint(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
) -> Result<Option<(record::User, Viewpoint)>, Fault> {
    let Some(mut record) = view.read(&key::UserById { user })? else {
        return Ok(None);
    };
    record.standing = Exclusions::default().standing(view, user, &record)?;
    let mut from = Viewpoint::read(view, viewer, user)?;
    from.reviews = !from.sees_user(&record.standing) && is_moderator(view, viewer)?;
    Ok(from.sees_user(&record.standing).then_some((record, from)))
}

/// Returns the standing of a user whom `actor` may follow or message, and how the two are related.
pub(crate) fn reachable_user(
    view: &impl View,
    actor: UserId,
    user: UserId,
) -> Result<(Standing, Viewpoint), Error> {
    let record = view.read(&key::UserById { user })?;
    let record = record.ok_or(Rejection::UserNotFound)?;
    let standing = Exclusions::default().standing(view, user, &record)?;
    let from = Viewpoint::read(view, Some(actor), user)?;
    if !from.sees_user(&standing) {
        return Err(Rejection::UserNotFound.into());
    }
    if from.barrier.blocks {
        return Err(Rejection::Blocked.into());
    }
    Ok((standing, from))
}

/// Returns the record of a video if `viewer` may see it in `context`.
pub fn video(
    view: &impl View,
    viewer: Option<UserId>,
    video: impl Into<VideoRef>,
    context: Context,
) -> Result<Option<record::Video>, Fault> {
    let VideoRef { id: video, link } = video.into();
    let Some(record) = view.read(&key::VideoById { video })? else {
        return Ok(None);
    };
    let access = &effective_access(view, &record)?;
    let author = standing(view, record.author)?;
    let mut from = Viewpoint::of_video(view, viewer, link, &record, &author)?;
    // Most requests need no further reads.
    if let Some(user) = viewer.filter(|_| !from.sees_video(access, &author, context)) {
        if level::of(view)? < level::V0_10 {
            let from = legacy::visibility::widen(view, from, user, video, &record)?;
            return Ok(from.sees_video(access, &author, context).then_some(record));
        }
        let guest = Viewpoint {
            has_link: from.has_link,
            ..Viewpoint::default()
        };
        from.reviews = is_moderator(view, viewer)?
            && !role::lacks_second_factor(view, user)?
            && (guest.sees_video(access, &author, context) || is_reviewable(view, video, &record)?);
        // A reported video is evidence until it is purged, even if its author has deleted it.
        let is_evidence = context == Context::Media
            && from.reviews
            && !from.is_self
            && record.blobs().next().is_some()
            && view.has(&Subject::Video(video).open_case())?;
        if is_evidence {
            return Ok(Some(record));
        }
    }
    Ok(from.sees_video(access, &author, context).then_some(record))
}

/// Returns the access by which the rule judges a video now.
fn effective_access(view: &impl View, record: &record::Video) -> Result<Access, Fault> {
    let access = remix::current_access(view, record)?;
    Ok(consent::restrict(access, record.media.as_ref()))
}

/// Reads [`Viewpoint::is_followed`] for a video.
pub(crate) fn is_followed(
    view: &impl View,
    viewer: Option<UserId>,
    video: &record::Video,
) -> Result<bool, Fault> {
    let Some(followee) = viewer.filter(|_| video.access.audience == Audience::Friends) else {
        return Ok(false);
    };
    let follower = video.author;
    view.has(&key::Follows { follower, followee })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follow_is_read_exactly_if_it_can_change_the_result() {
        let contexts = [
            Context::Feed(Labels::default()),
            Context::Following(Labels::default()),
            Context::List,
            Context::Direct,
            Context::Media,
            Context::Interaction,
        ];
        let stranger = Viewpoint {
            is_followed: true,
            ..Viewpoint::default()
        };
        let follower = Viewpoint {
            follows: true,
            ..stranger
        };
        for audience in [
            Audience::Public,
            Audience::Unlisted,
            Audience::Followers,
            Audience::Friends,
            Audience::Private,
        ] {
            for is_private in [false, true] {
                let video = Access {
                    audience,
                    ..Access::default()
                };
                let mut author = Standing::default();
                author.privacy.is_private = is_private;
                let seen =
                    |from: Viewpoint| contexts.map(|it| from.sees_video(&video, &author, it));
                let differs = seen(follower) != seen(stranger);
                assert_eq!(
                    video.is_for_followers(&author),
                    differs,
                    "{audience:?}, {is_private}"
                );
            }
        }
    }
}
