//! Continues the cluster from one node when a majority of the voters is gone for good.
//!
//! Raft's rules forbid that, because no majority can agree to it. So an operator decides, and the node gets
//! an entry that no leader sent: from there on it is the only voter.
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use model::id::NodeId;
use serde::{Deserialize, Serialize};
use storage::log::LogStore;
use storage::state::StateStore;
use tokio::sync::oneshot;

use crate::codec;
use crate::options::Blocking;
use crate::reconcile;
use crate::snapshot::{self, Durability};
use crate::types::{Entry, Member, Membership, Payload, Vote, index_of, log_id};

/// Bytes that are read at once.
const READ_BYTES: usize = 1 << 20;

/// The result of [`become_only_voter`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumRecovery {
    /// The nodes that have lost their vote.
    pub former: BTreeSet<NodeId>,
    /// The last entry that this node has. Later ones, which only the former voters had, are lost.
    pub last_index: u64,
}

/// How far the data of a node goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogExtent {
    /// The term of the last entry. Of two nodes, the one with the later term has more, even if its log is
    /// shorter. With equal terms, the longer log has more.
    pub term: u64,
    pub last_index: u64,
    /// A majority had all entries up to this one, as far as the node knows.
    pub committed_index: u64,
}

/// Returns how far the data of a node goes. It may be running.
///
/// # Errors
/// When the disk fails.
pub fn extent(log: &dyn LogStore, state: &dyn StateStore) -> io::Result<LogExtent> {
    let marker = state.read().map_err(io::Error::other)?.marker;
    let applied = codec::decode_marker(&marker)?.last_log_id;
    let status = log.status();
    let decode = |id: &Bytes| codec::decode_log_id(id);
    let purged = status.purged.as_ref().map(decode).transpose()?;
    let committed = status.committed.as_ref().map(decode).transpose()?;
    let mut last = purged.max(applied);
    if let Some(index) = status.last
        && let Some((_, bytes)) = log.read(index..index + 1, 1)?.first()
    {
        last = last.max(Some(codec::decode_entry(bytes)?.log_id));
    }
    let committed = committed.max(purged).max(applied);
    Ok(LogExtent {
        term: last.map_or(0, |id| id.committed_leader_id().term),
        last_index: index_of(last.as_ref()),
        committed_index: index_of(committed.as_ref()),
    })
}

/// Returns the voters, as far as this node's log goes.
///
/// # Errors
/// When the disk fails.
pub fn voters(log: &dyn LogStore, state: &Arc<dyn StateStore>) -> io::Result<BTreeSet<NodeId>> {
    let durability = Durability::new(Arc::clone(state), Blocking::Threads);
    let membership = newest(log, &durability)?;
    Ok(membership.voter_ids().map(NodeId).collect())
}

/// Returns the membership in force. Entries that are not applied yet may have changed it.
fn newest(log: &dyn LogStore, durability: &Durability) -> io::Result<Membership> {
    let stored = durability.membership().map_err(io::Error::other)?;
    let mut membership = stored.membership().clone();
    let applied = durability.applied().map_err(io::Error::other)?;
    let status = log.status();
    let mut next = status.first.unwrap_or(0).max(index_of(applied.as_ref()));
    while status.last.is_some_and(|last| next <= last) {
        let entries = log.read(next..u64::MAX, READ_BYTES)?;
        let Some((last, _)) = entries.last() else {
            break;
        };
        next = last + 1;
        for (_, bytes) in &entries {
            if let Payload::Membership(newer) = codec::decode_entry(bytes)?.payload {
                membership = newer;
            }
        }
    }
    Ok(membership)
}

/// Makes `node` the only voter in its own log and state. It must not run meanwhile. Learners stay, and follow
/// it.
///
/// # Errors
/// When the disk fails, or `node` is no member.
pub async fn become_only_voter(
    node: NodeId,
    log: &dyn LogStore,
    state: Arc<dyn StateStore>,
) -> io::Result<QuorumRecovery> {
    let durability = Arc::new(Durability::new(state, Blocking::Threads));
    reconcile::confirm(log).await?;
    snapshot::finish_interrupted(&durability).await?;
    reconcile::reconcile(&durability, log).await?;
    let old = newest(log, &durability)?;
    if let Some(applied) = durability.applied().map_err(io::Error::other)?
        && reconcile::last_index(log)? < applied.index()
    {
        // A snapshot has taken the place of the entries up to there.
        let marker = codec::encode_log_id(applied);
        log.purge_to(applied.index(), marker).await?;
    }
    let last_index = reconcile::last_index(log)?;
    let term = next_term(log)?;
    log.save_vote(codec::encode_vote(Vote::new(term, node.0)))
        .await?;
    let entry = Entry {
        log_id: log_id(term, last_index + 1),
        payload: Payload::Membership(sole(node.0, &old)?),
    };
    let (done, synced) = oneshot::channel();
    let done = Box::new(move |result| {
        // The result is awaited below.
        let _ = done.send(result);
    });
    let entry = (last_index + 1, codec::encode_entry(&entry));
    log.append(vec![entry], done).await?;
    synced.await.map_err(io::Error::other)??;
    let former = old.voter_ids().filter(|it| *it != node.0);
    Ok(QuorumRecovery {
        former: former.map(NodeId).collect(),
        last_index,
    })
}

/// Returns a term that had no leader. A vote is never older than the entries beside it.
fn next_term(log: &dyn LogStore) -> io::Result<u64> {
    let vote = log.status().vote;
    let vote = vote.map(|vote| codec::decode_vote(&vote)).transpose()?;
    Ok(vote.map_or(0, |vote| vote.leader_id.term) + 1)
}

/// Makes `node` the only voter; the learners stay.
fn sole(node: u64, old: &Membership) -> io::Result<Membership> {
    let Some(own) = old.get_node(&node) else {
        let why = format!("as far as its data goes, node {node} is no member of its cluster");
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    };
    let learners: BTreeSet<u64> = old.learner_ids().collect();
    let staying = old.nodes().filter(|(other, _)| learners.contains(other));
    let mut nodes: BTreeMap<u64, Member> = staying.map(|(id, it)| (*id, it.clone())).collect();
    nodes.insert(node, own.clone());
    Membership::new(vec![BTreeSet::from([node])], nodes).map_err(io::Error::other)
}
