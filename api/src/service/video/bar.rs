//! The error for the upload of a barred file.
use api_common::http::error::{ApiError, Code};
use model::moderation::{FileHash, bar};

use crate::service::call::Call;

/// Rejects a barred file. The error names the video by which moderators find the bar; the web app shows that number.
pub(super) async fn check_bar(call: &Call, sha256: FileHash) -> Result<(), ApiError> {
    let view = call.read_locally().await?.view;
    let Some(video) = bar::on_file(&view, sha256).next().transpose()? else {
        return Ok(());
    };
    let message = format!(
        "a moderator has taken down this file: if that is a mistake, ask the site to lift the bar of video {video}"
    );
    Err(ApiError::new(Code::FileBarred, message))
}
