//! Helpers for all tests of this binary.
use std::fs;
use std::future::Future;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use storage::directory_owner::DirectoryOwner;
use storage::log::segment::{Options, SegmentLog};
use storage::log::{LogStore, SyncCallback};

/// Longer than any step of these tests takes.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn owner(node: u64) -> DirectoryOwner {
    DirectoryOwner {
        cluster_id: "00112233445566778899aabbccddeeff".to_owned(),
        node,
        incarnation: [7; 16],
    }
}

/// Small segments, so that little data fills several.
pub(crate) fn small(segment_bytes: u64) -> Options {
    Options {
        segment_bytes,
        cache_bytes: 1024,
        unsynced_bytes_max: 1 << 20,
    }
}

pub(crate) fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
        .block_on(work)
}

/// Returns an entry that contains its index and no zero bytes.
pub(crate) fn entry(index: u64, bytes: usize) -> Bytes {
    let pattern = format!("entry-{index}-");
    pattern.bytes().cycle().take(bytes).collect()
}

/// Appends entries and waits until they are synced.
pub(crate) fn append(log: &impl LogStore, entries: Vec<(u64, Bytes)>) -> io::Result<()> {
    let (done, synced) = waiter();
    run(log.append(entries, done))?;
    synced
        .recv_timeout(TIMEOUT)
        .expect("the callback is called")
}

pub(crate) fn waiter() -> (SyncCallback, mpsc::Receiver<io::Result<()>>) {
    let (sender, receiver) = mpsc::channel();
    let done: SyncCallback = Box::new(move |result| sender.send(result).unwrap());
    (done, receiver)
}

/// Appends each index as its own batch.
pub(crate) fn fill(log: &impl LogStore, indexes: std::ops::RangeInclusive<u64>, bytes: usize) {
    for index in indexes {
        append(log, vec![(index, entry(index, bytes))]).unwrap();
    }
}

pub(crate) fn read_all(log: &impl LogStore) -> Vec<(u64, Bytes)> {
    let status = log.status();
    match status.first.zip(status.last) {
        Some((first, last)) => log.read(first..last + 1, usize::MAX).unwrap(),
        None => Vec::new(),
    }
}

pub(crate) fn open(dir: &Path, segment_bytes: u64) -> SegmentLog {
    SegmentLog::open(dir, &owner(1), small(segment_bytes)).unwrap()
}

pub(crate) fn create(dir: &Path, segment_bytes: u64) -> SegmentLog {
    SegmentLog::create(dir, &owner(1), small(segment_bytes)).unwrap()
}

pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

pub(crate) fn flip(path: &Path, at: usize, mask: u8) {
    try_flip(path, at, mask).unwrap();
}

/// Like [`flip`], for a file that its owner may remove at any moment.
pub(crate) fn try_flip(path: &Path, at: usize, mask: u8) -> io::Result<()> {
    // In place, because RocksDB may read the file at the same time.
    let file = fs::File::options().read(true).write(true).open(path)?;
    let at = at as u64;
    let mut byte = [0];
    file.read_exact_at(&mut byte, at)?;
    file.write_all_at(&[byte[0] ^ mask], at)
}
