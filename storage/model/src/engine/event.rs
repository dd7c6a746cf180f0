//! Events: facts about what a command did, for consumers outside the state machine.
//!
//! Events are neither stored nor sent between nodes, so changing them needs no feature level. A
//! command that is rejected, repeated or has no effect emits none.
use crate::account::regain::Means;
use crate::id::{CommentId, MessageId, UserId, VideoId};
use crate::moderation::Target;
use crate::privacy::visibility::{Access, Standing};

/// Every replica gets the same events in the same order, because it applies the same log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    UserRegistered {
        user: UserId,
    },
    ProfileEdited {
        user: UserId,
    },
    /// An external identity was linked to the account.
    IdentityLinked {
        user: UserId,
    },
    /// The password was changed or reset, which has ended the user's other sessions.
    PasswordReplaced {
        user: UserId,
        /// [`Means::Secured`] also for an ordinary change.
        means: Means,
    },
    VideoEdited {
        video: VideoId,
    },
    /// A video's description, language or captions have changed.
    DetailsEdited {
        video: VideoId,
    },
    MessagesRead {
        user: UserId,
        peer: UserId,
    },
    VideoPublished {
        video: VideoId,
        author: UserId,
    },
    /// Its schedule has published a video as new.
    VideoReleased {
        video: VideoId,
        author: UserId,
    },
    Liked {
        user: UserId,
        video: VideoId,
    },
    Unliked {
        user: UserId,
        video: VideoId,
    },
    Followed {
        follower: UserId,
        followee: UserId,
    },
    Unfollowed {
        follower: UserId,
        followee: UserId,
    },
    CommentAdded {
        video: VideoId,
        comment: CommentId,
    },
    CommentEdited {
        video: VideoId,
        comment: CommentId,
    },
    CommentDeleted {
        video: VideoId,
        comment: CommentId,
    },
    /// Only between two users. A group's members get [`Self::ConversationChanged`].
    MessagePosted {
        message: MessageId,
        from: UserId,
        to: UserId,
    },
    MessageDeleted {
        message: MessageId,
        from: UserId,
        to: UserId,
    },
    /// The conversation of `user` with `peer` has moved to another folder.
    FolderChanged {
        user: UserId,
        peer: UserId,
    },
    /// The conversation of each of `users` with `peer`, a user or a group, has changed.
    ConversationChanged {
        users: Vec<UserId>,
        peer: UserId,
        change: ConversationChange,
    },
    Reposted {
        user: UserId,
        position: u64,
    },
    BlobRetired {
        key: String,
    },
    NodeAdmitted,
    NodeRetired,
    NodeRenewed,
    /// The issuer key, or the recorded keys of a node, have changed.
    NodeKeysChanged,
    SettingsChanged,
    /// The site has become members-only.
    SiteClosed,

    // Privacy.
    VideoAccessChanged {
        video: VideoId,
        old: Access,
        new: Access,
    },
    /// A review has visited a remix, because one of its sources has changed.
    RemixReviewed {
        video: VideoId,
    },
    StandingChanged {
        user: UserId,
        old: Standing,
        new: Standing,
    },
    BarrierChanged {
        user: UserId,
        other: UserId,
    },
    FollowRequested {
        follower: UserId,
        followee: UserId,
    },
    // Moderation.
    ReportFiled {
        report: u64,
        target: Target,
    },
    AppealFiled {
        action: u64,
        target: Target,
    },
    /// An entry was appended to the audit log. `kind` is the name of its measure.
    Decided {
        action: u64,
        kind: &'static str,
        target: Target,
    },
    LegalHoldChanged {
        user: UserId,
    },
    /// The bar of a video began or ended, other than through a change of its state.
    BarChanged {
        video: VideoId,
    },
    // Views and feeds.
    /// Batches of views were stored, counted or deleted.
    ViewsChanged,
    /// Further batches are included in the lasting sums, which have changed for these videos.
    OutcomesRemembered {
        videos: Vec<VideoId>,
    },
    HistoryCleared {
        user: UserId,
    },
    // Notifications.
    /// The notification `id` was created, or its unread group has a further actor.
    Notified {
        user: UserId,
        id: u64,
        is_new: bool,
    },
    /// The user has read notifications, or changed their settings.
    NotificationsChanged {
        user: UserId,
    },
}

impl Event {
    /// Returns whether a replica must sync its state after this event. One that restarts without a leader serves an
    /// older state otherwise, because it does not know that the last entries are committed.
    #[must_use]
    pub fn needs_sync(&self) -> bool {
        matches!(self, Self::SiteClosed)
    }
}

/// What has happened in an [`Event::ConversationChanged`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConversationChange {
    /// A group has a new message.
    Posted { message: MessageId, from: UserId },
    /// A message in a group was deleted.
    Deleted { message: MessageId },
    /// `user` has added, replaced or removed a reaction.
    Reacted { message: MessageId, user: UserId },
    /// It was muted, unmuted or cleared, or the group's name or members have changed.
    Edited,
}
