//! The on-disk and wire formats of entries, votes and markers.
//!
//! Each value is a format version followed by postcard data. The structs are defined here because openraft's
//! serde derives are not a stable format. A test pins the bytes of each format. A changed format gets a new
//! version, and the old version must remain readable.
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use model::engine::command::Command;
use model::error::Fault;
use openraft::entry::RaftEntry;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use transport::network::HandlerError;

use crate::types::{
    CommandBatch, Entry, LogId, Member, Membership, Payload, SnapshotMeta, StoredMembership, Vote,
    log_id,
};

/// The version that this build writes.
pub(crate) const VERSION: u8 = 1;

/// Why bytes cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Malformed {
    #[error(
        "{what} has format version {found}, but this build supports only up to {VERSION}: \
         upgrade this node"
    )]
    Version { what: &'static str, found: u8 },
    #[error("{what} is malformed: {reason}")]
    Bytes { what: &'static str, reason: String },
}

impl From<Malformed> for io::Error {
    fn from(malformed: Malformed) -> Self {
        Self::new(io::ErrorKind::InvalidData, malformed)
    }
}

impl From<Malformed> for Fault {
    fn from(malformed: Malformed) -> Self {
        Self(malformed.to_string())
    }
}

impl From<Malformed> for HandlerError {
    fn from(malformed: Malformed) -> Self {
        Self(malformed.to_string())
    }
}

/// Encodes `value`, with the version in front.
pub(crate) fn encode<T: Serialize>(value: &T) -> Bytes {
    let mut buffer = vec![VERSION];
    postcard::to_extend(value, &mut buffer)
        .expect("our own structs have no unsized or unsupported parts, so they always encode");
    buffer.into()
}

/// Decodes what [`encode`] wrote.
pub(crate) fn decode<'a, T: Deserialize<'a>>(
    what: &'static str,
    bytes: &'a [u8],
) -> Result<T, Malformed> {
    let body = check_version(what, bytes)?;
    match postcard::take_from_bytes(body) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(Malformed::Bytes {
            what,
            reason: format!("{} trailing bytes", rest.len()),
        }),
        Err(error) => Err(Malformed::Bytes {
            what,
            reason: error.to_string(),
        }),
    }
}

fn check_version<'a>(what: &'static str, bytes: &'a [u8]) -> Result<&'a [u8], Malformed> {
    match bytes.split_first() {
        Some((&VERSION, body)) => Ok(body),
        Some((&found, _)) => Err(Malformed::Version { what, found }),
        None => Err(Malformed::Bytes {
            what,
            reason: "it is empty".to_owned(),
        }),
    }
}

/// A byte slice that is encoded as one block. serde would write a plain slice number by number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Raw<'a>(pub(crate) &'a [u8]);

impl Serialize for Raw<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Raw<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&'a [u8]>::deserialize(deserializer).map(Self)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct WireLogId {
    term: u64,
    index: u64,
}

impl From<LogId> for WireLogId {
    fn from(id: LogId) -> Self {
        Self {
            term: id.committed_leader_id().term,
            index: id.index(),
        }
    }
}

impl From<WireLogId> for LogId {
    fn from(wire: WireLogId) -> Self {
        log_id(wire.term, wire.index)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireVote {
    term: u64,
    node: u64,
    committed: bool,
}

impl WireVote {
    /// Returns the node that this vote is for.
    pub(crate) fn node(self) -> u64 {
        self.node
    }
}

impl From<Vote> for WireVote {
    fn from(vote: Vote) -> Self {
        Self {
            term: vote.leader_id.term,
            node: vote.leader_id.voted_for,
            committed: vote.committed,
        }
    }
}

impl From<WireVote> for Vote {
    fn from(wire: WireVote) -> Self {
        if wire.committed {
            Self::new_committed(wire.term, wire.node)
        } else {
            Self::new(wire.term, wire.node)
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireMembership {
    configs: Vec<BTreeSet<u64>>,
    nodes: BTreeMap<u64, SocketAddr>,
}

impl From<&Membership> for WireMembership {
    fn from(membership: &Membership) -> Self {
        Self {
            configs: membership.get_joint_config().clone(),
            nodes: membership
                .nodes()
                .map(|(id, member)| (*id, member.address))
                .collect(),
        }
    }
}

impl WireMembership {
    fn into_membership(self) -> Result<Membership, Malformed> {
        // A cluster that was never started has no voters. openraft rejects such a membership when it
        // is built, yet uses it as its default.
        if self.configs.is_empty() && self.nodes.is_empty() {
            return Ok(Membership::default());
        }
        let nodes: BTreeMap<u64, Member> = self
            .nodes
            .into_iter()
            .map(|(id, address)| (id, Member { address }))
            .collect();
        Membership::new(self.configs, nodes).map_err(|error| Malformed::Bytes {
            what: "a membership",
            reason: error.to_string(),
        })
    }
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
enum WirePayload<'a> {
    Blank,
    #[serde(borrow)]
    Batch(Raw<'a>),
    Membership(WireMembership),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct WireEntry<'a> {
    id: WireLogId,
    #[serde(borrow)]
    payload: WirePayload<'a>,
}

/// Reports how far a state has applied the log: its last entry, and the membership at that point.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct WireMarker {
    // This field comes first, so that the index can be read without the rest.
    applied: Option<WireLogId>,
    membership_id: Option<WireLogId>,
    membership: WireMembership,
}

pub(crate) fn encode_log_id(id: LogId) -> Bytes {
    encode(&WireLogId::from(id))
}

pub(crate) fn decode_log_id(bytes: &[u8]) -> Result<LogId, Malformed> {
    decode::<WireLogId>("a log id", bytes).map(LogId::from)
}

pub(crate) fn encode_vote(vote: Vote) -> Bytes {
    encode(&WireVote::from(vote))
}

pub(crate) fn decode_vote(bytes: &[u8]) -> Result<Vote, Malformed> {
    decode::<WireVote>("a vote", bytes).map(Vote::from)
}

pub(crate) fn encode_entry(entry: &Entry) -> Bytes {
    let payload = match &entry.payload {
        Payload::Blank => WirePayload::Blank,
        Payload::Normal(batch) => WirePayload::Batch(Raw(&batch.0)),
        Payload::Membership(membership) => WirePayload::Membership(membership.into()),
    };
    encode(&WireEntry {
        id: entry.log_id.into(),
        payload,
    })
}

/// Decodes an entry. Its batch shares the memory of `bytes`.
pub(crate) fn decode_entry(bytes: &Bytes) -> Result<Entry, Malformed> {
    let wire: WireEntry<'_> = decode("an entry", bytes)?;
    let id = wire.id.into();
    Ok(match wire.payload {
        WirePayload::Blank => Entry::new_blank(id),
        WirePayload::Batch(commands) => {
            Entry::new_normal(id, CommandBatch(bytes.slice_ref(commands.0)))
        }
        WirePayload::Membership(membership) => {
            Entry::new_membership(id, membership.into_membership()?)
        }
    })
}

/// Encodes a sequence, such as a batch of commands: the version, then one value after the other.
#[derive(Debug)]
pub(crate) struct SequenceBuilder {
    buffer: Vec<u8>,
}

impl SequenceBuilder {
    pub(crate) fn new() -> Self {
        Self {
            buffer: vec![VERSION],
        }
    }

    pub(crate) fn push(&mut self, value: &impl Serialize) {
        postcard::to_extend(value, &mut self.buffer)
            .expect("our own structs have no unsized or unsupported parts, so they always encode");
    }

    pub(crate) fn len(&self) -> usize {
        self.buffer.len()
    }

    pub(crate) fn finish(self) -> Bytes {
        self.buffer.into()
    }
}

pub(crate) fn decode_batch(batch: &CommandBatch) -> Result<Vec<Command>, Malformed> {
    decode_sequence("a batch of commands", &batch.0)
}

/// Decodes the values of a [`SequenceBuilder`], in order.
pub(crate) fn decode_sequence<T: DeserializeOwned>(
    what: &'static str,
    bytes: &[u8],
) -> Result<Vec<T>, Malformed> {
    let mut rest = check_version(what, bytes)?;
    let mut values = Vec::new();
    while !rest.is_empty() {
        let (value, left) = postcard::take_from_bytes(rest).map_err(|error| Malformed::Bytes {
            what,
            reason: format!("{error:?}"),
        })?;
        values.push(value);
        rest = left;
    }
    Ok(values)
}

pub(crate) fn encode_marker(applied: Option<LogId>, membership: &StoredMembership) -> Bytes {
    encode(&WireMarker {
        applied: applied.map(WireLogId::from),
        membership_id: membership.log_id().map(WireLogId::from),
        membership: membership.membership().into(),
    })
}

/// Decodes a marker. An empty one belongs to a state that has applied nothing.
pub(crate) fn decode_marker(bytes: &[u8]) -> Result<SnapshotMeta, Malformed> {
    if bytes.is_empty() {
        return Ok(SnapshotMeta::default());
    }
    let wire: WireMarker = decode("a marker", bytes)?;
    Ok(SnapshotMeta {
        last_log_id: wire.applied.map(LogId::from),
        last_membership: StoredMembership::new(
            wire.membership_id.map(LogId::from),
            wire.membership.into_membership()?,
        ),
    })
}

/// Decodes only the index of a marker. Every read needs it.
pub(crate) fn marker_index(bytes: &[u8]) -> Result<u64, Malformed> {
    if bytes.is_empty() {
        return Ok(0);
    }
    let what = "a marker";
    let body = check_version(what, bytes)?;
    let (applied, _): (Option<WireLogId>, _) =
        postcard::take_from_bytes(body).map_err(|error| Malformed::Bytes {
            what,
            reason: format!("{error:?}"),
        })?;
    Ok(applied.map_or(0, |id| id.index))
}
