//! One command of each operation and one reply of each kind, for the tests of formats.
use model::account::login::Proof;
use model::account::profile::{EditProfile, SetAvatar};
use model::account::token::{EndSession, SessionId, TokenHash};
use model::account::user::{Login, Logout};
use model::account::{
    ChangePassword, CodeHash, IssueResetCode, ResetPassword, SetEmail, SetRecoveryCodes,
    VerifyEmail,
};
use model::cluster::backup::{
    BackupEvent, BackupFailure, BackupTask, CompletedBackup, ReportBackup, RestorePoint,
};
use model::cluster::bucket::{Mark, MarkBucket};
use model::cluster::import::{
    Import, ImportResult, OldComment, OldMessage, OldRecord, OldUser, OldVideo,
};
use model::cluster::setting::{ChangeSettings, SettingEdit};
use model::cluster::timeline::{Cause, StartTimeline, TimelineId};
use model::cluster::traffic::{Place, ReportTraffic, Traffic};
use model::cluster::{
    AdmitNode, Bootstrap, CreateJoinToken, Identity, NodeInfo, RenewNode, Renewal, RetireNode,
    WithdrawJoinToken,
};
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::engine::compat::Rendition;
use model::engine::idempotency::{IdempotencyKey, Idempotent};
use model::engine::level::RaiseLevel;
use model::engine::sweep::{RetireBlob, Sweep};
use model::error::Rejection;
use model::id::{CommentId, MessageId, NodeId, UserId, VideoId};
use model::legacy::commands::ClaimBucket;
use model::social::comment::{AddComment, AddReply, DeleteComment, PostedComment};
use model::social::conversation::MarkRead;
use model::social::favorite::{Like, Unlike};
use model::social::message::SendMessage;
use model::social::relation::{Follow, Unfollow};
use model::time::{AdvanceClock, Timestamp};
use model::video::consent::GiveConsent;
use model::video::job::{
    AnnounceTranscoder, ClaimJob, FinishJob, JobId, JobResult, RenewJob, SettleJobs, Task,
};
use model::video::media::{ChooseCover, Need, Properties, RecordCleaning};
use model::video::replaced::HoldBlobs;
use model::video::{BlobRef, Publish};

/// Returns an operation's name in scripts, for example `add_comment`.
pub(crate) fn word(operation: &Operation) -> String {
    let mut word = String::new();
    for character in operation.name().chars() {
        if character.is_uppercase() && !word.is_empty() {
            word.push('_');
        }
        word.push(character.to_ascii_lowercase());
    }
    word
}

pub(crate) fn blob(key: &str, content_type: &str) -> BlobRef {
    BlobRef {
        key: key.to_owned(),
        bytes: 300,
        sha256: [7; 32],
        content_type: content_type.to_owned(),
    }
}

pub(crate) fn node(number: u8) -> NodeInfo {
    NodeInfo {
        incarnation: [number; 16],
        zone: "z".to_owned(),
    }
}

pub(crate) fn renewal(count: u64) -> Renewal {
    Renewal {
        count,
        key: [6; 32],
    }
}

fn renew_node() -> RenewNode {
    RenewNode {
        node: NodeId(3),
        renewal: renewal(300),
    }
}

fn idempotent() -> Idempotent {
    let video = VideoId(2049);
    Idempotent {
        key: IdempotencyKey([4; 16]),
        operation: Box::new(Operation::Like(Like { video })),
        fingerprint: None,
    }
}

/// Of the second hour since the Unix epoch.
pub(crate) fn report_traffic() -> ReportTraffic {
    ReportTraffic {
        hour: 1,
        node: NodeId(3),
        part: 9,
        traffic: traffic(),
    }
}

pub(crate) fn traffic() -> Traffic {
    let place = Place {
        country: "CN".to_owned(),
        region: "Shandong".to_owned(),
        city: "Jinan".to_owned(),
    };
    Traffic {
        total: 303,
        unknown: 2,
        other: 1,
        places: [(place, 300)].into(),
    }
}

fn change_settings() -> ChangeSettings {
    let edit = SettingEdit {
        name: "n".to_owned(),
        value: "v".to_owned(),
        seen: 300,
    };
    ChangeSettings {
        edits: vec![edit],
        author: "a".to_owned(),
        reason: "r".to_owned(),
    }
}

/// One record of each noun, in the order of variants.
pub(crate) fn old_records() -> Vec<OldRecord> {
    vec![
        OldRecord::User(OldUser {
            old: 7,
            name: "Al".to_owned(),
            password_hash: "$h".to_owned(),
            registered: Timestamp(9),
        }),
        OldRecord::Video(OldVideo {
            old: 8,
            author: 7,
            title: "t".to_owned(),
            video: blob("v", "video/mp4"),
            cover: blob("c", "image/jpeg"),
            published: Timestamp(9),
        }),
        OldRecord::Comment(OldComment {
            old: 10,
            video: 8,
            author: 7,
            text: "hé".to_owned(),
            created: Timestamp(9),
        }),
        OldRecord::Message(OldMessage {
            old: 11,
            from: 7,
            to: 300,
            text: "m".to_owned(),
            created: Timestamp(9),
        }),
        OldRecord::Like { user: 7, video: 8 },
        OldRecord::Follow {
            follower: 7,
            followee: 300,
        },
    ]
}

pub(crate) fn identity() -> Identity {
    Identity {
        cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
        epoch: 1,
        position_key: [2; 32],
        ca_certificate: vec![3, 3],
        sealed_ca_key: vec![4],
    }
}

/// One of each command and form, in the order of tags.
pub(crate) fn operations() -> Vec<Operation> {
    let mut operations = operations_of_users();
    operations.extend(later_operations());
    operations.extend(account_operations());
    operations.extend(social_operations());
    operations.extend(media_operations());
    operations.extend(crate::privacy::operations());
    operations.extend(crate::deletion::operations());
    operations.push(crate::erasure::report());
    operations.extend(crate::moderation::operations());
    operations.extend(crate::site::operations());
    operations.extend(crate::viewing::operations());
    operations.extend(crate::notifications::operations());
    operations.extend(crate::push::operations());
    operations.extend(crate::upload::operations());
    operations.push(crate::acme::update(300));
    operations.push(
        Idempotent {
            fingerprint: Some(300),
            ..idempotent()
        }
        .into(),
    );
    operations.extend(crate::abuse::operations());
    operations.extend(crate::ladder::operations());
    operations.extend(crate::admin::operations());
    operations.extend(crate::details::operations(VideoId(2)));
    operations.extend(crate::login::operations());
    operations.push(crate::saved::sample());
    operations.push(crate::viewing::mute_words());
    operations.push(crate::viewing::record_plays(VideoId(2), UserId(4)));
    operations.extend(crate::comments::operations(VideoId(2), CommentId(3), true));
    operations.extend(crate::messages::operations(UserId(4), MessageId(300), true));
    operations.extend(crate::secrets::numbered(300));
    operations.extend(crate::provider::operations());
    operations.push(crate::abuse::lift_bar());
    operations.push(crate::admin::set_language("de"));
    operations.push(crate::names::change("n", Some(300)).into());
    operations.push(crate::names::reset(UserId(4)));
    operations.push(crate::viewing::record_impressions(VideoId(2)));
    operations.extend(crate::dates::operations());
    operations.extend(crate::federation::operations(Some("m"), 300));
    operations.extend(crate::remote::operations());
    operations.push(crate::upload::extend(5, 6, 9, 3).into());
    operations.push(GiveConsent { video: VideoId(2) }.into());
    operations.push(model::federation::member::SetSearchable { is_on: true }.into());
    operations.push(crate::messages::keeping_unread(UserId(4), Some(VideoId(2))));
    operations.push(model::video::original::ConfirmRenditions { video: VideoId(2) }.into());
    operations.push(crate::pins::pin(VideoId(2)));
    operations.extend(crate::details::permission_operations(VideoId(2)));
    operations.extend(crate::chat::operations());
    operations.extend(crate::remix::operations());
    operations.extend(crate::legacy::operations());
    operations.push(model::social::relation::approval::ApproveRequests {}.into());
    operations.push(crate::details::replace_captions(VideoId(2)));
    let avatar = Some(SetAvatar {
        image: Some(blob("a", "image/jpeg")),
    });
    let edit = EditProfile {
        display_name: None,
        bio: Some("b".to_owned()),
        avatar,
    };
    operations.push(edit.into());
    operations.push(crate::details::edit_with_cover(VideoId(2)));
    operations.push(crate::derived::remake("r"));
    operations.extend(crate::post_alerts::operations());
    operations.extend(crate::site::follow_operations());
    operations.extend(crate::recall::operations());
    operations.push(crate::derived::confirm_file("r"));
    operations
}

pub(crate) fn properties(need: Need) -> Properties {
    Properties {
        width: 1920,
        height: 1080,
        duration_ms: 3000,
        need,
    }
}

pub(crate) fn rendition(key: &str) -> Rendition {
    Rendition {
        file: blob(key, "video/mp4"),
        width: 1280,
        height: 720,
    }
}

pub(crate) fn publish_video() -> Publish {
    Publish {
        title: "t".to_owned(),
        video: blob("v", "video/mp4"),
        cover: blob("c", "image/jpeg"),

        properties: properties(Need::Playable),
        ..Publish::default()
    }
}

fn media_operations() -> Vec<Operation> {
    let author = UserId(1025);
    let video = VideoId(2049);
    let node = NodeId(3);
    let lease = 300;
    let job = JobId {
        task: Task::Backfill,
        author,
        video,
    };
    let cleaned = Some(blob("w", "video/mp4"));
    let properties = properties(Need::Smaller);
    vec![
        RecordCleaning {
            video,
            cleaned,
            properties,
        }
        .into(),
        ChooseCover {
            video,
            time_ms: 300,
        }
        .into(),
        AnnounceTranscoder {
            node,
            is_available: true,
        }
        .into(),
        ClaimJob {
            job,
            node,
            lease,
            lease_ms: 9,
        }
        .into(),
        RenewJob {
            job,
            lease,
            percent: 40,
        }
        .into(),
        FinishJob {
            job,
            lease,
            result: JobResult::Renditions(vec![rendition("r")]),
        }
        .into(),
        SettleJobs {}.into(),
        HoldBlobs {
            location: "/b".to_owned(),
            node: Some(node),
            oldest: Some(Timestamp(9)),
        }
        .into(),
    ]
}

fn social_operations() -> Vec<Operation> {
    let user = UserId(1025);
    let video = VideoId(2049);
    let text = str::to_owned;
    vec![
        AddReply {
            video,
            reply_to: CommentId(3073),
            text: text("r"),
        }
        .into(),
        model::legacy::commands::EditTitle {
            video,
            title: Some(text("t")),
        }
        .into(),
        MarkRead {
            peer: user,
            up_to: Some(MessageId(4097)),
        }
        .into(),
    ]
}

fn account_operations() -> Vec<Operation> {
    let user = UserId(1025);
    let code = CodeHash([8; 32]);
    let text = str::to_owned;
    vec![
        Login {
            user,
            verified_hash: text("$h"),
            rehashed: Some(text("$i")),
            token: TokenHash([5; 32]),
            user_agent: text("u"),
            proof: Proof::Password,
            code: None,
        }
        .into(),
        EndSession {
            session: SessionId(300),
        }
        .into(),
        EditProfile {
            display_name: Some(text("d")),
            bio: None,
            avatar: None,
        }
        .into(),
        SetAvatar {
            image: Some(blob("a", "image/jpeg")),
        }
        .into(),
        ChangePassword {
            verified_hash: text("$h"),
            password_hash: text("$i"),
        }
        .into(),
        SetRecoveryCodes {
            verified_hash: text("$h"),
            codes: vec![code],
        }
        .into(),
        SetEmail {
            verified_hash: text("$h"),
            pending: Some((text("a@x"), code)),
        }
        .into(),
        VerifyEmail { user, code }.into(),
        IssueResetCode {
            user,
            code,
            mailed_to: Some(text("a@x")),
        }
        .into(),
        ResetPassword {
            user,
            code,
            password_hash: text("$i"),
        }
        .into(),
    ]
}

/// The first variants: `Register` to `SendMessage`.
fn operations_of_users() -> Vec<Operation> {
    let user = UserId(1025);
    let video = VideoId(2049);
    let comment = CommentId(3073);
    vec![
        Operation::Logout(Logout { everywhere: true }),
        Operation::Like(Like { video }),
        Operation::Unlike(Unlike { video }),
        Operation::AddComment(AddComment {
            video,
            text: "hé".to_owned(),
        }),
        Operation::DeleteComment(DeleteComment { video, comment }),
        Operation::Follow(Follow { user }),
        Operation::Unfollow(Unfollow { user }),
        Operation::SendMessage(SendMessage::text(user, "m".to_owned())),
    ]
}

fn later_operations() -> Vec<Operation> {
    let token = TokenHash([5; 32]);
    vec![
        Operation::RetireBlob(RetireBlob {
            key: "v".to_owned(),
        }),
        Operation::Sweep(Sweep { limit: 300 }),
        Operation::Bootstrap(Bootstrap {
            identity: identity(),
            node: node(1),
        }),
        Operation::CreateJoinToken(CreateJoinToken {
            token,
            expires: Timestamp(9),
            uses: 2,
        }),
        Operation::AdmitNode(AdmitNode {
            token: None,
            replaces: Some(NodeId(3)),
            node: node(6),
        }),
        Operation::RetireNode(RetireNode { node: NodeId(3) }),
        Operation::RaiseLevel(RaiseLevel { to: 1 }),
        Operation::AdvanceClock(AdvanceClock {
            to: Timestamp(300),
            is_ordered: true,
        }),
        Operation::MarkBucket(MarkBucket {
            mark: Mark([8; 16]),
        }),
        Operation::ClaimBucket(ClaimBucket {}),
        Operation::RenewNode(renew_node()),
        Operation::WithdrawJoinToken(WithdrawJoinToken { token }),
        Operation::Idempotent(idempotent()),
        Operation::ReportTraffic(report_traffic()),
        Operation::ChangeSettings(change_settings()),
        Operation::Import(Import {
            records: old_records(),
        }),
        Operation::StartTimeline(start_timeline(2)),
        Operation::ReportBackup(report_backup()),
    ]
}

pub(crate) fn start_timeline(number: u32) -> StartTimeline {
    StartTimeline {
        id: TimelineId { number, tag: 7 },
        cause: Cause::Recover,
        shared_index: 300,
        supersedes: (1, 301),
    }
}

/// One event of each kind.
pub(crate) fn report_backup() -> ReportBackup {
    let location = "/b".to_owned();
    let node = NodeId(3);
    let index = 300;
    let written = Timestamp(9);
    let backup = CompletedBackup {
        location: location.clone(),
        name: "n".to_owned(),
        index,
        written,
        has_blobs: true,
    };
    let point = RestorePoint {
        location: location.clone(),
        node,
        index,
        written,
    };
    let reason = "r".to_owned();
    let events = vec![
        BackupEvent::Started { id: 8 },
        BackupEvent::Completed {
            backup,
            is_scheduled: true,
        },
        BackupEvent::Archived(point),
        BackupEvent::Drilled,
        BackupEvent::Outcome {
            task: BackupTask::Prune,
            failure: Some(BackupFailure {
                location,
                node,
                reason,
            }),
        },
    ];
    ReportBackup { events }
}

/// One of each, in the order of variants.
pub(crate) fn replies() -> Vec<Reply> {
    let comment = PostedComment {
        id: CommentId(3073),
        video: VideoId(2049),
        author: UserId(1025),
        text: "hé".to_owned(),
        created: Timestamp(9),
    };
    vec![
        Reply::Done,
        Reply::Rejected(Rejection::NameTaken),
        Reply::Registered { user: UserId(1025) },
        Reply::LoggedIn { user: UserId(1025) },
        Reply::Published {
            video: VideoId(2049),
            published: Timestamp(9),
        },
        Reply::Commented {
            comment: comment.clone(),
        },
        Reply::Sent {
            message: MessageId(4097),
            created: Timestamp(9),
        },
        Reply::Admitted { node: NodeId(3) },
        Reply::Swept { removed: 300 },
        Reply::Keyed {
            user: UserId(1025),
            key: IdempotencyKey([4; 16]),
            reply: Box::new(Reply::Done),
        },
        Reply::Imported {
            results: vec![
                ImportResult::Taken,
                ImportResult::Late,
                ImportResult::Known,
                ImportResult::Rejected(Rejection::NameTaken),
            ],
        },
        Reply::SessionsEnded {
            sessions: vec![SessionId(300)],
        },
        Reply::Replied {
            comment,
            reply_to: CommentId(1025),
        },
        Reply::Recorded { id: 300 },
    ]
}

/// One of each, in the order of variants.
pub(crate) fn rejections() -> Vec<Rejection> {
    let mut all = vec![
        Rejection::InvalidToken,
        Rejection::NameTaken,
        Rejection::UserNotFound,
        Rejection::VideoNotFound,
        Rejection::CommentNotFound,
        Rejection::NotTheAuthor,
        Rejection::CannotFollowSelf,
        Rejection::CannotMessageSelf,
        Rejection::FriendsOnly,
        Rejection::PasswordChanged,
        Rejection::BlobRetired,
        Rejection::RequestExpired,
        Rejection::InvalidJoinToken,
        Rejection::NodeNotFound,
        Rejection::AlreadyBootstrapped,
        Rejection::InvalidSetting("x".to_owned()),
        Rejection::LevelTooLow { needed: 1 },
        Rejection::LeapTooLong,
        Rejection::KeyReused,
        Rejection::InvalidCode,
        Rejection::TooManyCodes,
        Rejection::SessionNotFound,
        Rejection::ThreadFull,
        Rejection::JobTaken,
    ];
    all.extend(crate::privacy::REJECTIONS);
    all.extend(crate::moderation::REJECTIONS);
    all.extend(crate::site::rejections());
    all.extend(crate::upload::REJECTIONS);
    all.extend(crate::abuse::REJECTIONS);
    all.push(Rejection::TooManyCaptions);
    all.extend(crate::login::REJECTIONS);
    all.extend([Rejection::CannotRepost, Rejection::CannotPinReply]);
    all.extend([Rejection::ProviderRequired, Rejection::IdentityHeld]);
    all.push(Rejection::AlreadyPublished);
    all.extend([Rejection::FederationOff, Rejection::HandlePermanent]);
    all.push(Rejection::NameChangedRecently { retry_ms: 300 });
    all.push(Rejection::OwnMessagesRestricted);
    all.push(Rejection::TooManyPins);
    all.extend(crate::chat::REJECTIONS);
    all.extend([Rejection::RemixNotAllowed, Rejection::TooManySources]);
    all.extend([Rejection::CaptionsChanged, Rejection::NotFollowing]);
    all
}

pub(crate) fn command(operation: Operation) -> Command {
    Command {
        request: RequestId([1; 16]),
        issued: Timestamp(1_000),
        stamp: Timestamp(1_001),
        actor: Some(TokenHash([5; 32])),
        operation,
    }
}
