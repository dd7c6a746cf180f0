//! `yin revoke`: shuts out a node after its key may have been stolen.
use std::time::Duration;

use anyhow::Result;
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::RetireNode;
use model::command::Operation;
use model::id::NodeId;
use raft::interface::Consistency;

use crate::admin::client;
use crate::admin::server::{ReadyNode, failure, unavailable};
use crate::config::cli::RevokeArgs;

const WITHIN: Duration = Duration::from_secs(10);

/// Retires the node and removes it from the membership at once. From then on every node refuses it. Returns
/// the id under which it had already joined again, if it had.
pub(crate) async fn revoke(
    ReadyNode(admin): ReadyNode,
    Json(node): Json<u64>,
) -> Result<Json<Option<u64>>, Response> {
    let node = NodeId(node);
    if node == admin.me {
        return Err(failure(
            StatusCode::CONFLICT,
            "a node cannot shut itself out: ask another one with --data",
        ));
    }
    let standing = admin.observer.standing().await.map_err(unavailable)?;
    let mut stay = standing.staying();
    if stay.remove(&node) && !standing.can_decide(&stay) {
        return Err(failure(
            StatusCode::CONFLICT,
            format!(
                "without node {node} no majority of the voters would live, and writes would stop: start the \
                 others first, or add a node. To be safe meanwhile, keep its machine off the network"
            ),
        ));
    }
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
    tracing::warn!(target: "audit", peer = node.0, "a node was revoked");
    let reading = admin.replica.read(Consistency::Local, WITHIN).await;
    let nodes = model::cluster::nodes(&reading.map_err(unavailable)?.view);
    let revoked = nodes.map_err(unavailable)?.remove(&node);
    let successor = revoked.and_then(|node| node.replaced_by);
    Ok(Json(successor.map(|node| node.0)))
}

/// Sends the command to revoke a node.
///
/// # Errors
/// When the cluster refuses.
pub(crate) async fn run(flags: &RevokeArgs) -> Result<()> {
    let path = "/revoke";
    let successor =
        client::request::<_, Option<u64>>(&flags.admin.data, path, Some(&flags.node)).await?;
    crate::print(&flags.admin, &successor, |successor| {
        let node = flags.node;
        let mut text = format!(
            "node {node} is shut out: the others refuse its certificate. To use its machine again, empty the \
             data directory and join as a new node.\nIf others have a copy of its disk and it ever voted, they \
             also have the key of the cluster's CA: see SECURITY.md"
        );
        if let Some(successor) = successor {
            text.push_str(&format!(
                "\nIt had come back as node {successor}. If that was not your machine, revoke that one too"
            ));
        }
        text
    })
}
