//! The replicated state machine, as pure functions.
//!
//! Every replica passes the same commands, in the same order, to [`engine::apply::apply`] and gets the same
//! bytes. Nothing here reads a clock, a random source, a file or a socket. The state machine
//! allocates ids itself; times and hashes are part of the command.
//!
//! Read [`engine::key`] first (it lists what is stored), then the rules of one entity, for example
//! [`social::favorite`], then [`engine::apply`].
pub mod account;
pub mod cluster;
pub mod engine;
pub mod error;
pub mod federation;
pub mod id;
pub mod legacy;
pub mod moderation;
pub mod names;
pub mod page;
pub mod privacy;
pub mod restore;
pub mod social;
pub mod text;
pub mod time;
pub mod verify;
pub mod video;
