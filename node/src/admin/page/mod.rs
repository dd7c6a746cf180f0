//! The operator page: a dashboard of the whole cluster at `/` on the admin port. Its files are in `web`, and it
//! loads nothing from other hosts.
//!
//! The page polls one JSON document ([`overview`]), which its node assembles from the reports of all nodes
//! ([`report`]).
mod files;
pub(crate) mod overview;
pub(crate) mod report;

use axum::Router;
use axum::routing::get;

use crate::admin::context::AdminState;

/// Returns the routes of the page.
pub(crate) fn routes() -> Router<AdminState> {
    Router::new()
        .route("/", get(files::page))
        .route("/page/{file}", get(files::file))
        .route("/overview", get(overview::show))
}
