//! Bookmarks, which only their owner sees, and reposts, which appear in the followers' feeds.
//!
//! Both are stored only under their user. Those of a deleted video stay, and the visibility rule hides them.
use serde::{Deserialize, Serialize};

use crate::account::quota;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Key, Newest};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{UserId, VideoId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::link;
use crate::privacy::visibility::{self, Context, Labels, VideoRef};
use crate::video::{self, VideoItem, following};

/// The order of variants is the log's format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Collection {
    Bookmarks,
    Reposts,
}

/// The positions of a video in a user's two collections. Zero: it is not in that one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    pub bookmark: u64,
    pub repost: u64,
}

/// The actor adds a video to a collection, or removes it. Doing either twice changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetSaved {
    pub collection: Collection,
    pub video: VideoId,
    pub is_on: bool,
}

/// Returns the videos in a collection of `user` that the user may see, latest first. The sort key is the position.
pub fn list(
    view: &impl View,
    user: UserId,
    collection: Collection,
    after: Option<u64>,
    limit: usize,
) -> Result<Page<VideoItem>, Fault> {
    let viewer = Some(user);
    let context = Context::List;
    let may_follow = true;
    let filter = Filter::new(
        viewer,
        Rule::Videos {
            context,
            may_follow,
        },
        limit,
    );
    let resolve = |batch: Vec<VideoRef>| {
        let ids: Vec<_> = batch.iter().map(|it| it.id).collect();
        let items = video::named_items(view, viewer, &ids)?
            .into_iter()
            .zip(batch);
        let shown = items.filter(|(item, saved)| is_listed(user, item, *saved));
        Ok(shown.map(|(item, _)| item).collect())
    };
    match collection {
        Collection::Bookmarks => {
            let after = after.map(|it| key::BookmarkBy {
                user,
                position: Newest(it),
            });
            Page::collect(
                scan(view, filter, user, after, |key| key.position),
                limit,
                resolve,
            )
        }
        Collection::Reposts => Page::collect(reposts(view, filter, user, after), limit, resolve),
    }
}

/// Returns whether a bookmark of `user` is missing from the list because it lacks the current link of its video.
pub fn is_bookmark_expired(
    view: &impl View,
    user: UserId,
    item: &VideoItem,
    saved: Saved,
) -> Result<bool, Fault> {
    if saved.bookmark == 0 || item.access.link == 0 {
        return Ok(false);
    }
    let position = Newest(saved.bookmark);
    let stored = view.read(&key::BookmarkBy { user, position })?;
    Ok(stored.is_some_and(|it| !is_listed(user, item, it)))
}

fn is_listed(user: UserId, item: &VideoItem, saved: VideoRef) -> bool {
    item.is_visible(
        Some(user),
        Context::List,
        saved.link == Some(item.access.link),
    )
}

/// Scans the reposts of `user` with their positions, latest first.
pub(crate) fn reposts(
    view: &impl View,
    filter: Filter,
    user: UserId,
    after: Option<u64>,
) -> impl Iterator<Item = Result<(u64, VideoRef), Fault>> {
    let after = after.map(|it| key::RepostBy {
        user,
        position: Newest(it),
    });
    scan(view, filter, user, after, |key| key.position)
}

fn scan<K: Key<Value = VideoRef>>(
    view: &impl View,
    filter: Filter,
    user: UserId,
    after: Option<K>,
    position: fn(&K) -> Newest<u64>,
) -> impl Iterator<Item = Result<(u64, VideoRef), Fault>> {
    // The filter knows no links.
    let listed = filter.scan(view, user, after, |_, video| match video.link {
        None => Subject::Video(video.id),
        Some(_) => Subject::Listed(true),
    });
    listed.map(move |entry| entry.map(|(key, video)| (position(&key).0, video)))
}

/// Removes a video from a collection. Returns whether it was in it.
pub(crate) fn remove(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    collection: Collection,
    video: VideoId,
) -> Result<bool, Fault> {
    let key = key::SavedOf { user, video };
    let mut saved = tx.db.read(&key)?.unwrap_or_default();
    let position = Newest(std::mem::take(saved.position(collection)));
    match collection {
        _ if position.0 == 0 => return Ok(false),
        Collection::Bookmarks => tx.db.delete(&key::BookmarkBy { user, position }),
        Collection::Reposts => tx.db.delete(&key::RepostBy { user, position }),
    }
    match saved == Saved::default() {
        true => tx.db.delete(&key),
        false => tx.db.put(&key, &saved),
    }
    Ok(true)
}

impl Saved {
    fn position(&mut self, collection: Collection) -> &mut u64 {
        match collection {
            Collection::Bookmarks => &mut self.bookmark,
            Collection::Reposts => &mut self.repost,
        }
    }
}

impl SetSaved {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let video = self.video;
        if !self.is_on {
            // An entry can be removed even if its video is hidden now.
            if !remove(tx, user, self.collection, video)? {
                tx.visible_video(user, video, Context::Direct)?;
            }
            return Ok(Reply::Done);
        }
        let key = key::SavedOf { user, video };
        let mut saved = tx.db.read(&key)?.unwrap_or_default();
        match self.collection {
            Collection::Bookmarks => bookmark(tx, user, video, &mut saved.bookmark)?,
            Collection::Reposts => repost(tx, user, video, &mut saved.repost)?,
        }
        tx.db.put(&key, &saved);
        Ok(Reply::Done)
    }
}

/// A bookmark keeps the link of an unlisted video, and so ends with that link.
fn bookmark(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    id: VideoId,
    position: &mut u64,
) -> Result<(), Error> {
    let record = tx.visible_video(user, id, Context::List)?;
    link::remember(tx, user, id, &record);
    let link = Some(record.access.link).filter(|it| *it != 0);
    if *position == 0 {
        *position = tx.next_sequence();
    }
    let position = Newest(*position);
    tx.db
        .put(&key::BookmarkBy { user, position }, &VideoRef { id, link });
    Ok(())
}

fn repost(
    tx: &mut Transaction<'_, impl View>,
    user: UserId,
    id: VideoId,
    position: &mut u64,
) -> Result<(), Error> {
    let author = tx
        .visible_video(tx.active_actor()?, id, Context::Interaction)?
        .author;
    if author == user
        || visibility::video(&tx.db, None, id, Context::Feed(Labels::default()))?.is_none()
    {
        return Err(Rejection::CannotRepost.into());
    }
    if *position == 0 {
        quota::spend_as_new(tx, user, "")?;
        *position = following::repost_position(tx.totals.videos, tx.next_sequence());
        tx.db.put(
            &key::RepostBy {
                user,
                position: Newest(*position),
            },
            &id.into(),
        );
        tx.emit(Event::Reposted {
            user,
            position: *position,
        });
    }
    Ok(())
}
