//! Copies in the spool of the pieces that this node has stored, so that it does not download them again.
//!
//! Every piece is also in the bucket, so a copy can be dropped at any time, and any disk error is a miss.
use std::collections::VecDeque;
use std::io::{self, Read as _};
use std::sync::Arc;
use std::time::Duration;

use api_common::http::log_throttle::is_new_cause;
use api_common::runtime;
use api_common::runtime::BlockingExecutor;
use bytes::Bytes;
use jobs::{Job, Spec};
use memmap2::MmapMut;
use model::video::upload;
use parking_lot::Mutex;
use raft::interface::Consistency;
use raft::replica::Replica;
use tempfile::TempPath;
use tokio::time::{self, Instant};

use crate::upload::spool::Spool;
use crate::upload::{UploadSpace, Uploads, pieces};

/// The limits of all copies together. The oldest are dropped first.
const BYTES_MAX: u64 = 1 << 30;
const FILES_MAX: usize = 1_024;
/// Long enough to write a title. It also applies at a node that is cut off, and does not learn that an upload has ended.
const LIFETIME: Duration = Duration::from_secs(3_600);
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const DISK_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct PieceCache {
    /// Oldest first.
    entries: Mutex<VecDeque<Entry>>,
    blocking: Arc<dyn BlockingExecutor>,
}

struct Entry {
    /// The piece's key in the bucket.
    key: String,
    path: TempPath,
    bytes: usize,
    stored: Instant,
}

impl PieceCache {
    pub(super) fn new(blocking: Arc<dyn BlockingExecutor>) -> Self {
        let entries = Mutex::default();
        Self { entries, blocking }
    }

    /// Keeps a copy, unless disk space is short.
    pub(super) async fn insert(&self, spool: &Spool, space: UploadSpace, key: String, data: Bytes) {
        let spool = spool.clone();
        let bytes = data.len();
        if bytes as u64 > limit_bytes(space) {
            return;
        }
        let written = on_disk(&self.blocking, move || {
            let path = spool.scratch()?;
            std::fs::write(&path, data).map(|()| path)
        });
        if let Some(path) = written.await {
            let stored = Instant::now();
            self.entries.lock().push_back(Entry {
                key,
                path,
                bytes,
                stored,
            });
            self.trim(space);
        }
    }

    /// Returns a copy, which the caller must verify.
    pub(super) async fn get(&self, key: &str) -> Option<Bytes> {
        let (path, bytes) = {
            let entries = self.entries.lock();
            let entry = entries.iter().find(|it| it.key == key)?;
            (entry.path.to_path_buf(), entry.bytes)
        };
        on_disk(&self.blocking, move || {
            let mut pages = MmapMut::map_anon(bytes)?;
            std::fs::File::open(path)?.read_exact(&mut pages)?;
            Ok(Bytes::from_owner(pages))
        })
        .await
    }

    pub(crate) fn keys(&self) -> Vec<String> {
        self.entries
            .lock()
            .iter()
            .map(|it| it.key.clone())
            .collect()
    }

    /// Deletes the copies whose keys begin with `prefix`.
    pub(crate) fn remove(&self, prefix: &str) {
        self.retain(|it| !it.key.starts_with(prefix));
    }

    /// Deletes the copies that exceed a limit.
    pub(crate) fn trim(&self, space: UploadSpace) {
        let mut files = 0;
        let mut bytes = 0;
        self.retain(|it| {
            files += 1;
            bytes += it.bytes as u64;
            files <= FILES_MAX && bytes <= limit_bytes(space) && it.stored.elapsed() < LIFETIME
        });
    }

    /// Visits the newest first, and deletes the files without holding the lock.
    fn retain(&self, is_kept: impl FnMut(&Entry) -> bool) {
        let mut entries = self.entries.lock();
        let (kept, deleted): (Vec<_>, Vec<_>) = entries.drain(..).rev().partition(is_kept);
        entries.extend(kept.into_iter().rev());
        drop(entries);
        drop(deleted);
    }
}

fn limit_bytes(space: UploadSpace) -> u64 {
    match space.is_short {
        true => 0,
        false => BYTES_MAX.min(space.spare_bytes / 4),
    }
}

async fn on_disk<T: Send + 'static>(
    blocking: &Arc<dyn BlockingExecutor>,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Option<T> {
    let done = async {
        let result = time::timeout(DISK_TIMEOUT, runtime::run(blocking, work)).await?;
        result.map_err(|_| io::Error::other("the task was cancelled"))?
    };
    let report = |error: &io::Error| {
        if is_new_cause("copies of pieces") {
            tracing::warn!(%error, "the local copy of an upload failed: using the bucket instead");
        }
    };
    done.await.inspect_err(report).ok()
}

/// Returns the job that deletes the copies whose upload has ended, or that exceed a limit.
#[must_use]
pub fn job(uploads: Arc<Uploads>, replica: Replica) -> Box<dyn Job> {
    let spec = Spec::every_node("upload-copies").every(Duration::from_secs(2));
    spec.run(move || trim_copies(uploads.clone(), replica.clone()))
}

async fn trim_copies(uploads: Arc<Uploads>, replica: Replica) -> anyhow::Result<()> {
    let cache = &uploads.piece_cache;
    // Before the view is taken, so that it has the upload of each key.
    let keys = cache.keys();
    if keys.is_empty() {
        return Ok(());
    }
    cache.trim((uploads.parts.space)());
    let view = replica.read(Consistency::Local, READ_TIMEOUT).await?.view;
    let now = model::time::log_time(&view)?;
    for key in keys {
        if let Some((user, id)) = pieces::owner(&key)
            && !upload::get(&view, user, id, now)?.is_some_and(|it| it.is_unfinished())
        {
            cache.remove(&key);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn copies_are_limited_by_disk_space_and_age() {
        let cache = PieceCache::new(Arc::new(runtime::ThreadPool));
        let directory = tempfile::tempdir().unwrap();
        let spool = Spool::open(directory.path()).unwrap();
        let mut space = UploadSpace::UNLIMITED;
        space.spare_bytes = 8;
        for key in ["a", "b", "c", "too large"] {
            cache.insert(&spool, space, key.into(), key.into()).await;
        }
        assert_eq!(cache.keys(), ["b", "c"]);
        time::advance(LIFETIME).await;
        cache.insert(&spool, space, "d".into(), "4".into()).await;
        assert_eq!(cache.keys(), ["d"]);
        assert_eq!(cache.get("d").await.unwrap(), "4");
        space.is_short = true;
        cache.trim(space);
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
