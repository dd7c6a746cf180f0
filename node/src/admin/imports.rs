//! The handlers for `yin import`: they hash old passwords, store videos, and write records to the log.
use std::time::Duration;

use api::import::{ImportError, Importer};
use axum::body::Body;
use axum::extract::{DefaultBodyLimit, State};
use axum::response::Response;
use axum::routing::post;
use axum::{Json, Router};
use futures_util::StreamExt as _;
use model::cluster::import::{Import, ImportResult, OldNoun, OldRecord};
use model::engine::command::{Operation, Reply};
use model::video::BlobRef;
use model::video::media::{Need, Properties};
use raft::interface::Consistency;
use serde::{Deserialize, Serialize};

use crate::admin::context::{AdminState, ReadyNode, unavailable};

const TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum size of a request without a video. A batch of long texts exceeds axum's default of 2 MB.
const RECORDS_BYTES_MAX: usize = 32 << 20;

/// Queries which objects were already imported.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KnownRequest {
    pub(crate) noun: OldNoun,
    pub(crate) old: Vec<u64>,
}

/// Requests the stored form of GoYin's password hashes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DigestsRequest {
    pub(crate) digests: Vec<String>,
    pub(crate) salts: Vec<String>,
}

/// The result of uploading a video file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum VideoResponse {
    Stored {
        video: BlobRef,
        cover: BlobRef,
        /// The properties of the file, if it has hidden parts.
        undecided: Option<Properties>,
    },
    Rejected(String),
}

pub(crate) fn routes() -> Router<AdminState> {
    Router::new()
        .route("/import", post(records))
        .route("/import/known", post(known))
        .route("/import/digests", post(digests))
        .route("/import/video", post(video))
        .layer(DefaultBodyLimit::max(RECORDS_BYTES_MAX))
}

async fn records(
    ReadyNode(admin): ReadyNode,
    Json(records): Json<Vec<OldRecord>>,
) -> Result<Json<Vec<ImportResult>>, Response> {
    match admin.write(Operation::Import(Import { records })).await? {
        Reply::Imported { results } => Ok(Json(results)),
        other => Err(unavailable(format!(
            "unexpected reply to the import: {other:?}"
        ))),
    }
}

async fn known(
    ReadyNode(admin): ReadyNode,
    Json(request): Json<KnownRequest>,
) -> Result<Json<Vec<bool>>, Response> {
    let reading = admin.replica.read(Consistency::Linearizable, TIMEOUT).await;
    let view = reading.map_err(unavailable)?.view;
    let known = model::cluster::import::known(&view, request.noun, &request.old);
    known.map(Json).map_err(unavailable)
}

async fn digests(
    State(state): State<AdminState>,
    Json(request): Json<DigestsRequest>,
) -> Result<Json<Vec<String>>, Response> {
    let DigestsRequest { digests, salts } = request;
    let hashes = importer(&state)
        .map_err(unavailable)?
        .hash(digests, &salts)
        .await;
    hashes.map(Json).map_err(unavailable)
}

async fn video(
    State(state): State<AdminState>,
    body: Body,
) -> Result<Json<VideoResponse>, Response> {
    let importer = importer(&state).map_err(unavailable)?;
    let mut file = body.into_data_stream();
    let stored = importer.store_video(&mut file).await;
    if stored.is_err() {
        // The client does not read the response until it has sent the whole file.
        while let Some(Ok(_)) = file.next().await {}
    }
    match stored {
        Ok((video, cover, properties)) => Ok(Json(VideoResponse::Stored {
            video,
            cover,
            undecided: (properties.need == Need::Undecided).then_some(properties),
        })),
        Err(ImportError::Rejected(reason)) => Ok(Json(VideoResponse::Rejected(reason))),
        Err(ImportError::Unavailable(reason)) => Err(unavailable(reason)),
    }
}

/// Returns the importer. The error describes what a starting node is doing.
fn importer(state: &AdminState) -> Result<Importer, String> {
    let importer = state.app().cloned().map(Importer::new);
    importer.ok_or_else(|| state.startup_progress())
}
