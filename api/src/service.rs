//! What the APIs have in common: shared state, authentication, consistent reads, writes and use cases.
//!
//! A use case, such as [`user::login`], takes typed arguments and returns model types or an error. It knows
//! neither parameters nor JSON. Rules that depend on stored state belong in the model, and a handler calls model
//! queries directly.
pub(crate) mod account;
pub(crate) mod admission;
pub(crate) mod app;
mod bar;
pub(crate) mod call;
pub mod codes;
pub(crate) mod comment;
pub(crate) mod dates;
pub(crate) mod details;
pub(crate) mod feed;
pub(crate) mod health;
pub(crate) mod idempotency;
pub(crate) mod identity;
pub mod import;
pub(crate) mod indexes;
pub(crate) mod listeners;
pub(crate) mod live_options;
pub(crate) mod login;
pub(crate) mod media_access;
pub(crate) mod message;
pub mod names;
pub mod operator;
pub(crate) mod password;
pub(crate) mod precheck;
pub(crate) mod profile;
pub(crate) mod ranking;
pub(crate) mod reasons;
pub(crate) mod resumable;
pub(crate) mod role;
pub mod search;
pub(crate) mod session;
pub(crate) mod suggestions;
pub(crate) mod text;
pub(crate) mod user;
pub(crate) mod video;
pub mod views;
pub(crate) mod withdrawal;
