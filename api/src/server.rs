//! The HTTP server: connections, routes, middleware, and the state that all requests share.
pub(crate) mod app;
pub(crate) mod certificate;
pub(crate) mod connections;
pub(crate) mod cors;
pub(crate) mod health;
pub(crate) mod https;
pub(crate) mod live_options;
pub(crate) mod meter;
pub(crate) mod middleware;
pub(crate) mod page;
pub(crate) mod recent_requests;
pub(crate) mod routes;
pub(crate) mod serve;
pub(crate) mod starting;
pub(crate) mod streamed;
pub(crate) mod waits;
