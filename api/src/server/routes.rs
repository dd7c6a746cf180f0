//! Combines the route tables into one router, and renders errors in the format of the API that was called.
use std::sync::LazyLock;

use api_common::http::error::{ApiError, Code};
use api_common::http::route;
use api_common::http::route::Entry::{Anybody, Nobody};
use api_common::http::route::RouteClass::{File, Health, Read, Write};
use api_common::http::route::{PUBLIC, Route, Row, Tag, row};
use axum::Router;
use axum::handler::Handler;
use axum::response::Response;
use http::Method;
use http::header::CONTENT_LENGTH;
use tower::ServiceBuilder;
use tower_http::compression::CompressionLayer;

use crate::federation::inbox;
use crate::pages::{embed, lists, page, share, site, unknown};
use crate::server::middleware::Middleware;
use crate::server::{compression, files, health, nearest, probe};
use crate::service::app::App;
use crate::{douyin, v1};

/// The routes that belong to no API. On a members-only site, share pages are blank, media need a signature, and the
/// inbox takes only withdrawals.
#[rustfmt::skip]
fn own_routes() -> Vec<Row<App>> {
    // The app shares a slow link with the first video, and browsers load it only once. It therefore gets gzip's
    // default level instead of the fastest.
    let app_file = page::file.layer(CompressionLayer::new());
    vec![
        row(Read, Method::GET,  "/edge/nearest",          nearest::nearest).on_error(r#","nodes":[]"#).admits(Anybody),
        row(Read, Method::GET,  probe::PATH,              probe::probe).admits(Anybody),
        row(Read, Method::POST, probe::PATH,              probe::report).admits(Anybody),
        row(File, Method::GET,  "/",                      share::home).tag(Tag::Page).admits(Anybody),
        row(File, Method::GET,  "/v/{id}",                share::video).tag(Tag::Page).admits(Anybody),
        row(File, Method::GET,  "/@{name}",               share::profile).tag(Tag::Page).admits(Anybody),
        row(File, Method::GET,  "/embed/{id}",            embed::page).admits(Nobody),
        row(Read, Method::GET,  "/oembed",                embed::oembed).admits(Nobody),
        row(Read, Method::GET,  "/@{name}/feed.xml",      lists::user_feed).admits(Nobody),
        row(Read, Method::GET,  "/tags/{tag}/feed.xml",   lists::tag_feed).admits(Nobody),
        row(Read, Method::GET,  "/sitemap.xml",           lists::sitemap).admits(Nobody),
        row(File, Method::GET,  "/robots.txt",            lists::robots).admits(Anybody),
        row(File, Method::GET,  "/about",                 site::text).tag(Tag::Page).admits(Anybody),
        row(File, Method::GET,  "/terms",                 site::text).tag(Tag::Page).admits(Anybody),
        row(File, Method::GET,  "/privacy",               site::text).tag(Tag::Page).admits(Anybody),
        row(File, Method::GET,  "/manifest.webmanifest",  site::manifest).admits(Anybody),
        row(File, Method::GET,  "/static/site/{file}",    site::icon).admits(Anybody),
        row(File, Method::GET,  "/app/release.json",      page::release).admits(Anybody),
        row(File, Method::GET,  "/app/{version}/{*file}", app_file).admits(Anybody),
        row(File, Method::GET,  "/media/{kind}/{file}",   files::media).tag(Tag::Media).admits(Anybody),
        row(File, Method::GET,  "/static/{kind}/{file}",  files::picture).admits(Anybody),
        row(Write, Method::POST, "/ap/inbox",             inbox::post).needs(PUBLIC).admits(Anybody),
        row(Write, Method::POST, "/ap/users/{id}/inbox",  inbox::post).needs(PUBLIC).admits(Anybody),
    ]
}

fn health_routes() -> Vec<Row<App>> {
    vec![
        row(Health, Method::GET, "/healthz", health::healthz).admits(Anybody),
        row(Health, Method::GET, "/readyz", health::readyz).admits(Anybody),
    ]
}

/// Returns all routes of a node.
pub(crate) fn all() -> &'static [Route] {
    fn routes<S>(rows: Vec<Row<S>>) -> impl Iterator<Item = Route> {
        rows.into_iter().map(|row| row.route)
    }
    static ALL: LazyLock<Vec<Route>> = LazyLock::new(|| {
        let all = routes(douyin::routes()).chain(routes(v1::routes()));
        all.chain(routes(own_routes()))
            .chain(routes(crate::federation::routes::routes()))
            .chain(routes(health_routes()))
            .collect()
    });
    &ALL
}

/// Returns the router for all HTTP requests of this node.
pub(crate) fn router(app: &App) -> Router {
    // A single layer, because the router boxes each layer and clones it for every request.
    let middleware = ServiceBuilder::new()
        .layer_fn({
            let app = app.clone();
            move |handler| Middleware::new(app.clone(), handler)
        })
        .layer(compression::gzip())
        .layer_fn(compression::Zstd);
    route::router(douyin::routes(), douyin::state(app.clone()))
        .merge(route::router(v1::routes(), v1::state(app.clone())))
        .merge(route::router(own_routes(), app.clone()))
        .merge(route::router(
            crate::federation::routes::routes(),
            app.clone(),
        ))
        .fallback_service(unknown::respond.with_state(app.clone()))
        .method_not_allowed_fallback(async || ApiError::from(Code::MethodUnknown))
        .merge(route::router(health_routes(), app.clone()))
        .layer(middleware)
        .with_state(())
}

/// If `response` carries an [`ApiError`], gives it its status and body. Errors are too short to compress.
pub(crate) fn render_error(is_v1: bool, route: Option<&Route>, response: &mut Response) {
    if let Some(error) = response.extensions_mut().remove::<ApiError>() {
        response.headers_mut().remove(CONTENT_LENGTH);
        if is_v1 {
            v1::problem::render(&error, route, response);
        } else {
            douyin::render_error(&error, route, response);
        }
        response.extensions_mut().insert(error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_members_are_json() {
        for route in all() {
            let body = format!("{{\"status_code\":1{}}}", route.error_members);
            serde_json::from_str::<serde_json::Value>(&body).unwrap();
        }
    }
}
