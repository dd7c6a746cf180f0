//! The link from one node to another, in one direction.
use harness::rng::Rng;

/// Whether a link is cut, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Cut {
    #[default]
    No,
    /// Packets are lost without an error.
    Silent,
    /// Packets wait until the link is healed: the connection outlives the cut, and the kernel goes
    /// on sending.
    Holding,
    /// New requests fail, and packets on their way are lost.
    Rejecting,
}

/// The delays and errors of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) cut: Cut,
    pub(crate) delay_ms: u64,
    pub(crate) jitter_ms: u64,
    /// Packets in a thousand that are lost and sent again after a while.
    pub(crate) losses: u64,
    /// Requests in a thousand on which the connection breaks.
    pub(crate) breaks: u64,
}

/// Time until a lost packet is sent again.
const AGAIN_MS: (u64, u64) = (20, 250);

impl Link {
    pub(super) fn takes_ms(&self, rng: &mut Rng) -> u64 {
        let again = if rng.in_thousand(self.losses) {
            rng.between(AGAIN_MS.0, AGAIN_MS.1)
        } else {
            0
        };
        // At least 1 ms: what a node sends in one turn arrives in a later one.
        (self.delay_ms + rng.below(self.jitter_ms + 1) + again).max(1)
    }
}
