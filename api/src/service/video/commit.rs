//! Commits a stored video, and recognises repeats.
use std::time::Duration;

use api_common::http::error::{ApiError, Code};
use api_common::http::trace::WriteStatus;
use api_video::upload::video::StoredVideo;
use model::cluster::bucket;
use model::engine::command::{Operation, Reply};
use model::video;
use model::video::import::{self, Source};
use raft::interface::Written;

use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::video::bar::check_bar;
use crate::service::video::resumable::Resumable;

/// Returns the reply of the request that has published the upload `id`, if any.
pub(super) async fn earlier_reply(
    call: &Call,
    caller: Caller,
    id: u64,
) -> Result<Option<Written>, ApiError> {
    let reader = call.read_behind_barrier().await?;
    let found = video::upload::get(&reader.view, caller.user, id, call.now(&reader.view)?)?;
    let published = found.and_then(|it| it.published);
    Ok(published.map(|(video, published)| Written {
        reply: Reply::Published { video, published },
        position: reader.position,
        responded_after: Duration::ZERO,
    }))
}

/// Returns the reply that names an earlier import with the same key, if any. Then it ends the resumable `upload`.
pub(super) async fn earlier_import(
    call: &Call,
    caller: Caller,
    source: Option<&Source>,
    upload: Option<u64>,
) -> Result<Option<Written>, ApiError> {
    let Some(source) = source else {
        return Ok(None);
    };
    let reader = call.read_behind_barrier().await?;
    let Some(reply) = import::earlier(&reader.view, caller.user, &source.key)? else {
        return Ok(None);
    };
    if let Some(id) = upload {
        let ended = async { Resumable::find(call, caller, id).await?.end().await };
        if let Err(error) = ended.await
            && error.code != Code::UploadNotFound
        {
            return Err(error);
        }
    }
    Ok(Some(Written {
        reply,
        position: reader.position,
        responded_after: Duration::ZERO,
    }))
}

/// Writes the command that publishes `stored`, and deletes the blobs if no video refers to them.
pub(super) async fn write(
    call: &Call,
    caller: Caller,
    sent: u64,
    operation: Operation,
    stored: StoredVideo,
) -> Result<Written, ApiError> {
    let may_repeat = call.idempotency_key.is_some()
        || matches!(&operation, Operation::Publish(it) if it.upload.is_some() || it.import.is_some());
    let mut written = call.write_checked(caller, sent, Ok(operation)).await;
    if let Err(error) = &mut written
        && error.code == Code::FileBarred
        && let Err(detailed) = check_bar(call, stored.video.sha256).await
        && detailed.code == error.code
    {
        error.message = detailed.message;
    }
    let is_unused = match &written {
        // If this check fails, the sweeper decides later.
        Ok(written) => may_repeat && is_repeat(call, written, &stored).await == Ok(true),
        // After an unknown outcome, a video may refer to the blobs.
        Err(_) => call.write_status() != WriteStatus::Unknown,
    };
    if is_unused {
        stored.remove(&call.app.uploads).await;
    } else if let Ok(Reply::Published { video, .. }) = written.as_ref().map(|it| &it.reply) {
        call.app.uploads.confirm(&stored.video).await;
        call.app.uploads.confirm(&stored.cover).await;
        if !stored.properties.need.is_withheld() {
            call.app.fetcher.keep_upload(*video, &stored).await;
        }
        call.app.uploads.published.send_replace(());
    }
    written
}

/// Returns whether the reply names an earlier video with the same idempotency key, import key or upload. If so,
/// no video will ever refer to the blobs that this request stored.
async fn is_repeat(call: &Call, written: &Written, stored: &StoredVideo) -> Result<bool, ApiError> {
    if !matches!(written.reply, Reply::Published { .. }) {
        return Ok(false);
    }
    let reader = call.read_after(written).await?;
    // The video's record cannot tell, because its file may already be replaced, released or purged.
    Ok(!bucket::is_known(&reader.view, &stored.video.key)?)
}
