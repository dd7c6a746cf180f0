//! An in-memory log for tests and simulations.
//!
//! Like a disk, it distinguishes written data from synced data. [`MemoryLog::kill`] returns the log as a
//! process finds it after being killed and restarted. [`MemoryLog::power_cut`] returns what remains after a
//! power failure.
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{LogStatus, LogStore, SyncCallback};

/// When written data counts as synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syncing {
    /// Immediately: callbacks run before the call returns.
    AtOnce,
    /// When the test calls [`MemoryLog::sync`].
    ByHand,
}

/// A log in memory. Clones share it.
#[derive(Clone)]
pub struct MemoryLog {
    syncing: Syncing,
    inner: Arc<Mutex<MemoryLogInner>>,
}

#[derive(Default)]
struct MemoryLogInner {
    now: LogContents,
    synced: LogContents,
    unsynced: Vec<LogChange>,
    waiting: Vec<SyncCallback>,
    is_stalled: bool,
    end: Option<String>,
}

#[derive(Clone, Debug, Default)]
struct LogContents {
    entries: BTreeMap<u64, Bytes>,
    next: Option<u64>,
    purged: Option<(u64, Bytes)>,
    vote: Option<Bytes>,
    committed: Option<Bytes>,
}

#[derive(Clone, Debug)]
enum LogChange {
    Entry(u64, Bytes),
    Vote(Bytes),
    Committed(Bytes),
    Truncate(u64),
    Purge(u64, Bytes),
}

impl MemoryLog {
    /// Creates an empty log.
    #[must_use]
    pub fn new(syncing: Syncing) -> MemoryLog {
        MemoryLog {
            syncing,
            inner: Arc::default(),
        }
    }

    /// Syncs all written data and calls the waiting callbacks, in order.
    pub fn sync(&self) {
        let waiting = self.inner.lock().sync();
        for done in waiting {
            done(Ok(()));
        }
    }

    /// Stalls the disk: nothing is synced until this is called with `false`.
    pub fn stall(&self, is_stalled: bool) {
        self.inner.lock().is_stalled = is_stalled;
        if !is_stalled {
            self.sync();
        }
    }

    /// Makes all later calls and all waiting callbacks fail, like a broken disk.
    pub fn fail(&self, reason: &str) {
        let waiting = {
            let mut inner = self.inner.lock();
            inner.end = Some(reason.to_owned());
            std::mem::take(&mut inner.waiting)
        };
        for done in waiting {
            done(Err(io::Error::other(reason.to_owned())));
        }
    }

    /// Checks that the log still accepts writes.
    ///
    /// # Errors
    /// The reason, if it failed or was killed.
    pub fn check(&self) -> io::Result<()> {
        self.inner.lock().check_end()
    }

    /// Returns the log that a killed process finds when it starts again. The old handle fails from now
    /// on.
    #[must_use]
    pub fn kill(&self) -> MemoryLog {
        let contents = self.inner.lock().now.clone();
        self.reborn(contents)
    }

    /// Returns the log after a power cut, without unsynced data. The old handle fails from now on.
    #[must_use]
    pub fn power_cut(&self) -> MemoryLog {
        let contents = self.inner.lock().synced.clone();
        self.reborn(contents)
    }

    /// Like [`MemoryLog::power_cut`], but the first `writes` of the unsynced writes had
    /// reached the disk.
    #[must_use]
    pub fn power_cut_leaving(&self, writes: usize) -> MemoryLog {
        let contents = {
            let inner = self.inner.lock();
            let mut contents = inner.synced.clone();
            for change in inner.unsynced.iter().take(writes) {
                contents.apply(change);
            }
            contents
        };
        self.reborn(contents)
    }

    fn reborn(&self, contents: LogContents) -> MemoryLog {
        self.fail("the process was killed");
        let inner = MemoryLogInner {
            now: contents.clone(),
            synced: contents,
            ..MemoryLogInner::default()
        };
        MemoryLog {
            syncing: self.syncing,
            inner: Arc::new(Mutex::new(inner)),
        }
    }

    /// Writes the changes that `check` returns. `done` is called when they are synced.
    fn write(
        &self,
        check: impl FnOnce(&LogContents) -> io::Result<Vec<LogChange>>,
        done: Option<SyncCallback>,
    ) -> io::Result<()> {
        let result = {
            let mut inner = self.inner.lock();
            inner
                .check_end()
                .and_then(|()| check(&inner.now))
                .map(|changes| {
                    for change in changes {
                        inner.now.apply(&change);
                        inner.unsynced.push(change);
                    }
                })
        };
        match (&result, done) {
            (Ok(()), Some(done)) => self.inner.lock().waiting.push(done),
            (Err(error), Some(done)) => {
                done(Err(io::Error::new(error.kind(), error.to_string())));
            }
            (_, None) => {}
        }
        if result.is_ok() && self.syncing == Syncing::AtOnce && !self.inner.lock().is_stalled {
            self.sync();
        }
        result
    }
}

impl LogStore for MemoryLog {
    fn status(&self) -> LogStatus {
        let inner = self.inner.lock();
        let now = &inner.now;
        LogStatus {
            first: now.entries.first_key_value().map(|(index, _)| *index),
            last: now.entries.last_key_value().map(|(index, _)| *index),
            purged: now.purged.as_ref().map(|(_, marker)| marker.clone()),
            vote: now.vote.clone(),
            committed: now.committed.clone(),
        }
    }

    fn bytes(&self, range: Range<u64>) -> u64 {
        let inner = self.inner.lock();
        let entries = inner.now.entries.iter();
        entries
            .filter(|(index, _)| range.contains(index))
            .map(|(_, entry)| entry.len() as u64)
            .sum()
    }

    fn append(
        &self,
        entries: Vec<(u64, Bytes)>,
        done: SyncCallback,
    ) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let check = |now: &LogContents| {
                let mut next = now.next;
                for (index, _) in &entries {
                    if next.is_some_and(|next| next != *index) {
                        return Err(invalid(format!("entry {index} is not contiguous")));
                    }
                    next = Some(index + 1);
                }
                let changes = entries.into_iter();
                Ok(changes
                    .map(|(index, entry)| LogChange::Entry(index, entry))
                    .collect())
            };
            self.write(check, Some(done))
        })
    }

    fn save_vote(&self, vote: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let (sender, synced) = oneshot::channel();
            let done: SyncCallback = Box::new(|result| {
                // If the caller was dropped, `send` fails, and that is fine.
                let _unheard = sender.send(result);
            });
            self.write(|_| Ok(vec![LogChange::Vote(vote)]), Some(done))?;
            synced
                .await
                .unwrap_or_else(|_| Err(io::Error::other("the log has stopped")))
        })
    }

    fn save_committed(&self, committed: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { self.write(|_| Ok(vec![LogChange::Committed(committed)]), None) })
    }

    fn truncate_from(&self, index: u64) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let check = |now: &LogContents| {
                if now
                    .purged
                    .as_ref()
                    .is_some_and(|(purged, _)| index <= *purged)
                {
                    return Err(invalid(format!("entry {index} is purged")));
                }
                Ok(vec![LogChange::Truncate(index)])
            };
            self.write(check, None)
        })
    }

    fn purge_to(&self, index: u64, marker: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { self.write(|_| Ok(vec![LogChange::Purge(index, marker)]), None) })
    }

    fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<(u64, Bytes)>> {
        let inner = self.inner.lock();
        inner.check_end()?;
        let mut entries = Vec::new();
        let mut bytes = 0;
        for index in range {
            let Some(entry) = inner.now.entries.get(&index) else {
                break;
            };
            bytes += entry.len();
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push((index, entry.clone()));
        }
        Ok(entries)
    }
}

impl MemoryLogInner {
    fn check_end(&self) -> io::Result<()> {
        match &self.end {
            Some(reason) => Err(io::Error::other(reason.clone())),
            None => Ok(()),
        }
    }

    fn sync(&mut self) -> Vec<SyncCallback> {
        for change in std::mem::take(&mut self.unsynced) {
            self.synced.apply(&change);
        }
        std::mem::take(&mut self.waiting)
    }
}

impl LogContents {
    fn apply(&mut self, change: &LogChange) {
        match change {
            LogChange::Entry(index, entry) => {
                self.entries.insert(*index, entry.clone());
                self.next = Some(index + 1);
            }
            LogChange::Vote(vote) => self.vote = Some(vote.clone()),
            LogChange::Committed(committed) => self.committed = Some(committed.clone()),
            LogChange::Truncate(index) => {
                self.entries.split_off(index);
                if self.next.is_some_and(|next| *index < next) {
                    self.next = Some(*index);
                }
            }
            LogChange::Purge(index, marker) => {
                if self.purged.as_ref().is_some_and(|(done, _)| index <= done) {
                    return;
                }
                self.entries = self.entries.split_off(&(index + 1));
                if self.next.is_none_or(|next| next <= *index) {
                    self.next = Some(index + 1);
                }
                self.purged = Some((*index, marker.clone()));
            }
        }
    }
}

fn invalid(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, what)
}
