//! The argument and result types of a [`Replica`]: writes, reads, errors, status and events.
//!
//! [`Replica`]: crate::replica::Replica
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use model::account::token::TokenHash;
use model::engine::command::{Operation, Reply, RequestId};
use model::id::NodeId;
use model::time::Timestamp;
use storage::state::SharedView;

pub use crate::members::change::MembershipId;
use crate::read::position::Position;

/// A write request.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// The same for every retry.
    pub request: RequestId,
    /// The issue time, in request time; `None` means now. Set it only if the request may be retried
    /// through another node. It must be the same for all retries, and at most an hour before
    /// [`model::time::request_time`].
    pub issued: Option<Timestamp>,
    pub actor: Option<TokenHash>,
    pub operation: Operation,
}

/// A change that is committed, and applied on this node.
#[derive(Clone, Debug)]
pub struct Written {
    pub reply: Reply,
    pub position: Position,
    /// How long the leader took to respond. This excludes applying the change on this node.
    pub responded_after: Duration,
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// What this node has applied.
    Local,
    /// Everything that was committed at least this long before the read began. The leader is
    /// queried only if this node cannot prove that bound.
    Bounded(Duration),
    /// At least everything that clients with this token wrote, or saw in reads of this kind, on any
    /// node. While such reads stay on one node, they need no inter-node requests. Use it only for
    /// tokens that exist.
    Token(TokenHash),
    /// At least this position. `None`: what was committed when the read began (a shared read index).
    Session(Option<Position>),
    /// What was committed when the read began.
    Linearizable,
}

/// A view that is fresh enough, and its position in the log.
#[derive(Clone)]
pub struct Reading {
    pub view: SharedView,
    pub position: Position,
    /// The view has everything that was committed before this time of the node's boot clock. `None`: this
    /// node cannot tell yet.
    pub complete_until: Option<Duration>,
    /// The view lacks committed entries, which this node cannot store until its disk has space. It must not be shown
    /// to clients, because it may have what was removed since.
    pub is_stalled: bool,
}

/// Why a write or read did not happen, or may not have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Definitely not applied: no leader, no quorum, no disk space, or overload. Retry after
    /// `retry_after`.
    #[error("not applied: {reason}")]
    Unavailable {
        reason: String,
        retry_after: Duration,
    },
    /// The response was lost, so it may have been applied. The same request id may be retried.
    #[error("the outcome is unknown: {reason}")]
    Unknown { reason: String },
    /// The position is ahead of everything this cluster has.
    #[error("the session position is ahead of this cluster's log: retry without it")]
    FuturePosition,
    /// The replica stopped because of a fault of this machine.
    #[error("this replica has stopped: {reason}")]
    Stopped { reason: String },
}

/// A node's role in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Voter,
    Learner,
    /// Not (or no longer) in the cluster's membership.
    Outside,
}

/// The status of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub role: Role,
    pub leader: Option<NodeId>,
    pub term: u64,
    pub last_log_index: u64,
    pub committed_index: u64,
    pub applied_index: u64,
    pub snapshot_index: u64,
    pub purged_index: u64,
    /// The version of `voters`, `learners` and `addresses`.
    pub membership: MembershipId,
    pub voters: Vec<NodeId>,
    /// Whether joint consensus is in progress: `voters` then has both the old and the new voters.
    pub is_changing: bool,
    pub learners: Vec<NodeId>,
    pub addresses: BTreeMap<NodeId, SocketAddr>,
    /// How far each follower has replicated; only the leader knows.
    pub replicated: BTreeMap<NodeId, u64>,
    /// When a quorum last confirmed the leader, milliseconds ago; only the leader knows.
    pub quorum_age_ms: Option<u64>,
    /// Why it stopped, if it did.
    pub stopped: Option<String>,
    /// The latest disk read error within the last minute. Some requests on this node fail.
    pub rejected: Option<String>,
    /// Whether this node rejects writes because it is low on disk space.
    pub is_disk_low: bool,
    /// This node has applied everything that was committed before it started: local reads do not go back in
    /// time.
    pub is_recovered: bool,
}

impl Status {
    /// Returns whether `node` is a member whose advertised address the voters could not dial.
    #[must_use]
    pub fn is_outbound_only(&self, node: NodeId) -> bool {
        self.addresses
            .get(&node)
            .copied()
            .is_some_and(transport::address::is_outbound_only)
    }

    /// Returns the status before openraft runs.
    pub(crate) fn before_start() -> Self {
        Self {
            role: Role::Outside,
            leader: None,
            term: 0,
            last_log_index: 0,
            committed_index: 0,
            applied_index: 0,
            snapshot_index: 0,
            purged_index: 0,
            membership: MembershipId::default(),
            voters: Vec::new(),
            is_changing: false,
            learners: Vec::new(),
            addresses: BTreeMap::new(),
            replicated: BTreeMap::new(),
            quorum_age_ms: None,
            stopped: None,
            rejected: None,
            is_disk_low: false,
            is_recovered: false,
        }
    }
}
