//! This crate's metrics: type, name, unit and description. The descriptions appear in `/metrics` and in
//! `docs/reference/metrics.md`.
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge};

use crate::http::error::Code;
use crate::http::route::{Route, RouteClass, method_label};
use crate::limits::queue::{LISTS, PASSWORDS, QUEUES, UPLOADS};
use crate::limits::rate_limit::LimitScope;
use crate::limits::rejections::{
    BODIES, CONNECTIONS, FEDERATION_ACCOUNTS, FEDERATION_FETCHES, FEDERATION_INBOX,
    FEDERATION_WRITES, MAILS, OVERLOAD, REQUESTS_MAX, STREAMS, WRONG_PASSWORDS,
};
use crate::server::routes;
use crate::service::indexes;
use crate::{federation, v1};

/// Codes from this one on do not depend on what an endpoint does, so pages and files can have them, too.
const COMMON_CODES: u16 = 4_000;
const SERVER_CODES: u16 = 5_000;
/// The HTTP statuses with which a route begins: success, and the faults of this node or the cluster.
const STATUSES: [&str; 3] = ["200", "500", "503"];

/// Registers the metrics' descriptions, and initializes the counters to zero.
pub fn describe() {
    describe_counter!(
        "yin_http_requests_total",
        Unit::Count,
        "Completed requests, by route, method and HTTP status: a rising share of 5xx indicates a problem in this \
         node or in the cluster. An interrupted response counts as 503"
    );
    describe_counter!(
        "yin_mails_total",
        Unit::Count,
        "Verification and password reset mails, by result (sent or failed): the log has the SMTP server's error"
    );
    describe_histogram!(
        "yin_http_request_seconds",
        Unit::Seconds,
        "Latency until the response began, by route, excluding the wait of long polls: requests above 1 s are logged"
    );
    describe_counter!(
        "yin_http_failures_total",
        Unit::Count,
        "Failed requests, by route and error code (label code): codes from 5001 upwards are server errors"
    );
    describe_counter!(
        "yin_http_limited_total",
        Unit::Count,
        "Requests rejected and connections closed by a limit (label scope): a sudden rise indicates an attack or \
         a limit that is too low. `yin limits` shows the clients"
    );
    describe_counter!(
        "yin_http_panics_total",
        Unit::Count,
        "Requests whose handler panicked: each is a bug in yin, and is logged"
    );
    describe_gauge!(
        "yin_http_queue_length",
        Unit::Count,
        "Queued requests on this node, by queue: password hashes, uploads, cover extraction, and pages of long lists"
    );
    describe_histogram!(
        "yin_http_queue_wait_seconds",
        Unit::Seconds,
        "Time that requests spent queued, by queue: a rise indicates overload. The queue named threads is the \
         run queue of all requests"
    );
    describe_counter!(
        "yin_edge_hints_total",
        Unit::Count,
        "Responses that recommended a nearer node (X-Yin-Nearest): a steady rise means that clients are directed \
         to a distant node, for example by DNS"
    );
    describe_counter!(
        "yin_edge_measurements_total",
        Unit::Count,
        "Round-trip times between clients and nodes that this node recorded, by source: client (reported by a \
         client), handshake (measured by this node) or node (received from another node)"
    );
    describe_counter!(
        "yin_http_traces_dropped_total",
        Unit::Count,
        "Traces that were dropped because the export queue was full: a \
         steady rise means that trace.sample_one_in is too small"
    );
    describe_https();
    describe_delivery();
    describe_indexes();
    describe_federation();
    begin();
}

fn describe_https() {
    describe_gauge!(
        "yin_https_certificate_expires_seconds",
        Unit::Seconds,
        "Unix time of the earliest expiry in the served certificate chain: a replaced \
         https.certificate_file is loaded within seconds"
    );
    describe_gauge!(
        "yin_https_certificate_lifetime_seconds",
        Unit::Seconds,
        "The whole validity period of the served HTTPS certificate that expires first"
    );
}

fn describe_indexes() {
    describe_gauge!(
        "yin_index_ready",
        Unit::Count,
        "1 if an in-memory index is ready, by index (feed or search): while it is 0, feeds fall back to the latest \
         videos and searches return 503"
    );
    describe_gauge!(
        "yin_index_build_seconds",
        Unit::Seconds,
        "Duration of the last build of an index, by index: it is built after a start and after a snapshot"
    );
    for index in indexes::NAMES {
        gauge!("yin_index_ready", "index" => index).increment(0);
        gauge!("yin_index_build_seconds", "index" => index).increment(0);
    }
}

fn describe_delivery() {
    describe_gauge!(
        "yin_event_streams",
        Unit::Count,
        "Open event streams (GET /v1/events): each uses a client connection, unless it shares one by HTTP/2"
    );
    gauge!("yin_event_streams").increment(0);
    describe_counter!(
        "yin_media_sent_bytes_total",
        Unit::Bytes,
        "Bytes of videos and images that were sent, by result: miss if the response had to request them from the \
         bucket or a peer, otherwise hit"
    );
    describe_counter!(
        "yin_media_fetched_bytes_total",
        Unit::Bytes,
        "Bytes that were read from the bucket for viewers, including read-ahead and warming: the difference to the \
         sent bytes is the traffic saved"
    );
    describe_gauge!(
        "yin_media_cache_bytes",
        Unit::Bytes,
        "Size of the disk cache of videos and covers"
    );
    describe_gauge!(
        "yin_media_cache_limit_bytes",
        Unit::Bytes,
        "Size that the media cache may reach: storage.media_cache_bytes, or less while disk space is short"
    );
    describe_counter!(
        "yin_media_cache_errors_total",
        Unit::Count,
        "Reads and writes of the media cache that failed, timed out or found corruption: the bucket is used \
         instead, and the log has the cause"
    );
    for result in ["hit", "miss"] {
        counter!("yin_media_sent_bytes_total", "result" => result).absolute(0);
    }
    counter!("yin_media_fetched_bytes_total").absolute(0);
    counter!("yin_media_cache_errors_total").absolute(0);
    describe_zone();
}

fn describe_zone() {
    describe_counter!(
        "yin_media_peer_bytes_total",
        Unit::Bytes,
        "Bytes of videos and covers that were read from other nodes of the zone instead of the bucket"
    );
    describe_counter!(
        "yin_media_peer_reads_total",
        Unit::Count,
        "Slices that were requested from another node of the zone, by result: ok, declined if it could not get or keep \
         the slice, or failed if it was too slow or did not respond"
    );
    counter!("yin_media_peer_bytes_total").absolute(0);
    for result in ["ok", "declined", "failed"] {
        counter!("yin_media_peer_reads_total", "result" => result).absolute(0);
    }
}

fn describe_federation() {
    describe_counter!(
        "yin_federation_activities_total",
        Unit::Count,
        "Activities from other servers, by result: applied, unchanged, irrelevant, rejected by a rule, or failed with \
         an error response"
    );
    describe_counter!(
        "yin_federation_fetches_total",
        Unit::Count,
        "Actors, keys and comments that were fetched from other servers, by result (ok or failed): if all fail, check \
         DNS and outgoing HTTPS"
    );
    for result in ["applied", "unchanged", "irrelevant", "rejected", "failed"] {
        counter!("yin_federation_activities_total", "result" => result).absolute(0);
    }
    for result in ["ok", "failed"] {
        counter!("yin_federation_fetches_total", "result" => result).absolute(0);
    }
}

/// Prometheus does not see the first events of a counter that appears with them.
fn begin() {
    for route in routes::all() {
        let method = method_label(&route.method);
        for status in STATUSES {
            counter!(
                "yin_http_requests_total",
                "route" => route.path, "method" => method, "status" => status
            )
            .absolute(0);
        }
        if route.class != RouteClass::Health {
            begin_failures(route.path, first_code(route));
        }
    }
    begin_failures("unknown", COMMON_CODES);
    let rates = LimitScope::ALL.map(LimitScope::name);
    let others = [
        BODIES,
        CONNECTIONS,
        FEDERATION_ACCOUNTS,
        FEDERATION_FETCHES,
        FEDERATION_INBOX,
        FEDERATION_WRITES,
        MAILS,
        OVERLOAD,
        REQUESTS_MAX,
        STREAMS,
        WRONG_PASSWORDS,
    ];
    let queues = [LISTS, PASSWORDS, UPLOADS];
    for scope in rates.into_iter().chain(others).chain(queues) {
        counter!("yin_http_limited_total", "scope" => scope).absolute(0);
    }
    for result in ["sent", "failed"] {
        counter!("yin_mails_total", "result" => result).absolute(0);
    }
    counter!("yin_http_panics_total").absolute(0);
    counter!("yin_edge_hints_total").absolute(0);
    counter!("yin_http_traces_dropped_total").absolute(0);
    for source in ["client", "handshake", "node"] {
        counter!("yin_edge_measurements_total", "source" => source).absolute(0);
    }
    for queue in QUEUES {
        gauge!("yin_http_queue_length", "queue" => queue).set(0.0);
    }
}

/// Returns above which code a route's failure counters begin at zero. `/v1` has too many routes to have one for
/// every code, and its client errors also show in the HTTP status.
fn first_code(route: &Route) -> u16 {
    if v1::owns(route.path) || federation::owns(route.path) {
        SERVER_CODES
    } else if route.is_endpoint() {
        0
    } else {
        COMMON_CODES
    }
}

fn begin_failures(route: &'static str, first: u16) {
    let codes = Code::ALL.iter().map(|code| code.number());
    for code in codes.filter(|code| *code > first) {
        counter!("yin_http_failures_total", "route" => route, "code" => code.to_string())
            .absolute(0);
    }
}
