//! What machines without a certificate send to the cluster port: packets, join requests with an
//! invented token, and requests that only members may make.
use std::net::Ipv4Addr;

use harness::rng::Rng;
use tokio::net::UdpSocket;
use transport::identity::CertificateRequest;
use transport::join::JoinRequest;

use crate::fuzz::frames::random_request;
use crate::fuzz::mutate::{mutate, noise};
use crate::fuzz::port::{Ports, Side, exchange};
use crate::fuzz::record::Record;

pub const PACKETS: &str = "packets";
pub const JOINS: &str = "joins";
pub const INTRUSIONS: &str = "intrusions";

/// Layout of join requests and responses, and the code that admits a node: see
/// `raft/transport/src/join.rs`.
const VERSION: u8 = 1;
const GRANTED: u8 = 0;
/// The size of a packet that fits through most networks.
const PACKET_BYTES: usize = 1_400;

/// A machine that is not a member.
pub struct UnauthenticatedPeer {
    socket: UdpSocket,
    /// The valid first packet of a handshake.
    packet: Vec<u8>,
    /// A request that is valid except for its token.
    request: JoinRequest,
}

impl UnauthenticatedPeer {
    /// # Panics
    /// When the system gives no socket or key.
    pub async fn new(ports: &Ports) -> Self {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await;
        Self {
            socket: socket.expect("a free port"),
            packet: ports.first_packet().await,
            request: JoinRequest {
                secret: [0; 32],
                csr: CertificateRequest::generate().expect("a key").csr,
                incarnation: [1; 16],
                zone: "zone".to_owned(),
                request: [2; 16],
                level: u32::MAX,
            },
        }
    }

    /// Sends random input to one of the nodes.
    pub async fn send(&self, ports: &Ports, record: &Record, rng: &mut Rng) {
        match rng.below(4) {
            0 | 1 => self.send_packets(ports, record, rng).await,
            2 => self.request_join(ports, record, rng).await,
            _ => intrude(ports, record, rng).await,
        }
    }

    async fn send_packets(&self, ports: &Ports, record: &Record, rng: &mut Rng) {
        for _ in 0..rng.between(1, 20) {
            let mut packet = self.packet.clone();
            match rng.below(4) {
                0 => packet = noise(PACKET_BYTES, rng),
                // Repeats the first packet unchanged.
                1 => {}
                _ => mutate(&mut packet, rng),
            }
            record.sent(PACKETS, &packet);
            // A packet that cannot be sent counts as lost.
            let _ = self.socket.send_to(&packet, ports.any(rng)).await;
        }
    }

    async fn request_join(&self, ports: &Ports, record: &Record, rng: &mut Rng) {
        let mut message = vec![VERSION];
        let request = postcard::to_vec(&self.request).expect("a join request is plain data");
        message.extend(request);
        if rng.in_thousand(700) {
            mutate(&mut message, rng);
        }
        record.sent(JOINS, &message);
        let Some(connection) = ports.connect(Side::Joining, ports.any(rng)).await else {
            return;
        };
        let response = exchange(&connection, &message).await.unwrap_or_default();
        connection.close(0_u32.into(), b"");
        if response.starts_with(&[VERSION, GRANTED]) {
            record.fault("a node without a token was admitted to the cluster".to_owned());
        } else if !response.is_empty() {
            record.record_response(JOINS);
        }
    }
}

/// Sends a request that only members may make.
async fn intrude(ports: &Ports, record: &Record, rng: &mut Rng) {
    let request = random_request(rng);
    record.sent(INTRUSIONS, &request);
    let Some(connection) = ports
        .connect(Side::UnauthenticatedPeer, ports.any(rng))
        .await
    else {
        return;
    };
    let response = exchange(&connection, &request).await.unwrap_or_default();
    if !response.is_empty() {
        let reported = response.escape_ascii();
        record.fault(format!(
            "a peer without a certificate got a response: {reported}"
        ));
    } else if connection.close_reason().is_some() {
        record.record_response(INTRUSIONS);
    }
    connection.close(0_u32.into(), b"");
}
