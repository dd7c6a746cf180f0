//! The UDP socket under a node's QUIC endpoint. Unlike quinn's own, it chooses the local address of outgoing
//! connections, and handles datagrams that exceed the MTU of the interface.
use std::collections::HashMap;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt as _};
use parking_lot::{Mutex, RwLock};
use quinn::udp::{RecvMeta, Transmit, UdpSocketState};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::time::Instant;

use crate::network::PeerId;
use crate::socket::{self, DATAGRAM_BYTES_MIN, MtuTooLow};

/// An MTU that is too low is reported for this long after a datagram has failed.
const MTU_REPORT_TIME: Duration = Duration::from_secs(30);
/// Shorter batches are sent datagram by datagram. Some hosts corrupt batches (UDP segmentation offload). Single writes
/// then still pass, and so do transfers on short links, whose congestion window falls below this size.
const BATCH_DATAGRAMS_MIN: usize = 8;
/// At most one error of sending is logged in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct QuicSocket {
    io: UdpSocket,
    state: UdpSocketState,
    /// The peers that have dialled another local address than the kernel would send from: the source address of each,
    /// and that local address. quinn sends with a connection locked, so never call quinn while holding this lock.
    return_paths: RwLock<HashMap<PeerId, (SocketAddr, IpAddr)>>,
    low_mtu: Mutex<Option<(Instant, MtuTooLow)>>,
    last_logged: Mutex<Option<Instant>>,
}

impl QuicSocket {
    pub(crate) fn new(socket: std::net::UdpSocket) -> io::Result<Self> {
        Ok(Self {
            state: UdpSocketState::new((&socket).into())?,
            io: UdpSocket::from_std(socket)?,
            return_paths: RwLock::default(),
            low_mtu: Mutex::default(),
            last_logged: Mutex::default(),
        })
    }

    /// Sends to `remote` from the `local` address that it dialled, on outgoing connections
    /// too. Its NAT or firewall drops packets from the other addresses of this machine.
    pub(crate) fn set_return_path(&self, peer: PeerId, remote: SocketAddr, local: Option<IpAddr>) {
        let default = socket::source_towards(remote).ok();
        let mut paths = self.return_paths.write();
        paths.retain(|id, (source, _)| *id != peer && *source != remote);
        if let Some(local) = local
            && Some(local.to_canonical()) != default
        {
            paths.insert(peer, (remote, local));
        }
    }

    /// Returns the error if an interface has recently been unable to send a datagram of the size that QUIC requires.
    pub(crate) fn low_mtu(&self) -> Option<MtuTooLow> {
        let (failed, error) = (*self.low_mtu.lock())?;
        (failed.elapsed() < MTU_REPORT_TIME).then_some(error)
    }

    fn send_on_return_path(&self, transmit: &Transmit) -> io::Result<()> {
        let paths = self.return_paths.read();
        let path = paths
            .values()
            .find(|it| it.0 == transmit.destination)
            .copied();
        drop(paths);
        let (None, Some((_, local))) = (transmit.src_ip, path) else {
            return self.send(transmit);
        };
        let mut from_local = transmit.clone();
        from_local.src_ip = Some(local);
        match self.send(&from_local) {
            Err(error)
                if error.kind() == io::ErrorKind::WouldBlock || socket::is_too_large(&error) =>
            {
                Err(error)
            }
            // A floating address has moved to another machine.
            Err(_) if !socket::is_own(local.to_canonical()) => {
                self.return_paths.write().retain(|_, path| path.1 != local);
                self.send(transmit)
            }
            sent => sent,
        }
    }

    fn send(&self, transmit: &Transmit) -> io::Result<()> {
        let send = || self.state.try_send((&self.io).into(), transmit);
        self.io.try_io(Interest::WRITABLE, send)
    }

    fn log(&self, destination: SocketAddr, error: &dyn std::error::Error) {
        let mut last_logged = self.last_logged.lock();
        if last_logged.is_none_or(|it| it.elapsed() >= LOG_INTERVAL) {
            *last_logged = Some(Instant::now());
            tracing::warn!(%destination, %error, "could not send a packet");
        }
    }

    /// The kernel rejects a batch as a whole, also its last datagram, which may be small enough. quinn lowers its
    /// packet size only after losses that include no small packet, so that one is sent separately.
    fn on_too_large(&self, transmit: &Transmit) -> io::Result<()> {
        let size = transmit.segment_size.unwrap_or(transmit.contents.len());
        if size <= DATAGRAM_BYTES_MIN {
            let error = MtuTooLow::towards(transmit.destination);
            *self.low_mtu.lock() = Some((Instant::now(), error));
            self.log(transmit.destination, &error);
        }
        match transmit.contents.chunks_exact(size).remainder() {
            [] => Ok(()),
            last => self.send_part(transmit, last),
        }
    }

    /// Sends one `datagram` of a batch.
    fn send_part(&self, batch: &Transmit, datagram: &[u8]) -> io::Result<()> {
        let mut single = batch.clone();
        single.contents = datagram;
        single.segment_size = None;
        self.try_send(&single)
    }
}

impl AsyncUdpSocket for QuicSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        let events = stream::unfold(self, |socket| async move {
            Some((socket.io.writable().await, socket))
        });
        Box::pin(Writable(Mutex::new(events.boxed())))
    }

    /// Fails only if the socket would block. For QUIC, any other error is a lost packet.
    fn try_send(&self, transmit: &Transmit) -> io::Result<()> {
        if let Some(size) = transmit.segment_size
            && transmit.contents.len() < size * BATCH_DATAGRAMS_MIN
        {
            // If the socket blocks halfway, quinn repeats the batch, and the peer drops the duplicates.
            let mut datagrams = transmit.contents.chunks(size);
            return datagrams.try_for_each(|datagram| self.send_part(transmit, datagram));
        }
        match self.send_on_return_path(transmit) {
            Err(error) if socket::is_too_large(&error) => self.on_too_large(transmit),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                self.log(transmit.destination, &error);
                Ok(())
            }
            sent => sent,
        }
    }

    fn poll_recv(
        &self,
        context: &mut Context,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.io.poll_recv_ready(context))?;
            let receive = || self.state.recv((&self.io).into(), buffers, meta);
            // An error concerns one datagram, and would close the whole endpoint.
            if let Ok(count) = self.io.try_io(Interest::READABLE, receive) {
                return Poll::Ready(Ok(count));
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.io.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.state.max_gso_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.state.gro_segments()
    }

    fn may_fragment(&self) -> bool {
        self.state.may_fragment()
    }
}

/// Wakes one connection when the socket is writable. tokio's `poll_send_ready` would wake only its last caller.
struct Writable(Mutex<BoxStream<'static, io::Result<()>>>);

impl UdpPoller for Writable {
    fn poll_writable(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<io::Result<()>> {
        let event = ready!(self.0.get_mut().poll_next_unpin(context));
        Poll::Ready(event.expect("the stream has no end"))
    }
}

impl std::fmt::Debug for Writable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Writable")
    }
}
