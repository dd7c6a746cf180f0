//! Metrics of the queues in which requests wait for a limited resource.
use std::time::Instant;

/// The values of the label `queue`.
pub const QUEUES: [&str; 4] = [PASSWORDS, UPLOADS, COVERS, LISTS];
/// Passwords that have to be hashed.
pub const PASSWORDS: &str = "passwords";
/// Uploads that have to be received.
pub const UPLOADS: &str = "uploads";
/// Videos that need a cover.
pub const COVERS: &str = "covers";
/// Long lists of which the next page has to be read.
pub const LISTS: &str = "lists";
/// All requests, which wait for a thread. Their number is not known.
pub(crate) const THREADS: &str = "threads";

/// Counts a request as waiting until this is dropped, and then records how long it waited.
pub struct QueueTimer {
    queue: &'static str,
    began: Instant,
}

impl QueueTimer {
    pub fn start(queue: &'static str) -> Self {
        metrics::gauge!("yin_http_queue_length", "queue" => queue).increment(1.0);
        Self {
            queue,
            began: Instant::now(),
        }
    }
}

impl Drop for QueueTimer {
    fn drop(&mut self) {
        metrics::gauge!("yin_http_queue_length", "queue" => self.queue).decrement(1.0);
        metrics::histogram!("yin_http_queue_wait_seconds", "queue" => self.queue)
            .record(self.began.elapsed());
    }
}
