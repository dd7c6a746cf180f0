//! The handler for `yin drain`: checks that the cluster keeps its quorum, and starts a graceful shutdown.
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::RetireNode;
use model::engine::command::{Operation, Reply};
use model::id::NodeId;
use raft::replica::Replica;
use serde::Deserialize;

use crate::admin::availability::Availability;
use crate::admin::context::{self, AdminState, Departure, ReadyNode, failure, unavailable};

const FORCE: &str = "To stop this node anyway, use --force";

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DrainQuery {
    retire: bool,
    force: bool,
}

pub(crate) async fn begin(
    State(state): State<AdminState>,
    ReadyNode(admin): ReadyNode,
    Query(DrainQuery { retire, force }): Query<DrainQuery>,
    Json(wait_s): Json<u64>,
) -> Result<Json<()>, Response> {
    let me = admin.me;
    if retire && admin.replica.status().voters.contains(&me) {
        let reason = format!(
            "node {me} is a voter: use `yin retire {me}`, which checks that the others keep a quorum, or drain it \
             without --retire"
        );
        return Err(failure(StatusCode::CONFLICT, reason));
    }
    // Of two nodes that are drained concurrently, at least one sees that the other is leaving.
    let _checking = state.drain_check.write().await;
    if !force {
        let members = Availability::now(&state, &admin).await;
        let members = members.map_err(|error| unavailable(format!("{error:#}. {FORCE}")))?;
        check(&members, me, retire)
            .map_err(|reason| failure(StatusCode::CONFLICT, format!("{reason}. {FORCE}")))?;
    }
    admin.leave.send_replace(Some(Departure {
        wait: Duration::from_secs(wait_s),
        is_permanent: retire,
    }));
    Ok(Json(()))
}

/// Checks that the cluster accepts writes without node `me`. The only voter may always stop: no other node
/// could take over.
fn check(members: &Availability, me: NodeId, retire: bool) -> Result<(), String> {
    let voters = &members.standing.voters;
    let is_needed = voters.contains(&me) && voters.len() > 1;
    match members.check_majority(voters, me) {
        Err(missing) if retire => Err(format!(
            "node {me} cannot retire, because no quorum is available ({missing}): restore the quorum first"
        )),
        Err(missing) if is_needed && missing.is_empty() => Err(format!(
            "without node {me} the two voters would lose their quorum, and writes would stop: add a third node \
             first, or remove this one permanently with `yin retire {me}`"
        )),
        Err(missing) if is_needed => Err(format!(
            "without node {me} the cluster would lose its quorum, and writes would stop ({missing}): first \
             restart the other voters, or retire those that are permanently lost"
        )),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Retires this node if the `departure` is permanent. Call it after the last client request.
pub(crate) async fn finish(departure: Option<Departure>, replica: &Replica, me: NodeId) {
    // It may have become a voter in the meantime.
    if !departure.is_some_and(|it| it.is_permanent) || replica.status().voters.contains(&me) {
        return;
    }
    match context::write(replica, Operation::RetireNode(RetireNode { node: me })).await {
        Ok(Reply::Rejected(reason)) => {
            tracing::warn!(%reason, "the cluster rejected this node's retirement");
        }
        Ok(_) => tracing::info!(target: "audit", peer = me.0, "a node was retired"),
        Err(error) => tracing::warn!(
            %error,
            "this node may still be a member; if so, the others remove it after cluster.replace_after_s"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drain_that_would_stop_writes_is_rejected() {
        let drain = |voters: &[u64], alive: &[u64], me, retire| {
            let checked = check(&Availability::of(voters, &[9], alive), NodeId(me), retire);
            checked.err().unwrap_or_default()
        };
        assert_eq!(drain(&[1], &[1, 9], 1, false), "");
        assert_eq!(drain(&[1, 2, 3], &[1, 2, 3], 1, false), "");
        assert_eq!(drain(&[1, 2, 3, 4, 5], &[1, 2, 3, 4], 1, false), "");
        assert!(drain(&[1, 2, 3], &[1, 2, 9], 1, false).contains("node 3 does not respond"));
        assert!(drain(&[1, 2], &[1, 2], 1, false).contains("add a third node"));
        assert_eq!(drain(&[1, 2, 3], &[1, 9], 9, false), "");
        assert!(drain(&[1, 2, 3], &[1, 9], 9, true).contains("cannot retire"));
        assert_eq!(drain(&[1, 2, 3], &[1, 2, 9], 9, true), "");
    }
}
