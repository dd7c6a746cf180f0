//! What an operator sets: the command line, the settings file and the environment.
pub(crate) mod breakers;
pub(crate) mod cli;
pub(crate) mod cluster_options;
pub(crate) mod cluster_settings;
pub(crate) mod host_port;
pub(crate) mod named_option;
pub(crate) mod operators;
pub(crate) mod profile;
#[cfg(test)]
mod reference;
pub(crate) mod settings;
