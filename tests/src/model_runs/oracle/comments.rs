//! The oracle's rules for likes, edits and pins of comments.
use model::account::quota::Daily;
use model::engine::command::Reply;
use model::error::Rejection;
use model::id::{CommentId, UserId, VideoId};
use model::social::comment::change::{EditComment, LikeComment, PinComment};

use super::{Comment, Expected, Oracle, set};

impl Oracle {
    pub(super) fn like_comment(
        &mut self,
        me: UserId,
        &LikeComment {
            video,
            comment,
            is_on,
        }: &LikeComment,
    ) -> Expected {
        if is_on || !self.comment_likes.contains(&(me, video, comment)) {
            self.usable(me, video)?;
            self.visible_comment(me, video, comment)?;
        }
        set(&mut self.comment_likes, (me, video, comment), is_on);
        Ok(Reply::Done)
    }

    pub(super) fn edit_comment(&mut self, me: UserId, it: &EditComment) -> Expected {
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
            return Ok(Reply::Done);
        }
        self.spend(me, Daily::Comments, Some(&it.text))?;
        self.visible_comment(me, it.video, it.comment)?
            .text
            .clone_from(&it.text);
        self.pins
            .retain(|pin| is_host || *pin != (it.video, it.comment));
        Ok(Reply::Done)
    }

    pub(super) fn pin_comment(
        &mut self,
        me: UserId,
        &PinComment {
            video,
            comment,
            is_on,
        }: &PinComment,
    ) -> Expected {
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
        self.pins.retain(|it| !is_on || it.0 != video);
        set(&mut self.pins, (video, comment), is_on);
        Ok(Reply::Done)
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
}
