//! The URLs of videos, covers, avatars and share pages.
//!
//! A blob's URL contains a prefix of the content's hash, so its content never changes.
use std::borrow::Cow;

use api_common::http::base_url::BaseUrl;
use model::account::user::Profile;
use model::id::VideoId;
use model::privacy::visibility::UserState;
use model::video::media::TAG_BYTES;
use model::video::{BlobRef, VideoItem};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// Returns the part of a blob's hash that its URL contains, as hexadecimal digits.
pub fn tag(blob: &BlobRef) -> [u8; 2 * TAG_BYTES] {
    let mut digits = [0; 2 * TAG_BYTES];
    hex::encode_to_slice(&blob.sha256[..TAG_BYTES], &mut digits).expect("two digits per byte");
    digits
}

/// Appends the URL of a blob; `kind` is `video` or `cover`. The URL is UTF-8, and needs no escaping in JSON.
pub fn write(base: &BaseUrl, kind: &str, id: VideoId, blob: &BlobRef, out: &mut Vec<u8>) {
    out.extend_from_slice(base.as_str().as_bytes());
    out.extend_from_slice(b"/media/");
    out.extend_from_slice(kind.as_bytes());
    out.push(b'/');
    write_file_name(id, blob, out);
}

/// Returns the last segment of a blob's URL.
pub fn file_name(id: VideoId, blob: &BlobRef) -> String {
    let mut name = Vec::new();
    write_file_name(id, blob, &mut name);
    String::from_utf8(name).expect("a URL is UTF-8")
}

fn write_file_name(id: VideoId, blob: &BlobRef, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(id.0).as_bytes());
    out.push(b'-');
    out.extend_from_slice(&tag(blob));
    out.push(b'.');
    out.extend_from_slice(extension(&blob.content_type).as_bytes());
}

/// Returns the URL of the user's uploaded avatar, which ends with `query`, or of the generated one.
pub fn avatar(base: &BaseUrl, profile: &Profile, query: &str) -> String {
    let base = base.as_str();
    let mut id = itoa::Buffer::new();
    match profile
        .avatar
        .filter(|_| profile.standing.state == UserState::Active)
    {
        Some(tag) => format!("{base}/media/avatar/{}-{tag:016x}.jpg{query}", profile.id),
        None => [base, "/static/avatar/", id.format(profile.id.0), ".png"].concat(),
    }
}

/// Returns the URL of a video's share page. That of an unlisted video contains its secret.
pub fn video_page(site: &BaseUrl, item: &VideoItem) -> String {
    page_of(site, "/v/", item)
}

/// Returns the URL of the page that other sites show in a frame, with the same secret as [`video_page`].
pub fn embed_page(site: &BaseUrl, item: &VideoItem) -> String {
    page_of(site, "/embed/", item)
}

fn page_of(site: &BaseUrl, folder: &str, item: &VideoItem) -> String {
    let page = [site.as_str(), folder, itoa::Buffer::new().format(item.id.0)].concat();
    match key(item) {
        None => page,
        Some(key) => format!("{page}?key={key}"),
    }
}

/// Returns the `key` in the links of an unlisted video.
#[must_use]
pub fn key(item: &VideoItem) -> Option<String> {
    let link = item.access.link;
    (link != 0).then(|| format!("{link:016x}"))
}

/// Parses the `key` of a [`video_page`].
pub fn link(key: &str) -> Option<u64> {
    u64::from_str_radix(key, 16).ok()
}

pub fn user_page(site: &BaseUrl, name: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    let name: Cow<'_, str> = utf8_percent_encode(name, RESERVED).into();
    [site.as_str(), "/@", &name].concat()
}

pub fn extension(content_type: &str) -> &'static str {
    match content_type {
        "video/mp4" => "mp4",
        "video/quicktime" => "mov",
        "video/webm" => "webm",
        "video/x-matroska" => "mkv",
        "video/x-msvideo" | "video/x-msvideo;profile=photos" => "avi",
        "video/mp2t" => "mts",
        "image/gif" => "gif",
        "image/jpeg" => "jpg",
        "image/png" => "png",
        _ => "bin",
    }
}
