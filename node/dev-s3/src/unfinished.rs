//! Lists the unfinished uploads of a bucket, for programs that remove old ones.

use std::io;
use std::path::Path;

use s3s::dto::{ListMultipartUploadsInput, ListMultipartUploadsOutput, MultipartUpload, Timestamp};

use crate::object_paths::upload_target;

/// The maximum number of uploads in one response, as with AWS.
const UPLOADS_MAX: usize = 1000;

/// Returns the uploads, sorted by key and id. Ignores a delimiter, since no client of this server sends one.
/// This call blocks.
pub(crate) fn list_uploads(
    root: &Path,
    wanted: ListMultipartUploadsInput,
) -> io::Result<ListMultipartUploadsOutput> {
    let prefix = wanted.prefix.as_deref().unwrap_or_default();
    let after = wanted.key_marker.as_deref().map(|key| {
        let id = wanted.upload_id_marker.as_deref();
        (key, id)
    });
    let mut found = Vec::new();
    for entry in std::fs::read_dir(root)? {
        let entry = entry?;
        let name = entry.file_name();
        let Some((bucket, key, id)) = name.to_str().and_then(upload_target) else {
            continue;
        };
        let is_listed = after.is_none_or(|(last, last_id)| {
            key.as_str() > last
                || key == last && last_id.is_some_and(|last_id| id.as_str() > last_id)
        });
        if bucket != wanted.bucket || !key.starts_with(prefix) || !is_listed {
            continue;
        }
        match entry.metadata().and_then(|file| file.modified()) {
            Ok(begun) => found.push((key, id, begun)),
            // The upload has just ended.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    found.sort();
    let limit = wanted
        .max_uploads
        .and_then(|limit| usize::try_from(limit).ok());
    let limit = limit.unwrap_or(UPLOADS_MAX).min(UPLOADS_MAX);
    let is_truncated = found.len() > limit;
    found.truncate(limit);
    let last = found.last().filter(|_| is_truncated);
    Ok(ListMultipartUploadsOutput {
        next_key_marker: last.map(|(key, ..)| key.clone()),
        next_upload_id_marker: last.map(|(_, id, _)| id.clone()),
        is_truncated: Some(is_truncated),
        max_uploads: i32::try_from(limit).ok(),
        uploads: Some(found.into_iter().map(upload).collect()),
        bucket: Some(wanted.bucket),
        prefix: wanted.prefix,
        key_marker: wanted.key_marker,
        upload_id_marker: wanted.upload_id_marker,
        ..Default::default()
    })
}

fn upload((key, id, begun): (String, String, std::time::SystemTime)) -> MultipartUpload {
    MultipartUpload {
        key: Some(key),
        upload_id: Some(id),
        initiated: Some(Timestamp::from(begun)),
        ..Default::default()
    }
}
