//! What all programs share that start the built binary and judge it from outside: the black-box
//! tests, the bench, `jepsen` and the demo.
//!
//! The package knows the binary's command line and HTTP interfaces, and no crate of the product.
pub mod client;
pub mod clock;
pub mod cluster;
pub mod ports;
pub mod preload;
pub mod process;
pub mod rng;
pub mod tier;
pub mod wait;
