//! An embedded S3 server that stores objects in one directory, with the real protocol and request signatures.
//!
//! Demos, single machines and tests use it, so the bucket client is the same everywhere. `s3s` implements the protocol
//! and `s3s-fs` stores the files. This crate adds durability before each response ([`Disk`]), idempotent retries, and
//! cleanup after a crash. Tests can inject faults with [`FaultInjector`].

mod clean;
mod disk;
mod durable;
mod faults;
mod object_paths;
mod server;
mod unfinished;

pub use disk::{Disk, SystemDisk};
pub use faults::{FaultInjector, InjectedFault};
pub use server::{Error, Options, Server};
