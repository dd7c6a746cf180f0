//! Metrics of the queues in which requests wait for a limited resource.
use std::time::Instant;

/// The queues of this node in which requests wait for their turn: values of the label `queue`.
pub(crate) const QUEUES: [&str; 4] = [PASSWORDS, UPLOADS, COVERS, LISTS];
/// Passwords that have to be hashed.
pub(crate) const PASSWORDS: &str = "passwords";
/// Uploads that have to be received.
pub(crate) const UPLOADS: &str = "uploads";
/// Videos that need a cover.
pub(crate) const COVERS: &str = "covers";
/// Long lists of which the next page has to be read.
pub(crate) const LISTS: &str = "lists";
/// All requests, which wait for a thread. Their number is not known.
pub(crate) const THREADS: &str = "threads";

/// Counts a request as waiting until this is dropped, and then records how long it waited.
pub(crate) struct QueueTimer {
    queue: &'static str,
    began: Instant,
}

impl QueueTimer {
    pub(crate) fn start(queue: &'static str) -> Self {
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
