//! Cluster membership: membership changes, placement of voters and the leader, and health checks.
pub(crate) mod change;
pub(crate) mod health;
pub mod leader_placement;
pub(crate) mod maintenance;
pub mod member_survey;
pub(crate) mod membership;
pub(crate) mod old_builds;
pub(crate) mod pacing;
pub mod plan;
pub mod role_reason;
pub mod round_trips;
pub(crate) mod voter_check;
pub(crate) mod zone_spread;
