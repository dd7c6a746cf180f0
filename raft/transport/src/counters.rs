//! Transport metrics, and the count of requests that this node sent to its peers.
//!
//! Each endpoint registers its metrics once. Install a recorder before [`Endpoint::bind`], or the metrics are
//! lost.
//!
//! [`Endpoint::bind`]: crate::endpoint::Endpoint::bind
use std::sync::atomic::{AtomicU64, Ordering};

use metrics::{Counter, counter};

use crate::network::{PeerId, SentCounts, TrafficClass};

const REQUESTS: &str = "yin_transport_requests_total";
const ERRORS: &str = "yin_transport_request_errors_total";
const HANDLED: &str = "yin_transport_handled_total";
const BYTES: &str = "yin_transport_bytes_total";
const MESSAGES: &str = "yin_transport_messages_total";
const MESSAGES_DROPPED: &str = "yin_transport_messages_dropped_total";
const CONNECTIONS: &str = "yin_transport_connections_total";
const CONNECTIONS_REJECTED: &str = "yin_transport_connections_rejected_total";

/// Values of the label `direction` of [`CONNECTIONS`].
const DIALLED: &str = "dialled";
const ACCEPTED: &str = "accepted";

const CLASSES: [TrafficClass; 4] = [
    TrafficClass::Urgent,
    TrafficClass::Log,
    TrafficClass::Forward,
    TrafficClass::Bulk,
];

/// All counters of one endpoint.
pub(crate) struct Counters {
    /// The label of these metrics is `lane`, because dashboards use it.
    classes: [ClassCounters; 4],
    pub(crate) messages_sent: Counter,
    pub(crate) messages_received: Counter,
    /// Not sent: too many waited, it was too long, or no node responded.
    pub(crate) messages_unsent: Counter,
    /// Received, but the reader was too slow.
    pub(crate) messages_untaken: Counter,
    pub(crate) connections_rejected: Counter,
    requests: AtomicU64,
    transfers: AtomicU64,
    messages: AtomicU64,
}

/// The counters of one [`TrafficClass`].
pub(crate) struct ClassCounters {
    /// Requests and transfers that this node sent.
    pub(crate) requests: Counter,
    /// Requests and transfers of peers that this node handled.
    pub(crate) handled: Counter,
    /// Bodies and frame headers.
    pub(crate) bytes_sent: Counter,
    pub(crate) bytes_received: Counter,
}

impl Counters {
    pub(crate) fn new() -> Counters {
        Counters {
            classes: CLASSES.map(|class| ClassCounters::new(lane(class))),
            messages_sent: counter!(MESSAGES, "direction" => "sent"),
            messages_received: counter!(MESSAGES, "direction" => "received"),
            messages_unsent: counter!(MESSAGES_DROPPED, "direction" => "sent"),
            messages_untaken: counter!(MESSAGES_DROPPED, "direction" => "received"),
            connections_rejected: counter!(CONNECTIONS_REJECTED),
            requests: AtomicU64::new(0),
            transfers: AtomicU64::new(0),
            messages: AtomicU64::new(0),
        }
    }

    pub(crate) fn class(&self, class: TrafficClass) -> &ClassCounters {
        match class {
            TrafficClass::Urgent => &self.classes[0],
            TrafficClass::Log => &self.classes[1],
            TrafficClass::Forward => &self.classes[2],
            TrafficClass::Bulk => &self.classes[3],
        }
    }

    /// Lets the counters of a new peer begin at zero, so that its first failure is seen.
    pub(crate) fn begin_peer(&self, peer: PeerId) {
        for class in CLASSES {
            errors(peer, class).absolute(0);
        }
        connections(peer, DIALLED).absolute(0);
        connections(peer, ACCEPTED).absolute(0);
    }

    /// Counts a request or transfer without a response.
    pub(crate) fn count_error(&self, peer: PeerId, class: TrafficClass) {
        errors(peer, class).increment(1);
    }

    pub(crate) fn count_dialled(&self, peer: PeerId) {
        connections(peer, DIALLED).increment(1);
    }

    pub(crate) fn count_accepted(&self, peer: PeerId) {
        connections(peer, ACCEPTED).increment(1);
    }

    pub(crate) fn count_request(&self, class: TrafficClass) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.class(class).requests.increment(1);
    }

    pub(crate) fn count_transfer(&self) {
        self.transfers.fetch_add(1, Ordering::Relaxed);
        self.class(TrafficClass::Bulk).requests.increment(1);
    }

    pub(crate) fn count_message(&self) {
        self.messages.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn sent(&self) -> SentCounts {
        SentCounts {
            requests: self.requests.load(Ordering::Relaxed),
            transfers: self.transfers.load(Ordering::Relaxed),
            messages: self.messages.load(Ordering::Relaxed),
        }
    }
}

impl ClassCounters {
    fn new(class: &'static str) -> ClassCounters {
        ClassCounters {
            requests: counter!(REQUESTS, "lane" => class),
            handled: counter!(HANDLED, "lane" => class),
            bytes_sent: counter!(BYTES, "lane" => class, "direction" => "sent"),
            bytes_received: counter!(BYTES, "lane" => class, "direction" => "received"),
        }
    }
}

fn lane(class: TrafficClass) -> &'static str {
    match class {
        TrafficClass::Urgent => "urgent",
        TrafficClass::Log => "log",
        TrafficClass::Forward => "forward",
        TrafficClass::Bulk => "bulk",
    }
}

fn errors(peer: PeerId, class: TrafficClass) -> Counter {
    counter!(ERRORS, "lane" => lane(class), "peer" => peer.to_string())
}

fn connections(peer: PeerId, direction: &'static str) -> Counter {
    counter!(CONNECTIONS, "direction" => direction, "peer" => peer.to_string())
}
