//! Streams long lists. A client that does not paginate gets the whole list, but the node never holds all of it in
//! memory.
//!
//! The first page is read inline; most lists have no more. The remaining pages are read from the same view on
//! low-priority threads, each when the client has consumed the previous one. Long lists therefore delay each other,
//! but little else. Clients can paginate with the optional parameters `limit` and `cursor` (the id of their last
//! element). A list is [charged](long_list::charge) before it begins, so no rate limit cuts it.
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::response::json;
use api_common::limits::fair_share::Share;
use api_common::limits::queue::{LISTS, QueueTimer};
use api_common::runtime;
use axum::body::Body;
use bytes::Bytes;
use futures_util::stream;
use model::error::Fault;
use model::id::UserId;
use model::page::Page;
use model::video::VideoItem;
use parking_lot::Mutex;
use storage::state::SharedView;
use tokio::task::AbortHandle;
use tokio::time;

use crate::douyin::call::DouyinCall;
use crate::douyin::json::Json;
use crate::douyin::wire::{self, RenderContext, Shape};
use crate::service::app::App;
use crate::service::long_list;
use crate::service::video::media_access::MediaUrls;

/// Read on the async thread: a few milliseconds at most.
const FIRST_PAGE: usize = 100;
const PAGE: usize = 500;
/// How long a list waits for its next page while others have their permit. Most clients give up earlier.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// A view keeps old data on the disk, so a slower client is cut off. A phone that gets 20 kB a second has 12
/// MB by then, some 6,000 long comments.
const VIEW_TIME_MAX: Duration = Duration::from_secs(600);

/// One kind of list.
pub(crate) trait Listing: Send + Sync + 'static {
    type Item: Shape + Send + 'static;
    /// The list's field.
    const NAME: &'static str;
    /// The error when the list's owner does not exist.
    const MISSING: Code;

    /// Reads at most `limit` elements after the sort key `after`.
    fn page(
        &self,
        view: &SharedView,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Option<Page<Self::Item>>, Fault>;
    /// Returns how many elements the whole list has, by its counter.
    fn size(&self, view: &SharedView) -> Result<u64, Fault>;
    /// Returns the sort key of the element with the id `element`, which may have left the list. Where the ids give
    /// the order, every element has one.
    fn position(&self, _view: &SharedView, element: u64) -> Result<Option<u64>, Fault> {
        Ok(Some(element))
    }
    /// Returns the viewer if this is a list of videos, whose URLs may need signatures.
    fn media_viewer(&self) -> Option<UserId> {
        None
    }
}

/// Removes the videos that a client of this API cannot use: a hidden remix has no file, and another user's unlisted
/// video needs its key.
pub(crate) fn usable(mut page: Page<VideoItem>, viewer: Option<UserId>) -> Page<VideoItem> {
    page.items.retain(|it| {
        !it.access.is_source_unavailable && (it.access.link == 0 || viewer == Some(it.author.id))
    });
    page
}

/// The `limit` that the client requests, at most `most`.
pub(crate) fn limit(call: &DouyinCall, most: usize) -> Result<usize, ApiError> {
    match call.params.number("limit")? {
        None => Ok(most),
        Some(0) => Err(ApiError::new(
            Code::NumberInvalid,
            "limit must be at least 1",
        )),
        Some(limit) => Ok(usize::try_from(limit).map_or(most, |limit| limit.min(most))),
    }
}

/// The `cursor` that the client sent: an id. No element has the id 0, so that counts as none.
pub(crate) fn cursor(call: &DouyinCall) -> Result<Option<u64>, ApiError> {
    Ok(call.params.number("cursor")?.filter(|id| *id > 0))
}

/// The error for a cursor without a position. Otherwise the client would get the first page again and again.
pub(crate) fn unknown_cursor() -> ApiError {
    let reason = "cursor was never in this list: start again without it";
    ApiError::new(Code::NumberInvalid, reason)
}

/// Responds with a list.
pub(crate) async fn respond<L: Listing>(
    call: &DouyinCall,
    view: SharedView,
    listing: L,
) -> HandlerResult {
    let limit = limit(call, call.app.options().list_items_max)?;
    let position = cursor(call)?.map(|element| listing.position(&view, element));
    let position = position.transpose()?;
    let full = || ApiError::from(Code::Overloaded).by(LISTS);
    let slot = call.app.list_slots.slot(call.origin.client);
    if slot.is_none() && limit > FIRST_PAGE && listing.size(&view)? > FIRST_PAGE as u64 {
        // Before the first page is read for nothing.
        return Err(full());
    }
    let mut context = call.render_context();
    if let Some(viewer) = listing.media_viewer() {
        context.media = MediaUrls::signing(call, &view, Some(viewer))?;
    }
    let first = listing.page(&view, position.flatten(), limit.min(FIRST_PAGE))?;
    let Page { items, next } = first.ok_or(L::MISSING)?;
    // A hidden list is empty, and must not reveal its elements by this error.
    if position == Some(None) && !items.is_empty() {
        return Err(unknown_cursor());
    }
    let mut text = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
    wire::start(L::NAME, &mut text);
    text.raw("[");
    wire::write_all(&items, &context, &mut text);
    if next.is_none() || items.len() == limit {
        text.raw(wire::LIST_END);
        return Ok(json(text.into_bytes()));
    }
    let slot = slot.ok_or_else(full)?;
    long_list::charge(call, listing.size(&view)?.min(limit as u64))?;
    let rest = Rest {
        listing: Arc::new(listing),
        context,
        view: Lease::new(view),
        after: next,
        is_empty: items.is_empty(),
        left: limit - items.len(),
        app: call.app.clone(),
        address: call.origin.address,
        _slot: slot,
    };
    let start = stream::once(std::future::ready(Ok(text.into_bytes())));
    let rest = stream::try_unfold(Some(rest), |rest| async {
        match rest {
            Some(rest) => rest.next().await.map(Some),
            None => Ok(None),
        }
    });
    Ok(json(Body::from_stream(futures_util::StreamExt::chain(
        start, rest,
    ))))
}

/// What is not read yet.
struct Rest<L> {
    listing: Arc<L>,
    context: RenderContext,
    view: Lease,
    after: Option<u64>,
    /// Whether no element was sent yet.
    is_empty: bool,
    left: usize,
    app: App,
    address: IpAddr,
    _slot: Share<IpAddr>,
}

/// Why a list was interrupted. Its client sees a truncated body.
#[derive(Debug, thiserror::Error)]
#[error("the list could not be read completely: {0}")]
struct BrokenOff(String);

impl<L: Listing> Rest<L> {
    /// Reads the next page. Returns its JSON, and the state for the following page (`None` after the last).
    async fn next(mut self) -> Result<(Bytes, Option<Self>), BrokenOff> {
        let after = self.after;
        let limit = self.left.min(PAGE);
        let is_empty = self.is_empty;
        let waiting = QueueTimer::start(LISTS);
        let scheduler = &self.app.list_scheduler;
        let permit = scheduler.next(self.address, PERMIT_TIMEOUT).await;
        drop(waiting);
        let permit = permit.ok_or_else(|| BrokenOff("this node is overloaded".to_owned()))?;
        let view = self.view.get().ok_or_else(|| {
            tracing::info!(
                list = L::NAME,
                left = self.left,
                "a long list was aborted because the client read it too slowly: the client should paginate with \
                 `limit` and `cursor`"
            );
            BrokenOff("the client was too slow".to_owned())
        })?;
        let listing = Arc::clone(&self.listing);
        let context = self.context.clone();
        let read = move || -> Result<_, ApiError> {
            // The first page found the owner in the same view.
            let Page { items, next } = listing.page(&view, after, limit)?.unwrap_or_default();
            let mut text = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
            if !is_empty && !items.is_empty() {
                text.raw(",");
            }
            wire::write_all(&items, &context, &mut text);
            drop(permit);
            Ok((text, items.len(), next))
        };
        let (mut text, count, next) = runtime::run(&self.app.parts.hashing, read)
            .await
            .map_err(|error| BrokenOff(error.to_string()))?
            .map_err(|error| BrokenOff(error.message))?;
        self.left -= count.min(self.left);
        self.after = next;
        self.is_empty = is_empty && count == 0;
        let is_end = next.is_none() || self.left == 0;
        if is_end {
            text.raw(wire::LIST_END);
        }
        Ok((text.into_bytes(), (!is_end).then_some(self)))
    }
}

/// A view that is dropped when its time is up, even if nothing reads it.
struct Lease {
    view: Arc<Mutex<Option<SharedView>>>,
    timer: AbortHandle,
}

impl Lease {
    fn new(view: SharedView) -> Self {
        let view = Arc::new(Mutex::new(Some(view)));
        let lent = Arc::clone(&view);
        let timer = tokio::spawn(async move {
            time::sleep(VIEW_TIME_MAX).await;
            lent.lock().take();
        });
        Self {
            view,
            timer: timer.abort_handle(),
        }
    }

    fn get(&self) -> Option<SharedView> {
        self.view.lock().clone()
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.timer.abort();
    }
}
