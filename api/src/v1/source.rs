//! The files of a video.
use model::video::media::Media;
use model::video::{BlobRef, VideoItem};
use serde::Serialize;
use utoipa::ToSchema;

use crate::service::video::media_access::MediaUrls;

model::named! {
    pub(super) enum SourceKind {
        Original = "original": "the upload without its metadata, which not every client may play",
        Rendition = "rendition": "H.264 and AAC in MP4",
        Av1 = "av1": "a rendition with AV1",
    }
}

/// One file of a video.
#[derive(Serialize, ToSchema)]
pub(crate) struct Source {
    /// It supports range requests.
    url: String,
    /// Known values: `{SourceKind}`.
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
    /// As in RFC 6381, for example `avc1.64001f,mp4a.40.2`. This and the ranges are absent in originals, and in
    /// renditions of release 0.9.0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    codecs: Option<String>,
    /// The bytes of the initialization segment for adaptive playback, as `first-last`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    init_range: Option<String>,
    /// The bytes of the `sidx` box, which directly follows that segment, and is followed by the fragments.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    index_range: Option<String>,
}

/// Returns the original unless it is withheld, followed by the renditions.
pub(crate) fn sources(urls: &MediaUrls, item: &VideoItem) -> Vec<Source> {
    let source = |kind: SourceKind, file: &BlobRef, size: Option<(u32, u32)>| Source {
        url: urls.url("video", item, file),
        kind: kind.name(),
        content_type: file.content_type.clone(),
        bytes: file.bytes,
        width: size.map(|(width, _)| width.into()),
        height: size.map(|(_, height)| height.into()),
        codecs: None,
        init_range: None,
        index_range: None,
    };
    let size = item
        .media
        .as_ref()
        .map(|it| (it.original.width, it.original.height));
    let renditions = item.media.iter().flat_map(|media| &media.renditions);
    let renditions = renditions.map(|it| {
        let kind = if it.is_av1() {
            SourceKind::Av1
        } else {
            SourceKind::Rendition
        };
        let fragments = it.fragments.as_ref();
        let range = |start: u64, end: u64| format!("{start}-{}", end.saturating_sub(1));
        Source {
            codecs: fragments.map(|it| it.codecs.clone()),
            init_range: fragments.map(|it| range(it.init_start, it.index.start)),
            index_range: fragments.map(|it| range(it.index.start, it.index.end)),
            ..source(kind, &it.file, Some((it.width, it.height)))
        }
    });
    let is_served = !item.media.as_ref().is_some_and(Media::is_withheld);
    is_served
        .then(|| source(SourceKind::Original, &item.video, size))
        .into_iter()
        .chain(renditions)
        .collect()
}
