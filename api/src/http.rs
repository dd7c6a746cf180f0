//! HTTP building blocks that belong to no particular API: errors, routes, client addresses, bodies, and the
//! per-request trace and metrics.
pub(crate) mod address;
pub(crate) mod base_url;
pub(crate) mod body;
pub(crate) mod error;
pub(crate) mod form;
pub(crate) mod forwarded;
pub(crate) mod log_throttle;
pub(crate) mod meter;
pub(crate) mod multipart;
pub(crate) mod outgoing;
pub(crate) mod part;
pub(crate) mod proxy_hints;
pub(crate) mod recent_requests;
pub(crate) mod response;
pub(crate) mod route;
pub(crate) mod sendfile;
pub(crate) mod trace;
