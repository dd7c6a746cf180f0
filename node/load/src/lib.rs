//! A load generator for any server that implements the Douyin contract. It reports throughput and latency.
//!
//! It uses only the public HTTP API and depends on no other crate of the product.
//! - [`world`]: the users and videos that requests refer to
//! - [`scenario`]: the operations
//! - [`mod@drive`]: closed-loop and open-loop scheduling
//! - [`record`]: latency histograms
//! - [`stats`]: the results
pub mod client;
pub mod cpu;
pub mod drive;
pub mod error;
mod liked;
mod record;
pub mod rng;
pub mod scenario;
mod schedule;
pub mod stats;
mod timer;
pub mod work;
mod worker;
pub mod world;

pub use crate::client::Node;
pub use crate::drive::{Moment, Pace, Plan, Until, drive};
pub use crate::error::LoadError;
pub use crate::liked::Liked;
pub use crate::scenario::Scenario;
pub use crate::stats::Stats;
pub use crate::work::{Api, Work};
pub use crate::world::{CLIP, Progress, Sizes, User, Video, World};
