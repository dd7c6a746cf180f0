//! Recovers the cluster from a single node after a majority of the voters is permanently lost.
//!
//! Raft does not allow this, because no majority can agree to it. An operator makes the decision instead, and
//! the node appends an entry that no leader sent, which makes it the only voter.
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use model::engine::command::{Command, Operation, RequestId};
use model::id::NodeId;
use model::time;
use serde::{Deserialize, Serialize};
use storage::log::LogStore;
use storage::state::StateStore;
use tokio::sync::oneshot;

use crate::codec::{self, SequenceBuilder};
use crate::options::Blocking;
use crate::store::reconcile;
use crate::store::snapshot::{self, Durability};
use crate::types::{CommandBatch, Entry, Member, Membership, Payload, Vote, index_of, log_id};

/// Bytes that are read at once.
const READ_BYTES: usize = 1 << 20;

/// The result of [`become_only_voter`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumRecovery {
    /// The nodes that are no longer voters.
    pub former: BTreeSet<NodeId>,
    /// The last entry that this node has. Later ones, which only the former voters had, are lost.
    pub last_index: u64,
}

/// The extent of a node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogExtent {
    /// The term of the last entry. Of two nodes, the one with the later term has more, even if its log is
    /// shorter. With equal terms, the longer log has more.
    pub term: u64,
    pub last_index: u64,
    /// A majority had all entries up to this one, as far as the node knows.
    pub committed_index: u64,
}

/// Returns the extent of a node's log. The node may be running.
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

/// The members of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    pub voters: BTreeSet<NodeId>,
    /// Of voters and learners.
    pub addresses: BTreeMap<NodeId, SocketAddr>,
}

/// Returns the latest membership in this node's log.
pub fn members(log: &dyn LogStore, state: &Arc<dyn StateStore>) -> io::Result<Members> {
    let durability = Durability::new(Arc::clone(state), Blocking::Threads);
    let membership = newest(log, &durability)?;
    let nodes = membership.nodes();
    Ok(Members {
        voters: membership.voter_ids().map(NodeId).collect(),
        addresses: nodes.map(|(id, it)| (NodeId(*id), it.address)).collect(),
    })
}

/// Passes the operations that are in the log but not in the state to `visit`, in order. The first ones may be applied.
pub fn unapplied_operations(
    log: &dyn LogStore,
    state: &Arc<dyn StateStore>,
    mut visit: impl FnMut(Operation),
) -> io::Result<()> {
    let durability = Durability::new(Arc::clone(state), Blocking::Threads);
    for_each_unapplied(log, &durability, |entry| {
        if let Payload::Normal(batch) = &entry.payload {
            for command in codec::decode_batch(batch)? {
                visit(command.operation);
            }
        }
        Ok(())
    })
}

/// Returns the membership in force. Entries that are not applied yet may have changed it.
fn newest(log: &dyn LogStore, durability: &Durability) -> io::Result<Membership> {
    let stored = durability.membership().map_err(io::Error::other)?;
    let mut membership = stored.membership().clone();
    for_each_unapplied(log, durability, |entry| {
        if let Payload::Membership(newer) = entry.payload {
            membership = newer;
        }
        Ok(())
    })?;
    Ok(membership)
}

fn for_each_unapplied(
    log: &dyn LogStore,
    durability: &Durability,
    mut visit: impl FnMut(Entry) -> io::Result<()>,
) -> io::Result<()> {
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
            visit(codec::decode_entry(bytes)?)?;
        }
    }
    Ok(())
}

/// Reconciles the log and the state of a stopped node, as at startup. Call it before [`adopt`] and
/// [`become_only_voter`].
pub async fn prepare(log: &dyn LogStore, state: &Arc<dyn StateStore>) -> io::Result<()> {
    let durability = Arc::new(Durability::new(Arc::clone(state), Blocking::Threads));
    reconcile::confirm(log).await?;
    snapshot::finish_interrupted(&durability).await?;
    reconcile::reconcile(&durability, log).await?;
    if let Some(applied) = durability.applied().map_err(io::Error::other)?
        && reconcile::last_index(log)? < applied.index()
    {
        // A snapshot has taken the place of the entries up to there.
        let marker = codec::encode_log_id(applied);
        log.purge_to(applied.index(), marker).await?;
    }
    Ok(())
}

/// Copies consecutive `entries` of a more recent log into the log of the stopped `node`. As in replication, the
/// first entry that differs replaces the rest of the log. Entries up to `committed` are never replaced.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] when a committed entry differs or the entries leave a gap. The log is
/// unchanged then. Also when the disk fails.
pub async fn adopt(
    node: NodeId,
    log: &dyn LogStore,
    committed: u64,
    mut entries: Vec<(u64, Bytes)>,
) -> io::Result<()> {
    let invalid = |reason: String| Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    let last_index = reconcile::last_index(log)?;
    let mut known = 0;
    for (index, bytes) in entries.iter().take_while(|(index, _)| *index <= last_index) {
        // A purged entry cannot be compared.
        let own = log.read(*index..index + 1, 1)?;
        if own.first().is_some_and(|(_, own)| own != bytes) {
            if *index <= committed {
                return invalid(format!("its entry {index} belongs to another history"));
            }
            log.truncate_from(*index).await?;
            break;
        }
        known += 1;
    }
    entries.drain(..known);
    let (Some((first, _)), Some((_, last))) = (entries.first(), entries.last()) else {
        return Ok(());
    };
    if *first > last_index + 1 {
        return invalid(format!(
            "it lacks entries {} to {}",
            last_index + 1,
            first - 1
        ));
    }
    let term = codec::decode_entry(last)?.log_id.committed_leader_id().term;
    if term >= next_term(log)? {
        let vote = codec::encode_vote(Vote::new(term, node.0));
        log.save_vote(vote).await?;
    }
    append(log, entries).await
}

/// Makes the stopped `node` the only voter in its own log. Learners stay, and follow it. `operations` are
/// applied before any later write.
///
/// # Errors
/// When the disk fails, or `node` is not a member.
pub async fn become_only_voter(
    node: NodeId,
    log: &dyn LogStore,
    state: Arc<dyn StateStore>,
    operations: Vec<(RequestId, Operation)>,
) -> io::Result<QuorumRecovery> {
    let durability = Durability::new(Arc::clone(&state), Blocking::Threads);
    let old = newest(log, &durability)?;
    let payloads = [
        Payload::Normal(batch(log, &*state, &durability, operations)?),
        Payload::Membership(sole(node.0, &old)?),
    ];
    let last_index = reconcile::last_index(log)?;
    let term = next_term(log)?;
    log.save_vote(codec::encode_vote(Vote::new(term, node.0)))
        .await?;
    let entries = (last_index + 1..).zip(payloads).map(|(index, payload)| {
        let log_id = log_id(term, index);
        (index, codec::encode_entry(&Entry { log_id, payload }))
    });
    append(log, entries.collect()).await?;
    let former = old.voter_ids().filter(|it| *it != node.0);
    Ok(QuorumRecovery {
        former: former.map(NodeId).collect(),
        last_index,
    })
}

/// Encodes `operations` with the times of the latest commands, so that no wall clock is involved.
fn batch(
    log: &dyn LogStore,
    state: &dyn StateStore,
    durability: &Durability,
    operations: Vec<(RequestId, Operation)>,
) -> io::Result<CommandBatch> {
    let view = state.read().map_err(io::Error::other)?.view;
    let mut issued = time::request_time(&view).map_err(io::Error::other)?;
    let mut stamp = time::last_stamp(&view).map_err(io::Error::other)?;
    for_each_unapplied(log, durability, |entry| {
        if let Payload::Normal(batch) = &entry.payload {
            for command in codec::decode_batch(batch)? {
                issued = issued.max(command.issued);
                stamp = command.stamp;
            }
        }
        Ok(())
    })?;
    let mut commands = SequenceBuilder::new();
    for (request, operation) in operations {
        commands.push(&Command {
            request,
            issued,
            stamp,
            actor: None,
            operation,
        });
    }
    Ok(CommandBatch(commands.finish()))
}

/// Appends entries, and waits until they are durable.
async fn append(log: &dyn LogStore, entries: Vec<(u64, Bytes)>) -> io::Result<()> {
    let (done, synced) = oneshot::channel();
    let done = Box::new(move |result| {
        // The result is awaited below.
        let _ = done.send(result);
    });
    log.append(entries, done).await?;
    synced.await.map_err(io::Error::other)?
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
        let reason =
            format!("according to its own data, node {node} is not a member of its cluster");
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    };
    let learners: BTreeSet<u64> = old.non_write_voter_ids().collect();
    let staying = old.nodes().filter(|(other, _)| learners.contains(other));
    let mut nodes: BTreeMap<u64, Member> = staying.map(|(id, it)| (*id, it.clone())).collect();
    nodes.insert(node, own.clone());
    Membership::new(vec![BTreeSet::from([node])], nodes).map_err(io::Error::other)
}
