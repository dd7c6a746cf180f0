//! The handler for `yin transfer`: transfers leadership to another voter.
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use model::id::NodeId;

use crate::admin::availability::Availability;
use crate::admin::context::{AdminState, ReadyNode, failure, unavailable};
use crate::admin::protocol::TransferRequest;

/// How long the queried node may take to learn of the new leader.
const KNOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the new leader, which is the requested one.
pub(crate) async fn transfer(
    State(state): State<AdminState>,
    ReadyNode(admin): ReadyNode,
    Json(request): Json<TransferRequest>,
) -> Result<Json<u64>, Response> {
    let to = NodeId(request.to);
    let members = Availability::now(&state, &admin).await;
    check(&members.map_err(unavailable)?, to)
        .map_err(|reason| failure(StatusCode::CONFLICT, reason))?;
    let transferred = admin.replica.transfer_leader(Some(to)).await;
    transferred.map_err(unavailable)?;
    let mut status = admin.replica.watch();
    let leads = status.wait_for(|status| status.leader == Some(to));
    if matches!(tokio::time::timeout(KNOWN_TIMEOUT, leads).await, Ok(Ok(_))) {
        return Ok(Json(to.0));
    }
    Err(unavailable(format!(
        "node {to} did not become the leader: `yin status` shows which node did"
    )))
}

/// The leader stops accepting writes when the transfer begins. If the target cannot take over, they wait for an
/// election.
fn check(members: &Availability, to: NodeId) -> Result<(), String> {
    let reason = if !members.standing.voters.contains(&to) {
        "is not a voter"
    } else if let Some(reason) = members.unavailable.get(&to) {
        reason
    } else if members.low_on_disk.contains(&to) {
        "is low on disk space"
    } else if members.standing.leader.is_none() {
        "cannot take over while there is no leader"
    } else {
        return Ok(());
    };
    Err(format!(
        "node {to} {reason}, so leadership was not transferred: `yin status` shows the voters"
    ))
}
