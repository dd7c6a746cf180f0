//! The oracle's rules for pinned videos.
use model::engine::command::Reply;
use model::error::Rejection;
use model::id::UserId;
use model::privacy::visibility::VideoState;
use model::video::pin::PinVideo;

use super::{Expected, Oracle, Video, set};

impl Oracle {
    /// Returns the pinned videos of `author`, latest pin first.
    pub(in super::super) fn pins_of(&self, author: UserId) -> Vec<&Video> {
        let find = |id| self.videos.iter().find(|it| it.id == id);
        let pinned = self.pinned_videos.iter().rev().copied().filter_map(find);
        pinned
            .filter(|it| it.author == author && it.access.state != VideoState::Deleted)
            .collect()
    }

    pub(super) fn pin_video(&mut self, me: UserId, it: &PinVideo) -> Expected {
        if it.is_on {
            self.owns(me, it.video)?;
        } else if self.open(Some(me), it.video)?.author != me {
            return Err(Rejection::NotTheAuthor);
        }
        let is_new = it.is_on && !self.pinned_videos.contains(&it.video);
        if is_new && self.pins_of(me).len() == 3 {
            return Err(Rejection::TooManyPins);
        }
        set(&mut self.pinned_videos, it.video, it.is_on);
        Ok(Reply::Done)
    }
}
