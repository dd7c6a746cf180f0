//! Configuration: a node's own settings (file, environment and flags), and the replicated cluster settings.
pub(crate) mod breakers;
pub(crate) mod cluster_options;
pub(crate) mod cluster_settings;
pub(crate) mod flags;
pub(crate) mod host_port;
pub(crate) mod https;
pub(crate) mod log_filter;
pub(crate) mod memory_budget;
pub(crate) mod memory_limit;
pub(crate) mod named_option;
pub(crate) mod operators;
pub(crate) mod own_address;
pub(crate) mod profile;
pub(crate) mod settings;
pub(crate) mod source;
pub(crate) mod variables;
