//! Messages between replicas: one struct per request and response, all encoded by [`crate::codec`].
use std::collections::BTreeSet;
use std::net::SocketAddr;

use bytes::Bytes;
use model::account::token::TokenHash;
use model::engine::command::{Operation, Reply, RequestId};
use model::time::Timestamp;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};
use transport::network::{Service, TrafficClass};

use crate::codec::{self, Malformed, Raw, WireLogId, WireVote};
use crate::read::session_lease::SessionKey;
use crate::types::{LogId, Types, Vote};

/// The numbers of this crate's services, 1 to 31. They never change.
pub(crate) mod service {
    use super::{Service, TrafficClass};

    pub(crate) const VOTE: Service = service(1, TrafficClass::Urgent, "raft-vote");
    pub(crate) const PRE_VOTE: Service = service(2, TrafficClass::Urgent, "raft-pre-vote");
    pub(crate) const HEARTBEAT: Service = service(3, TrafficClass::Urgent, "raft-heartbeat");
    pub(crate) const APPEND: Service = service(4, TrafficClass::Log, "raft-append");
    // 5 was a single write.
    pub(crate) const READ_INDEX: Service = service(6, TrafficClass::Forward, "raft-read-index");
    pub(crate) const ADMIN: Service = service(7, TrafficClass::Forward, "raft-admin");
    // The number 8 is retired.
    pub(crate) const TRANSFER: Service = service(9, TrafficClass::Urgent, "raft-transfer-leader");
    pub(crate) const PEEK: Service = service(10, TrafficClass::Urgent, "raft-peek");
    pub(crate) const WRITES: Service = service(11, TrafficClass::Forward, "raft-writes");
    pub(crate) const START: Service = service(12, TrafficClass::Urgent, "raft-start");
    pub(crate) const VOTERS: Service = service(13, TrafficClass::Urgent, "raft-voters");
    /// Queries the leader about sessions: a sorted list of [`SessionKey`](super::SessionKey), perhaps empty.
    pub(crate) const SESSIONS: Service = service(14, TrafficClass::Forward, "raft-sessions");
    pub(crate) const REVOKE: Service = service(15, TrafficClass::Urgent, "raft-revoke-sessions");
    /// Asks a member to give up what leaders before this term granted.
    pub(crate) const YIELD: Service = service(16, TrafficClass::Urgent, "raft-yield-leases");
    /// Waits until other nodes have given up these sorted sessions, and returns whether they have.
    pub(crate) const AWAIT_REVOCATION: Service =
        service(17, TrafficClass::Urgent, "raft-await-revocation");
    /// Like [`PEEK`], with the report of the learner that sends it.
    pub(crate) const REPORT: Service = service(18, TrafficClass::Urgent, "raft-report");
    /// Measures the leader as forwarded writes experience it.
    pub(crate) const PROBE: Service = service(19, TrafficClass::Forward, "raft-probe");
    /// Like [`PROBE`], between followers and at the lowest priority, because it can be large.
    pub(crate) const LINK_TEST: Service = service(20, TrafficClass::Bulk, "raft-link-test");
    pub(crate) const SNAPSHOT_KEPT: Service =
        service(24, TrafficClass::Urgent, "raft-snapshot-kept");
    pub(crate) const SNAPSHOT_REST: Service = service(25, TrafficClass::Bulk, "raft-snapshot-rest");
    /// Like [`ADMIN`], with a precondition after the request. From feature level 15.
    pub(crate) const ADMIN_IF: Service = service(26, TrafficClass::Forward, "raft-admin-if");
    /// Asks a holder how long ago each of these sessions was read. From feature level 15.
    pub(crate) const IDLE_SESSIONS: Service = service(27, TrafficClass::Bulk, "raft-idle-sessions");

    const fn service(number: u8, class: TrafficClass, name: &'static str) -> Service {
        Service {
            number,
            class,
            name,
        }
    }
}

/// Requests a vote or, in a pre-vote, whether there would be one.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireVoteRequest {
    pub(crate) vote: WireVote,
    last: Option<WireLogId>,
    /// Unused, but part of the format.
    is_transfer: bool,
}

impl From<VoteRequest<Types>> for WireVoteRequest {
    fn from(request: VoteRequest<Types>) -> Self {
        Self {
            vote: request.vote.into(),
            last: request.last_log_id.map(WireLogId::from),
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl WireVoteRequest {
    /// `current` is the receiver's vote: every candidate may override its lease, because each has either won a
    /// pre-vote or been chosen by the leader.
    pub(crate) fn into_request(self, current: Vote) -> VoteRequest<Types> {
        VoteRequest {
            vote: self.vote.into(),
            last_log_id: self.last.map(LogId::from),
            leadership_transfer_from: Some(current),
        }
    }
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WireVoteResponse {
    vote: WireVote,
    last: Option<WireLogId>,
    is_granted: bool,
}

impl From<VoteResponse<Types>> for WireVoteResponse {
    fn from(response: VoteResponse<Types>) -> Self {
        Self {
            vote: response.vote.into(),
            last: response.last_log_id.map(WireLogId::from),
            is_granted: response.vote_granted,
        }
    }
}

impl From<WireVoteResponse> for VoteResponse<Types> {
    fn from(give: WireVoteResponse) -> Self {
        Self::new(
            Vote::from(give.vote),
            give.last.map(LogId::from),
            give.is_granted,
        )
    }
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct WireAppend<'a> {
    vote: WireVote,
    previous: Option<WireLogId>,
    commit: Option<WireLogId>,
    #[serde(borrow)]
    entries: Vec<Raw<'a>>,
}

pub(crate) fn encode_append(request: &AppendEntriesRequest<Types>) -> Bytes {
    let entries: Vec<Bytes> = request.entries.iter().map(codec::encode_entry).collect();
    codec::encode(&WireAppend {
        vote: request.vote.into(),
        previous: request.prev_log_id.map(WireLogId::from),
        commit: request.leader_commit.map(WireLogId::from),
        entries: entries.iter().map(|entry| Raw(entry)).collect(),
    })
}

/// A decoded append.
#[derive(Debug)]
pub(crate) struct Append {
    /// The node that claims to lead.
    pub(crate) leader: u64,
    pub(crate) request: AppendEntriesRequest<Types>,
}

pub(crate) fn decode_append(bytes: &Bytes) -> Result<Append, Malformed> {
    let wire: WireAppend<'_> = codec::decode("an append", bytes)?;
    let entries = wire
        .entries
        .iter()
        .map(|entry| codec::decode_entry(&bytes.slice_ref(entry.0)))
        .collect::<Result<Vec<_>, _>>()?;
    Ok(Append {
        leader: wire.vote.node(),
        request: AppendEntriesRequest {
            vote: wire.vote.into(),
            prev_log_id: wire.previous.map(LogId::from),
            entries,
            leader_commit: wire.commit.map(LogId::from),
        },
    })
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Appended {
    All,
    /// No release sends this.
    UpTo(Option<WireLogId>),
    Conflict,
    HigherVote(WireVote),
    /// A conflict with a [`ConflictHint`], which saves the leader a binary search.
    HintedConflict(Vec<WireLogId>),
}

impl From<AppendResult<Types>> for Appended {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::All,
            Err(AppendError::Conflict { hint, .. }) => hint.map_or(Self::Conflict, |hint| {
                Self::HintedConflict(hint.log_ids.into_iter().map(WireLogId::from).collect())
            }),
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

impl Appended {
    /// Returns the result of appending the entries after `previous` up to `last`; `None` if the response is invalid.
    /// openraft trusts the positions in it, so those that do not fit the request are not passed on.
    pub(crate) fn into_result(
        self,
        previous: Option<LogId>,
        last: Option<LogId>,
    ) -> Option<AppendResult<Types>> {
        Some(match self {
            Self::All => Ok(last),
            Self::UpTo(_) => return None,
            Self::Conflict => Err(AppendError::Conflict {
                log_id: previous?,
                hint: None,
            }),
            Self::HintedConflict(ids) => {
                let log_id = previous?;
                let ids = Vec::from_iter(ids.into_iter().map(LogId::from));
                let is_valid = ids.iter().all(|it| it.index < log_id.index);
                let hint = is_valid.then(|| ConflictHint::new(ids));
                Err(AppendError::Conflict { log_id, hint })
            }
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
        })
    }
}

/// Sent before the bytes of a snapshot, to a node that knows [`service::SNAPSHOT_KEPT`].
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotRest<'a> {
    #[serde(borrow)]
    pub(crate) head: SnapshotHead<'a>,
    /// Names these bytes: another snapshot of the same state has another id.
    pub(crate) id: String,
    /// This many bytes have arrived before, and are omitted.
    pub(crate) skipped: u64,
}

/// Sent before the bytes of a snapshot.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotHead<'a> {
    pub(crate) vote: WireVote,
    /// Length of the snapshot.
    pub(crate) bytes: u64,
    #[serde(borrow)]
    pub(crate) marker: Raw<'a>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotTaken {
    pub(crate) vote: WireVote,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) from: WireVote,
    pub(crate) to: u64,
    pub(crate) last: Option<WireLogId>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Transferred {
    Done,
    VoteChanged {
        expected: WireVote,
        actual: WireVote,
    },
    NotFlushed {
        expected: Option<WireLogId>,
        actual: Option<WireLogId>,
    },
}

/// One write, as it is sent to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Write {
    pub(crate) request: RequestId,
    pub(crate) issued: Timestamp,
    pub(crate) actor: Option<TokenHash>,
    pub(crate) operation: Operation,
}

/// The outcome of one attempt to write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WriteOutcome {
    /// Committed at `index`.
    Done { reply: Reply, index: u64 },
    /// Certainly not done: another node leads, or none.
    NotLeader { leader: Option<u64> },
    /// Certainly not done; a retry may succeed after `retry_after_ms`.
    Rejected { reason: String, retry_after_ms: u64 },
    /// It may be in the log, or may still get there.
    Unknown { reason: String },
    /// Committed at `index`, but not to be acknowledged before [`service::AWAIT_REVOCATION`] succeeds for `sessions`.
    Revoking {
        reply: Reply,
        index: u64,
        sessions: Vec<SessionKey>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReadIndex {
    /// Everything that was committed when the request came is at or below this index.
    At(u64),
    NotLeader {
        leader: Option<u64>,
    },
    NoQuorum,
}

/// The leader's response about sessions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum SessionResponse {
    Given {
        term: u64,
        /// Everything that clients with these sessions wrote or saw is at or below this index.
        index: u64,
        /// The decision with which the node's lease began; `None` if it is not renewed.
        lease: Option<u64>,
        /// In the order of the request.
        sessions: Vec<SessionGrant>,
    },
    NotLeader,
}

/// What a node may do in one session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum SessionGrant {
    /// Read without asking, until this is revoked or the node's lease has ended. `number`: the leader's
    /// decision.
    Holder { number: u64 },
    /// Responds to the reads that were waiting when it asked.
    Once,
    /// Nothing yet: another node can still read there. Ask again.
    Later,
}

/// Takes sessions back from a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Revocation {
    pub(crate) term: u64,
    /// Sessions that were granted by a later decision stay.
    pub(crate) number: u64,
    pub(crate) sessions: Vec<SessionKey>,
}

/// Confirms a [`Revocation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Revoked {
    /// The node has shown clients no more of the log than this.
    pub(crate) applied: u64,
}

/// Tells a new leader that this node uses nothing any more that earlier leaders granted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Yielded {
    /// When this node last heard of an earlier leader. Rounded down.
    pub(crate) heard_ms_ago: u64,
    /// The nodes that may still use leases of the term before. Only from that term's leader.
    pub(crate) lent: Option<BTreeSet<u64>>,
}

/// A change of members, leader or log time. Each is safe to request twice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Admin {
    AddLearner {
        node: u64,
        address: SocketAddr,
    },
    SetVoters {
        voters: BTreeSet<u64>,
    },
    Remove {
        node: u64,
    },
    SetAddress {
        node: u64,
        address: SocketAddr,
    },
    TransferLeader {
        to: Option<u64>,
    },
    /// Moves log time to the clocks of a majority.
    AcceptClocks,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AdminOutcome {
    Done,
    NotLeader {
        leader: Option<u64>,
    },
    Rejected {
        reason: String,
    },
    Unknown {
        reason: String,
    },
    /// Certainly not done: something else is in progress, which ends by itself.
    Later {
        reason: String,
    },
}

/// The state of a node, as it reports it to others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeInfo {
    pub(crate) now: Timestamp,
    pub(crate) is_disk_low: bool,
    /// The highest feature level that its build knows.
    pub(crate) level: u32,
}

impl NodeInfo {
    /// Returns the request for a [`NodeInfo`]: the version of the response that the sender can decode.
    pub(crate) fn request() -> Bytes {
        codec::encode(&1_u8)
    }
}

/// One start of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Start {
    /// Counts the starts, this one included.
    pub(crate) number: u64,
    /// Random, so that two starts with the same number differ.
    pub(crate) name: u64,
}

/// What a node tells the voters about its starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartAnnouncement {
    /// How often it was started.
    pub(crate) number: u64,
    /// The names of its latest starts, the newest last.
    pub(crate) names: Vec<u64>,
    /// It has followed a leader or voted since its start: the voter stores this without comparing.
    pub(crate) takes_part: bool,
}

/// The voter's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StartResponse {
    /// The starts fit. The node's log must also reach `had`, because this leader knows that it did. 0 from
    /// nodes that do not lead.
    Plausible { had: u64 },
    /// The voter knows of a later start, with this number.
    Later { number: u64 },
}
