//! Links with limited bandwidth.
use std::collections::VecDeque;

use bytes::Bytes;
use transport::network::TrafficClass;

use super::{Inner, Load, Net, Packet};

/// The approximate size of the IP, UDP and QUIC headers of a message.
const HEADER_BYTES: usize = 60;

/// The send queue of one link. It is bounded by the senders' limits on requests in flight.
pub(super) struct Throttle {
    bytes_per_ms: usize,
    /// Packets with their unsent bytes. As in the real transport, each traffic class overtakes the later ones.
    queues: [VecDeque<(usize, Packet)>; 4],
}

impl Throttle {
    pub(super) fn push(&mut self, packet: Packet) {
        let (bytes, class) = match &packet.load {
            Load::Request { service, body, .. } => (body.len(), service.class),
            Load::HttpResponse { outcome, class, .. } => {
                (outcome.iter().flatten().map(Bytes::len).sum(), *class)
            }
            Load::Head { head, .. } => (head.len(), TrafficClass::Bulk),
            Load::Chunk { chunk, .. } => (chunk.as_ref().map_or(0, Bytes::len), TrafficClass::Bulk),
            Load::Abort { .. } => (0, TrafficClass::Bulk),
        };
        self.queues[class as usize].push_back((HEADER_BYTES + bytes, packet));
    }

    /// Moves the packets that `bytes` complete to `sent`.
    fn send(&mut self, mut bytes: usize, sent: &mut Vec<Packet>) {
        for queue in &mut self.queues {
            while let Some((unsent, packet)) = queue.pop_front() {
                if unsent > bytes {
                    return queue.push_front((unsent - bytes, packet));
                }
                bytes -= unsent;
                sent.push(packet);
            }
        }
    }
}

impl Net {
    /// Limits a link until [`Net::heal`].
    pub(crate) fn throttle(&self, from: u64, to: u64, bytes_per_ms: usize) {
        let throttle = Throttle {
            bytes_per_ms,
            queues: Default::default(),
        };
        self.lock().throttles.insert((from, to), throttle);
    }
}

impl Inner {
    /// Sends what the throttled links can send in `ms` milliseconds.
    pub(super) fn send_throttled(&mut self, ms: usize) {
        let mut sent = Vec::new();
        for throttle in self.throttles.values_mut() {
            throttle.send(throttle.bytes_per_ms.saturating_mul(ms), &mut sent);
        }
        for packet in sent {
            self.transmit(packet);
        }
    }
}
