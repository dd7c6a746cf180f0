//! The global feed, newest first.
use crate::engine::key::{self, Key as _, Newest};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::id::{SLOT_BITS, UserId, VideoId};
use crate::page::Page;
use crate::page::filter::{Filter, Rule, Subject};
use crate::privacy::visibility::{Context, Labels};
use crate::social::marks;
use crate::time::Timestamp;
use crate::video::{self, VideoItem};

/// Returns up to `limit` videos published strictly before `bound` (no bound: the newest).
///
/// The sort key is the publish time, which is unique. So a client that passes the last item's time as the next
/// `bound` gets every video once.
pub fn before(
    view: &impl View,
    viewer: Option<UserId>,
    bound: Option<Timestamp>,
    limit: usize,
) -> Result<Page<VideoItem>, Fault> {
    let context = Context::Feed(hidden_labels(view, viewer)?);
    video::page(
        view,
        viewer,
        context,
        scan(view, filter(viewer, context, limit), bound),
        limit,
    )
}

/// Returns a page of those `candidates`, each with its sort key, that a feed may show to `viewer`. They come from
/// an index, which may be ahead of `view`.
pub fn among(
    view: &impl View,
    viewer: Option<UserId>,
    candidates: impl Iterator<Item = (u64, VideoId)>,
    limit: usize,
) -> Result<Page<VideoItem>, Fault> {
    let count = view.read(&key::Watermarks {})?.unwrap_or_default().videos;
    let stored = candidates.filter(|(_, video)| video.0 >> SLOT_BITS <= count);
    let context = Context::Feed(hidden_labels(view, viewer)?);
    video::page(view, viewer, context, stored.map(Ok), limit)
}

/// Returns whether the feed of `viewer` has all of these videos from a guest's feed, which have `labels`
/// among them. If so, the two pages differ only in what the viewer likes and follows.
pub fn is_like_guests(
    view: &impl View,
    viewer: UserId,
    authors: &[UserId],
    labels: Labels,
) -> Result<bool, Fault> {
    let barriers = marks::barriers(view, viewer, authors)?;
    Ok(!barriers.iter().any(|it| it.separates() || it.mutes)
        && (labels == Labels::default() || !labels.intersects(hidden_labels(view, Some(viewer))?)))
}

pub(super) fn filter(viewer: Option<UserId>, context: Context, limit: usize) -> Filter {
    let may_follow = true;
    Filter::new(
        viewer,
        Rule::Videos {
            context,
            may_follow,
        },
        limit,
    )
}

pub(super) fn hidden_labels(view: &impl View, viewer: Option<UserId>) -> Result<Labels, Fault> {
    let record = viewer.map(|user| view.read(&key::UserById { user }));
    let record = record.transpose()?.flatten();
    Ok(record.map_or_else(Labels::default, |it| it.standing.privacy.hidden_labels))
}

fn scan(
    view: &impl View,
    filter: Filter,
    bound: Option<Timestamp>,
) -> impl Iterator<Item = Result<(u64, VideoId), Fault>> {
    let after = bound.map(Newest).map(|published| key::Feed { published });
    let listed = filter.scan(view, (), after, |_, video| Subject::Video(*video));
    listed.map(|entry| entry.map(|(key, video)| (key.published.0.0, video)))
}

/// Invalidates every [`Head`].
pub(super) fn raise_revision(tx: &mut Transaction<'_, impl View>) -> Result<(), Fault> {
    let next = revision(&tx.db)? + 1;
    tx.db.put(&key::FeedRevision {}, &next);
    Ok(())
}

fn revision(view: &impl View) -> Result<u64, Fault> {
    Ok(view.read(&key::FeedRevision {})?.unwrap_or(0))
}

/// The newest videos of the feed, cached for many views.
///
/// New videos enter the feed in the order of their publish times, and any other change raises its revision.
/// So an older view of the same revision has the same feed without the later videos, and one head serves both.
#[derive(Clone, Debug, Default)]
pub struct Head {
    /// Publish time of the newest video when this head was made.
    newest: Timestamp,
    revision: u64,
    /// Newest first, without gaps.
    entries: Vec<(Timestamp, VideoId)>,
    /// Whether `entries` reaches back to the first video.
    is_all: bool,
}

impl Head {
    /// Returns whether this head has the newest videos of `view`.
    pub fn covers(&self, view: &impl View) -> Result<bool, Fault> {
        let is_known = newest(view)?.is_none_or(|newest| newest <= self.newest);
        Ok(is_known && revision(view)? == self.revision)
    }

    /// Returns a head with the `keep` newest videos of `view`, which this one does not cover. Reads
    /// only the new ones, unless the revision differs.
    pub fn advance(&self, view: &impl View, keep: usize) -> Result<Self, Fault> {
        let mut head = Self {
            newest: newest(view)?.unwrap_or_default(),
            revision: revision(view)?,
            entries: Vec::with_capacity(keep),
            is_all: true,
        };
        for entry in view.list::<key::Feed>((), None) {
            let (key, video) = entry?;
            let published = key.published.0;
            if published <= self.newest && head.revision == self.revision {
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

    /// Lists the feed of a covered view before `bound`, for a page of `limit` videos. Some of them may be hidden from
    /// `viewer`. It scans the view only beyond this head, or if many are hidden.
    pub fn scan<'a>(
        &'a self,
        view: &'a impl View,
        viewer: Option<UserId>,
        bound: Option<Timestamp>,
        limit: usize,
    ) -> Result<impl Iterator<Item = Result<(u64, VideoId), Fault>> + 'a, Fault> {
        let newest = newest(view)?.unwrap_or_default();
        let is_late = |time: Timestamp| time > newest || bound.is_some_and(|bound| time >= bound);
        let all = &self.entries[self.entries.partition_point(|(time, _)| is_late(*time))..];
        let mut filter = filter(viewer, Context::Feed(hidden_labels(view, viewer)?), limit);
        let has_gaps = view.gaps().is_some_and(|gaps| gaps.any_in(key::Feed::TAG));
        let cached = &all[..all.len().min(if has_gaps { 0 } else { filter.unchecked })];
        filter.unchecked -= cached.len();
        let end = cached.last().map(|(time, _)| *time).or(bound);
        let rest = (!self.is_all || cached.len() < all.len())
            .then_some(end)
            .into_iter();
        let cached = cached.iter().map(|(time, video)| Ok((time.0, *video)));
        Ok(cached.chain(rest.flat_map(move |end| scan(view, filter, end))))
    }
}

/// Like [`before`], for a view that `head` covers.
pub fn before_by(
    head: &Head,
    view: &impl View,
    viewer: Option<UserId>,
    bound: Option<Timestamp>,
    limit: usize,
) -> Result<Page<VideoItem>, Fault> {
    let videos = head.scan(view, viewer, bound, limit)?;
    let context = Context::Feed(hidden_labels(view, viewer)?);
    video::page(view, viewer, context, videos, limit)
}

/// Returns the latest time at which a video was published or imported in `view`.
pub fn newest(view: &impl View) -> Result<Option<Timestamp>, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    Ok((totals.videos > 0).then_some(totals.newest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::memory::Memory;
    use crate::engine::overlay::Overlay;
    use crate::engine::record::Totals;

    /// Creates a feed with videos published at the times 10, 20, … up to ten times `count`.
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

    /// Compares the feed from every bound with a scan.
    fn check(head: &Head, view: &Memory) {
        assert!(head.covers(view).unwrap());
        let newest = newest(view).unwrap().unwrap_or_default();
        let bounds = (0..=newest.0 + 15).map(|time| Some(Timestamp(time)));
        for bound in bounds.chain([None]) {
            let stored = scan(view, filter(None, Context::List, 50), bound);
            assert!(head.scan(view, None, bound, 50).unwrap().eq(stored));
        }
    }

    #[test]
    fn one_head_shows_views_of_any_age_what_a_scan_shows_them() {
        let mut head = Head::default();
        // From 11 on, the feed is longer than the head.
        for count in [1, 2, 5, 6, 9, 10, 11, 13, 40] {
            assert!(!head.covers(&feed_of(count)).unwrap());
            head = head.advance(&feed_of(count), 10).unwrap();
            (1..=count).for_each(|older| check(&head, &feed_of(older)));
            assert_eq!(head.entries.len() as u64, count.min(10));
        }
    }

    #[test]
    fn a_head_does_not_cover_another_revision() {
        let full = feed_of(5);
        let mut without = feed_of(5);
        let mut changes = Overlay::new(&full);
        let published = Newest(Timestamp(30));
        changes.delete(&key::Feed { published });
        changes.put(&key::FeedRevision {}, &1);
        without.commit(changes.into_changes());
        let mut head = Head::default();
        for view in [&full, &without, &full] {
            assert!(!head.covers(view).unwrap());
            head = head.advance(view, 10).unwrap();
            check(&head, view);
        }
    }
}
