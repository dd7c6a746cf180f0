//! A network that can claim a false node id, or make its caller panic.
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use transport::endpoint::Endpoint;
use transport::network::{Error, Handlers, Network, PeerId, PeerMessage, SentCounts, Service};

pub(crate) struct FaultyNetwork {
    pub(crate) endpoint: Arc<Endpoint>,
    /// The id under which it gossips, regardless of its certificate.
    pub(crate) claims: PeerId,
    /// If set, the next message clears it and panics in the sending task.
    pub(crate) fails_once: AtomicBool,
}

impl Network for FaultyNetwork {
    fn me(&self) -> PeerId {
        self.claims
    }
    fn local_addr(&self) -> SocketAddr {
        self.endpoint.local_addr()
    }
    fn set_address(&self, peer: PeerId, address: SocketAddr) {
        self.endpoint.set_address(peer, address);
    }
    fn address(&self, peer: PeerId) -> Option<SocketAddr> {
        self.endpoint.address(peer)
    }
    fn request(
        &self,
        peer: PeerId,
        service: Service,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(self.endpoint.request(peer, service, body, timeout))
    }
    fn transfer(
        &self,
        peer: PeerId,
        service: Service,
        head: Bytes,
        chunks: mpsc::Receiver<Bytes>,
        stalled: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            self.endpoint
                .transfer(peer, service, head, chunks, stalled)
                .await
        })
    }
    fn message(&self, address: SocketAddr, body: Bytes) {
        let fails = self.fails_once.swap(false, Ordering::SeqCst);
        assert!(!fails, "injected failure");
        self.endpoint.message(address, body);
    }
    fn messages(&self) -> Option<mpsc::Receiver<PeerMessage>> {
        self.endpoint.messages()
    }
    fn round_trip(&self, peer: PeerId) -> Option<Duration> {
        self.endpoint.round_trip(peer)
    }
    fn sent(&self) -> SentCounts {
        self.endpoint.sent()
    }
    fn serve(&self, handlers: Handlers) {
        self.endpoint.serve(handlers);
    }
    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.endpoint.close().await;
        })
    }
}
