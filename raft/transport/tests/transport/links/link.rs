//! One direction of a link in virtual time: a bottleneck with a queue, followed by loss and delay.
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use quinn_proto::EcnCodepoint;

/// The headers of IPv4 and UDP.
pub(super) const HEADER_BYTES: usize = 28;

/// The properties of a link. `table.txt` describes them.
#[derive(Clone, Copy, Default)]
pub(super) struct Shape {
    pub(super) bytes_per_second: f64,
    pub(super) delay: Duration,
    pub(super) jitter: Duration,
    pub(super) reordering: Duration,
    /// From 0 to 1.
    pub(super) loss: f64,
    pub(super) burst: Duration,
    pub(super) queue: Duration,
    pub(super) is_policed: bool,
    pub(super) marks_after: Option<Duration>,
    pub(super) mtu: usize,
}

pub(super) struct Packet {
    /// The index of its connection.
    pub(super) flow: usize,
    pub(super) ecn: Option<EcnCodepoint>,
    pub(super) payload: BytesMut,
}

pub(super) struct Link {
    pub(super) shape: Shape,
    /// Packets that reached the bottleneck.
    pub(super) offered: u32,
    /// Those of them for which it had no room.
    pub(super) dropped: u32,
    /// By time of arrival, then in the order of sending.
    in_flight: BTreeMap<(Instant, u32), Packet>,
    busy_until: Instant,
    last_arrival: Instant,
    is_losing: bool,
    burst_ends: Instant,
    random_state: u64,
}

impl Link {
    pub(super) fn new(now: Instant, seed: u64) -> Self {
        Self {
            shape: Shape::default(),
            offered: 0,
            dropped: 0,
            in_flight: BTreeMap::new(),
            busy_until: now,
            last_arrival: now,
            is_losing: false,
            burst_ends: now,
            random_state: seed,
        }
    }

    pub(super) fn send(&mut self, now: Instant, mut packet: Packet) {
        let shape = self.shape;
        let bytes = packet.payload.len() + HEADER_BYTES;
        if bytes > shape.mtu {
            return;
        }
        self.offered += 1;
        let wait = self.busy_until - now;
        if wait > shape.queue {
            self.dropped += 1;
            return;
        }
        if shape.marks_after.is_some_and(|limit| wait > limit) {
            packet.ecn = packet.ecn.and(Some(EcnCodepoint::Ce));
        }
        let transmission = Duration::from_secs_f64(bytes as f64 / shape.bytes_per_second);
        self.busy_until = now + wait + transmission;
        let departure = match shape.is_policed {
            true => now,
            false => self.busy_until,
        };
        if departure >= self.burst_ends {
            self.burst_ends = departure + shape.burst;
            self.is_losing = self.random() < shape.loss;
        }
        if self.is_losing {
            return;
        }
        let delay = shape.delay + shape.jitter.mul_f64(self.random());
        self.last_arrival = self.last_arrival.max(departure + delay);
        let arrival = self.last_arrival + shape.reordering.mul_f64(self.random());
        self.in_flight.insert((arrival, self.offered), packet);
    }

    pub(super) fn next_arrival(&self) -> Option<Instant> {
        self.in_flight.first_key_value().map(|(key, _)| key.0)
    }

    pub(super) fn receive(&mut self, now: Instant) -> Option<Packet> {
        let first = self.in_flight.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    /// Returns a number from 0 to 1, from Knuth's linear congruential generator for MMIX.
    fn random(&mut self) -> f64 {
        let product = self.random_state.wrapping_mul(6_364_136_223_846_793_005);
        self.random_state = product.wrapping_add(1_442_695_040_888_963_407);
        self.random_state as f64 / u64::MAX as f64
    }
}
