//! HTTP building blocks that belong to no particular API: errors, routes, client addresses, bodies, and the
//! per-request trace and metrics.
pub mod address;
pub mod base_url;
pub mod body;
pub mod error;
pub mod form;
pub(crate) mod forwarded;
pub mod json;
pub mod log_throttle;
pub mod meter;
pub mod multipart;
pub mod outgoing;
pub mod part;
pub mod proxy_hints;
pub mod recent_requests;
pub mod response;
pub mod route;
pub mod sendfile;
pub mod trace;
