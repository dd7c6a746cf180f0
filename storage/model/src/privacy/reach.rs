//! What search engines, feed readers and other sites are offered. It is always a part of what guests may see.
use serde::{Deserialize, Serialize};

use crate::cluster::site;
use crate::engine::command::Reply;
use crate::engine::key::{self, Key as _};
use crate::engine::read::Read;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{SLOT_BITS, UserId, VideoId};
use crate::privacy::visibility::{Context, Labels, Viewpoint};
use crate::video::media::Status;
use crate::video::{VideoItem, feed};

/// The number of consecutive video ids in one part of the sitemap. It bounds the cost of a request.
const PART_VIDEOS: u64 = 1_000;
/// The limit of the sitemap protocol.
const PARTS_MAX: usize = 50_000;

/// The actor keeps their profile and videos from search engines, feed readers and other sites, or offers them again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitReach {
    pub is_on: bool,
}

/// Returns the setting `site.reach`; false on a members-only site.
pub fn of_site(view: &impl View) -> Result<bool, Fault> {
    Ok(
        site::value(view, &site::REACH)?.is_some_and(|it| it == "true")
            && !site::is_members_only(view)?,
    )
}

/// Returns whether `user` has opted out.
pub fn is_limited(view: &impl View, user: UserId) -> Result<bool, Fault> {
    view.has(&key::LimitedReach { user })
}

/// Returns whether neither the site nor `user` has opted out.
pub fn of_user(view: &impl View, user: UserId) -> Result<bool, Fault> {
    Ok(of_site(view)? && !is_limited(view, user)?)
}

/// Returns whether other sites may embed a video that was read for a guest. They could not show the warning of a
/// sensitive one.
pub fn is_embeddable(view: &impl View, item: &VideoItem) -> Result<bool, Fault> {
    let is_playable = *item.status() == Status::Ready
        && !item.media.as_ref().is_some_and(|it| it.is_unavailable());
    let is_limited = item.remix.as_ref().is_some_and(|it| it.is_reach_limited);
    Ok(is_playable
        && !is_limited
        && !item.access.labels.is_sensitive
        && of_user(view, item.author.id)?)
}

/// Returns whether a video belongs in feeds, in the sitemap and in the indexes of search engines.
pub fn is_listed(view: &impl View, item: &VideoItem) -> Result<bool, Fault> {
    let guest = Viewpoint::default();
    let context = Context::Feed(Labels::default());
    Ok(
        guest.sees_video(&item.access, &item.author.standing, context)
            && is_embeddable(view, item)?,
    )
}

/// Returns the first `limit` of `items` that pass [`is_listed`].
pub fn listed(
    view: &impl View,
    items: Vec<VideoItem>,
    limit: usize,
) -> Result<Vec<VideoItem>, Fault> {
    let checked = items
        .into_iter()
        .map(|it| Ok(is_listed(view, &it)?.then_some(it)));
    checked.filter_map(Result::transpose).take(limit).collect()
}

/// Returns the numbers of the sitemap's parts in which any video is stored, in ascending order.
pub fn parts(view: &impl View) -> Result<Vec<u64>, Fault> {
    let mut parts = Vec::new();
    while parts.len() < PARTS_MAX
        && let Some(video) = ids_from(view, parts.last().map_or(0, |last| last + 1)).next()
    {
        parts.push(part_of(video?));
    }
    Ok(parts)
}

/// Returns the listed videos of one part of the sitemap, oldest first.
pub fn part(view: &impl View, number: u64) -> Result<Vec<VideoItem>, Fault> {
    let ids =
        ids_from(view, number).take_while(|it| !it.as_ref().is_ok_and(|it| part_of(*it) != number));
    let ids = ids.collect::<Result<Vec<_>, _>>()?;
    let page = feed::among(view, None, ids.iter().map(|id| (id.0, *id)), ids.len())?;
    listed(view, page.items, ids.len())
}

impl LimitReach {
    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        let user = tx.actor()?;
        let key = key::LimitedReach { user };
        if tx.db.has(&key)? != self.is_on {
            // Other servers follow the review.
            crate::video::remix::review::enqueue_author(tx, user)?;
        }
        match self.is_on {
            true => tx.db.put(&key, &()),
            false => tx.db.delete(&key),
        }
        Ok(Reply::Done)
    }
}

fn part_of(video: VideoId) -> u64 {
    (video.0 >> SLOT_BITS) / PART_VIDEOS
}

fn ids_from(view: &impl View, part: u64) -> impl Iterator<Item = Result<VideoId, Fault>> {
    let from = key::VideoById::prefix(part.saturating_mul(PART_VIDEOS << SLOT_BITS));
    view.list_from::<key::VideoById>((), from)
        .map(|entry| Ok(entry?.0.video))
}
