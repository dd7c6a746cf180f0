//! Simulates what a NAT leaves visible above the transport: a peer can call a node only after that node has called it.
use std::collections::{BTreeMap, BTreeSet};

use super::Net;

/// By node behind a NAT: the peers that know its current public address.
#[derive(Default)]
pub(super) struct Nats(BTreeMap<u64, BTreeSet<u64>>);

impl Nats {
    /// Records a call, and returns whether it reaches `to`.
    pub(super) fn pass(&mut self, from: u64, to: u64) -> bool {
        if self.0.get(&to).is_some_and(|peers| !peers.contains(&from)) {
            return false;
        }
        if let Some(peers) = self.0.get_mut(&from) {
            peers.insert(to);
        }
        true
    }
}

impl Net {
    /// Gives `node` a new public address behind a NAT, until the network is healed.
    pub(crate) fn rebind(&self, node: u64) {
        self.lock().nats.0.insert(node, BTreeSet::new());
    }
}
