//! Builds pages of the trending and for-you feeds from the candidates of the index, filled up with the latest videos.
use std::collections::VecDeque;

use index::feed::{FeedIndex, Reason, SOURCES_MAX, Tuning, VideoSet, Viewer};
use model::engine::key;
use model::engine::read::Read as _;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::page::SKIPPED_MAX;
use model::social::marks;
use model::time;
use model::time::Timestamp;
use model::video::media::Status;
use model::video::{self, VideoItem};
use model::video::{feed, viewing};
use storage::state::SharedView;

use crate::runtime::{self, Random};
use crate::service::app::App;
use crate::service::feed::Muted;
use crate::service::session::Reader;

/// A feed ends after this many videos, because its cursor lists them all.
pub(crate) const SHOWN_MAX: usize = 400;
/// The slots for new videos draw from this many of the newest.
const NEWEST: usize = 50;
/// How many candidates are searched for one by another author.
const LOOKAHEAD_MAX: usize = 100;
/// A slot for followed users tries a few of the latest follows, and takes only a recent video.
const FOLLOWED_MAX: usize = 200;
const FOLLOWED_TRIES: usize = 3;
const FOLLOWED_AGE_MS_MAX: u64 = 7 * 86_400_000;

/// The content of a cursor. Ranks change between pages, so it lists the videos shown so far.
#[derive(Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct Walk {
    shown: Vec<VideoId>,
    last_author: Option<UserId>,
    /// The latest videos down to this publish time have been shown or skipped.
    bound: Option<Timestamp>,
}

type Ranked = (VideoItem, Reason);

/// The videos of a feed in order, each once, before the visibility rule is applied.
struct Candidates<'a, L> {
    reader: &'a Reader,
    random: &'a dyn Random,
    tuning: Tuning,
    position: u64,
    skip: VideoSet,
    ranked: std::vec::IntoIter<(VideoId, Reason)>,
    latest: L,
    bound: Option<Timestamp>,
    newest: Vec<VideoId>,
    followed: Vec<VideoId>,
}

/// What the index knows about one request.
#[derive(Default)]
struct Ranking {
    ranked: Vec<(VideoId, Reason)>,
    /// Most recently seen first.
    seen: Vec<VideoId>,
    /// The newest video of each followed user.
    followed: Vec<VideoId>,
    tuning: Tuning,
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
    let mut skip = VideoSet::with_capacity(walk.shown.len() + 4 * limit);
    skip.extend(&walk.shown);
    let ranking = rank(app, reader, viewer.as_ref(), &mut skip).await;
    let head = app.newest_videos.covering(view)?;
    let newest = head
        .scan(view, reader.viewer(), None, NEWEST)?
        .map(|it| Ok(it?.1));
    let newest = newest.take(if is_for_you { NEWEST } else { 0 });
    let muted = Muted::of(view, reader.viewer())?;
    let mut candidates = Candidates {
        reader,
        random: &*app.parts.random,
        tuning: ranking.tuning,
        position: walk.shown.len() as u64,
        skip,
        ranked: ranking.ranked.into_iter(),
        latest: head.scan(view, reader.viewer(), walk.bound, limit)?,
        bound: walk.bound,
        newest: newest.collect::<Result<_, Fault>>()?,
        followed: ranking.followed,
    };
    let (mut page, mut pool) = (
        Vec::with_capacity(limit),
        VecDeque::<Ranked>::with_capacity(limit),
    );
    let (mut scanned, mut has_more) = (0, true);
    while page.len() < limit {
        let next = match is_for_you {
            true => next_author(&pool, walk.last_author, !has_more),
            false => (!pool.is_empty()).then_some(0),
        };
        if next.is_none() && has_more && pool.len() < LOOKAHEAD_MAX && scanned < SKIPPED_MAX {
            let count = (limit - page.len()).max(pool.len());
            let next = std::iter::from_fn(|| candidates.next().transpose()).take(count);
            let next = next.collect::<Result<Vec<_>, _>>()?;
            (has_more, scanned) = (next.len() == count, scanned + count);
            let is_new = |it: &Ranked| {
                viewer
                    .as_ref()
                    .is_none_or(|me| !it.0.is_favorite && it.0.author.id != me.user)
            };
            pool.extend(resolve(reader, &muted, &next)?.into_iter().filter(is_new));
        } else if let Some(next) = pool.remove(next.unwrap_or(0)) {
            walk.show(next, &mut page);
        } else {
            break;
        }
    }
    if pool.is_empty() {
        walk.bound = candidates.bound;
    }
    // After the last candidate, a reserved slot would only offer one that the page has rejected before.
    has_more = !pool.is_empty() || (has_more && candidates.next()?.is_some());
    if let Some(viewer) = viewer.filter(|_| !has_more) {
        has_more = repeat(
            reader,
            &muted,
            (&viewer, &ranking.seen),
            walk,
            &mut page,
            limit,
        )?;
    }
    Ok((page, has_more && walk.shown.len() < SHOWN_MAX))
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

/// Asks the index, and adds what the viewer has seen, liked or dismissed to `skip`.
async fn rank(app: &App, reader: &Reader, viewer: Option<&Viewer>, skip: &mut VideoSet) -> Ranking {
    skip.extend(viewer.iter().flat_map(|it| &it.preferences.dismissed));
    let rank = |index: &FeedIndex| {
        let seen = viewer.map(|it| index.seen(it, skip)).unwrap_or_default();
        skip.extend(viewer.iter().flat_map(|it| &it.liked));
        let followed = viewer.iter().flat_map(|it| &it.followed);
        Ranking {
            ranked: index.rank(viewer, skip),
            seen,
            followed: followed.filter_map(|it| index.newest_by(*it)).collect(),
            tuning: index.tuning(),
        }
    };
    app.views
        .index
        .read(reader.position, rank)
        .await
        .unwrap_or_default()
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
    let (view, user) = (&reader.view, viewer.user);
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
    let (ids, mut reasons) = (candidates.iter().map(|it| (0, it.0)), candidates.iter());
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

impl<L: Iterator<Item = Result<(u64, VideoId), Fault>>> Candidates<'_, L> {
    fn next(&mut self) -> Result<Option<(VideoId, Reason)>, Fault> {
        let view = &self.reader.view;
        self.position += 1;
        // With the default shares: the 5th of 10 videos is new, and the 3rd of 5 is by a followed user.
        let is_slot = |percent, offset| (self.position + offset) * percent % 100 < percent;
        let is_followed = is_slot(self.tuning.following_percent, 2);
        if is_slot(self.tuning.new_percent, 5) {
            while let Some(video) = draw(self.random, &mut self.newest) {
                if self.skip.insert(video) {
                    return Ok(Some((video, Reason::New)));
                }
            }
        }
        for _ in 0..if is_followed { FOLLOWED_TRIES } else { 0 } {
            if let Some(video) = draw(self.random, &mut self.followed)
                && !self.skip.contains(&video)
                && let Some(record) = video::record(view, video)?
                && record.published.0 + FOLLOWED_AGE_MS_MAX > time::last_stamp(view)?.0
                && self.skip.insert(video)
            {
                return Ok(Some((video, Reason::Following)));
            }
        }
        if let Some(found) = self.ranked.find(|it| self.skip.insert(it.0)) {
            return Ok(Some(found));
        }
        for entry in &mut self.latest {
            let (published, video) = entry?;
            self.bound = Some(Timestamp(published));
            if self.skip.insert(video) {
                return Ok(Some((video, Reason::Latest)));
            }
        }
        Ok(None)
    }
}

/// Removes a random element.
fn draw<T>(random: &dyn Random, from: &mut Vec<T>) -> Option<T> {
    let at = usize::from_le_bytes(runtime::id(random)).checked_rem(from.len())?;
    Some(from.swap_remove(at))
}
