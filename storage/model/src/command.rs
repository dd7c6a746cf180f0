//! Log commands and their replies.
use serde::{Deserialize, Serialize};

use crate::comment::PostedComment;
use crate::compat::Retired;
use crate::error::Rejection;
use crate::id::{CommentId, MessageId, NodeId, UserId, VideoId};
use crate::idempotency::IdempotencyKey;
use crate::import::ImportResult;
use crate::time::Timestamp;
use crate::token::{SessionId, TokenHash};
use crate::transaction::{RuleResult, Transaction};
use crate::view::View;

/// Identifies a request. The entry node generates it once, for all retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub [u8; 16]);

/// One operation, with everything that cannot be computed from the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    pub request: RequestId,
    /// Request time ([`crate::time::request_time`]) at the entry node when it first saw the
    /// request. It limits how long repeats are recognised.
    pub issued: Timestamp,
    /// The leader sets it when it proposes the command, so that only one clock matters.
    pub stamp: Timestamp,
    /// The hash of the caller's token. It is checked again when the command is applied.
    pub actor: Option<TokenHash>,
    pub operation: Operation,
}

/// Generates [`Operation`] from rows of the form `module::Command` or `module::Command since LEVEL`. The command
/// is a struct with an `apply` method, and the level is a constant in [`crate::level`]. `[Name]` before a row
/// reserves the tag of a retired command.
macro_rules! commands {
    ($($([$retired:ident])* $module:ident::$name:ident $(since $level:ident)?,)*) => {
        /// The operation that a [`Command`] performs.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Operation {
            $($($retired(Retired),)* $name(crate::$module::$name),)*
        }

        $(impl From<crate::$module::$name> for Operation {
            fn from(command: crate::$module::$name) -> Self {
                Self::$name(command)
            }
        })*

        impl Operation {
            /// The names of all operations, in the order of the log format.
            pub const NAMES: &[&str] = &[$(stringify!($name),)*];

            /// Returns the name of the variant, for example `Like`.
            #[must_use]
            pub fn name(&self) -> &'static str {
                match self {
                    $($(Self::$retired(never) => match *never {},)* Self::$name(_) => stringify!($name),)*
                }
            }

            /// Returns the feature level of this operation, ignoring any that it wraps.
            pub(crate) fn own_level(&self) -> u32 {
                match self {
                    $($(Self::$name(_) => crate::level::$level,)?)*
                    _ => crate::level::UNSET,
                }
            }

            /// Runs the operation's rule. The caller has checked the feature level.
            pub(crate) fn dispatch(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
                match self {
                    $(Self::$name(command) => command.apply(tx),)*
                }
            }
        }
    };
}

// The order of the rows is the log format: append only.
commands! {
    [Retired0]
    [Retired1]
    user::Logout,
    [Retired3]
    favorite::Like,
    favorite::Unlike,
    comment::AddComment,
    comment::DeleteComment,
    relation::Follow,
    relation::Unfollow,
    message::SendMessage,
    sweep::RetireBlob,
    sweep::Sweep,
    cluster::Bootstrap,
    cluster::CreateJoinToken,
    cluster::AdmitNode,
    cluster::RetireNode,
    [Retired17]
    level::RaiseLevel,
    time::AdvanceClock,
    bucket::MarkBucket,
    compat::ClaimBucket,
    cluster::RenewNode,
    cluster::WithdrawJoinToken,
    idempotency::Idempotent,
    traffic::ReportTraffic,
    setting::ChangeSettings,
    import::Import,
    timeline::StartTimeline,
    backup::ReportBackup,
    [Retired30]
    user::Login,
    token::EndSession,
    profile::EditProfile,
    profile::SetAvatar,
    account::ChangePassword,
    account::SetRecoveryCodes,
    account::SetEmail,
    account::VerifyEmail,
    account::IssueResetCode,
    account::ResetPassword,
    comment::AddReply,
    compat::EditTitle,
    conversation::MarkRead,
    [Retired44]
    media::RecordCleaning,
    media::ChooseCover,
    job::AnnounceTranscoder,
    job::ClaimJob,
    job::RenewJob,
    job::FinishJob,
    job::SettleJobs,
    replaced::HoldBlobs,

    // Privacy.
    video::Publish,
    video::EditVideo,
    privacy::WithLink,
    privacy::SetPrivacy,
    block::SetBlock,
    block::SetMute,
    relation::AcceptFollower,
    relation::RemoveFollower,

    // Deletion.
    deletion::DeleteVideo,
    deletion::DeleteAccount,
    deletion::ForceDelete,
    purge::Purge,

    // Erasure.
    erasure::ReportErasure,

    // Moderation.
    moderation::FileReport,
    moderation::Decide,
    moderation::FileAppeal,
    moderation::IssueServiceToken,

    // Registration, quotas and webhooks.
    registration::Register,
    registration::IndexNames,
    registration::CreateInvitation,
    registration::WithdrawInvitation,
    compat::CountVideos,
    outbox::SetWebhook,
    outbox::AckEvents,

    // Views and feeds.
    viewing::RecordViews,
    viewing::CountViews,
    viewing::TuneFeed,

    // Notifications.
    notification::ReadNotifications,
    notification::SetNotifications,
    message::SendVideo,

    // Web Push.
    push::SubscribePush,
    push::UnsubscribePush,
    push::SettlePushes,

    // Resumable uploads.
    upload::CreateUpload,
    upload::AppendUpload,
    upload::EndUpload,
    upload::PublishUpload,

    // Automatic HTTPS.
    acme::UpdateAcme,

    idempotency::Fingerprinted since V0_10,
}

impl Operation {
    /// Returns the operation that this one wraps, if any.
    pub(crate) fn inner(&self) -> Option<&Self> {
        match self {
            Self::Idempotent(it) => Some(&it.operation),
            Self::Fingerprinted(it) => Some(&it.write.operation),
            Self::WithLink(it) => Some(&it.operation),
            _ => None,
        }
    }

    /// Returns whether the operation may use a single node's disk reserve: it frees space, or keeps the site safe
    /// and reachable. This does not affect how it is applied.
    #[must_use]
    #[rustfmt::skip]
    pub fn is_essential(&self) -> bool {
        use Operation as O;
        match self {
            // Freeing space.
            O::DeleteVideo(_) | O::DeleteAccount(_) | O::DeleteComment(_) | O::ForceDelete(_) | O::EndUpload(_)
            | O::Purge(_) | O::Sweep(_) | O::RetireBlob(_) | O::HoldBlobs(_) | O::MarkBucket(_)
            // Access to accounts.
            | O::Login(_) | O::Logout(_) | O::EndSession(_) | O::ChangePassword(_)
            | O::IssueResetCode(_) | O::ResetPassword(_) | O::SetRecoveryCodes(_) | O::IssueServiceToken(_)
            // Privacy and moderation.
            | O::EditVideo(_) | O::SetPrivacy(_) | O::SetBlock(_) | O::RemoveFollower(_) | O::UnsubscribePush(_)
            | O::FileReport(_) | O::Decide(_) | O::WithdrawInvitation(_) | O::SetWebhook(_)
            // Without these, webhooks and push messages would be sent again and again.
            | O::AckEvents(_) | O::SettlePushes(_)
            // Settings, certificates, clocks, membership and backups.
            | O::ChangeSettings(_) | O::UpdateAcme(_) | O::RenewNode(_) | O::AdvanceClock(_)
            | O::RaiseLevel(_) | O::Bootstrap(_) | O::CreateJoinToken(_) | O::WithdrawJoinToken(_) | O::RetireNode(_)
            | O::ReportBackup(_) | O::ReportErasure(_) | O::StartTimeline(_) => true,
            O::CreateInvitation(it) => it.is_operator,
            O::SetAvatar(it) => it.image.is_none(),
            other => other.inner().is_some_and(Self::is_essential),
        }
    }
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
    /// The leader revokes the read leases of these sessions before it acknowledges the write.
    SessionsEnded {
        sessions: Vec<SessionId>,
    },
    Replied {
        comment: PostedComment,
        /// The top-level comment of the thread.
        reply_to: CommentId,
    },
    /// The id of a report or an action.
    Recorded {
        id: u64,
    },
}
