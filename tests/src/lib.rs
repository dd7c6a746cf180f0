//! Tests of the built binary: real processes, sockets and disks, and real kills.
//!
//! The package `harness` starts processes, sends requests like existing apps, and waits for conditions with
//! a deadline. [`cluster`] uses it to build a cluster for a test. [`fuzz`] fuzzes such a cluster.
//!
//! Two modules need no processes: [`model_runs`] tests the state machine alone, and [`disk_runs`] the
//! storage engines below it. The package `sim` simulates a whole cluster.
pub mod cluster;
pub mod corruption;
pub mod disk_runs;
pub mod fuzz;
pub mod model_runs;
pub mod peer;
pub mod process;
pub mod processors;
