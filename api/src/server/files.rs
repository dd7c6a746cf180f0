//! `/media/…` and `/static/…`: videos and covers from the bucket, captions, and default user images.
//!
//! Paths contain ids, never bucket keys, so clients cannot reach other blobs.
mod hls;
mod locate;

use std::ops::Range;
use std::time::Duration;

use api_common::http::address::{ConnectionInfo, Origin};
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::log_throttle::is_new_cause;
use api_common::http::trace::RequestTrace;
use api_video::delivery::generation::Generation;
use api_video::delivery::player::{Player, Viewer};
use api_video::delivery::range::RequestedBytes;
use api_video::delivery::slice::{MediaFile, Owner};
use api_video::delivery::{outage, url};
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequestParts, Path, State};
use axum::response::{IntoResponse, Redirect, Response};
use bytes::Bytes;
use futures_util::TryStreamExt;
use http::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE,
    CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, X_CONTENT_TYPE_OPTIONS,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use model::id::{ID_MAX, UserId, VideoId};
use model::video::BlobRef;
use percent_encoding::{CONTROLS, utf8_percent_encode};
use raft::interface::{Consistency, Reading};
use storage::blob;
use storage::breaker::OUTAGE_AFTER;

use self::locate::{Located, Pass, find};
use crate::service::app::{App, RequestSlot};
use crate::service::video::media_access::{DOWNLOAD, Grant};

/// A file never changes, but it may be deleted or restricted. After an hour, caches revalidate it by its `ETag`.
const PUBLIC: HeaderValue = HeaderValue::from_static("public, max-age=3600");
const PRIVATE: HeaderValue = HeaderValue::from_static("private, max-age=3600");
/// Captions are small and often corrected, so they are revalidated each time.
const REVALIDATED: HeaderValue = HeaderValue::from_static("private, no-cache");
/// How long a node that is cut off from the leader accepts signed URLs.
const SIGNED_STALE_MAX: Duration = Duration::from_secs(60);
/// Default pictures may be drawn differently by the next release.
const FOR_A_DAY: HeaderValue = HeaderValue::from_static("public, max-age=86400");
const NOSNIFF: HeaderValue = HeaderValue::from_static("nosniff");
/// An uploaded file that is opened by its address runs no script, so it cannot read the web app's tokens.
/// With `sandbox`, Chromium would not play a video there.
const NO_SCRIPTS: HeaderValue =
    HeaderValue::from_static("default-src 'none'; media-src 'self'; style-src 'unsafe-inline'");

/// `GET|HEAD /media/{video|cover|avatar}/{id}-{tag}.{extension}`. The URL of a replaced video file or cover
/// redirects to the current one. `/media/captions/{id}-{tag}.{language}.vtt` has the current captions in that language.
/// With the parameter [`DOWNLOAD`], a video file is an attachment.
pub(crate) async fn media(
    State(app): State<App>,
    permit: RequestPermit,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    path: Result<Path<(String, String)>, PathRejection>,
) -> HandlerResult {
    let Path((kind, file)) = path.map_err(|_| Code::FileNotFound)?;
    let (id, tag) = name(&file).ok_or(Code::FileNotFound)?;
    let grant = uri
        .query()
        .and_then(|it| Grant::parse(it, app.parts.clock.now()));
    let stale_max = match grant {
        Some(_) => SIGNED_STALE_MAX,
        None => Duration::from_secs(app.options().media_stale_s_max),
    };
    // A signed URL ends with its viewer's access, but videos must keep playing without a leader.
    if grant.is_some() {
        app.try_catch_up().await;
    }
    // Staleness is bounded, so that a node that is cut off does not serve a removed video indefinitely. The node
    // catches up before it responds with 404: its view may lack a new file, or name one that has since been
    // replaced and deleted from the bucket.
    for consistency in [Consistency::Bounded(stale_max), Consistency::Session(None)] {
        let timeout = app.options().read_timeout();
        let reading = app.parts.replica.read(consistency, timeout).await?;
        if reading.is_stalled {
            return Err(Code::DiskLow.into());
        }
        let (located, keep, generation) =
            look_up(&app, reading, &kind, &file, &uri, grant.as_ref())?;
        let request = FileRequest {
            app: &app,
            permit: &permit,
            may_map: true,
            method: &method,
            headers: &headers,
            keep: &keep,
            may_be_stale: matches!(consistency, Consistency::Bounded(_)),
            generation,
        };
        let response = match located {
            Some(Located::Current(blob, part)) if kind == "video" && part.is_none() => {
                serve_video(request, VideoId(id), blob, &uri).await?
            }
            Some(Located::Current(blob, part)) => {
                let owner = Some(match kind.as_str() {
                    "avatar" => Owner::User(UserId(id)),
                    _ => Owner::Video(VideoId(id)),
                });
                serve(request, request.file(owner, blob), part).await?
            }
            Some(Located::Superseded { old, best }) => {
                let request = FileRequest {
                    may_be_stale: true,
                    ..request
                };
                let served = serve_video(request, VideoId(id), old, &uri).await?;
                served.or_else(|| Some(redirect(VideoId(id), &best, &uri)))
            }
            Some(Located::Initialization(blob, part)) => {
                Box::pin(hls::initialization(request, VideoId(id), blob, part)).await?
            }
            Some(Located::Playlist(playlist)) => Box::pin(playlist.respond(request)).await?,
            Some(Located::ReplacedBy(blob)) => Some(redirect(VideoId(id), &blob, &uri)),
            // Another tag is either outdated, or newer than this node's view.
            Some(Located::Captions(current, vtt))
                if u64::from_str_radix(tag, 16).ok() == current || !request.may_be_stale =>
            {
                let kind = "text/vtt; charset=utf-8";
                Some(send(&method, &headers, (kind, vtt.into()), REVALIDATED)?)
            }
            Some(Located::Captions(..)) | None => None,
        };
        if let Some(response) = response {
            return Ok(response);
        }
    }
    Err(Code::FileNotFound.into())
}

/// Returns what a URL names, the `Cache-Control` of a file that never changes, and the generation of the view.
fn look_up<'a>(
    app: &App,
    Reading { view, position, .. }: Reading,
    kind: &str,
    file: &'a str,
    uri: &Uri,
    grant: Option<&Grant<'_>>,
) -> Result<(Option<Located<'a>>, HeaderValue, Generation), ApiError> {
    let is_closed = app.entrance.is_closed(&view, position)?;
    let pass = Pass {
        is_closed,
        grant,
        query: uri.query().unwrap_or_default(),
    };
    let keep = if is_closed || grant.is_some() {
        PRIVATE
    } else {
        PUBLIC
    };
    Ok((find(&view, kind, file, pass)?, keep, Generation::of(&view)?))
}

/// An authorised request.
#[derive(Clone, Copy)]
struct FileRequest<'a> {
    app: &'a App,
    permit: &'a RequestPermit,
    /// Whether the body may be a mapped file, which only the kernel may read.
    may_map: bool,
    method: &'a Method,
    headers: &'a HeaderMap,
    /// The `Cache-Control` of a file that never changes.
    keep: &'a HeaderValue,
    /// Whether the view that named the file may be outdated.
    may_be_stale: bool,
    /// The generation of that view.
    generation: Generation,
}

impl FileRequest<'_> {
    fn file(&self, owner: Option<Owner>, blob: BlobRef) -> MediaFile {
        MediaFile {
            owner,
            blob,
            generation: self.generation,
        }
    }
}

/// Like [`serve`], for a whole file of a video, which `uri` may request as an attachment.
async fn serve_video(
    request: FileRequest<'_>,
    id: VideoId,
    blob: BlobRef,
    uri: &Uri,
) -> Result<Option<Response>, ApiError> {
    let extension = url::extension(&blob.content_type);
    let file = request.file(Some(Owner::Video(id)), blob);
    let mut response = serve(request, file, None).await?;
    if let Some(response) = response.as_mut().filter(|_| has_download(uri)) {
        attach(response, id, extension);
    }
    Ok(response)
}

/// Leads from `uri` to the file `blob`, with the same query.
fn redirect(id: VideoId, blob: &BlobRef, uri: &Uri) -> Response {
    let mut location = url::file_name(id, blob);
    location.extend(uri.query().into_iter().flat_map(|query| ["?", query]));
    let location = utf8_percent_encode(&location, CONTROLS).to_string();
    Redirect::temporary(&location).into_response()
}

fn has_download(uri: &Uri) -> bool {
    let query = uri.query().unwrap_or_default();
    query.split('&').any(|pair| pair == DOWNLOAD)
}

/// Makes a browser save the file in `response`. The name contains nothing that a user wrote.
fn attach(response: &mut Response, id: VideoId, extension: &str) {
    if response.status().is_client_error() {
        return;
    }
    let disposition = format!("attachment; filename=\"video-{id}.{extension}\"");
    let disposition = HeaderValue::try_from(disposition).expect("the name is printable ASCII");
    let headers = response.headers_mut();
    headers.insert(CONTENT_DISPOSITION, disposition);
    // A shared cache that ignores queries would otherwise send the attachment to players too.
    headers.insert(CACHE_CONTROL, PRIVATE);
}

/// `GET|HEAD /static/{avatar|background}/{id}.{extension}`
pub(crate) async fn picture(
    State(app): State<App>,
    _permit: RequestPermit,
    method: Method,
    headers: HeaderMap,
    path: Result<Path<(String, String)>, PathRejection>,
) -> HandlerResult {
    let Path((kind, file)) = path.map_err(|_| Code::FileNotFound)?;
    let stem = file
        .rsplit_once('.')
        .map_or(file.as_str(), |(stem, _)| stem);
    let user = number(stem).map(UserId).ok_or(Code::FileNotFound)?;
    let picture = match kind.as_str() {
        "avatar" => app.pictures.avatar(user).await?,
        "background" => app.pictures.background(user).await?,
        _ => return Err(Code::FileNotFound.into()),
    };
    send(
        &method,
        &headers,
        (picture.content_type, picture.bytes),
        FOR_A_DAY,
    )
}

/// A request's place until its response begins. Sending a body needs none.
pub(crate) struct RequestPermit {
    _slot: RequestSlot,
    viewer: Viewer,
    trace: RequestTrace,
}

impl FromRequestParts<App> for RequestPermit {
    type Rejection = ApiError;

    async fn from_request_parts(head: &mut Parts, app: &App) -> Result<Self, ApiError> {
        let proxies = &app.parsed.proxies;
        let origin = Origin::of(&head.extensions, &head.headers, proxies);
        let trace = RequestTrace::current();
        let connection = head.extensions.get::<ConnectionInfo>();
        Ok(Self {
            _slot: app.enter(&origin, trace.steps().route)?,
            viewer: Viewer {
                client: origin.client,
                slot: connection.and_then(|it| it.file_slot.clone()),
            },
            trace,
        })
    }
}

/// `{id}-{tag}` with any extension.
fn name(file: &str) -> Option<(u64, &str)> {
    let stem = file.split_once('.').map_or(file, |(stem, _)| stem);
    let (id, tag) = stem.split_once('-')?;
    Some((number(id)?, tag))
}

fn number(text: &str) -> Option<u64> {
    let is_plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_plain
        .then(|| text.parse().ok())
        .flatten()
        .filter(|id| *id <= ID_MAX)
}

/// Responds with a file, or with a `part` within it as if that were a file. Returns `None` if the bucket lacks the file
/// and the view that named it may be stale.
async fn serve(
    request: FileRequest<'_>,
    file: MediaFile,
    part: Option<Range<u64>>,
) -> Result<Option<Response>, ApiError> {
    let FileRequest {
        app,
        permit,
        method,
        headers,
        keep,
        may_be_stale,
        ..
    } = request;
    let blob = &file.blob;
    app.check_intact(blob)?;
    let keep = keep.clone();
    // With the hash alone, a browser or a CDN could revalidate altered bytes indefinitely.
    let etag = etag(&file.version());
    let Range { start, end } = part.unwrap_or(0..blob.bytes);
    let requested = RequestedBytes::of(method, headers, &etag, end - start);
    let mut response = head(requested, &etag, &blob.content_type, end - start, keep)?;
    let range = requested.range(end - start);
    let range = start + range.start..start + range.end;
    if !range.is_empty() && *method == Method::GET {
        let key = blob.key.clone();
        let bytes = blob.bytes;
        let faults = app.parts.faults.clone();
        let is_local = app.parts.blobs.on_disk().is_some();
        let report = move |error: &blob::Error| {
            log_if_missing(error, bytes);
            if is_local || matches!(error, blob::Error::NotFound { .. }) {
                faults.suspect(&key);
            }
        };
        let mut viewer = permit.viewer.clone();
        viewer.slot.take_if(|_| !request.may_map);
        let player = Player::new(&app.fetcher, file, range, viewer);
        let stream = if player.is_cached() {
            player.play().await
        } else {
            let bucket = outage::check(&app.parts.blobs, &app.parts.cluster, OUTAGE_AFTER).await;
            if let Err(error) = bucket
                && !player.is_cached_by_peer().await
            {
                return Err(error.into());
            }
            permit.trace.time_bucket("bucket read", player.play()).await
        };
        if may_be_stale && matches!(stream, Err(blob::Error::NotFound { .. })) {
            return Ok(None);
        }
        let stream = stream.inspect_err(&report)?;
        let stream = stream.inspect_err(report);
        *response.body_mut() = Body::from_stream(stream);
    }
    Ok(Some(response))
}

/// Reports a blob that is not in the bucket, or not all of its `bytes` bytes.
fn log_if_missing(error: &blob::Error, bytes: u64) {
    if let blob::Error::NotFound { key } = error
        && is_new_cause("missing in the bucket")
    {
        tracing::error!(key, bytes, "a video's blob is missing or truncated");
    }
}

/// Responds with a small file that is in memory. Ranges are ignored.
fn send(
    method: &Method,
    headers: &HeaderMap,
    (content_type, body): (&str, Bytes),
    keep: HeaderValue,
) -> HandlerResult {
    let etag = etag(&sha256(&body));
    let bytes = body.len() as u64;
    let requested = match RequestedBytes::of(method, headers, &etag, bytes) {
        RequestedBytes::NotModified => RequestedBytes::NotModified,
        _ => RequestedBytes::Whole,
    };
    let mut response = head(requested, &etag, content_type, bytes, keep)?;
    if requested == RequestedBytes::Whole && *method == Method::GET {
        *response.body_mut() = Body::from(body);
    }
    Ok(response)
}

fn sha256(bytes: &[u8]) -> [u8; 32] {
    use sha2::{Digest, Sha256};
    Sha256::digest(bytes).into()
}

/// Everything but the body.
fn head(
    requested: RequestedBytes,
    etag: &str,
    content_type: &str,
    bytes: u64,
    keep: HeaderValue,
) -> Result<Response, ApiError> {
    let value = |text: String| {
        HeaderValue::try_from(text).map_err(|error| {
            tracing::error!(%error, "a blob's metadata is not a valid header value");
            ApiError::from(Code::Internal)
        })
    };
    let (status, length) = match requested {
        RequestedBytes::Whole => (StatusCode::OK, Some(bytes)),
        RequestedBytes::Slice(first, last) => (StatusCode::PARTIAL_CONTENT, Some(last - first + 1)),
        RequestedBytes::NotModified => (StatusCode::NOT_MODIFIED, None),
        RequestedBytes::Outside => {
            let mut response = ApiError::from(Code::RangeUnsatisfiable).into_response();
            let range = value(format!("bytes */{bytes}"))?;
            response.headers_mut().insert(CONTENT_RANGE, range);
            return Ok(response);
        }
    };
    let mut response = status.into_response();
    let headers = response.headers_mut();
    headers.insert(ETAG, value(etag.to_owned())?);
    headers.insert(CACHE_CONTROL, keep);
    headers.insert(X_CONTENT_TYPE_OPTIONS, NOSNIFF);
    headers.insert(CONTENT_SECURITY_POLICY, NO_SCRIPTS);
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    if let Some(length) = length {
        headers.insert(CONTENT_LENGTH, length.into());
        headers.insert(CONTENT_TYPE, value(content_type.to_owned())?);
    }
    if let RequestedBytes::Slice(first, last) = requested {
        headers.insert(
            CONTENT_RANGE,
            value(format!("bytes {first}-{last}/{bytes}"))?,
        );
    }
    Ok(response)
}

fn etag(sha256: &[u8; 32]) -> String {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    format!("\"{}\"", URL_SAFE_NO_PAD.encode(&sha256[..18]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_an_id_and_a_tag() {
        assert_eq!(name("7-abc.mp4"), Some((7, "abc")));
        assert_eq!(name("9007199254740991-a"), Some((ID_MAX, "a")));
        for wrong in [
            "",
            "7",
            "7.mp4",
            "-a.mp4",
            "+7-a",
            "x-a",
            "9007199254740992-a",
            "../7-a",
            "７-a",
        ] {
            assert_eq!(name(wrong), None, "{wrong}");
        }
    }
}
