//! Selects the requests to trace: failed ones, slow ones, and a sample of all.
//!
//! For other requests this costs only a few comparisons. A [`FinishedRequest`] is passed to the node, which adds
//! the spans of other nodes.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use http::{HeaderMap, HeaderName};
use tokio::sync::mpsc;

use crate::http::error::Code;
use crate::http::trace;

const PARENT_HEADER: HeaderName = HeaderName::from_static("traceparent");
/// Requests that may wait for the node. Further ones leave no trace.
const WAITING_MAX: usize = 1_024;

/// Codes from this one on are not the client's fault.
const OWN_FAULTS: u16 = Code::Unavailable.number();
/// Requests in a second that clients may mark as sampled. Each costs work, so only trusted proxies may mark more.
const MARKED_MAX: u64 = 10;

/// Receives the requests that are traced. Clones share the channel to the node.
#[derive(Clone, Debug)]
pub struct Traces {
    finished: mpsc::Sender<FinishedRequest>,
    one_in: u32,
    marked: Arc<MarkedRequests>,
}

/// A completed request that is traced.
#[derive(Clone, Debug)]
pub struct FinishedRequest {
    pub trace: u128,
    /// The span of the client's program that sent the request.
    pub parent: Option<u64>,
    /// The value of `X-Request-Id`.
    pub request_id: String,
    pub method: &'static str,
    /// The pattern of the path, such as `/douyin/feed/`.
    pub route: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// The error code of the response; 0 means success.
    pub code: u16,
    pub began: Instant,
    /// Time until the response began.
    pub took: Duration,
    /// The part of `took` in which a chat poll waited for messages.
    pub waited: Duration,
    /// The parts of the request that took time, in the order in which they ended.
    pub steps: Vec<TimedStep>,
    /// False if the request was kept only as the slowest of its minute.
    pub is_exported: bool,
    /// False for a request that is only a sample for the collector. `yin trace` does not show it.
    pub is_shown: bool,
}

/// A span within a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedStep {
    pub name: &'static str,
    /// The start time, relative to the start of the request.
    pub after: Duration,
    pub took: Duration,
    pub is_failed: bool,
    /// The span id that was sent to the bucket as the parent.
    pub span: Option<u64>,
    /// The outcome of a write.
    pub entry: Option<WrittenEntry>,
}

/// The log entry of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrittenEntry {
    pub index: u64,
    /// How long the leader took to respond.
    pub responded_after: Duration,
}

impl FinishedRequest {
    /// Returns whether the request failed with a server error.
    #[must_use]
    pub fn is_failed(&self) -> bool {
        is_own_fault(self.status, self.code)
    }
}

/// Returns whether an HTTP status or a `status_code` tells of a fault of this node or the cluster.
pub fn is_own_fault(status: u16, code: u16) -> bool {
    status >= 500 || code >= OWN_FAULTS
}

impl Traces {
    /// Samples one in `one_in` requests; 0: none. The node takes the finished ones from the receiver.
    #[must_use]
    pub fn new(one_in: u32) -> (Self, mpsc::Receiver<FinishedRequest>) {
        let (finished, receiver) = mpsc::channel(WAITING_MAX);
        let traces = Self {
            finished,
            one_in,
            marked: Arc::default(),
        };
        (traces, receiver)
    }

    /// Returns the trace that a new request belongs to.
    pub fn origin(&self, headers: &HeaderMap, is_proxied: bool) -> TraceOrigin {
        let parent = headers.get(PARENT_HEADER);
        let parent = parent.and_then(|value| TraceParent::parse(value.as_bytes()));
        let is_marked = parent.is_some_and(|parent| parent.is_sampled);
        let is_wanted = is_marked && (is_proxied || self.marked.has_capacity(Instant::now()));
        TraceOrigin {
            parent,
            is_sampled: is_wanted || (self.one_in > 0 && rand::random_ratio(1, self.one_in)),
        }
    }

    /// Passes a request on to the node, unless too many wait there.
    pub fn keep(&self, request: FinishedRequest) {
        match self.finished.try_send(request) {
            Err(mpsc::error::TrySendError::Full(_)) => {
                metrics::counter!("yin_http_traces_dropped_total").increment(1);
            }
            // It is closed while the node stops.
            Ok(()) | Err(mpsc::error::TrySendError::Closed(_)) => {}
        }
    }
}

impl Default for Traces {
    /// No node takes the requests.
    fn default() -> Self {
        Self::new(0).0
    }
}

/// Returns the trace of the current task's request; `None` outside a request.
#[must_use]
pub fn current() -> Option<u128> {
    trace::current_id()
}

/// Where a request's trace comes from.
#[derive(Clone, Copy, Debug, Default)]
pub struct TraceOrigin {
    pub parent: Option<TraceParent>,
    pub is_sampled: bool,
}

/// The client's span, as W3C's header `traceparent` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent {
    pub(crate) trace: u128,
    pub span: u64,
    is_sampled: bool,
}

impl TraceParent {
    /// Reads `version-trace-span-flags`. Versions after 00 may add more.
    fn parse(text: &[u8]) -> Option<Self> {
        let (text, more) = text.split_at_checked(55)?;
        let is_complete = match &text[..2] {
            b"ff" => false,
            b"00" => more.is_empty(),
            _ => more.is_empty() || more.starts_with(b"-"),
        };
        let has_dashes = [2, 35, 52].iter().all(|at| text[*at] == b'-');
        hex(&text[..2])?;
        let trace = hex(&text[3..35])?;
        let span = hex(&text[36..52])?;
        let is_valid = is_complete && has_dashes && trace != 0 && span != 0;
        is_valid.then_some(Self {
            trace,
            span: u64::try_from(span).ok()?,
            is_sampled: hex(&text[53..])? & 1 == 1,
        })
    }
}

/// Reads a number of small hexadecimal digits.
fn hex(digits: &[u8]) -> Option<u128> {
    let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    let digits = std::str::from_utf8(digits).ok()?;
    let is_number = digits.as_bytes().iter().all(is_digit);
    is_number.then(|| u128::from_str_radix(digits, 16).ok())?
}

/// Counts the requests of this second that clients marked as sampled.
#[derive(Debug)]
struct MarkedRequests {
    since: Instant,
    /// The second since then in the upper part, and the count in the lowest byte.
    record: AtomicU64,
}

impl Default for MarkedRequests {
    fn default() -> Self {
        Self {
            since: Instant::now(),
            record: AtomicU64::new(0),
        }
    }
}

impl MarkedRequests {
    /// Counts one more, unless there were enough.
    fn has_capacity(&self, now: Instant) -> bool {
        let second = now.saturating_duration_since(self.since).as_secs();
        let count_one = |record: u64| {
            let count = if record >> 8 == second {
                record & 0xff
            } else {
                0
            };
            (count < MARKED_MAX).then_some((second << 8) | (count + 1))
        };
        let counted = self
            .record
            .try_update(Ordering::Relaxed, Ordering::Relaxed, count_one);
        counted.is_ok()
    }
}

/// The slowest request of the current minute, among those of one kind.
#[derive(Debug)]
pub struct Slowest {
    since: Instant,
    /// The minute since then in the upper half, and the longest time in it, in microseconds.
    record: AtomicU64,
}

impl Default for Slowest {
    fn default() -> Self {
        Self {
            since: Instant::now(),
            record: AtomicU64::new(0),
        }
    }
}

impl Slowest {
    /// Returns whether a request that ends `now` took longer than all earlier ones of this minute. In a busy
    /// minute, that is true some ten times.
    pub fn is_exceeded(&self, now: Instant, took: Duration) -> bool {
        let minute = now.saturating_duration_since(self.since).as_secs() / 60;
        let longest = u64::from(u32::MAX);
        let micros = u64::try_from(took.as_micros()).map_or(longest, |it| it.min(longest));
        let record = (minute << 32) | micros;
        // Most requests end here. Any time of a new minute is larger than all of the last one.
        record > self.record.load(Ordering::Relaxed)
            && record > self.record.fetch_max(record, Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parent_is_read_as_w3c_specifies() {
        let parse = |text: &str| TraceParent::parse(text.as_bytes());
        let known = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let parent = parse(known).unwrap();
        assert_eq!(parent.trace, 0x0af7_6519_16cd_43dd_8448_eb21_1c80_319c);
        assert_eq!(parent.span, 0xb7ad_6b71_6920_3331);
        assert!(parent.is_sampled);
        assert!(!parse(&known.replace("-01", "-00")).unwrap().is_sampled);
        let newer = known.replacen("00", "01", 1);
        assert_eq!(parse(&newer), Some(parent));
        assert_eq!(parse(&format!("{newer}-more")), Some(parent));
        for wrong in [
            "",
            "00",
            &known[1..],
            &known.to_uppercase(),
            &known.replace('-', "_"),
            &known.replacen("00", "ff", 1),
            &format!("{known}-more"),
            &format!("{newer}more"),
            &known.replace("b7ad6b7169203331", "0000000000000000"),
            &known.replace("0af7651916cd43dd8448eb211c80319c", &"0".repeat(32)),
        ] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn clients_may_mark_some_requests_and_proxies_all() {
        let value = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let headers = [(PARENT_HEADER, value.parse().unwrap())];
        let headers: HeaderMap = headers.into_iter().collect();
        let sampled = |is_proxied| {
            let (traces, _) = Traces::new(0);
            let origins = (0..500).map(|_| traces.origin(&headers, is_proxied));
            origins.filter(|origin| origin.is_sampled).count()
        };
        assert_eq!(sampled(true), 500);
        // A slow machine may take more than a second for them.
        assert!((10..500).contains(&sampled(false)));
        assert!(Traces::new(1).0.origin(&HeaderMap::new(), false).is_sampled);

        let marked = MarkedRequests::default();
        let in_second = |second| {
            let now = marked.since + Duration::from_secs(second);
            (0..20).filter(|_| marked.has_capacity(now)).count()
        };
        assert_eq!([0, 0, 1, 7].map(in_second), [10, 0, 10, 10]);
    }

    #[test]
    fn each_minute_has_a_slowest_request() {
        let slowest = Slowest::default();
        let ends = |second, millis| {
            let now = slowest.since + Duration::from_secs(second);
            slowest.is_exceeded(now, Duration::from_millis(millis))
        };
        assert!(ends(1, 10));
        assert!(!ends(2, 10) && !ends(3, 9));
        assert!(ends(4, 11));
        assert!(ends(61, 1), "the first of the next minute");
        assert!(!ends(62, 1) && ends(63, 10_000_000) && !ends(64, 9_000_000));
    }

    #[tokio::test]
    async fn a_node_that_does_not_keep_up_gets_only_the_first() {
        let (traces, mut finished) = Traces::new(1);
        for _ in 0..2 * WAITING_MAX {
            traces.keep(FinishedRequest {
                trace: 1,
                parent: None,
                request_id: String::new(),
                method: "GET",
                route: "/",
                status: 200,
                code: 0,
                began: Instant::now(),
                took: Duration::ZERO,
                waited: Duration::ZERO,
                steps: Vec::new(),
                is_exported: true,
                is_shown: true,
            });
        }
        let mut all = Vec::new();
        let taken = finished.recv_many(&mut all, 2 * WAITING_MAX).await;
        assert_eq!(taken, WAITING_MAX);
    }
}
