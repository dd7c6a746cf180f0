//! The handler for `yin revoke`: removes a node that may be stolen, and replaces the keys that it had.
use std::collections::BTreeMap;

use anyhow::Result;
use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::{Node, RetireNode, WithdrawJoinToken};
use model::engine::command::{Operation, Reply};
use model::id::NodeId;
use raft::interface::MembershipId;
use serde::{Deserialize, Serialize};

use crate::admin::access_review::AccessReview;
use crate::admin::availability::Availability;
use crate::admin::context::{self, AdminContext, AdminState, ReadyNode, failure, unavailable};
use crate::admin::rotation::{self, RotationResponse};
use crate::admin::{retire, tokens};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct RevokeQuery {
    keep_tokens: bool,
}

/// The result of a revocation, and the access that remains.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RevokeResponse {
    pub(crate) rotation: RotationResponse,
    /// The ids of the join tokens that were withdrawn.
    pub(crate) withdrawn_tokens: Vec<String>,
    /// The ids of the join tokens that still admit nodes.
    pub(crate) valid_tokens: Vec<String>,
    /// The id under which the holder of the revoked key has joined again, and is still admitted.
    pub(crate) successor: Option<u64>,
    pub(crate) review: AccessReview,
}

/// Withdraws the join tokens, retires the node and removes it from the membership immediately. From then on
/// every node rejects it.
pub(crate) async fn revoke(
    State(state): State<AdminState>,
    ReadyNode(admin): ReadyNode,
    Query(RevokeQuery { keep_tokens }): Query<RevokeQuery>,
    Json(node): Json<u64>,
) -> Result<Json<RevokeResponse>, Response> {
    let node = NodeId(node);
    if node == admin.me {
        return Err(failure(
            StatusCode::CONFLICT,
            "a node cannot revoke itself: run this command on another node",
        ));
    }
    let members = Availability::now(&state, &admin).await;
    let members = members.map_err(unavailable)?;
    retire::check(&members, node).map_err(|reason| {
        let reason =
            format!("{reason}. Nothing was revoked: keep a stolen machine off the network");
        failure(StatusCode::CONFLICT, reason)
    })?;
    let silence = admin.observer.silence(node);
    // First, because the machine may still have the token with which it joined.
    let withdrawn_tokens = if keep_tokens {
        Vec::new()
    } else {
        withdraw_tokens(&admin).await?
    };
    let rotation = remove(&admin, node, members.standing.membership).await?;
    let view = admin.current_view().await.map_err(|_| {
        unavailable(format!(
            "node {node} is revoked, but the subsequent checks failed: run the command again"
        ))
    })?;
    let tickets = model::cluster::join_tokens(&view).map_err(unavailable)?;
    let nodes = model::cluster::nodes(&view).map_err(unavailable)?;
    let review = tokio::task::spawn_blocking(move || AccessReview::read(&view, silence));
    let review = review.await.map_err(unavailable)?.map_err(unavailable)?;
    Ok(Json(RevokeResponse {
        rotation,
        withdrawn_tokens,
        valid_tokens: tickets.iter().map(|it| tokens::id(&it.token)).collect(),
        successor: successor(&nodes, node).map(|node| node.0),
        review,
    }))
}

/// Withdraws all join tokens, since the log does not record which one a node used. Returns their ids. A failure
/// must not delay the revocation; the caller reports the tokens that remain.
async fn withdraw_tokens(admin: &AdminContext) -> Result<Vec<String>, Response> {
    let tickets = model::cluster::join_tokens(&admin.current_view().await?).map_err(unavailable)?;
    let mut withdrawn = Vec::new();
    for token in tickets.into_iter().map(|ticket| ticket.token) {
        let id = tokens::id(&token);
        let withdrawing = Operation::WithdrawJoinToken(WithdrawJoinToken { token });
        match context::write(&admin.replica, withdrawing).await {
            Ok(Reply::Rejected(reason)) => {
                tracing::warn!(id, %reason, "a join token was not withdrawn");
            }
            Ok(_) => {
                tracing::info!(target: "audit", id, "a join token was withdrawn");
                withdrawn.push(id);
            }
            Err(error) => {
                tracing::warn!(id, %error, "a join token was not withdrawn");
                break;
            }
        }
    }
    Ok(withdrawn)
}

/// Removes the node from the `checked` membership, and replaces the keys.
async fn remove(
    admin: &AdminContext,
    node: NodeId,
    checked: MembershipId,
) -> Result<RotationResponse, Response> {
    if admin.replica.status().leader == Some(node)
        && let Err(error) = admin.replica.transfer_leader(None).await
    {
        // The other nodes elect a new leader when this one becomes unreachable.
        tracing::warn!(%error, "the revoked node did not transfer leadership");
    }
    let retiring = Operation::RetireNode(RetireNode { node });
    admin.propose(retiring).await?;
    tracing::warn!(target: "audit", peer = node.0, "a node was revoked");
    let https_file = rotation::request(admin).await.map_err(|_| {
        unavailable(format!(
            "node {node} is retired, but its keys may still be valid: run the command again"
        ))
    })?;
    if let Err(reason) = remove_member(admin, node, checked).await {
        // The membership plan removes it, and the rotation waits for that.
        tracing::warn!("{reason}");
    }
    rotation::wait(admin, https_file).await.map_err(unavailable)
}

async fn remove_member(
    admin: &AdminContext,
    node: NodeId,
    checked: MembershipId,
) -> Result<(), String> {
    if !admin.replica.status().addresses.contains_key(&node) {
        return Ok(());
    }
    admin.replica.remove(node, checked).await.map_err(|error| {
        format!(
            "node {node} is retired, but still a member with a valid certificate ({error}): `yin status` shows when \
             it has been removed"
        )
    })
}

/// A node can exchange its certificate for a new id, repeatedly. Returns the last id, unless that is retired.
fn successor(nodes: &BTreeMap<NodeId, Node>, node: NodeId) -> Option<NodeId> {
    let chain = std::iter::successors(Some(node), |node| nodes.get(node)?.replaced_by);
    let last = chain.take(nodes.len()).last()?;
    (!nodes.get(&last)?.is_retired).then_some(last)
}

#[cfg(test)]
mod tests {
    use model::cluster::NodeInfo;
    use model::time::Timestamp;

    use super::*;

    #[test]
    fn a_key_is_followed_through_all_ids_that_it_obtained() {
        let node = |is_retired, replaced_by: Option<u64>| Node {
            info: NodeInfo {
                incarnation: [0; 16],
                zone: String::new(),
            },
            admitted: Timestamp(0),
            is_retired,
            replaced_by: replaced_by.map(NodeId),
        };
        let nodes = [node(true, Some(2)), node(true, Some(3)), node(false, None)];
        let mut nodes: BTreeMap<_, _> = (1..).map(NodeId).zip(nodes).collect();
        assert_eq!(successor(&nodes, NodeId(1)), Some(NodeId(3)));
        nodes.insert(NodeId(3), node(true, None));
        assert_eq!(successor(&nodes, NodeId(1)), None);
    }
}
