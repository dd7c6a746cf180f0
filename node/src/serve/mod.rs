//! `yin serve`: startup, wiring and shutdown of a node. Start reading at [`node`].
pub(crate) mod edge;
pub(crate) mod erasure;
pub(crate) mod gossip_reporter;
pub(crate) mod http_api;
pub(crate) mod leadership;
pub(crate) mod logins;
mod media_cache;
pub(crate) mod membership_jobs;
pub(crate) mod node;
pub(crate) mod operator_ports;
pub(crate) mod peers;
pub(crate) mod prepare;
mod push;
pub(crate) mod run_count;
pub(crate) mod services;
pub(crate) mod signals;
pub(crate) mod startup;
pub(crate) mod webhooks;
