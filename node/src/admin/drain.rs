//! `yin drain`: stops a node in steps, so that load balancers send its clients to other nodes
//! first.
use std::time::Duration;

use anyhow::{Result, bail};
use axum::Json;
use axum::extract::Query;
use axum::http::StatusCode;
use axum::response::Response;
use model::cluster::RetireNode;
use model::command::{Operation, Reply};
use model::id::NodeId;
use raft::replica::Replica;
use serde::Deserialize;

use crate::admin::server::{self, ReadyNode, failure};
use crate::admin::shapes::StatusShape;
use crate::admin::{client, socket};
use crate::config::cli::DrainArgs;
use crate::data::directory::UNARCHIVED;

/// How often the command checks whether the node has ended.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// How long a node may take to finish its requests and hand over leadership.
const ENDS_WITHIN: Duration = Duration::from_secs(60);

/// How an operator wants a node to stop.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Departure {
    /// How long load balancers have to notice.
    pub(crate) wait: Duration,
    /// The node retires itself after its last request.
    pub(crate) is_for_good: bool,
}

/// In the query, so that the body stays as older builds know it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DrainQuery {
    retire: bool,
}

pub(crate) async fn begin(
    ReadyNode(admin): ReadyNode,
    Query(DrainQuery { retire }): Query<DrainQuery>,
    Json(wait_s): Json<u64>,
) -> Result<Json<()>, Response> {
    let me = admin.me;
    if retire && admin.replica.status().voters.contains(&me) {
        let why = format!(
            "node {me} votes: drain it without --retire. Then `yin retire {me}` at another node checks that \
             the others keep a majority"
        );
        return Err(failure(StatusCode::CONFLICT, why));
    }
    admin.leave.send_replace(Some(Departure {
        wait: Duration::from_secs(wait_s),
        is_for_good: retire,
    }));
    Ok(Json(()))
}

/// Takes this node out of the cluster, if the `departure` is for good. Call it after the last request of a client.
pub(crate) async fn finish(departure: Option<Departure>, replica: &Replica, me: NodeId) {
    // It may have got a vote meanwhile.
    if !departure.is_some_and(|it| it.is_for_good) || replica.status().voters.contains(&me) {
        return;
    }
    match server::write(replica, Operation::RetireNode(RetireNode { node: me })).await {
        Ok(Reply::Rejected(why)) => tracing::warn!(%why, "the cluster refused to retire this node"),
        Ok(_) => tracing::info!(target: "audit", peer = me.0, "a node was retired"),
        Err(error) => tracing::warn!(
            %error,
            "this node may still be a member; then the others remove it after cluster.replace_after_s"
        ),
    }
}

/// Drains the node, prints the progress, and returns when the node accepts no more connections.
///
/// # Errors
/// When no node is running there, or it does not end.
pub(crate) async fn run(flags: &DrainArgs) -> Result<()> {
    let data = &flags.admin.data;
    let before: StatusShape = client::request::<(), _>(data, "/status", None).await?;
    let path = format!("/drain?retire={}", flags.retire);
    client::request::<_, ()>(data, &path, Some(&flags.wait_s)).await?;
    eprintln!(
        "node {} is not ready any more; balancers have {} s to notice",
        before.node, flags.wait_s
    );
    let ended = async {
        // A node that is only slow still accepts connections.
        while socket::connect(data).await.is_ok() {
            tokio::time::sleep(CHECK_EVERY).await;
        }
    };
    let within = ENDS_WITHIN + Duration::from_secs(flags.wait_s);
    if tokio::time::timeout(within, ended).await.is_err() {
        bail!(
            "node {} has not ended within {} s: look at its log",
            before.node,
            within.as_secs()
        );
    }
    match std::fs::read_to_string(data.join(UNARCHIVED)) {
        Ok(why) => bail!(
            "node {} has stopped, but the latest writes are not in the backup: {why}. Keep its data directory",
            before.node
        ),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => {
            bail!("the node has stopped, but whether it archived its log cannot be read: {error}")
        }
    }
}
