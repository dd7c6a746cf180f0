//! Preallocates segment files on a separate thread, so that the writer need not wait.
//!
//! Purged segments are reused. If there are none, a new file is filled with zeros incrementally as the current
//! segment fills. Otherwise all nodes would write whole files at the same moment, since they have the same log,
//! and every sync would be delayed.
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::segment_file::{self, ROLLING, SPARE};

/// How many purged segments are kept. One snapshot frees about as many.
const READY_MAX: usize = 4;
/// A segment is at most this many times as large as the previous one: a small log stays small.
const GROWTH_MAX: u64 = 4;
/// The next segment is filled in steps of this size.
const PORTION_BYTES: u64 = 1 << 20;

/// A file that can become a segment.
#[derive(Debug)]
pub(super) struct PreparedFile {
    pub(super) file: File,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
}

/// Purged segments for reuse, and the new file that is being made.
#[derive(Debug)]
pub(super) struct SegmentPool {
    dir: PathBuf,
    bytes_max: u64,
    state: Mutex<PoolState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct PoolState {
    /// Complete files that can become segments.
    ready: Vec<PreparedFile>,
    /// The file to be made, or being made.
    wanted: Option<WantedFile>,
    is_stopped: bool,
}

#[derive(Clone, Copy, Debug)]
struct WantedFile {
    bytes: u64,
    /// This many bytes of it should exist by now.
    due: u64,
}

impl PoolState {
    /// Returns whether more than `there` bytes are due. False: no file is needed. `None`: not known
    /// yet.
    fn is_due(&self, there: u64) -> Option<bool> {
        if self.is_stopped || !self.ready.is_empty() {
            return Some(false);
        }
        let is_due = self.wanted.is_some_and(|wanted| wanted.due > there);
        is_due.then_some(true)
    }
}

impl SegmentPool {
    /// Prepares files of up to `bytes_max` in `dir`.
    pub(super) fn new(dir: PathBuf, bytes_max: u64) -> SegmentPool {
        SegmentPool {
            dir,
            bytes_max,
            state: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    /// Reports how full the current segment is. From its half on, the next one is made. That is
    /// complete when this one is 90 % full.
    pub(super) fn report_fill(&self, end: u64, capacity: u64) {
        let Some(beyond) = end.checked_sub(capacity / 2).filter(|beyond| *beyond > 0) else {
            return;
        };
        let mut state = self.lock();
        if !state.ready.is_empty() || state.is_stopped {
            return;
        }
        let known = state.wanted;
        let bytes = known.map_or_else(|| self.bytes_after(capacity), |wanted| wanted.bytes);
        // In 128 bits, since a segment for one large entry may be long.
        let due = u128::from(bytes) * u128::from(beyond) * 5 / (u128::from(capacity) * 2).max(1);
        let due = u64::try_from(due).unwrap_or(bytes).min(bytes);
        if known.is_none_or(|wanted| due == bytes || due >= wanted.due + PORTION_BYTES) {
            state.wanted = Some(WantedFile { bytes, due });
            self.changed.notify_all();
        }
    }

    /// Returns a file of at least `bytes_min` to follow a segment of `capacity`. Waits for the one in
    /// preparation, or makes one itself.
    pub(super) fn take(&self, capacity: u64, bytes_min: u64) -> io::Result<PreparedFile> {
        let mut state = self.lock();
        loop {
            if let Some(ready) = state.ready.pop_if(|ready| ready.bytes >= bytes_min) {
                return Ok(ready);
            }
            let making = state.wanted.as_mut();
            let Some(wanted) = making.filter(|wanted| wanted.bytes >= bytes_min) else {
                break;
            };
            wanted.due = wanted.bytes;
            self.changed.notify_all();
            self.changed.wait(&mut state);
        }
        drop(state);
        self.make_now(self.bytes_after(capacity).max(bytes_min))
    }

    /// Removes the purged segments, which still contain their entries. Returns a new file of at least
    /// `bytes_min`; it is small, because the writer waits for it.
    pub(super) fn start_afresh(&self, bytes_min: u64) -> io::Result<PreparedFile> {
        let is_used = |ready: &mut PreparedFile| !ready.path.ends_with(SPARE);
        let used: Vec<_> = self.lock().ready.extract_if(.., is_used).collect();
        for ready in used {
            segment_file::remove_if_present(&ready.path)?;
        }
        self.make_now(PORTION_BYTES.min(self.bytes_max).max(bytes_min))
    }

    fn make_now(&self, bytes: u64) -> io::Result<PreparedFile> {
        let path = self.dir.join(ROLLING);
        let file = segment_file::prepare(&path, bytes)?;
        Ok(PreparedFile { file, path, bytes })
    }

    /// Takes a segment that is no longer needed. If it cannot be reused, it is removed.
    pub(super) fn recycle(&self, path: &Path, file: Option<File>) -> io::Result<()> {
        let mut state = self.lock();
        if let Some(file) = file
            && state.ready.len() < READY_MAX
            && file.metadata()?.len() == self.bytes_max
            && let Some(name) = path.file_stem().and_then(|name| name.to_str())
        {
            let new_path = self.dir.join(format!("{SPARE}-{name}"));
            fs::rename(path, &new_path)?;
            state.ready.push(PreparedFile {
                file,
                path: new_path,
                bytes: self.bytes_max,
            });
            // No new file is needed now.
            self.changed.notify_all();
            return Ok(());
        }
        drop(state);
        segment_file::remove_if_present(path)
    }

    /// Runs the thread that makes files, until [`SegmentPool::stop`].
    pub(super) fn run(&self) {
        while let Some(wanted) = self.next_wanted() {
            let path = self.dir.join(SPARE);
            let made = self.make(&path, wanted.bytes);
            if !matches!(made, Ok(Some(_)))
                // An unfinished file only takes space, which matters on a full disk.
                && let Err(error) = segment_file::remove_if_present(&path)
            {
                tracing::warn!(%error, "could not remove a partially prepared log segment");
            }
            let mut state = self.lock();
            match made {
                Ok(Some(file)) => state.ready.push(PreparedFile {
                    file,
                    path,
                    bytes: wanted.bytes,
                }),
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(%error, "could not prepare the next log segment");
                }
            }
            state.wanted = None;
            self.changed.notify_all();
        }
    }

    pub(super) fn stop(&self) {
        let mut state = self.lock();
        state.is_stopped = true;
        // From now on the writer makes its files itself.
        state.wanted = None;
        drop(state);
        self.changed.notify_all();
    }

    /// Waits until a file is wanted. Returns `None` after [`SegmentPool::stop`].
    fn next_wanted(&self) -> Option<WantedFile> {
        let mut state = self.lock();
        loop {
            if state.is_stopped {
                return None;
            }
            if let Some(wanted) = state.wanted {
                return Some(wanted);
            }
            self.changed.wait(&mut state);
        }
    }

    /// Writes a file in steps. Returns `None` if it is no longer needed.
    fn make(&self, path: &Path, bytes: u64) -> io::Result<Option<File>> {
        let file = segment_file::create(path)?;
        let mut at = 0;
        while at < bytes {
            if !self.is_due(at) {
                return Ok(None);
            }
            let to = bytes.min(at + PORTION_BYTES);
            segment_file::write_zeros(&file, at, to)?;
            at = to;
        }
        file.sync_all()?;
        Ok(Some(file))
    }

    /// Waits until more than `there` bytes are due. False: a purged segment replaces the file, or the
    /// log was closed.
    fn is_due(&self, there: u64) -> bool {
        let mut state = self.lock();
        loop {
            if let Some(is_due) = state.is_due(there) {
                return is_due;
            }
            self.changed.wait(&mut state);
        }
    }

    fn bytes_after(&self, capacity: u64) -> u64 {
        // On a nearly full disk, the log continues in small files. If the space is unknown, the write reports the error.
        let free = crate::free_space::free_bytes(&self.dir).unwrap_or(u64::MAX);
        let affordable = (free / 8 / PORTION_BYTES).max(1) * PORTION_BYTES;
        capacity
            .saturating_mul(GROWTH_MAX)
            .min(self.bytes_max)
            .min(affordable)
    }

    fn lock(&self) -> MutexGuard<'_, PoolState> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    use super::*;

    const BYTES: u64 = 8 * PORTION_BYTES;

    /// Also starts the thread that makes files.
    fn pool(dir: &Path) -> (Arc<SegmentPool>, std::thread::JoinHandle<()>) {
        let pool = Arc::new(SegmentPool::new(dir.to_owned(), BYTES));
        let this = Arc::clone(&pool);
        (pool, std::thread::spawn(move || this.run()))
    }

    fn made(dir: &Path) -> u64 {
        fs::metadata(dir.join(SPARE)).map_or(0, |file| file.len())
    }

    fn until(what: &str, is_expected: impl Fn() -> bool) {
        let begun = Instant::now();
        while !is_expected() {
            assert!(begun.elapsed() < Duration::from_secs(30), "{what}");
            std::thread::yield_now();
        }
    }

    #[test]
    fn the_next_segment_is_due_as_far_as_the_log_has_come() {
        let dir = tempfile::tempdir().unwrap();
        let pool = SegmentPool::new(dir.path().to_owned(), BYTES);
        let is_due = |portions| pool.lock().is_due(portions * PORTION_BYTES);
        pool.report_fill(BYTES / 2, BYTES);
        assert_eq!(is_due(0), None, "it may be that none is needed");
        // The segment is one eighth past its half: five sixteenths of the next one are due.
        pool.report_fill(BYTES * 5 / 8, BYTES);
        assert_eq!([is_due(2), is_due(3)], [Some(true), None]);
        pool.report_fill(BYTES * 6 / 8, BYTES);
        assert_eq!([is_due(4), is_due(5)], [Some(true), None]);
        pool.report_fill(BYTES * 9 / 10 + 1, BYTES);
        assert_eq!([is_due(7), is_due(8)], [Some(true), None]);
    }

    #[test]
    fn a_segment_that_is_being_made_is_whole_when_it_is_needed() {
        let dir = tempfile::tempdir().unwrap();
        let (pool, thread) = pool(dir.path());
        pool.report_fill(BYTES * 5 / 8, BYTES);
        until("it is begun", || made(dir.path()) > 0);
        let taken = pool.take(BYTES, 100).unwrap();
        assert!(taken.path.ends_with(SPARE), "it waited for that one");
        assert_eq!(taken.file.metadata().unwrap().len(), BYTES);
        pool.stop();
        thread.join().unwrap();
    }

    #[test]
    fn a_purged_segment_is_reused() {
        let dir = tempfile::tempdir().unwrap();
        let (pool, thread) = pool(dir.path());
        pool.report_fill(BYTES * 5 / 8, BYTES);
        until("it is begun", || made(dir.path()) > 0);
        for number in 0..READY_MAX + 2 {
            let path = dir.path().join(format!("{number}.segment"));
            let file = segment_file::prepare(&path, BYTES).unwrap();
            pool.recycle(&path, Some(file)).unwrap();
            assert!(!path.exists());
        }
        pool.report_fill(BYTES, BYTES);
        until("it is given up", || !dir.path().join(SPARE).exists());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), READY_MAX);
        for _ in 0..READY_MAX {
            let taken = pool.take(BYTES, 100).unwrap();
            fs::remove_file(taken.path).unwrap();
        }
        pool.stop();
        thread.join().unwrap();
        // Without the thread, `take` makes the file itself.
        let made = pool.take(PORTION_BYTES, 100).unwrap();
        assert_eq!(made.bytes, PORTION_BYTES * GROWTH_MAX);
    }
}
