//! What feeds share: muted words, and caches of the ids of the newest videos and of rendered first pages.
use std::sync::Arc;

use api_video::delivery::fetch::Fetcher;
use index::search::MutedWords;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::page::Page;
use model::privacy::visibility::Labels;
use model::time::Timestamp;
use model::video::feed::{self, Head};
use model::video::{VideoItem, details, viewing};
use parking_lot::RwLock;
use raft::position::Position;
use storage::state::SharedView;

/// How many ids are cached. Older pages need a scan.
const NEWEST_MAX: usize = 1_024;
/// How many variants of the first page an API caches.
const VARIANTS_MAX: usize = 4;

/// A page is refilled at most this often after muted videos were removed.
const REFILLS_MAX: usize = 8;

/// The words and hashtags that a viewer's feeds omit.
pub(crate) struct Muted(MutedWords, Option<UserId>);

impl Muted {
    pub(crate) fn of(view: &impl View, viewer: Option<UserId>) -> Result<Self, Fault> {
        let words = viewer
            .map(|it| viewing::muted_words(view, it))
            .transpose()?;
        Ok(Self(MutedWords::new(words.iter().flatten()), viewer))
    }

    pub(crate) fn hides(&self, view: &impl View, item: &VideoItem) -> Result<bool, Fault> {
        Ok(!self.0.is_empty()
            && self.1 != Some(item.author.id)
            && (self.0.are_in(&item.title)
                || self.0.are_in(&details::get(view, item.id)?.description)))
    }

    /// Returns the page that `read(after, limit)` returns, with later videos in place of the muted ones.
    pub(crate) fn page(
        &self,
        view: &impl View,
        (after, limit): (Option<u64>, usize),
        mut read: impl FnMut(Option<u64>, usize) -> Result<Page<VideoItem>, Fault>,
    ) -> Result<Page<VideoItem>, Fault> {
        if self.0.is_empty() {
            return read(after, limit);
        }
        let mut page = Page {
            items: Vec::new(),
            next: after,
        };
        let mut missing = limit;
        for _ in 0..=REFILLS_MAX {
            let more = read(page.next, std::mem::take(&mut missing))?;
            page.next = more.next;
            for item in more {
                match self.hides(view, &item)? {
                    true => missing += 1,
                    false => page.items.push(item),
                }
            }
            if missing == 0 || page.next.is_none() {
                break;
            }
        }
        Ok(page)
    }
}

/// Caches the ids of the newest videos for all requests. One list serves views of any age (see [`Head`]), and
/// only changes to the feed make it stale.
pub(crate) struct NewestVideos {
    head: RwLock<Arc<Head>>,
    fetcher: Fetcher,
}

impl NewestVideos {
    pub(crate) fn new(fetcher: Fetcher) -> Self {
        let head = RwLock::default();
        Self { head, fetcher }
    }

    /// Returns at most `limit` videos that were published before `bound`, newest first, and warms the media cache
    /// with them.
    pub(crate) fn page(
        &self,
        view: &SharedView,
        viewer: Option<UserId>,
        bound: Option<Timestamp>,
        limit: usize,
    ) -> Result<Page<VideoItem>, Fault> {
        let head = self.covering(view)?;
        let read = |after: Option<u64>, limit| {
            feed::before_by(&head, view, viewer, after.map(Timestamp), limit)
        };
        let page = Muted::of(view, viewer)?.page(view, (bound.map(|it| it.0), limit), read)?;
        self.fetcher.warm(&page.items);
        Ok(page)
    }

    pub(crate) fn covering(&self, view: &SharedView) -> Result<Arc<Head>, Fault> {
        let known = Arc::clone(&self.head.read());
        if known.covers(view)? {
            return Ok(known);
        }
        let mut cached = self.head.write();
        if !cached.covers(view)? {
            *cached = Arc::new(cached.advance(view, NEWEST_MAX)?);
        }
        Ok(Arc::clone(&cached))
    }
}

/// The contents of a cached page that was read for a guest.
pub(crate) struct SharedVideos {
    pub(crate) ids: Vec<VideoId>,
    /// The author of each video.
    pub(crate) authors: Vec<UserId>,
    /// The authors of the sources of remixes, whom a block hides.
    source_authors: Vec<UserId>,
    /// The labels of all of them.
    labels: Labels,
}

impl SharedVideos {
    pub(crate) fn of(items: &[VideoItem]) -> Self {
        let (ids, authors) = items.iter().map(|item| (item.id, item.author.id)).unzip();
        let labels = Labels {
            is_sensitive: items.iter().any(|it| it.access.labels.is_sensitive),
            is_ai_generated: items.iter().any(|it| it.access.labels.is_ai_generated),
        };
        let remixes = items.iter().filter_map(|it| it.remix.as_ref());
        Self {
            ids,
            authors,
            source_authors: remixes.flat_map(|it| &it.source_authors).copied().collect(),
            labels,
        }
    }

    /// Returns whether `viewer` gets the same videos. If not, the viewer's page must be read separately.
    pub(crate) fn are_for(&self, view: &impl View, viewer: Option<UserId>) -> Result<bool, Fault> {
        viewer.map_or(Ok(true), |viewer| {
            let sees_sources = self.source_authors.is_empty()
                || feed::is_like_guests(view, viewer, &self.source_authors, Labels::default())?;
            Ok(sees_sources
                && viewing::muted_words(view, viewer)?.is_empty()
                && feed::is_like_guests(view, viewer, &self.authors, self.labels)?)
        })
    }
}

/// Caches a rendered page `P` for each variant `K`, such as a base URL, at the newest log position requested.
pub(crate) struct PageCache<K, P>(RwLock<Vec<(K, Position, Arc<P>)>>);

impl<K, P> Default for PageCache<K, P> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<K: Clone + PartialEq, P> PageCache<K, P> {
    /// Returns the page at `position`, and renders it if it is not cached. Other readers wait meanwhile.
    pub(crate) fn get(
        &self,
        position: Position,
        key: &K,
        render: impl FnOnce() -> Result<P, Fault>,
    ) -> Result<Arc<P>, Fault> {
        let find = |pages: &[(K, Position, Arc<P>)]| {
            let found = pages.iter().find(|it| it.1 == position && it.0 == *key);
            found.map(|it| Arc::clone(&it.2))
        };
        if let Some(page) = find(&self.0.read()) {
            return Ok(page);
        }
        let mut pages = self.0.write();
        if let Some(page) = find(&pages) {
            return Ok(page);
        }
        let page = Arc::new(render()?);
        let entry = (key.clone(), position, Arc::clone(&page));
        match pages.iter().position(|it| it.0 == *key) {
            // A slow reader does not replace a newer page.
            Some(index) if pages[index].1 > position => {}
            Some(index) => pages[index] = entry,
            None => {
                if pages.len() == VARIANTS_MAX {
                    pages.remove(0);
                }
                pages.push(entry);
            }
        }
        Ok(page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_keeps_the_newest_page_of_a_few_variants() {
        let cache = PageCache::default();
        let get = |index, key: usize, page: &'static str| {
            *cache
                .get(Position { epoch: 1, index }, &key, || Ok(page))
                .unwrap()
        };
        assert_eq!([get(5, 0, "five"), get(5, 0, "again")], ["five"; 2]);
        assert_eq!([get(4, 0, "four"), get(5, 0, "again")], ["four", "five"]);
        assert_eq!([get(6, 0, "six"), get(6, 1, "other")], ["six", "other"]);
        for key in 0..3 * VARIANTS_MAX {
            get(6, key, "many");
        }
        assert_eq!(cache.0.read().len(), VARIANTS_MAX);
    }
}
