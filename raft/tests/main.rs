//! Tests of a replica's guarantees, on whole clusters in one process. All tests are one binary that
//! sees the private parts of the crate: openraft's own test suite runs on the adapters, and the
//! codec's bytes are compared with fixed ones.
mod candidates;
mod clocks;
mod codec;
mod distance;
mod durability;
mod faults;
mod flapping;
mod full_disk;
mod grey_failures;
mod leadership;
mod learners;
mod lease_paths;
mod leases;
mod levels;
mod long_links;
mod many_sessions;
mod members;
mod on_disk;
mod reading;
mod rebootstrap;
mod replication;
mod slow_leader;
mod snapshots;
mod stale_copies;
mod stale_plans;
mod subscriber;
mod suite;
pub(crate) mod support;
mod write_cost;
mod zones;
