//! The server side of administration: the HTTP handlers that the commands in `cli` call.
//!
//! They are served on a Unix socket, which only the node's own user and root may use; the kernel reports the
//! peer's user id. If the file system does not support sockets, the node runs without it. The optional admin port
//! serves the read-only routes to clients with its token. Start reading at `server`.
pub(crate) mod access_review;
pub(crate) mod area;
pub(crate) mod availability;
pub(crate) mod backups;
pub(crate) mod blobs;
pub(crate) mod clock_witness;
pub(crate) mod clocks;
pub(crate) mod community;
pub(crate) mod config_changes;
pub(crate) mod context;
pub(crate) mod deletion;
mod down_nodes;
pub(crate) mod drain;
pub(crate) mod erasure;
pub(crate) mod gauges;
pub(crate) mod health;
pub(crate) mod hold;
pub(crate) mod imports;
pub(crate) mod jobs;
pub(crate) mod limits;
pub(crate) mod logs;
pub(crate) mod media;
pub(crate) mod memory;
pub(crate) mod moderation;
pub(crate) mod page;
pub(crate) mod port;
pub(crate) mod protocol;
pub(crate) mod retire;
pub(crate) mod revoke;
mod roles;
pub(crate) mod rotation;
pub(crate) mod server;
pub(crate) mod setting_warnings;
pub(crate) mod settings;
pub(crate) mod show;
mod site_settings;
pub(crate) mod socket;
pub(crate) mod status;
pub(crate) mod tokens;
pub(crate) mod traces;
pub(crate) mod traffic;
pub(crate) mod transfer;
pub(crate) mod users;
pub(crate) mod views;
