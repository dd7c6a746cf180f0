//! Gathers views and likes in memory, and moves them to the log in batches. A crash loses what was gathered.
use std::collections::BTreeMap;
use std::time::Duration;

use index::feed::{FeedIndex, Tuning};
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::viewing::{self, BATCH_MAX, Group, RecordViews, Signal};
use model::visibility::{self, Context, VideoRef};
use model::{level, time};
use parking_lot::Mutex;
use raft::interface::{Consistency, Error};
use storage::state::SharedView;
use tokio::sync::Notify;

use crate::http::error::{ApiError, Code};
use crate::service::app::{App, NodeParts};
use crate::service::call::Call;
use crate::service::indexes::Followed;

/// The most signals that wait for the next flush, in all and per user.
const WAITING_MAX: usize = 4 * BATCH_MAX;
const USER_WAITING_MAX: usize = 1_000;
const TIMEOUT: Duration = Duration::from_secs(5);

/// The feed index of this node, and the signals that it does not have yet.
pub(crate) struct Views {
    pub(crate) index: Followed<FeedIndex>,
    buffer: Mutex<Buffer>,
    filled: Notify,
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
}

/// The work of the background jobs for views.
#[derive(Clone)]
pub struct ViewRecorder(pub(crate) App);

impl Views {
    pub(crate) fn new(parts: &NodeParts) -> Self {
        Self {
            index: Followed::start("feed", parts.replica.subscribe(), parts.hashing.clone()),
            buffer: Mutex::default(),
            filled: Notify::new(),
        }
    }

    /// Gathers the watch times, in milliseconds, of the videos that `user` may see. The others are ignored.
    pub(crate) fn watched(
        &self,
        view: &SharedView,
        user: UserId,
        reports: &[(VideoRef, u64)],
    ) -> Result<(), ApiError> {
        let watched_ms_min = Tuning::watched_ms_min(view)?;
        let mut signals = Vec::with_capacity(reports.len());
        for &(video, watched_ms) in reports {
            if let Some(record) = visibility::video(view, Some(user), video, Context::Interaction)?
            {
                let half_ms = record
                    .media
                    .map_or(u64::MAX, |it| it.original.duration_ms / 2);
                let is_view = watched_ms >= watched_ms_min.min(half_ms);
                signals.push((
                    video.id,
                    if is_view {
                        Signal::Watched
                    } else {
                        Signal::Skipped
                    },
                ));
            }
        }
        self.add(view, user, &signals)
    }

    /// Returns the user's signals that the index may lack, oldest first.
    pub(crate) fn recent(&self, user: UserId, generation: u16) -> Vec<(VideoId, Signal)> {
        let buffer = self.buffer.lock();
        let groups = [&buffer.sent, &buffer.waiting].map(|it| it.get(&user));
        let current = groups
            .into_iter()
            .flatten()
            .filter(|it| it.generation == generation);
        current.flat_map(|it| it.signals.iter().copied()).collect()
    }

    fn add(
        &self,
        view: &SharedView,
        user: UserId,
        new: &[(VideoId, Signal)],
    ) -> Result<(), ApiError> {
        let generation = viewing::preferences(view, user)?.generation;
        let Buffer { waiting, size, .. } = &mut *self.buffer.lock();
        if *size >= WAITING_MAX {
            return Err(Code::Overloaded.into());
        }
        let empty = Group {
            user,
            generation,
            signals: Vec::new(),
        };
        let group = waiting.entry(user).or_insert_with(|| empty.clone());
        if group.generation != generation {
            *group = empty;
        }
        if group.signals.len() >= USER_WAITING_MAX {
            return Err(Code::TooOften.into());
        }
        for signal in new {
            if !group.signals.contains(signal) {
                group.signals.push(*signal);
            }
        }
        // An empty group needs memory too.
        *size += new.len().max(1);
        if *size >= BATCH_MAX {
            self.filled.notify_one();
        }
        Ok(())
    }
}

impl Call {
    /// Lets a committed like count for trends and the user's taste. A failure does not affect the like.
    pub(crate) async fn rank_like(&self, user: UserId, video: VideoId) {
        let added = self.read_locally().await.and_then(|reader| {
            if level::of(&reader.view)? < level::VIEWS {
                return Ok(());
            }
            self.app
                .views
                .add(&reader.view, user, &[(video, Signal::Liked)])
        });
        if let Err(error) = added {
            tracing::debug!(?error, "a like does not count for the feeds");
        }
    }
}

impl ViewRecorder {
    /// Commits the gathered signals, without the repeats that the index knows. Calls must not overlap.
    ///
    /// # Errors
    /// If the log is unavailable. The next call sends the same signals again, which cannot count them twice.
    pub async fn flush(&self) -> Result<(), Error> {
        let (views, replica) = (&self.0.views, self.0.parts.replica.for_node());
        let mut groups: Vec<Group> = {
            let buffer = &mut *views.buffer.lock();
            if !buffer.is_unconfirmed {
                (buffer.sent, buffer.size) = (std::mem::take(&mut buffer.waiting), 0);
            }
            buffer.is_unconfirmed = !buffer.sent.is_empty();
            buffer.sent.values().cloned().collect()
        };
        if groups.is_empty() {
            return Ok(());
        }
        let position = replica.read(Consistency::Local, TIMEOUT).await?.position;
        let filter = |index: &FeedIndex| groups.iter_mut().for_each(|it| index.retain_new(it));
        views.index.read(position, filter).await;
        groups.retain(|it| !it.signals.is_empty());
        while !groups.is_empty() {
            let mut size = 0;
            let fitting = groups.iter().take_while(|it| {
                size += it.signals.len();
                size <= BATCH_MAX
            });
            let count = fitting.count();
            let groups = groups.drain(..count).collect();
            replica
                .propose(RecordViews { groups }.into(), TIMEOUT)
                .await?;
        }
        views.buffer.lock().is_unconfirmed = false;
        Ok(())
    }

    /// Returns once a full batch is waiting. Cancel safe.
    pub async fn filled(&self) {
        self.0.views.filled.notified().await;
    }

    /// Adds stored views to the counts of their videos, if that is due. Returns whether more may be due.
    ///
    /// # Errors
    /// If the log is unavailable or the state cannot be read.
    pub async fn count(&self) -> Result<bool, Error> {
        let replica = self.0.parts.replica.for_node();
        let reading = replica.read(Consistency::Local, TIMEOUT).await?;
        let now = time::request_time(&reading.view).map_err(|Fault(why)| Error::Stopped { why })?;
        let due = self
            .0
            .views
            .index
            .read(reading.position, |it| it.due_counts(now));
        drop(reading.view);
        let Some(Some(counts)) = due.await else {
            return Ok(false);
        };
        let is_full = counts.views.len() >= BATCH_MAX;
        // A rejection means that another leader has counted them.
        replica.propose(counts.into(), TIMEOUT).await?;
        Ok(is_full)
    }
}
