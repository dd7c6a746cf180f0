//! Implements [`Network`] for one simulated node.
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use transport::network::{
    Error, HandlerError, Handlers, Network, PeerId, PeerMessage, Receiver, SentCounts, Service,
    TrafficClass,
};
use transport::order::begin;

use super::{Load, Net, Outcome, lost};
use crate::wire;

/// The connection of one process of a node.
pub(crate) struct SimTransport {
    net: Net,
    node: u64,
    address: SocketAddr,
    life: u64,
    addresses: Mutex<BTreeMap<PeerId, SocketAddr>>,
    /// By node: the process that last told its address.
    heard: Mutex<BTreeMap<u64, u64>>,
    handlers: watch::Sender<Option<Handlers>>,
    /// By peer: a lock that makes its log requests begin one after the other.
    turns: Mutex<BTreeMap<u64, Arc<tokio::sync::Mutex<()>>>>,
}

impl SimTransport {
    pub(super) fn new(net: Net, node: u64, address: SocketAddr, life: u64) -> Self {
        Self {
            net,
            node,
            address,
            life,
            addresses: Mutex::default(),
            heard: Mutex::default(),
            handlers: watch::Sender::new(None),
            turns: Mutex::default(),
        }
    }

    pub(super) fn node(&self) -> u64 {
        self.node
    }

    pub(super) fn life(&self) -> u64 {
        self.life
    }

    /// Takes over an address as gossip would tell it, once for each process of a node. Later calls
    /// of `set_address` win.
    pub(super) fn hear_of(&self, node: u64, life: u64, address: SocketAddr) {
        let mut heard = self.heard.lock();
        if heard.insert(node, life) != Some(life) {
            self.set_address(PeerId(node), address);
        }
    }

    async fn handlers(&self) -> Option<Handlers> {
        let mut handlers = self.handlers.subscribe();
        handlers.wait_for(Option::is_some).await.ok()?.clone()
    }

    fn turn(&self, from: u64) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.turns.lock();
        Arc::clone(turns.entry(from).or_default())
    }

    /// Responds to a request from another node.
    pub(super) async fn respond(
        self: Arc<Self>,
        from: u64,
        call: u64,
        service: Service,
        body: Bytes,
        left: Duration,
    ) {
        let until = Instant::now() + left;
        // A relayed response starts with one byte for its outcome.
        let ((number, request), prefix): (_, &[u8]) = match service.number {
            wire::RELAY_DELIVER => (wire::relayed_request(&body), &[0]),
            number => ((number, &body[..]), &[]),
        };
        let vote = (number == wire::VOTE)
            .then(|| wire::requested_vote(request).ok())
            .flatten();
        let response = timeout_at(until, self.handle(from, service, body, until)).await;
        let outcome = match response {
            Ok(Some(response)) => Ok(response),
            Ok(None) | Err(_) => Err("it was late"),
        };
        let response = outcome
            .iter()
            .flatten()
            .find_map(|it| it.strip_prefix(prefix));
        let granted = vote.filter(|_| response.map(wire::is_granted) == Some(Ok(true)));
        self.reply(from, call, service, outcome, granted);
    }

    async fn handle(
        &self,
        from: u64,
        service: Service,
        body: Bytes,
        until: Instant,
    ) -> Option<Result<Bytes, HandlerError>> {
        let handlers = self.handlers().await?;
        let known = handlers
            .requests
            .iter()
            .find(|(known, _)| known.number == service.number);
        let Some((_, handler)) = known else {
            return Some(Err(HandlerError("no such service".to_owned())));
        };
        let turn = self.turn(from);
        let turn = match service.class {
            TrafficClass::Log => Some(turn.lock().await),
            TrafficClass::Urgent | TrafficClass::Forward | TrafficClass::Bulk => None,
        };
        let left = until.saturating_duration_since(Instant::now());
        let begun = begin(handler.handle(PeerId(from), body, left)).await;
        drop(turn);
        Some(begun.await)
    }

    /// Receives a transfer from another node.
    pub(super) async fn receive(
        self: Arc<Self>,
        from: u64,
        call: u64,
        service: Service,
        head: Bytes,
        chunks: mpsc::Receiver<Result<Bytes, Error>>,
    ) {
        let Some(handlers) = self.handlers().await else {
            return;
        };
        let known: Option<Arc<dyn Receiver>> = handlers
            .transfers
            .iter()
            .find(|(known, _)| known.number == service.number)
            .map(|(_, receiver)| Arc::clone(receiver));
        let response = match known {
            Some(receiver) => receiver.receive(PeerId(from), head, chunks).await,
            None => Err(HandlerError("no such service".to_owned())),
        };
        self.reply(from, call, service, Ok(response), None);
    }

    fn reply(
        &self,
        to: u64,
        call: u64,
        service: Service,
        outcome: Outcome,
        vote: Option<wire::Vote>,
    ) {
        let load = Load::HttpResponse {
            call,
            class: service.class,
            outcome,
            vote,
        };
        self.net.send(self, to, load);
    }

    async fn unreachable(&self, peer: PeerId, timeout: Duration) -> Error {
        let dial = Duration::from_millis(self.net.dial_ms()).min(timeout);
        if !dial.is_zero() {
            sleep(dial).await;
        }
        Error::Unreachable {
            peer,
            reason: "no connection".to_owned(),
        }
    }
}

fn conclude(peer: PeerId, outcome: Outcome) -> Result<Bytes, Error> {
    match outcome {
        Ok(Ok(body)) => Ok(body),
        Ok(Err(HandlerError(reason))) => Err(Error::Rejected { peer, reason }),
        Err(reason) => Err(lost(peer, reason)),
    }
}

/// Forgets a call when its caller stops waiting, and is interrupted its transfer if it has one.
struct CancelOnDrop<'a> {
    sim_transport: &'a SimTransport,
    call: u64,
    stream_to: Option<u64>,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.sim_transport.net.forget(self.call);
        if let Some(to) = self.stream_to {
            let load = Load::Abort { call: self.call };
            self.sim_transport.net.send(self.sim_transport, to, load);
        }
    }
}

async fn waited(peer: PeerId, response: oneshot::Receiver<Outcome>) -> Result<Bytes, Error> {
    match response.await {
        Ok(outcome) => conclude(peer, outcome),
        Err(_) => Err(lost(peer, "this node has stopped")),
    }
}

impl Network for SimTransport {
    fn me(&self) -> PeerId {
        PeerId(self.node)
    }

    fn local_addr(&self) -> SocketAddr {
        self.address
    }

    fn set_address(&self, peer: PeerId, address: SocketAddr) {
        let mut addresses = self.addresses.lock();
        addresses.insert(peer, address);
    }

    fn address(&self, peer: PeerId) -> Option<SocketAddr> {
        let addresses = self.addresses.lock();
        addresses.get(&peer).copied()
    }

    fn request(
        &self,
        peer: PeerId,
        service: Service,
        body: Bytes,
        time_limit: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            if !["raft-peek", "raft-report", "raft-start"].contains(&service.name) {
                let now = crate::clock::now_ms();
                self.net.watch.count(|it| match it.faults {
                    0 => it.leader_requests_ms = (now, now),
                    _ => {
                        it.leader_requests += 1;
                        it.leader_requests_ms.1 = now;
                    }
                });
            }
            let send = |call| Load::Request {
                call,
                service,
                body,
                left: time_limit,
            };
            let Some((call, response)) = self.net.call(self, peer.0, send) else {
                return Err(self.unreachable(peer, time_limit).await);
            };
            let _forget = CancelOnDrop {
                sim_transport: self,
                call,
                stream_to: None,
            };
            match timeout(time_limit, waited(peer, response)).await {
                Ok(response) => {
                    if service.number == wire::START && response.is_ok() {
                        self.net.watch.start_announced(self.node, peer.0);
                    }
                    response
                }
                Err(_) => Err(lost(peer, "timed out")),
            }
        })
    }

    fn transfer(
        &self,
        peer: PeerId,
        service: Service,
        head: Bytes,
        mut chunks: mpsc::Receiver<Bytes>,
        stalled: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            let begin = |call| Load::Head {
                call,
                service,
                head,
            };
            let Some((call, response)) = self.net.call(self, peer.0, begin) else {
                return Err(self.unreachable(peer, stalled).await);
            };
            let mut forget = CancelOnDrop {
                sim_transport: self,
                call,
                stream_to: Some(peer.0),
            };
            let sending = async {
                loop {
                    let Ok(chunk) = timeout(stalled, chunks.recv()).await else {
                        return;
                    };
                    let is_last = chunk.is_none();
                    self.net.send(self, peer.0, Load::Chunk { call, chunk });
                    if is_last {
                        return;
                    }
                    // As slow as a bad line, so that crashes hit transfers half way.
                    sleep(Duration::from_millis(1)).await;
                }
            };
            let responded = waited(peer, response);
            tokio::pin!(responded);
            tokio::select! {
                biased;
                early = &mut responded => {
                    if !matches!(early, Err(Error::NoResponse { .. })) {
                        forget.stream_to = None;
                    }
                    return early;
                }
                () = sending => {}
            }
            let response = timeout(stalled, responded).await;
            if matches!(response, Ok(Ok(_) | Err(Error::Rejected { .. }))) {
                forget.stream_to = None;
            }
            response.unwrap_or_else(|_| Err(lost(peer, "timed out")))
        })
    }

    fn message(&self, _address: SocketAddr, _body: Bytes) {
        // Gossip gives hints only, and the simulator does without it.
    }

    fn messages(&self) -> Option<mpsc::Receiver<PeerMessage>> {
        None
    }

    fn round_trip(&self, peer: PeerId) -> Option<Duration> {
        let there = self.net.link(self.node, peer.0);
        let back = self.net.link(peer.0, self.node);
        let mean_jitter_ms = u64::midpoint(there.jitter_ms, back.jitter_ms);
        Some(Duration::from_millis(
            there.delay_ms + back.delay_ms + mean_jitter_ms,
        ))
    }

    fn sent(&self) -> SentCounts {
        SentCounts::default()
    }

    fn serve(&self, handlers: Handlers) {
        self.handlers.send_replace(Some(handlers));
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.net.unplug(self.node);
        })
    }
}
