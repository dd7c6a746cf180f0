//! The handler for `yin rotate-keys`, which is also the last step of `yin revoke`.
use std::io::ErrorKind;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use axum::Json;
use axum::response::Response;
use jobs::{Job, Spec};
use model::cluster::secrets::{self, RequestRotation};
use model::engine::command::Reply;
use model::id::NodeId;
use model::moderation::outbox::{self, Hook};
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::admin::context::{self, AdminContext, ReadyNode, unavailable};

/// How long the command waits for the rotation, which continues without it.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The file in the data directory with which releases 0.11 and 0.12 postpone a rotation while nodes of 0.10 run.
const DEFERRED: &str = "rotation-due";
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The progress of a rotation, and the secrets that it cannot replace.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RotationResponse {
    pub(crate) is_complete: bool,
    /// Members that have not confirmed the rotation. Until they catch up, they accept the old keys.
    pub(crate) behind: Vec<u64>,
    /// Nodes that never recorded a key, and may therefore have to join anew.
    pub(crate) unrecorded: Vec<u64>,
    /// The names of the webhooks that have a secret.
    pub(crate) webhooks: Vec<String>,
    /// A file with the previous automatic HTTPS certificate and its key, which its CA needs to revoke it.
    pub(crate) https_file: Option<String>,
}

pub(crate) async fn rotate(
    ReadyNode(admin): ReadyNode,
) -> Result<Json<RotationResponse>, Response> {
    let https_file = request(&admin).await.map_err(unavailable)?;
    Ok(Json(wait(&admin, https_file).await.map_err(unavailable)?))
}

/// Commits the request, which any leader completes. Returns [`RotationResponse::https_file`].
pub(super) async fn request(admin: &AdminContext) -> Result<Option<String>> {
    // A full disk must not prevent the rotation.
    let https_file = copy_https_key(admin).unwrap_or_else(|error| {
        tracing::warn!(
            error = format!("{error:#}"),
            "the old HTTPS key was not copied"
        );
        None
    });
    if let Reply::Rejected(rejection) =
        context::write(&admin.replica, RequestRotation {}.into()).await?
    {
        bail!(rejection);
    }
    tracing::warn!(target: "audit", "a key rotation was requested");
    Ok(https_file)
}

/// Returns the job that completes a revocation from the time of an upgrade.
pub(crate) fn deferred_job(admin: AdminContext) -> Box<dyn Job> {
    let spec = Spec::every_node("request-deferred-rotation").every(Duration::from_secs(60));
    spec.run(move || {
        let admin = admin.clone();
        async move {
            if admin.directory.path().join(DEFERRED).try_exists()? {
                request(&admin).await.context("requesting a key rotation")?;
                admin.directory.remove(DEFERRED)?;
            }
            Ok(())
        }
    })
}

/// Waits until all live members have completed the rotation, or for [`TIMEOUT`].
pub(super) async fn wait(
    admin: &AdminContext,
    https_file: Option<String>,
) -> Result<RotationResponse> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = progress(admin).await?;
        let members = admin.members.borrow().clone();
        let is_awaited = found
            .behind
            .iter()
            .any(|it| admin.is_alive(NodeId(*it), &members));
        if (found.is_complete && !is_awaited) || Instant::now() >= deadline {
            return Ok(RotationResponse {
                https_file,
                ..found
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the warning of `yin status` about an unfinished rotation.
pub(super) async fn warning(admin: &AdminContext) -> Result<Option<String>> {
    let view = admin.scrub.source.read_local().await?.view;
    let text = "the old keys are still valid, because a key rotation is unfinished: it needs a quorum, and retired \
                nodes must have left. Run `yin jobs` on the leader";
    Ok(secrets::rotation(&view)?
        .is_pending()
        .then(|| text.to_owned()))
}

async fn progress(admin: &AdminContext) -> Result<RotationResponse> {
    let reading = admin.replica.read(Consistency::Linearizable, TIMEOUT).await;
    let view = reading
        .context("the key rotation continues when there is a quorum: check `yin status`")?
        .view;
    let rotation = secrets::rotation(&view)?;
    let keys = secrets::node_keys(&view)?;
    let mut nodes = model::cluster::nodes(&view)?;
    nodes.retain(|_, node| !node.is_retired);
    let members = admin.replica.status().addresses;
    let behind = keys.iter().filter(|(node, keys)| {
        let is_active = members.contains_key(node) && nodes.contains_key(node);
        is_active && keys.iter().all(|it| it.rotation < rotation.completed)
    });
    let mut webhooks = Vec::new();
    for hook in Hook::ALL {
        webhooks.extend(
            outbox::webhook(&view, hook)?
                .target
                .map(|_| hook.name().to_owned()),
        );
    }
    Ok(RotationResponse {
        is_complete: !rotation.is_pending(),
        behind: behind.map(|(node, _)| node.0).collect(),
        unrecorded: nodes
            .keys()
            .filter(|it| !keys.contains_key(it))
            .map(|it| it.0)
            .collect(),
        webhooks,
        https_file: None,
    })
}

fn copy_https_key(admin: &AdminContext) -> Result<Option<String>> {
    let folder = admin.directory.path();
    let pem = match std::fs::read(folder.join("https.pem")) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        pem => pem?,
    };
    // A second rotation must not overwrite the copy of the first.
    let digest = ring::digest::digest(&ring::digest::SHA256, &pem);
    let name = format!("https-{}.pem", hex::encode(&digest.as_ref()[..4]));
    admin.directory.write(&name, &pem)?;
    Ok(Some(folder.join(name).display().to_string()))
}
