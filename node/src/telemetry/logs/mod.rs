//! The log line format, the log files on disk, and queries over the logs of all nodes.
pub(crate) mod disk;
pub(crate) mod line;
pub(crate) mod merge;
pub(crate) mod page;
pub(crate) mod summary;
pub(crate) mod tally;
