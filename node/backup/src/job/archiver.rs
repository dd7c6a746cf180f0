//! Chooses the node that archives the log and makes the backups.
use std::time::Duration;

use model::cluster::backup;
use model::id::NodeId;
use transport::network::PeerId;
use yin_data::backup_location::BackupLocation;

use super::{BackupJob, local_view};
use crate::options::BackupOptions;

/// After its start, a node takes members that gossip has not reported yet to be alive for this long.
const GOSSIP_TIMEOUT: Duration = Duration::from_secs(10);

impl BackupJob {
    /// Returns `backup.to`, if this node is the archiver.
    pub(super) async fn duty(&self, options: &BackupOptions) -> Option<BackupLocation> {
        let location = options.location().ok()??;
        // A node that cannot read its state leaves the work to others.
        let previous = backup::status(&local_view(&self.source.replica).await.ok()?)
            .ok()?
            .restorable;
        let archiver = self.archiver(options, previous.map(|point| point.node));
        (archiver == Some(self.source.me)).then_some(location)
    }

    /// Returns the first living node of: `backup.node`, the previous archiver if it votes, the voters that do
    /// not lead, and the leader. A directory may exist on one node only, so the choice should seldom change.
    /// A node without the site's bucket is chosen only if no other is left.
    fn archiver(&self, options: &BackupOptions, previous: Option<NodeId>) -> Option<NodeId> {
        let status = self.source.replica.status();
        let members = self.members.borrow();
        let is_alive = |node: &NodeId| match members.get(&PeerId(node.0)) {
            _ if *node == self.source.me => true,
            Some(member) if member.is_alive => true,
            _ => self.started.elapsed() < GOSSIP_TIMEOUT,
        };
        let named = options
            .node
            .map(NodeId)
            .filter(|node| status.addresses.contains_key(node));
        let previous = previous.filter(|node| status.voters.contains(node));
        let followers = status
            .voters
            .iter()
            .copied()
            .filter(|node| status.leader.is_some_and(|it| it != *node));
        let lacks_bucket = |node: &NodeId| {
            let member = members.get(&PeerId(node.0));
            member.is_some_and(|it| it.report.lacks_bucket)
        };
        named
            .into_iter()
            .chain(previous)
            .chain(followers)
            .chain(status.leader)
            .filter(is_alive)
            .min_by_key(lacks_bucket)
    }
}
