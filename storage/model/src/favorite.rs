//! Likes of videos.
//!
//! A like is stored twice. The key by video and user tells whether the user likes the video, and
//! gives the number of likes. The other key is in the user's list. Three counters change: that of
//! the video, of the user, and of the video's author.
use serde::{Deserialize, Serialize};

use crate::command::Reply;
use crate::error::{Error, Fault, Rejection};
use crate::event::Event;
use crate::id::{UserId, VideoId};
use crate::key::{self, Newest};
use crate::level;
use crate::read::Read;
use crate::transaction::{RuleResult, Transaction, down, up};
use crate::user;
use crate::video::{self, VideoItem};
use crate::view::View;

/// The actor likes a video. Liking twice changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Like {
    pub video: VideoId,
}

/// The actor no longer likes a video. Unliking twice changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unlike {
    pub video: VideoId,
}

/// Returns the videos that `user` likes, latest like first; `None` when there is no such user.
///
/// `after` is the last video of the previous page. If that like was removed, the list continues from
/// its former position. If it has no [`place`], the list starts from the beginning.
///
/// # Errors
/// [`Fault`] when the state cannot be read.
pub fn liked_by(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
    after: Option<VideoId>,
    limit: usize,
) -> Result<Option<Vec<VideoItem>>, Fault> {
    if !user::exists(view, user)? {
        return Ok(None);
    }
    let place = match after {
        Some(video) => place(view, user, video)?,
        None => None,
    };
    let after = place.map(|sequence| key::FavoriteBy {
        user,
        sequence: Newest(sequence),
    });
    let listed = view
        .list::<key::FavoriteBy>(user, after.as_ref())
        .take(limit);
    let videos = listed.map(|entry| entry.map(|(_, video)| video));
    let videos = videos.collect::<Result<Vec<_>, _>>()?;
    video::named_items(view, viewer, &videos).map(Some)
}

/// Returns the sequence number that positions the like in the user's list, even if it was removed.
/// `None` if it never existed, or was removed before [`level::LIST_PLACES`].
///
/// # Errors
/// [`Fault`] when the state cannot be read.
pub fn place(view: &impl View, user: UserId, video: VideoId) -> Result<Option<u64>, Fault> {
    let standing = view.read(&key::Favorite { video, user })?;
    if standing.is_some() {
        return Ok(standing);
    }
    view.read(&key::FavoriteEnded { video, user })
}

impl Like {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        let video = self.video;
        let user = at.actor()?;
        let author = author_of(at, video)?;
        let edge = key::Favorite { video, user };
        // The next lines overwrite this key, so the engine need not cache this read.
        if at.db.read_once(&edge)?.is_some() {
            return Ok(Reply::Done);
        }

        let sequence = at.next_sequence();
        at.db.put(&edge, &sequence);
        at.db.put(
            &key::FavoriteBy {
                user,
                sequence: Newest(sequence),
            },
            &video,
        );
        count(at, video, user, author, up)?;
        at.emit(Event::Liked { user, video });
        Ok(Reply::Done)
    }
}

impl Unlike {
    pub(crate) fn apply(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
        let video = self.video;
        let user = at.actor()?;
        let author = author_of(at, video)?;
        let edge = key::Favorite { video, user };
        let Some(sequence) = at.db.read_once(&edge)? else {
            return Ok(Reply::Done);
        };

        at.db.delete(&edge);
        at.db.delete(&key::FavoriteBy {
            user,
            sequence: Newest(sequence),
        });
        if at.totals.level >= level::LIST_PLACES {
            at.db.put(&key::FavoriteEnded { video, user }, &sequence);
        }
        count(at, video, user, author, down)?;
        at.emit(Event::Unliked { user, video });
        Ok(Reply::Done)
    }
}

fn author_of(at: &Transaction<'_, impl View>, video: VideoId) -> Result<UserId, Error> {
    let record = at.db.read(&key::VideoById { video })?;
    Ok(record.ok_or(Rejection::VideoNotFound)?.author)
}

fn count(
    at: &mut Transaction<'_, impl View>,
    video: VideoId,
    user: UserId,
    author: UserId,
    step: fn(&mut u64) -> Result<(), Fault>,
) -> Result<(), Fault> {
    at.count_video(video, |counts| step(&mut counts.favorite_count))?;
    at.count_user(user, |counts| step(&mut counts.favorite_count))?;
    at.count_user(author, |counts| step(&mut counts.total_favorited))
}
