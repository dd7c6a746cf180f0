//! The oracle's rules for bookmarks, reposts, and changes to comments and messages.
use model::account::quota::Daily;
use model::engine::command::{Operation, Reply};
use model::error::Rejection;
use model::id::{CommentId, UserId, VideoId};
use model::social::comment::change::{EditComment, LikeComment, PinComment};
use model::social::conversation::Folder;
use model::social::saved::{Collection, SetSaved};

use super::{Comment, Expected, Oracle, set};

type Done = Result<(), Rejection>;

/// Oldest first.
#[derive(Debug, Default)]
pub(in super::super) struct Everyday {
    pub(in super::super) bookmarks: Vec<(UserId, VideoId)>,
    /// Each with the number of videos at its time.
    pub(in super::super) reposts: Vec<(UserId, VideoId, usize)>,
    pub(in super::super) comment_likes: Vec<(UserId, VideoId, CommentId)>,
    pub(in super::super) pins: Vec<(VideoId, CommentId)>,
    /// By user and peer.
    pub(super) folders: std::collections::BTreeMap<(UserId, UserId), Folder>,
}

impl Oracle {
    /// Returns `None` for other operations.
    pub(super) fn act_on_everyday(
        &mut self,
        operation: &Operation,
        actor: &Result<UserId, Rejection>,
    ) -> Option<Expected> {
        let actor = actor.clone();
        let done = match operation {
            Operation::SetSaved(it) => actor.and_then(|me| self.set_saved(me, it)),
            Operation::MuteWords(_) => actor.map(drop),
            Operation::LikeComment(it) => actor.and_then(|me| self.like_comment(me, it)),
            Operation::EditComment(it) => actor.and_then(|me| self.edit_comment(me, it)),
            Operation::PinComment(it) => actor.and_then(|me| self.pin_comment(me, it)),
            Operation::DeleteMessage(it) => actor.and_then(|me| {
                let sent = self
                    .messages
                    .iter_mut()
                    .find(|sent| (sent.from, sent.to, sent.id) == (me, it.to, it.message));
                sent.map(|it| (it.text, it.is_unread) = (String::new(), false))
                    .ok_or(Rejection::MessageNotFound)
            }),
            Operation::ResolveMessageRequest(it) => actor.and_then(|me| {
                if self.between(me, it.peer).is_empty()
                    || !(self.finds(Some(me), it.peer) || self.finds(None, it.peer))
                {
                    return Err(Rejection::UserNotFound);
                }
                let folder = if it.is_accepted {
                    Folder::Accepted
                } else {
                    Folder::Declined
                };
                self.everyday.folders.insert((me, it.peer), folder);
                Ok(())
            }),
            _ => return None,
        };
        Some(done.map(|()| Reply::Done))
    }

    pub(in super::super) fn folder(&self, user: UserId, peer: UserId) -> Folder {
        self.everyday
            .folders
            .get(&(user, peer))
            .copied()
            .unwrap_or_default()
    }

    fn set_saved(
        &mut self,
        me: UserId,
        &SetSaved {
            collection,
            video,
            is_on,
        }: &SetSaved,
    ) -> Done {
        let is_in = match collection {
            Collection::Bookmarks => self.everyday.bookmarks.contains(&(me, video)),
            Collection::Reposts => self
                .everyday
                .reposts
                .iter()
                .any(|it| (it.0, it.1) == (me, video)),
        };
        match (collection, is_on) {
            (_, false) if is_in => {}
            (_, false) => drop(self.open(Some(me), video)?),
            (Collection::Bookmarks, true) if self.shows(Some(me), self.open(Some(me), video)?) => {}
            (Collection::Bookmarks, true) => return Err(Rejection::VideoNotFound),
            (Collection::Reposts, true) => {
                let it = self.usable(me, video)?;
                if it.author == me || !it.access.is_published() || !self.is_inside(None, it.author)
                {
                    return Err(Rejection::CannotRepost);
                }
            }
        }
        match collection {
            Collection::Bookmarks => set(&mut self.everyday.bookmarks, (me, video), is_on),
            Collection::Reposts if is_on && !is_in => {
                self.everyday.reposts.push((me, video, self.videos.len()));
            }
            Collection::Reposts => self
                .everyday
                .reposts
                .retain(|it| is_on || (it.0, it.1) != (me, video)),
        }
        Ok(())
    }

    fn visible_comment(
        &mut self,
        me: UserId,
        video: VideoId,
        id: CommentId,
    ) -> Result<&mut Comment, Rejection> {
        let index = self
            .comments
            .iter()
            .position(|it| (it.video, it.id) == (video, id) && self.reach(me, it.author).is_ok());
        index
            .map(|it| &mut self.comments[it])
            .ok_or(Rejection::CommentNotFound)
    }

    fn like_comment(
        &mut self,
        me: UserId,
        &LikeComment {
            video,
            comment,
            is_on,
        }: &LikeComment,
    ) -> Done {
        if is_on || !self.everyday.comment_likes.contains(&(me, video, comment)) {
            self.usable(me, video)?;
            self.visible_comment(me, video, comment)?;
        }
        set(
            &mut self.everyday.comment_likes,
            (me, video, comment),
            is_on,
        );
        Ok(())
    }

    fn edit_comment(&mut self, me: UserId, it: &EditComment) -> Done {
        self.check_commenter(me, it.video)?;
        let is_host = self.usable(me, it.video)?.author == me;
        let old = self.visible_comment(me, it.video, it.comment)?;
        let is_same = old.text == it.text;
        match (old.author == me, old.reply_to) {
            (false, _) => return Err(Rejection::NotTheAuthor),
            (true, Some(parent)) => drop(self.visible_comment(me, it.video, parent)?),
            (true, None) => {}
        }
        if is_same {
            return Ok(());
        }
        self.spend(me, Daily::Comments, Some(&it.text))?;
        self.visible_comment(me, it.video, it.comment)?
            .text
            .clone_from(&it.text);
        self.everyday
            .pins
            .retain(|pin| is_host || *pin != (it.video, it.comment));
        Ok(())
    }

    fn pin_comment(
        &mut self,
        me: UserId,
        &PinComment {
            video,
            comment,
            is_on,
        }: &PinComment,
    ) -> Done {
        let it = self.open(Some(me), video)?;
        if it.author != me {
            return Err(Rejection::NotTheAuthor);
        }
        if is_on
            && self
                .visible_comment(self.active(me)?, video, comment)?
                .reply_to
                .is_some()
        {
            return Err(Rejection::CannotPinReply);
        }
        self.everyday.pins.retain(|it| !is_on || it.0 != video);
        set(&mut self.everyday.pins, (video, comment), is_on);
        Ok(())
    }
}
