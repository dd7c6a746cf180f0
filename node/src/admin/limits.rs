//! `yin limits`: which clients the limits of a node refuse most, and stricter limits for one node.
//!
//! A node that gets too much may be cut off from the others, or make them fail, too. So an operator can limit it
//! without a change of the cluster's settings.
use anyhow::Result;
use api::RefusedClient;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;

use crate::admin::server::{AdminState, ReadyNode, failure, unavailable};
use crate::config::cluster_options::{self, OwnLimits};
use crate::config::cluster_settings::SETTINGS;

/// The most rows in an answer.
const CLIENTS: usize = 10;

pub(crate) async fn show(
    State(state): State<AdminState>,
) -> Result<Json<Vec<RefusedClient>>, Response> {
    let refusals = state.refusals();
    let refusals = refusals.ok_or_else(|| unavailable(state.startup_progress()))?;
    Ok(Json(refusals.most(CLIENTS)))
}

/// Makes limits of this node stricter, or ends that. Returns those that hold from now on.
pub(crate) async fn tighten(
    ReadyNode(admin): ReadyNode,
    Json(asked): Json<OwnLimits>,
) -> Result<Json<OwnLimits>, Response> {
    let limits = cluster_options::check_own_limits(asked);
    let limits = limits.map_err(|why| failure(StatusCode::BAD_REQUEST, why))?;
    let limited = admin.settings.limit_this_node(&limits).await;
    limited.map_err(|error| unavailable(format!("{error:#}")))?;
    tracing::info!(target: "audit", ?limits, "an operator limited this node");
    // Where the cluster's limit is stricter, that one holds.
    let used = admin.settings.used();
    let rows = SETTINGS.iter();
    let rows = rows.filter(|row| limits.contains_key(row.spec.name));
    let in_force = rows.map(|row| (row.spec.name.to_owned(), used.value(row)));
    Ok(Json(in_force.collect()))
}
