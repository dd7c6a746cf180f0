//! Keeps derived data, such as a search index or a live stream, in step with this node's state.
//!
//! A [`Subscriber`] first yields a view, and then the events of exactly those entries that were
//! applied after that view. Whenever events are missing, it yields a new view instead.
use std::sync::{Arc, Weak};

use model::engine::event::Event;
use tokio::sync::broadcast::{self, error::RecvError};

use crate::core::Core;
use crate::interface::{Error, Reading};

/// What the state machine broadcasts after each commit.
#[derive(Clone, Debug)]
pub(crate) struct Applied {
    /// The last log index of the commit.
    pub(crate) index: u64,
    /// `None` if a snapshot replaced the state.
    pub(crate) events: Option<Arc<[Event]>>,
}

/// The next change that a consumer must process.
pub enum Update {
    /// Discard all derived data and rebuild it from this view. This is the first update. It recurs
    /// after a snapshot is installed, and when the consumer lags by more than
    /// [`Limits::events_waiting_max`](crate::options::Limits::events_waiting_max) commits.
    Rebuild(Reading),
    /// The events since the previous update, in log order. Only [`Subscriber::next_commit`] returns none.
    Events(Arc<[Event]>),
}

/// A stream of [`Update`]s. A slow subscriber never delays the state machine.
#[derive(Debug)]
pub struct Subscriber {
    /// Weak, so that a waiting subscriber does not keep the stores open.
    core: Weak<Core>,
    applied: broadcast::Receiver<Applied>,
    index: Option<u64>,
}

impl Subscriber {
    pub(crate) fn new(core: &Arc<Core>) -> Self {
        Self {
            core: Arc::downgrade(core),
            applied: core.applied.events.subscribe(),
            index: None,
        }
    }

    /// Returns the log index up to which all updates have been returned; `None` while a rebuild is
    /// due.
    #[must_use]
    pub fn index(&self) -> Option<u64> {
        self.index
    }

    /// Waits for the next update. Cancel safe.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the replica was dropped or its state cannot be read. The next call
    /// attempts the rebuild again.
    pub async fn next(&mut self) -> Result<Update, Error> {
        loop {
            match self.next_commit().await? {
                Update::Events(events) if events.is_empty() => {}
                update => return Ok(update),
            }
        }
    }

    /// Like [`Self::next`], but also returns for a commit without events. [`Self::index`] then reaches the position
    /// of every view.
    ///
    /// # Errors
    /// As [`Self::next`].
    pub async fn next_commit(&mut self) -> Result<Update, Error> {
        while let Some(seen) = self.index {
            match self.applied.recv().await {
                // The last view already contains this commit.
                Ok(Applied { index, .. }) if index <= seen => {}
                Ok(Applied {
                    index,
                    events: Some(events),
                }) => {
                    self.index = Some(index);
                    return Ok(Update::Events(events));
                }
                Ok(_) | Err(RecvError::Lagged(_) | RecvError::Closed) => self.index = None,
            }
        }
        // Commits are broadcast after they become visible, so the view covers the whole backlog.
        // Without the backlog, the consumer has the full queue capacity while it rebuilds.
        self.applied = self.applied.resubscribe();
        let reading = self.reading()?;
        self.index = Some(reading.position.index);
        Ok(Update::Rebuild(reading))
    }

    /// Returns a view that includes all updates so far, and possibly later ones.
    ///
    /// # Errors
    /// As [`Self::next`].
    pub fn reading(&self) -> Result<Reading, Error> {
        let core = self.core.upgrade().ok_or_else(|| Error::Stopped {
            reason: "the replica was shut down".to_owned(),
        })?;
        core.reading()
    }

    /// Makes the next update a rebuild.
    pub fn restart(&mut self) {
        self.index = None;
    }
}
