//! The files of a video.
use model::video::{BlobRef, VideoItem};
use serde::Serialize;
use utoipa::ToSchema;

use crate::service::media_access::MediaUrls;

/// One file of a video.
#[derive(Serialize, ToSchema)]
pub(super) struct Source {
    /// It supports range requests.
    url: String,
    /// Known values: `original` (the upload without its metadata, which not every client may play) and
    /// `rendition` (H.264 and AAC in MP4).
    kind: &'static str,
    content_type: String,
    /// The size of the file.
    bytes: u64,
    /// In pixels as displayed. Absent if the video's `width` is.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    width: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    height: Option<u64>,
}

/// Returns the original, followed by the renditions.
pub(super) fn sources(urls: &MediaUrls, item: &VideoItem) -> Vec<Source> {
    let source = |kind, file: &BlobRef, size: Option<(u32, u32)>| Source {
        url: urls.url("video", item, file),
        kind,
        content_type: file.content_type.clone(),
        bytes: file.bytes,
        width: size.map(|(width, _)| width.into()),
        height: size.map(|(_, height)| height.into()),
    };
    let size = item
        .media
        .as_ref()
        .map(|it| (it.original.width, it.original.height));
    let renditions = item.media.iter().flat_map(|media| &media.renditions);
    let renditions =
        renditions.map(|it| source("rendition", &it.file, Some((it.width, it.height))));
    std::iter::once(source("original", &item.video, size))
        .chain(renditions)
        .collect()
}
