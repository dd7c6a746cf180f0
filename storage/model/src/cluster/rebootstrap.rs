//! Converts a copy of one cluster's state into the state of a new cluster, for `yin restore`.
//!
//! This is not a log command: it runs once, before the first node of the new cluster starts. The
//! other nodes then copy the result.
use crate::cluster::backup::BackupStatus;
use crate::cluster::bucket::Bucket;
use crate::cluster::timeline::{Cause, StartTimeline};
use crate::cluster::{self, Identity, Node, NodeInfo, setting};
use crate::engine::key;
use crate::engine::overlay::{Changes, Overlay};
use crate::engine::read::Read;
use crate::engine::transaction::Transaction;
use crate::engine::view::View;
use crate::error::Fault;
use crate::federation::policy;
use crate::id::NodeId;
use crate::privacy::erasure::ErasureProgress;

/// Returns the id of the node that bootstraps the new cluster: one that the old cluster never used.
pub fn first_node(view: &impl View) -> Result<NodeId, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    Ok(NodeId(totals.nodes + 1))
}

/// Returns what changes in the copy: its identity, its timeline, its nodes, and the ids that come next.
/// Users, their tokens and all that they wrote stay.
///
/// `identity` is the one of the new cluster; its epoch must be higher than the old one. `info` describes
/// the [`first_node`]. `is_continued`: the cluster keeps its id, and has lost no write.
pub fn rebootstrap(
    view: &impl View,
    identity: &Identity,
    info: NodeInfo,
    timeline: StartTimeline,
    is_continued: bool,
) -> Result<Changes, Fault> {
    let totals = view.read(&key::Watermarks {})?.unwrap_or_default();
    let stamp = totals.stamped;
    let mut tx = Transaction::new(Overlay::new(view), totals, stamp, None);
    // The original may still be running, and a test copy must not send activities in its name.
    if timeline.cause == Cause::Restore && policy::is_on(view)? {
        setting::restrict(&mut tx, policy::MODE.name, "off")?;
    }
    let mut db = tx.db;
    let mut totals = tx.totals;
    // First, so that the parent timeline names the old cluster.
    timeline.start(&mut db, &mut totals)?;
    db.put(&key::Backups {}, &BackupStatus::default());
    if view.has(&key::Erasure {})? {
        let progress = ErasureProgress::starting(totals.request_time);
        db.put(&key::Erasure {}, &progress);
    }
    db.put(&key::ClusterIdentity {}, identity);
    if let Some(mut rotation) = view.read(&key::RotatedKeys {})? {
        // Nobody has stolen the key of the new CA.
        rotation.issuer = None;
        db.put(&key::RotatedKeys {}, &rotation);
    }
    // Marks and claims stay valid only in the same cluster. If a part of its history was lost, its own marks must look
    // foreign, so that the videos from that part are not swept.
    if !is_continued {
        db.put(&key::BucketKnown {}, &Bucket::default());
    }
    for (node, mut old) in cluster::nodes(view)? {
        old.is_retired = true;
        db.put(&key::Member { node }, &old);
    }
    // Join tokens name the CA of the old cluster.
    for entry in view.list::<key::Joining>((), None) {
        let (key::Joining { token }, join_token) = entry?;
        let expires = join_token.expires;
        db.delete(&key::Joining { token });
        db.delete(&key::Expiry { expires, token });
    }
    let node = first_node(view)?;
    totals.nodes = node.0;
    let first_node = Node {
        info,
        admitted: totals.clock,
        is_retired: false,
        replaced_by: None,
    };
    db.put(&key::Member { node }, &first_node);
    db.put(&key::Watermarks {}, &totals);
    Ok(db.into_changes())
}
