//! Tests of the built binary: real processes, sockets and disks, and real kills.
//!
//! The package `harness` starts processes, sends requests like existing apps, and waits for
//! conditions with a deadline, never for a fixed time. [`cluster`] puts them together to a cluster
//! for a test. [`hostile`] sends bad input to one.
//!
//! Two modules need no processes: [`model_runs`] tests the state machine alone, and [`disk_runs`] the
//! storage engines below it. The package `sim` simulates a whole cluster.
pub mod cluster;
pub mod concurrency;
pub mod damage;
pub mod disk_runs;
pub mod hostile;
pub mod model_runs;
pub mod process;
pub mod processors;
