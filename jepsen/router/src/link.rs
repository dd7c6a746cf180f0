//! The settings of a directed link, and the counts of its packets.
use std::time::Duration;

/// What happens to the packets of one directed link. The default is a perfect wire.
///
/// Probabilities are between 0 and 1, independent for each packet.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Link {
    /// New packets are dropped. Packets in progress still arrive.
    pub is_cut: bool,
    pub delay: Duration,
    /// The delay of a packet is uniform between `delay - jitter` and `delay + jitter`. Packets keep
    /// their order, as in a slow queue.
    pub jitter: Duration,
    pub loss: f64,
    /// Probability that a packet arrives twice.
    pub duplicate: f64,
    /// Probability that a packet is held back for some milliseconds, so that later ones overtake
    /// it.
    pub reorder: f64,
    /// In bytes a second, IP headers included. A packet that would wait longer than half a second
    /// is dropped.
    pub bytes_per_second: Option<u64>,
    /// Larger packets are dropped silently, as if ICMP were filtered. In bytes, IP header included.
    pub largest_packet: Option<usize>,
}

/// What happened on one directed link since the network was made.
///
/// At rest `delivered + cut + lost + oversized + overflowed == sent + duplicated`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Packets that came from the sender.
    pub sent: u64,
    /// Packets that the receiver's device took, copies included.
    pub delivered: u64,
    pub cut: u64,
    pub lost: u64,
    /// Packets and copies that had to wait, without those in `reordered`.
    pub delayed: u64,
    pub duplicated: u64,
    /// Packets held back.
    pub reordered: u64,
    pub oversized: u64,
    /// Dropped because too many bytes were waiting, or because the receiver's device took no more.
    pub overflowed: u64,
}
