//! Consistency checkers for histories of requests and responses. They perform no I/O and read no clock.
//!
//! Read [`history`] first, then any checker:
//! - [`set_full`]: nothing acknowledged is lost or duplicated;
//! - [`members`]: elements that are added and removed repeatedly;
//! - [`counter`]: a count stays within its possible bounds;
//! - [`register`]: each key is linearizable;
//! - [`ordered_log`]: one total order per conversation;
//! - [`session`]: a client that switches nodes reads its own writes;
//! - [`graph`]: both ends of an edge agree;
//! - [`unique`]: one winner per name;
//! - [`pages`]: pagination returns each element once;
//! - [`blob`]: every listed file has the right content;
//! - [`visibility`]: a deleted, private or blocked video is not returned;
//! - [`newest_first`]: the order of a list;
//! - [`rejections`]: no valid request is rejected.
//!
//! [`availability`] has its own input: it compares the outages of each node with the budgets of the faults.
pub mod availability;
pub mod blob;
pub mod counter;
pub mod graph;
pub mod history;
pub mod members;
pub mod newest_first;
pub mod ordered_log;
pub mod pages;
mod possible;
pub mod register;
pub mod rejections;
pub mod session;
pub mod set_full;
mod shrink;
pub mod unique;
pub mod verdict;
pub mod visibility;
