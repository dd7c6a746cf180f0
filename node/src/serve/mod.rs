//! `yin serve`: startup, wiring and shutdown of a node. Start reading at [`node`].
pub(crate) mod http_api;
pub(crate) mod node;
mod older_copy;
pub(crate) mod operator_ports;
pub(crate) mod peers;
pub(crate) mod prepare;
mod reopen;
pub(crate) mod run_count;
pub(crate) mod services;
pub(crate) mod signals;
pub(crate) mod site;
pub(crate) mod startup;
