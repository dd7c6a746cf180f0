//! The metrics of requests, each looked up once: finding a counter by its labels costs more than
//! counting. And the metrics of this node's queues.
use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Instant;

use metrics::{Counter, Histogram};

use crate::traces::Slowest;

/// The metrics of requests with the same route, method and status.
#[derive(Clone)]
pub(crate) struct Meter {
    pub(crate) requests: Counter,
    pub(crate) seconds: Histogram,
    pub(crate) slowest: Arc<Slowest>,
}

/// Route, method, status. All three come from small sets, so that the table stays small.
type Labels = (&'static str, &'static str, u16);

/// The meters that were needed so far.
#[derive(Default)]
pub(crate) struct Meters(RwLock<HashMap<Labels, Meter>>);

impl Meters {
    pub(crate) fn of(&self, route: &'static str, method: &'static str, status: u16) -> Meter {
        let labels = (route, method, status);
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(meter) = known.get(&labels) {
            return meter.clone();
        }
        drop(known);
        let meter = Meter {
            requests: metrics::counter!(
                "yin_http_requests_total",
                "route" => route, "method" => method, "status" => status.to_string()
            ),
            seconds: metrics::histogram!("yin_http_request_seconds", "route" => route),
            slowest: Arc::default(),
        };
        let mut known = self.0.write().unwrap_or_else(PoisonError::into_inner);
        known.entry(labels).or_insert(meter).clone()
    }
}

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
