//! Connects parts of the API with the same parts of other nodes: latencies, login throttling, search and the media
//! cache. `gossip_reporter` publishes what those nodes need to know about this one.
pub(crate) mod edge;
pub(crate) mod gossip_reporter;
pub(crate) mod logins;
pub(crate) mod search;
pub(crate) mod slices;
