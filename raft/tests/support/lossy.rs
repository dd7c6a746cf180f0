//! A network that drops responses: the request is executed, but the sender does not learn the
//! outcome. It can also imitate the effects of packet loss.
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use transport::memory::MemoryNetwork;
use transport::network::{
    Error, Handlers, Network, PacketCounts, PeerId, PeerMessage, SentCounts, Service, TrafficClass,
};

const PACKET_BYTES: u64 = 1_200;

pub(crate) struct Lossy {
    inner: Arc<MemoryNetwork>,
    /// This many of 100 responses to forwarded writes are lost.
    percent: AtomicU64,
    dice: AtomicU64,
    pub(crate) lost: AtomicU64,
    packet_loss_percent: AtomicU64,
    sent_packets: Mutex<BTreeMap<PeerId, u64>>,
    delays: Mutex<BTreeMap<PeerId, (TrafficClass, Duration)>>,
}

impl Lossy {
    pub(crate) fn new(inner: Arc<MemoryNetwork>) -> Self {
        let seed = inner.me().0.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        Self {
            inner,
            percent: AtomicU64::new(0),
            dice: AtomicU64::new(seed),
            lost: AtomicU64::new(0),
            packet_loss_percent: AtomicU64::new(0),
            sent_packets: Mutex::default(),
            delays: Mutex::default(),
        }
    }

    pub(crate) fn lose(&self, percent: u64) {
        self.percent.store(percent, Ordering::Relaxed);
    }

    /// Counts this share of further packets as lost, without delaying them.
    pub(crate) fn report_packet_loss(&self, percent: u64) {
        self.sent_packets.lock().clear();
        self.packet_loss_percent.store(percent, Ordering::Relaxed);
    }

    /// Delays forwarded requests and probes to `peer`, without changing the link's round trip.
    pub(crate) fn delay_forwarding(&self, peer: PeerId, delay: Duration) {
        self.delays
            .lock()
            .insert(peer, (TrafficClass::Forward, delay));
    }

    /// Delays log entries to `peer` instead, but no heartbeats.
    pub(crate) fn delay_log(&self, peer: PeerId, delay: Duration) {
        self.delays.lock().insert(peer, (TrafficClass::Log, delay));
    }

    fn is_lost(&self, service: Service) -> bool {
        let dice = self
            .dice
            .fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
        let mixed = (dice ^ (dice >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let roll = (mixed ^ (mixed >> 27)) % 100;
        service == crate::message::service::WRITES && roll < self.percent.load(Ordering::Relaxed)
    }
}

impl Network for Lossy {
    fn me(&self) -> PeerId {
        self.inner.me()
    }
    fn local_addr(&self) -> SocketAddr {
        self.inner.local_addr()
    }
    fn set_address(&self, peer: PeerId, address: SocketAddr) {
        self.inner.set_address(peer, address);
    }
    fn address(&self, peer: PeerId) -> Option<SocketAddr> {
        self.inner.address(peer)
    }
    fn request(
        &self,
        peer: PeerId,
        service: Service,
        body: Bytes,
        mut timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            *self.sent_packets.lock().entry(peer).or_default() +=
                1 + body.len() as u64 / PACKET_BYTES;
            let delay = self.delays.lock().get(&peer).copied();
            if let Some((_, delay)) = delay.filter(|(class, _)| *class == service.class) {
                tokio::time::sleep(delay.min(timeout)).await;
                let reason = "timed out".to_owned();
                timeout = timeout
                    .checked_sub(delay)
                    .ok_or(Error::NoResponse { peer, reason })?;
            }
            let response = self.inner.request(peer, service, body, timeout).await;
            if self.is_lost(service) && response.is_ok() {
                self.lost.fetch_add(1, Ordering::Relaxed);
                let reason = "the answer was lost".to_owned();
                return Err(Error::NoResponse { peer, reason });
            }
            response
        })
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
            self.inner
                .transfer(peer, service, head, chunks, stalled)
                .await
        })
    }
    fn message(&self, address: SocketAddr, body: Bytes) {
        self.inner.message(address, body);
    }
    fn messages(&self) -> Option<mpsc::Receiver<PeerMessage>> {
        self.inner.messages()
    }
    fn round_trip(&self, peer: PeerId) -> Option<Duration> {
        self.inner.round_trip(peer)
    }
    fn packets(&self, peer: PeerId) -> PacketCounts {
        let sent = self.sent_packets.lock().get(&peer).copied().unwrap_or(0);
        let lost = sent * self.packet_loss_percent.load(Ordering::Relaxed) / 100;
        PacketCounts { sent, lost }
    }
    fn sent(&self) -> SentCounts {
        self.inner.sent()
    }
    fn serve(&self, handlers: Handlers) {
        self.inner.serve(handlers);
    }
    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.inner.close().await;
        })
    }
}
