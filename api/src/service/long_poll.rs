//! Wakes the chat polls that wait for a message when this node applies one.
//!
//! Every node applies every message, so polls need no requests to other nodes. One task listens for
//! all polls, and only while one waits.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::event::Event;
use model::id::UserId;
use raft::replica::Replica;
use raft::subscriber::{Subscriber, Update};
use tokio::sync::watch;

/// The sender and the receiver of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ChatPair {
    pub(crate) from: UserId,
    pub(crate) to: UserId,
}

/// All polls that wait on this node. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct LongPolls(Arc<Mutex<WaitingPolls>>);

#[derive(Debug, Default)]
struct WaitingPolls {
    /// Each with at least one waiting poll.
    pairs: HashMap<ChatPair, watch::Sender<()>>,
    count: usize,
    is_listening: bool,
}

/// One waiting poll. Messages in both directions wake it, also those that its own user sent elsewhere.
#[derive(Debug)]
pub(crate) struct LongPoll {
    long_polls: LongPolls,
    pair: ChatPair,
    arrived: watch::Receiver<()>,
}

impl LongPolls {
    /// Begins to wait. Every message applied from now on wakes the poll, so a read after this misses nothing.
    pub(crate) fn wait(&self, replica: &Replica, pair: ChatPair) -> LongPoll {
        let pair = pair.sorted();
        let mut waiting = self.lock();
        waiting.count += 1;
        let sender = waiting.pairs.entry(pair).or_default();
        let arrived = sender.subscribe();
        if !waiting.is_listening {
            waiting.is_listening = true;
            tokio::spawn(self.clone().listen(replica.subscribe()));
        }
        LongPoll {
            long_polls: self.clone(),
            pair,
            arrived,
        }
    }

    /// Wakes polls until none waits any more.
    async fn listen(self, mut updates: Subscriber) {
        loop {
            let update = updates.next().await;
            let is_last = update.is_err();
            let mut waiting = self.lock();
            match update {
                Ok(Update::Events(events)) => waiting.wake(&events),
                // The missed events may concern any poll.
                Ok(Update::Rebuild(_)) | Err(_) => waiting.wake_all(),
            }
            if is_last || waiting.count == 0 {
                waiting.is_listening = false;
                return;
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, WaitingPolls> {
        // No panic leaves a half-done change here.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ChatPair {
    /// Returns the same value for both directions.
    fn sorted(self) -> Self {
        Self {
            from: self.from.min(self.to),
            to: self.from.max(self.to),
        }
    }
}

impl WaitingPolls {
    fn wake(&self, events: &[Event]) {
        for event in events {
            if let Event::MessagePosted { from, to, .. } = *event
                && let Some(waiters) = self.pairs.get(&ChatPair { from, to }.sorted())
            {
                waiters.send_replace(());
            }
        }
    }

    fn wake_all(&self) {
        for waiters in self.pairs.values() {
            waiters.send_replace(());
        }
    }
}

impl LongPoll {
    /// Waits for a message since the last call, or since the waiting began.
    pub(crate) async fn woken(&mut self) {
        // The sender exists as long as this poll.
        let _ = self.arrived.changed().await;
    }
}

impl Drop for LongPoll {
    fn drop(&mut self) {
        let mut waiting = self.long_polls.lock();
        waiting.count -= 1;
        let pairs = &mut waiting.pairs;
        // This poll's receiver still counts.
        if pairs
            .get(&self.pair)
            .is_some_and(|sender| sender.receiver_count() <= 1)
        {
            pairs.remove(&self.pair);
        }
    }
}
