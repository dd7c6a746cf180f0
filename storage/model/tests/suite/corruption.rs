//! Tests that the recount detects corruption: every missing key, changed record and extra key.
use std::collections::BTreeSet;

use expect_test::expect;
use model::account::CodeHash;
use model::account::profile::SetAvatar;
use model::account::registration::Register;
use model::cluster::bucket::{Mark, MarkBucket};
use model::cluster::import::{Import, OldRecord, OldUser};
use model::cluster::{AdmitNode, Bootstrap, CreateJoinToken, RenewNode};
use model::engine::command::{Operation, Reply};
use model::engine::idempotency::Idempotent;
use model::engine::key::{self, Key, TABLE};
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::overlay::Changes;
use model::engine::read::Read as _;
use model::engine::record::{Conversation, Record, UserCounts, VideoCounts};
use model::engine::sweep::RetireBlob;
use model::id::{NodeId, UserId, VideoId};
use model::social::comment::{AddComment, AddReply};
use model::social::conversation::ResolveMessageRequest;
use model::social::favorite::{Like, Unlike};
use model::social::message::SendMessage;
use model::social::relation::{Follow, Unfollow};
use model::time::Timestamp;
use model::verify::{self, Report};
use model::video::job::{AnnounceTranscoder, ClaimJob, FinishJob, JobId, JobResult, Task};
use model::video::media::{Need, RecordCleaning};
use model::video::replaced::HoldBlobs;

use crate::samples::{identity, node, renewal, report_traffic, traffic};
use crate::world::{World, idempotency_key, token};

/// Creates a state with every kind of key, and with several of each kind where possible.
fn world() -> World {
    let mut world = World::at(1000);
    bootstrap_and_configure(&mut world);
    crate::site::prepare(&mut world);
    let names = ["alice", "bob", "carol"];
    let users: Vec<_> = names.iter().map(|name| world.register(name)).collect();
    world.run("alice", crate::push::subscribe("e"));
    let mut videos = Vec::new();
    for name in names {
        videos.push(world.publish(name, &format!("{name}-1")));
        videos.push(world.publish(name, &format!("{name}-2")));
    }
    for name in names {
        for user in &users {
            world.run(name, Operation::Follow(Follow { user: *user }));
            for text in ["one", "two"] {
                world.run(name, SendMessage::text(*user, text.to_owned()).into());
            }
        }
        for video in &videos {
            world.run(name, Operation::Like(Like { video: *video }));
            let video = *video;
            let text = "hm".to_owned();
            world.run(name, Operation::AddComment(AddComment { video, text }));
        }
    }
    world.run(
        "bob",
        model::social::notification::ReadNotifications { up_to: None }.into(),
    );
    undo_and_redo(&mut world, videos[0], users[0]);
    world.run("", Operation::ReportTraffic(report_traffic()));
    let again = Idempotent {
        key: idempotency_key("k"),
        operation: Box::new(Operation::Like(Like { video: videos[0] })),
        fingerprint: None,
    };
    world.run("alice", Operation::Idempotent(again));
    let records = vec![OldRecord::User(OldUser {
        old: 77,
        name: "diana".to_owned(),
        password_hash: "$h".to_owned(),
        registered: Timestamp(900),
    })];
    world.run("", Operation::Import(Import { records }));
    world.run("alice", crate::upload::operations()[0].clone());
    add_account_data(&mut world, videos[5]);
    add_media_data(&mut world, users[2], videos[5]);
    crate::derived::add_data(&mut world, "carol");
    crate::details::add_data(&mut world, "alice", videos[0]);
    world.run("alice", crate::pins::pin(videos[0]));
    crate::viewing::add_data(&mut world);
    add_interactions(&mut world, videos[0], users[2]);
    crate::privacy::add_data(&mut world, users[1], videos[1]);
    crate::deletion::add_data(&mut world, videos[4]);
    crate::ladder::add_failure(&mut world, "carol");
    crate::dates::add_data(&mut world);
    crate::moderation::populate(&mut world, users[0], videos[1]);
    crate::moderation::take_down(&mut world, videos[4]);
    world.run("", crate::acme::update(1));
    crate::admin::add_data(&mut world, users[1]);
    crate::login::add_data(&mut world, users[0]);
    crate::provider::add_data(&mut world, users[0]);
    crate::secrets::add_data(&mut world);
    crate::abuse::add_data(&mut world, users[1], videos[3]);
    crate::federation::add_data(&mut world);
    crate::remote::add_data(&mut world, users[2], videos[5]);
    add_examination(&mut world, videos[5]);
    crate::chat::add_data(&mut world);
    crate::remix::add_data(&mut world);
    world
}

/// Adds the keys that only an upgraded site has.
fn add_examination(world: &mut World, video: VideoId) {
    let end = VideoId(video.0 + 1);
    world.memory.commit(Changes::from([
        (key::VideosCounted {}.encode(), Some(Record::encode(&video))),
        (key::ExamineBelow {}.encode(), Some(Record::encode(&end))),
        (key::Examined { video }.encode(), Some(Record::encode(&()))),
    ]));
}

/// Cleans a video of `author` and gives it a rendition, and adds a video that is processing.
fn add_media_data(world: &mut World, author: UserId, video: VideoId) {
    world.remove_media(video);
    let node = NodeId(1);
    let lease = 1;
    let task = Task::Backfill;
    let job = JobId {
        task,
        author,
        video,
    };
    let cleaned = Some(crate::samples::blob("cleaned", "video/mp4"));
    let properties = crate::samples::properties(Need::Smaller);
    let result = JobResult::Renditions(vec![crate::samples::rendition("small")]);
    for operation in [
        RecordCleaning {
            video,
            cleaned,
            properties,
        }
        .into(),
        ClaimJob {
            job,
            node,
            lease,
            lease_ms: 9,
        }
        .into(),
        FinishJob { job, lease, result }.into(),
        AnnounceTranscoder {
            node,
            is_available: true,
        }
        .into(),
        crate::samples::publish_video().into(),
        HoldBlobs {
            location: "/b".to_owned(),
            node: None,
            oldest: Some(Timestamp(9)),
        }
        .into(),
    ] {
        world.run("carol", operation);
    }
}

#[test]
fn a_replaced_blob_that_is_in_use_or_retired_is_found() {
    let memory = world().memory;
    for key in ["cleaned", "face", "gone"] {
        let replaced = key::ReplacedBlob {
            key: key.to_owned(),
        };
        let change = (replaced.encode(), Some(Timestamp(9).encode()));
        assert!(found(&memory, change).is_none(), "{key}");
    }
}

/// `video` is by alice and has comments. Carol has written to her.
fn add_interactions(world: &mut World, video: VideoId, carol: UserId) {
    crate::messages::add_data(world, carol);
    let declined = ResolveMessageRequest {
        peer: carol,
        is_accepted: false,
    };
    assert_eq!(world.run("bob", declined.into()), Reply::Done);
    crate::saved::add_data(world, video);
    crate::comments::add_data(world, video);
    crate::top_comments::add_data(world);
    crate::post_alerts::add_data(world, video, carol);
    world.run("bob", crate::viewing::mute_words());
    world.run("bob", crate::admin::set_language("de"));
    crate::viewing::add_plays(world, video, carol);
    crate::recall::add_data(world, video, carol);
    crate::approvals::add_data(world, carol, video);
}

/// Adds a thread with two replies, an avatar, and a session and recovery codes for a new user.
fn add_account_data(world: &mut World, video: VideoId) {
    let comments = model::social::comment::of_video(&world.memory, None, video, None, 1);
    let reply_to = comments.unwrap().unwrap()[0].id;
    for name in ["alice", "bob"] {
        let text = "re".to_owned();
        world.run(
            name,
            AddReply {
                video,
                reply_to,
                text,
            }
            .into(),
        );
    }
    let image = Some(crate::samples::blob("face", "image/jpeg"));
    world.run("bob", SetAvatar { image }.into());
    let mut register = Register::new("Al".to_owned(), "$h".to_owned(), token("Al"));
    register.recovery_codes.push(CodeHash([8; 32]));
    world.run("", register.into());
    world.run("Al", crate::names::change("Alf", Some(77)).into());
}

/// Leaves the keys of a cluster with a waiting join token, two nodes, a changed setting, and a mark on its bucket.
fn bootstrap_and_configure(world: &mut World) {
    world.run(
        "",
        Operation::Bootstrap(Bootstrap {
            identity: identity(),
            node: node(1),
        }),
    );
    let expires = Timestamp(1_000_000);
    let uses = 3;
    let create = CreateJoinToken {
        token: token("join"),
        expires,
        uses,
    };
    world.run("", Operation::CreateJoinToken(create));
    let admit = AdmitNode {
        token: Some(token("join")),
        replaces: None,
        node: node(2),
    };
    world.run("", Operation::AdmitNode(admit));
    for value in ["true", "false"] {
        world.run("", world.setting("chat.friends_only", value));
    }
    world.run(
        "",
        Operation::RetireBlob(RetireBlob {
            key: "gone".to_owned(),
        }),
    );
    world.run("", level::raise(level::LATEST));
    world.run("", Operation::ReportBackup(crate::samples::report_backup()));
    let mark = Mark([1; 16]);
    world.run("", Operation::MarkBucket(MarkBucket { mark }));
    let node = NodeId(1);
    let renewal = renewal(1);
    world.run("", Operation::RenewNode(RenewNode { node, renewal }));
}

/// Leaves the places of a like and of a follow behind. All counts stay as they were.
fn undo_and_redo(world: &mut World, video: VideoId, user: UserId) {
    for operation in [
        Operation::Unlike(Unlike { video }),
        Operation::Like(Like { video }),
        Operation::Unfollow(Unfollow { user }),
        Operation::Follow(Follow { user }),
    ] {
        world.run("carol", operation);
    }
}

/// Kinds that the recount has nothing to compare with: facts that are stored only once, and what is
/// remembered for an hour.
const ALONE: &[&str] = &[
    "Acme",
    "Backups",
    "BlobHolds",
    "BucketKnown",
    "CoverFrame",
    "Erasure",
    "ExamineBelow",
    "Examined",
    "FavoriteEnded",
    "FeedRevision",
    "FeedTraffic",
    "FollowEnded",
    "FormerFile",
    "ClusterIdentity",
    "Imported",
    "IssuedTicket",
    "Journal",
    "LostBlob",
    "NameForm",
    "NamesIndexed",
    "Optimized",
    "OwnBackup",
    "RenditionsVerified",
    "Renewed",
    "ReplacedBlob",
    "Request",
    "RetiredBlob",
    "RotatedKeys",
    "Transcoding",
    "Transcribing",
    "UsedKey",
    "Warned",
    "VideosCounted",
    "FederationSite",
    "KnownHost",
    "QueuedChange",
    "QueuedApproval",
    "QueuedRemixReview",
    "QueuedReview",
    "ReachEnded",
    "WithdrawnVideo",
    "FlagBy",
    "ReceiptOf",
];

/// Kinds that may be absent, and whose first number is stored only once.
const OPTIONAL: &[&str] = &[
    "FailedJob",
    "EarlierMembership",
    "ReportedInGroup",
    "Approved",
    "BeforeAction",
    "CopiedText",
    "ExportLink",
    "ExposedTotp",
    "KeptCopy",
    "KeysOfNode",
    "FeedOf",
    "FolderOf",
    "DeliveryProgress",
    "FollowActivity",
    "FormerlyShared",
    "EdgeById",
    "EndedBy",
    "RecheckOf",
    "MutedWordsOf",
    "PinnedComment",
    "PinsOf",
    "PlayBatch",
    "OutcomesOf",
    "SeenBy",
    "ViewsRemembered",
    "StatisticsOf",
    "InvitedWith",
    "QueuedMail",
    "InForce",
    "Invited",
    "KnownLink",
    "LanguageOf",
    "LegalHold",
    "LimitedReach",
    "MethodsOf",
    "AdmissionOf",
    "ProviderLogin",
    "PushOf",
    "RecoveryOf",
    "RegainedOf",
    "ServiceAccount",
    "SessionStart",
    "UnreadFrom",
    "UnreadRequest",
    "UsedToday",
    "LastAnnounced",
    "QueuedAnnouncements",
    "Unannounced",
    "UnrankedFrom",
];

fn found(memory: &Memory, change: (Vec<u8>, Option<Vec<u8>>)) -> Option<Report> {
    let mut corrupted = memory.clone();
    corrupted.commit(Changes::from([change]));
    // A record that cannot be read makes the recount fail. That counts as found.
    verify::recount(&corrupted)
        .ok()
        .filter(|report| report.difference_count == 0)
}

#[test]
fn a_sound_state_has_no_differences_and_every_kind_of_key() {
    let world = world();
    let report = world.recount();
    let expected = Report {
        users: 13,
        videos: 13,
        comments: 22,
        follows: 11,
        favorites: 18,
        messages: 22,
        differences: Vec::new(),
        difference_count: 0,
    };
    assert_eq!(report, expected);
    let kinds: BTreeSet<_> = world
        .memory
        .pairs()
        .map(|(key, _)| key::row(key).unwrap().name)
        .collect();
    // A later timeline has skipped ids, so the recount could not find totals that are too high.
    for row in TABLE.iter().filter(|row| row.name != "CurrentTimeline") {
        assert!(
            kinds.contains(row.name),
            "no {} stands, so its damage is not tested",
            row.name
        );
    }
}

#[test]
fn slow_every_missing_key_is_found() {
    let memory = world().memory;
    for (key, _) in memory.pairs() {
        let name = key::row(key).unwrap().name;
        if !ALONE.contains(&name) && !OPTIONAL.contains(&name) {
            let missed = found(&memory, (key.to_vec(), None));
            assert!(
                missed.is_none(),
                "{} went missing unnoticed",
                key::describe(key)
            );
        }
    }
}

/// In all these kinds the first number of a record (after its version) is a count, an id or a
/// sequence. Records of text are stored only once, so their changes cannot be found.
#[test]
fn slow_every_changed_number_is_found() {
    let memory = world().memory;
    let unknown = [
        "Comment",
        "SettingChange",
        "crate::video::viewing::Batch",
        "Account",
        "Node",
        "()",
        "Identity",
        "Bucket",
        "Reply",
        "Renewal",
        "KeyedReply",
        "Job",
        "Fingerprint",
        "Notification",
        "NameHistory",
        // A later beginning is a clearing.
        "Participation",
        "Pending",
        "PushEntry",
        "QueuedEvent",
    ];
    for (key, value) in memory.pairs() {
        let row = key::row(key).unwrap();
        let is_alone = ALONE.contains(&row.name) || OPTIONAL.contains(&row.name);
        if unknown.contains(&row.value) || is_alone || row.name == "Watermarks" {
            continue;
        }
        let mut changed = value.to_vec();
        changed[1] ^= 1;
        let missed = found(&memory, (key.to_vec(), Some(changed)));
        assert!(missed.is_none(), "{} changed unnoticed", key::describe(key));
    }
}

#[test]
fn wrong_threads_unread_counts_groups_and_avatars_are_found() {
    fn corrupt<K: Key>(memory: &Memory, change: impl Fn(&mut K::Value)) {
        let mut changes = 0;
        for entry in memory.list::<K>((), None) {
            let (key, mut value) = entry.unwrap();
            let before = value.encode();
            change(&mut value);
            if value.encode() != before {
                changes += 1;
                let missed = found(memory, (key.encode(), Some(value.encode())));
                assert!(
                    missed.is_none(),
                    "{} changed unnoticed",
                    key::describe(&key.encode())
                );
            }
        }
        assert!(changes > 0, "no {} was changed", K::NAME);
    }
    let memory = &world().memory;
    corrupt::<key::CommentOn>(memory, |it| it.reply_count += 1);
    corrupt::<key::CommentOn>(memory, |it| it.reply_count = 0);
    corrupt::<key::CommentOn>(memory, |it| it.reply_to = None);
    corrupt::<key::CommentOn>(memory, |it| it.like_count ^= 1);
    corrupt::<key::StatisticsOf>(memory, |it| it.plays.guests += 1);
    corrupt::<key::QueuedAnnouncements>(memory, Vec::clear);
    corrupt::<key::QueuedAnnouncements>(memory, |it| it[0].video.0 += 1);
    corrupt::<key::LastAnnounced>(memory, |it| it.0 = u64::MAX);
    corrupt::<key::UnrankedFrom>(memory, Vec::clear);
    corrupt::<key::UnreadFrom>(memory, |it| it.count += 1);
    corrupt::<key::UnreadFrom>(memory, |it| it.first += 1);
    corrupt::<key::UnreadRequest>(memory, |it| it.count += 1);
    corrupt::<key::GroupById>(memory, |it| it.members.truncate(1));
    corrupt::<key::GroupById>(memory, |it| it.members.extend(it.members.clone()));
    corrupt::<key::GroupById>(memory, |it| it.recent.0.truncate(1));
    corrupt::<key::GroupById>(memory, |it| it.recent.0[0].content ^= 1);
    corrupt::<key::GroupById>(memory, |it| it.naming = Some(2));
    corrupt::<key::EarlierMembership>(memory, |it| it.last = None);
    corrupt::<key::GroupsOf>(memory, Vec::clear);
    corrupt::<key::GroupsOf>(memory, |it| it.push(it[0]));
    corrupt::<key::ParticipationOf>(memory, |it| it.first += 99);
    corrupt::<key::ParticipationOf>(memory, |it| it.read += 99);
    corrupt::<key::ParticipationOf>(memory, |it| it.joined += 1);
    corrupt::<key::ParticipationOf>(memory, |it| it.joined = it.joined.min(1));
    corrupt::<key::ParticipationOf>(memory, |it| it.last = it.last.xor(Some(1)));
    corrupt::<key::ParticipationOf>(memory, |it| it.last = it.last.map(|it| it + 1));
    corrupt::<key::ParticipationOf>(memory, |it| it.last = it.last.map(|it| it - 1));
    corrupt::<key::MessageIn>(memory, |it| it.reply_to = it.reply_to.map(|it| it + 99));
    corrupt::<key::MessageIn>(memory, |it| it.reactions.extend(it.reactions.clone()));
    corrupt::<key::MessageIn>(memory, |it| {
        it.reactions.iter_mut().for_each(|it| it.user.0 += 1);
    });
    corrupt::<key::KeptCopy>(memory, |it| it.value.push(0));
    corrupt::<key::KeptCopy>(memory, |it| it.key[1] ^= 1);
    corrupt::<key::ReplacedOf>(memory, |it| it.file.key.push('x'));
    corrupt::<key::Watermarks>(memory, |it| it.held.0 = 0);
    corrupt::<key::UserById>(memory, |it| it.avatar = Some(1));
    corrupt::<key::AvatarOf>(memory, |it| it.sha256[0] ^= 1);
    corrupt::<key::RecoveryOf>(memory, |it| it.codes.clear());
    corrupt::<key::RegainedOf>(memory, |it| it.stopped.video_count += 1);
    corrupt::<key::NameHistoryOf>(memory, |it| it.former.clear());
    corrupt::<key::RecoveryOf>(memory, |it| it.pending_email = Some("a@x".to_owned()));
    let retired = key::RetiredBlob {
        key: "face".to_owned(),
    };
    let row = memory
        .list::<key::RetiredBlob>((), None)
        .next()
        .unwrap()
        .unwrap();
    assert!(found(memory, (retired.encode(), Some(row.1.encode()))).is_none());
}

/// An imported user or video must be there under its new id.
#[test]
fn an_import_that_leads_nowhere_is_found() {
    let memory = world().memory;
    let (key, _) = memory
        .pairs()
        .find(|(key, _)| key::row(key).unwrap().name == "Imported")
        .expect("the world has one");
    let missed = found(&memory, (key.to_vec(), Some(5_u64.encode())));
    assert!(missed.is_none(), "{} leads nowhere", key::describe(key));
}

#[test]
fn slow_every_stray_key_is_found() {
    let memory = world().memory;
    let unknown = [
        "BarredFile",
        "BarredName",
        "Configured",
        "Node",
        "WebhookOf",
    ];
    for (key, value) in memory.pairs() {
        let row = key::row(key).unwrap();
        if ALONE.contains(&row.name) || unknown.contains(&row.name) || row.parts.is_empty() {
            continue;
        }
        // Another owner, which does not exist, and another last part.
        let last = key.len() - 1;
        // The task after a transcode is a cover, which can have failed too. A comparison cannot.
        let other = if row.name == "FailedJob" { 0x04 } else { 0x01 };
        for (place, bits) in [(row.tag.len(), 0x40), (last, other)] {
            let mut stray = key.to_vec();
            stray[place] ^= bits;
            if memory.pairs().any(|(key, _)| key == stray) {
                continue;
            }
            let missed = found(&memory, (stray.clone(), Some(value.to_vec())));
            assert!(
                missed.is_none(),
                "{} stands unnoticed",
                key::describe(&stray)
            );
        }
    }
}

/// Traffic is stored only once, but its total must be the sum of its places.
#[test]
fn wrong_sums_of_traffic_are_found() {
    let memory = world().memory;
    let node = NodeId(3);
    let part = 9;
    let key = |hour| key::FeedTraffic { hour, node, part }.encode();
    assert!(found(&memory, (key(1), Some(traffic().encode()))).is_some());
    let mut wrong = traffic();
    wrong.total += 1;
    assert!(found(&memory, (key(1), Some(wrong.encode()))).is_none());
    let of_the_future = (key(1_000), Some(traffic().encode()));
    assert!(found(&memory, of_the_future).is_none());
}

/// The texts that an operator reads.
#[test]
fn differences_are_reported_as_text() {
    let World { mut memory, .. } = world();
    let user = user_named(&memory, "alice");
    let video = first_video(&memory);
    let counts = UserCounts {
        follow_count: 9,
        follower_count: 2,
        total_favorited: 6,
        work_count: 2,
        favorite_count: 6,
    };
    let likes = VideoCounts {
        favorite_count: 2,
        comment_count: 3,
        ..Default::default()
    };
    memory.commit(Changes::from([
        (key::UserCount { user }.encode(), Some(counts.encode())),
        (key::VideoCount { video }.encode(), Some(likes.encode())),
        (key::Favorite { video, user }.encode(), None),
    ]));
    let report = verify::recount(&memory).unwrap();
    let reported: Vec<_> = report
        .differences
        .iter()
        .map(|it| format!("{}: {} but {}", it.what, it.stored, it.recounted))
        .collect();
    expect![[r#"
        user 1578 follow_count: 9 but 2
        user 1578 work_count: 2 but 1
        user 2734 total_favorited: 6 but 5
        Favorite { video: VideoId(3758), user: UserId(1578) }, expected from FavoriteBy { user: UserId(1578), sequence: Newest(7) }: nothing but 7"#]].assert_eq(&reported.join("\n"));
}

/// A wrong like count of a video is one difference. Its author's total is right and not reported.
#[test]
fn one_corrupt_counter_is_one_difference() {
    let World { mut memory, .. } = world();
    let video = first_video(&memory);
    let wrong = VideoCounts {
        favorite_count: 7,
        comment_count: 3,
        ..Default::default()
    };
    memory.commit(Changes::from([(
        key::VideoCount { video }.encode(),
        Some(wrong.encode()),
    )]));
    let report = verify::recount(&memory).unwrap();
    assert_eq!(report.difference_count, 1, "{:?}", report.differences);
    assert_eq!(
        report.differences[0].what,
        format!("video {video} favorite_count")
    );
}

#[test]
fn only_a_thousand_differences_are_described_but_all_are_counted() {
    let mut memory = Memory::default();
    let head = Conversation {
        messages: 1,
        last: model::id::MessageId(1),
        last_created: Timestamp(1),
    };
    let strays = (0..600).map(|number| {
        let (low, high) = (UserId(number), UserId(number + 1));
        (
            key::ConversationOf { low, high }.encode(),
            Some(head.encode()),
        )
    });
    memory.commit(strays.collect());
    let report = verify::recount(&memory).unwrap();
    assert_eq!(
        (report.differences.len(), report.difference_count),
        (1000, 1800)
    );
}

fn user_named(memory: &Memory, name: &str) -> UserId {
    model::account::user::account(memory, name)
        .unwrap()
        .unwrap()
        .id
}

fn first_video(memory: &Memory) -> VideoId {
    model::video::feed::before(memory, None, None, 100)
        .unwrap()
        .items
        .pop()
        .unwrap()
        .id
}
