//! Decides which nodes and certificates this node accepts. The CA's signature proves a peer's identity. The
//! cluster's log records whether that node was retired, and which certificate is its newest.
//!
//! In this example, this node is node 1. According to its log, node 4 has renewed its certificate three times,
//! and node 5 was retired:
//!
//! | The peer presents | This node |
//! |---|---|
//! | no certificate, or one from another CA | rejects the connection ([`crate::tls`]) |
//! | node 1 | rejects it: that is its own id |
//! | node 4, 3 renewals | accepts it: that is the newest |
//! | node 4, 2 renewals | accepts it: node 4 may not have received the newest yet |
//! | node 4, 1 renewal | rejects it, and closes open connections |
//! | node 4, 3 renewals, expired | accepts it: the decision does not depend on clocks |
//! | node 5 | accepts it, but rejects requests, except to [`Access::open`] services |
//! | after a key rotation: no endorsement by that issuer or a later one | rejects it, unless the log has recorded its key |
use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;

use crate::issuer::{Credential, IssuerKey};
use crate::network::PeerId;

/// What the log says about the nodes' certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Retired nodes that have left the membership. Their requests are rejected.
    pub barred: BTreeSet<PeerId>,
    /// Numbers of the services that still respond to retired nodes. One tells a node that it was
    /// retired.
    pub open: BTreeSet<u8>,
    /// How often each node's certificate was renewed. A missing node counts as 0.
    pub renewals: BTreeMap<PeerId, u64>,
    /// The key that must have endorsed a certificate, directly or through its successors. `None`: the CA suffices.
    pub issuer: Option<IssuerKey>,
    /// The SHA-256 of the public keys that need no endorsement, with their nodes.
    pub keys: BTreeSet<(PeerId, [u8; 32])>,
}

impl Access {
    /// Returns the reason if a certificate is rejected.
    ///
    /// The one before the newest is accepted, because its node may not have the newest yet.
    pub(crate) fn rejection(&self, credential: &Credential) -> Option<String> {
        let peer = credential.peer;
        let renewals = credential.renewals;
        let is_endorsed = self
            .issuer
            .is_none_or(|it| credential.endorsers.contains(&it.public));
        if !is_endorsed && !self.keys.contains(&(peer, credential.key)) {
            return Some(format!(
                "the certificate of node {peer} is rejected because the current issuer key has not endorsed it. If both \
                 nodes are yours and this continues, the one that the rest of the cluster does not accept must join \
                 again as a new node"
            ));
        }
        let newest = *self.renewals.get(&peer)?;
        (renewals.saturating_add(1) < newest).then(|| {
            format!(
                "this certificate of node {peer} is rejected because it has been renewed twice \
                 since it was issued. If the node's data directory is an old copy, empty it and \
                 join as a new node"
            )
        })
    }

    /// Returns whether a request of `peer` to this service is rejected.
    pub(crate) fn bars(&self, peer: PeerId, service: u8) -> bool {
        self.barred.contains(&peer) && !self.open.contains(&service)
    }
}

/// Waits until a certificate is rejected. Returns the reason.
pub(crate) async fn rejected(access: &watch::Sender<Access>, credential: &Credential) -> String {
    let mut access = access.subscribe();
    loop {
        let rejection = access.borrow_and_update().rejection(credential);
        match rejection {
            Some(reason) => return reason,
            // The caller holds the sender, so this never happens.
            None if access.changed().await.is_err() => std::future::pending().await,
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_certificate_and_the_one_before_it_are_accepted() {
        let access = Access {
            renewals: [(PeerId(1), 3)].into(),
            ..Access::default()
        };
        let is_rejected = |peer, renewals| {
            let credential = Credential {
                peer: PeerId(peer),
                renewals,
                key: [0; 32],
                rotation: 0,
                endorsers: Vec::new(),
            };
            access.rejection(&credential).is_some()
        };
        assert!(is_rejected(1, 0) && is_rejected(1, 1));
        // This node's log may be behind and not know the fourth renewal yet.
        assert!(!is_rejected(1, 2) && !is_rejected(1, 3) && !is_rejected(1, 4));
        assert!(!is_rejected(2, 0));
    }

    #[test]
    fn a_barred_node_may_call_open_services_only() {
        let access = Access {
            barred: [PeerId(1)].into(),
            open: [65].into(),
            ..Access::default()
        };
        assert!(access.bars(PeerId(1), 1) && !access.bars(PeerId(1), 65));
        assert!(!access.bars(PeerId(2), 1));
    }
}
