//! Handles relayed requests at the relay and at the destination.
//!
//! A relay has no queue of its own: each request occupies a place in the limits of the connection that it came on.
use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::RelayNetwork;
use super::envelope::{DELIVER, FORWARD, Header, PING, encode_response, forward_response};
use crate::network::{
    Error, Handler, HandlerError, HandlerFuture, Handlers, PeerId, Receiver, Service,
};
use crate::order::begin;
use crate::serve::{HandlerTable, unknown_service};

type Chunks = mpsc::Receiver<Result<Bytes, Error>>;

/// Adds the services of relaying to `handlers`.
pub(super) fn extend(network: &Weak<RelayNetwork>, mut handlers: Handlers) -> Handlers {
    handlers.requests.push((PING, Arc::new(Ping)));
    let destination = Arc::new(Destination {
        network: network.clone(),
        // Without the services below, so that envelopes cannot be nested.
        table: handlers.clone().into(),
    });
    let relay = Arc::new(Relay {
        network: network.clone(),
        forwarded: Mutex::default(),
    });
    handlers.requests.push((FORWARD, relay.clone()));
    handlers.transfers.push((FORWARD, relay));
    handlers.requests.push((DELIVER, destination.clone()));
    handlers.transfers.push((DELIVER, destination));
    handlers
}

struct Ping;

impl Handler for Ping {
    fn handle(&self, _from: PeerId, _body: Bytes, _left: Duration) -> HandlerFuture<'_> {
        Box::pin(ready(Ok(Bytes::new())))
    }
}

struct Relay {
    network: Weak<RelayNetwork>,
    /// The number of the latest forwarded log request, by origin and destination.
    forwarded: Mutex<BTreeMap<(PeerId, PeerId), watch::Sender<u64>>>,
}

/// Returns the header of an envelope from `origin`, and the envelope for the second hop.
fn readdress(
    network: &RelayNetwork,
    origin: PeerId,
    envelope: &Bytes,
) -> Result<(Header, Bytes), HandlerError> {
    let (header, body) = Header::decode(envelope)?;
    let rotation = network.trust().rotation;
    check_rotation(rotation, header.rotation)?;
    if network.direct.address(header.peer).is_none() {
        return Err(HandlerError(format!("node {} is unknown", header.peer)));
    }
    let next = Header {
        peer: origin,
        rotation,
        ..header
    };
    Ok((header, next.encode(&body)))
}

impl Handler for Relay {
    fn handle(&self, from: PeerId, body: Bytes, left: Duration) -> HandlerFuture<'_> {
        Box::pin(async move {
            let network = running(&self.network)?;
            let (header, body) = readdress(&network, from, &body)?;
            let to = header.peer;
            let class = header.class;
            let service = Service { class, ..DELIVER };
            let request = network.direct.request(to, service, body, left);
            let Some(sequence) = header.sequence else {
                return forward_response(request.await);
            };
            let forwarded = self.forwarded.lock().entry((from, to)).or_default().clone();
            if let Some(previous) = sequence.after {
                let mut latest = forwarded.subscribe();
                let turn = latest.wait_for(|it| *it == previous);
                if timeout(network.silence_max(), turn).await.is_err() {
                    return Err(HandlerError("the previous log request was lost".into()));
                }
            }
            let request = begin(request).await;
            forwarded.send_replace(sequence.number);
            forward_response(request.await)
        })
    }
}

impl Receiver for Relay {
    fn receive(&self, from: PeerId, head: Bytes, mut chunks: Chunks) -> HandlerFuture<'_> {
        Box::pin(async move {
            let network = running(&self.network)?;
            let (Header { peer, stalled, .. }, head) = readdress(&network, from, &head)?;
            let (sender, copied) = mpsc::channel(1);
            let transfer = network
                .direct
                .transfer(peer, DELIVER, head, copied, stalled);
            // Ends only with an error. The transfer is then dropped before it can take the closed channel for the end.
            let copy = async move {
                while let Some(chunk) = chunks.recv().await {
                    if sender.send(chunk?).await.is_err() {
                        break; // the destination is about to respond
                    }
                }
                drop(sender);
                pending::<Result<Bytes, Error>>().await
            };
            forward_response(tokio::select! {
                biased;
                response = transfer => response,
                broken = copy => broken,
            })
        })
    }
}

struct Destination {
    network: Weak<RelayNetwork>,
    table: HandlerTable,
}

impl Destination {
    /// Opens an envelope, if `relay` may speak for its origin.
    fn accept(&self, relay: PeerId, envelope: &Bytes) -> Result<(Header, Bytes), HandlerError> {
        let network = running(&self.network)?;
        let (header, body) = Header::decode(envelope)?;
        let trust = network.trust();
        let origin = header.peer;
        if origin == network.direct.me() || !trust.allows(relay, origin) {
            let reason = format!("node {relay} may not relay requests of node {origin}");
            return Err(HandlerError(reason));
        }
        check_rotation(header.rotation, trust.rotation)?;
        let route = network.route(origin);
        if !route.is_idle() {
            // A request needs both directions of a link, so this node's requests are about to fail too.
            network.suspect(&route);
        }
        Ok((header, body))
    }
}

impl Handler for Destination {
    fn handle(&self, from: PeerId, body: Bytes, left: Duration) -> HandlerFuture<'_> {
        Box::pin(async move {
            let (Header { peer, service, .. }, body) = self.accept(from, &body)?;
            Ok(encode_response(match self.table.requests.get(&service) {
                Some((_, handler)) => handler.handle(peer, body, left).await,
                None => Err(unknown_service(service)),
            }))
        })
    }
}

impl Receiver for Destination {
    fn receive(&self, from: PeerId, head: Bytes, chunks: Chunks) -> HandlerFuture<'_> {
        Box::pin(async move {
            let (Header { peer, service, .. }, head) = self.accept(from, &head)?;
            Ok(encode_response(match self.table.transfers.get(&service) {
                Some((_, receiver)) => receiver.receive(peer, head, chunks).await,
                None => Err(unknown_service(service)),
            }))
        })
    }
}

fn check_rotation(of_relay: u64, required: u64) -> Result<(), HandlerError> {
    if of_relay < required {
        let reason = format!("the relay has not applied key rotation {required}");
        return Err(HandlerError(reason));
    }
    Ok(())
}

fn running(network: &Weak<RelayNetwork>) -> Result<Arc<RelayNetwork>, HandlerError> {
    let stopped = || HandlerError("this node has stopped".into());
    network.upgrade().ok_or_else(stopped)
}
