//! A lower bound for a replicated write: an HTTP request appends a record to the logs of three processes,
//! and completes when a quorum has synced it. There is no consensus and no state.
//!
//! One process serves HTTP and replicates to two followers over TCP. Each uses group commit on a
//! preallocated file, and wraps around when the file is full.
use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use axum::Json;
use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

use super::web::{Hello, listen_without_delay};

/// Size of a like in a log, rounded up.
pub(crate) const RECORD_BYTES: usize = 200;
pub(crate) const REPLICAS: usize = 3;
const LOG_BYTES: u64 = 64 << 20;
const ZEROS: usize = 1 << 20;

struct Log {
    file: File,
    at: u64,
}

impl Log {
    fn open(path: &Path) -> Result<Self> {
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(true)
            .write(true)
            .open(path)
            .with_context(|| format!("opening {}", path.display()))?;
        let zeros = vec![0; ZEROS];
        for _ in 0..LOG_BYTES / ZEROS as u64 {
            file.write_all(&zeros)?;
        }
        file.sync_all()?;
        Ok(Self { file, at: 0 })
    }

    /// Returns when the bytes are on the disk.
    fn append(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        let length = bytes.len() as u64;
        if self.at + length > LOG_BYTES {
            self.at = 0;
        }
        self.file.write_all_at(bytes, self.at)?;
        self.at += length;
        self.file.sync_data()
    }
}

/// Serves one leader after the other: appends each batch and answers with its length.
pub(crate) fn follow(listen: SocketAddr, log: &Path) -> Result<()> {
    let mut log = Log::open(log)?;
    let listener = TcpListener::bind(listen).context("listening")?;
    for stream in listener.incoming() {
        let mut stream = stream?;
        stream.set_nodelay(true)?;
        // A connection that only tests the port ends here at once.
        let (mut length, mut bytes) = ([0; 8], Vec::new());
        // The stream ends when the leader does.
        while stream.read_exact(&mut length).is_ok() {
            bytes.resize(usize::try_from(u64::from_le_bytes(length))?, 0);
            stream.read_exact(&mut bytes)?;
            log.append(&bytes)?;
            stream.write_all(&length)?;
        }
    }
    Ok(())
}

/// Records that are not acknowledged yet.
#[derive(Default)]
struct Pending {
    /// The bytes that each replica still has to write.
    queued: [Vec<u8>; REPLICAS],
    /// Number of the last record.
    last: u64,
    synced: [u64; REPLICAS],
    waiting: VecDeque<(u64, oneshot::Sender<()>)>,
}

#[derive(Default)]
struct Leader {
    pending: Mutex<Pending>,
    is_work: [Condvar; REPLICAS],
}

impl Leader {
    /// Queues a record; the receiver resolves when a quorum has synced it.
    fn put(&self, record: &[u8]) -> oneshot::Receiver<()> {
        let (done, is_done) = oneshot::channel();
        let mut pending = self.pending.lock();
        pending.last += 1;
        let number = pending.last;
        for queued in &mut pending.queued {
            queued.extend_from_slice(record);
        }
        pending.waiting.push_back((number, done));
        drop(pending);
        for is_work in &self.is_work {
            is_work.notify_one();
        }
        is_done
    }

    /// Writes the queued records of one replica until an error.
    fn work(
        &self,
        replica: usize,
        mut store: impl FnMut(&[u8]) -> std::io::Result<()>,
    ) -> std::io::Result<()> {
        let mut bytes = Vec::new();
        loop {
            bytes.clear();
            let mut pending = self.pending.lock();
            while pending.queued[replica].is_empty() {
                self.is_work[replica].wait(&mut pending);
            }
            std::mem::swap(&mut bytes, &mut pending.queued[replica]);
            let last = pending.last;
            drop(pending);
            store(&bytes)?;
            self.synced(replica, last);
        }
    }

    fn synced(&self, replica: usize, last: u64) {
        let mut pending = self.pending.lock();
        pending.synced[replica] = last;
        let quorum = quorum(pending.synced);
        let count = pending
            .waiting
            .partition_point(|(number, _)| *number <= quorum);
        let done: Vec<_> = pending.waiting.drain(..count).collect();
        drop(pending);
        for (_, done) in done {
            // The client may be gone; then no answer is needed.
            let _is_awaited = done.send(()).is_ok();
        }
    }
}

/// Returns the number that a majority has reached.
fn quorum(mut reached: [u64; REPLICAS]) -> u64 {
    reached.sort_unstable();
    reached[REPLICAS / 2]
}

/// Serves `POST /put` until the process is killed.
pub(crate) fn lead(listen: SocketAddr, log: &Path, followers: &[SocketAddr]) -> Result<()> {
    if followers.len() != REPLICAS - 1 {
        bail!("needs {} followers", REPLICAS - 1);
    }
    let leader = Arc::new(Leader::default());
    let mut own = Log::open(log)?;
    let worker = Arc::clone(&leader);
    std::thread::spawn(move || report(worker.work(0, |bytes| own.append(bytes))));
    for (number, follower) in followers.iter().enumerate() {
        let mut stream = TcpStream::connect(follower).context("reaching a follower")?;
        stream.set_nodelay(true)?;
        let worker = Arc::clone(&leader);
        let mut store = move |bytes: &[u8]| {
            let length = (bytes.len() as u64).to_le_bytes();
            stream.write_all(&length)?;
            stream.write_all(bytes)?;
            stream.read_exact(&mut [0; 8])
        };
        std::thread::spawn(move || report(worker.work(number + 1, &mut store)));
    }
    let put = move || {
        let leader = Arc::clone(&leader);
        async move {
            match leader.put(&[3; RECORD_BYTES]).await {
                Ok(()) => Ok(Json(Hello::SUCCESS)),
                Err(_) => Err(StatusCode::SERVICE_UNAVAILABLE),
            }
        }
    };
    let router = Router::new().route("/put", post(put));
    let runtime = tokio::runtime::Runtime::new().context("starting threads")?;
    runtime.block_on(async {
        let listener = listen_without_delay(listen).await?;
        axum::serve(listener, router).await.context("serving")
    })
}

fn report(ended: std::io::Result<()>) {
    if let Err(error) = ended {
        eprintln!("a replica is lost: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_done_when_two_of_three_have_it() {
        let leader = Leader::default();
        let mut first = leader.put(b"a");
        let mut second = leader.put(b"b");
        leader.synced(2, 2);
        assert!(first.try_recv().is_err(), "one is no quorum");
        leader.synced(0, 1);
        assert!(first.try_recv().is_ok());
        assert!(second.try_recv().is_err());
        leader.synced(1, 2);
        assert!(second.try_recv().is_ok());
        assert_eq!(quorum([9, 1, 4]), 4);
    }

    #[test]
    fn a_log_starts_again_from_the_front() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let mut log = Log::open(&path).unwrap();
        log.append(b"first").unwrap();
        log.at = LOG_BYTES - 2;
        log.append(b"again").unwrap();
        let bytes = std::fs::read(&path).unwrap();
        assert!(bytes.starts_with(b"again"));
        assert_eq!(bytes.len() as u64, LOG_BYTES);
    }
}
