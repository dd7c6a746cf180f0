//! The profile of a cluster: one setting says how far apart the nodes are, and all times follow from that.
//! `docs/guides/regions.md` has the resulting table.
use clap::ValueEnum;
use raft::options::{LAN_ROUND_TRIP_MS, WAN_ROUND_TRIP_MS};
use serde::Deserialize;

/// How far apart the nodes are.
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

    /// Returns how long `/readyz` waits for a quorum at least: a node that is far from the leader cannot answer
    /// sooner. That takes two round trips to the leader and two from there to a majority, each with a lost
    /// packet.
    pub(crate) fn ready_timeout_ms_min(self) -> u64 {
        match self {
            Self::Lan => 0,
            Self::Wan => 12 * self.round_trip_ms(),
        }
    }
}
