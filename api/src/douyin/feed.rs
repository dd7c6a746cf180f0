//! `/douyin/feed/`: the videos of all users, newest first.
use std::sync::Arc;

use api_common::http::error::{ApiError, HandlerResult};
use api_common::http::response::json;
use bytes::Bytes;
use model::error::Fault;
use model::id::UserId;
use model::page::Page;
use model::time::Timestamp;
use model::video::feed;

use crate::douyin::call::DouyinCall;
use crate::douyin::feed_cache::FirstPage;
use crate::douyin::json::Json;
use crate::douyin::number::Moment;
use crate::douyin::wire;
use crate::service::call::session::Reader;

const VIDEOS_MAX: usize = 30;
/// A request for the current second may arrive this much after its end.
const TRAVEL_MS: u64 = 200;

/// `GET /douyin/feed/`: at most 30 videos, strictly older than `latest_time`.
pub(crate) async fn feed(call: DouyinCall) -> HandlerResult {
    let latest = call.params.moment("latest_time");
    let reader = call.read().await?;
    let viewer = reader.viewer();
    let (reader, bound) = settle(&call, reader, latest.map(Moment::before)).await?;
    let second = latest.and_then(Moment::second);
    if bound.is_none()
        && !call.is_members_only()
        && let Some(page) = &*first_page(&call, &reader)?
        && page.videos.are_for(&reader.view, viewer)?
        && behind_second(&call, &reader, second, page.last)?.is_none()
    {
        return Ok(json(page.body(&reader.view, viewer)?));
    }
    Ok(json(page(&call, &reader, viewer, bound, second)?))
}

/// Returns the view to read from, and the bound unless all videos are older.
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

/// Returns whether all videos are older than `bound`.
fn is_beyond(reader: &Reader, bound: Timestamp) -> Result<bool, ApiError> {
    let newest = feed::newest(&reader.view)?;
    Ok(newest.is_none_or(|newest| newest < bound))
}

/// Returns the `next_time` for a client that pages in seconds, unless the time of the last video will do.
///
/// Such a client asks again for the second of its last video. If a page has nothing older than that second,
/// the client would ask the same forever. So its next page begins before the second, unless that is the
/// present one, in which more videos may come.
fn behind_second(
    call: &DouyinCall,
    reader: &Reader,
    second: Option<Timestamp>,
    last: Option<Timestamp>,
) -> Result<Option<Timestamp>, ApiError> {
    let Some(second) = second.filter(|second| last.is_some_and(|last| last >= *second)) else {
        return Ok(None);
    };
    let now = call.leader_time(&reader.view)?;
    let is_over = now.0 >= second.0 + 1_000 + TRAVEL_MS;
    Ok(is_over.then_some(Timestamp(second.0 - 1)))
}

/// Returns the first page of a guest.
fn first_page(call: &DouyinCall, reader: &Reader) -> Result<Arc<Option<FirstPage>>, Fault> {
    call.api.first_pages.get(reader.position, call.base(), || {
        let newest = &call.app.newest_videos;
        let items = newest.page(&reader.view, None, None, VIDEOS_MAX)?;
        Ok((!items.is_empty()).then(|| FirstPage::render(&call.render_context(), &items)))
    })
}

fn page(
    call: &DouyinCall,
    reader: &Reader,
    viewer: Option<UserId>,
    bound: Option<Timestamp>,
    second: Option<Timestamp>,
) -> Result<Bytes, ApiError> {
    let newest = &call.app.newest_videos;
    let Page { mut items, next } = newest.page(&reader.view, viewer, bound, VIDEOS_MAX)?;
    let Some(last) = items.last_mut() else {
        return nothing(call, reader, next.map(Timestamp));
    };
    // The page shows this time only as its `next_time`.
    if let Some(next_time) = behind_second(call, reader, second, Some(last.published))? {
        last.published = next_time;
    }
    let mut text = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
    wire::write_feed(&items, &call.render_context(), &mut text, Json::flag);
    Ok(text.into_bytes())
}

/// Responds with an empty page. If only hidden videos were read, the feed continues at `next`. Otherwise there are
/// no older videos, and `next_time` is the present, so the client starts again at the top. That is always later than
/// the newest video, whatever this machine's clock says.
fn nothing(call: &DouyinCall, reader: &Reader, next: Option<Timestamp>) -> Result<Bytes, ApiError> {
    let newest = feed::newest(&reader.view)?.unwrap_or_default();
    let now = call.app.parts.clock.now().max(Timestamp(newest.0 + 1));
    let mut text = Json::default();
    wire::start("video_list", &mut text);
    text.raw("[");
    wire::end_feed(next.unwrap_or(now), &mut text);
    Ok(text.into_bytes())
}
