//! The metrics of this crate and of `api_common`: type, name, unit and description. The descriptions appear in `/metrics` and in
//! `docs/reference/metrics.md`.
use api_common::http::error::Code;
use api_common::http::route::{Route, RouteClass, method_label};
use api_common::limits::queue::{LISTS, PASSWORDS, QUEUES, UPLOADS};
use api_common::limits::rate_limit::LimitScope;
use api_common::limits::rejections::{
    BODIES, CONNECTIONS, FEDERATION_ACCOUNTS, FEDERATION_FETCHES, FEDERATION_INBOX,
    FEDERATION_WRITES, MAILS, NODE_FULL, OVERLOAD, REQUESTS_MAX, STREAMS, WRONG_PASSWORDS,
};
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge};
use model::moderation::outbox::Hook;

use crate::server::routes;
use crate::service::discovery::indexes;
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
    describe_notifications();
    describe_deliveries();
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

fn describe_notifications() {
    describe_gauge!(
        "yin_event_streams",
        Unit::Count,
        "Open event streams (GET /v1/events): each uses a client connection, unless it shares one by HTTP/2"
    );
    gauge!("yin_event_streams").increment(0);
    describe_counter!(
        "yin_push_messages_total",
        Unit::Count,
        "Web Push messages of this node, by result (ok, failed, or gone for a dead subscription)"
    );
    for result in ["ok", "failed", "gone"] {
        counter!("yin_push_messages_total", "result" => result).absolute(0);
    }
    describe_counter!(
        "yin_webhook_requests_total",
        Unit::Count,
        "Delivery attempts of this node, by hook and result (ok or failed)"
    );
    for hook in Hook::ALL.map(Hook::name) {
        for result in ["ok", "failed"] {
            counter!("yin_webhook_requests_total", "hook" => hook, "result" => result).absolute(0);
        }
    }
}

fn describe_deliveries() {
    describe_gauge!(
        "yin_federation_queued_changes",
        Unit::Count,
        "Changes in the cluster's queue for other servers"
    );
    describe_gauge!(
        "yin_federation_undelivered_deletions",
        Unit::Count,
        "Deletions among the queued changes"
    );
    describe_gauge!(
        "yin_federation_failing_hosts",
        Unit::Count,
        "Servers for which a delivery awaits a retry"
    );
    describe_counter!(
        "yin_federation_deliveries_total",
        Unit::Count,
        "Delivery attempts of this node, by result (ok, failed, or rejected permanently)"
    );
    describe_counter!(
        "yin_federation_abandoned_total",
        Unit::Count,
        "Deliveries that this node abandoned because of their age, by kind (deletion or other)"
    );
    for result in ["ok", "failed", "rejected"] {
        counter!("yin_federation_deliveries_total", "result" => result).absolute(0);
    }
    for kind in ["deletion", "other"] {
        counter!("yin_federation_abandoned_total", "kind" => kind).absolute(0);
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
        NODE_FULL,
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
