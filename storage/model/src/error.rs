//! The two ways a command can fail: the rules reject it, or this replica cannot read its state.
use serde::{Deserialize, Serialize};

use crate::account::quota::Daily;
use crate::video::statistics::DAY_MS;

/// Why the rules reject a command. All replicas agree on it, so it is a reply, not a fault.
///
/// The order of variants is the log's format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("the token is not valid: log in again")]
    InvalidToken,
    #[error("this user name is already taken: choose another")]
    NameTaken,
    #[error("no such user")]
    UserNotFound,
    #[error("no such video")]
    VideoNotFound,
    #[error("no such comment under this video")]
    CommentNotFound,
    #[error("only the author may change or delete this")]
    NotTheAuthor,
    #[error("you cannot follow yourself")]
    CannotFollowSelf,
    #[error("you cannot send a message to yourself")]
    CannotMessageSelf,
    #[error("only friends can exchange messages: follow each other first")]
    FriendsOnly,
    #[error("the password has changed: log in again")]
    PasswordChanged,
    #[error("this upload took too long and was deleted: upload it again")]
    BlobRetired,
    #[error("this request has expired: send it again")]
    RequestExpired,
    #[error("the join token is unknown, used up or expired: create a new one with `yin token`")]
    InvalidJoinToken,
    #[error("no such node")]
    NodeNotFound,
    #[error("this cluster is already initialised")]
    AlreadyBootstrapped,
    #[error("invalid setting: {0}")]
    InvalidSetting(String),
    #[error(
        "this command needs feature level {needed}: upgrade every node first, see `yin status`"
    )]
    LevelTooLow { needed: u32 },
    #[error(
        "the cluster's time would jump by more than 7 days: check that the clocks are correct, then \
         run `yin clock --accept`"
    )]
    LeapTooLong,
    #[error(
        "this Idempotency-Key was used for a different request: use a new key for each request"
    )]
    KeyReused,
    #[error("the code is wrong, expired or already used")]
    InvalidCode,
    #[error(
        "too many codes were requested for this account: use the latest one, or try again later"
    )]
    TooManyCodes,
    #[error("no such session")]
    SessionNotFound,
    #[error("this comment has the maximum number of replies: post a new comment instead")]
    ThreadFull,
    #[error("this job is finished, or another worker has claimed it")]
    JobTaken,

    // Privacy.
    #[error("this account is suspended")]
    Suspended,
    #[error("you have blocked this user: unblock them first")]
    Blocked,
    #[error("comments are turned off for this video")]
    CommentsOff,
    #[error("this user does not accept messages from you")]
    MessagesRestricted,
    #[error("you cannot block or mute yourself")]
    CannotBlockSelf,
    // Deletion.

    // Erasure.

    // Moderation.
    #[error("your role does not allow this")]
    RoleRequired,
    #[error("no such message")]
    MessageNotFound,
    #[error("no such action")]
    ActionNotFound,
    #[error("this action does not apply to the target in its current state")]
    ActionNotApplicable,
    #[error("this action cannot be appealed, or already has an appeal")]
    CannotAppeal,
    #[error("this file was taken down and cannot be uploaded again")]
    FileBarred,
    // Registration, quotas and webhooks.
    #[error("registration is closed on this site")]
    RegistrationClosed,
    #[error("this site requires an invitation: open its link, or enter its code in the web app")]
    InvitationRequired,
    #[error("the invitation is unknown, used up or expired: ask for a new one")]
    InvitationNotFound,
    #[error("there are too many valid invitations: withdraw some first")]
    TooManyInvitations,
    #[error("this user name looks too much like an existing one: choose another")]
    NameConfusable,
    #[error(
        "this video would exceed your storage quota ({used} of {limit} bytes are used): delete videos or \
         upload a smaller one"
    )]
    StorageQuota { limit: u64, used: u64 },
    #[error(
        "you have reached the quota of {limit} {} per day: retry in {}",
        .quota.noun(), wait_time(*.retry_ms)
    )]
    DailyQuota {
        quota: Daily,
        limit: u64,
        retry_ms: u64,
    },
    #[error(
        "identical comments count as spam, and are limited to {limit} per day: write another text, or \
         retry in {}",
        wait_time(*.retry_ms)
    )]
    RepeatedComment { limit: u64, retry_ms: u64 },
    // Notifications.

    // Web Push.

    // Resumable uploads.
    #[error("no such upload")]
    UploadNotFound,
    #[error("the upload has {offset} bytes: continue at that offset")]
    UploadOffset { offset: u64 },
    #[error("the length of an upload cannot be changed or exceeded")]
    UploadLength,
    #[error("the site must keep an active admin: make another user an admin first")]
    LastAdmin,
    #[error("you cannot decide about yourself: leave it to another admin or to the operator")]
    OwnCase,
    #[error("the content or its reports have changed since you loaded them: review them again")]
    SubjectChanged,
    #[error("the user is already suspended for longer: lift that suspension first")]
    LongerSuspension,
    #[error(
        "a new account may upload, follow, comment, mention and write to others {limit} times per day"
    )]
    NewAccountLimit { limit: u64, retry_ms: u64 },
    #[error("this video has captions in the maximum number of languages: remove some first")]
    TooManyCaptions,

    // Login methods and API tokens.
    #[error("this account needs a passkey or a code to log in")]
    SecondFactorRequired,
    #[error("this attempt has expired or was already used: begin again")]
    ChallengeExpired,
    #[error("this identity is linked to another account")]
    IdentityTaken,
    #[error("this account has no password: set one first")]
    LastLoginMethod,
    #[error("this account has too many passkeys or API tokens: remove one first")]
    TooManyCredentials,

    #[error("only public videos of other users can be reposted")]
    CannotRepost,
    #[error("a reply cannot be pinned: pin the comment that begins its thread")]
    CannotPinReply,

    #[error("this site requires a login with its OpenID provider")]
    ProviderRequired,
    #[error("an earlier account holds this identity: ask the operator")]
    IdentityHeld,

    #[error("only a private video can be scheduled")]
    AlreadyPublished,

    #[error("federation is turned off on this site")]
    FederationOff,
    #[error("this account already has another handle, which cannot be changed")]
    HandlePermanent,

    #[error("a user name can be changed once in 30 days: retry in {}", wait_time(*.retry_ms))]
    NameChangedRecently { retry_ms: u64 },

    #[error(
        "this user could not answer you: change your privacy setting `messages_from`, or follow them if it is `following`"
    )]
    OwnMessagesRestricted,

    #[error("at most 3 videos can be pinned: unpin one first")]
    TooManyPins,

    // Groups.
    #[error("no such group")]
    GroupNotFound,
    #[error("only the group's owner may do this")]
    NotTheOwner,
    #[error("this group has the maximum number of members: remove one first")]
    GroupFull,
    #[error("this user is in the maximum number of groups, and must leave one first")]
    TooManyGroups,

    // Remixes.
    #[error(
        "this video cannot be remixed: it and each video in it must be ready and public, and allow remixes"
    )]
    RemixNotAllowed,
    #[error("a remix contains at most 4 other videos: choose an earlier video of this chain")]
    TooManySources,

    #[error("the captions have changed since you loaded them: load them again")]
    CaptionsChanged,

    #[error("alerts need a follow: follow this user first")]
    NotFollowing,
}

/// This replica could not read its state or understand a record. The fault lies in this machine,
/// never in the command, and it stops the replica.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this replica cannot read its state: {0}")]
pub struct Fault(pub String);

/// What a rule may return: `?` passes both kinds up to [`crate::engine::apply`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Fault(#[from] Fault),
}

fn wait_time(ms: u64) -> String {
    if ms > 2 * DAY_MS {
        return format!("{} days", ms.div_ceil(DAY_MS));
    }
    let minutes = ms.div_ceil(60_000);
    format!("{} h {} min", minutes / 60, minutes % 60)
}
