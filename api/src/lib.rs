//! The HTTP interface of a node: the APIs, media delivery, the web app and health checks.
//!
//! This crate hashes passwords and generates tokens and request ids. The layers below receive only commands and
//! queries.
//!
//! Start with the route table in `v1` and one resource, such as `v1::user`. Then read `service::call`
//! (what a handler can do), `server::middleware` (what happens around every handler) and `http::error`.
mod captions;
mod delivery;
mod douyin;
pub mod edge;
pub mod federation;
mod http;
mod limits;
mod mail;
pub mod metric_table;
mod options;
pub mod push;
pub mod runtime;
mod server;
mod service;
pub mod traces;
mod upload;
mod v1;
pub mod words;

use axum::Router;
pub use index::feed::SETTINGS as FEED_SETTINGS;

pub use crate::delivery::cache::{CacheOptions, CacheStats, MediaCache};
pub use crate::delivery::maintenance::CacheKeeper;
pub use crate::delivery::slice_server::SliceServer;
pub use crate::delivery::zone::ZoneNetwork;
pub use crate::http::error::Code;
pub use crate::http::outgoing::PublicResolver;
pub use crate::http::recent_requests::{MinuteCount, RecentRequests};
pub use crate::limits::rejections::{RejectedClient, Rejections};
pub use crate::mail::{MailOptions, MailTls, Mailer};
pub use crate::options::{
    InvalidSetting, Options, PasswordOptions, Rate, RateLimits, UploadOptions, WordAction,
    WordOptions,
};
pub use crate::server::certificate::acme::AcmeCertificate;
pub use crate::server::certificate::{HttpsFiles, UnusableCertificate};
pub use crate::server::https::Https;
pub use crate::server::page::app_file;
pub use crate::server::serve::{Bounds, bbr_advice, serve, track_requests};
pub use crate::server::starting::starting;
pub use crate::server::tuner::Tuner;
pub use crate::service::app::{Load, NodeParts};
pub use crate::service::health::{Health, Readiness, ReadyFor, knows_lag, staleness};
pub use crate::service::login::oidc::provider::{OidcOptions, OidcProvider};
pub use crate::service::login::settings::LoginSupport;
pub use crate::service::role::service_token;
pub use crate::service::views::ViewRecorder;
pub use crate::service::{codes, import, logins, names, operator, processing, search};
pub use crate::upload::{UploadSpace, sweeper};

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
    let app = service::app::App::new(options, parts, server::routes::all())?;
    let router = server::routes::router(&app);
    Ok((router, Tuner(app)))
}

/// Returns the path patterns of all `GET` routes, such as `/v1/videos/{id}`, for tests that must cover each one.
pub fn read_routes() -> impl Iterator<Item = &'static str> {
    let routes = server::routes::all().iter();
    routes
        .filter(|route| route.method == ::http::Method::GET)
        .map(|route| route.path)
}

/// Returns the method, the path pattern and the scope of each route of both APIs, for tests that must cover each one.
/// The scope is that of an API token, or `public`, `session` or `recent login`.
pub fn route_scopes() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let routes = server::routes::all().iter();
    let routes = routes
        .filter(|it| it.is_endpoint() && (v1::owns(it.path) || it.path.starts_with("/douyin/")));
    routes.map(|it| (it.method.as_str(), it.path, it.access.name()))
}
