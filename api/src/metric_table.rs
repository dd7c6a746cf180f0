//! The table of this crate's metrics: kind, name, unit and meaning. `/metrics` and
//! `docs/reference/metrics.md` print the meaning.
use metrics::{Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge};

use crate::answer::error::Code;
use crate::request::rate_limit::LimitScope;
use crate::request::refusals::{BODIES, CONNECTIONS, OVERLOAD, REQUESTS_MAX, WRONG_PASSWORDS};
use crate::server::meter::{LISTS, PASSWORDS, QUEUES, UPLOADS};
use crate::server::routes::HttpRoute;

/// Codes from this one on do not depend on what an endpoint does, so pages and files can have them, too.
const COMMON_CODES: u16 = 4_000;
/// The HTTP statuses with which a route begins: success, and the faults of this node or the cluster.
const STATUSES: [&str; 3] = ["200", "500", "503"];

/// Describes the metrics to the recorder, and lets the counters begin at zero.
pub fn describe() {
    describe_counter!(
        "yin_http_requests_total",
        Unit::Count,
        "Answered requests, by route, method and HTTP status: a rising share of 5xx means trouble \
         in this node or in the cluster. A response that broke off counts as 503"
    );
    describe_histogram!(
        "yin_http_request_seconds",
        Unit::Seconds,
        "Time until the answer began, by route, without the time that a chat poll waited for \
         messages: the log has each request above 1 s"
    );
    describe_counter!(
        "yin_http_failures_total",
        Unit::Count,
        "Requests that ended with an error, by route and by the status_code of the answer (label \
         code): codes from 5001 on are not the client's fault"
    );
    describe_counter!(
        "yin_http_limited_total",
        Unit::Count,
        "Requests refused and connections closed because there were too many, or too many wrong \
         passwords, by limit (label scope): a sudden rise means an attack or a limit that is too \
         low. `yin limits` shows the clients"
    );
    describe_counter!(
        "yin_http_panics_total",
        Unit::Count,
        "Requests that made the program panic: each is a bug in yin, and the log shows it"
    );
    describe_gauge!(
        "yin_http_queue_length",
        Unit::Count,
        "Requests that wait for their turn on this node, by queue: passwords that have to be \
         hashed, uploads, covers of uploaded videos, and pages of long lists"
    );
    describe_histogram!(
        "yin_http_queue_wait_seconds",
        Unit::Seconds,
        "How long requests waited for their turn, by queue: a rise means that this node has too \
         much to do. The queue threads is that of all requests"
    );
    describe_counter!(
        "yin_edge_hints_total",
        Unit::Count,
        "Answers that named a clearly nearer node to the client (X-Yin-Nearest): a steady rise \
         means that something sends clients to a far node, for example the DNS"
    );
    describe_counter!(
        "yin_edge_measurements_total",
        Unit::Count,
        "Round trips between clients and nodes that this node learned, by source: client means \
         that clients measured them, handshake that this node did, and node that another node \
         told them"
    );
    describe_counter!(
        "yin_http_traces_dropped_total",
        Unit::Count,
        "Requests that should have left a trace and did not, because too many waited for theirs: a \
         steady rise means that trace.sample_one_in is too small"
    );
    describe_gauge!(
        "yin_https_certificate_expires_seconds",
        Unit::Seconds,
        "Unix time at which the first certificate expires in the chain that clients get \
         (https.certificate_file): a replaced file is used within seconds"
    );
    begin();
}

/// Prometheus does not see the first events of a counter that appears with them.
fn begin() {
    for route in HttpRoute::all() {
        let method = if route.is_write() { "POST" } else { "GET" };
        for status in STATUSES {
            counter!(
                "yin_http_requests_total",
                "route" => route.path, "method" => method, "status" => status
            )
            .absolute(0);
        }
        if route.can_fail() {
            begin_failures(route.path, route.is_endpoint());
        }
    }
    begin_failures("unknown", false);
    let rates = LimitScope::ALL.map(LimitScope::name);
    let others = [BODIES, CONNECTIONS, OVERLOAD, REQUESTS_MAX, WRONG_PASSWORDS];
    let queues = [LISTS, PASSWORDS, UPLOADS];
    for scope in rates.into_iter().chain(others).chain(queues) {
        counter!("yin_http_limited_total", "scope" => scope).absolute(0);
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

fn begin_failures(route: &'static str, is_endpoint: bool) {
    let codes = Code::ALL.iter().map(|code| code.number());
    for code in codes.filter(|code| is_endpoint || *code > COMMON_CODES) {
        counter!("yin_http_failures_total", "route" => route, "code" => code.to_string())
            .absolute(0);
    }
}
