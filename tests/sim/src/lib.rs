//! The simulator: runs a whole cluster in one thread. One seed decides everything that happens, so
//! the same seed gives the same run.
//!
//! The product's own code runs: model, raft and its adapters, forwarding, barriers, sessions, and
//! the HTTP router, which is called as a function. Network, disks, clocks and randomness are
//! simulated.
//!
//! Example: what `sim --seed 7` does, with illustrative numbers.
//!
//! 1. [`run_config`] chooses the parameters: 3 nodes, a heartbeat every 62 ms, a snapshot after 45 entries. Each
//!    purpose has its own random generator, such as `Rng::for_purpose(7, "faults")`.
//! 2. [`world`] bootstraps the cluster and starts the clients. It then advances time in 1 ms steps: it
//!    injects due faults, delivers packets, and runs each node and then the [`clients`].
//! 3. At 2,310 ms, [`faults`] cuts the power of node 2. Its runtime ([`host`]) is dropped. Its [`disk`]
//!    keeps all synced writes and a random number of the others.
//! 4. At 2,340 ms, node 1 applies entry 120. The [`invariants`] inspect the disks directly: the entry must
//!    be synced on 2 of the 3. Otherwise the run fails with "committed is synced on a quorum". Other
//!    invariants compare state hashes, and the votes on disk and in messages.
//! 5. After 10 s, all faults are healed. The cluster must converge within 40 s, and the checkers verify the
//!    clients' history.
//!
//! Only the program `sim` (`src/bin/sim`) repeats a run bit for bit, because it also takes the
//! randomness and the clocks of its process from the seed.
mod clients;
pub mod clock;
mod disk;
mod endpoints;
mod faults;
mod host;
pub mod invariants;
mod ledger;
mod network;
pub mod panics;
mod peers;
mod processor;
mod record;
pub mod run_config;
mod runtime;
pub mod scenario;
pub mod script;
pub mod trace;
mod wire;
pub mod world;
