//! The oracle's rules for videos, likes, comments, follows and messages.
use model::account::quota::Daily;
use model::engine::command::Reply;
use model::engine::slot;
use model::error::Rejection;
use model::id::{CommentId, UserId, VideoId};
use model::privacy::visibility::{Access, MessagesFrom, VideoState};
use model::social::comment::{AddReply, DeleteComment, PostedComment};
use model::social::conversation::{Folder, MarkRead};
use model::social::message::SendMessage;
use model::time::Timestamp;
use model::video::{EditVideo, Publish};

use super::details::Details;
use super::{Comment, Expected, Message, Oracle, Video, numbered};

impl Oracle {
    pub(super) fn publish(&mut self, author: UserId, it: &Publish, stamp: Timestamp) -> Expected {
        let audience = self.standing(self.active(author)?).privacy.default_audience;
        let keys = [&it.video.key, &it.cover.key];
        let is_gone = |key: &&String| self.used.contains(*key) || self.retired.contains(*key);
        if keys.iter().any(is_gone) {
            return Err(Rejection::BlobRetired);
        }
        let remix = it.remix.map(|new| self.admit_remix(author, new));
        let remix = remix.transpose()?;
        let spent = self.site.actions.len();
        let created = it.import.as_ref().and_then(|it| it.created);
        let is_old = created.is_some_and(|it| it.0 + 7 * super::DAY_MS < self.site.now);
        self.check_storage(author, it.video.bytes)?;
        self.spend(
            author,
            [Daily::Uploads, Daily::Imports][usize::from(is_old)],
            None,
        )?;
        let state = self.admit_upload(author, it.video.sha256);
        let state = state.inspect_err(|_| self.site.actions.truncate(spent))?;
        self.used.extend(keys.into_iter().cloned());
        let video = VideoId(numbered(self.videos.len() + 1, slot::of_id(author.0)));
        let arrived = self.next_time(stamp);
        let published = created.unwrap_or(arrived).min(arrived);
        self.videos.push(Video {
            id: video,
            author,
            published,
            title: it.title.clone(),
            file: it.video.key.clone(),
            covers: vec![it.cover.key.clone()],
            media: None,
            access: Access {
                audience,
                state,
                ..Access::default()
            },
            hash: it.video.sha256,
            is_barred: false,
            arrived,
            import: it.import.as_ref().map(|it| it.key.clone()),
            schedule: None,
            is_dated: self.is_dated(author),
            details: Details::of_upload(it),
            remix,
        });
        Ok(Reply::Published { video, published })
    }

    pub(super) fn check_commenter(&self, user: UserId, video: VideoId) -> Result<(), Rejection> {
        let is_on = !self.usable(user, video)?.access.comments_off;
        is_on.then_some(()).ok_or(Rejection::CommentsOff)
    }

    pub(super) fn like(&mut self, user: UserId, video: VideoId, is_on: bool) -> Expected {
        if is_on {
            self.usable(user, video)?;
        } else if !self.likes.contains(&(user, video)) {
            self.open(Some(user), video)?;
        }
        set(&mut self.likes, (user, video), is_on);
        Ok(Reply::Done)
    }

    pub(super) fn edit_video(&mut self, actor: UserId, it: &EditVideo) -> Expected {
        self.owns(actor, it.video)?;
        let old = self.open(Some(actor), it.video)?;
        let is_wider = self.is_wider(old, it.sharing.audience);
        if is_wider && self.bars_against(it.video).any(|it| it.author == actor) {
            return Err(Rejection::FileBarred);
        }
        let is_reviewed = self.is_reviewed(actor);
        let video = self.videos.iter_mut().find(|video| video.id == it.video);
        let video = video.ok_or(Rejection::VideoNotFound)?;
        let is_changed = it.title.as_ref().is_some_and(|title| *title != video.title);
        if is_changed && is_reviewed && video.access.state == VideoState::Live {
            video.access.state = VideoState::Held;
        }
        video.title = it.title.as_ref().unwrap_or(&video.title).clone();
        if is_wider {
            self.hold_copy(it.video);
        }
        Ok(Reply::Done)
    }

    pub(super) fn add_comment(
        &mut self,
        author: UserId,
        video: VideoId,
        text: &str,
        reply_to: Option<CommentId>,
        created: Timestamp,
    ) -> Result<PostedComment, Rejection> {
        self.check_commenter(author, video)?;
        self.spend(author, Daily::Comments, Some(text))?;
        let id = CommentId(numbered(self.ever.len() + 1, slot::of_id(video.0)));
        self.ever.push((video, id));
        let text = text.to_owned();
        self.comments.push(Comment {
            id,
            video,
            author,
            text: text.clone(),
            reply_to,
        });
        Ok(PostedComment {
            id,
            video,
            author,
            text,
            created,
        })
    }

    pub(super) fn add_reply(
        &mut self,
        author: UserId,
        it: &AddReply,
        stamp: Timestamp,
    ) -> Expected {
        self.check_commenter(author, it.video)?;
        let is_target = |comment: &&Comment| comment.id == it.reply_to && comment.video == it.video;
        let target = self
            .comments
            .iter()
            .find(is_target)
            .ok_or(Rejection::CommentNotFound)?;
        let reply_to = target.reply_to.unwrap_or(target.id);
        let mut both = self
            .comments
            .iter()
            .filter(|it| [target.id, reply_to].contains(&it.id));
        if both.any(|it| self.reach(author, it.author).is_err()) {
            return Err(Rejection::CommentNotFound);
        }
        let comment = self.add_comment(author, it.video, &it.text, Some(reply_to), stamp)?;
        Ok(Reply::Replied { comment, reply_to })
    }

    pub(super) fn mark_read(&mut self, user: UserId, it: &MarkRead) -> Expected {
        self.check_chat(user, it.peer)?;
        for message in &mut self.messages {
            let is_marked = it.up_to.is_none_or(|last| message.id <= last);
            message.is_unread &= !(is_marked && (message.from, message.to) == (it.peer, user));
        }
        Ok(Reply::Done)
    }

    pub(super) fn delete_comment(&mut self, actor: UserId, it: &DeleteComment) -> Expected {
        let is_it = |comment: &Comment| comment.id == it.comment && comment.video == it.video;
        let index = self.comments.iter().position(is_it);
        let index = index.ok_or(Rejection::CommentNotFound)?;
        let author = self.comments[index].author;
        let video = self.open(Some(actor), it.video);
        if author != actor && !video.as_ref().is_ok_and(|video| video.author == actor) {
            return Err(match video.is_ok() && self.reach(actor, author).is_ok() {
                true => Rejection::NotTheAuthor,
                false => Rejection::CommentNotFound,
            });
        }
        self.comments.remove(index);
        self.comments
            .retain(|reply| reply.reply_to != Some(it.comment));
        Ok(Reply::Done)
    }

    pub(super) fn follow(&mut self, actor: UserId, user: UserId) -> Expected {
        if self.active(actor)? == user {
            return Err(Rejection::CannotFollowSelf);
        }
        self.reach(actor, user)?;
        let is_allowed = self.is_inside(Some(actor), user);
        if is_allowed && !self.follows.contains(&(actor, user)) {
            self.folders.remove(&(actor, user));
        }
        set(&mut self.follows, (actor, user), is_allowed);
        set(&mut self.relations.requests, (actor, user), !is_allowed);
        Ok(Reply::Done)
    }

    /// Removes the follow or request `edge` between `actor` and `other`.
    pub(super) fn unfollow(
        &mut self,
        actor: UserId,
        other: UserId,
        edge: (UserId, UserId),
    ) -> Expected {
        if actor == other {
            return Err(Rejection::CannotFollowSelf);
        }
        let exists = self.follows.contains(&edge) || self.relations.requests.contains(&edge);
        if !exists && !self.finds(Some(actor), other) {
            return Err(Rejection::UserNotFound);
        }
        set(&mut self.follows, edge, false);
        set(&mut self.relations.requests, edge, false);
        Ok(Reply::Done)
    }

    /// Returns whether the setting of `user` admits messages from `sender`.
    pub(super) fn accepts(&self, user: UserId, sender: UserId) -> bool {
        match self.standing(user).privacy.messages_from {
            MessagesFrom::Everyone => true,
            MessagesFrom::Following => self.follows.contains(&(user, sender)),
            MessagesFrom::Nobody => false,
        }
    }

    pub(super) fn check_sender(&self, from: UserId, to: UserId) -> Result<(), Rejection> {
        if self.active(from)? == to {
            return Err(Rejection::CannotMessageSelf);
        }
        if to.is_group() {
            return self.check_chat(from, to);
        }
        self.reach(from, to)?;
        if !self.accepts(to, from) {
            return Err(Rejection::MessagesRestricted);
        }
        let only = self.settings.get("chat.friends_only");
        if only.is_some_and(|only| only == "true") && !self.are_friends(from, to) {
            return Err(Rejection::FriendsOnly);
        }
        if !self.is_import && !self.accepts(from, to) {
            return Err(Rejection::OwnMessagesRestricted);
        }
        Ok(())
    }

    pub(super) fn send(&mut self, from: UserId, it: &SendMessage, stamp: Timestamp) -> Expected {
        let to = it.to;
        self.check_sender(from, to)?;
        let seen = self.seen(from, to);
        let may_quote = |id| seen.iter().any(|it| it.id == id && it.is_ordinary);
        if !it.reply_to.is_none_or(may_quote) {
            return Err(Rejection::MessageNotFound);
        }
        if self.between(from, to).is_empty() {
            self.spend(from, Daily::Conversations, None)?;
            if !self.is_import && !self.follows.contains(&(to, from)) {
                self.folders.insert((to, from), Folder::Requests);
            }
        }
        self.folders.remove(&(from, to));
        if !self.is_import && !it.keeps_unread {
            for message in &mut self.messages {
                message.is_unread &= (message.from, message.to) != (to, from);
            }
        }
        let message = self.append_message(from, to, stamp);
        message.text.clone_from(&it.text);
        message.has_content = !it.text.is_empty() || it.video.is_some();
        Ok(Reply::Sent {
            message: message.id,
            created: message.created,
        })
    }

    pub(in super::super) fn are_friends(&self, one: UserId, other: UserId) -> bool {
        self.follows.contains(&(one, other)) && self.follows.contains(&(other, one))
    }

    /// Returns the friends of `user`, latest friendship first.
    pub(in super::super) fn friends(&self, user: UserId) -> Vec<UserId> {
        let completes = |&(index, &(from, to)): &(usize, &(UserId, UserId))| {
            (from == user || to == user) && self.follows[..index].contains(&(to, from))
        };
        let edges = self.follows.iter().enumerate().rev().filter(completes);
        edges
            .map(|(_, &(from, to))| if from == user { to } else { from })
            .collect()
    }

    /// Returns the messages between two users, or those of the group `other`.
    pub(in super::super) fn between(&self, one: UserId, other: UserId) -> Vec<&Message> {
        let is_theirs = |it: &&Message| {
            ((it.from == one || other.is_group()) && it.to == other)
                || (it.from == other && it.to == one)
        };
        self.messages.iter().filter(is_theirs).collect()
    }

    pub(in super::super) fn videos(&self) -> &[Video] {
        &self.videos
    }

    pub(in super::super) fn comments(&self) -> &[Comment] {
        &self.comments
    }

    /// Returns every comment that ever existed, with its video.
    pub(in super::super) fn comments_ever(&self) -> &[(VideoId, CommentId)] {
        &self.ever
    }

    pub(in super::super) fn likes(&self) -> &[(UserId, VideoId)] {
        &self.likes
    }

    pub(in super::super) fn follows(&self) -> &[(UserId, UserId)] {
        &self.follows
    }
}

/// Adds an edge at the end unless it is there, or removes it.
pub(in super::super) fn set<T: PartialEq>(edges: &mut Vec<T>, edge: T, is_on: bool) {
    if !is_on {
        edges.retain(|other| *other != edge);
    } else if !edges.contains(&edge) {
        edges.push(edge);
    }
}
