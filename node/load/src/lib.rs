//! Puts load on any server of the client contract and reports rates and latencies.
//!
//! This crate knows the public HTTP API and no crate of the product, so any client could measure
//! the same. Where to read on:
//! - [`world`]: the users and videos that requests are about;
//! - [`scenario`]: what one operation is;
//! - [`mod@drive`]: how operations are started (closed or open loop);
//! - [`record`]: how latencies are stored;
//! - [`figures`]: the result.
mod alarm;
pub mod client;
pub mod cpu;
pub mod drive;
pub mod figures;
mod liked;
mod record;
pub mod rng;
pub mod scenario;
mod schedule;
mod shift;
pub mod trouble;
pub mod work;
pub mod world;

pub use crate::client::Node;
pub use crate::drive::{Moment, Pace, Plan, Until, drive};
pub use crate::figures::Figures;
pub use crate::liked::Liked;
pub use crate::scenario::Scenario;
pub use crate::trouble::Trouble;
pub use crate::work::{Api, Work};
pub use crate::world::{CLIP, Progress, Sizes, User, Video, World};
