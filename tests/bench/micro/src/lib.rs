//! Builds large states for benchmarks inside one process, without HTTP and Raft:
//! - [`store`]: a state that applies commands like the replicated state machine;
//! - [`world`]: users and videos;
//! - [`plan`]: how many objects of each kind a state holds;
//! - [`mod@fill`]: builds such a state;
//! - [`roster`]: lists its users and videos for clients over HTTP;
//! - [`site`]: a state with celebrities and long lists;
//! - [`zipf`]: random numbers of which small ones are frequent.
pub mod discovery;
pub mod fill;
#[cfg(test)]
mod lists;
pub mod plan;
pub mod rest;
pub mod roster;
pub mod site;
pub mod store;
pub mod world;
pub mod zipf;
