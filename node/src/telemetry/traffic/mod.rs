//! Where and when clients ask for feeds. [`counter`] counts on this node, [`report`] tells the cluster the
//! sums, and [`crate::admin::traffic`] shows them to operators.
pub(crate) mod cities;
pub(crate) mod counter;
pub(crate) mod report;
#[cfg(test)]
pub(crate) mod tiny_mmdb;
