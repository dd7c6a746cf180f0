//! Keeps reads whose cost grows with a list from delaying other requests.
use std::net::IpAddr;
use std::sync::Arc;

use api_common::http::address::subnet;
use api_common::http::error::{ApiError, Code};
use api_common::limits::fair_share::Share;
use api_common::limits::queue::{LISTS, QueueTimer};
use api_common::limits::rate_limit::{Cost, LimitKey, LimitScope, UNIT_ELEMENTS};
use api_common::limits::scheduler::Permit;
use api_common::runtime;

use crate::service::call::Call;

/// A shorter list costs nothing beyond its request.
const CHARGED_MIN: u64 = 2 * UNIT_ELEMENTS;

/// A client's right to use a blocking thread. Its reads keep it until they end, even if the request is cancelled.
pub(crate) struct Turn(Arc<(Share<IpAddr>, Permit)>);

impl Turn {
    /// Waits until it is this client's turn.
    ///
    /// # Errors
    /// [`Code::Overloaded`] if the client has reached its concurrency limit, or the wait times out.
    pub(crate) async fn take(call: &Call) -> Result<Self, ApiError> {
        let app = &call.app;
        let full = || ApiError::from(Code::Overloaded).by(LISTS);
        let slot = app.list_slots.slot(call.origin.client).ok_or_else(full)?;
        let _waiting = QueueTimer::start(LISTS);
        let timeout = app.options().read_timeout();
        let permit = app.list_scheduler.next(call.origin.address, timeout).await;
        Ok(Self(Arc::new((slot, permit.ok_or_else(full)?))))
    }
}

/// Runs `read` on a blocking thread if the client has a `turn`, and otherwise at once.
pub(crate) async fn run<T: Send + 'static>(
    call: &Call,
    turn: Option<&Turn>,
    read: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let Some(Turn(held)) = turn else {
        return Ok(read());
    };
    let held = Arc::clone(held);
    let read = move || {
        let _held = held;
        read()
    };
    Ok(runtime::run(&call.app.parts.blocking, read).await?)
}

/// Admits a read of at most this many elements. If they are many, that counts as one unit.
///
/// # Errors
/// [`Code::RateLimited`] while the address has to wait for another long list.
pub(crate) fn admit(call: &Call, elements_max: u64) -> Result<(), ApiError> {
    if elements_max < CHARGED_MIN {
        return Ok(());
    }
    call.limit_address(LimitScope::ListPerAddress)
}

/// Counts an admitted read against the limits of its client, whose later requests may have to wait for it. The
/// request itself has paid for the first [`UNIT_ELEMENTS`].
pub(crate) fn count(call: &Call, elements: u64) -> Result<(), ApiError> {
    if elements < CHARGED_MIN {
        return Ok(());
    }
    let cost = Cost::Elements(elements - UNIT_ELEMENTS);
    let address = LimitKey::Address(subnet(call.origin.address));
    call.limit(LimitScope::ListPerAddress, address, cost)?;
    call.limit(LimitScope::ReadPerAddress, address, cost)?;
    let user = call.trace.steps().user;
    user.map_or(Ok(()), |it| {
        call.limit(LimitScope::ReadPerUser, LimitKey::User(it), cost)
    })
}

/// Admits and counts a read of a known length.
///
/// # Errors
/// As [`admit`].
pub(crate) fn charge(call: &Call, elements: u64) -> Result<(), ApiError> {
    admit(call, elements)?;
    count(call, elements)
}
