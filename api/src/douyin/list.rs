//! Long lists. A client that does not page gets the whole list, but the node never holds all of it in memory.
//!
//! The first elements are read at once; most lists have no more. The rest is read in pages on threads with a
//! low priority, from the same view, each when the client has taken the one before. So many long lists keep
//! each other waiting, but little else. Clients can page with the optional parameters `limit` and `cursor` (the
//! id of the last element that they have).
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::stream;
use model::error::Fault;
use storage::state::SharedView;
use tokio::task::AbortHandle;
use tokio::time;

use crate::answer::error::{ApiError, Code, HandlerResult};
use crate::answer::json::Json;
use crate::answer::wire::{self, RenderContext, Shape};
use crate::request::call::{Call, json};
use crate::request::fair_share::{Pool, Share};
use crate::request::password::parallel;
use crate::request::turns::{Turn, TurnScheduler};
use crate::seam;
use crate::server::app::App;
use crate::server::meter::{LISTS, QueueTimer};

/// Read on the async thread: a few milliseconds at most.
const FIRST_PAGE: usize = 100;
const PAGE: usize = 500;
/// How long a list waits for its next page while others have their turn. Most clients give up earlier.
const TURN_WITHIN: Duration = Duration::from_secs(30);
/// A view keeps old data on the disk, so a slower client is cut off. A phone that gets 20 kB a second has 12
/// MB by then, some 6,000 long comments.
const VIEW_TIME_MAX: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Page {
    /// Id of the last element that the client has.
    pub(crate) after: Option<u64>,
    pub(crate) limit: usize,
}

/// The long lists that are being read. Their pages use half of the processors at most, with low priority, and
/// the clients take turns.
pub(crate) struct LongLists {
    pub(crate) places: Pool<IpAddr>,
    turns: TurnScheduler,
}

impl LongLists {
    pub(crate) fn new(lists_max: usize) -> Self {
        Self {
            places: Pool::new(lists_max as u64),
            // Each list that has a place may wait.
            turns: TurnScheduler::new(parallel(0), usize::MAX),
        }
    }

    /// Waits until this client may read a list that needs much work at once.
    ///
    /// # Errors
    /// [`Code::Overloaded`] when it has its share already, or the others take too long.
    pub(crate) async fn turn(&self, call: &Call) -> Result<(Share<IpAddr>, Turn), ApiError> {
        let full = || ApiError::from(Code::Overloaded).by(LISTS);
        let place = self.places.place(call.origin.client).ok_or_else(full)?;
        let waiting = QueueTimer::start(LISTS);
        let within = call.app.options().read_timeout();
        let turn = self.turns.next(call.origin.address, within).await;
        drop(waiting);
        Ok((place, turn.ok_or_else(full)?))
    }
}

/// One kind of list.
pub(crate) trait Listing: Send + Sync + 'static {
    type Item: Shape + Send + 'static;
    /// The list's field.
    const NAME: &'static str;
    /// The error when the list's owner does not exist.
    const MISSING: Code;

    fn page(&self, view: &SharedView, page: Page) -> Result<Option<Vec<Self::Item>>, Fault>;
    fn id(item: &Self::Item) -> u64;
    /// Returns how many elements the whole list has, by its counter.
    fn size(&self, view: &SharedView) -> Result<u64, Fault>;
    /// Returns whether a page can begin behind `element`. It may have left the list. Where the ids give the
    /// order, every element has a place.
    fn has_place(&self, _view: &SharedView, _element: u64) -> Result<bool, Fault> {
        Ok(true)
    }
}

/// The `limit` that the client asks for, at most `most`.
pub(crate) fn limit(call: &Call, most: usize) -> Result<usize, ApiError> {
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
pub(crate) fn cursor(call: &Call) -> Result<Option<u64>, ApiError> {
    Ok(call.params.number("cursor")?.filter(|id| *id > 0))
}

/// The error for a cursor without a position. Otherwise the client would get the first page again and again.
pub(crate) fn unknown_cursor() -> ApiError {
    let why = "cursor was never in this list: begin again without it";
    ApiError::new(Code::NumberInvalid, why)
}

/// Answers with a list.
pub(crate) async fn answer<L: Listing>(call: &Call, view: SharedView, listing: L) -> HandlerResult {
    let limit = limit(call, call.app.options().list_items_max)?;
    let page = Page {
        after: cursor(call)?,
        limit: limit.min(FIRST_PAGE),
    };
    let full = || ApiError::from(Code::Overloaded).by(LISTS);
    let place = call.app.long_lists.places.place(call.origin.client);
    if place.is_none() && limit > FIRST_PAGE && listing.size(&view)? > FIRST_PAGE as u64 {
        // Before the first page is read for nothing.
        return Err(full());
    }
    let context = call.render_context();
    let items = listing.page(&view, page)?.ok_or(L::MISSING)?;
    if let Some(after) = page.after
        && !listing.has_place(&view, after)?
    {
        return Err(unknown_cursor());
    }
    let mut text = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
    wire::start(L::NAME, &mut text);
    text.raw("[");
    wire::write_all(&items, &context, &mut text);
    let last = items.last().map(L::id);
    if items.len() < page.limit || page.limit == limit {
        text.raw(wire::LIST_END);
        return Ok(json(text.into_bytes()));
    }
    let rest = Rest {
        listing: Arc::new(listing),
        context,
        view: Lease::new(view),
        after: last,
        left: limit - items.len(),
        app: call.app.clone(),
        address: call.origin.address,
        _place: place.ok_or_else(full)?,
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
    left: usize,
    app: App,
    address: IpAddr,
    _place: Share<IpAddr>,
}

/// Why a list broke off in the middle; its client sees a body that ends too soon.
#[derive(Debug, thiserror::Error)]
#[error("the list could not be read to its end: {0}")]
struct BrokenOff(String);

impl<L: Listing> Rest<L> {
    /// Reads the next page. Returns its JSON, and the state for the following page (`None` after the last).
    async fn next(mut self) -> Result<(Bytes, Option<Self>), BrokenOff> {
        let page = Page {
            after: self.after,
            limit: self.left.min(PAGE),
        };
        let waiting = QueueTimer::start(LISTS);
        let turns = &self.app.long_lists.turns;
        let turn = turns.next(self.address, TURN_WITHIN).await;
        drop(waiting);
        let turn = turn.ok_or_else(|| BrokenOff("this node has too much to do".to_owned()))?;
        let view = self.view.get().ok_or_else(|| {
            tracing::info!(
                list = L::NAME,
                left = self.left,
                "a client took too long for a long list, which broke off: it should ask for parts, with \
                 `limit` and `cursor`"
            );
            BrokenOff("it took too long".to_owned())
        })?;
        let (listing, context) = (Arc::clone(&self.listing), self.context.clone());
        let read = move || -> Result<_, ApiError> {
            // The first page found the owner in the same view.
            let items = listing.page(&view, page)?.unwrap_or_default();
            let mut text = Json::with_capacity((items.len() + 1) * wire::ITEM_BYTES);
            if !items.is_empty() {
                text.raw(",");
            }
            wire::write_all(&items, &context, &mut text);
            drop(turn);
            Ok((text, items.len(), items.last().map(L::id)))
        };
        let (mut text, count, last) = seam::run(&self.app.parts.hashing, read)
            .await
            .map_err(|error| BrokenOff(error.to_string()))?
            .map_err(|error| BrokenOff(error.message))?;
        self.left -= count.min(self.left);
        self.after = last.or(self.after);
        let is_end = count < page.limit || self.left == 0;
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
            lent.lock().unwrap_or_else(PoisonError::into_inner).take();
        });
        Self {
            view,
            timer: timer.abort_handle(),
        }
    }

    fn get(&self) -> Option<SharedView> {
        self.view
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.timer.abort();
    }
}
