//! HTTP in and out: the client contract, media, the web app, health.
//!
//! Randomness and identity end here: this crate hashes passwords and makes tokens and request ids.
//! The layers below get only commands and queries.
//!
//! Read `server::routes` for the list of endpoints, then one endpoint file, say `contract::favorite`.
//! Then read `request::call` (what a handler can do) and `server::middleware` (what happens around
//! every handler). `answer::error` has every error answer.
mod answer;
mod contract;
pub mod edge;
pub mod import;
mod media;
pub mod metric_table;
mod options;
mod request;
pub mod seam;
mod server;
pub mod traces;
pub mod words;

use axum::Router;

pub use crate::answer::error::Code;
pub use crate::media::sweeper;
pub use crate::options::{
    InvalidSetting, Options, PasswordOptions, Rate, RateLimits, UploadOptions, WordAction,
    WordOptions,
};
pub use crate::request::logins;
pub use crate::request::refusals::{Refusals, RefusedClient};
pub use crate::server::app::{Load, NodeParts};
pub use crate::server::certificate::{HttpsFiles, UnusableCertificate};
pub use crate::server::health::{Health, Readiness, ReadyFor};
pub use crate::server::https::Https;
pub use crate::server::live_options::Tuner;
pub use crate::server::page::app_file;
pub use crate::server::recent_requests::{MinuteCount, RecentRequests};
pub use crate::server::serve::{Bounds, serve, track_requests};
pub use crate::server::starting::starting;

/// Returns the router for all HTTP requests of a node; serve it with [`serve`].
///
/// # Errors
/// [`InvalidSetting`] when a setting is not valid.
pub fn router(options: Options, parts: NodeParts) -> Result<Router, InvalidSetting> {
    tunable_router(options, parts).map(|(router, _)| router)
}

/// Returns the same, and a handle that replaces the options later.
///
/// # Errors
/// [`InvalidSetting`] when a setting is not valid.
pub fn tunable_router(
    options: Options,
    parts: NodeParts,
) -> Result<(Router, Tuner), InvalidSetting> {
    let app = server::app::App::new(options, parts)?;
    let router = server::routes::router(&app);
    Ok((router, Tuner(app)))
}
