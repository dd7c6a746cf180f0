//! Finds the running nodes for `yin recover`.
//!
//! A node counts as dead only if packets were sent to it and it did not respond. If this machine cannot send to it,
//! or one side rejects the connection, it may lead a working cluster, or hold the only copy of a write.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use anyhow::{Result, bail, ensure};
use futures_util::future::join_all;
use model::id::NodeId;
use raft::quorum_recovery::LogExtent;
use transport::NoNode;
use transport::address::is_outbound_only;
use transport::endpoint::Endpoint;
use transport::network::{Network as _, PeerId};
use yin_backup::peer;

use crate::config::host_port::HostPort;

/// What the addresses that were tried have shown.
#[derive(Default)]
pub(super) struct Survey {
    /// The nodes that responded, with the extents of their logs if they told them.
    pub(super) running: BTreeMap<PeerId, Option<LogExtent>>,
    tried: BTreeSet<SocketAddr>,
    /// The addresses to which nothing could be sent, with the reason.
    unsent: BTreeMap<SocketAddr, String>,
    /// The addresses that responded but gave no connection, with the reason.
    refused: BTreeMap<SocketAddr, String>,
}

impl Survey {
    /// Dials the addresses of `members` and `named` that were not tried yet.
    pub(super) async fn ask(
        &mut self,
        endpoint: &Endpoint,
        members: &[(NodeId, SocketAddr)],
        named: &[HostPort],
    ) {
        let named = named.iter().flat_map(HostPort::addresses);
        let addresses = members.iter().map(|(_, address)| address).chain(named);
        let pending = addresses
            .filter(|address| self.tried.insert(**address))
            .map(async |&address| (address, ask_one(endpoint, address).await));
        for (address, response) in join_all(pending).await {
            match response {
                Ok((peer, extent)) => {
                    // A node may respond at several addresses.
                    let known = self.running.entry(peer).or_default();
                    *known = extent.max(*known);
                }
                Err(NoNode::Unsent(reason)) => {
                    self.unsent.insert(address, reason);
                }
                Err(NoNode::Refused(reason)) => {
                    let reason = format!("it responds, but the handshake failed: {reason}");
                    self.refused.insert(address, reason);
                }
                Err(NoNode::Absent(_)) => {}
            }
        }
    }

    /// Checks that each of `named` was asked, and each of `members` that is not in `without`.
    ///
    /// # Errors
    /// When this machine could not send to one of them or was refused, and it did not respond at another address.
    pub(super) fn check_complete(
        &self,
        members: &[(NodeId, SocketAddr)],
        named: &[HostPort],
        without: &BTreeSet<NodeId>,
    ) -> Result<()> {
        for peer in named {
            if let Some(reason) = peer.addresses().iter().find_map(|it| self.refused.get(it)) {
                bail!(
                    "--peer {peer} could not be asked ({reason}): stop that node, or correct the address"
                );
            }
            let reasons = peer.addresses().iter().map(|it| self.unsent.get(it));
            if let Some(reasons) = reasons.collect::<Option<Vec<_>>>() {
                bail!(
                    "--peer {peer} could not be asked ({}): correct that address, or this machine's network or \
                     firewall. If that node is permanently lost, omit the flag",
                    reasons[0]
                );
            }
        }
        let obstacle = |address| self.unsent.get(address).or(self.refused.get(address));
        let unknown: BTreeMap<NodeId, &String> = members
            .iter()
            .filter(|(node, _)| !self.running.contains_key(&PeerId(node.0)))
            .filter(|(node, _)| !without.contains(node))
            .filter_map(|(node, address)| Some((*node, obstacle(address)?)))
            .collect();
        let reasons = unknown.iter().map(|(id, why)| format!("node {id}: {why}"));
        let ids = unknown.keys().map(NodeId::to_string);
        ensure!(
            unknown.is_empty(),
            "cannot tell whether other nodes are running ({}). A recovery could create a second leader, or lose \
             their writes. Repair this machine's network or firewall, or name other addresses of those nodes with \
             --peer. If you have made sure that they are permanently stopped, or are learners whose writes you give \
             up, add `--without {}`",
            Vec::from_iter(reasons).join("; "),
            Vec::from_iter(ids).join(",")
        );
        Ok(())
    }
}

async fn ask_one(
    endpoint: &Endpoint,
    address: SocketAddr,
) -> Result<(PeerId, Option<LogExtent>), NoNode> {
    if is_outbound_only(address) {
        let reason = "it is behind a NAT or firewall, so it cannot be dialled";
        return Err(NoNode::Unsent(reason.to_owned()));
    }
    let peer = match endpoint.node_at(address).await {
        // A burst of losses must not create a second leader.
        Err(NoNode::Absent(_)) => endpoint.node_at(address).await?,
        found => found?,
    };
    if peer == endpoint.me() {
        return Err(NoNode::Absent(format!("{address} is a copy of this node")));
    }
    // A second address of the same node would close the connection to the first.
    if endpoint.address(peer).is_none() {
        endpoint.set_address(peer, address);
    }
    Ok((peer, peer::extent(endpoint, peer).await.ok()))
}
