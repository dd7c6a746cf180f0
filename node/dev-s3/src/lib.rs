//! An S3 server inside this binary, with the real protocol and real signatures. It stores objects in
//! one directory.
//!
//! It serves demos, single machines and tests, so the code that talks to a bucket is the same
//! everywhere. The crate `s3s` implements the protocol and the signatures, and `s3s-fs` stores the
//! files. This crate adds what is missing there: it answers only when the bytes are on the disk
//! ([`Disk`]), it gives a repeated request the same answer, and it removes leftovers. With
//! [`FaultInjector`], tests can make the server misbehave.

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
