//! The replicated state machine, as pure functions.
//!
//! Every replica passes the same commands, in the same order, to [`apply::apply`] and gets the same
//! bytes. Nothing here reads a clock, a random source, a file or a socket. The state machine
//! allocates ids itself; times and hashes are part of the command.
//!
//! Read [`key`] first (it lists what is stored), then the rules of one entity, for example [`favorite`], then
//! [`mod@apply`].
pub mod account;
pub mod acme;
pub mod adjacency;
pub mod apply;
pub mod backup;
pub mod block;
pub mod bucket;
pub mod cluster;
pub mod command;
pub mod comment;
pub mod compat;
pub mod conversation;
pub mod deletion;
pub mod erasure;
pub mod error;
pub mod event;
pub mod favorite;
pub mod feed;
pub mod id;
pub mod idempotency;
pub mod import;
pub mod job;
pub mod journal;
pub mod key;
pub mod level;
pub mod marks;
pub mod media;
pub mod memory;
pub mod message;
pub mod moderation;
pub mod notification;
pub mod outbox;
pub mod overlay;
pub mod page;
pub mod privacy;
pub mod profile;
pub mod purge;
pub mod push;
pub mod quota;
pub mod read;
pub mod rebootstrap;
pub mod record;
pub mod registration;
pub mod relation;
pub mod replaced;
pub mod setting;
pub mod site;
pub mod slot;
pub mod sweep;
pub mod text;
pub mod time;
pub mod timeline;
pub mod token;
pub mod traffic;
mod transaction;
pub mod upload;
pub mod user;
pub mod verify;
pub mod video;
pub mod view;
pub mod viewing;
pub mod visibility;
