//! The table of this crate's metrics: kind, name, unit and meaning. `/metrics` and
//! `docs/reference/metrics.md` print the meaning.
use metrics::{Unit, describe_counter};

/// Describes the metrics to the recorder.
pub fn describe() {
    describe_counter!(
        "yin_transport_requests_total",
        Unit::Count,
        "Requests and transfers that this node sent to other nodes, by their kind (label lane)"
    );
    describe_counter!(
        "yin_transport_request_errors_total",
        Unit::Count,
        "Requests and transfers to other nodes that got no answer, by lane and by the number of \
         the other node (label peer): a steady rise means that the other node is down, or the \
         network to it is bad"
    );
    describe_counter!(
        "yin_transport_handled_total",
        Unit::Count,
        "Requests and transfers from other nodes that arrived here, by lane"
    );
    describe_counter!(
        "yin_transport_bytes_total",
        Unit::Bytes,
        "Bytes of requests, transfers and answers between this node and the others, by lane and \
         direction"
    );
    describe_counter!(
        "yin_transport_messages_total",
        Unit::Count,
        "Gossip messages, by which the nodes find each other, by direction"
    );
    describe_counter!(
        "yin_transport_messages_dropped_total",
        Unit::Count,
        "Gossip messages that were dropped, by direction: some are normal while a node is down, \
         but many received ones mean that this node is overloaded"
    );
    describe_counter!(
        "yin_transport_connections_total",
        Unit::Count,
        "Connections opened between this node and the others, by the number of the other node \
         (label peer) and by the side that dialled (label direction): a steady rise means that \
         they break again and again"
    );
    describe_counter!(
        "yin_transport_connections_refused_total",
        Unit::Count,
        "Connections refused because the other side has no valid certificate, or because too many \
         nodes join at once: the log names addresses without a valid one"
    );
}
