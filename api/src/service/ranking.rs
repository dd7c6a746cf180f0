//! Builds pages of the trending and for-you feeds from the candidates of the index, filled up with the latest videos.
use index::feed::{FeedIndex, Reason, Tuning, VideoSet, Viewer};
use model::engine::key;
use model::engine::read::Read as _;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::page::SKIPPED_MAX;
use model::time;
use model::time::Timestamp;
use model::video::media::Status;
use model::video::{self, VideoItem};
use model::video::{feed, viewing};

use crate::runtime::{self, Random};
use crate::service::app::App;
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
    followed: Vec<UserId>,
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
    let (view, mut viewer, mut followed) = (&reader.view, None, Vec::new());
    let mut skip: VideoSet = walk.shown.iter().copied().collect();
    if let Some(user) = reader.viewer().filter(|_| is_for_you) {
        let preferences = viewing::preferences(view, user)?;
        let recent = app.views.recent(user, preferences.generation);
        skip.extend(recent.iter().map(|it| &it.0).chain(&preferences.dismissed));
        if !preferences.is_unpersonalized {
            let listed = view.list::<key::Following>(user, None).take(FOLLOWED_MAX);
            followed = listed.map(|it| Ok(it?.1)).collect::<Result<_, Fault>>()?;
        }
        viewer = Some(Viewer {
            user,
            preferences,
            recent,
        });
    }
    let rank = |index: &FeedIndex| index.rank(viewer.as_ref(), &mut skip);
    let ranked = app.views.index.read(reader.position, rank).await;
    let head = app.newest_videos.covering(view)?;
    let newest = head
        .scan(view, reader.viewer(), None, NEWEST)?
        .map(|it| Ok(it?.1));
    let newest = newest.take(if is_for_you { NEWEST } else { 0 });
    let mut candidates = Candidates {
        reader,
        random: &*app.parts.random,
        tuning: Tuning::read(view)?,
        position: walk.shown.len() as u64,
        skip,
        ranked: ranked.unwrap_or_default().into_iter(),
        latest: head.scan(view, reader.viewer(), walk.bound, limit)?,
        bound: walk.bound,
        newest: newest.collect::<Result<_, Fault>>()?,
        followed,
    };
    let (mut page, mut pool) = (Vec::with_capacity(limit), Vec::<Ranked>::new());
    let (mut scanned, mut has_more) = (0, true);
    while page.len() < limit {
        let next = match is_for_you {
            true => next_author(&pool, walk.last_author, !has_more),
            false => (!pool.is_empty()).then_some(0),
        };
        if next.is_none() && has_more && pool.len() < LOOKAHEAD_MAX && scanned < SKIPPED_MAX {
            let count = (limit - page.len()).max(pool.len());
            has_more = candidates.resolve(count, &mut pool)?;
            scanned += count;
            pool.retain(|it| !(is_for_you && it.0.is_favorite));
        } else if pool.is_empty() {
            break;
        } else {
            let (item, reason) = pool.remove(next.unwrap_or(0));
            walk.last_author = Some(item.author.id);
            walk.shown.push(item.id);
            page.push((item, reason));
        }
    }
    if pool.is_empty() {
        walk.bound = candidates.bound;
    }
    has_more = walk.shown.len() < SHOWN_MAX && (!pool.is_empty() || candidates.next()?.is_some());
    Ok((page, has_more))
}

/// Returns the position of the first video that is not by `last`. If the pool holds all remaining videos, an author
/// with more than half of them goes first, because the others are needed to separate those.
fn next_author(pool: &[Ranked], last: Option<UserId>, is_all: bool) -> Option<usize> {
    let authors = || pool.iter().map(|it| Some(it.0.author.id));
    let is_most = |author| is_all && 2 * authors().filter(|it| *it == author).count() > pool.len();
    let most = authors().position(|it| it != last && is_most(it));
    most.or_else(|| authors().position(|it| it != last))
}

impl<L: Iterator<Item = Result<(u64, VideoId), Fault>>> Candidates<'_, L> {
    /// Appends those of the next `count` candidates that the viewer may see. Returns whether there were that many.
    fn resolve(&mut self, count: usize, pool: &mut Vec<Ranked>) -> Result<bool, Fault> {
        let next = std::iter::from_fn(|| self.next().transpose()).take(count);
        let next = next.collect::<Result<Vec<_>, _>>()?;
        let ids = next.iter().map(|it| (0, it.0));
        for item in feed::among(&self.reader.view, self.reader.viewer(), ids, count)? {
            let is_it = |id| id == item.id && *item.status() == Status::Ready;
            pool.extend(next.iter().find(|it| is_it(it.0)).map(|it| (item, it.1)));
        }
        Ok(next.len() == count)
    }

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
            if let Some(author) = draw(self.random, &mut self.followed)
                && let Some(video) = feed::previous_by(view, author, None)?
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
