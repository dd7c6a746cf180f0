//! The simulator: runs a whole cluster in one thread. One seed decides everything that happens, so
//! the same seed gives the same run.
//!
//! The product's own code runs: model, raft and its adapters, forwarding, barriers, sessions, and
//! the HTTP router, which is called as a function. Network, disks, clocks and randomness are
//! simulated.
//!
//! Example: what `sim --seed 7` does, with invented figures.
//!
//! 1. [`shape`] draws the run: 3 nodes, a heartbeat every 62 ms, a snapshot after 45 entries. Each
//!    purpose gets its own random generator, such as `Rng::for_purpose(7, "faults")`.
//! 2. [`world`] founds the cluster and starts the clients. Then it moves the time forward by 1 ms
//!    at a time: it causes due faults, delivers packets, and runs each node, then the [`clients`].
//! 3. At 2,310 ms [`faults`] draws a power cut for node 2. Its runtime ([`host`]) is dropped. Its
//!    [`disk`] keeps all synced writes, and a random number of the others.
//! 4. At 2,340 ms node 1 applies entry 120. The [`invariants`] do not ask the nodes whether that is
//!    right. They look at the disks: entry 120 must be synced on 2 of the 3. If it is on node 1
//!    only, the run ends with "committed is synced on a quorum". Other invariants compare the
//!    nodes' states by hash, and the votes on disks and in messages.
//! 5. After 10 s all faults end. The cluster must converge within 40 s, and checkers judge what the
//!    clients wrote and read.
//!
//! Only the program `sim` (`src/bin/sim`) repeats a run bit for bit, because it also takes the
//! randomness and the clocks of its process from the seed.
mod clients;
pub mod clock;
mod disk;
mod doors;
mod faults;
mod host;
pub mod invariants;
mod ledger;
mod network;
pub mod panics;
mod record;
mod seams;
pub mod shape;
pub mod trace;
mod wire;
pub mod world;
