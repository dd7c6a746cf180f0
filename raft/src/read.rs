//! The read path: returns a view with the requested consistency, or an error.
pub(crate) mod freshness;
pub(crate) mod pacer;
pub mod position;
pub(crate) mod progress;
pub(crate) mod read_index;
pub(crate) mod session_lease;

use std::time::Duration;

use tokio::time::Instant;

use crate::core::Core;
use crate::interface::{Consistency, Error, Reading};
use crate::leader_breaker::{self, RequestOrigin};
use crate::read::position::Position;
use crate::read::session_lease::member;

/// Most responses are sent within this time after the view was taken.
const FOR_RESPONSE_MAX: Duration = Duration::from_millis(20);

/// # Errors
/// As [`crate::replica::Replica::read`].
pub(crate) async fn read(
    core: &Core,
    requester: RequestOrigin,
    consistency: Consistency,
    timeout: Duration,
) -> Result<Reading, Error> {
    let deadline = Instant::now() + timeout;
    if let Some(reason) = core.stopped() {
        return Err(Error::Stopped { reason });
    }
    match consistency {
        Consistency::Local => recovered(core, deadline).await?,
        Consistency::Bounded(age) => return bounded(core, requester, age, deadline).await,
        Consistency::Token(token) => return member::read(core, requester, token, deadline).await,
        Consistency::Session(Some(position)) => reach(core, requester, position, deadline).await?,
        Consistency::Session(None) | Consistency::Linearizable => {
            newest(core, requester, deadline).await?;
        }
    }
    core.reading()
}

/// Returns a view that has everything that was committed `age` before this call. A tenth of `age` is left for
/// the response, because its header tells how old the view is when the client gets it.
async fn bounded(
    core: &Core,
    requester: RequestOrigin,
    age: Duration,
    deadline: Instant,
) -> Result<Reading, Error> {
    let began = core.clock.since_boot();
    let reading = core.reading()?;
    let for_response = (age / 10).min(FOR_RESPONSE_MAX);
    if reading
        .complete_until
        .is_some_and(|until| until + age >= began + for_response)
    {
        return Ok(reading);
    }
    newest(core, requester, deadline).await?;
    core.reading()
}

/// Waits until this node has everything that was committed before this call.
async fn newest(core: &Core, requester: RequestOrigin, deadline: Instant) -> Result<(), Error> {
    let index = read_index::fetch(core, deadline);
    let index = leader_breaker::call(core, requester, index).await?;
    applied(core, index, deadline).await
}

/// Waits until a restarted node has applied what was committed before its start. Until then, its state may be
/// older than before the restart. If no leader is heard of for two elections, the node serves what it has.
async fn recovered(core: &Core, deadline: Instant) -> Result<(), Error> {
    let mut recovered = core.is_recovered.subscribe();
    loop {
        let is_alone_at = core.leader_contact.last() + 2 * core.election();
        let wait = recovered.wait_for(|is_recovered| *is_recovered);
        match tokio::time::timeout_at(deadline.min(is_alone_at), wait).await {
            Ok(Ok(_)) => return Ok(()),
            Err(_) if is_alone_at <= deadline => {
                if core.leader_contact.last() + 2 * core.election() == is_alone_at {
                    return Ok(());
                }
            }
            Ok(Err(_)) | Err(_) => {
                return Err(core.unavailable("this node has not caught up since it started"));
            }
        }
    }
}

async fn reach(
    core: &Core,
    requester: RequestOrigin,
    position: Position,
    deadline: Instant,
) -> Result<(), Error> {
    if core
        .seal()?
        .is_some_and(|seal| seal.epoch != position.epoch)
    {
        return Err(Error::FuturePosition);
    }
    if core.applied.progress.applied() < position.index {
        // Requesting a read index ends the leader's pacing. If the queue is full, other reads request one.
        let _ = core.reads.try_send(tokio::sync::oneshot::channel().0);
    }
    let soon = deadline.min(Instant::now() + read_index::time_limit(core));
    if core.applied.progress.reach(position.index, soon).await {
        return Ok(());
    }
    // Either this node lags, or there is no such position. A client gets a position after its commit, so a
    // read index from now on covers every real one.
    let newest = read_index::fetch(core, deadline);
    if leader_breaker::call(core, requester, newest).await? < position.index {
        return Err(Error::FuturePosition);
    }
    applied(core, position.index, deadline).await
}

async fn applied(core: &Core, index: u64, deadline: Instant) -> Result<(), Error> {
    if core.applied.progress.reach(index, deadline).await {
        return Ok(());
    }
    Err(core.unavailable("this node is behind and did not catch up in time"))
}
