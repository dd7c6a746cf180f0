//! Creates a new cluster from a copy of another cluster's state, for `yin restore`. For point-in-time recovery,
//! archived log entries can first be replayed on the copy, up to a chosen target.
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use model::engine::command::Operation;
use model::engine::overlay::Changes;
use model::error::Fault;
use model::id::NodeId;
use model::time::Timestamp;
use openraft::entry::RaftEntry as _;
use storage::log::LogStore;
use storage::state::StateStore;

use crate::codec;
use crate::store::state_machine;
use crate::types::{Entry, LogId, Member, Membership, Payload, StoredMembership, Vote, index_of};

/// The last entry that a [`Replay`] applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayTarget {
    /// The last available entry.
    End,
    /// The one with this index.
    Index(u64),
    /// The last one before the first write that is later than this.
    Time(Timestamp),
}

/// The first entry that a [`Replay`] left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeftOut {
    pub index: u64,
    /// `None` for an entry without a write.
    pub time: Option<Timestamp>,
}

/// Applies entries of a log to a copy of a state that no replica runs on.
pub struct Replay {
    state: Arc<dyn StateStore>,
    target: ReplayTarget,
    /// The last applied entry.
    last: Option<LogId>,
    left_out: Option<LeftOut>,
}

impl Replay {
    /// Starts after the last entry that `state` has applied.
    pub fn new(state: Arc<dyn StateStore>, target: ReplayTarget) -> Result<Self, Fault> {
        let last = codec::decode_marker(&state.read()?.marker)?.last_log_id;
        Ok(Self {
            state,
            target,
            last,
            left_out: None,
        })
    }

    /// Returns the index of the last applied entry.
    #[must_use]
    pub fn index(&self) -> u64 {
        index_of(self.last.as_ref())
    }

    /// Returns the first entry after the target; `None` if no later one was seen.
    #[must_use]
    pub fn left_out(&self) -> Option<LeftOut> {
        self.left_out
    }

    /// Returns whether `entries` have the last applied entry and so belong to the same history. After `yin
    /// recover`, other entries may have the same indexes.
    pub fn fits(&self, entries: &[(u64, Bytes)]) -> Result<bool, Fault> {
        let last = entries.iter().find(|(index, _)| *index == self.index());
        let last = last.map(|(_, bytes)| codec::decode_entry(bytes));
        Ok(last.transpose()?.map(|entry| entry.log_id) == self.last)
    }

    /// Applies the next entries, with their indexes. Entries that are already applied are skipped.
    pub fn apply(&mut self, entries: Vec<(u64, Bytes)>) -> Result<(), Fault> {
        let mut taken = Vec::new();
        for (index, bytes) in entries {
            if index <= self.index() || self.left_out.is_some() {
                continue;
            }
            if index != self.index() + 1 {
                let first = self.index() + 1;
                let last = index - 1;
                let reason = format!("entries {first} to {last} of the log are missing");
                return Err(Fault(reason));
            }
            let entry = codec::decode_entry(&bytes)?;
            if entry.index() != index {
                let reason = format!("log entry {index} contains the index {}", entry.index());
                return Err(Fault(reason));
            }
            if self.is_behind_target(&entry)? {
                let time = latest_stamp(&entry)?;
                self.left_out = Some(LeftOut { index, time });
                continue;
            }
            self.last = Some(entry.log_id);
            taken.push(entry);
        }
        state_machine::replay(&self.state, taken)
    }

    fn is_behind_target(&self, entry: &Entry) -> Result<bool, Fault> {
        Ok(match self.target {
            ReplayTarget::End => false,
            ReplayTarget::Index(last) => entry.index() > last,
            ReplayTarget::Time(last) => latest_stamp(entry)?.is_some_and(|time| time > last),
        })
    }
}

/// Returns the index of the last entry in a state with this marker.
pub fn last_index(marker: &[u8]) -> Result<u64, Fault> {
    Ok(codec::marker_index(marker)?)
}

/// Checks that a replica could start with this metadata.
pub fn check_metadata(metadata: &dyn storage::metadata::MetadataStore) -> Result<(), Fault> {
    if let Some(saved) = metadata.load()? {
        let _: super::stale_copy::StartRecords =
            codec::decode("the record of node starts", &saved)?;
    }
    Ok(())
}

/// Returns the number of voters and learners in a state with this marker.
pub fn member_count(marker: &[u8]) -> Result<usize, Fault> {
    Ok(codec::decode_marker(marker)?
        .last_membership
        .membership()
        .nodes()
        .count())
}

/// Returns the latest stamp of the commands in an encoded entry; `None` if it has no command.
pub fn entry_stamp(entry: &Bytes) -> Result<Option<Timestamp>, Fault> {
    latest_stamp(&codec::decode_entry(entry)?)
}

/// Returns whether an encoded entry has only [periodic](model::engine::command::Operation::is_periodic) commands.
pub fn is_periodic(entry: &Bytes) -> Result<bool, Fault> {
    let Payload::Normal(batch) = codec::decode_entry(entry)?.payload else {
        return Ok(false);
    };
    Ok(codec::decode_batch(&batch)?
        .iter()
        .all(|it| it.operation.is_periodic()))
}

/// Returns whether an encoded entry has a command whose operation passes `test`.
pub fn has_operation(entry: &Bytes, test: fn(&Operation) -> bool) -> Result<bool, Fault> {
    let Payload::Normal(batch) = codec::decode_entry(entry)?.payload else {
        return Ok(false);
    };
    let commands = codec::decode_batch(&batch)?;
    Ok(commands.iter().any(|it| test(&it.operation)))
}

/// Makes `node` the only member of a new cluster. Its log begins after the last entry that `state`
/// has. `changes` are committed with that: the new identity.
///
/// # Errors
/// When the state is empty, or the disk fails.
pub async fn bootstrap(
    node: NodeId,
    changes: Changes,
    state: &Arc<dyn StateStore>,
    log: &dyn LogStore,
) -> io::Result<()> {
    let marker = state.read().map_err(io::Error::other)?.marker;
    let last = codec::decode_marker(&marker)?.last_log_id;
    let last = last.ok_or_else(|| io::Error::other("the copied state is empty"))?;
    // The node tells its address when it starts.
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let members = BTreeMap::from([(node.0, Member { address })]);
    let members = Membership::new(vec![BTreeSet::from([node.0])], members);
    let members = StoredMembership::new(Some(last), members.map_err(io::Error::other)?);
    let marker = codec::encode_marker(Some(last), &members);
    state.commit(changes, marker).map_err(io::Error::other)?;
    state.make_durable().map_err(io::Error::other)?;
    // Terms continue, too: an entry with an older term than the last one could not be appended.
    let term = last.committed_leader_id().term + 1;
    log.save_vote(codec::encode_vote(Vote::new(term, node.0)))
        .await
}

/// Returns the latest time that a leader stamped on a command of this entry.
fn latest_stamp(entry: &Entry) -> Result<Option<Timestamp>, Fault> {
    let Payload::Normal(batch) = &entry.payload else {
        return Ok(None);
    };
    let commands = codec::decode_batch(batch)?;
    Ok(commands.iter().map(|command| command.stamp).max())
}
