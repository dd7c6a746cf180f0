//! Administration of a running node through a local socket: `yin status` and similar commands use it.
//!
//! Only the node's own user and root may use the socket; the kernel tells which user connects. On a file
//! system without sockets, the node runs without it. The admin port, if there is one, offers the read-only
//! parts to clients with its token.
pub(crate) mod backups;
pub(crate) mod blobs;
pub(crate) mod checkup;
pub(crate) mod clocks;
pub(crate) mod config_changes;
pub(crate) mod drain;
pub(crate) mod gauges;
pub(crate) mod health;
pub(crate) mod imports;
pub(crate) mod jobs;
pub(crate) mod limits;
pub(crate) mod logs;
pub(crate) mod page;
pub(crate) mod port;
pub(crate) mod protocol;
pub(crate) mod retire;
pub(crate) mod revoke;
pub(crate) mod server;
pub(crate) mod setting_warnings;
pub(crate) mod settings;
pub(crate) mod show;
pub(crate) mod socket;
pub(crate) mod status;
pub(crate) mod tokens;
pub(crate) mod traces;
pub(crate) mod traffic;
pub(crate) mod transfer;
