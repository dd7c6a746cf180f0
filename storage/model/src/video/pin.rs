//! The videos that an author has pinned to the profile.
//!
//! A pin changes no other list, and grants no access: readers see it only if the profile shows them the video. Deleting a
//! video removes its pin, so the author can see and unpin every video that holds a place.
use serde::{Deserialize, Serialize};

use crate::account::user;
use crate::engine::command::Reply;
use crate::engine::key;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::page::Page;
use crate::privacy::visibility::{Context, Viewpoint};
use crate::video::{self, VideoItem};

/// The maximum number of pinned videos of one user. They fill the first row of a profile on a phone.
pub const PINS_MAX: usize = 3;

/// The author pins or unpins a video. Pinning it again keeps its place. A suspended author may only unpin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinVideo {
    pub video: VideoId,
    pub is_on: bool,
}

/// Returns the ids of all pinned videos of `user`, latest pin first. The caller applies the visibility rule.
pub fn ids(view: &impl View, user: UserId) -> Result<Vec<VideoId>, Fault> {
    Ok(view.read(&key::PinsOf { user })?.unwrap_or_default())
}

/// Returns the pinned videos of `author` that `viewer` may see, latest pin first and in one page; `None` if the user is
/// missing or hidden.
pub fn list(
    view: &impl View,
    viewer: Option<UserId>,
    author: UserId,
) -> Result<Option<Page<VideoItem>>, Fault> {
    user::list_of(view, viewer, author, Viewpoint::lists_user, || {
        let mut items = video::named_items(view, viewer, &ids(view, author)?)?;
        items.retain(|it| it.is_visible(viewer, Context::List, false));
        Ok(Page { items, next: None })
    })
}

impl PinVideo {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let Self { video, is_on } = self;
        if !is_on {
            let author = video::own(tx, video)?.author;
            remove(tx, author, video)?;
            return Ok(Reply::Done);
        }
        let user = tx.active_actor()?;
        video::own(tx, video)?;
        let mut pins = ids(&tx.db, user)?;
        if pins.contains(&video) {
            return Ok(Reply::Done);
        }
        if pins.len() >= PINS_MAX {
            return Err(Rejection::TooManyPins.into());
        }

        pins.insert(0, video);
        tx.db.put(&key::PinsOf { user }, &pins);
        Ok(Reply::Done)
    }
}

/// Unpins a video of `user`, if it is pinned.
pub(crate) fn remove(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    video: VideoId,
) -> Result<(), Fault> {
    let mut pins = ids(&tx.db, user)?;
    if !pins.contains(&video) {
        return Ok(());
    }
    pins.retain(|it| *it != video);
    match pins.is_empty() {
        true => tx.db.delete(&key::PinsOf { user }),
        false => tx.db.put(&key::PinsOf { user }, &pins),
    }
    Ok(())
}
