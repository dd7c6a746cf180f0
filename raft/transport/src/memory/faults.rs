//! The faults of one node's network. Unlike those of a [`Link`](super::Link), they end when the node restarts.
use std::collections::HashMap;
use std::time::Duration;

use super::{MemoryNetwork, lost};
use crate::network::{Error, PacketCounts, PeerId, Service, TrafficClass};

const PACKET_BYTES: u64 = 1_200;
/// The increment of the SplitMix64 generator.
const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// What [`MemoryNetwork::faults`] lets a test change and observe.
#[derive(Default)]
pub struct Faults {
    /// A service, and the percentage of its responses that are lost after the request was executed.
    pub response_loss: Option<(Service, u64)>,
    pub lost_responses: u64,
    /// The id that the node gives as its own. Its peers still see the true sender.
    pub claimed_id: Option<PeerId>,
    /// If set, the next message clears it and panics in the sending task.
    pub panics_once: bool,
    delays: HashMap<(PeerId, TrafficClass), Duration>,
    packet_loss_percent: u64,
    sent_packets: HashMap<PeerId, u64>,
    rolls: u64,
}

impl Faults {
    pub(super) fn packets(&self, peer: PeerId) -> PacketCounts {
        let sent = self.sent_packets.get(&peer).copied().unwrap_or(0);
        let lost = sent * self.packet_loss_percent / 100;
        PacketCounts { sent, lost }
    }
}

impl MemoryNetwork {
    /// Delays the requests of one class to `peer`, without changing the link's round trip.
    pub fn delay(&self, peer: PeerId, class: TrafficClass, delay: Duration) {
        self.faults().delays.insert((peer, class), delay);
    }

    /// Counts this share of further packets as lost, without delaying them.
    pub fn report_packet_loss(&self, percent: u64) {
        let mut faults = self.faults();
        faults.sent_packets.clear();
        faults.packet_loss_percent = percent;
    }

    /// Counts the packets of a request, and waits for its delay. Returns the rest of `timeout`.
    pub(super) async fn depart(
        &self,
        peer: PeerId,
        class: TrafficClass,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Duration, Error> {
        *self.faults().sent_packets.entry(peer).or_default() += 1 + bytes as u64 / PACKET_BYTES;
        let Some(delay) = self.faults().delays.get(&(peer, class)).copied() else {
            return Ok(timeout);
        };
        tokio::time::sleep(delay.min(timeout)).await;
        timeout.checked_sub(delay).ok_or_else(|| lost(peer))
    }

    /// Decides whether a response is lost. The choices follow from the node's id.
    pub(super) fn loses_response(&self, service: Service) -> bool {
        let mut faults = self.faults();
        let Some((_, percent)) = faults.response_loss.filter(|(lossy, _)| *lossy == service) else {
            return false;
        };
        faults.rolls += 1;
        let state = faults
            .rolls
            .wrapping_add(self.node.peer.0)
            .wrapping_mul(GAMMA);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let is_lost = (mixed ^ (mixed >> 27)) % 100 < percent;
        faults.lost_responses += u64::from(is_lost);
        is_lost
    }
}
