//! Log commands and their replies.
use serde::{Deserialize, Serialize};

use crate::comment::PostedComment;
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

/// Generates [`Operation`] from rows of the form `module::Command since LEVEL`. The command is a
/// struct with an `apply` method, and the level is a constant in [`crate::level`].
macro_rules! commands {
    ($($module:ident::$name:ident since $level:ident,)*) => {
        /// The operation that a [`Command`] performs.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Operation {
            $($name(crate::$module::$name),)*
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
                    $(Self::$name(_) => stringify!($name),)*
                }
            }

            /// Returns the feature level of this operation, ignoring any that it wraps.
            pub(crate) fn own_level(&self) -> u32 {
                match self {
                    $(Self::$name(_) => crate::level::$level,)*
                }
            }

            /// Runs the operation's rule. The caller has checked the feature level.
            pub(crate) fn dispatch(self, at: &mut Transaction<'_, impl View>) -> RuleResult {
                match self {
                    $(Self::$name(command) => command.apply(at),)*
                }
            }
        }
    };
}

// The order of the rows is the log format: append only.
commands! {
    user::Register since INITIAL,
    user::Login since INITIAL,
    user::Logout since INITIAL,
    video::Publish since INITIAL,
    favorite::Like since INITIAL,
    favorite::Unlike since INITIAL,
    comment::AddComment since INITIAL,
    comment::DeleteComment since INITIAL,
    relation::Follow since INITIAL,
    relation::Unfollow since INITIAL,
    message::SendMessage since INITIAL,
    sweep::RetireBlob since INITIAL,
    sweep::Sweep since INITIAL,
    cluster::Found since INITIAL,
    cluster::CreateJoinToken since INITIAL,
    cluster::AdmitNode since INITIAL,
    cluster::RetireNode since INITIAL,
    cluster::Configure since INITIAL,
    level::RaiseLevel since INITIAL,
    time::AdvanceClock since CLOCKS,
    bucket::MarkBucket since BUCKET_MARKS,
    bucket::ClaimBucket since BUCKET_MARKS,
    cluster::RenewNode since RENEWALS,
    cluster::WithdrawJoinToken since RENEWALS,
    idempotency::Idempotent since IDEMPOTENCY_KEYS,
    traffic::ReportTraffic since TRAFFIC,
    setting::ChangeSettings since CLUSTER_SETTINGS,
    import::Import since IMPORTS,
    timeline::StartTimeline since TIMELINES,
    backup::ReportBackup since TIMELINES,
    user::SignUp since ACCOUNTS,
    user::SignIn since ACCOUNTS,
    token::EndSession since ACCOUNTS,
    profile::EditProfile since ACCOUNTS,
    profile::SetAvatar since ACCOUNTS,
    account::ChangePassword since ACCOUNTS,
    account::SetRecoveryCodes since ACCOUNTS,
    account::SetEmail since ACCOUNTS,
    account::VerifyEmail since ACCOUNTS,
    account::IssueResetCode since ACCOUNTS,
    account::ResetPassword since ACCOUNTS,
    comment::AddReply since REPLIES,
    video::EditVideo since VIDEO_EDITING,
    conversation::MarkRead since UNREAD_COUNTS,
    media::PublishVideo since RENDITIONS,
    media::RecordCleaning since RENDITIONS,
    media::ChooseCover since RENDITIONS,
    job::AnnounceTranscoder since RENDITIONS,
    job::ClaimJob since RENDITIONS,
    job::RenewJob since RENDITIONS,
    job::FinishJob since RENDITIONS,
    job::SettleJobs since RENDITIONS,
    replaced::HoldBlobs since RENDITIONS,

    // Privacy.
    privacy::ShareVideo since COMMUNITY,
    privacy::UpdateVideo since COMMUNITY,
    privacy::WithLink since COMMUNITY,
    privacy::SetPrivacy since COMMUNITY,
    block::SetBlock since COMMUNITY,
    block::SetMute since COMMUNITY,
    relation::AcceptFollower since COMMUNITY,
    relation::RemoveFollower since COMMUNITY,

    // Deletion.
    deletion::DeleteVideo since COMMUNITY,
    deletion::DeleteAccount since COMMUNITY,
    deletion::ForceDelete since COMMUNITY,
    purge::Purge since COMMUNITY,

    // Erasure.
    erasure::ReportErasure since COMMUNITY,

    // Moderation.
    moderation::FileReport since COMMUNITY,
    moderation::Decide since COMMUNITY,
    moderation::FileAppeal since COMMUNITY,
    moderation::IssueServiceToken since COMMUNITY,

    // Registration, quotas and webhooks.
    registration::Join since COMMUNITY,
    registration::IndexNames since COMMUNITY,
    registration::CreateInvitation since COMMUNITY,
    registration::WithdrawInvitation since COMMUNITY,
    quota::CountVideos since COMMUNITY,
    outbox::SetWebhook since COMMUNITY,
    outbox::AckEvents since COMMUNITY,

    // Views and feeds.
    viewing::RecordViews since VIEWS,
    viewing::CountViews since VIEWS,
    viewing::TuneFeed since VIEWS,

    // Notifications.
    notification::ReadNotifications since NOTIFICATIONS,
    notification::SetNotifications since NOTIFICATIONS,
    message::SendVideo since NOTIFICATIONS,

    // Web Push.
    push::SubscribePush since NOTIFICATIONS,
    push::UnsubscribePush since NOTIFICATIONS,
    push::SettlePushes since NOTIFICATIONS,

    // Resumable uploads.
    upload::CreateUpload since RESUMABLE_UPLOADS,
    upload::AppendUpload since RESUMABLE_UPLOADS,
    upload::EndUpload since RESUMABLE_UPLOADS,
    upload::PublishUpload since RESUMABLE_UPLOADS,

    // Automatic HTTPS.
    acme::UpdateAcme since ACME,

    idempotency::Fingerprinted since FINGERPRINTS,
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
            | O::Purge(_) | O::Sweep(_) | O::RetireBlob(_) | O::HoldBlobs(_) | O::MarkBucket(_) | O::ClaimBucket(_)
            // Access to accounts.
            | O::Login(_) | O::SignIn(_) | O::Logout(_) | O::EndSession(_) | O::ChangePassword(_)
            | O::IssueResetCode(_) | O::ResetPassword(_) | O::SetRecoveryCodes(_) | O::IssueServiceToken(_)
            // Privacy and moderation.
            | O::UpdateVideo(_) | O::SetPrivacy(_) | O::SetBlock(_) | O::RemoveFollower(_) | O::UnsubscribePush(_)
            | O::FileReport(_) | O::Decide(_) | O::WithdrawInvitation(_) | O::SetWebhook(_)
            // Without these, webhooks and push messages would be sent again and again.
            | O::AckEvents(_) | O::SettlePushes(_)
            // Settings, certificates, clocks, membership and backups.
            | O::Configure(_) | O::ChangeSettings(_) | O::UpdateAcme(_) | O::RenewNode(_) | O::AdvanceClock(_)
            | O::RaiseLevel(_) | O::Found(_) | O::CreateJoinToken(_) | O::WithdrawJoinToken(_) | O::RetireNode(_)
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
