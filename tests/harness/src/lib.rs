//! Shared code for the programs that run the built binary: the black-box tests, the benchmark, `jepsen` and
//! the demo.
//!
//! It uses only the binary's command line and HTTP interfaces, and depends on no product crate.
pub mod client;
pub mod clip;
pub mod clock;
pub mod cluster;
pub mod ports;
pub mod preload;
pub mod process;
pub mod retry;
pub mod rng;
pub mod tier;
pub mod viewers;
pub mod wait;
