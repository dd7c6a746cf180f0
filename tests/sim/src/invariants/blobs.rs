//! Invariant: the bucket contains every video and every piece of an upload that any node's state references.
use model::engine::key::{self, Key};
use model::engine::read::Read as _;
use model::engine::record::Record;
use model::engine::view::View;
use model::time::log_time;
use storage::state::SharedView;

use crate::host::CLUSTER;

pub(super) fn check(node: u64, view: &SharedView, stored: &[String]) -> Result<(), String> {
    for pair in view.scan(&key::VideoById::prefix(()), &[]) {
        let (_, value) = pair.map_err(|fault| fault.to_string())?;
        let video =
            model::engine::record::Video::decode(&value).map_err(|fault| fault.to_string())?;
        let is_released = video.media.as_ref().is_some_and(|it| it.is_released());
        if is_released && video.source().key.is_empty() {
            return Err(format!("a video on node {node} has lost its only file"));
        }
        for blob in video.blobs().map(|blob| &blob.key) {
            if !stored.contains(blob) {
                return Err(format!(
                    "a video on node {node} references {blob}, which is missing from the bucket"
                ));
            }
        }
    }
    for entry in view.list::<key::UploadOf>((), None) {
        let (key::UploadOf { user, upload }, it) = entry.map_err(|fault| fault.to_string())?;
        let key = |tag| format!("{CLUSTER}/u/{user}/{upload}/{tag:016x}");
        let is_expired = it.expires <= log_time(view).map_err(|fault| fault.to_string())?;
        if !is_expired
            && !it
                .pieces
                .iter()
                .all(|piece| stored.contains(&key(piece.tag)))
        {
            return Err(format!(
                "upload {upload} on node {node} has a piece that is missing from the bucket"
            ));
        }
    }
    Ok(())
}
