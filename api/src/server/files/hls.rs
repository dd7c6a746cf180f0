//! `/media/video/{id}-hls.…`: playlists, segments and subtitles. `delivery::playlist` defines their names and text.
//!
//! The files of a replaced rendition are not redirected, because the new one has other offsets. One that is
//! [superseded](popular::superseded) is still served.
use std::ops::Range;
use std::sync::Arc;

use api_common::http::error::{ApiError, Code};
use api_video::captions;
use api_video::delivery::playlist;
use api_video::delivery::playlist::{Name, Playlists, Variant};
use api_video::delivery::slice::{MediaFile, Owner};
use axum::response::Response;
use bytes::Bytes;
use futures_util::future::join_all;
use http::{HeaderMap, HeaderValue, Method};
use model::id::VideoId;
use model::video::details::{self, Track};
use model::video::media::{Fragments, Media, Rendition, tag};
use model::video::{BlobRef, popular};
use storage::state::SharedView;

use super::locate::{Located, Pass, granted, public};
use super::{FileRequest, PRIVATE, REVALIDATED, send, serve};
use crate::service::video::media_access::Grant;

/// The limit of a rendition's bytes before its first fragment. An hour of video has about 3 MB.
const HEAD_BYTES_MAX: usize = 64 << 20;
/// The multivariant playlist changes with each new size and language.
const PUBLIC_REVALIDATED: HeaderValue = HeaderValue::from_static("public, no-cache");

/// What a playlist needs from the state.
pub(super) struct Playlist<'a> {
    name: Name<'a>,
    video: VideoId,
    media: Option<Media>,
    tracks: Vec<Track>,
    query: String,
}

/// Finds what `file` names, if `pass` allows fetching it.
pub(super) fn locate<'a>(
    view: &SharedView,
    video: VideoId,
    file: &'a str,
    pass: Pass<'_>,
) -> Result<Option<Located<'a>>, ApiError> {
    let name = Name::parse(file).ok_or(Code::FileNotFound)?;
    let Some(record) = granted(view, video, pass)? else {
        return Ok(None);
    };
    Ok(match name {
        Name::Part(named, bytes) => {
            let media = with_rendition(view, video, record.media, named)?;
            part(media.as_ref(), named, bytes)
        }
        Name::Cues(language) => captions::published(view, video, language)?.map(|(_, vtt)| {
            let header = "WEBVTT\nX-TIMESTAMP-MAP=MPEGTS:0,LOCAL:00:00:00.000";
            Located::Captions(None, vtt.replacen("WEBVTT", header, 1))
        }),
        Name::Multivariant | Name::Media(..) | Name::Subtitles(_) => {
            // The grant of a public video has not been verified, so it must not reach the text.
            let is_public = public(view, video, pass)?.is_some();
            let media = match name {
                Name::Media(named, _) => with_rendition(view, video, record.media, named)?,
                _ => record.media,
            };
            Some(Located::Playlist(Box::new(Playlist {
                name,
                video,
                media,
                tracks: details::get(view, video)?.tracks,
                query: pass
                    .grant
                    .filter(|_| !is_public)
                    .map(Grant::query)
                    .unwrap_or_default(),
            })))
        }
    })
}

/// Puts the superseded rendition in the place of the largest, if it is the `named` one.
fn with_rendition(
    view: &SharedView,
    video: VideoId,
    mut media: Option<Media>,
    named: u64,
) -> Result<Option<Media>, ApiError> {
    let is_named = |it: &Rendition| tag(&it.file) == named;
    if let Some(Media { renditions, .. }) = &mut media
        && !renditions.iter().any(is_named)
        && let Some(superseded) = popular::superseded(view, video)?.filter(is_named)
        && let Some(largest) = renditions.first_mut()
    {
        *largest = superseded;
    }
    Ok(media)
}

fn part(media: Option<&Media>, named: u64, bytes: Range<u64>) -> Option<Located<'static>> {
    let (Rendition { file, .. }, fragments) =
        playlist::renditions(media).find(|it| tag(&it.0.file) == named)?;
    if bytes == (fragments.init_start..fragments.index.start) {
        return Some(Located::Initialization(file.clone(), bytes));
    }
    let is_inside =
        (fragments.init_start..bytes.end).contains(&bytes.start) && bytes.end <= file.bytes;
    is_inside.then(|| Located::Current(file.clone(), Some(bytes)))
}

impl Playlist<'_> {
    /// Returns `None` if the view that it was read from has no such playlist, or is outdated.
    pub(super) async fn respond(
        &self,
        request: FileRequest<'_>,
    ) -> Result<Option<Response>, ApiError> {
        let is_named = |it: &Rendition| match self.name {
            Name::Media(named, _) => tag(&it.file) == named,
            _ => self.name == Name::Multivariant,
        };
        let read_each = |reads_all: bool| {
            let renditions = playlist::renditions(self.media.as_ref()).enumerate();
            // The largest has the timeline.
            let needed = renditions.filter(|(at, it)| reads_all || *at == 0 || is_named(it.0));
            let reads = needed.map(|(_, it)| read_variant(request, self.video, it.0, it.1));
            join_all(Vec::from_iter(reads))
        };
        let mut read = read_each(false).await;
        // While the state still names a lost rendition, players get the others.
        let is_incomplete = read.iter().any(is_lost);
        if is_incomplete {
            read = read_each(true).await;
            read.retain(|it| !is_lost(it));
        }
        let variants = read.into_iter().collect::<Result<Option<Vec<_>>, _>>()?;
        let Some(text) = variants.and_then(|it| self.text(&it)) else {
            return Ok(None);
        };
        let keep = match self.name {
            Name::Media(..) if !is_incomplete => request.keep.clone(),
            Name::Multivariant if *request.keep != PRIVATE => PUBLIC_REVALIDATED,
            _ => REVALIDATED,
        };
        send(
            request.method,
            request.headers,
            (playlist::CONTENT_TYPE, text.into()),
            keep,
        )
        .map(Some)
    }

    fn text(&self, variants: &[Variant<'_>]) -> Option<String> {
        let playlists = Playlists {
            video: self.video,
            query: &self.query,
            timeline: &variants.first()?.segments,
        };
        match self.name {
            Name::Multivariant => Some(playlists.multivariant(variants, &self.tracks)),
            Name::Media(named, content) => {
                let variant = variants
                    .iter()
                    .find(|it| tag(&it.rendition.file) == named)?;
                playlists.media(variant, content)
            }
            Name::Subtitles(language) => {
                let track = self.tracks.iter().find(|it| it.language == language)?;
                Some(playlists.subtitles(&track.language))
            }
            Name::Part(..) | Name::Cues(_) => None,
        }
    }
}

fn is_lost<T>(read: &Result<T, ApiError>) -> bool {
    read.as_ref().is_err_and(|it| it.code == Code::FileNotFound)
}

/// Reads the index of a rendition as a player would, which usually caches its first segment too. Returns `None` as
/// [`serve`] does.
async fn read_variant<'a>(
    request: FileRequest<'_>,
    video: VideoId,
    rendition: &'a Rendition,
    fragments: &'a Fragments,
) -> Result<Option<Variant<'a>>, ApiError> {
    let app = request.app;
    let Range { start, end } = fragments.index.clone();
    let variant = |segments| {
        Some(Variant {
            rendition,
            fragments,
            segments,
        })
    };
    let file = request.file(Some(Owner::Video(video)), rendition.file.clone());
    app.check_intact(&file.blob)?;
    if let Some(segments) = app.segments.get(&file, app.parts.faults.repairs()) {
        return Ok(variant(segments));
    }
    let Some(head) = read(request, file.clone(), 0..end.min(file.blob.bytes)).await? else {
        return Ok(None);
    };
    let parsed =
        api_common::runtime::run(&app.parts.blocking, move || media::segments(&head, start));
    let segments: Arc<[_]> = Arc::from(parsed.await?.map_err(|error| {
        tracing::error!(%error, key = rendition.file.key, "a rendition's index is corrupt");
        app.parts.faults.suspect(&rendition.file.key);
        Code::Internal
    })?);
    app.segments.insert(&file, &segments);
    Ok(variant(segments))
}

/// Responds with an initialization segment, whose stored durations may need a correction. Returns `None` as [`serve`] does.
pub(super) async fn initialization(
    request: FileRequest<'_>,
    video: VideoId,
    blob: BlobRef,
    bytes: Range<u64>,
) -> Result<Option<Response>, ApiError> {
    let file = request.file(Some(Owner::Video(video)), blob.clone());
    let Some(stored) = read(request, file, bytes).await? else {
        return Ok(None);
    };
    let segment = media::conforming_initialization(&stored).map_err(|error| {
        tracing::error!(%error, key = blob.key, "a rendition's initialization segment is corrupt");
        request.app.parts.faults.suspect(&blob.key);
        Code::Internal
    })?;
    let body = (blob.content_type.as_str(), segment.into());
    send(request.method, request.headers, body, request.keep.clone()).map(Some)
}

/// Reads a part of a file's head into memory. Returns `None` as [`serve`] does.
async fn read(
    request: FileRequest<'_>,
    file: MediaFile,
    part: Range<u64>,
) -> Result<Option<Bytes>, ApiError> {
    let request = FileRequest {
        method: &Method::GET,
        headers: &HeaderMap::new(),
        may_map: false,
        ..request
    };
    let Some(response) = serve(request, file, Some(part)).await? else {
        return Ok(None);
    };
    let bytes = axum::body::to_bytes(response.into_body(), HEAD_BYTES_MAX).await;
    let bytes = bytes.map_err(|error| storage::blob::Error::Unavailable {
        reason: error.to_string(),
    })?;
    Ok(Some(bytes))
}
