//! `/v1/site`: what a client needs to know about this service.
use model::{job, level, time};
use serde::Serialize;
use utoipa::ToSchema;

use crate::http::error::HandlerResult;
use crate::service::user::PASSWORD_CHARACTERS_MIN;
use crate::v1::call::{V1Call, ok};

/// The features that depend on the cluster's feature level.
const FEATURES: [(&str, u32); 7] = [
    ("accounts", level::ACCOUNTS),
    ("conversations", level::UNREAD_COUNTS),
    ("deletion", level::COMMUNITY),
    ("email", level::ACCOUNTS),
    ("privacy", level::COMMUNITY),
    ("replies", level::REPLIES),
    ("video_editing", level::VIDEO_EDITING),
];

/// This service's limits and features.
#[derive(Serialize, ToSchema)]
struct Site {
    name: &'static str,
    /// The maximum size of a video file.
    max_upload_bytes: u64,
    /// The maximum duration of a video. Absent if there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    max_duration_ms: Option<u64>,
    /// The minimum number of characters in a new password.
    min_password_length: u64,
    /// The available features. Known values: `accounts`, `conversations`, `deletion`, `email`, `privacy`, `replies`,
    /// `transcoding`, `video_editing`.
    /// During a rolling upgrade, new features are missing, and using them fails with `upgrade_in_progress`.
    features: Vec<&'static str>,
}

/// Get the service's limits and features
#[utoipa::path(get, path = "/v1/site", tag = "site", responses((status = 200, description = "The site", body = Site)))]
pub(super) async fn get_site(call: V1Call) -> HandlerResult {
    let view = call.read_locally().await?.view;
    let level = level::of(&view)?;
    let has_transcoder = !job::transcoders(&view, time::request_time(&view)?)?
        .0
        .is_empty();
    let duration_s = call.app.options().upload.duration_s_max;
    let has_mail = call.app.parts.mailer.is_some();
    let features = FEATURES
        .iter()
        .filter(|(name, needed)| level >= *needed && (has_mail || *name != "email"));
    Ok(ok(&Site {
        name: "yin",
        max_upload_bytes: call.app.options().upload.bytes_max,
        max_duration_ms: (level >= level::RENDITIONS && duration_s > 0)
            .then(|| duration_s.saturating_mul(1_000)),
        min_password_length: PASSWORD_CHARACTERS_MIN as u64,
        features: features
            .map(|(name, _)| *name)
            .chain(has_transcoder.then_some("transcoding"))
            .collect(),
    }))
}
