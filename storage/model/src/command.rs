//! What goes into the log, and the replies that come back.
use serde::{Deserialize, Serialize};

use crate::backup::ReportBackup;
use crate::bucket::{ClaimBucket, MarkBucket};
use crate::cluster;
use crate::comment::{AddComment, DeleteComment, PostedComment};
use crate::error::Rejection;
use crate::favorite::{Like, Unlike};
use crate::id::{MessageId, NodeId, UserId, VideoId};
use crate::idempotency::{IdempotencyKey, Idempotent};
use crate::import::{Import, ImportResult};
use crate::level::RaiseLevel;
use crate::message::SendMessage;
use crate::relation::{Follow, Unfollow};
use crate::setting::ChangeSettings;
use crate::sweep::{RetireBlob, Sweep};
use crate::time::{AdvanceClock, Timestamp};
use crate::timeline::StartTimeline;
use crate::token::TokenHash;
use crate::traffic::ReportTraffic;
use crate::user::{Login, Logout, Register};
use crate::video::Publish;

/// The entry node makes it at random, once for all retries of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub [u8; 16]);

/// One operation, with everything that cannot be computed from the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    pub request: RequestId,
    /// Request time ([`crate::time::request_time`]) at the entry node when it first saw the
    /// request. It limits how long repeats are recognised.
    pub issued: Timestamp,
    /// The leader sets it when it proposes the command, so that only one clock counts.
    pub stamp: Timestamp,
    /// The hash of the caller's token. It is checked again when the command is applied.
    pub actor: Option<TokenHash>,
    pub operation: Operation,
}

/// All operations. The order of variants is the log's format: append only. A new one begins at a
/// new level: [`Operation::level`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    Register(Register),
    Login(Login),
    Logout(Logout),
    Publish(Publish),
    Like(Like),
    Unlike(Unlike),
    AddComment(AddComment),
    DeleteComment(DeleteComment),
    Follow(Follow),
    Unfollow(Unfollow),
    SendMessage(SendMessage),
    RetireBlob(RetireBlob),
    Sweep(Sweep),
    Found(cluster::Found),
    CreateJoinToken(cluster::CreateJoinToken),
    AdmitNode(cluster::AdmitNode),
    RetireNode(cluster::RetireNode),
    Configure(cluster::Configure),
    RaiseLevel(RaiseLevel),
    AdvanceClock(AdvanceClock),
    MarkBucket(MarkBucket),
    ClaimBucket(ClaimBucket),
    RenewNode(cluster::RenewNode),
    WithdrawJoinToken(cluster::WithdrawJoinToken),
    Idempotent(Idempotent),
    ReportTraffic(ReportTraffic),
    ChangeSettings(ChangeSettings),
    Import(Import),
    StartTimeline(StartTimeline),
    ReportBackup(ReportBackup),
}

/// What the state machine replies. The order of variants is a stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Done,
    Rejected(Rejection),
    Registered {
        user: UserId,
    },
    LoggedIn {
        user: UserId,
    },
    Published {
        video: VideoId,
        published: Timestamp,
    },
    Commented {
        comment: PostedComment,
    },
    Sent {
        message: MessageId,
        created: Timestamp,
    },
    Admitted {
        node: NodeId,
    },
    /// How much a sweep removed; zero means that nothing had expired.
    Swept {
        removed: u64,
    },
    /// Only stored, never sent: the reply to the first request with this key. The sweep removes the
    /// key together with it.
    Keyed {
        user: UserId,
        key: IdempotencyKey,
        reply: Box<Reply>,
    },
    /// One result for each record, in the same order.
    Imported {
        results: Vec<ImportResult>,
    },
}
