//! What all commands share: the tables of keys and commands, transactions, deduplication and feature levels.
pub mod apply;
pub mod command;
pub mod compat;
pub mod event;
pub mod idempotency;
pub mod key;
pub mod level;
pub mod memory;
pub mod overlay;
pub mod read;
pub mod record;
pub mod slot;
pub mod sweep;
pub(crate) mod transaction;
pub mod view;
