//! The URLs of videos and covers.
//!
//! A URL contains a prefix of the content's hash, so caches may keep its content forever.
use model::id::VideoId;
use model::video::BlobRef;

use crate::http::base_url::BaseUrl;

/// How many bytes of a blob's hash its URL contains.
const TAG_BYTES: usize = 6;

/// Returns the part of a blob's hash that its URL contains, as hexadecimal digits.
pub(crate) fn tag(blob: &BlobRef) -> [u8; 2 * TAG_BYTES] {
    std::array::from_fn(|index| {
        let byte = blob.sha256[index / 2];
        let nibble = if index % 2 == 0 { byte >> 4 } else { byte & 15 };
        b"0123456789abcdef"[usize::from(nibble)]
    })
}

/// Appends the URL of a blob; `kind` is `video` or `cover`. The URL is UTF-8, and needs no escaping in JSON.
pub(crate) fn write(base: &BaseUrl, kind: &str, id: VideoId, blob: &BlobRef, out: &mut Vec<u8>) {
    out.extend_from_slice(base.as_str().as_bytes());
    out.extend_from_slice(b"/media/");
    out.extend_from_slice(kind.as_bytes());
    out.push(b'/');
    out.extend_from_slice(itoa::Buffer::new().format(id.0).as_bytes());
    out.push(b'-');
    out.extend_from_slice(&tag(blob));
    out.push(b'.');
    out.extend_from_slice(extension(&blob.content_type).as_bytes());
}

fn extension(content_type: &str) -> &'static str {
    match content_type {
        "video/mp4" => "mp4",
        "video/quicktime" => "mov",
        "video/webm" => "webm",
        "video/x-matroska" => "mkv",
        "image/jpeg" => "jpg",
        "image/png" => "png",
        _ => "bin",
    }
}
