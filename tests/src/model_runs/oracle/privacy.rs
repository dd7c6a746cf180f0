//! The oracle's rules for audiences, privacy settings, blocks and follow requests.
use std::collections::BTreeSet;

use model::engine::command::{Command, Operation, Reply};
use model::engine::level;
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::privacy::visibility::{Access, Audience, Labels, Role, Standing, UserState, VideoState};
use model::privacy::{SetPrivacy, Sharing, WithLink};
use model::social::comment::AddComment;
use model::social::favorite::Like;
use model::video::media::Need;

use super::{Expected, Oracle, Video, set};

/// Each pair is from the user who acted to the other one.
#[derive(Debug, Default)]
pub(in super::super) struct Relations {
    pub(in super::super) blocks: Vec<(UserId, UserId)>,
    pub(in super::super) mutes: Vec<(UserId, UserId)>,
    pub(in super::super) requests: Vec<(UserId, UserId)>,
    /// The public accounts that had requests at the upgrade to level 15, and still await their approval.
    pub(super) approvals: BTreeSet<UserId>,
    /// The links that users have shown.
    links: Vec<(UserId, VideoId, u64)>,
}

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_privacy(
        &mut self,
        command: &Command,
        now: u64,
        time: u64,
    ) -> Option<Expected> {
        let actor = self.actor(command.actor, now);
        let run = |oracle: &mut Self, operation: Operation| {
            let mut inner = command.clone();
            inner.operation = operation;
            oracle.act(&inner, now, time)
        };
        let done = match &command.operation {
            Operation::Publish(it) => {
                let reply = actor.and_then(|me| self.publish_video(me, it, command.stamp, time));
                return Some(reply.inspect(|_| self.share_new(it)));
            }
            Operation::PublishDue(_) => return Some(Ok(self.publish_due(command.stamp))),
            Operation::EditVideo(it) => actor.and_then(|me| {
                self.edit_and_share(me, it.clone())?;
                if it.cover_ms.is_some() {
                    self.choose_cover(me, it.video)?;
                }
                let details = it.details.clone();
                details.map_or(Ok(()), |changes| self.edit_details(me, it.video, changes))
            }),
            Operation::WithLink(it) => {
                self.link = Some(it.link);
                let reply = run(self, Operation::clone(&it.operation));
                self.link = None;
                if let (Ok(me), Ok(_)) = (actor, &reply) {
                    self.remember_link(me, it);
                }
                return Some(reply);
            }
            Operation::SetPrivacy(it) => actor.map(|me| self.set_privacy(me, it)),
            Operation::ApproveRequests(_) => return Some(Ok(self.approve_next())),
            Operation::SetBlock(it) => actor.and_then(|me| {
                self.check_barrier(me, it.user)?;
                set(&mut self.relations.blocks, (me, it.user), it.is_on);
                for edge in [(me, it.user), (it.user, me)]
                    .into_iter()
                    .filter(|_| it.is_on)
                {
                    set(&mut self.follows, edge, false);
                    set(&mut self.relations.requests, edge, false);
                }
                if it.is_on {
                    self.leave_pairs(me, it.user, command.stamp);
                }
                Ok(())
            }),
            Operation::SetMute(it) => actor.and_then(|me| {
                self.check_barrier(me, it.user)?;
                set(&mut self.relations.mutes, (me, it.user), it.is_on);
                Ok(())
            }),
            Operation::AcceptFollower(it) => actor.and_then(|me| {
                self.reach(self.active(me)?, it.user)?;
                let edge = (it.user, me);
                if self.relations.requests.contains(&edge) {
                    self.folders.remove(&edge);
                } else if !self.follows.contains(&edge) {
                    return Err(Rejection::UserNotFound);
                }
                set(&mut self.relations.requests, edge, false);
                set(&mut self.follows, edge, true);
                Ok(())
            }),
            Operation::RemoveFollower(it) => {
                return Some(actor.and_then(|me| self.unfollow(me, it.user, (it.user, me))));
            }
            _ => return None,
        };
        Some(done.map(|()| Reply::Done))
    }

    fn remember_link(&mut self, me: UserId, it: &WithLink) {
        let link = it.link;
        let (Operation::Like(Like { video }) | Operation::AddComment(AddComment { video, .. })) =
            *it.operation
        else {
            return;
        };
        let mut videos = self.videos.iter();
        let is_current = videos.any(|it| (it.id, it.access.link) == (video, link));
        if is_current && link != 0 && self.level >= level::V0_14 {
            self.relations
                .links
                .retain(|it| (it.0, it.1) != (me, video));
            self.relations.links.push((me, video, link));
        }
    }

    pub(super) fn queue_approvals(&mut self) {
        let owners = self.relations.requests.iter().map(|it| it.1);
        self.relations.approvals = owners
            .filter(|it| !self.standing(*it).privacy.is_private)
            .collect();
    }

    /// No history has enough users for a second step of one account.
    fn approve_next(&mut self) -> Reply {
        if let Some(user) = self.relations.approvals.pop_first() {
            let standing = self.standing(user);
            if !standing.privacy.is_private && standing.state != UserState::Deleted {
                self.accept_requests(user);
            }
        }
        Reply::Done
    }

    fn accept_requests(&mut self, me: UserId) {
        self.relations.approvals.remove(&me);
        let mut edges = Vec::from_iter(self.relations.requests.extract_if(.., |it| it.1 == me));
        edges.sort_unstable();
        edges.retain(|it| self.standing(it.0).state != UserState::Deleted);
        for edge in edges {
            self.folders.remove(&edge);
            set(&mut self.follows, edge, true);
        }
    }

    fn set_privacy(&mut self, me: UserId, it: &SetPrivacy) {
        let becomes_public = self.standing(me).privacy.is_private && it.is_private == Some(false);
        if becomes_public && self.level >= level::V0_14 {
            self.accept_requests(me);
        }
        for user in self.users.iter_mut().filter(|user| user.id == me) {
            let old = &mut user.standing.privacy;
            old.is_private = it.is_private.unwrap_or(old.is_private);
            old.hides_likes = it.hides_likes.unwrap_or(old.hides_likes);
            old.messages_from = it.messages_from.unwrap_or(old.messages_from);
            old.default_audience = it.default_audience.unwrap_or(old.default_audience);
            let old = &mut old.hidden_labels;
            old.is_sensitive = it.hides_sensitive.unwrap_or(old.is_sensitive);
            old.is_ai_generated = it.hides_ai_generated.unwrap_or(old.is_ai_generated);
        }
    }

    fn check_barrier(&self, me: UserId, other: UserId) -> Result<(), Rejection> {
        if me == other {
            return Err(Rejection::CannotBlockSelf);
        }
        let is_there = self.standing(other).state != UserState::Deleted;
        is_there.then_some(()).ok_or(Rejection::UserNotFound)
    }

    /// A user that never existed counts as deleted.
    pub(in super::super) fn standing(&self, user: UserId) -> Standing {
        let missing = Standing {
            state: UserState::Deleted,
            ..Standing::default()
        };
        self.users
            .iter()
            .find(|it| it.id == user)
            .map_or(missing, |it| it.standing)
    }

    pub(super) fn active(&self, user: UserId) -> Result<UserId, Rejection> {
        let is_active = self.standing(user).state == UserState::Active;
        is_active.then_some(user).ok_or(Rejection::Suspended)
    }

    fn is_follower(&self, me: UserId, user: UserId) -> bool {
        self.follows.contains(&(me, user)) && self.active(me).is_ok()
    }

    pub(super) fn moderates(&self, viewer: Option<UserId>) -> bool {
        viewer.is_some_and(|me| self.standing(me).role != Role::User && self.active(me).is_ok())
    }

    /// Checks that `me` may follow or message `user`.
    pub(super) fn reach(&self, me: UserId, user: UserId) -> Result<(), Rejection> {
        if me != user && (self.active(user).is_err() || self.relations.blocks.contains(&(user, me)))
        {
            return Err(Rejection::UserNotFound);
        }
        if self.relations.blocks.contains(&(me, user)) {
            return Err(Rejection::Blocked);
        }
        Ok(())
    }

    /// Returns whether `viewer` finds `user` by id.
    pub(in super::super) fn finds(&self, viewer: Option<UserId>, user: UserId) -> bool {
        let is_blocked = viewer.is_some_and(|me| self.relations.blocks.contains(&(user, me)));
        self.standing(user).state != UserState::Deleted
            && (viewer == Some(user)
                || self.moderates(viewer)
                || self.active(user).is_ok() && !is_blocked)
    }

    /// Returns whether lists show `user` to `viewer`.
    pub(in super::super) fn lists(&self, viewer: Option<UserId>, user: UserId) -> bool {
        self.standing(user).state != UserState::Deleted
            && viewer.map_or(self.active(user).is_ok(), |me| {
                self.reach(me, user).is_ok()
                    || self.moderates(viewer)
                        && self.active(user).is_ok()
                        && !self.relations.blocks.contains(&(me, user))
            })
    }

    /// Returns whether lists show `me` what `sender` has sent to `me`.
    pub(in super::super) fn receives(&self, me: UserId, sender: UserId) -> bool {
        self.lists(Some(me), sender)
            || self.lists(None, sender) && !self.relations.blocks.contains(&(me, sender))
    }

    /// Returns whether `viewer` sees what `user` shows only to followers if the account is private.
    pub(in super::super) fn is_inside(&self, viewer: Option<UserId>, user: UserId) -> bool {
        let follows = viewer.is_some_and(|me| me == user || self.is_follower(me, user));
        self.lists(viewer, user) && (follows || !self.standing(user).privacy.is_private)
    }

    /// Returns whether lists show `video` to `viewer`.
    pub(in super::super) fn lists_video(&self, viewer: Option<UserId>, video: &Video) -> bool {
        self.shows(viewer, video) && !self.shows_blocked(viewer, video)
    }

    /// Returns whether the likes and the notifications of `me` show `video`.
    pub(in super::super) fn recalls(&self, me: UserId, video: &Video) -> bool {
        let link = video.access.link;
        let is_known = self.relations.links.contains(&(me, video.id, link));
        self.shows_with(Some(me), video, is_known.then_some(link))
    }

    /// Returns whether `viewer` may see `video` without a role.
    pub(in super::super) fn shows(&self, viewer: Option<UserId>, video: &Video) -> bool {
        self.shows_with(viewer, video, self.link)
    }

    fn shows_with(&self, viewer: Option<UserId>, video: &Video, shown: Option<u64>) -> bool {
        let Access {
            audience,
            state,
            link,
            ..
        } = video.access;
        let is_own = viewer == Some(video.author);
        let waits = video.has_file_with(Need::Undecided) || video.access.is_source_unavailable;
        let is_invited = match audience {
            Audience::Public => self.is_inside(viewer, video.author),
            Audience::Followers => viewer.is_some_and(|me| self.is_follower(me, video.author)),
            Audience::Friends => viewer.is_some_and(|me| {
                self.is_follower(me, video.author) && self.follows.contains(&(video.author, me))
            }),
            Audience::Unlisted => link != 0 && shown == Some(link),
            Audience::Private => false,
        };
        state != VideoState::Deleted
            && self.lists(viewer, video.author)
            && (is_own || state == VideoState::Live && is_invited && !waits)
    }

    /// Returns the video if `viewer` finds it by id.
    pub(in super::super) fn open(
        &self,
        viewer: Option<UserId>,
        id: VideoId,
    ) -> Result<&Video, Rejection> {
        let found = self
            .videos
            .iter()
            .find(|video| video.id == id)
            .filter(|video| {
                let states = (video.access.state, self.standing(video.author).state);
                let is_there = states.0 != VideoState::Deleted && states.1 != UserState::Deleted;
                let is_moderated = self.shows(None, video) || self.is_reviewable(video);
                self.shows(viewer, video) || is_there && is_moderated && self.moderates(viewer)
            });
        found.ok_or(Rejection::VideoNotFound)
    }

    /// Returns the video if `me` may like it.
    pub(super) fn usable(&self, me: UserId, id: VideoId) -> Result<&Video, Rejection> {
        let video = self.open(Some(self.active(me)?), id)?;
        let is_usable = self.shows(Some(me), video)
            && self.reach(me, video.author).is_ok()
            && !video.access.is_source_unavailable
            && video.access.state != VideoState::TakenDown;
        is_usable.then_some(video).ok_or(Rejection::VideoNotFound)
    }

    /// Checks that `me` may edit the video.
    pub(super) fn owns(&self, me: UserId, id: VideoId) -> Result<(), Rejection> {
        let is_own = self.open(Some(self.active(me)?), id)?.author == me;
        is_own.then_some(()).ok_or(Rejection::NotTheAuthor)
    }
}

pub(super) fn share(access: &mut Access, sharing: Sharing, labels: Labels) {
    access.labels.is_sensitive |= labels.is_sensitive;
    access.labels.is_ai_generated |= labels.is_ai_generated;
    access.audience = sharing.audience.unwrap_or(access.audience);
    access.comments_off = sharing.comments_off.unwrap_or(access.comments_off);
    if access.audience != Audience::Unlisted {
        access.link = 0;
    } else if access.link == 0 {
        access.link = sharing.link;
    }
}
