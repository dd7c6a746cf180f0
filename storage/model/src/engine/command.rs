//! Log commands and their replies.
use serde::{Deserialize, Serialize};

use crate::account::token::{SessionId, TokenHash};
use crate::cluster::import::ImportResult;
use crate::engine::compat::Retired;
use crate::engine::idempotency::IdempotencyKey;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Rejection;
use crate::id::{CommentId, MessageId, NodeId, UserId, VideoId};
use crate::moderation::admin::Administer;
use crate::social::comment::PostedComment;
use crate::time::Timestamp;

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

/// Generates [`Operation`] from rows of the form `Command in module`, optionally with `[since LEVEL]`. The command
/// is a struct with an `apply` method, and the level is a constant in [`crate::engine::level`]. `[Name]` before a row
/// reserves the tag of a retired command.
macro_rules! commands {
    ($($([$retired:ident])* $name:ident in $($module:ident)::+ $([since $level:ident])?,)*) => {
        /// The operation that a [`Command`] performs.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Operation {
            $($($retired(Retired),)* $name(crate::$($module::)+$name),)*
        }

        $(impl From<crate::$($module::)+$name> for Operation {
            fn from(command: crate::$($module::)+$name) -> Self {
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
                    $($(Self::$name(_) => crate::engine::level::$level,)?)*
                    _ => crate::engine::level::UNSET,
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
    Logout in account::user,
    [Retired3]
    Like in social::favorite,
    Unlike in social::favorite,
    AddComment in social::comment,
    DeleteComment in social::comment,
    Follow in social::relation,
    Unfollow in social::relation,
    SendMessage in social::message,
    RetireBlob in engine::sweep,
    Sweep in engine::sweep,
    Bootstrap in cluster,
    CreateJoinToken in cluster,
    AdmitNode in cluster,
    RetireNode in cluster,
    [Retired17]
    RaiseLevel in engine::level,
    AdvanceClock in time,
    MarkBucket in cluster::bucket,
    ClaimBucket in engine::compat,
    RenewNode in cluster,
    WithdrawJoinToken in cluster,
    Idempotent in engine::idempotency,
    ReportTraffic in cluster::traffic,
    ChangeSettings in cluster::setting,
    Import in cluster::import,
    StartTimeline in cluster::timeline,
    ReportBackup in cluster::backup,
    [Retired30]
    Login in account::user,
    EndSession in account::token,
    EditProfile in account::profile,
    SetAvatar in account::profile,
    ChangePassword in account,
    SetRecoveryCodes in account,
    SetEmail in account,
    VerifyEmail in account,
    IssueResetCode in account,
    ResetPassword in account,
    AddReply in social::comment,
    EditTitle in engine::compat,
    MarkRead in social::conversation,
    [Retired44]
    RecordCleaning in video::media,
    ChooseCover in video::media,
    AnnounceTranscoder in video::job,
    ClaimJob in video::job,
    RenewJob in video::job,
    FinishJob in video::job,
    SettleJobs in video::job,
    HoldBlobs in video::replaced,

    // Privacy.
    Publish in video,
    EditVideo in video,
    WithLink in privacy,
    SetPrivacy in privacy,
    SetBlock in privacy::block,
    SetMute in privacy::block,
    AcceptFollower in social::relation,
    RemoveFollower in social::relation,

    // Deletion.
    DeleteVideo in privacy::deletion,
    DeleteAccount in privacy::deletion,
    ForceDelete in privacy::deletion,
    Purge in privacy::purge,

    // Erasure.
    ReportErasure in privacy::erasure,

    // Moderation.
    FileReport in moderation,
    Decide in moderation,
    FileAppeal in moderation,
    IssueServiceToken in moderation,

    // Registration, quotas and webhooks.
    Register in account::registration,
    IndexNames in account::registration,
    CreateInvitation in account::registration,
    WithdrawInvitation in account::registration,
    CountVideos in engine::compat,
    SetWebhook in moderation::outbox,
    AckEvents in moderation::outbox,

    // Views and feeds.
    RecordViews in video::viewing,
    CountViews in video::viewing,
    TuneFeed in video::viewing,

    // Notifications.
    ReadNotifications in social::notification,
    SetNotifications in social::notification,
    SendVideo in social::message,

    // Web Push.
    SubscribePush in social::push,
    UnsubscribePush in social::push,
    SettlePushes in social::push,

    // Resumable uploads.
    CreateUpload in video::upload,
    AppendUpload in video::upload,
    EndUpload in video::upload,
    PublishUpload in video::upload,

    // Automatic HTTPS.
    UpdateAcme in cluster::acme,

    Fingerprinted in engine::idempotency [since V0_10],
    DecideUnchanged in moderation [since V0_10],
    RemoveSpam in moderation::spam [since V0_10],
    SecureAccount in account [since V0_10],
    AckMail in account::alert [since V0_10],
    PublishVideo in video [since V0_10],
    QueueJobs in video::ladder [since V0_10],
    Administer in moderation::admin [since V0_10],
    ReportWarnings in moderation::admin [since V0_10],
    LimitReach in privacy::reach [since V0_10],
    EditDetails in video::details [since V0_10],
    SetCaptions in video::details [since V0_10],
    AnnounceTranscriber in video::details [since V0_10],

    // Login methods and API tokens.
    Authenticate in account::login [since V0_10],
    ConsumeChallenge in account::login [since V0_10],
    ConfirmSession in account::login [since V0_10],
    ChangeLoginMethod in account::methods [since V0_10],
    RegisterIdentity in account::methods [since V0_10],
    LinkIdentity in account::methods [since V0_10],
    CreateApiToken in account::api_token [since V0_10],

    SetSaved in social::saved [since V0_10],
    MuteWords in video::viewing [since V0_10],
    RecordPlays in video::statistics [since V0_10],
    LikeComment in social::comment::change [since V0_10],
    EditComment in social::comment::change [since V0_10],
    PinComment in social::comment::change [since V0_10],
    DeleteMessage in social::message [since V0_10],
    AnswerRequest in social::conversation [since V0_10],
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

    /// Returns whether nodes propose the operation periodically, and would propose it again after a restore without it.
    #[must_use]
    pub fn is_periodic(&self) -> bool {
        matches!(
            self,
            Self::Sweep(_)
                | Self::ReportBackup(_)
                | Self::AnnounceTranscoder(_)
                | Self::AnnounceTranscriber(_)
        )
    }

    /// Returns whether the operation may use a single node's disk reserve: it frees space, withdraws something,
    /// protects a user, or keeps the site safe and reachable. This does not affect how it is applied.
    #[must_use]
    #[rustfmt::skip]
    pub fn is_essential(&self) -> bool {
        use Operation as O;
        match self {
            // Freeing space.
            O::DeleteVideo(_) | O::DeleteAccount(_) | O::DeleteComment(_) | O::ForceDelete(_) | O::EndUpload(_)
            | O::DeleteMessage(_) | O::Purge(_) | O::Sweep(_) | O::RetireBlob(_) | O::HoldBlobs(_) | O::MarkBucket(_)
            // Access to accounts.
            | O::Login(_) | O::Logout(_) | O::EndSession(_) | O::ChangePassword(_)
            | O::IssueResetCode(_) | O::ResetPassword(_) | O::SetRecoveryCodes(_) | O::IssueServiceToken(_)
            | O::Authenticate(_) | O::ConsumeChallenge(_) | O::ConfirmSession(_) | O::ChangeLoginMethod(_)
            | O::LinkIdentity(_)
            // Privacy and moderation.
            | O::EditVideo(_) | O::SetPrivacy(_) | O::SetBlock(_) | O::RemoveFollower(_) | O::UnsubscribePush(_)
            | O::LimitReach(_) | O::FileReport(_) | O::Decide(_) | O::WithdrawInvitation(_) | O::SetWebhook(_)
            | O::DecideUnchanged(_) | O::RemoveSpam(_) | O::SecureAccount(_) | O::ReportWarnings(_)
            | O::FileAppeal(_) | O::EditDetails(_) | O::EditProfile(_) | O::Unlike(_) | O::Unfollow(_)
            // What a user does not want to see.
            | O::SetMute(_) | O::MuteWords(_) | O::TuneFeed(_) | O::AnswerRequest(_) | O::SetNotifications(_)
            | O::MarkRead(_) | O::ReadNotifications(_)
            // Without these, webhooks and push messages would be sent again and again.
            | O::AckEvents(_) | O::SettlePushes(_) | O::AckMail(_)
            // Settings, certificates, clocks, membership and backups.
            | O::ChangeSettings(_) | O::UpdateAcme(_) | O::RenewNode(_) | O::AdvanceClock(_)
            | O::RaiseLevel(_) | O::Bootstrap(_) | O::CreateJoinToken(_) | O::WithdrawJoinToken(_) | O::RetireNode(_)
            | O::ReportBackup(_) | O::ReportErasure(_) | O::StartTimeline(_) => true,
            O::CreateInvitation(it) => it.is_operator,
            O::Administer(it) => !matches!(it, Administer::Icon(Some(_)) | Administer::RetryJobs(_)),
            O::SetAvatar(it) => it.image.is_none(),
            O::SetSaved(it) => !it.is_on,
            O::LikeComment(it) => !it.is_on,
            O::PinComment(it) => !it.is_on,
            O::SetCaptions(it) => it.captions.cues.0.is_empty(),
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
