//! The global feed, newest first.
use crate::error::Fault;
use crate::id::{UserId, VideoId};
use crate::key::{self, Newest};
use crate::read::Read;
use crate::time::Timestamp;
use crate::video::{self, VideoItem};
use crate::view::View;

/// Returns up to `limit` videos published strictly before `bound` (no bound: the newest).
///
/// Publish times are unique. So a client that passes the last item's time as the next `bound` gets
/// every video once.
///
/// # Errors
/// [`Fault`] when the state cannot be read.
pub fn before(
    view: &impl View,
    viewer: Option<UserId>,
    bound: Option<Timestamp>,
    limit: usize,
) -> Result<Vec<VideoItem>, Fault> {
    let after = bound.map(|bound| key::Feed {
        published: Newest(bound),
    });
    let listed = view.list((), after.as_ref()).take(limit);
    let videos = listed.map(|entry| entry.map(|(_, video)| video));
    let videos = videos.collect::<Result<Vec<_>, _>>()?;
    video::named_items(view, viewer, &videos)
}

/// Returns the publish time of the last video that [`before`] returns.
///
/// # Errors
/// [`Fault`] when the state cannot be read.
pub fn last_time(
    view: &impl View,
    bound: Option<Timestamp>,
    limit: usize,
) -> Result<Option<Timestamp>, Fault> {
    let after = bound.map(|bound| key::Feed {
        published: Newest(bound),
    });
    let mut last = None;
    for entry in view.list((), after.as_ref()).take(limit) {
        let (key, _): (key::Feed, VideoId) = entry?;
        last = Some(key.published.0);
    }
    Ok(last)
}

/// The newest videos of the feed, cached for many views.
///
/// Videos enter the feed in the order of their publish times and never leave it. So an older view
/// has the same feed, without the later videos, and one head serves all views.
#[derive(Clone, Debug, Default)]
pub struct Head {
    /// Publish time of the newest video when this head was made.
    newest: Timestamp,
    /// Newest first, without gaps.
    entries: Vec<(Timestamp, VideoId)>,
    /// Whether `entries` reaches back to the first video.
    is_all: bool,
}

impl Head {
    /// Returns whether this head has the newest videos of `view`.
    ///
    /// # Errors
    /// [`Fault`] when the state cannot be read.
    pub fn covers(&self, view: &impl View) -> Result<bool, Fault> {
        Ok(newest(view)?.is_none_or(|newest| newest <= self.newest))
    }

    /// Returns a head with the `keep` newest videos of `view`, which this one does not cover. Reads
    /// only the new ones.
    ///
    /// # Errors
    /// [`Fault`] when the state cannot be read.
    pub fn advance(&self, view: &impl View, keep: usize) -> Result<Self, Fault> {
        let mut head = Self {
            newest: newest(view)?.unwrap_or_default(),
            entries: Vec::with_capacity(keep),
            is_all: true,
        };
        for entry in view.list::<key::Feed>((), None) {
            let (key, video) = entry?;
            let published = key.published.0;
            if published <= self.newest {
                let rest = keep - head.entries.len();
                head.is_all = self.is_all && self.entries.len() <= rest;
                head.entries.extend(self.entries.iter().take(rest));
                break;
            }
            if head.entries.len() == keep {
                head.is_all = false;
                break;
            }
            head.entries.push((published, video));
        }
        Ok(head)
    }

    /// Returns the ids that [`before`] would show for a covered view, where `newest` is the last
    /// publish time. `None` when the page needs older videos than this head has.
    #[must_use]
    fn ids(
        &self,
        newest: Timestamp,
        bound: Option<Timestamp>,
        limit: usize,
    ) -> Option<Vec<VideoId>> {
        let is_in = |published: Timestamp| {
            published <= newest && bound.is_none_or(|bound| published < bound)
        };
        let start = self
            .entries
            .partition_point(|(published, _)| !is_in(*published));
        let rest = &self.entries[start..];
        (self.is_all || rest.len() >= limit)
            .then(|| rest.iter().take(limit).map(|(_, video)| *video).collect())
    }
}

/// Like [`before`], for a view that `head` covers.
///
/// # Errors
/// [`Fault`] when the state cannot be read.
pub fn before_by(
    head: &Head,
    view: &impl View,
    viewer: Option<UserId>,
    bound: Option<Timestamp>,
    limit: usize,
) -> Result<Vec<VideoItem>, Fault> {
    let Some(newest) = newest(view)? else {
        return Ok(Vec::new());
    };
    match head.ids(newest, bound, limit) {
        Some(videos) => video::named_items(view, viewer, &videos),
        None => before(view, viewer, bound, limit),
    }
}

/// Returns the latest publish time in `view`.
///
/// # Errors
/// [`Fault`] when the state cannot be read.
pub fn newest(view: &impl View) -> Result<Option<Timestamp>, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    Ok((totals.videos > 0).then_some(totals.newest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Memory;
    use crate::overlay::Overlay;
    use crate::record::Totals;

    /// Makes a feed with videos published at the times 10, 20, … up to ten times `count`.
    fn feed_of(count: u64) -> Memory {
        let mut memory = Memory::default();
        let empty = Memory::default();
        let mut changes = Overlay::new(&empty);
        for number in 1..=count {
            let published = Newest(Timestamp(10 * number));
            changes.put(&key::Feed { published }, &VideoId(number));
        }
        let totals = Totals {
            videos: count,
            newest: Timestamp(10 * count),
            ..Totals::default()
        };
        changes.put(&key::Watermarks {}, &totals);
        memory.commit(changes.into_changes());
        memory
    }

    fn scanned(view: &Memory, bound: Option<Timestamp>, limit: usize) -> Vec<VideoId> {
        let after = bound.map(|bound| key::Feed {
            published: Newest(bound),
        });
        let listed = view.list((), after.as_ref()).take(limit);
        listed.map(|entry| entry.unwrap().1).collect()
    }

    /// Compares every page of every covered view with a scan. Returns how many pages need a scan.
    fn pages_left(head: &Head, counts: std::ops::RangeInclusive<u64>) -> usize {
        let mut left = 0;
        for count in counts {
            let view = feed_of(count);
            assert!(head.covers(&view).unwrap());
            let newest = newest(&view).unwrap().unwrap_or_default();
            let bounds = (0..=10 * count + 15).map(|time| Some(Timestamp(time)));
            for bound in bounds.chain([None]) {
                for limit in [1, 3, 30] {
                    match head.ids(newest, bound, limit) {
                        Some(ids) => assert_eq!(ids, scanned(&view, bound, limit)),
                        None => left += 1,
                    }
                }
            }
        }
        left
    }

    #[test]
    fn one_head_shows_views_of_any_age_what_a_scan_shows_them() {
        let mut head = Head::default();
        for count in [1, 2, 5, 6, 9, 10] {
            let view = feed_of(count);
            if !head.covers(&view).unwrap() {
                head = head.advance(&view, 10).unwrap();
            }
            assert_eq!(pages_left(&head, 1..=count), 0, "{count}");
        }
        // Now the feed is longer than the head: the last pages need a scan, the first do not.
        for count in [11, 13, 40] {
            let view = feed_of(count);
            assert!(!head.covers(&view).unwrap());
            head = head.advance(&view, 10).unwrap();
            assert!(pages_left(&head, count - 5..=count) > 0);
            assert!(head.ids(Timestamp(10 * count), None, 10).is_some());
        }
    }
}
