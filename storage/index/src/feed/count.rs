//! Decides which of the stored views raise `view_count`: those that no earlier stored view of the same user precedes.
//!
//! The index answers that for the batches that it holds, and a scan of the state for the older ones. The counts
//! therefore do not depend on the memory of the leader.
use std::collections::BTreeMap;

use hashbrown::{HashMap, HashSet};
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::time::{self, Timestamp};
use model::video::viewing::{self, BATCH_MAX, CountViews, Progress};

use super::FeedIndex;
use super::entry::FIRST_VIEW;

/// More uncounted views than this, or more than a batch of signals and plays, are delayed, so that a popular video
/// needs one write for many. So are views that need a scan.
const AT_ONCE_MAX: usize = 200;
/// One command covers about this many signals and sums of plays at most, which bounds what it reads.
const COMMAND_SIZE_MAX: usize = 20 * BATCH_MAX;
/// The same for an [`Uncounted`], which then takes about 10 MB.
const SIZE_MAX: usize = 2 * COMMAND_SIZE_MAX;

/// The oldest batches that are not counted yet.
#[derive(Debug, Default)]
pub struct Uncounted {
    progress: Progress,
    /// Whether the first batch has waited for the whole delay.
    is_late: bool,
    batches: Vec<UncountedBatch>,
    /// The views that may be first ones, each with the position of its earliest batch in `batches`.
    views: HashMap<(UserId, VideoId), usize>,
    users: HashSet<UserId>,
    /// The batches up to this one have not been searched for earlier views.
    unsearched: Timestamp,
}

#[derive(Debug)]
struct UncountedBatch {
    id: Timestamp,
    /// The number of its signals and sums of plays.
    size: usize,
    /// The videos of its plays, and in the end those of its first views.
    videos: Vec<(VideoId, u64)>,
}

impl Uncounted {
    /// Reads about 200,000 signals at most. Returns `None` if there are none, or if there are many and the oldest
    /// has not waited for `delay_ms`.
    pub fn read(view: &impl View, delay_ms: u64) -> Result<Option<Self>, Fault> {
        let progress = viewing::progress(view)?;
        let now = time::request_time(view)?;
        let mut uncounted = Self {
            progress,
            unsearched: progress.counted,
            ..Self::default()
        };
        let mut size = 0;
        for entry in viewing::batches(view, progress.counted.max(progress.expired)) {
            let (key::ViewBatch { id }, batch) = entry?;
            let plays = view.read(&key::PlayBatch { id })?;
            size += uncounted.push(id, &batch, plays.iter().flat_map(|it| &it.0).map(|it| it.0));
            uncounted.is_late |= now.0 >= id.0 + delay_ms;
            let is_many = uncounted.views.len() > AT_ONCE_MAX || size > BATCH_MAX;
            if is_many && !uncounted.is_late {
                return Ok(None);
            }
            if size >= SIZE_MAX {
                break;
            }
        }
        Ok((!uncounted.batches.is_empty()).then_some(uncounted))
    }

    /// Removes the views that `index` knows to be repeats. It must be at least as recent as the view that was read.
    pub fn search_index(&mut self, index: &FeedIndex) {
        let counted = self.progress.counted;
        let mut first = HashSet::new();
        for &user in &self.users {
            let entries = index.entries(user).iter().rev();
            let uncounted = entries.take_while(|it| it.batch > counted);
            let marked = uncounted.filter(|it| it.has(FIRST_VIEW));
            first.extend(marked.map(|it| (user, index.id(it.slot))));
        }
        self.views
            .retain(|view, batch| self.batches[*batch].id <= index.expired || first.contains(view));
        self.unsearched = counted.min(index.expired);
    }

    /// Returns the commands, in order; none if a scan is needed and not due yet.
    ///
    /// `view` must be the one that was read. A scan blocks for seconds: it reads all batches that the index lacks.
    pub fn into_commands(mut self, view: &impl View) -> Result<Vec<CountViews>, Fault> {
        if !self.views.is_empty() && self.unsearched > self.progress.expired {
            if !self.is_late {
                return Ok(Vec::new());
            }
            self.search_state(view)?;
        }
        for (&(_, video), &batch) in &self.views {
            self.batches[batch].videos.push((video, 1));
        }
        let mut commands = Vec::new();
        let mut after = self.progress.counted;
        let mut batches = self.batches.iter().peekable();
        while batches.peek().is_some() {
            let command = next_command(after, &mut batches);
            after = command.batches.1;
            commands.push(command);
        }
        Ok(commands)
    }

    /// Adds a batch with the videos of its plays, and returns its size.
    fn push(
        &mut self,
        id: Timestamp,
        batch: &viewing::Batch,
        played: impl Iterator<Item = VideoId>,
    ) -> usize {
        let videos = Vec::from_iter(played.map(|video| (video, 0)));
        let mut size = videos.len();
        for group in &batch.groups {
            size += group.signals.len();
            for (video, _) in group.signals.iter().filter(|it| it.1.is_view()) {
                self.users.insert(group.user);
                let view = self.views.entry((group.user, *video));
                view.or_insert(self.batches.len());
            }
        }
        self.batches.push(UncountedBatch { id, size, videos });
        size
    }

    fn search_state(&mut self, view: &impl View) -> Result<(), Fault> {
        for entry in viewing::batches(view, self.progress.expired) {
            let (key, batch) = entry?;
            if key.id > self.unsearched {
                break;
            }
            let groups = batch.groups.iter();
            for group in groups.filter(|it| self.users.contains(&it.user)) {
                for (video, _) in group.signals.iter().filter(|it| it.1.is_view()) {
                    self.views.remove(&(group.user, *video));
                }
            }
            if self.views.is_empty() {
                break;
            }
        }
        Ok(())
    }
}

/// Takes as many of `batches` as fit into one command. They follow the id `after`.
fn next_command<'a>(
    after: Timestamp,
    batches: &mut impl Iterator<Item = &'a UncountedBatch>,
) -> CountViews {
    let mut until = after;
    let mut size = 0;
    let mut counts = BTreeMap::new();
    for batch in batches {
        until = batch.id;
        size += batch.size;
        for (video, count) in &batch.videos {
            *counts.entry(*video).or_default() += count;
        }
        if counts.len() >= BATCH_MAX || size >= COMMAND_SIZE_MAX {
            break;
        }
    }
    counts.retain(|_, count: &mut u64| *count > 0);
    CountViews {
        batches: (after, until),
        views: counts.into_iter().collect(),
    }
}
