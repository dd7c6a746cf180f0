//! What the HTTP API and the video pipeline share: errors, routes, bodies, limits, options and traces.
//!
//! Start with [`http::error`] and [`http::route`].
pub mod calendar;
pub mod http;
pub mod limits;
pub mod list;
pub mod options;
pub mod redact;
pub mod runtime;
pub mod signing;
pub mod text;
pub mod traces;
pub mod words;
