//! The network profile: one setting for the latency between nodes, from which all timeouts are derived.
//! `docs/guides/regions.md` lists the resulting values.
use clap::ValueEnum;
use raft::options::{LAN_ROUND_TRIP_MS, WAN_ROUND_TRIP_MS};
use serde::Deserialize;

/// The expected latency between nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Profile {
    /// In one region: round trips of up to 80 ms between two voters.
    #[default]
    Lan,
    /// On several continents: round trips of up to 250 ms.
    Wan,
}

impl Profile {
    /// Returns the longest round trip between two voters, in milliseconds.
    pub(crate) fn round_trip_ms(self) -> u64 {
        match self {
            Self::Lan => LAN_ROUND_TRIP_MS,
            Self::Wan => WAN_ROUND_TRIP_MS,
        }
    }

    /// Returns the time between two rounds of gossip. One round takes one and a half round trips.
    pub(crate) fn gossip_interval_ms(self) -> u64 {
        (4 * self.round_trip_ms()).max(500)
    }

    /// Returns the minimum time that `/readyz` waits for a quorum. A distant node needs two round trips to the
    /// leader and two from there to a majority, each with a lost packet.
    pub(crate) fn ready_timeout_ms_min(self) -> u64 {
        match self {
            Self::Lan => 0,
            Self::Wan => 12 * self.round_trip_ms(),
        }
    }
}
