//! What this program logs: how a line looks, the log on this disk, and how operators read it from all nodes.
pub(crate) mod disk;
pub(crate) mod line;
pub(crate) mod merge;
pub(crate) mod page;
pub(crate) mod summary;
pub(crate) mod tally;
