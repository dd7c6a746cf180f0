//! `yin revoke`: shuts out a node after its key may have been stolen.
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::{Node, RetireNode, WithdrawJoinToken};
use model::command::{Operation, Reply};
use model::id::NodeId;
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};
use storage::state::SharedView;

use crate::admin::checkup::Availability;
use crate::admin::server::{self, AdminContext, AdminState, ReadyNode, failure, unavailable};
use crate::admin::{client, retire, tokens};
use crate::config::cli::RevokeArgs;

const WITHIN: Duration = Duration::from_secs(10);

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct RevokeQuery {
    keep_tokens: bool,
}

/// What a revocation did, and which ways into the cluster remain.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct RevokeShape {
    /// It was a voter, so its disk has the key of the CA. A former voter's has it too, but is not recognised.
    was_voter: bool,
    /// The ids of the join tokens that were withdrawn.
    withdrawn_tokens: Vec<String>,
    /// The ids of the join tokens that still admit nodes.
    valid_tokens: Vec<String>,
    /// The id under which the holder of the revoked key has joined again, and is still admitted.
    successor: Option<u64>,
    /// Members that did not respond. They learn of the revocation when they catch up.
    unreached: Vec<u64>,
}

/// Withdraws the join tokens, retires the node and removes it from the membership immediately. From then on
/// every node rejects it.
pub(crate) async fn revoke(
    State(state): State<AdminState>,
    ReadyNode(admin): ReadyNode,
    Query(RevokeQuery { keep_tokens }): Query<RevokeQuery>,
    Json(node): Json<u64>,
) -> Result<Json<RevokeShape>, Response> {
    let node = NodeId(node);
    if node == admin.me {
        return Err(failure(
            StatusCode::CONFLICT,
            "a node cannot shut itself out: run this command at another node",
        ));
    }
    let members = Availability::now(&state, &admin).await;
    let members = members.map_err(unavailable)?;
    retire::check(&members, node).map_err(|why| {
        let why = format!("{why}. Nothing was revoked: keep a stolen machine off the network");
        failure(StatusCode::CONFLICT, why)
    })?;
    // First, because the machine may still have the token with which it joined.
    let withdrawn_tokens = if keep_tokens {
        Vec::new()
    } else {
        withdraw_tokens(&admin).await?
    };
    remove(&admin, node).await?;
    tracing::warn!(target: "audit", peer = node.0, "a node was revoked");
    let view = newest_view(&admin).await.map_err(|_| {
        unavailable(format!(
            "node {node} is revoked, but the checks after that failed: run the command again"
        ))
    })?;
    let tickets = model::cluster::tickets(&view).map_err(unavailable)?;
    let nodes = model::cluster::nodes(&view).map_err(unavailable)?;
    let standing = &members.standing;
    let unreached = members.unavailable.keys();
    let unreached = unreached.filter(|it| **it != node && !standing.alive.contains(it));
    Ok(Json(RevokeShape {
        was_voter: standing.voters.contains(&node),
        withdrawn_tokens,
        valid_tokens: tickets.iter().map(|it| tokens::id(&it.token)).collect(),
        successor: successor(&nodes, node).map(|node| node.0),
        unreached: unreached.map(|node| node.0).collect(),
    }))
}

async fn newest_view(admin: &AdminContext) -> Result<SharedView, Response> {
    let reading = admin.replica.read(Consistency::Linearizable, WITHIN).await;
    Ok(reading.map_err(unavailable)?.view)
}

/// Withdraws all join tokens, since the log does not record which one a node used. Returns their ids. A failure
/// must not delay the revocation; the caller reports the tokens that remain.
async fn withdraw_tokens(admin: &AdminContext) -> Result<Vec<String>, Response> {
    let tickets = model::cluster::tickets(&newest_view(admin).await?).map_err(unavailable)?;
    let mut withdrawn = Vec::new();
    for token in tickets.into_iter().map(|ticket| ticket.token) {
        let id = tokens::id(&token);
        let withdrawing = Operation::WithdrawJoinToken(WithdrawJoinToken { token });
        match server::write(&admin.replica, withdrawing).await {
            Ok(Reply::Rejected(why)) => {
                tracing::warn!(id, %why, "a join token was not withdrawn");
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

async fn remove(admin: &AdminContext, node: NodeId) -> Result<(), Response> {
    if admin.replica.status().leader == Some(node)
        && let Err(error) = admin.replica.transfer_leader(None).await
    {
        // The other nodes elect a new leader when this one falls silent.
        tracing::warn!(%error, "the node that is revoked did not hand leadership over");
    }
    let retiring = Operation::RetireNode(RetireNode { node });
    admin.propose(retiring).await?;
    if admin.replica.status().addresses.contains_key(&node) {
        admin.replica.remove(node).await.map_err(|error| {
            unavailable(format!(
                "node {node} is retired, but still a member, and not shut out yet ({error}): `yin status` \
                 shows when it is gone"
            ))
        })?;
    }
    Ok(())
}

/// A node can exchange its certificate for a new id, repeatedly. Returns the last id, unless that is retired.
fn successor(nodes: &BTreeMap<NodeId, Node>, node: NodeId) -> Option<NodeId> {
    let chain = std::iter::successors(Some(node), |node| nodes.get(node)?.replaced_by);
    let last = chain.take(nodes.len()).last()?;
    (!nodes.get(&last)?.is_retired).then_some(last)
}

/// Revokes a node, and prints what is left to do. Returns false if its machine may still be a member, or join
/// again.
///
/// # Errors
/// When the cluster rejects the command.
pub(crate) async fn run(flags: &RevokeArgs) -> Result<bool> {
    let path = format!("/revoke?keep_tokens={}", flags.keep_tokens);
    let done: RevokeShape = client::request(&flags.admin.data, &path, Some(&flags.node)).await?;
    crate::print(&flags.admin, &done, |done| describe(flags.node, done))?;
    Ok(done.successor.is_none() && done.valid_tokens.is_empty())
}

fn describe(node: u64, done: &RevokeShape) -> String {
    let mut lines = vec![format!(
        "node {node} is shut out: the other nodes reject its certificate"
    )];
    if !done.withdrawn_tokens.is_empty() {
        lines.push(format!(
            "These join tokens were withdrawn, because its machine may have one: {}. Create a new one with \
             `yin token` wherever nodes join automatically",
            done.withdrawn_tokens.join(", ")
        ));
    }
    lines.push("Left to do:".to_owned());
    lines.extend(done.successor.map(|successor| {
        format!(
            "- Its key was used to join again as node {successor}, which is still admitted. Unless that is \
             your machine, run `yin revoke {successor}`"
        )
    }));
    lines.extend(done.valid_tokens.iter().map(|id| {
        format!("- A join token still admits nodes. If the machine had it, run `yin tokens --withdraw {id}`")
    }));
    lines.extend(done.unreached.iter().map(|other| {
        format!("- Node {other} did not respond. It accepts the certificate until it has caught up")
    }));
    let has_ca_key = if done.was_voter {
        "It was a voter, so"
    } else {
        "If it ever was a voter,"
    };
    lines.push(format!(
        "- {has_ca_key} its disk has the key of the cluster's CA, which can sign certificates for any node. \
         Allow only your own machines to reach the cluster port\n\
         - Replace the other secrets on its machine, which still work: the keys of the bucket and of the \
         backups, the admin and pprof tokens, the HTTPS key\n\
         - Check `yin members` for nodes that you do not know. SECURITY.md has the details"
    ));
    lines.join("\n")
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
