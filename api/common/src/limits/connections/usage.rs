//! Records what a connection is used for, which decides when it may be closed.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// A connection that moves fewer than [`PROGRESS_BYTES_MIN`] in this time is stalled. With the handover of
/// leadership (5 s at most), a shutdown then takes less than the 10 s that Docker allows.
const STALL_MAX: Duration = Duration::from_secs(4);
/// More than pings or a trickle amount to, and less than the slowest mobile network carries.
const PROGRESS_BYTES_MIN: u64 = 4 << 10;

/// What a connection is used for.
#[derive(Debug)]
pub struct Usage {
    begun: Instant,
    /// When its last request began or ended, in nanoseconds since the server began.
    last_ns: AtomicU64,
    was_requested: AtomicBool,
    /// Whether it has carried an event stream.
    has_stream: AtomicBool,
    pub(super) is_overflow: bool,
    /// Requests whose response is incomplete.
    requests: AtomicU32,
    /// Those of them that the client can resume elsewhere: downloads and event streams.
    resumable: AtomicU32,
    downloads: AtomicU32,
    /// Bytes received and sent, plus the work noted on its behalf.
    progress: AtomicU64,
    /// Cancelled when the connection must close.
    pub(super) cut: CancellationToken,
}

/// What a request means for its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// A media file, which can fill the kernel's send buffer.
    Download,
    EventStream,
    Other,
}

/// A request in flight on a connection.
#[derive(Debug)]
pub struct InUse {
    usage: Arc<Usage>,
    kind: RequestKind,
}

impl Usage {
    pub fn new(begun: Instant) -> Self {
        let usage = Self {
            begun,
            last_ns: AtomicU64::new(0),
            was_requested: AtomicBool::new(false),
            has_stream: AtomicBool::new(false),
            is_overflow: false,
            requests: AtomicU32::new(0),
            resumable: AtomicU32::new(0),
            downloads: AtomicU32::new(0),
            progress: AtomicU64::new(0),
            cut: CancellationToken::new(),
        };
        usage.note();
        usage
    }

    fn note(&self) {
        let now = u64::try_from(self.begun.elapsed().as_nanos()).unwrap_or(u64::MAX);
        self.last_ns.store(now, Ordering::Relaxed);
    }

    /// A key to sort by: connections that their clients need least come first. Those are the ones without a
    /// request, then the ones with only videos, because players fetch the rest again. Of the same kind, the
    /// longest unused one comes first.
    pub(super) fn need(&self) -> (bool, bool, u64) {
        let requests = self.requests.load(Ordering::Relaxed);
        let has_others = requests > self.resumable.load(Ordering::Relaxed);
        let last_ns = self.last_ns.load(Ordering::Relaxed);
        (requests > 0, has_others, last_ns)
    }

    pub(super) fn is_used(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > 0
    }

    pub(super) fn is_downloading(&self) -> bool {
        self.downloads.load(Ordering::Relaxed) > 0
    }

    /// The head of a request has arrived.
    pub fn on_request(&self) {
        self.was_requested.store(true, Ordering::Relaxed);
        self.note();
    }

    pub fn was_requested(&self) -> bool {
        self.was_requested.load(Ordering::Relaxed)
    }

    /// Returns whether the server was full when this connection arrived.
    pub fn is_overflow(&self) -> bool {
        self.is_overflow
    }

    /// Returns for how long there has been no request.
    pub fn idle(&self) -> Duration {
        if self.is_used() {
            return Duration::ZERO;
        }
        self.since_last()
    }

    /// An event stream begins.
    pub fn note_stream(&self) {
        self.has_stream.store(true, Ordering::Relaxed);
    }

    /// Returns whether only videos are in flight, and no request has begun or ended for `time`.
    pub(super) fn has_only_downloads_for(&self, time: Duration) -> bool {
        self.can_be_cut() && !self.has_stream.load(Ordering::Relaxed) && self.since_last() >= time
    }

    fn since_last(&self) -> Duration {
        let last = Duration::from_nanos(self.last_ns.load(Ordering::Relaxed));
        self.begun.elapsed().saturating_sub(last)
    }

    /// Returns whether it may be closed at shutdown. Yes with only videos in flight: players fetch the rest elsewhere. With
    /// nothing in flight, its last response may still be in transit.
    pub fn can_be_cut(&self) -> bool {
        let resumable = self.resumable.load(Ordering::Relaxed);
        self.requests.load(Ordering::Relaxed) == resumable
            && (resumable > 0 || !self.was_requested())
    }

    /// Closes the connection immediately.
    pub fn close(&self) {
        self.cut.cancel();
    }

    /// These bytes were received or sent.
    pub fn note_bytes(&self, bytes: &[u8]) {
        self.progress
            .fetch_add(bytes.len() as u64, Ordering::Relaxed);
    }

    /// The node is working on a request, although no bytes move.
    pub fn note_work(&self) {
        self.progress
            .fetch_add(PROGRESS_BYTES_MIN, Ordering::Relaxed);
    }

    /// Returns when the connection has made no progress for [`STALL_MAX`], counted from this call on.
    pub async fn stalls(&self) {
        const CHECKS: u32 = 8;
        let mut mark = self.progress.load(Ordering::Relaxed);
        let mut failed = 0;
        while failed < CHECKS {
            tokio::time::sleep(STALL_MAX / CHECKS).await;
            let progress = self.progress.load(Ordering::Relaxed);
            failed += 1;
            if progress - mark >= PROGRESS_BYTES_MIN {
                mark = progress;
                failed = 0;
            }
        }
    }

    /// A request begins.
    pub fn enter(self: &Arc<Self>, kind: RequestKind) -> InUse {
        self.requests.fetch_add(1, Ordering::Relaxed);
        if kind != RequestKind::Other {
            self.resumable.fetch_add(1, Ordering::Relaxed);
        }
        if kind == RequestKind::Download {
            self.downloads.fetch_add(1, Ordering::Relaxed);
        }
        InUse {
            usage: Arc::clone(self),
            kind,
        }
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        if self.kind == RequestKind::Download {
            self.usage.downloads.fetch_sub(1, Ordering::Relaxed);
        }
        if self.kind != RequestKind::Other {
            self.usage.resumable.fetch_sub(1, Ordering::Relaxed);
        }
        self.usage.requests.fetch_sub(1, Ordering::Relaxed);
        self.usage.note();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn idle_time_begins_with_the_last_request_even_between_two_milliseconds() {
        let usage = Usage::new(Instant::now());
        tokio::time::advance(Duration::from_micros(1_900)).await;
        usage.on_request();
        assert_eq!(usage.idle(), Duration::ZERO);
    }
}
