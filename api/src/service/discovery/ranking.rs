//! Builds pages of the trending and for-you feeds from the candidates of the index, filled up with the latest videos.
use std::cell::Cell;
use std::collections::VecDeque;

use api_common::runtime;
use index::feed::{CANDIDATES_MIN, FeedIndex, Reason, Request, SOURCES_MAX, VideoSet, Viewer};
use model::engine::key;
use model::engine::read::Read as _;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::page::SKIPPED_MAX;
use model::social::marks;
use model::time::Timestamp;
use model::video::media::Status;
use model::video::{VideoItem, feed, recall, viewing};
use storage::state::SharedView;

use crate::service::app::App;
use crate::service::call::session::Reader;
use crate::service::discovery::feed::Muted;

/// A feed ends after this many videos, because its cursor lists them all.
pub(crate) const SHOWN_MAX: usize = 400;
/// One page asks the index this often at most, if the viewer may not see its candidates.
const RANKINGS_MAX: usize = 8;
/// How many candidates are searched for one by another author.
const LOOKAHEAD_MAX: usize = 100;
/// The number of the latest follows in a taste.
const FOLLOWED_MAX: usize = 200;

/// The content of a cursor. Ranks change between pages, so it lists the videos shown so far.
#[derive(Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct Walk {
    shown: Vec<VideoId>,
    last_author: Option<UserId>,
    /// The latest videos down to this publish time have been shown or skipped.
    bound: Option<Timestamp>,
}

type Ranked = (VideoItem, Reason);

/// A page that is being filled.
struct Draft<'a> {
    app: &'a App,
    reader: &'a Reader,
    viewer: Option<&'a Viewer>,
    muted: Muted,
    is_for_you: bool,
    limit: usize,
    walk: &'a mut Walk,
    page: Vec<Ranked>,
    /// Visible candidates that wait for their turn.
    pool: VecDeque<Ranked>,
    /// The videos that are no candidates, or have been taken as such.
    skip: VideoSet,
    scanned: usize,
    /// Most recently seen first.
    seen: Vec<VideoId>,
    /// The viewer's lasting list, until it is appended to `seen`.
    seen_earlier: Vec<VideoId>,
}

/// Returns the next page and whether more may follow, and advances `walk`.
/// Unless `is_for_you`, the order is that of the trend.
pub(crate) async fn page(
    app: &App,
    reader: &Reader,
    is_for_you: bool,
    walk: &mut Walk,
    limit: usize,
) -> Result<(Vec<Ranked>, bool), Fault> {
    let view = &reader.view;
    let viewer = reader.viewer().filter(|_| is_for_you);
    let viewer = viewer
        .map(|user| read_viewer(app, view, user))
        .transpose()?;
    let seen_earlier = viewer
        .as_ref()
        .map(|it| recall::seen(view, it.user))
        .transpose()?;
    let mut skip = VideoSet::with_capacity(walk.shown.len() + 4 * limit);
    skip.extend(&walk.shown);
    skip.extend(viewer.iter().flat_map(|it| &it.preferences.dismissed));
    let mut draft = Draft {
        app,
        reader,
        viewer: viewer.as_ref(),
        muted: Muted::of(view, reader.viewer())?,
        is_for_you,
        limit,
        walk,
        page: Vec::with_capacity(limit),
        pool: VecDeque::with_capacity(limit),
        skip,
        scanned: 0,
        seen: Vec::new(),
        seen_earlier: seen_earlier.unwrap_or_default().0,
    };
    let mut rankings = 0;
    let mut has_more = loop {
        let ranked = app.views.index.read(reader.position, |it| draft.rank(it));
        let ranked = ranked.await.unwrap_or_default();
        rankings += 1;
        let is_last = !is_for_you || ranked.len() < CANDIDATES_MIN || rankings == RANKINGS_MAX;
        if let Some(has_more) = draft.fill(ranked, is_last)? {
            break has_more;
        }
    };
    let Draft {
        muted,
        seen,
        walk,
        mut page,
        ..
    } = draft;
    if let Some(viewer) = viewer.as_ref().filter(|_| !has_more) {
        has_more = repeat(reader, &muted, (viewer, &seen), walk, &mut page, limit)?;
    }
    Ok((page, has_more && walk.shown.len() < SHOWN_MAX))
}

impl Draft<'_> {
    /// Asks the index, and adds what the viewer has seen or liked to `skip`.
    fn rank(&mut self, index: &FeedIndex) -> Vec<(VideoId, Reason)> {
        if !self.is_for_you {
            return index.trending().map(|it| (it, Reason::Trending)).collect();
        }
        if let Some(viewer) = self.viewer.filter(|_| self.scanned == 0) {
            self.seen = index.seen(viewer, &mut self.skip);
            self.skip.reserve(self.seen_earlier.len());
            let earlier = self.seen_earlier.drain(..);
            self.seen.extend(earlier.filter(|it| self.skip.insert(*it)));
            self.skip.extend(&viewer.liked);
        }
        index.recommend(Request {
            viewer: self.viewer,
            skip: &self.skip,
            shown: &self.walk.shown,
            limit: self.limit,
            seed: u64::from_le_bytes(runtime::id(&*self.app.parts.random)),
        })
    }

    /// Adds the visible ones of `ranked`, and after the last ranking, the latest videos. Returns whether more unseen
    /// videos may follow the page, or `None` if it needs another ranking.
    fn fill(
        &mut self,
        ranked: Vec<(VideoId, Reason)>,
        is_last: bool,
    ) -> Result<Option<bool>, Fault> {
        let reader = self.reader;
        let pool = &mut self.pool;
        let limit = self.limit;
        let head = self.app.newest_videos.covering(&reader.view)?;
        let bound = Cell::new(self.walk.bound);
        let latest = head.scan(&reader.view, reader.viewer(), bound.get(), limit)?;
        let latest = latest.map(|entry| {
            let (published, video) = entry?;
            bound.set(Some(Timestamp(published)));
            Ok::<_, Fault>((video, Reason::Latest))
        });
        let mut left = if is_last { usize::MAX } else { ranked.len() };
        let candidates = ranked.into_iter().map(Ok).chain(latest);
        let mut candidates =
            candidates.filter(|it| !matches!(it, Ok((video, _)) if !self.skip.insert(*video)));
        let mut has_more = true;
        while self.page.len() < limit {
            let next = match self.is_for_you {
                true => next_author(pool, self.walk.last_author, !has_more),
                false => (!pool.is_empty()).then_some(0),
            };
            if next.is_none()
                && has_more
                && pool.len() < LOOKAHEAD_MAX
                && self.scanned < SKIPPED_MAX
            {
                let count = (limit - self.page.len()).max(pool.len()).min(left);
                if count == 0 {
                    return Ok(None);
                }
                let next = candidates
                    .by_ref()
                    .take(count)
                    .collect::<Result<Vec<_>, _>>()?;
                has_more = next.len() == count;
                left -= count;
                self.scanned += count;
                let is_new = |it: &Ranked| {
                    self.viewer
                        .is_none_or(|me| !it.0.is_favorite && it.0.author.id != me.user)
                };
                pool.extend(
                    resolve(reader, &self.muted, &next)?
                        .into_iter()
                        .filter(is_new),
                );
            } else if let Some(next) = pool.remove(next.unwrap_or(0)) {
                self.walk.show(next, &mut self.page);
            } else {
                break;
            }
        }
        if !pool.is_empty() {
            return Ok(Some(true));
        }
        self.walk.bound = bound.get();
        Ok(Some(has_more && candidates.next().transpose()?.is_some()))
    }
}

impl Walk {
    fn show(&mut self, next: Ranked, page: &mut Vec<Ranked>) {
        self.last_author = Some(next.0.author.id);
        self.shown.push(next.0.id);
        page.push(next);
    }
}

fn read_viewer(app: &App, view: &SharedView, user: UserId) -> Result<Viewer, Fault> {
    let preferences = viewing::preferences(view, user)?;
    let followed = if preferences.is_unpersonalized {
        0
    } else {
        FOLLOWED_MAX
    };
    Ok(Viewer {
        user,
        recent: app.views.recent(user, preferences.generation),
        liked: marks::latest::<key::FavoriteBy>(view, user, preferences.cleared, SOURCES_MAX)?,
        followed: marks::latest::<key::Following>(view, user, 0, followed)?,
        preferences,
    })
}

/// Fills `page` after the last unseen video: with those seen longest ago, or else with the viewer's own. Returns whether
/// more may follow.
fn repeat(
    reader: &Reader,
    muted: &Muted,
    (viewer, seen): (&Viewer, &[VideoId]),
    walk: &mut Walk,
    page: &mut Vec<Ranked>,
    limit: usize,
) -> Result<bool, Fault> {
    let view = &reader.view;
    let user = viewer.user;
    let mut skip: VideoSet = walk
        .shown
        .iter()
        .chain(&viewer.preferences.dismissed)
        .copied()
        .collect();
    let mut others = seen.to_vec();
    // A liked video that is not in the history was seen before all that are.
    others.extend(marks::latest::<key::FavoriteBy>(view, user, 0, SHOWN_MAX)?);
    let others: Vec<_> = others.into_iter().filter(|it| skip.insert(*it)).collect();
    let mut rest: Vec<_> = others
        .iter()
        .rev()
        .take(SKIPPED_MAX)
        .map(|it| (*it, Reason::Seen))
        .collect();
    for is_own in [false, true] {
        if is_own && walk.last_author.is_none_or(|it| it == user) {
            let own = view.list::<key::PublishedBy>(user, None).take(SHOWN_MAX);
            rest = own
                .map(|it| Ok((it?.0.video.0, Reason::Latest)))
                .collect::<Result<_, Fault>>()?;
            rest.retain(|it| {
                !walk.shown.contains(&it.0) && !viewer.preferences.dismissed.contains(&it.0)
            });
        }
        while !rest.is_empty() {
            if page.len() == limit {
                return Ok(true);
            }
            let next: Vec<_> = rest.drain(..rest.len().min(limit - page.len())).collect();
            for next in resolve(reader, muted, &next)? {
                if (next.0.author.id == user) == is_own {
                    walk.show(next, page);
                }
            }
        }
    }
    Ok(false)
}

/// Returns those of `candidates` that the viewer's feed may show.
fn resolve(
    reader: &Reader,
    muted: &Muted,
    candidates: &[(VideoId, Reason)],
) -> Result<Vec<Ranked>, Fault> {
    let ids = candidates.iter().map(|it| (0, it.0));
    let mut reasons = candidates.iter();
    let mut shown = Vec::with_capacity(candidates.len());
    for item in feed::among(&reader.view, reader.viewer(), ids, candidates.len())? {
        if *item.status() == Status::Ready && !muted.hides(&reader.view, &item)? {
            shown.extend(reasons.find(|it| it.0 == item.id).map(|it| (item, it.1)));
        }
    }
    Ok(shown)
}

/// Returns the position of the first video that is not by `last`. If the pool holds all remaining videos, an author
/// with more than half of them goes first, because the others are needed to separate those.
fn next_author(pool: &VecDeque<Ranked>, last: Option<UserId>, is_all: bool) -> Option<usize> {
    let authors = || pool.iter().map(|it| Some(it.0.author.id));
    let is_most = |author| is_all && 2 * authors().filter(|it| *it == author).count() > pool.len();
    let most = authors().position(|it| it != last && is_most(it));
    most.or_else(|| authors().position(|it| it != last))
}
