//! The node's side of `yin backup`, and what `yin status` shows of backups.
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use serde::{Deserialize, Serialize};

use crate::admin::server::{AdminContext, ReadyNode, failure, unavailable};
use crate::backup::listing::{self, ListedBackup};
use crate::backup::make::{BackupOrder, BackupProgress};
use crate::backup::manifest;
use crate::backup::safety::BackupRecord;
use crate::backup::store::BackupStore;

/// The latest backup is missed when this many should have followed it.
const MISSED: u64 = 2;

/// Asks for a backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BackupRequest {
    /// `None`: where the scheduled backups are.
    pub(crate) to: Option<String>,
    pub(crate) keep: Option<usize>,
    pub(crate) with_blobs: bool,
}

/// Begins a backup, and returns its number.
pub(crate) async fn make(
    ReadyNode(admin): ReadyNode,
    Json(asked): Json<BackupRequest>,
) -> Result<Json<u64>, Response> {
    let refuse = |why: String| failure(StatusCode::CONFLICT, why);
    let mut options = admin.settings.used().backup.clone();
    options.to = asked.to.or(options.to);
    let Some(to) = options.place().map_err(refuse)? else {
        let why =
            "name a place with --to, or set one for the cluster: `yin config set backup.to PLACE`";
        return Err(refuse(why.to_owned()));
    };
    let order = BackupOrder {
        to,
        keep: asked.keep,
        with_blobs: asked.with_blobs || options.with_blobs,
        mib_per_s: options.mib_per_s,
    };
    let number = admin.backups.order(order);
    let number = number.map_err(|error| refuse(format!("{error:#}")))?;
    Ok(Json(number))
}

/// Returns how far the latest backup is that an operator asked for.
pub(crate) async fn progress(ReadyNode(admin): ReadyNode) -> Json<BackupProgress> {
    Json(admin.backups.progress())
}

/// Returns the backups where the cluster keeps them.
pub(crate) async fn list(ReadyNode(admin): ReadyNode) -> Result<Json<Vec<ListedBackup>>, Response> {
    let refuse = |why: String| failure(StatusCode::CONFLICT, why);
    let options = admin.settings.used().backup.clone();
    let Some(place) = options.place().map_err(refuse)? else {
        let why = "this cluster has no place for backups: name one with --from";
        return Err(refuse(why.to_owned()));
    };
    let listed = async {
        let root = BackupStore::open(&place, admin.bucket.s3())?;
        listing::of_place(&root).await
    };
    let listed: anyhow::Result<_> = listed.await;
    listed
        .map(Json)
        .map_err(|error| unavailable(format!("{error:#}")))
}

/// Returns warnings about backups that failed or did not happen.
pub(crate) fn warnings(admin: &AdminContext) -> Vec<String> {
    let options = admin.settings.used().backup.clone();
    let mut warnings = admin.backups.failures();
    if let (Some(place), Some(latest)) = (options.to, admin.backups.latest()) {
        let age_h = age_h(&latest);
        if age_h > MISSED * options.every_h {
            warnings.push(format!(
                "the latest backup is {age_h} hours old: `yin logs --level error --since 2d` shows why none is \
                 made in {place}"
            ));
        }
    }
    warnings
}

/// Describes the latest backup in one line.
pub(crate) fn describe(latest: Option<&BackupRecord>) -> String {
    let Some(latest) = latest else {
        return "none".to_owned();
    };
    let drilled = match latest.drilled_ms {
        Some(ms) => format!("; last restored as a test: {}", manifest::calendar_time(ms)),
        None => String::new(),
    };
    format!(
        "{} hours old, up to log entry {}, in {}{drilled}",
        age_h(latest),
        latest.index,
        latest.place
    )
}

fn age_h(backup: &BackupRecord) -> u64 {
    manifest::now_ms().saturating_sub(backup.made_ms) / 3_600_000
}
