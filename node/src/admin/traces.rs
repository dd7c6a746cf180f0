//! The handler for `yin trace`: collects recent traces from all nodes.
use axum::Json;

use crate::admin::context::ReadyNode;
use crate::telemetry::traces::cluster::RecentTraces;

pub(crate) async fn show(ReadyNode(admin): ReadyNode) -> Json<RecentTraces> {
    let members = admin.members.borrow().clone();
    Json(admin.traces.recent(&members).await)
}
