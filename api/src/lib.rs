//! The HTTP interface of a node: the APIs, media delivery, the web app and health checks.
//!
//! This crate hashes passwords and generates tokens and request ids. The layers below receive only commands and
//! queries.
//!
//! Start with the route table in `v1` and one resource, such as `v1::user`. Then read `service::call`
//! (what a handler can do), `server::middleware` (what happens around every handler) and `background` (the jobs).
pub mod background;
mod douyin;
pub mod edge;
pub mod federation;
pub mod metric_table;
mod notify;
mod pages;
mod server;
mod service;
mod v1;

use api_common::options::{InvalidSetting, Options};
use axum::Router;
pub use index::Coverage;
pub use index::feed::SETTINGS as FEED_SETTINGS;

pub use crate::notify::mail::{MailOptions, MailTls, Mailer};
pub use crate::pages::page::app_file;
pub use crate::server::certificate::acme::AcmeCertificate;
pub use crate::server::certificate::{HttpsFiles, UnusableCertificate};
pub use crate::server::https::Https;
pub use crate::server::serve::{Bounds, bbr_advice, serve, track_requests};
pub use crate::server::starting::starting;
pub use crate::service::account::login::attempts as login_attempts;
pub use crate::service::account::login::oidc::provider::{OidcOptions, OidcProvider};
pub use crate::service::account::login::settings::LoginSupport;
pub use crate::service::account::{codes, names};
pub use crate::service::app::{ApiMemory, App, NodeParts};
pub use crate::service::call::role::service_token;
pub use crate::service::discovery::search;
pub use crate::service::health::{Health, Readiness, ReadyFor, knows_lag, staleness};
pub use crate::service::load::{Load, LoadMeter};
pub use crate::service::video::views;
pub use crate::service::{import, operator};

/// Returns the router for all HTTP requests of a node, and its state. Serve the router with [`serve`].
///
/// # Errors
/// [`InvalidSetting`] when a setting is not valid.
pub fn router(options: Options, parts: NodeParts) -> Result<(Router, App), InvalidSetting> {
    let app = App::new(options, parts, server::routes::all())?;
    Ok((server::routes::router(&app), app))
}

/// Validates the settings.
///
/// # Errors
/// [`InvalidSetting`] names the first invalid setting.
pub fn check_options(options: &Options) -> Result<(), InvalidSetting> {
    service::live_options::parse(options, server::routes::all()).map(drop)
}

/// Returns the method and the path pattern of every route, for tests that must cover each one.
pub fn routes() -> impl Iterator<Item = (&'static str, &'static str)> {
    let routes = server::routes::all().iter();
    routes.map(|it| (it.method.as_str(), it.path))
}

/// Returns the path patterns of all `GET` routes, such as `/v1/videos/{id}`, for tests that must cover each one.
pub fn read_routes() -> impl Iterator<Item = &'static str> {
    routes().filter(|it| it.0 == "GET").map(|it| it.1)
}

/// Returns the method, the path pattern and the scope of each route of both APIs, for tests that must cover each one.
/// The scope is that of an API token, or `public`, `session` or `recent login`.
pub fn route_scopes() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let routes = server::routes::all().iter();
    let routes = routes
        .filter(|it| it.is_endpoint() && (v1::owns(it.path) || it.path.starts_with("/douyin/")));
    routes.map(|it| (it.method.as_str(), it.path, it.access.name()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_make_sense_and_survive_their_own_text() {
        let options = Options::default();
        check_options(&options).unwrap();
        let text = serde_json::to_string(&options).unwrap();
        assert_eq!(serde_json::from_str::<Options>(&text).unwrap(), options);
        assert_eq!(serde_json::from_str::<Options>("{}").unwrap(), options);
    }

    #[test]
    fn nonsense_is_named() {
        let rejected = |text: &str| {
            serde_json::from_str::<Options>(text)
                .map_err(|error| error.to_string())
                .and_then(|options| check_options(&options).map_err(|error| error.to_string()))
                .unwrap_err()
        };
        assert!(rejected(r#"{"time_zone":"Mars/Olympus"}"#).contains("api.time_zone"));
        assert!(rejected(r#"{"public_url":"yin.example"}"#).contains("api.public_url"));
        assert!(rejected(r#"{"trusted_proxies":["10.0.0.0/33"]}"#).contains("trusted_proxies"));
        assert!(rejected(r#"{"push_trusted_origins":["http://a/"]}"#).contains("not an origin"));
        assert!(rejected(r#"{"requests_max":0}"#).contains("api.requests_max"));
        assert!(rejected(r#"{"password":{"memory_kib":1}}"#).contains("api.password"));
        assert!(rejected(r#"{"colour":"red"}"#).contains("colour"));
        for wrong in [
            "/douyin/feed",
            "/douyin/feed=1",
            "/healthz=1/2",
            "/nothing=1/2",
        ] {
            let options = format!(r#"{{"limits":{{"per_route":"{wrong}"}}}}"#);
            assert!(
                rejected(&options).contains("api.limits.per_route"),
                "{wrong}"
            );
        }
    }
}
