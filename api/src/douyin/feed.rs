//! `/douyin/feed/`: the videos of all users, newest first.
use bytes::Bytes;
use model::feed;
use model::id::UserId;
use model::time::Timestamp;

use crate::douyin::call::DouyinCall;
use crate::douyin::json::Json;
use crate::douyin::number::Moment;
use crate::douyin::wire;
use crate::http::error::{ApiError, HandlerResult};
use crate::http::response::json;
use crate::service::session::Reader;

const VIDEOS_MAX: usize = 30;
/// A request for the present second may arrive this much after its end.
const TRAVEL_MS: u64 = 200;

/// `GET /douyin/feed/`: at most 30 videos, strictly older than `latest_time`.
pub(crate) async fn feed(call: DouyinCall) -> HandlerResult {
    let latest = call.params.moment("latest_time");
    let reader = call.read().await?;
    let viewer = reader.viewer();
    let (reader, bound) = settle(&call, reader, latest.map(Moment::before)).await?;
    let next_time = match latest.and_then(Moment::second) {
        Some(second) => behind_second(&call, &reader, second, bound)?,
        None => None,
    };
    let body = match (bound, next_time) {
        (None, None) => first_page(&call, &reader, viewer)?,
        _ => page(&call, &reader, viewer, bound, next_time)?,
    };
    Ok(json(body))
}

/// Returns the view to answer from, and the bound unless all videos are older.
///
/// If the bound is later than the newest video here, this node may lack videos that the client has seen. Then
/// this page and all later ones would skip them, so the node catches up first. A view that covers the
/// client's session has them: its bound is later only because nothing newer was published, or comes from its
/// clock.
async fn settle(
    call: &DouyinCall,
    reader: Reader,
    bound: Option<Timestamp>,
) -> Result<(Reader, Option<Timestamp>), ApiError> {
    let Some(bound) = bound else {
        return Ok((reader, None));
    };
    if !is_beyond(&reader, bound)? {
        return Ok((reader, Some(bound)));
    }
    if reader.covers_session {
        return Ok((reader, None));
    }
    let reader = call.read_behind_barrier().await?;
    let bound = (!is_beyond(&reader, bound)?).then_some(bound);
    Ok((reader, bound))
}

/// Are all videos older than `bound`?
fn is_beyond(reader: &Reader, bound: Timestamp) -> Result<bool, ApiError> {
    let newest = feed::newest(&reader.view)?;
    Ok(newest.is_none_or(|newest| newest < bound))
}

/// Returns the `next_time` for a client that pages in seconds, unless the time of the last video will do.
///
/// Such a client asks again for the second of its last video. If a page has nothing older than that second,
/// the client would ask the same for ever. So its next page begins before the second, unless that is the
/// present one, in which more videos may come.
fn behind_second(
    call: &DouyinCall,
    reader: &Reader,
    second: Timestamp,
    bound: Option<Timestamp>,
) -> Result<Option<Timestamp>, ApiError> {
    let last = feed::last_time(&reader.view, bound, VIDEOS_MAX)?;
    if last.is_none_or(|last| last < second) {
        return Ok(None);
    }
    let now = call.leader_time(&reader.view)?;
    let is_over = now.0 >= second.0 + 1_000 + TRAVEL_MS;
    Ok(is_over.then_some(Timestamp(second.0 - 1)))
}

fn first_page(
    call: &DouyinCall,
    reader: &Reader,
    viewer: Option<UserId>,
) -> Result<Bytes, ApiError> {
    let newest = || {
        call.app
            .newest_videos
            .page(&reader.view, None, None, VIDEOS_MAX)
    };
    let context = || call.render_context();
    let pages = &call.api.first_pages;
    match pages.of(reader.position, call.base(), context, newest)? {
        Some(page) => Ok(page.body(&reader.view, viewer)?),
        None => nothing(call, reader),
    }
}

fn page(
    call: &DouyinCall,
    reader: &Reader,
    viewer: Option<UserId>,
    bound: Option<Timestamp>,
    next_time: Option<Timestamp>,
) -> Result<Bytes, ApiError> {
    let mut items = call
        .app
        .newest_videos
        .page(&reader.view, viewer, bound, VIDEOS_MAX)?;
    if items.is_empty() {
        return nothing(call, reader);
    }
    // The page shows this time only as its `next_time`.
    if let (Some(next_time), Some(last)) = (next_time, items.last_mut()) {
        last.published = next_time;
    }
    let mut text = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
    wire::write_feed(&items, &call.render_context(), &mut text, Json::flag);
    Ok(text.into_bytes())
}

/// Answers that there are no older videos. `next_time` is the present, so the client starts again at the top.
/// It is always later than the newest video, whatever this machine's clock says.
fn nothing(call: &DouyinCall, reader: &Reader) -> Result<Bytes, ApiError> {
    let newest = feed::newest(&reader.view)?.unwrap_or_default();
    let now = call.app.parts.clock.now().max(Timestamp(newest.0 + 1));
    let mut text = Json::default();
    wire::start("video_list", &mut text);
    text.raw("[");
    wire::end_feed(now, &mut text);
    Ok(text.into_bytes())
}
