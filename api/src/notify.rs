//! The channels that notify people and other systems, each with its job: mail, Web Push and webhooks.
pub(crate) mod mail;
pub(crate) mod push;
pub(crate) mod webhooks;
