//! The server side: accepts connections and dispatches their requests to handlers.
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quinn::crypto::rustls::HandshakeData;
use quinn::{Connection, Incoming, RecvStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout};

use crate::endpoint::EndpointState;
use crate::frame::{BODY_BYTES_MAX, MESSAGE_BYTES_MAX, ResponseCode, RpcFrame, VERSION};
use crate::incoming::IncomingStream;
use crate::network::{Handler, HandlerError, Handlers, PeerId, PeerMessage, Receiver, Service};
use crate::writer::OutgoingFrame;
use crate::{access, address, close_codes, join_server, tls};

/// Time limit for the handshake of an incoming connection.
const HANDSHAKE_TIME: Duration = Duration::from_secs(5);
/// Parallel handshakes with addresses that have not been validated. Beyond this number, the other
/// end must first prove that it receives packets at its address.
const UNPROVEN_HANDSHAKES: usize = 64;
/// Time limit for receiving a message.
const MESSAGE_TIME: Duration = Duration::from_secs(5);
/// Parallel forwarded requests per connection. At this limit the node reads no further, so the
/// sender's stream fills up and its callers wait.
pub(crate) const FORWARD_AT_ONCE: usize = 1024;
/// Parallel log requests per stream.
pub(crate) const LOG_AT_ONCE: usize = 64;
/// Responses that may wait to be written to one stream.
pub(crate) const RESPONSES_WAITING: usize = 1024;

/// The handlers of this node, by service number.
pub(crate) struct HandlerTable {
    pub(crate) requests: HashMap<u8, (Service, Arc<dyn Handler>)>,
    pub(crate) transfers: HashMap<u8, (Service, Arc<dyn Receiver>)>,
}

impl From<Handlers> for HandlerTable {
    fn from(handlers: Handlers) -> HandlerTable {
        let number = |service: &Service| service.number;
        let requests = handlers.requests.into_iter();
        let transfers = handlers.transfers.into_iter();
        HandlerTable {
            requests: requests.map(|entry| (number(&entry.0), entry)).collect(),
            transfers: transfers.map(|entry| (number(&entry.0), entry)).collect(),
        }
    }
}

/// Whether this node has handlers.
#[derive(Clone)]
pub(crate) enum Serving {
    /// Not yet, so requests wait.
    Later,
    Now(Arc<HandlerTable>),
    /// The endpoint is closed.
    Never,
}

impl Serving {
    /// Waits for the handlers; `None` once the endpoint is closed.
    pub(crate) async fn table(mut serving: watch::Receiver<Serving>) -> Option<Arc<HandlerTable>> {
        let serving = serving
            .wait_for(|serving| !matches!(serving, Serving::Later))
            .await;
        match serving.ok()?.clone() {
            Serving::Now(table) => Some(table),
            Serving::Later | Serving::Never => None,
        }
    }
}

/// The address from which the requests and messages of one incoming connection last came.
#[derive(Default)]
pub(crate) struct SourceAddress(Mutex<Option<SocketAddr>>);

impl SourceAddress {
    /// Tells the socket and the pool if the address is new. quinn follows a migration, but has no event for it.
    pub(crate) fn update(&self, shared: &EndpointState, connection: &Connection, peer: PeerId) {
        let source = address::remote(connection);
        if self.0.lock().replace(source) != Some(source) {
            shared
                .socket
                .set_return_path(peer, connection.remote_address(), connection.local_ip());
            shared.pool().set_source(peer, source);
        }
    }
}

/// Accepts connections until the endpoint is closed.
pub(crate) async fn accept(shared: Arc<EndpointState>) {
    let unproven = Arc::new(Semaphore::new(UNPROVEN_HANDSHAKES));
    while let Some(incoming) = shared.dialler().endpoint.accept().await {
        let permit = unproven.clone().try_acquire_owned().ok();
        if permit.is_none() && !incoming.remote_address_validated() {
            // A retry needs no memory here, and a forged address never responds to it.
            if let Err(error) = incoming.retry() {
                tracing::debug!(%error, "handshake dropped");
            }
            continue;
        }
        let shared = shared.clone();
        tokio::spawn(async move {
            if let Some((connection, protocol)) = shake_hands(incoming).await {
                drop(permit);
                admit(shared, connection, &protocol).await;
            }
        });
    }
}

async fn shake_hands(incoming: Incoming) -> Option<(Connection, Vec<u8>)> {
    let address = incoming.remote_address();
    let connection = match timeout(HANDSHAKE_TIME, incoming).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) => {
            tracing::debug!(%address, %error, "handshake failed");
            return None;
        }
        Err(_elapsed) => {
            tracing::debug!(%address, "handshake timed out");
            return None;
        }
    };
    let data = connection
        .handshake_data()?
        .downcast::<HandshakeData>()
        .ok()?;
    Some((connection, data.protocol?))
}

/// Decides what a new connection may do, before anything is read from it.
async fn admit(shared: Arc<EndpointState>, connection: Connection, protocol: &[u8]) {
    if protocol == tls::JOIN_PROTOCOL {
        join_server::serve(&shared, connection).await;
        return;
    }
    let dialler = shared.dialler();
    let peer = match dialler.proven_peer(&connection) {
        Ok(it) if it.peer == dialler.me => Err("the peer presented this node's own id".to_owned()),
        proven => proven,
    };
    match peer {
        Ok(credential) => {
            let peer = credential.peer;
            shared.counters().count_accepted(peer);
            let access = &dialler.access;
            tokio::select! {
                () = serve(shared.clone(), connection.clone(), peer) => {}
                reason = access::rejected(access, &credential) => {
                    // The node has a newer certificate and dials again with that.
                    tracing::info!(%peer, "closing a connection that uses a superseded certificate");
                    connection.close(close_codes::BAD_CERTIFICATE, reason.as_bytes());
                }
            }
        }
        Err(reason) => reject(&shared, &connection, &reason),
    }
}

fn reject(shared: &EndpointState, connection: &Connection, reason: &str) {
    shared.counters().connections_rejected.increment(1);
    tracing::warn!(address = %connection.remote_address(), reason, "rejected a connection");
    connection.close(close_codes::BAD_CERTIFICATE, reason.as_bytes());
}

/// Handles the streams of a peer until its connection ends.
async fn serve(shared: Arc<EndpointState>, connection: Connection, peer: PeerId) {
    let forward = Arc::new(Semaphore::new(FORWARD_AT_ONCE));
    let source = Arc::new(SourceAddress::default());
    loop {
        tokio::select! {
            stream = connection.accept_bi() => {
                let Ok((send, receive)) = stream else { break };
                let incoming = IncomingStream {
                    shared: shared.clone(),
                    connection: connection.clone(),
                    peer,
                    forward: forward.clone(),
                    source: source.clone(),
                };
                tokio::spawn(incoming.serve(send, receive));
            }
            stream = connection.accept_uni() => {
                let Ok(receive) = stream else { break };
                source.update(&shared, &connection, peer);
                tokio::spawn(receive_message(shared.clone(), connection.clone(), peer, receive));
            }
        }
    }
    tracing::debug!(%peer, reason = ?connection.close_reason(), "connection ended");
}

async fn receive_message(
    shared: Arc<EndpointState>,
    connection: Connection,
    peer: PeerId,
    mut stream: RecvStream,
) {
    let bytes = match timeout(MESSAGE_TIME, stream.read_to_end(MESSAGE_BYTES_MAX + 1)).await {
        Ok(Ok(bytes)) => Bytes::from(bytes),
        Ok(Err(quinn::ReadToEndError::TooLong)) => {
            let reason = format!("a message may have at most {MESSAGE_BYTES_MAX} bytes");
            connection.close(close_codes::MALFORMED, reason.as_bytes());
            return;
        }
        // Delivery is best effort; the sender will send another message.
        Ok(Err(quinn::ReadToEndError::Read(_))) | Err(_) => return,
    };
    if bytes.first() != Some(&VERSION) {
        connection.close(close_codes::MALFORMED, b"unsupported message version");
        return;
    }
    if shared.dialler().access.borrow().barred.contains(&peer) {
        return;
    }
    shared.counters().messages_received.increment(1);
    // The reply goes to an address that is known to work, if there is one.
    let outgoing = shared.pool().open_connection(peer);
    shared.deliver(PeerMessage {
        from: peer,
        address: address::remote(outgoing.as_ref().map_or(&connection, |it| &it.quic)),
        body: bytes.slice(1..),
    });
}

/// A request and the time at which its sender stops waiting.
pub(crate) struct IncomingRequest {
    pub(crate) frame: RpcFrame,
    deadline: Instant,
}

impl From<RpcFrame> for IncomingRequest {
    /// Counts the sender's remaining time from now.
    fn from(frame: RpcFrame) -> IncomingRequest {
        let left = Duration::from_millis(frame.left_ms.into());
        IncomingRequest {
            frame,
            deadline: Instant::now() + left,
        }
    }
}

impl HandlerTable {
    /// Lets the handler respond while the sender waits.
    pub(crate) async fn respond(&self, from: PeerId, request: IncomingRequest) -> OutgoingFrame {
        let IncomingRequest { frame, deadline } = request;
        let Some((service, handler)) = self.requests.get(&frame.code) else {
            return response_frame(frame.number, Err(unknown_service(frame.code)));
        };
        let left = deadline.saturating_duration_since(Instant::now());
        match timeout(left, handler.handle(from, frame.body, left)).await {
            Ok(response) => response_frame(frame.number, response),
            Err(_elapsed) => {
                tracing::debug!(%from, service = service.name, ?left, "the handler missed its deadline");
                OutgoingFrame {
                    code: ResponseCode::Late as u8,
                    number: frame.number,
                    deadline: None,
                    body: Bytes::new(),
                }
            }
        }
    }
}

/// Rejects a request for a service that is not in the table.
pub(crate) fn unknown_service(number: u8) -> HandlerError {
    HandlerError(format!(
        "unknown service {number}; do the nodes run different releases?"
    ))
}

/// Makes the frame that carries a response.
pub(crate) fn response_frame(number: u64, response: Result<Bytes, HandlerError>) -> OutgoingFrame {
    let response = match response {
        Ok(body) if body.len() > BODY_BYTES_MAX => Err(HandlerError(format!(
            "the response has {} bytes, which exceeds the frame limit of {BODY_BYTES_MAX}",
            body.len()
        ))),
        response => response,
    };
    let (code, body) = match response {
        Ok(body) => (ResponseCode::Response, body),
        Err(HandlerError(reason)) => (ResponseCode::HandlerError, Bytes::from(reason)),
    };
    OutgoingFrame {
        code: code as u8,
        number,
        deadline: None,
        body,
    }
}
