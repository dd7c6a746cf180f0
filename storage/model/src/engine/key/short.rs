//! The keys with one-byte tags.
use super::row::keys;
use super::{Export, Key, KeyBytes, KeyPart, Newest, Owner, Paging, Restore, Row, tag};
use crate::account::Recovery;
use crate::account::alert::Mail;
use crate::account::methods::LoginMethods;
use crate::account::profile::AvatarId;
use crate::account::quota::DailyUse;
use crate::account::registration::{Invitation, UsedInvitation};
use crate::account::token::TokenHash;
use crate::cluster::acme::AcmeState;
use crate::cluster::backup::BackupStatus;
use crate::cluster::bucket::Bucket;
use crate::cluster::timeline::Timeline;
use crate::cluster::traffic::Traffic;
use crate::cluster::{Identity, Node, Renewal};
use crate::engine::command::{Reply, RequestId};
use crate::engine::idempotency::{IdempotencyKey, KeyedReply};
use crate::engine::record::Record;
use crate::engine::record::{
    Account, Comment, Conversation, Expiring, JoinToken, Message, SessionOrigin, Setting,
    SettingChange, Token, Totals, Unread, User, UserCounts, Video, VideoCounts,
};
use crate::id::{CommentId, MessageId, NodeId, UserId, VideoId};
use crate::moderation::action::{Action, Appeal};
use crate::moderation::case::{CaseSummary, Evidence};
use crate::moderation::copies::Fingerprint;
use crate::moderation::group::GroupMessage;
use crate::moderation::outbox::{QueuedEvent, Webhook};
use crate::moderation::report::{Case, Report};
use crate::moderation::reversal::Prior;
use crate::moderation::{FileHash, Progress};
use crate::privacy::block::Barrier;
use crate::privacy::erasure::ErasureProgress;
use crate::privacy::journal::JournalEntry;
use crate::privacy::purge::{Part, Pending};
use crate::privacy::visibility::VideoRef;
use crate::social::conversation::Folder;
use crate::social::group::Group;
use crate::social::notification::{Notification, Summary};
use crate::social::participation::Participation;
use crate::social::push::{PushBounds, PushEntry, Subscriptions};
use crate::social::saved::Saved;
use crate::time::Timestamp;
use crate::video::BlobRef;
use crate::video::details::{Cues, Details};
use crate::video::job::{Job, Task, Transcoders};
use crate::video::replaced::Holds;
use crate::video::statistics::{PlayList, Statistics};
use crate::video::upload::Upload;

// The brackets hold the key's `Owner`, `Export` and `Restore`, and any roles in `Paging`.
keys! {
    /// Log clock, id counters and watermarks: all that every command moves, in one record.
    0x01 Watermarks {} => Totals [Global, Impersonal, Bookkeeping];
    /// What makes this cluster this one.
    0x02 ClusterIdentity {} => Identity [Global, Impersonal, Replaced];
    /// A node that was admitted, forever.
    0x03 Member { node: NodeId } => Node [Global, Impersonal, Replaced];
    /// A right to join, by the hash of its secret.
    0x04 Joining { token: TokenHash } => JoinToken [Global, Impersonal, Replaced];
    /// A replicated setting that was ever changed.
    0x05 Configured { name: String } => Setting [Global, Impersonal, Rule, Hides];
    /// History of settings, latest first.
    0x06 ConfiguredAt { revision: Newest<u64> } => SettingChange [Global, Impersonal, Indirect];
    /// What is known of the bucket that holds the videos.
    0x07 BucketKnown {} => Bucket [Global, Impersonal, Replaced];
    /// The reply to a request, kept for repeats, or a used login challenge; swept in the order of issue.
    0x08 Request { issued: Timestamp, request: RequestId } => Reply [Global, Temporary, Bookkeeping];
    /// A node's newest certificate; absent: its first.
    0x09 Renewed { node: NodeId } => Renewal [Global, Impersonal, Replaced];
    /// The timeline and its ancestors; absent: the first one.
    0x0a CurrentTimeline {} => Timeline [Global, Impersonal, Replaced];
    /// The latest backup, the restorable moment, and failures.
    0x0b Backups {} => BackupStatus [Global, Impersonal, Replaced];
    /// A backup that was started in this history, by its random id.
    0x0c OwnBackup { id: u64 } => () [Global, Impersonal, Bookkeeping];
    /// The oldest backup in each location, which keeps replaced blobs in the bucket.
    0x0d BlobHolds {} => Holds [Global, Impersonal, Bookkeeping];
    /// The nodes that work on media jobs.
    0x0e Transcoding {} => Transcoders [Global, Impersonal, Bookkeeping];

    /// A user's public record.
    0x10 UserById { user: UserId } => User [Custom, File("account.json"), Rule, Hides];
    /// A user's counters, packed: absent means all zero.
    0x11 UserCount { user: UserId } => UserCounts [Custom, Derived, Indirect];
    /// Whose name this is, in its folded form.
    0x12 UserByName { folded: String } => UserId [Global, Derived, Indirect];
    /// Login data, stored separately so that profile reads never load a password hash.
    0x13 AccountOf { user: UserId } => Account [Custom, Secret, Rule];
    /// A session token, by its hash.
    0x14 Session { token: TokenHash } => Token [Global, Derived, Rule];
    /// A user's session tokens, first to expire first.
    0x15 SessionOf { user: UserId, expires: Timestamp, token: TokenHash } => () [Custom, File("sessions.json"), Indirect, List];
    /// What expires when, for the sweep.
    0x16 Expiry { expires: Timestamp, token: TokenHash } => Expiring [Global, Derived, Indirect];
    /// The reply to a write with a client's own key; swept together with its `Request`.
    0x17 UsedKey { user: UserId, key: IdempotencyKey } => KeyedReply [User, Temporary, Bookkeeping];
    /// When and by which client a session was created.
    0x18 SessionStart { token: TokenHash } => SessionOrigin [Global, File("sessions.json"), Indirect];
    /// A user's recovery codes, reset codes and email address; absent: none.
    0x19 RecoveryOf { user: UserId } => Recovery [User, File("account.json"), Rule];
    /// A user's avatar.
    0x1a AvatarOf { user: UserId, tag: u64 } => BlobRef [User, File("avatar.jpg"), Indirect];
    /// A blob that is an avatar.
    0x1b UsedAvatar { key: String } => AvatarId [Global, Derived, Indirect];
    /// A user's passkeys, authenticator app and external identity; absent: a password alone.
    0x1c MethodsOf { user: UserId } => LoginMethods [Custom, File("account.json"), Rule];
    /// Whose external identity this is: the issuer, a space, and the subject.
    0x1d UserByIdentity { identity: String } => UserId [Global, Derived, Indirect];
    /// The account of an outside classifier, whose actions are automated.
    0x1f ServiceAccount { user: UserId } => () [Custom, Confidential, Undone];

    /// A video's record.
    0x20 VideoById { video: VideoId } => Video [Custom, File("videos/"), Rule, Hides];
    /// A video's counters, packed: absent means all zero.
    0x21 VideoCount { video: VideoId } => VideoCounts [Custom, File("videos/"), Indirect];
    /// What an author published, newest first.
    0x22 PublishedBy { author: UserId, video: Newest<VideoId> } => () [User, File("videos/"), Indirect, List];
    /// The global feed, newest first; publish times are unique.
    0x23 Feed { published: Newest<Timestamp> } => VideoId [Global, Derived, Indirect, OneList];
    /// A blob that a video names: no second video may.
    0x24 UsedBlob { key: String } => VideoId [Global, Derived, Indirect];
    /// A blob that no video may ever name.
    0x25 RetiredBlob { key: String } => Timestamp [Global, Impersonal, Bookkeeping];
    /// A blob that only backups may still reference, and when it was replaced.
    0x26 ReplacedBlob { key: String } => Timestamp [Global, Impersonal, Indirect];
    /// A replaced file or cover of a video, so that its URL can redirect.
    0x27 FormerFile { video: VideoId, tag: u64 } => () [Video, Former, Indirect];
    /// An unfinished media job.
    0x28 QueuedJob { task: Task, author: UserId, video: VideoId } => Job [Custom, Temporary, Bookkeeping];
    /// How often a video has left the feed or returned to it; absent: never.
    0x29 FeedRevision {} => u64 [Global, Impersonal, Indirect];

    /// `user` likes `video`; the value is the edge's sequence.
    0x30 Favorite { video: VideoId, user: UserId } => u64 [Video, Derived, Rule];
    /// What a user likes, latest first.
    0x31 FavoriteBy { user: UserId, sequence: Newest<u64> } => VideoId [User, File("likes.json"), Indirect, List];
    /// The list position of a removed like, so that pagination can continue from it.
    0x32 FavoriteEnded { video: VideoId, user: UserId } => u64 [Video, Former, Indirect];
    /// A comment under a video, newest first.
    0x38 CommentOn { video: VideoId, comment: Newest<CommentId> } => Comment [Video, File("comments.json"), Rule, List];
    /// The replies to a top-level comment, oldest first; each is also a `CommentOn`.
    0x39 ReplyTo { video: VideoId, parent: CommentId, reply: CommentId } => () [Video, Derived, Indirect, List];

    /// `follower` follows `followee`; the value is the edge's sequence.
    0x40 Follows { follower: UserId, followee: UserId } => u64 [User, Derived, Rule, Hides];
    /// The users that a user follows, latest first.
    0x41 Following { user: UserId, sequence: Newest<u64> } => UserId [User, File("following.json"), Indirect, List];
    /// A user's followers, latest first.
    0x42 Follower { user: UserId, sequence: Newest<u64> } => UserId [User, File("followers.json"), Indirect, List];
    /// A user's friends, latest first; the sequence is that of the later of both edges.
    0x43 Friend { user: UserId, sequence: Newest<u64> } => UserId [User, Derived, Indirect, List];
    /// The list position of an ended follow, so that pagination can continue from it.
    0x44 FollowEnded { follower: UserId, followee: UserId } => u64 [User, Former, Indirect];
    /// A request to follow a private account, and its time.
    0x45 FollowRequest { followee: UserId, follower: UserId } => Timestamp [User, File("requests-received.json"), Indirect, List];
    /// The same request under the user who made it.
    0x46 Requested { follower: UserId, followee: UserId } => Timestamp [User, File("requests-sent.json"), Rule, List];
    /// The blocks and mutes between two users; also stored under `other`.
    0x47 BarrierOf { user: UserId, other: UserId } => Barrier [User, File("blocks.json"), Rule, List, Hides];

    /// The summary of a conversation; `low` is the smaller id of the two.
    0x50 ConversationOf { low: UserId, high: UserId } => Conversation [Custom, Derived, Undone];
    /// The messages of a conversation, counted from 1 without gaps.
    0x51 MessageIn { low: UserId, high: UserId, number: u64 } => Message [Custom, File("messages/"), Rule];
    /// A user's conversations with other users by their last message, latest first.
    0x52 Inbox { user: UserId, last: Newest<MessageId> } => UserId [Custom, File("messages/"), Undone, List];
    /// The messages from `peer` that `user` has not read, unless `UnreadRequest` has them.
    0x53 UnreadFrom { user: UserId, peer: UserId } => Unread [User, File("messages/"), Undone, List];
    /// Which messages `user` may read in the conversation with a user or a group; absent: all, and in a group none.
    0x54 ParticipationOf { user: UserId, peer: UserId } => Participation [User, File("conversations.json"), Rule];
    /// A group's name and members. Its conversation has the group's id as both `low` and `high`.
    0x55 GroupById { group: UserId } => Group [Custom, File("conversations.json"), Rule];
    /// The groups of which a user is a member; absent: none.
    0x56 GroupsOf { user: UserId } => Vec<UserId> [User, Derived, Indirect];
    /// The range of a membership that ended with the message `last` and was followed by another, kept for reports.
    0x57 EarlierMembership { user: UserId, group: UserId, last: u64 } => Participation [User, Former, Indirect];
    /// A group without members whose purge is not queued yet, oldest first.
    0x58 EmptyGroup { since: Timestamp, group: UserId } => () [Custom, Deleted, Indirect];
    /// Where a reported message of a group is stored.
    0x59 ReportedInGroup { message: MessageId } => GroupMessage [Global, Confidential, Undone];

    /// Feeds that clients got from a node in an hour, by place; swept after 30 days.
    0x60 FeedTraffic { hour: u64, node: NodeId, part: u64 } => Traffic [Global, Impersonal, Bookkeeping];

    /// The id of an object that had the id `old` in another system; `noun` as in [`crate::cluster::import`].
    0x61 Imported { noun: u64, old: u64 } => u64 [Global, Former, Bookkeeping];

    // Deletion.
    /// An unfinished purge.
    0x70 QueuedPurge { part: Part, owner: UserId, video: VideoId } => Pending [Custom, Temporary, Indirect];
    /// A user's comments and replies, oldest first.
    0x71 CommentBy { author: UserId, comment: CommentId } => VideoId [Custom, File("comments.json"), Indirect, List];
    /// A former name, or that of a deleted account: the first 8 bytes of the SHA-256 of its folded form.
    0x72 BarredName { hash: u64 } => () [Global, Deleted, Rule];

    // Erasure.
    /// Up to when deleted data has left the files of each node, the backups and the bucket.
    0x78 Erasure {} => ErasureProgress [Global, Impersonal, Replaced];
    /// The deletions and moderation decisions that a restore repeats, latest first.
    0x79 Journal { number: Newest<u64> } => JournalEntry [Global, Deleted, Indirect];

    // Moderation.
    /// An account whose data must not be purged, and since when.
    0x80 LegalHold { user: UserId } => Timestamp [Custom, Confidential, Indirect];
    /// The latest id of a report or an action, and how far copied texts have expired.
    0x81 Moderated {} => Progress [Global, Impersonal, Bookkeeping];
    /// The reports about one subject, until a decision.
    0x82 CaseById { case: u64 } => Case [Global, File("reports.json"), Undone];
    /// The open case of a subject; `kind` is 0 for a user, 1 video, 2 comment, 3 message.
    0x83 OpenCase { object: u64, kind: u64 } => u64 [Global, Confidential, Undone];
    /// The reported text of `user`, until the erasure deadline.
    0x84 CopiedText { user: UserId, case: u64 } => String [Custom, Confidential, Undone];
    /// A report.
    0x85 ReportById { report: u64 } => Report [Global, File("reports.json"), Undone];
    /// The reports of a case, oldest first.
    0x86 ReportIn { case: u64, report: u64 } => () [Global, Confidential, Undone];
    /// A user's report in each case, latest case first.
    0x87 ReportBy { user: UserId, case: Newest<u64> } => u64 [Custom, File("reports.json"), Undone, List];
    /// The audit log, latest first.
    0x88 ActionById { action: Newest<u64> } => Action [Global, File("decisions.json"), Undone];
    /// The actions about a user, latest first.
    0x89 ActionOn { user: UserId, action: Newest<u64> } => () [Custom, Confidential, Undone];
    /// Those of them that the user is told about.
    0x8a Notice { user: UserId, action: Newest<u64> } => () [Custom, File("decisions.json"), Undone];
    /// The appeal against an action.
    0x8b AppealOf { action: u64 } => Appeal [Global, File("decisions.json"), Undone];
    /// The suspension of a user, or the hold or takedown of a video; parts as in `OpenCase`.
    0x8c InForce { object: u64, kind: u64 } => u64 [Global, Derived, Rule];
    /// Timed suspensions, first to end first.
    0x8d SuspensionEnd { expires: Timestamp, user: UserId } => () [Custom, Derived, Indirect];
    /// What awaits a moderator: open cases (queue 0; by category from 16 on), held videos (1) and open appeals (2).
    0x8e Waiting { queue: u64, id: u64 } => () [Global, Confidential, Indirect, List];
    /// A file that cannot be uploaded, because this video was taken down.
    0x8f BarredFile { sha256: FileHash, video: VideoId } => () [Custom, Confidential, Indirect];

    // Registration, quotas and webhooks.
    /// An invitation, by the first 8 bytes of its code's hash.
    0x90 Invited { tag: u64 } => Invitation [Global, Impersonal, Rule, OneList];
    /// A hash that look-alikes of a registered name share.
    0x91 NameForm { form: u64 } => () [Global, Derived, Bookkeeping];
    /// The number of users, in the order of ids, whose names have their `NameForm` keys.
    0x92 NamesIndexed {} => u64 [Global, Impersonal, Bookkeeping];
    /// The counted size of a video that is not deleted.
    0x93 SizeOf { user: UserId, video: VideoId } => u64 [Custom, Derived, Indirect];
    /// The total size of a user's uploaded files; absent: zero.
    0x94 StoredBy { user: UserId } => u64 [Custom, File("account.json"), Indirect];
    /// The last video that a `CountVideos` of release 0.9.0 has counted.
    0x95 VideosCounted {} => VideoId [Global, Impersonal, Bookkeeping];
    /// What a user did on the last day with an action that has a quota.
    0x96 UsedToday { user: UserId } => DailyUse [Custom, File("account.json"), Bookkeeping];
    /// The target and the queue bounds of a webhook.
    0x97 WebhookOf { hook: u64 } => Webhook [Global, Impersonal, Rule];
    /// An undelivered event of a webhook, oldest first.
    0x98 Outbox { hook: u64, number: u64 } => QueuedEvent [Global, Temporary, Bookkeeping];

    // Views and feeds.
    /// Which batches of views are stored and counted; absent: there never was one.
    0xa0 ViewProgress {} => crate::video::viewing::Progress [Global, Impersonal, Bookkeeping];
    /// The views that one node gathered in about a second, oldest first.
    0xa1 ViewBatch { id: Timestamp } => crate::video::viewing::Batch [Global, File("history.json"), Bookkeeping];
    /// A user's feed preferences; absent: the defaults.
    0xa2 FeedOf { user: UserId } => crate::video::viewing::Preferences [User, File("account.json"), Rule];

    // Notifications.
    /// The number of a user's notifications, and the kinds that are turned off; absent: none.
    0xb0 NotificationSummary { user: UserId } => Summary [User, File("notifications.json"), Rule];
    /// An unread notification, by its topic.
    0xb1 UnreadNotification { user: UserId, kind: u64, video: VideoId, detail: u64 } => Notification [Custom, File("notifications.json"), Undone, List];
    /// A notification that was marked as read, latest first.
    0xb2 ReadNotification { user: UserId, id: Newest<u64> } => Notification [Custom, File("notifications.json"), Undone, List];

    // Web Push.
    /// A user's push subscriptions; absent: none.
    0xb8 PushOf { user: UserId } => Subscriptions [Custom, File("push.json"), Rule];
    /// The bounds of the push queue.
    0xb9 PushQueue {} => PushBounds [Global, Temporary, Bookkeeping];
    /// A message or notification that is pushed if it stays unread, oldest first.
    0xba QueuedPush { number: u64 } => PushEntry [Global, Temporary, Bookkeeping];

    // Resumable uploads.
    /// A resumable upload, by its random id.
    0xc0 UploadOf { user: UserId, upload: u64 } => Upload [User, Temporary, Replaced, List];
    /// All uploads, first to expire first.
    0xc1 UploadExpiry { expires: Timestamp, user: UserId, upload: u64 } => () [Custom, Temporary, Replaced];

    // Automatic HTTPS.
    /// The HTTPS certificate, and the sealed keys of it and of the ACME account.
    0xd4 Acme {} => AcmeState [Global, Secret, Replaced];

    // The admin area.
    /// A hash of the files of the site's icon; absent: the built-in icon.
    0xd5 IconTag {} => u64 [Global, Impersonal, Rule];
    /// The site's icon as a PNG file, by its width in pixels.
    0xd6 IconFile { side: u64 } => Vec<u8> [Global, Impersonal, Rule];
    /// The warnings that admins were alerted to.
    0xd7 Warned {} => crate::moderation::admin::Warnings [Global, Impersonal, Bookkeeping];
    /// A user whose profile and videos are not offered to search engines, feed readers and other sites.
    0xd8 LimitedReach { user: UserId } => () [User, File("account.json"), Rule];

    /// A moderator or an admin who is not deleted.
    0xe0 Staff { user: UserId } => () [Custom, Derived, Indirect];
    /// An open case, by the user whom it is about.
    0xe1 OpenCaseOf { user: UserId, case: u64 } => CaseSummary [Custom, Confidential, Undone];
    /// One reported version of a case's subject; `tag` is a hash of it.
    0xe2 EvidenceOf { user: UserId, case: u64, tag: u64 } => Evidence [User, Confidential, Undone];
    /// Evidence by its age.
    0xe3 EvidenceAge { since: Timestamp, user: UserId, case: u64, tag: u64 } => () [Custom, Confidential, Undone];
    /// What an action replaced, for its reversal.
    0xe4 BeforeAction { action: u64 } => Prior [Global, Confidential, Indirect];
    /// The invitation with which a user registered.
    0xe5 InvitedWith { user: UserId } => UsedInvitation [User, Confidential, Undone];
    /// An alert that awaits delivery by mail; `tag` is a hash of its topic and address.
    0xe6 QueuedMail { user: UserId, tag: u64 } => Mail [User, Temporary, Rule];
    /// Perceptual hashes of a video that was taken down.
    0xe7 FingerprintOf { video: VideoId } => Fingerprint [Custom, Confidential, Indirect];
    /// Why a media job has failed, until an operator repeats it.
    0xe8 FailedJob { video: VideoId, task: Task } => String [Custom, Temporary, Bookkeeping];
    /// A video's description, language, list of captions and permissions; absent: none.
    0xe9 DetailsOf { video: VideoId } => Details [Video, File("videos/"), Rule];
    /// A video's captions in one language.
    0xea CaptionsOf { video: VideoId, language: String } => Cues [Video, File("videos/"), Indirect];
    /// The nodes that make automatic captions.
    0xeb Transcribing {} => Transcoders [Global, Impersonal, Bookkeeping];
    /// The positions of a video among a user's bookmarks and reposts; absent: in neither.
    0xec SavedOf { user: UserId, video: VideoId } => Saved [User, Derived, Rule];
    /// A user's bookmarks, latest first.
    0xed BookmarkBy { user: UserId, position: Newest<u64> } => VideoRef [User, File("bookmarks.json"), Indirect, List];
    /// A user's reposts, latest first.
    0xee RepostBy { user: UserId, position: Newest<u64> } => VideoRef [User, File("reposts.json"), Indirect, List];
    /// The words and hashtags that a user's feeds omit; absent: none.
    0xef MutedWordsOf { user: UserId } => Vec<String> [User, File("account.json"), Undone];
    /// `user` likes a comment, which may have been deleted since.
    0xf0 CommentLike { video: VideoId, comment: CommentId, user: UserId } => () [Video, Derived, Rule];
    /// The same like under its user.
    0xf1 CommentLikeBy { user: UserId, comment: CommentId } => VideoId [User, File("comment-likes.json"), Indirect];
    /// The comment that a video's author has pinned.
    0xf2 PinnedComment { video: VideoId } => CommentId [Custom, File("videos/"), Rule];
    /// Where `user` finds the conversation with `peer`; absent: it is accepted.
    0xf3 FolderOf { user: UserId, peer: UserId } => Folder [User, File("messages/"), Rule, Hides];
    /// The plays that came with the `ViewBatch` of this id, until it is counted.
    0xf4 PlayBatch { id: Timestamp } => PlayList [Global, Impersonal, Bookkeeping];
    /// A video's views by day, and how long it was watched.
    0xf5 StatisticsOf { video: VideoId } => Statistics [Video, File("videos/"), Bookkeeping];
    /// A message that `user` has deleted, kept for a report; `created` is the time of its `DeletedAge`.
    0xf6 DeletedMessage { user: UserId, message: MessageId } => Message [User, Deleted, Indirect];
    /// Deleted messages by the age of their copies.
    0xf7 DeletedAge { since: Timestamp, user: UserId, message: MessageId } => () [Custom, Deleted, Indirect];
}
