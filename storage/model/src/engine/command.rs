//! Log commands and their replies.
use std::fmt;

use serde::de::{self, EnumAccess, VariantAccess as _, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::account::token::{SessionId, TokenHash};
use crate::cluster::import::ImportResult;
use crate::engine::compat::{self, Form as _};
use crate::engine::idempotency::IdempotencyKey;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::Rejection;
use crate::federation::receive::Receive;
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

/// Whether the command `C` is accepted when a single node's disk is full. This does not affect how it is applied.
enum Need<C> {
    /// It frees space, withdraws something, protects a user, keeps the site safe and reachable, or records a delivery
    /// that would otherwise be repeated. It may use the disk reserve.
    Essential,
    EssentialIf(fn(&C) -> bool),
    Ordinary,
}

impl<C> Need<C> {
    fn is_essential(&self, command: &C) -> bool {
        match self {
            Self::Essential => true,
            Self::EssentialIf(condition) => condition(command),
            Self::Ordinary => false,
        }
    }
}

/// Generates [`Operation`] from rows `TAG Command in module: Need`. The command is a struct with an `apply` method. A row
/// `TAG Name of Command` adds a [`compat::Form`]; the last one that the command needs is used. `[since LEVEL]` names a
/// constant in [`crate::engine::level`].
macro_rules! commands {
    (
        $($tag:literal $name:ident in $($module:ident)::+: $need:ident $(($condition:expr))? $([since $level:ident])?,)*
        forms: $($form_tag:literal $form:ident of $of:ident $([since $form_level:ident])?,)*
    ) => {
        /// The operation that a [`Command`] performs.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Operation {
            $($name(crate::$($module::)+$name),)*
        }

        $(impl From<crate::$($module::)+$name> for Operation {
            fn from(command: crate::$($module::)+$name) -> Self {
                Self::$name(command)
            }
        })*

        /// Identifies the encoding of an operation.
        #[derive(Clone, Copy)]
        enum Tag {
            $($name = $tag,)*
            $($form = $form_tag,)*
        }

        impl Operation {
            /// The names of all commands, and then those of their other forms.
            pub const NAMES: &[&str] = &[$(stringify!($name),)* $(stringify!($form),)*];

            /// Returns the name of the form in which the operation is encoded, for example `Like`.
            #[must_use]
            pub fn name(&self) -> &'static str {
                match self.tag() {
                    $(Tag::$name => stringify!($name),)*
                    $(Tag::$form => stringify!($form),)*
                }
            }

            /// Returns whether the operation may use a single node's disk reserve.
            #[must_use]
            pub fn is_essential(&self) -> bool {
                match self {
                    $(Self::$name(it) => Need::<crate::$($module::)+$name>::$need$(($condition))?.is_essential(it),)*
                }
            }

            /// Returns the feature level of this operation, ignoring any that it wraps.
            pub(crate) fn own_level(&self) -> u32 {
                match self.tag() {
                    $($(Tag::$name => crate::engine::level::$level,)?)*
                    $($(Tag::$form => crate::engine::level::$form_level,)?)*
                    _ => crate::engine::level::UNSET,
                }
            }

            /// Runs the operation's rule. The caller has checked the feature level.
            pub(crate) fn dispatch(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
                match self {
                    $(Self::$name(command) => command.apply(tx),)*
                }
            }

            fn tag(&self) -> Tag {
                let mut tag = match self {
                    $(Self::$name(_) => Tag::$name,)*
                };
                $(if matches!(self, Self::$of(it) if compat::$form::encode(it).is_some()) {
                    tag = Tag::$form;
                })*
                tag
            }
        }

        impl Serialize for Operation {
            fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
                match (self, self.tag()) {
                    $((Self::$of(it), Tag::$form) => {
                        let fields = compat::$form::encode(it).expect("`tag` chose this form");
                        out.serialize_newtype_variant("Operation", $form_tag, stringify!($form), &fields)
                    })*
                    $((Self::$name(it), _) => out.serialize_newtype_variant("Operation", $tag, stringify!($name), it),)*
                }
            }
        }

        impl<'de> Visitor<'de> for OperationVisitor {
            type Value = Operation;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an operation")
            }

            fn visit_enum<A: EnumAccess<'de>>(self, input: A) -> Result<Operation, A::Error> {
                let (tag, fields) = input.variant::<u32>()?;
                match tag {
                    $($tag => fields.newtype_variant().map(Operation::$name),)*
                    $($form_tag => fields.newtype_variant().map(compat::$form::decode).map(Operation::$of),)*
                    _ => Err(de::Error::custom(format_args!("unknown operation {tag}"))),
                }
            }
        }
    };
}

struct OperationVisitor;

impl<'de> Deserialize<'de> for Operation {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_enum("Operation", Self::NAMES, OperationVisitor)
    }
}

// The tags are the log format. A new row takes the number after the highest one; missing numbers are retired.
commands! {
    0 RegisterUntracked in legacy::commands: Ordinary,
    1 LoginUntracked in legacy::commands: Ordinary,
    2 Logout in account::user: Essential,
    3 PublishUncleaned in legacy::commands: Ordinary,
    4 Like in social::favorite: Ordinary,
    5 Unlike in social::favorite: Essential,
    6 AddComment in social::comment: Ordinary,
    7 DeleteComment in social::comment: Essential,
    8 Follow in social::relation: Ordinary,
    9 Unfollow in social::relation: Essential,
    10 SendMessage in social::message: Ordinary,
    11 RetireBlob in engine::sweep: Essential,
    12 Sweep in engine::sweep: Essential,
    13 Bootstrap in cluster: Essential,
    14 CreateJoinToken in cluster: Essential,
    15 AdmitNode in cluster: Ordinary,
    16 RetireNode in cluster: Essential,
    17 ConfigureUnchecked in legacy::commands: Ordinary,
    18 RaiseLevel in engine::level: Essential,
    19 AdvanceClock in time: Essential,
    20 MarkBucket in cluster::bucket: Essential,
    21 ClaimBucket in legacy::commands: Ordinary,
    22 RenewNode in cluster: Essential,
    23 WithdrawJoinToken in cluster: Essential,
    24 Idempotent in engine::idempotency: EssentialIf(|it| it.operation.is_essential()),
    25 ReportTraffic in cluster::traffic: Ordinary,
    26 ChangeSettings in cluster::setting: Essential,
    27 Import in cluster::import: Ordinary,
    28 StartTimeline in cluster::timeline: Essential,
    29 ReportBackup in cluster::backup: Essential,
    31 Login in account::user: Essential,
    32 EndSession in account::token: Essential,
    33 EditProfile in account::profile: EssentialIf(|it| it.avatar.as_ref().is_none_or(|it| it.image.is_none())),
    34 SetAvatar in account::profile: EssentialIf(|it| it.image.is_none()),
    35 ChangePassword in account: Essential,
    36 SetRecoveryCodes in account: Essential,
    37 SetEmail in account: EssentialIf(|it| it.pending.is_none()),
    38 VerifyEmail in account: Ordinary,
    39 IssueResetCode in account: Essential,
    40 ResetPassword in account: Essential,
    41 AddReply in social::comment: Ordinary,
    42 EditTitle in legacy::commands: Ordinary,
    43 MarkRead in social::conversation: Essential,
    45 RecordCleaning in video::media: Ordinary,
    46 ChooseCover in video::media: Ordinary,
    47 AnnounceTranscoder in video::job: Ordinary,
    48 ClaimJob in video::job: Ordinary,
    49 RenewJob in video::job: Ordinary,
    50 FinishJob in video::job: Ordinary,
    51 SettleJobs in video::job: Ordinary,
    52 HoldBlobs in video::replaced: Essential,

    // Privacy.
    53 Publish in video: Ordinary,
    54 EditVideo in video: EssentialIf(|it| it.cover_ms.is_none()),
    55 WithLink in privacy: EssentialIf(|it| it.operation.is_essential()),
    56 SetPrivacy in privacy: Essential,
    57 SetBlock in privacy::block: Essential,
    58 SetMute in privacy::block: Essential,
    59 AcceptFollower in social::relation: Ordinary,
    60 RemoveFollower in social::relation: Essential,
    188 ApproveRequests in social::relation::approval: Ordinary [since V0_14],

    // Deletion.
    61 DeleteVideo in privacy::deletion: Essential,
    62 DeleteAccount in privacy::deletion: Essential,
    63 ForceDelete in privacy::deletion: Essential,
    64 Purge in privacy::purge: Essential,

    // Erasure.
    65 ReportErasure in privacy::erasure: Essential,

    // Moderation.
    66 FileReport in moderation: Essential,
    67 Decide in moderation: Essential,
    68 FileAppeal in moderation: Essential,
    69 IssueServiceToken in moderation: Essential,

    // Registration, quotas and webhooks.
    70 Register in account::registration: Ordinary,
    71 IndexNames in account::registration: Ordinary,
    72 CreateInvitation in account::registration: EssentialIf(|it| it.is_operator),
    73 WithdrawInvitation in account::registration: Essential,
    74 CountVideos in legacy::commands: Ordinary,
    75 SetWebhook in moderation::outbox: Essential,
    76 AckEvents in moderation::outbox: Essential,

    // Views and feeds.
    77 RecordViews in video::viewing: Ordinary,
    78 CountViews in video::viewing: Ordinary,
    79 TuneFeed in video::viewing: Essential,

    // Notifications.
    80 ReadNotifications in social::notification: Essential,
    81 SetNotifications in social::notification: Essential,

    // Web Push.
    83 SubscribePush in social::push: Ordinary,
    84 UnsubscribePush in social::push: Essential,
    85 SettlePushes in social::push: Essential,

    // Resumable uploads.
    86 CreateUpload in video::upload: Ordinary,
    87 AppendUpload in video::upload: Ordinary,
    88 EndUpload in video::upload: Essential,

    // Automatic HTTPS.
    90 UpdateAcme in cluster::acme: Essential,

    // Key rotation.
    119 RequestRotation in cluster::secrets: Essential,
    120 RotateKeys in cluster::secrets: Essential,
    121 MarkExposedTotp in cluster::secrets: Essential,
    122 RecordNodeKey in cluster::secrets: Essential,
    123 CreateExportLink in account::export_link: Essential,

    93 RemoveSpam in moderation::spam: Essential,
    94 SecureAccount in account: Essential,
    95 AckMail in account::alert: Essential,
    97 QueueJobs in video::ladder: Ordinary,
    98 Administer in moderation::admin:
        EssentialIf(|it| !matches!(it, Administer::Icon(Some(_)) | Administer::RetryJobs(_))),
    99 ReportWarnings in moderation::admin: Essential,
    100 LimitReach in privacy::reach: Essential,
    102 SetCaptions in video::details: EssentialIf(|it| it.captions.cues.0.is_empty()),
    103 AnnounceTranscriber in video::details: Ordinary,

    // Login methods and API tokens.
    105 ConsumeChallenge in account::login: Essential,
    106 ConfirmSession in account::login: Essential,
    107 ChangeLoginMethod in account::methods: Essential,
    109 LinkIdentity in account::methods: Essential,
    110 CreateApiToken in account::api_token: Ordinary,

    111 SetSaved in social::saved: EssentialIf(|it| !it.is_on),
    112 MuteWords in video::viewing: Essential,
    114 LikeComment in social::comment::change: EssentialIf(|it| !it.is_on),
    115 EditComment in social::comment::change: Ordinary,
    116 PinComment in social::comment::change: EssentialIf(|it| !it.is_on),
    117 DeleteMessage in social::message: Essential,
    118 ResolveMessageRequest in social::conversation: Essential,

    // Membership through an OpenID provider.
    127 IssueTicket in account::ticket: Essential,
    128 ReleaseIdentity in account::former_identity: Essential,

    139 SetLanguage in account::profile: Ordinary,
    168 ChangeName in account::rename: Essential [since V0_12],
    143 PublishDue in video::schedule: Essential,
    174 PinVideo in video::pin: EssentialIf(|it| !it.is_on) [since V0_13],

    // Federation.
    153 Federate in federation::member: EssentialIf(|it| it.handle.is_none()),
    154 SetFederationKey in federation::site: Essential,
    155 ReviewPosts in federation::review: Essential,
    156 SettleDeliveries in federation::delivery: Essential,
    160 Receive in federation::receive: EssentialIf(Receive::is_essential),
    161 CheckNotes in federation::note: Essential,
    162 AddHost in federation::delivery: Essential [since V0_12],
    171 SetSearchable in federation::member: EssentialIf(|it| !it.is_on) [since V0_13],

    170 GiveConsent in video::consent: Ordinary [since V0_13],
    173 ConfirmRenditions in video::original: Essential [since V0_13],
    192 RemakeFile in video::remake: Ordinary [since V0_14],
    202 ConfirmFile in video::remake: Essential [since V0_14],

    // Groups, reactions, and muted and cleared conversations.
    177 MuteConversation in social::participation: Essential [since V0_13],
    178 ClearConversation in social::participation: Essential [since V0_13],
    179 React in social::message: EssentialIf(|it| it.emoji.is_none()) [since V0_13],
    180 CreateGroup in social::group: Ordinary [since V0_13],
    181 RenameGroup in social::group: Ordinary [since V0_13],
    182 AddMember in social::group: Ordinary [since V0_13],
    183 RemoveMember in social::group: Essential [since V0_13],

    // Remixes.
    186 RemoveSource in video::remix: Ordinary [since V0_13],
    187 ReviewRemixes in video::remix::review: Essential [since V0_13],

    // Alerts for new posts, and the ranking of comments.
    193 SetAlerts in social::post_alert: EssentialIf(|it| !it.is_on) [since V0_14],
    194 SendAlerts in social::post_alert::delivery: Ordinary [since V0_14],
    195 RankComments in social::comment::ranking: Ordinary [since V0_14],
    199 ExtendSessions in account::token: Essential [since V0_14],
    200 RememberSeen in video::recall: Ordinary [since V0_14],
    201 RememberOutcomes in video::recall: Ordinary [since V0_14],

    forms:
    82 SendVideo of SendMessage,
    89 PublishUpload of Publish,
    91 Fingerprinted of Idempotent,
    92 DecideUnchanged of Decide,
    96 PublishVideo of Publish,
    101 EditDetails of EditVideo,
    104 Authenticate of Login,
    108 RegisterIdentity of Register,
    113 RecordPlays of RecordViews,
    138 DecideExtended of Decide,
    169 DecideName of Decide [since V0_12],
    142 RecordImpressions of RecordViews,
    144 PublishDated of Publish,
    145 EditSchedule of EditVideo,
    175 PublishExtended of Publish [since V0_13],
    176 EditPermissions of EditVideo [since V0_13],
    191 EditWithCover of EditVideo [since V0_14],
    189 ReplaceCaptions of SetCaptions [since V0_14],
    190 EditWithAvatar of EditProfile [since V0_14],
    163 ReceiveSuspended of Receive [since V0_12],
    167 ExtendUpload of AppendUpload [since V0_12],
    172 SendKeepingUnread of SendMessage [since V0_13],
    184 SendReply of SendMessage [since V0_13],
    185 ReportInGroup of FileReport [since V0_13],
    196 SettleAlertPushes of SettlePushes [since V0_14],
    197 InviteToFollow of CreateInvitation [since V0_14],
    198 RegisterFollowing of Register [since V0_14],
}

impl Operation {
    /// Returns its size in the log, without the other fields of its [`Command`].
    #[must_use]
    pub fn encoded_bytes(&self) -> u64 {
        postcard::serialized_size(self).expect("operations can be encoded") as u64
    }

    /// Returns the operation that this one wraps, if any.
    #[must_use]
    pub fn inner(&self) -> Option<&Self> {
        match self {
            Self::Idempotent(it) => Some(&it.operation),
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
                | Self::RecordNodeKey(_)
                | Self::AnnounceTranscoder(_)
                | Self::AnnounceTranscriber(_)
        )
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
    /// The id of a report, an action, a group or a key rotation.
    Recorded {
        id: u64,
    },
}
