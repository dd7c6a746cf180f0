//! Feeds, search and suggestions, and the in-memory indexes behind them.
pub(crate) mod feed;
pub(crate) mod indexes;
pub(crate) mod ranking;
pub mod search;
pub(crate) mod suggestions;
