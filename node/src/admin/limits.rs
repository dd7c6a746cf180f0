//! The handlers for `yin limits`: the most rate-limited clients, and stricter limits for one node.
//!
//! An overloaded node may be unable to reach a quorum, so its limits can be tightened without changing a cluster
//! setting.
use anyhow::Result;
use api_common::limits::rejections::RejectedClient;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;

use crate::admin::context::{AdminState, ReadyNode, failure, unavailable};
use crate::config::cluster_options::{self, OwnLimits};
use crate::config::cluster_settings::SETTINGS;

/// The maximum number of rows in a response.
const CLIENTS: usize = 10;

pub(crate) async fn show(
    State(state): State<AdminState>,
) -> Result<Json<Vec<RejectedClient>>, Response> {
    let rejections = state.rejections();
    let rejections = rejections.ok_or_else(|| unavailable(state.startup_progress()))?;
    Ok(Json(rejections.most(CLIENTS)))
}

/// Tightens or resets this node's limits. Returns the limits now in effect.
pub(crate) async fn tighten(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<OwnLimits>,
) -> Result<Json<OwnLimits>, Response> {
    let limits = cluster_options::check_own_limits(request);
    let limits = limits.map_err(|reason| failure(StatusCode::BAD_REQUEST, reason))?;
    let limited = admin.settings.limit_this_node(&limits).await;
    limited.map_err(|error| unavailable(format!("{error:#}")))?;
    tracing::info!(target: "audit", ?limits, "an operator changed this node's rate limits");
    // A stricter cluster limit takes precedence.
    let used = admin.settings.used();
    let rows = SETTINGS.iter();
    let rows = rows.filter(|row| limits.contains_key(row.spec.name));
    let in_force = rows.map(|row| (row.spec.name.to_owned(), used.value(row)));
    Ok(Json(in_force.collect()))
}
