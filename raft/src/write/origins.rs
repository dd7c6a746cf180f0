//! Counts writes on the leader by the node that received them from a client, as input for
//! [`crate::leader_placement`].
use std::collections::BTreeMap;

use model::id::NodeId;
use parking_lot::Mutex;

/// The writes since the last [`WriteOrigins::take`]. There is one number for each node that sent any.
#[derive(Debug, Default)]
pub(crate) struct WriteOrigins(Mutex<BTreeMap<NodeId, u64>>);

impl WriteOrigins {
    pub(crate) fn note(&self, node: u64, writes: usize) {
        let mut counts = self.0.lock();
        *counts.entry(NodeId(node)).or_default() += writes as u64;
    }

    pub(crate) fn take(&self) -> BTreeMap<NodeId, u64> {
        std::mem::take(&mut *self.0.lock())
    }
}
