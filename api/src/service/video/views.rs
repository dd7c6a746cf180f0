//! Gathers views, likes and sums of plays in memory, and moves them to the log in batches. A crash loses what was gathered.
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use api_common::http::error::{ApiError, Code};
use api_common::limits::rate_limit::LimitKey;
use api_common::runtime;
use futures_util::future::BoxFuture;
use index::feed::{FeedIndex, Recall, Uncounted};
use jobs::{Job, Progress, Spec};
use model::id::{UserId, VideoId};
use model::time::{self, Timestamp};
use model::video::recall;
use model::video::statistics::{PlayList, Plays};
use model::video::viewing::{self, BATCH_MAX, Group, RecordViews, Signal};
use parking_lot::Mutex;
use raft::interface::{Consistency, Reading};
use serde::{Deserialize, Serialize};
use storage::state::SharedView;
use tokio::sync::Notify;

use super::recall::RememberViews;
use crate::service::app::{App, NodeParts};
use crate::service::call::Call;
use crate::service::discovery::indexes::Followed;

/// The maximum number of signals that wait for the next flush, in all and per user.
const WAITING_MAX: usize = 20 * BATCH_MAX;
const USER_WAITING_MAX: usize = 1_000;
/// How often one run of the counting job reads uncounted batches, at most.
const COUNTS_MAX: usize = 10;
/// On a busy site, counting is delayed by this many intervals of the recording job.
const COUNT_DELAY_INTERVALS: u32 = 60;
/// In one period, a node counts one view and one skip of a video per user, and this many of each per address of guests,
/// who may share it.
const GUEST_PLAYS_MAX: u8 = 20;
const PERIOD_MS: u64 = 60 * 60 * 1000;
/// A period ends early after this many pairs of a client and a video: about 4 MB.
const PLAYERS_MAX: usize = 200_000;
const TIMEOUT: Duration = Duration::from_secs(5);

type Signals = Vec<(VideoId, Signal)>;

/// The feed index of this node, and the signals that it does not have yet.
pub(crate) struct Views {
    pub(crate) index: Followed<FeedIndex>,
    buffer: Mutex<Buffer>,
    players: Mutex<Players>,
    filled: Notify,
}

/// Counts the recent plays of each client and video under a hash, whose random key ends with the period.
#[derive(Default)]
struct Players {
    period: u64,
    key: RandomState,
    counts: HashMap<u64, u8>,
}

#[derive(Default)]
struct Buffer {
    waiting: BTreeMap<UserId, Group>,
    /// The number of signals in `waiting`.
    size: usize,
    /// Those of the last flush. They are kept until the next one, for readers whose view is older.
    sent: BTreeMap<UserId, Group>,
    /// Whether `sent` has yet to be committed.
    is_unconfirmed: bool,
    plays: BTreeMap<VideoId, Plays>,
}

impl Views {
    pub(crate) fn new(parts: &NodeParts) -> Self {
        Self {
            index: Followed::start(
                "feed",
                parts.memory.indexes,
                parts.replica.subscribe(),
                [parts.hashing.clone(), parts.blocking.clone()],
            ),
            buffer: Mutex::default(),
            players: Mutex::default(),
            filled: Notify::new(),
        }
    }

    /// Returns the user's signals that the index may lack, oldest first.
    pub(crate) fn recent(&self, user: UserId, generation: u16) -> Signals {
        let buffer = self.buffer.lock();
        let groups = [&buffer.sent, &buffer.waiting].map(|it| it.get(&user));
        let groups = groups.into_iter().flatten();
        let current = groups.filter(|it| it.generation == generation);
        current.flat_map(|it| it.signals.clone()).collect()
    }

    /// Adds plays to the statistics, except those beyond the client's limit or a full batch.
    pub(crate) fn add_plays(
        &self,
        client: LimitKey,
        now: Timestamp,
        new: Vec<(VideoId, Signal, Plays)>,
    ) {
        let players = &mut *self.players.lock();
        let period = now.0 / PERIOD_MS;
        if players.period != period || players.counts.len() >= PLAYERS_MAX {
            *players = Players {
                period,
                ..Players::default()
            };
        }
        let limit = if matches!(client, LimitKey::User(_)) {
            1
        } else {
            GUEST_PLAYS_MAX
        };
        let waiting = &mut self.buffer.lock().plays;
        for (video, signal, play) in new {
            let count = players
                .counts
                .entry(players.key.hash_one((client, video, signal.is_view())))
                .or_default();
            if *count < limit && (waiting.len() < BATCH_MAX || waiting.contains_key(&video)) {
                *count += 1;
                waiting.entry(video).or_default().add(&play);
            }
        }
    }

    pub(crate) fn add(
        &self,
        view: &SharedView,
        user: UserId,
        new: Signals,
    ) -> Result<(), ApiError> {
        let generation = viewing::preferences(view, user)?.generation;
        let Buffer { waiting, size, .. } = &mut *self.buffer.lock();
        if *size >= WAITING_MAX {
            return Err(Code::Overloaded.into());
        }
        let empty = Group::new(user, generation, Vec::new());
        let group = waiting.entry(user).or_insert_with(|| empty.clone());
        if group.generation != generation {
            *group = empty;
        }
        if group.signals.len() >= USER_WAITING_MAX {
            return Err(Code::RateLimited.into());
        }
        for signal in new {
            if !group.signals.contains(&signal) {
                group.signals.push(signal);
                *size += 1;
            }
        }
        if *size >= BATCH_MAX {
            self.filled.notify_one();
        }
        Ok(())
    }
}

impl Call {
    /// Lets a committed like count for trends and the user's taste. A failure does not affect the like.
    pub(crate) async fn rank_like(&self, user: UserId, video: VideoId) {
        let views = &self.app.views;
        let like = vec![(video, Signal::Liked)];
        let reader = self.read_locally().await;
        let added = reader.and_then(|reader| views.add(&reader.view, user, like));
        if let Err(error) = added {
            tracing::debug!(?error, "a like does not count for the feeds");
        }
    }
}

struct Record {
    app: App,
    interval: Duration,
}

/// Returns the jobs: each node commits a batch every `interval`, or earlier if it is full. The leader counts the batches,
/// and remembers them before they expire.
#[must_use]
pub fn jobs(app: App, interval: Duration) -> [Box<dyn Job>; 3] {
    let record = Box::new(Record {
        app: app.clone(),
        interval,
    });
    let remember = Box::new(RememberViews {
        app: app.clone(),
        interval: 2 * interval,
        recall: Recall::default(),
    });
    let counter = Spec::leader("count-views")
        .every(2 * interval)
        .run(move || {
            let app = app.clone();
            async move { count(&app, COUNT_DELAY_INTERVALS * interval).await }
        });
    [record, counter, remember]
}

impl Job for Record {
    fn spec(&self) -> Spec {
        Spec::every_node("record-views").every(self.interval)
    }

    fn work(&mut self) -> BoxFuture<'_, anyhow::Result<Progress>> {
        Box::pin(async move { flush(&self.app).await.map(|()| Progress::Done) })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.app.views.filled.notified().await;
        })
    }

    fn finish(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The first flush may only repeat one that the shutdown has cancelled.
            let both = async { flush(&self.app).await.and(flush(&self.app).await) };
            if !matches!(
                tokio::time::timeout(2 * self.interval, both).await,
                Ok(Ok(()))
            ) {
                tracing::warn!("the latest views could not be stored before the shutdown");
            }
        })
    }
}

/// Commits the gathered signals, without the repeats that the index knows. Calls must not overlap.
///
/// # Errors
/// If the state cannot be read, or the log is unavailable. The next call sends the same signals again, which cannot count them twice.
/// Plays could, so those of a failed call are lost.
pub async fn flush(app: &App) -> anyhow::Result<()> {
    let views = &app.views;
    let replica = app.parts.replica.for_node();
    let plays = std::mem::take(&mut views.buffer.lock().plays);
    let mut plays = (!plays.is_empty()).then(|| PlayList(Vec::from_iter(plays)));
    let mut groups: Vec<Group> = {
        let buffer = &mut *views.buffer.lock();
        if !buffer.is_unconfirmed {
            buffer.sent = std::mem::take(&mut buffer.waiting);
            buffer.size = 0;
        }
        buffer.is_unconfirmed = !buffer.sent.is_empty();
        buffer.sent.values().cloned().collect()
    };
    if groups.is_empty() && plays.is_none() {
        return Ok(());
    }
    let Reading { view, position, .. } = replica.read(Consistency::Local, TIMEOUT).await?;
    let mark = move || {
        let mut all = groups.iter_mut();
        let marked = all.try_for_each(|it| recall::mark_repeats(&view, it));
        marked.map(|()| groups)
    };
    let mut groups = runtime::run(&app.parts.blocking, mark).await??;
    let filter = |index: &FeedIndex| groups.iter_mut().for_each(|it| index.retain_new(it));
    views.index.read(position, filter).await;
    groups.retain(|it| !it.signals.is_empty());
    while !groups.is_empty() || plays.is_some() {
        let mut size = 0;
        let fits = |it: &&Group| {
            size += it.signals.len();
            size <= BATCH_MAX
        };
        let groups = groups
            .drain(..groups.iter().take_while(fits).count())
            .collect();
        let batch = RecordViews {
            groups,
            plays: plays.take(),
        };
        replica.propose(batch.into(), TIMEOUT).await?;
    }
    views.buffer.lock().is_unconfirmed = false;
    Ok(())
}

/// Adds the stored views to the counts of their videos, as far as that is due. Many wait for `delay`.
///
/// # Errors
/// If the state cannot be read, or the log is unavailable. The next call continues.
pub async fn count(app: &App, delay: Duration) -> anyhow::Result<()> {
    let delay_ms = u64::try_from(delay.as_millis())?;
    let replica = app.parts.replica.for_node();
    for _ in 0..COUNTS_MAX {
        let Reading { view, position, .. } = replica.read(Consistency::Local, TIMEOUT).await?;
        let progress = viewing::progress(&view)?;
        if progress.last <= progress.counted.max(progress.expired) {
            break;
        }
        let read = move || Uncounted::read(&view, delay_ms).map(|it| it.map(|it| (it, view)));
        let Some((mut uncounted, view)) = runtime::run(&app.parts.blocking, read).await?? else {
            break;
        };
        let index = &app.views.index;
        index.read(position, |it| uncounted.search_index(it)).await;
        let finish = move || uncounted.into_commands(&view);
        let commands = runtime::run(&app.parts.hashing, finish).await??;
        if commands.is_empty() {
            break;
        }
        for command in commands {
            // A rejection means that another leader has counted them.
            replica.propose(command.into(), TIMEOUT).await?;
        }
    }
    Ok(())
}

/// How many views are stored, and how far back they reach. Skips and likes count as views.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ViewStatus {
    pub stored: u64,
    /// The limit of `stored`.
    pub stored_max: u64,
    pub retention_ms: u64,
    /// How far back the stored views reach, if that is less than the retention.
    pub stored_ms: Option<u64>,
    /// Whether `stored_max` is reached. Otherwise a short reach grows, because the limit or the retention was raised.
    pub is_at_limit: bool,
    /// How far back this node's index reaches, if its memory does not hold all stored views.
    pub indexed_ms: Option<u64>,
    /// Whether this node's index is unavailable, as after a start.
    pub is_building: bool,
}

/// Returns the status of this node's views.
///
/// # Errors
/// If the state cannot be read.
pub async fn status(app: &App) -> anyhow::Result<ViewStatus> {
    let replica = app.parts.replica.for_node();
    let position = replica.read(Consistency::Local, TIMEOUT).await?.position;
    let unindexed = app.views.index.read(position, FeedIndex::expired).await;
    // This view is at least as recent as the index, whose latest expiry would otherwise look like a lack of memory.
    let view = replica.read(Consistency::Local, TIMEOUT).await?.view;
    let progress = viewing::progress(&view)?;
    let stored_max = viewing::stored_max(&view)?;
    let retention_ms = viewing::retention_ms(&view)?;
    let now = time::request_time(&view)?;
    let reach_ms = |expired: Timestamp| {
        let age_ms = now.0.saturating_sub(expired.0);
        (expired.0 > 0 && age_ms < retention_ms).then_some(age_ms)
    };
    let unindexed_stored = unindexed.filter(|it| *it > progress.expired);
    Ok(ViewStatus {
        stored: progress.stored,
        stored_max,
        retention_ms,
        stored_ms: reach_ms(progress.expired),
        is_at_limit: progress.stored + BATCH_MAX as u64 > stored_max,
        indexed_ms: unindexed_stored.and_then(reach_ms),
        is_building: unindexed.is_none(),
    })
}
