//! The server side of the join protocol. Any machine that can reach the port may send a request, so this module
//! limits the number of concurrent joins, and the size and duration of each.
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use quinn::Connection;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::close_codes;
use crate::endpoint::EndpointState;
use crate::join::{Admission, GRANTED, JoinGrant, JoinRequest, LATER, REJECTED, VERSION};
use crate::network::HandlerError;

/// Joins that a node decides in parallel.
const DECIDED_AT_ONCE: usize = 8;
/// Parallel connections of joining nodes: in total, and from one address.
const CONNECTIONS_MAX: usize = 256;
const CONNECTIONS_OF_ONE_MAX: usize = 64;
/// Time limit until the request has arrived. Before that, a join does not count for [`DECIDED_AT_ONCE`].
const REQUEST_TIME: Duration = Duration::from_secs(3);
/// Time limit for one join on the responding side.
const JOIN_TIME: Duration = Duration::from_secs(10);
/// Longest join request. A usual one has some 400 bytes.
const REQUEST_BYTES_MAX: usize = 4 << 10;

/// Counts the running joins of a node, and limits them.
pub(crate) struct JoinLimiter {
    connections: Mutex<HashMap<IpAddr, usize>>,
    decided: Semaphore,
}

impl Default for JoinLimiter {
    fn default() -> Self {
        Self {
            connections: Mutex::default(),
            decided: Semaphore::new(DECIDED_AT_ONCE),
        }
    }
}

/// The connection of one joining node, which counts until this is dropped.
struct CountedConnection<'a>(&'a JoinLimiter, IpAddr);

impl JoinLimiter {
    /// Counts a connection; `None` when too many are open, from this address or in total.
    fn count(&self, address: IpAddr) -> Option<CountedConnection<'_>> {
        // One machine may have many addresses of its /64 network, so they count as one.
        let address = match address.to_canonical() {
            IpAddr::V6(address) => {
                Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into()
            }
            address => address,
        };
        let mut connections = self.lock();
        let all: usize = connections.values().sum();
        let its = connections.entry(address).or_default();
        if all >= CONNECTIONS_MAX || *its >= CONNECTIONS_OF_ONE_MAX {
            return None;
        }
        *its += 1;
        Some(CountedConnection(self, address))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<IpAddr, usize>> {
        self.connections.lock()
    }
}

impl Drop for CountedConnection<'_> {
    fn drop(&mut self) {
        let Self(joins, address) = self;
        let mut connections = joins.lock();
        if let Some(its) = connections.get_mut(address) {
            *its -= 1;
        }
        connections.retain(|_, its| *its > 0);
    }
}

/// Responds to one joining node. Reads only one request of limited size, for a limited time.
pub(crate) async fn serve(shared: &EndpointState, connection: Connection) {
    let Some(_counted) = shared.joins.count(connection.remote_address().ip()) else {
        shared.counters().connections_rejected.increment(1);
        connection.close(
            close_codes::BUSY,
            b"too many nodes are joining concurrently; try again",
        );
        return;
    };
    let address = crate::address::remote(&connection);
    match timeout(JOIN_TIME, respond(shared, &connection)).await {
        Ok(Ok(())) => tracing::debug!(%address, "responded to a join request"),
        Ok(Err(reason)) => tracing::warn!(%address, reason, "join aborted"),
        Err(_elapsed) => tracing::warn!(%address, "join timed out"),
    }
    connection.close(close_codes::BYE, b"");
}

/// Decides on a join. Only this step is limited to a few, so a client that reads slowly blocks no other.
async fn decide(
    shared: &EndpointState,
    admission: &dyn Admission,
    request: JoinRequest,
) -> Result<JoinGrant, HandlerError> {
    let permit = shared.joins.decided.acquire().await;
    let _permit = permit.map_err(|error| HandlerError(error.to_string()))?;
    admission.admit(request).await
}

async fn respond(shared: &EndpointState, connection: &Connection) -> Result<(), String> {
    let requested = async {
        let (send, mut receive) = connection.accept_bi().await.map_err(|e| e.to_string())?;
        let message = receive.read_to_end(REQUEST_BYTES_MAX).await;
        message
            .map(|message| (send, message))
            .map_err(|error| error.to_string())
    };
    let (mut send, message) = timeout(REQUEST_TIME, requested)
        .await
        .map_err(|_elapsed| "no request was received".to_owned())??;
    let request = match message.as_slice() {
        [VERSION, request @ ..] => postcard::from_bytes::<JoinRequest>(request).ok(),
        _ => None,
    };
    let (code, body) = match (request, shared.admission()) {
        (None, _) => {
            let reason =
                "could not decode the join request; does the new node run a different release?";
            (REJECTED, reason.into())
        }
        (Some(_), None) => (LATER, b"the node is still starting".to_vec()),
        (Some(request), Some(admission)) => match decide(shared, &*admission, request).await {
            Ok(grant) => {
                let grant = postcard::to_vec(&grant).map_err(|error| error.to_string())?;
                (GRANTED, grant)
            }
            Err(HandlerError(reason)) => {
                tracing::warn!(address = %connection.remote_address(), reason, "rejected a join request");
                (REJECTED, reason.into_bytes())
            }
        },
    };
    let mut response = vec![VERSION, code];
    response.extend(body);
    send.write_all(&response).await.map_err(|e| e.to_string())?;
    send.finish().map_err(|error| error.to_string())?;
    // Wait until the response was read. Closing at once could discard it.
    let read = send.stopped().await;
    read.map(|_| ()).map_err(|error| error.to_string())
}
