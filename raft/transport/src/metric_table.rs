//! This crate's metrics: type, name, unit and description. The descriptions appear in `/metrics` and in
//! `docs/reference/metrics.md`.
use metrics::{Unit, describe_counter, describe_gauge};

/// Describes the metrics to the recorder.
pub fn describe() {
    describe_counter!(
        "yin_transport_requests_total",
        Unit::Count,
        "Requests and transfers that this node sent to other nodes, by traffic class (label \
         lane)"
    );
    describe_counter!(
        "yin_transport_request_errors_total",
        Unit::Count,
        "Requests and transfers to other nodes that received no response, by lane and node id \
         (label peer). A steady increase means that the peer is down or the network to it is \
         unreliable"
    );
    describe_counter!(
        "yin_transport_handled_total",
        Unit::Count,
        "Requests and transfers received from other nodes, by lane"
    );
    describe_counter!(
        "yin_transport_bytes_total",
        Unit::Bytes,
        "Bytes of requests, transfers and responses exchanged with other nodes, by lane and \
         direction"
    );
    describe_counter!(
        "yin_transport_messages_total",
        Unit::Count,
        "Gossip messages, which nodes use to discover each other, by direction"
    );
    describe_counter!(
        "yin_transport_messages_dropped_total",
        Unit::Count,
        "Dropped gossip messages, by direction. Some are normal while a node is down; many \
         dropped incoming messages mean that this node is overloaded"
    );
    describe_counter!(
        "yin_transport_connections_total",
        Unit::Count,
        "Connections established with other nodes, by node id (label peer) and initiating side \
         (label direction). A steady increase means that connections fail repeatedly"
    );
    describe_counter!(
        "yin_transport_connections_rejected_total",
        Unit::Count,
        "Connections rejected because the peer has no valid certificate, or because too many \
         nodes are joining concurrently. The log shows the addresses of peers without a valid \
         certificate"
    );
    describe_gauge!(
        "yin_transport_relayed_peers",
        Unit::Count,
        "Peers that this node reaches through a voter because the direct link is broken. yin \
         status names the links"
    );
}
