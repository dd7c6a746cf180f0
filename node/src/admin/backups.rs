//! The handlers for `yin backup`, and the validation of a new backup location.
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use futures_util::future::join_all;
use model::cluster::setting::{self, SettingEdit};
use model::id::NodeId;
use serde::{Deserialize, Serialize};
use transport::network::PeerId;
use yin_backup::create::BackupParams;
use yin_backup::listing::ListedBackup;
use yin_backup::progress::BackupProgress;
use yin_backup::retention::Retention;
use yin_backup::{listing, peer, rollback};
use yin_data::backup_location::BackupLocation;

use crate::admin::context::{AdminContext, ReadyNode, failure, unavailable};
use crate::membership::feature_level;

/// A request for a backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BackupRequest {
    /// `None`: the location of scheduled backups.
    pub(crate) to: Option<String>,
    pub(crate) keep: Option<usize>,
    pub(crate) with_blobs: bool,
    #[serde(default)]
    pub(crate) is_claim: bool,
}

/// Starts a backup, and returns its number.
pub(crate) async fn make(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<BackupRequest>,
) -> Result<Json<u64>, Response> {
    if let Some(obstacle) = feature_level::obstacle(&admin.replica) {
        return Err(unavailable(obstacle));
    }
    let reject = |reason: String| failure(StatusCode::CONFLICT, reason);
    let mut options = admin.settings.used().backup.clone();
    options.to = request.to.or(options.to);
    let Some(to) = options.location().map_err(reject)? else {
        let reason = "specify a location with --to, or set one for the cluster: `yin config set backup.to LOCATION`";
        return Err(reject(reason.to_owned()));
    };
    if request.is_claim {
        let checked = rollback::check_claim(&admin.scrub.source, &to).await;
        checked.map_err(|error| reject(format!("{error:#}")))?;
    }
    let with_blobs = request.with_blobs || admin.scrub.source.copies_videos(&options, &to);
    let order = BackupParams {
        to,
        is_scheduled: false,
        is_claim: request.is_claim,
        retention: request.keep.map(Retention::Latest),
        with_blobs,
        mib_per_s: options.mib_per_s,
    };
    let number = admin.backups.order(order);
    let number = number.map_err(|error| reject(format!("{error:#}")))?;
    Ok(Json(number))
}

/// Returns the progress of the latest on-demand backup.
pub(crate) async fn progress(ReadyNode(admin): ReadyNode) -> Json<BackupProgress> {
    Json(admin.backups.progress())
}

/// Lists the backups in the cluster's backup location.
pub(crate) async fn list(ReadyNode(admin): ReadyNode) -> Result<Json<Vec<ListedBackup>>, Response> {
    let reject = |reason: String| failure(StatusCode::CONFLICT, reason);
    let options = admin.settings.used().backup.clone();
    let Some(location) = options.location().map_err(reject)? else {
        let reason = "this cluster has no backup location: specify one with --from";
        return Err(reject(reason.to_owned()));
    };
    let listed = async { listing::of_location(&admin.backups.access.open(&location)?).await };
    let listed: anyhow::Result<_> = listed.await;
    listed
        .map(Json)
        .map_err(|error| unavailable(format!("{error:#}")))
}

/// If `edits` change `backup.to` or `backup.node`, checks that the location works on each node that may write
/// there: `backup.node`, or else every live voter.
pub(crate) async fn check_settings(
    admin: &AdminContext,
    edits: &[SettingEdit],
) -> Result<(), String> {
    let mut options = admin.settings.used().backup.clone();
    let mut is_changed = false;
    for edit in edits {
        let value = Some(edit.value.clone()).filter(|value| !value.is_empty());
        match setting::split_node(&edit.name) {
            (name, Some(_)) if name.starts_with("backup.") && value.is_some() => {
                return Err(format!(
                    "{name} cannot be set for one node: all nodes must agree on backups"
                ));
            }
            ("backup.to", None) => options.to = value,
            ("backup.node", None) => options.node = value.and_then(|node| node.parse().ok()),
            _ => continue,
        }
        is_changed |= !edit.value.is_empty();
    }
    let status = admin.replica.status();
    let members = admin.members.borrow().clone();
    let named = options
        .node
        .map(NodeId)
        .filter(|node| status.addresses.contains_key(node));
    if let (None, Some(node)) = (named, options.node)
        && edits.iter().any(|edit| edit.name == "backup.node")
    {
        return Err(format!(
            "node {node} is not a member: `yin members` lists all nodes"
        ));
    }
    let Some(location) = options.location()?.filter(|_| is_changed) else {
        return Ok(());
    };
    let mut writers = named
        .filter(|node| admin.is_alive(*node, &members))
        .map_or(status.voters, |node| vec![node]);
    writers.retain(|node| admin.is_alive(*node, &members));
    probe(admin, &location, writers).await
}

async fn probe(
    admin: &AdminContext,
    location: &BackupLocation,
    writers: Vec<NodeId>,
) -> Result<(), String> {
    let probing = writers.into_iter().map(async |node| {
        if node == admin.me {
            let own = peer::probe(&admin.backups.access, &admin.cluster_id, location).await;
            return Some((node, own.map_err(|error| format!("{error:#}"))));
        }
        // A node that does not respond reports its failure later, if it becomes the archiver.
        Some((
            node,
            peer::probe_at(&*admin.network, PeerId(node.0), location)
                .await
                .ok()?,
        ))
    });
    let mut first = None;
    for (node, result) in join_all(probing).await.into_iter().flatten() {
        let result = result.map_err(|reason| {
            format!("node {node} cannot store backups in {location}: {reason}")
        })?;
        let (other, expected) = first.get_or_insert_with(|| (node, result.clone()));
        if result != *expected {
            return Err(format!(
                "nodes {other} and {node} differ in backup.key_file or [backup.s3]: give all nodes the same key \
                 and server, and restart them"
            ));
        }
    }
    Ok(())
}
