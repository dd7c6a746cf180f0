//! Checks that new kinds of stored data are not forgotten in the export.
use model::engine::key::TABLE;

/// The kinds of keys whose content is exported, by the path that `README.txt` names.
#[rustfmt::skip]
const EXPORTED: &[(&str, &str)] = &[
    ("account.json", "UserById LimitedReach FeedOf MutedWordsOf RecoveryOf MethodsOf StoredBy UsedToday"),
    ("avatar.jpg", "AvatarOf"),
    ("sessions.json", "SessionOf SessionStart"),
    ("push.json", "PushOf"),
    ("likes.json", "FavoriteBy"),
    ("bookmarks.json", "BookmarkBy"),
    ("reposts.json", "RepostBy"),
    ("comment-likes.json", "CommentLikeBy"),
    ("history.json", "ViewBatch"),
    ("comments.json", "CommentOn CommentBy"),
    ("following.json", "Following"),
    ("followers.json", "Follower"),
    ("requests-sent.json", "Requested"),
    ("requests-received.json", "FollowRequest"),
    ("blocks.json", "BarrierOf"),
    ("reports.json", "ReportBy ReportById CaseById"),
    ("decisions.json", "Notice ActionById AppealOf"),
    ("notifications.json", "NotificationSummary UnreadNotification ReadNotification"),
    ("messages/", "Inbox MessageIn UnreadFrom FolderOf"),
    ("videos/", "PublishedBy VideoById VideoCount DetailsOf CaptionsOf PinnedComment StatisticsOf"),
];

/// All other kinds, by the reason why they are not exported. A user can be named in a value as well as in a key,
/// so every kind must be listed.
#[rustfmt::skip]
const EXEMPT: &[(&str, &str)] = &[
    ("names no user", "ViewProgress Watermarks ClusterIdentity Member Joining Configured ConfiguredAt BucketKnown Renewed CurrentTimeline \
        Backups OwnBackup BlobHolds Transcoding Transcribing RetiredBlob ReplacedBlob FeedRevision FeedTraffic Moderated \
        Invited NamesIndexed VideosCounted WebhookOf Erasure IconTag IconFile Warned PlayBatch"),
    ("an index or a count of exported data", "UserCount UserByName UserByIdentity Session Expiry UsedAvatar Feed UsedBlob Favorite \
        ReplyTo Follows Friend ConversationOf NameForm SizeOf InForce SuspensionEnd Staff SavedOf CommentLike"),
    ("an unfinished upload, which expires", "UploadOf UploadExpiry"),
    ("a secret", "AccountOf Acme"),
    ("ids of exported data that await a push", "PushQueue QueuedPush"),
    ("a temporary record of a request or a job", "Request UsedKey QueuedJob FailedJob QueuedPurge Outbox QueuedMail"),
    ("a former id, URL or list position", "Imported FormerFile FavoriteEnded FollowEnded"),
    ("moderators' records, which would reveal reports or legal holds", "LegalHold OpenCase CopiedText ReportIn ActionOn \
        Waiting BarredFile ServiceAccount OpenCaseOf EvidenceOf EvidenceAge BeforeAction InvitedWith FingerprintOf"),
    ("a message that its sender has deleted, which is kept briefly for a report", "DeletedMessage DeletedAge"),
    ("a record of a deletion or of an exported decision, without content", "BarredName Journal"),
];

#[test]
fn every_kind_of_key_is_exported_or_exempt() {
    let lists = EXPORTED.iter().chain(EXEMPT);
    let listed: Vec<_> = lists.flat_map(|(_, kinds)| kinds.split(' ')).collect();
    for row in TABLE {
        let count = listed.iter().filter(|kind| **kind == row.name).count();
        assert_eq!(
            count, 1,
            "export `{}` in contents.rs or exempt it, and list it once here",
            row.name
        );
    }
    assert_eq!(listed.len(), TABLE.len(), "a listed kind does not exist");
}

#[test]
fn the_readme_describes_every_file() {
    let lists = super::contents::LISTS.iter().map(|(path, _)| path);
    for path in EXPORTED.iter().map(|(path, _)| path).chain(lists) {
        assert!(
            include_str!("README.txt").contains(&format!("\n{path} ")),
            "{path}"
        );
    }
}
