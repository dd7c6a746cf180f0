//! Counts the writes at the leader by the node that got them from a client. Leadership follows them: see
//! [`crate::members::leader_placement`].
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use model::id::NodeId;

/// The writes since the last [`WriteOrigins::take`]. There is one number for each node that sent any.
#[derive(Debug, Default)]
pub(crate) struct WriteOrigins(Mutex<BTreeMap<NodeId, u64>>);

impl WriteOrigins {
    pub(crate) fn note(&self, node: u64, writes: usize) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry(NodeId(node)).or_default() += writes as u64;
    }

    pub(crate) fn take(&self) -> BTreeMap<NodeId, u64> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
