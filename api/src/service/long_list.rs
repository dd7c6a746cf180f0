//! Keeps reads whose cost grows with a list from delaying other requests.
use api_common::http::address::subnet;
use api_common::http::error::{ApiError, Code};
use api_common::limits::queue::{LISTS, QueueTimer};
use api_common::limits::rate_limit::{Cost, LimitKey, LimitScope, UNIT_ELEMENTS};
use api_common::runtime;

use crate::service::call::Call;

/// A read of this many small entries takes about a millisecond, and stays on the async thread.
const INLINE_MAX: u64 = 4_000;

/// Runs `read` on a blocking thread, when it is this client's turn.
///
/// # Errors
/// [`Code::Overloaded`] if the client has reached its concurrency limit, or the wait times out.
pub(crate) async fn run<T: Send + 'static>(
    call: &Call,
    read: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let app = &call.app;
    let full = || ApiError::from(Code::Overloaded).by(LISTS);
    let slot = app.list_slots.slot(call.origin.client).ok_or_else(full)?;
    let waiting = QueueTimer::start(LISTS);
    let timeout = app.options().read_timeout();
    let permit = app.list_scheduler.next(call.origin.address, timeout).await;
    drop(waiting);
    let held = (slot, permit.ok_or_else(full)?);
    let read = move || {
        let _held = held;
        read()
    };
    Ok(runtime::run(&app.parts.blocking, read).await?)
}

/// Like [`run`], but calls `read` at once if it visits only a few `entries`.
///
/// # Errors
/// As [`run`].
pub(crate) async fn run_beyond<T: Send + 'static>(
    call: &Call,
    entries: u64,
    read: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    if entries <= INLINE_MAX {
        return Ok(read());
    }
    run(call, read).await
}

/// Counts a response with this many elements against the limits of its client. The request itself has paid for the
/// first [`UNIT_ELEMENTS`].
///
/// # Errors
/// [`Code::RateLimited`] when the address has to wait for another long list.
pub(crate) fn charge(call: &Call, elements: u64) -> Result<(), ApiError> {
    let further = elements.saturating_sub(UNIT_ELEMENTS);
    if further < UNIT_ELEMENTS {
        return Ok(());
    }
    let address = LimitKey::Address(subnet(call.origin.address));
    call.limit(LimitScope::ListPerAddress, address, Cost::Elements(further))?;
    // These have admitted the request, so they only delay later ones.
    let sent = Cost::SentElements(further);
    call.limit(LimitScope::ReadPerAddress, address, sent)?;
    let user = call.trace.steps().user;
    user.map_or(Ok(()), |it| {
        call.limit(LimitScope::ReadPerUser, LimitKey::User(it), sent)
    })
}
