//! One QUIC connection between two quinn-proto endpoints. It carries regular messages, and optionally a transfer.
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn_proto::{
    ClientConfig, Connection, ConnectionHandle, DatagramEvent, Dir, Endpoint, Event, ServerConfig,
    Side, StreamId, TransportConfig, WriteError,
};
use rustls::RootCertStore;
use rustls::pki_types::PrivatePkcs8KeyDer;

use super::link::{Link, Packet};

const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7001);
const NAME: &str = "receiver";
const MESSAGE_BYTES: usize = 1_500;
const MESSAGE_INTERVAL: Duration = Duration::from_millis(100);
/// As in quinn.
const BATCH_PACKETS: usize = 10;
static ZEROS: [u8; 1 << 20] = [0; 1 << 20];

pub(super) struct Flow {
    /// Bytes of the transfer that are not yet written.
    pub(super) unwritten: usize,
    /// Bytes of the transfer that have arrived, in order.
    pub(super) received: usize,
    pub(super) is_silent: bool,
    /// The sender, which dials, and the receiver.
    hosts: [Host; 2],
    /// `None` during the handshake.
    next_message: Option<Instant>,
    /// When each message that has not yet arrived was written.
    pending: VecDeque<Instant>,
    /// The received part of the first of them.
    partial_bytes: usize,
    delays: Vec<Duration>,
}

impl Flow {
    pub(super) fn new(
        index: usize,
        now: Instant,
        [sender, receiver]: [Arc<TransportConfig>; 2],
    ) -> Self {
        let (client, server) = configs(sender, receiver);
        let mut sender = Host::new(index, None);
        let dialled = sender.endpoint.connect(now, client, ADDRESS, NAME);
        sender.connection = Some(dialled.unwrap().1);
        Self {
            unwritten: 0,
            received: 0,
            is_silent: false,
            hosts: [sender, Host::new(index, Some(server))],
            next_message: None,
            pending: VecDeque::new(),
            partial_bytes: 0,
            delays: Vec::new(),
        }
    }

    /// Delivers a packet from the link with this index.
    pub(super) fn receive(&mut self, now: Instant, link: usize, packet: Packet) {
        self.hosts[1 - link].receive(now, packet);
    }

    /// Does what is due, and returns when to call it again. `links[0]` leads to the receiver.
    ///
    /// # Errors
    /// When the connection is lost.
    pub(super) fn step(&mut self, now: Instant, links: &mut [Link; 2]) -> Result<Instant, String> {
        self.write(now);
        self.read(now);
        let mut next = self.next_message.unwrap_or(now + MESSAGE_INTERVAL);
        for (host, link) in self.hosts.iter_mut().zip(links) {
            next = next.min(host.step(now, link)?.unwrap_or(next));
        }
        Ok(next)
    }

    /// Returns the sorted delays of the messages since the last call, including those that are still on their way.
    pub(super) fn take_delays(&mut self, now: Instant) -> Vec<Duration> {
        let mut delays = std::mem::take(&mut self.delays);
        delays.extend(self.pending.iter().map(|written| now - *written));
        delays.sort();
        delays
    }

    fn write(&mut self, now: Instant) {
        let connection = self.hosts[0].connection.as_mut().unwrap();
        if connection.is_handshaking() {
            return;
        }
        let [messages, transfer] = streams();
        if self.next_message.is_none() {
            for stream in [messages, transfer] {
                assert_eq!(connection.streams().open(Dir::Uni), Some(stream));
            }
            connection.send_stream(messages).set_priority(1).unwrap();
        }
        if self.next_message.is_none_or(|due| due <= now) {
            self.next_message = Some(now + MESSAGE_INTERVAL);
            if !self.is_silent {
                assert_eq!(write(connection, messages, MESSAGE_BYTES), MESSAGE_BYTES);
                self.pending.push_back(now);
            }
        }
        self.unwritten -= write(connection, transfer, self.unwritten);
    }

    fn read(&mut self, now: Instant) {
        let Some(connection) = &mut self.hosts[1].connection else {
            return;
        };
        let [messages, transfer] = streams();
        self.received += read(connection, transfer);
        self.partial_bytes += read(connection, messages);
        let arrived = self.pending.drain(..self.partial_bytes / MESSAGE_BYTES);
        self.delays.extend(arrived.map(|written| now - written));
        self.partial_bytes %= MESSAGE_BYTES;
    }
}

/// An endpoint with at most one connection.
struct Host {
    flow: usize,
    endpoint: Endpoint,
    connection: Option<Connection>,
}

impl Host {
    fn new(flow: usize, server: Option<ServerConfig>) -> Self {
        Self {
            flow,
            endpoint: Endpoint::new(Arc::default(), server.map(Arc::new), true, Some([0; 32])),
            connection: None,
        }
    }

    fn receive(&mut self, now: Instant, packet: Packet) {
        let mut response = Vec::new();
        let Packet { ecn, payload, .. } = packet;
        let endpoint = &mut self.endpoint;
        match endpoint.handle(now, ADDRESS, None, ecn, payload, &mut response) {
            Some(DatagramEvent::NewConnection(incoming)) => {
                let accepted = endpoint.accept(incoming, now, &mut response, None);
                self.connection = Some(accepted.unwrap().1);
            }
            Some(DatagramEvent::ConnectionEvent(_, event)) => {
                self.connection.as_mut().unwrap().handle_event(event);
            }
            Some(DatagramEvent::Response(_)) | None => {}
        }
    }

    fn step(&mut self, now: Instant, link: &mut Link) -> Result<Option<Instant>, String> {
        let Some(connection) = &mut self.connection else {
            return Ok(None);
        };
        connection.handle_timeout(now);
        while let Some(event) = connection.poll_endpoint_events() {
            if let Some(event) = self.endpoint.handle_event(ConnectionHandle(0), event) {
                connection.handle_event(event);
            }
        }
        while let Some(event) = connection.poll() {
            if let Event::ConnectionLost { reason } = event {
                return Err(format!("the connection was lost: {reason}"));
            }
        }
        let mut batch = Vec::new();
        while let Some(transmit) = connection.poll_transmit(now, BATCH_PACKETS, &mut batch) {
            for payload in batch.chunks(transmit.segment_size.unwrap_or(transmit.size)) {
                let packet = Packet {
                    flow: self.flow,
                    ecn: transmit.ecn,
                    payload: payload.into(),
                };
                link.send(now, packet);
            }
            batch.clear();
        }
        Ok(connection.poll_timeout())
    }
}

/// Returns the streams of the messages and of the transfer.
fn streams() -> [StreamId; 2] {
    [0, 1].map(|index| StreamId::new(Side::Client, Dir::Uni, index))
}

/// Writes up to `bytes`, and returns how many flow control allowed.
fn write(connection: &mut Connection, stream: StreamId, bytes: usize) -> usize {
    if bytes == 0 {
        return 0;
    }
    let chunk = Bytes::from_static(&ZEROS[..bytes.min(ZEROS.len())]);
    match connection.send_stream(stream).write_chunks(&mut [chunk]) {
        Err(WriteError::Blocked) => 0,
        written => written.unwrap().bytes,
    }
}

/// Discards the bytes that have arrived in order, and returns their number.
fn read(connection: &mut Connection, stream: StreamId) -> usize {
    let mut stream = connection.recv_stream(stream);
    let mut chunks = stream.read(true).unwrap();
    let mut bytes = 0;
    while let Ok(Some(chunk)) = chunks.next(usize::MAX) {
        bytes += chunk.bytes.len();
    }
    bytes
}

/// Unlike those of nodes, this certificate and its signatures have a fixed length, so every run has the same packets.
fn configs(
    sender: Arc<TransportConfig>,
    receiver: Arc<TransportConfig>,
) -> (ClientConfig, ServerConfig) {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    let mut parameters = rcgen::CertificateParams::new([NAME.to_owned()]).unwrap();
    parameters.serial_number = Some(1.into());
    let certificate = parameters.self_signed(&key).unwrap().der().clone();
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone()).unwrap();
    let mut client = ClientConfig::with_root_certificates(Arc::new(roots)).unwrap();
    client.transport_config(sender);
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let mut server = ServerConfig::with_single_cert(vec![certificate], key.into()).unwrap();
    server.transport_config(receiver);
    (client, server)
}
