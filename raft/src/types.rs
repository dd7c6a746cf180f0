//! The type configuration for openraft. None of these types is exposed outside this crate.
//!
//! An entry's payload is an encoded batch of commands. The leader encodes it once when it proposes the entry,
//! and each replica decodes it once when it applies the entry. The log, the network and openraft treat it as
//! opaque bytes.
use std::fmt;
use std::net::SocketAddr;

use bytes::Bytes;
use model::engine::command::Reply;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

openraft::declare_raft_types!(
    /// One group, standard Raft leader ids: at most one leader in a term.
    pub(crate) Types:
        D = CommandBatch,
        R = Replies,
        NodeId = u64,
        Node = Member,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>,
);

pub(crate) type LogId = openraft::alias::LogIdOf<Types>;
pub(crate) type Vote = openraft::alias::VoteOf<Types>;
pub(crate) type Entry = openraft::alias::EntryOf<Types>;
pub(crate) type Payload = openraft::EntryPayload<CommandBatch, Membership>;
pub(crate) type Membership = openraft::Membership<u64, Member>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<Types>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<Types>;

/// Returns the id of the entry at `index` that was proposed in `term`.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

/// Returns the index of an id; 0 for `None`, because index 0 is the membership that a cluster starts with.
pub(crate) fn index_of(id: Option<&LogId>) -> u64 {
    id.map_or(0, LogId::index)
}

/// Encoded commands that share one entry; see [`crate::codec`] for the bytes.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CommandBatch(pub(crate) Bytes);

impl fmt::Debug for CommandBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CommandBatch({} bytes)", self.0.len())
    }
}

impl fmt::Display for CommandBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

// openraft needs these, because another crate of the workspace may turn on its `serde` feature. They are
// never used as a format; [`crate::codec`] is.
impl Serialize for CommandBatch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for CommandBatch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<u8>::deserialize(deserializer).map(|bytes| Self(bytes.into()))
    }
}

/// The state machine's responses to the commands of a batch, in the same order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replies(pub(crate) Vec<Reply>);

impl fmt::Display for Replies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Replies({})", self.0.len())
    }
}

/// What the membership stores about a node besides its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    pub(crate) address: SocketAddr,
}

#[cfg(test)]
impl Default for Member {
    fn default() -> Self {
        Self {
            address: SocketAddr::from(([0, 0, 0, 0], 0)),
        }
    }
}
