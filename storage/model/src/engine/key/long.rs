//! The keys with two-byte tags.
use super::row::keys;
use super::{Export, Key, KeyBytes, KeyPart, Newest, Owner, Paging, Restore, Row, tag};
use crate::account::CodeHash;
use crate::account::provider::Admission;
use crate::account::regain::Regained;
use crate::account::rename::NameHistory;
use crate::account::ticket::Ticket;
use crate::account::token::TokenHash;
use crate::cluster::backup::ReportTime;
use crate::cluster::secrets::{NodeKey, Rotation};
use crate::engine::command::RequestId;
use crate::engine::record::{Record, Unread};
use crate::federation::receive::{edge, ended, recheck};
use crate::federation::{change, delivery, member, note, post, remote, review, site};
use crate::id::{CommentId, NodeId, UserId, VideoId};
use crate::moderation::FileHash;
use crate::moderation::bar::Bar;
use crate::privacy::hold::Kept;
use crate::social::post_alert::announcement::Announcement;
use crate::social::push::{PushBounds, PushEntry};
use crate::time::Timestamp;
use crate::video::job::Task;
use crate::video::media::Rendition;
use crate::video::replaced::ReplacedFile;

// The brackets hold the key's `Owner`, `Export` and `Restore`, and any roles in `Paging`.
keys! {
    /// The keys that have replaced the cluster's first ones.
    0xfe00 RotatedKeys {} => Rotation [Global, Secret, Rule];
    /// The latest two keys of a node's certificates, newest first.
    0xfe01 KeysOfNode { node: NodeId } => Vec<NodeKey> [Global, Impersonal, Replaced];
    /// A user whose TOTP secret is older than a key rotation.
    0xfe02 ExposedTotp { user: UserId } => () [Custom, File("account.json"), Rule];
    /// The hash of the export link of a session.
    0xfe03 ExportLink { user: UserId, token: TokenHash } => CodeHash [Custom, Secret, Rule];
    /// A user's blob that was replaced from level 15 on, until it is retired. A legal hold keeps it.
    0xfe04 ReplacedOf { user: UserId, key: String } => ReplacedFile [Custom, Deleted, Rule];
    /// Whose replaced blob this is.
    0xfe05 ReplacedOwner { key: String } => UserId [Global, Deleted, Indirect];
    /// What a user under legal hold lost at the log time `time`, oldest first; `tag` is a hash of it.
    0xfe06 KeptCopy { user: UserId, time: Timestamp, tag: u64 } => Kept [Custom, Confidential, Rule];

    // Membership through an OpenID provider.
    /// An unused ticket, by the hash of its text; oldest first.
    0xfe10 IssuedTicket { issued: Timestamp, id: RequestId } => Ticket [Global, Temporary, Rule];
    /// When the provider authenticated the user of a session; zero: unknown.
    0xfe11 ProviderLogin { token: TokenHash } => Timestamp [Global, Temporary, Indirect];
    /// Until when a user's tokens work under `login.provider_only`.
    0xfe12 AdmissionOf { user: UserId } => Admission [Custom, Temporary, Undone];
    /// The hash of an identity that a user once had.
    0xfe13 FormerIdentity { user: UserId, hash: u64 } => () [Custom, Former, Indirect];
    /// Whose former identity this is.
    0xfe14 UserByFormerIdentity { hash: u64 } => UserId [Global, Former, Indirect];

    /// The bar of a video that was taken down.
    0xfe30 BarOf { video: VideoId } => Bar [Custom, Confidential, Rule];
    /// The latest id of moderation when a person approved or restored a video. Earlier bars do not apply to it.
    0xfe31 Approved { video: VideoId } => u64 [Video, Confidential, Undone];
    /// The language of a user's mails, as a BCP 47 tag.
    0xfe40 LanguageOf { user: UserId } => String [User, File("account.json"), Undone];
    /// What remains of the changes of a user's name, from level 13 on; absent: there was none.
    0xfe41 NameHistoryOf { user: UserId } => NameHistory [User, File("account.json"), Rule];
    /// Whose former name this is; `hash` as in `BarredName`.
    0xfe42 UserByPreviousName { hash: u64 } => UserId [Global, Former, Indirect];
    /// A user's latest recovery and what it stopped, from level 14 on.
    0xfe43 RegainedOf { user: UserId } => Regained [User, File("account.json"), Rule];

    // Imported and scheduled videos.
    /// An imported video that is not deleted, by the SHA-256 of its import key.
    0xfe50 ImportOf { author: UserId, hash: FileHash } => VideoId [User, Derived, Indirect];
    /// The number of an author's `DatedBy` keys; absent: the profile is ordered by id.
    0xfe51 DatedCount { author: UserId } => u64 [User, Derived, Indirect];
    /// The videos of `PublishedBy` by their publish times, newest first.
    0xfe52 DatedBy { author: UserId, published: Newest<Timestamp> } => VideoId [User, Derived, Indirect, List];
    /// Scheduled videos, first to be published first.
    0xfe53 Scheduled { at: Timestamp, video: VideoId } => () [Custom, Derived, Indirect];
    /// The videos that their schedules have published, by their positions in the following feed.
    0xfe54 ReleasedBy { author: UserId, position: Newest<u64> } => VideoId [User, Derived, Indirect, List];
    /// Videos with lower ids are from before level 14, so their files may have hidden parts that were overlooked.
    0xfe55 ExamineBelow {} => VideoId [Global, Impersonal, Bookkeeping];
    /// A video below `ExamineBelow` in which no hidden parts were found, until a transcoder has examined it.
    0xfe56 Examined { video: VideoId } => () [Video, Temporary, Bookkeeping];
    /// When a video's renditions were first verified in storage, until its original is released.
    0xfe57 RenditionsVerified { video: VideoId } => ReportTime [Video, Temporary, Bookkeeping];
    /// The videos that a user has pinned to the profile, latest pin first; absent: none.
    0xfe58 PinsOf { user: UserId } => Vec<VideoId> [User, File("account.json"), Rule];
    /// The direct and indirect remixes of a video, newest first, until they are purged.
    0xfe59 RemixOf { source: VideoId, remix: Newest<VideoId> } => () [Custom, Derived, Indirect, List];
    /// The same remixes under the authors of source and remix.
    0xfe5a RemixOfAuthor { source_author: UserId, author: UserId, remix: VideoId } => () [Custom, Derived, Indirect];
    /// The next key of an unfinished review of remixes; a part that is 0 does not restrict it.
    0xfe5b QueuedRemixReview { source: VideoId, source_author: UserId, author: UserId } => Vec<u8> [Custom, Temporary, Bookkeeping];
    /// The secret of the link with which the user has liked, commented on or bookmarked an unlisted video.
    0xfe5c KnownLink { user: UserId, video: VideoId } => u64 [User, File("unlisted.json"), Undone];
    /// An account that has become public, and the first of its follow requests that is not accepted yet.
    0xfe5d QueuedApproval { user: UserId } => UserId [Custom, Temporary, Bookkeeping];
    /// A job for a popular video has finished. The value is the rendition that its result has replaced.
    0xfe5e Optimized { video: VideoId, task: Task } => Option<Rendition> [Custom, Temporary, Bookkeeping];
    /// The time in milliseconds of the frame that the author has chosen for the present cover.
    0xfe5f CoverFrame { video: VideoId } => u64 [Video, Derived, Bookkeeping];

    // Alerts for new posts.
    /// `user` gets alerts for the posts of `author`; the value is the sequence number of the subscription.
    0xfe60 SubscribedTo { user: UserId, author: UserId } => u64 [User, File("alerts.json"), Rule, List];
    /// The same subscription under the author, who never sees it.
    0xfe61 Subscriber { author: UserId, user: UserId } => u64 [User, Derived, Indirect, List];
    /// A video that may still be announced: it has not been visible since its upload at level 15, or since the upgrade.
    0xfe62 Unannounced { video: VideoId } => () [Video, Temporary, Bookkeeping];
    /// The videos of an author that are being announced, oldest first; absent: none.
    0xfe63 QueuedAnnouncements { author: UserId } => Vec<Announcement> [User, Temporary, Bookkeeping, OneList];
    /// The log time at which an announcement of the author last began to notify.
    0xfe64 LastAnnounced { author: UserId } => Timestamp [User, Temporary, Bookkeeping];
    /// The bounds of the push queue for alerts.
    0xfe65 AlertPushQueue {} => PushBounds [Global, Temporary, Bookkeeping];
    /// An alert that is pushed if it stays unread, oldest first.
    0xfe66 QueuedAlertPush { number: u64 } => PushEntry [Global, Temporary, Bookkeeping];

    // Files that are made again.
    /// A missing or corrupt blob that its video names until it is made again.
    0xfe67 LostBlob { key: String } => () [Global, Temporary, Bookkeeping];

    // The ranking of comments.
    /// A top-level comment that has likes, most liked first, and its author.
    0xfe68 TopComment { video: VideoId, likes: Newest<u64>, comment: Newest<CommentId> } => UserId [Video, Derived, Indirect, List];
    /// The `CommentLike` key from which comments that were liked before level 15 may lack their `TopComment`.
    0xfe69 UnrankedFrom {} => Vec<u8> [Global, Temporary, Bookkeeping];

    // What the feed recalls of expired views.
    /// The last `ViewBatch` that is included in `OutcomesOf`; absent: none.
    0xfe6a ViewsRemembered {} => Timestamp [Global, Impersonal, Bookkeeping];
    /// How often a video was shown, and how often that led to a long view or a like.
    0xfe6b OutcomesOf { video: VideoId } => crate::video::recall::Outcomes [Video, Derived, Bookkeeping];
    /// The videos that a user has seen since the history was last cleared, latest first.
    0xfe6c SeenBy { user: UserId } => crate::video::recall::Seen [User, File("seen.json"), Indirect];

    /// What `UnreadFrom` holds, for a conversation that is not accepted, from level 15 on.
    0xfe6f UnreadRequest { user: UserId, peer: UserId } => Unread [User, File("messages/"), Undone, List];

    /// The origin and the signing key of federation.
    0xfe70 FederationSite {} => site::Site [Global, Secret, Rule];
    /// A user who has ever opted in to federation.
    0xfe71 MemberOf { user: UserId } => member::Member [Custom, File("account.json"), Rule];
    /// Whose handle this is.
    0xfe72 UserByHandle { handle: String } => UserId [Global, Derived, Indirect];
    /// A post that other servers may have; `comment` is 0 for the video itself.
    0xfe73 PublicationOf { video: VideoId, comment: CommentId } => post::Publication [Custom, Derived, Rule];
    /// The same publication under its author.
    0xfe74 PublicationBy { author: UserId, video: VideoId, comment: CommentId } => () [Custom, Derived, Indirect];
    /// The sequence number at which `site.reach` last ended all publications.
    0xfe75 ReachEnded {} => u64 [Global, Impersonal, Indirect];
    /// A video that a restore knows only as withdrawn, at this sequence number. It leaves once it is made public again.
    0xfe76 WithdrawnVideo { video: VideoId } => u64 [Custom, Deleted, Rule];
    /// An unfinished review of the publications of a user, under a video, or (both 0) of the site.
    0xfe77 QueuedReview { user: UserId, video: VideoId } => review::Review [Custom, Temporary, Bookkeeping];
    /// The bounds of the queue of changes for other servers.
    0xfe78 ChangeQueue {} => change::Bounds [Global, Temporary, Bookkeeping];
    /// A change that some server may still need, oldest first.
    0xfe79 QueuedChange { number: u64 } => change::Change [Global, Temporary, Bookkeeping];
    /// How far the changes have been delivered.
    0xfe7a DeliveryProgress {} => delivery::Progress [Global, Temporary, Bookkeeping];
    /// A server that receives deletions.
    0xfe7b KnownHost { host: String } => delivery::Host [Global, Impersonal, Rule];
    /// The id of the activity with which a remote account follows.
    0xfe7c FollowActivity { follower: UserId, followee: UserId } => String [Custom, Derived, Rule];
    /// A video that was withdrawn and has not returned, from level 13 on.
    0xfe7d FormerlyShared { video: VideoId } => () [Custom, Derived, Undone];
    /// The actor id, inboxes and key of a remote account.
    0xfe80 RemoteOf { user: UserId } => remote::RemoteAccount [User, Remote, Rule, Hides];
    /// A remote account, also after its deletion, by the SHA-256 of its actor id.
    0xfe81 RemoteByUrl { hash: FileHash } => UserId [Global, Remote, Undone];
    /// A user's remote followers, by a hash of their host.
    0xfe82 RemoteFollower { user: UserId, host: u64, follower: UserId } => () [User, Derived, Undone];
    /// The latest activity for a remote follow (`kind` 0), block (1), like (2) or like of a comment (3).
    0xfe83 ReceiptOf { user: UserId, kind: u64, object: u64 } => edge::Receipt [User, Remote, Undone];
    /// What that activity added, by a hash of its id.
    0xfe84 EdgeById { user: UserId, hash: u64 } => edge::Edge [User, Remote, Undone];
    /// A hash of a report by a remote account.
    0xfe85 FlagBy { user: UserId, hash: u64 } => () [User, Remote, Undone];
    /// The origin of a remote comment.
    0xfe86 NoteOf { comment: CommentId } => note::RemoteNote [Global, Remote, Undone];
    /// A remote comment, also after its deletion, by the SHA-256 of its note's id.
    0xfe87 NoteByUrl { hash: FileHash } => CommentId [Global, Remote, Rule];
    /// Remote comments by the time of their latest check.
    0xfe88 NoteAge { checked: Timestamp, comment: CommentId } => () [Global, Remote, Undone];
    /// The recent activities of a remote account that were undone or replaced.
    0xfe89 EndedBy { user: UserId } => ended::EndedIds [User, Remote, Undone];
    /// When a remote account is fetched again after its `Update`.
    0xfe8a RecheckOf { user: UserId } => recheck::Recheck [User, Remote, Undone];
}
