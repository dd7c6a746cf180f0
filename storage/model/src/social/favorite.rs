//! Likes of videos.
//!
//! A like is stored twice. The key by video and user tells whether the user likes the video, and
//! gives the number of likes. The other key is in the user's list. Three counters change: that of
//! the video, of the user, and of the video's author.
use serde::{Deserialize, Serialize};

use crate::account::user;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction, down, up};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::link;
use crate::privacy::visibility::{Context, Viewpoint};
use crate::social::notification;
use crate::video::{self, VideoItem};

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

/// Returns the videos that `user` likes and `viewer` may see, latest like first; `None` if the user is missing
/// or hidden. Only the user's own list has the unlisted videos whose [`link`] that user knows.
///
/// The sort key is the like's [`place`].
pub fn liked_by(
    view: &impl View,
    viewer: Option<UserId>,
    user: UserId,
    after: Option<u64>,
    limit: usize,
) -> Result<Option<Page<VideoItem>>, Fault> {
    let after = after.map(|sequence| key::FavoriteBy {
        user,
        sequence: Newest(sequence),
    });
    user::list_of(view, viewer, user, Viewpoint::sees_likes, || {
        let is_own = viewer == Some(user);
        let rule = match is_own {
            true => Rule::OwnLikes,
            false => Rule::Videos {
                context: Context::List,
                may_follow: true,
            },
        };
        let listed = Filter::new(viewer, rule, limit)
            .scan(view, user, after, |_, video| Subject::Video(*video));
        let videos = listed.map(|entry| entry.map(|(key, video)| (key.sequence.0, video)));
        Page::collect(videos, limit, |ids| {
            let mut shown = Vec::with_capacity(ids.len());
            for item in video::named_items(view, viewer, &ids)? {
                let has_link = is_own && link::is_known(view, user, item.id, &item.access)?;
                if item.is_visible(viewer, Context::List, has_link) {
                    shown.push(item);
                }
            }
            Ok(shown)
        })
    })
}

/// Returns the sequence number that positions the like in the user's list, even if it was removed.
/// `None` if it never existed.
pub fn place(view: &impl View, user: UserId, video: VideoId) -> Result<Option<u64>, Fault> {
    let standing = view.read(&key::Favorite { video, user })?;
    if standing.is_some() {
        return Ok(standing);
    }
    view.read(&key::FavoriteEnded { video, user })
}

impl Like {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let video = self.video;
        let user = tx.active_actor()?;
        let record = tx.visible_video(user, video, Context::Interaction)?;
        let author = record.author;
        link::remember(tx, user, video, &record);
        let edge = key::Favorite { video, user };
        // The next lines overwrite this key, so the engine need not cache this read.
        if tx.db.read_once(&edge)?.is_some() {
            return Ok(Reply::Done);
        }

        let sequence = tx.next_sequence();
        tx.db.put(&edge, &sequence);
        tx.db.put(
            &key::FavoriteBy {
                user,
                sequence: Newest(sequence),
            },
            &video,
        );
        count(tx, video, user, author, up)?;
        tx.emit(Event::Liked { user, video });
        notification::liked(tx, user, video, author)?;
        Ok(Reply::Done)
    }
}

impl Unlike {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let video = self.video;
        let user = tx.actor()?;
        // A like can be removed even if its video is hidden now.
        let Some(sequence) = remove(tx, user, video)? else {
            tx.visible_video(user, video, Context::Direct)?;
            return Ok(Reply::Done);
        };
        if tx.has(level::LIST_PLACES) {
            tx.db.put(&key::FavoriteEnded { video, user }, &sequence);
        }
        Ok(Reply::Done)
    }
}

/// Removes a like if it exists, and returns its [`place`]. It stores no `FavoriteEnded`.
pub(crate) fn remove(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    video: VideoId,
) -> Result<Option<u64>, Fault> {
    let edge = key::Favorite { video, user };
    let Some(sequence) = tx.db.read_once(&edge)? else {
        return Ok(None);
    };
    let record = tx.db.read(&key::VideoById { video })?;
    let record = record.ok_or_else(|| Fault(format!("video {video} is liked but not stored")))?;
    tx.db.delete(&edge);
    tx.db.delete(&key::FavoriteBy {
        user,
        sequence: Newest(sequence),
    });
    count(tx, video, user, record.author, down)?;
    tx.emit(Event::Unliked { user, video });
    Ok(Some(sequence))
}

fn count(
    tx: &mut Transaction<'_, impl View>,
    video: VideoId,
    user: UserId,
    author: UserId,
    step: fn(&mut u64) -> Result<(), Fault>,
) -> Result<(), Fault> {
    tx.count_video(video, |counts| step(&mut counts.favorite_count))?;
    tx.count_user(user, |counts| step(&mut counts.favorite_count))?;
    tx.count_user(author, |counts| step(&mut counts.total_favorited))
}
