//! The oracle's rules for bookmarks and reposts.
use model::engine::command::Reply;
use model::error::Rejection;
use model::id::UserId;
use model::social::saved::{Collection, SetSaved};

use super::{Expected, Oracle, set};

impl Oracle {
    pub(super) fn set_saved(
        &mut self,
        me: UserId,
        &SetSaved {
            collection,
            video,
            is_on,
        }: &SetSaved,
    ) -> Expected {
        let is_in = match collection {
            Collection::Bookmarks => self.bookmarks.contains(&(me, video)),
            Collection::Reposts => self.reposts.iter().any(|it| (it.0, it.1) == (me, video)),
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
            Collection::Bookmarks => set(&mut self.bookmarks, (me, video), is_on),
            Collection::Reposts if is_on && !is_in => {
                self.reposts.push((me, video, self.videos.len()));
            }
            Collection::Reposts => self
                .reposts
                .retain(|it| is_on || (it.0, it.1) != (me, video)),
        }
        Ok(Reply::Done)
    }
}
