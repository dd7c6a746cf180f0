//! What the APIs have in common: shared state, authentication, consistent reads, writes and use cases.
//!
//! A use case, such as [`account::user::login`], takes typed arguments and returns model types or an error. It knows
//! neither parameters nor JSON. Rules that depend on stored state belong in the model, and a handler calls model
//! queries directly.
pub(crate) mod account;
pub(crate) mod app;
pub(crate) mod call;
pub(crate) mod discovery;
pub(crate) mod entrance;
pub(crate) mod health;
pub(crate) mod identity;
pub mod import;
pub(crate) mod listeners;
pub(crate) mod live_options;
pub(crate) mod load;
pub(crate) mod long_list;
pub(crate) mod message;
pub mod operator;
pub(crate) mod reasons;
pub(crate) mod text;
pub(crate) mod video;
