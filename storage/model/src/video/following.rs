//! The feed of followed users: their videos and their reposts, newest first.
//!
//! Both are ordered by a *position*. Its high half is the number of videos that had been published, and its low half is
//! zero for a video, and orders the reposts between two videos. A video that its schedule has published has a
//! position like a repost. Imports have none.
use std::collections::{BTreeMap, BinaryHeap};

use crate::engine::key::{self, Newest};
use crate::engine::read::Read as _;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{SLOT_BITS, UserId, VideoId};
use crate::page::Page;
use crate::page::filter::{Filter, Subject};
use crate::privacy::block;
use crate::privacy::visibility::{self, Context, Viewpoint};
use crate::social::saved;
use crate::video::dates::{self, Entries};
use crate::video::{self, VideoItem, feed};

/// A page keeps this many scans open, because each holds memory of the engine. The others continue with a new seek.
const OPEN_MAX: usize = 256;
/// Set in the sort key of a repost or a scheduled video, which is its position. That of another video is its id.
const REPOST: u64 = 1 << 63;

/// The videos or the reposts of one user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    /// No entry has a higher position. The list is read only once the page has reached it, so callers should lower it
    /// as far as they know.
    pub bound: u64,
    pub user: UserId,
    pub is_reposts: bool,
}

impl Source {
    /// Returns the sort key of `video`, which is at this source's bound.
    fn sort_key(self, video: VideoId) -> u64 {
        if self.bound == position(video) {
            video.0
        } else {
            self.bound | REPOST
        }
    }
}

/// The reposts that earlier pages and this one have shown, with their users, oldest first.
pub type Reposts = Vec<(VideoId, UserId)>;

/// Returns the position of a video.
#[must_use]
pub fn position(video: VideoId) -> u64 {
    video.0 >> SLOT_BITS << 32
}

/// Returns the position of a repost, from the [`crate::engine::record::Totals`] at its time.
pub(crate) fn repost_position(videos: u64, sequence: u64) -> u64 {
    (videos << 32) + sequence % u64::from(u32::MAX) + 1
}

/// Returns the lists of all users that `viewer` follows.
pub fn sources(view: &impl View, viewer: UserId) -> Result<Vec<Source>, Fault> {
    let mut sources = Vec::new();
    for entry in view.list::<key::Following>(viewer, None) {
        let bound = u64::MAX;
        let user = entry?.1;
        sources.extend([false, true].map(|is_reposts| Source {
            bound,
            user,
            is_reposts,
        }));
    }
    Ok(sources)
}

/// Returns the page of `sources` after the sort key `after`. It omits the videos in `reposts`, and appends to them.
pub fn page(
    view: &impl View,
    viewer: UserId,
    sources: Vec<Source>,
    reposts: &mut Reposts,
    after: Option<u64>,
    limit: usize,
) -> Result<Page<VideoItem>, Fault> {
    let hidden = feed::hidden_labels(view, Some(viewer))?;
    // Only what everybody may see can be reposted.
    let context = |is_repost| {
        if is_repost {
            Context::Feed(hidden)
        } else {
            Context::Following(hidden)
        }
    };
    let open = |source: Source, after| {
        let filter = Filter {
            unchecked: 2,
            ..feed::filter(Some(viewer), context(source.is_reposts), limit)
        };
        entries(view, filter, source, after)
    };
    let heads = sources.into_iter().map(|it| (it, None));
    let mut heads = BinaryHeap::from_iter(heads);
    let mut lists = BTreeMap::new();
    let mut next = || {
        while let Some((source, video)) = heads.pop() {
            if video.is_none() && !is_shown(view, viewer, source)? {
                continue;
            }
            if lists.len() > OPEN_MAX {
                lists.clear();
            }
            let key = video.map(|it| source.sort_key(it));
            let list = lists
                .entry((source.user, source.is_reposts))
                .or_insert_with(|| open(source, key.or(after)));
            let head = list.next().transpose()?;
            heads.extend(head.map(|(bound, video)| (Source { bound, ..source }, Some(video))));
            if let Some((key, video)) = key.zip(video) {
                return Ok(Some((key, (video, source))));
            }
        }
        Ok(None)
    };
    Page::collect(std::iter::from_fn(|| next().transpose()), limit, |batch| {
        let ids: Vec<_> = batch.iter().map(|it| it.0).collect();
        let mut items = Vec::with_capacity(ids.len());
        let named = video::named_items(view, Some(viewer), &ids)?;
        for (item, (video, source)) in named.into_iter().zip(batch) {
            let reposter = source.is_reposts.then_some(source.user);
            let is_separated =
                |user| block::between(view, user, item.author.id).map(block::Barrier::separates);
            if item.is_visible(Some(viewer), context(reposter.is_some()), false)
                && (source.is_reposts || item.origin.position(video) == Some(source.bound))
                && reposts.iter().all(|it| it.0 != video)
                && !reposter.map_or(Ok(false), is_separated)?
            {
                reposts.extend(reposter.map(|user| (video, user)));
                items.push(item);
            }
        }
        Ok(items)
    })
}

/// Scans a source with its positions, after the sort key `after`.
fn entries(view: &impl View, filter: Filter, source: Source, after: Option<u64>) -> Entries<'_> {
    let after = after.map(|key| match key & REPOST {
        0 => (position(VideoId(key)), VideoId(key)),
        _ => (
            key - REPOST,
            VideoId((((key - REPOST) >> 32) + 1) << SLOT_BITS),
        ),
    });
    if source.is_reposts {
        let listed = saved::reposts(view, filter, source.user, after.map(|it| it.0));
        return Box::new(listed.map(|entry| entry.map(|(position, video)| (position, video.id))));
    }
    let author = source.user;
    let released = after.map(|it| key::ReleasedBy {
        author,
        position: Newest(it.0),
    });
    let after = after.map(|it| key::PublishedBy {
        author,
        video: Newest(it.1),
    });
    let listed = filter.scan(view, author, after, |key, ()| Subject::Video(key.video.0));
    let uploads = listed.map(|entry| entry.map(|(key, ())| (position(key.video.0), key.video.0)));
    match dates::is_indexed(view, author) {
        Ok(true) => {}
        Ok(false) => return Box::new(uploads),
        Err(fault) => return Box::new(std::iter::once(Err(fault))),
    }
    let listed = filter.scan(view, author, released, |_, video| Subject::Video(*video));
    let released = listed.map(|entry| entry.map(|(key, video)| (key.position.0, video)));
    let mut uploads = uploads.peekable();
    let mut released = released.peekable();
    Box::new(std::iter::from_fn(move || {
        match (uploads.peek(), released.peek()) {
            (Some(Ok(upload)), Some(Ok(other))) if upload < other => released.next(),
            (None, _) | (_, Some(Err(_))) => released.next(),
            _ => uploads.next(),
        }
    }))
}

fn is_shown(
    view: &impl View,
    viewer: UserId,
    Source {
        user, is_reposts, ..
    }: Source,
) -> Result<bool, Fault> {
    let standing = visibility::standing(view, user)?;
    Ok(Viewpoint::default().lists_user(&standing)
        && !block::between(view, viewer, user)?.mutes
        && (!is_reposts || Viewpoint::read(view, Some(viewer), user)?.sees_follows(&standing)))
}
