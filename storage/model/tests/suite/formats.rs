//! Formats that never change: records, commands, the folding of names.
use std::fmt::Write as _;

use expect_test::{expect, expect_file};
use model::account::user::fold_name;
use model::account::{CodeHash, ExpiringCode, Recovery};
use model::cluster::{backup, timeline};
use model::engine::command::{Command, Operation, Reply};
use model::engine::idempotency::KeyedReply;
use model::engine::key::{TABLE, row};
use model::engine::level;
use model::engine::record::{self, Record, read_body};
use model::error::{Fault, Rejection};
use model::id::{CommentId, MessageId, NodeId, UserId, VideoId};
use model::privacy::visibility::VideoRef;
use model::social::conversation::Folder;
use model::social::saved::Saved;
use model::time::Timestamp;
use model::video::statistics::Statistics;
use model::video::{job, media, replaced};
use serde::{Deserialize, Serialize};

use crate::samples;
use crate::viewing::plays;
use crate::world::World;
use model::privacy::visibility::Access;

/// Frozen: the logs of running clusters use it. Append variants, change none.
#[test]
fn commands_are_encoded_as_before() {
    let mut out = String::new();
    for operation in samples::operations() {
        let command = samples::command(operation);
        let bytes = postcard::to_vec(&command).unwrap();
        assert_eq!(postcard::from_bytes::<Command>(&bytes).unwrap(), command);
        writeln!(
            out,
            "{:18}{}",
            samples::word(&command.operation),
            hex(&bytes)
        )
        .unwrap();
    }
    let transcript = job::JobResult::Transcript(crate::details::captions("en", Some("c")));
    for result in [
        crate::ladder::transcoded(),
        crate::ladder::added("av01"),
        transcript,
    ] {
        writeln!(
            out,
            "{:18}{}",
            "job_result",
            hex(&postcard::to_vec(&result).unwrap())
        )
        .unwrap();
    }
    // The frozen file has the name that this command had in 0.10.0.
    let out = out.replace("resolve_message_request", "answer_request    ");
    expect_file!["../commands.hex"].assert_eq(&out);
}

#[test]
fn only_the_tags_of_0_11_are_encoded_at_its_level() {
    for operation in samples::operations() {
        let (tag, _) =
            postcard::take_from_bytes::<u32>(&postcard::to_vec(&operation).unwrap()).unwrap();
        assert_eq!(
            operation.level() <= level::V0_11,
            tag <= 161,
            "{operation:?}"
        );
    }
}

#[test]
fn retired_tags_are_not_decoded() {
    for tag in [30, 44] {
        postcard::from_bytes::<Operation>(&[vec![tag], vec![0; 256]].concat()).unwrap_err();
    }
}

#[test]
fn there_is_a_sample_of_each_variant() {
    let mut sampled: Vec<_> = samples::operations().iter().map(Operation::name).collect();
    let mut names = Operation::NAMES.to_vec();
    sampled.sort_unstable();
    names.sort_unstable();
    assert_eq!(sampled, names);
    all_variants(&samples::replies());
    all_variants(&samples::rejections());
}

/// Checks that every variant has a sample. Zeros would decode as a further variant if there were
/// one.
fn all_variants<T: Serialize + for<'a> Deserialize<'a>>(samples: &[T]) {
    let next = u8::try_from(samples.len()).unwrap();
    for (number, sample) in (0..next).zip(samples) {
        assert_eq!(postcard::to_vec(sample).unwrap()[0], number);
    }
    let zeros = [vec![next], vec![0; 256]].concat();
    assert!(
        postcard::take_from_bytes::<T>(&zeros).is_err(),
        "variant {next} has no sample"
    );
    let known = [vec![next - 1], vec![0; 256]].concat();
    assert!(
        postcard::take_from_bytes::<T>(&known).is_ok(),
        "zeros do not decode: no test at all"
    );
}

/// Frozen: existing stores use it. A changed record needs a new version and a migration.
#[test]
fn records_are_encoded_as_before() {
    let mut out = String::new();
    for reply in samples::replies() {
        line(&mut out, "Reply", &reply);
    }
    for rejection in samples::rejections() {
        line(&mut out, "Reply", &Reply::Rejected(rejection));
    }
    line(&mut out, "()", &());
    line(&mut out, "u64", &300_u64);
    line(&mut out, "UserId", &UserId(1025));
    line(&mut out, "VideoId", &VideoId(2049));
    line(&mut out, "Timestamp", &Timestamp(1_700_000_000_000));
    line(&mut out, "Identity", &samples::identity());
    line(&mut out, "Renewal", &samples::renewal(300));
    let keyed = KeyedReply {
        fingerprint: 300,
        reply: Reply::Done,
    };
    line(&mut out, "KeyedReply", &keyed);
    let bucket = model::cluster::bucket::Bucket {
        marks: vec![model::cluster::bucket::Mark([8; 16])],
        is_claimed: true,
    };
    line(&mut out, "Bucket", &bucket);
    let node = model::cluster::Node {
        info: samples::node(6),
        admitted: Timestamp(9),
        is_retired: true,
        replaced_by: Some(NodeId(3)),
    };
    line(&mut out, "Node", &node);
    user_records(&mut out);
    content_records(&mut out);
    backups(&mut out);
    accounts(&mut out);
    media_records(&mut out);
    crate::privacy::records(&mut out);
    crate::viewing::records(&mut out);
    line(&mut out, "Pending", &crate::deletion::pending());
    let (progress, entry) = crate::erasure::records();
    line(&mut out, "ErasureProgress", &progress);
    line(&mut out, "JournalEntry", &entry);
    crate::moderation::records(&mut out);
    crate::site::records(&mut out);
    crate::notifications::records(&mut out);
    crate::push::records(&mut out);
    line(&mut out, "Upload", &crate::upload::record());
    line(&mut out, "AcmeState", &crate::acme::record(300));
    crate::abuse::records(&mut out);
    crate::admin::records(&mut out);
    crate::ladder::records(&mut out);
    crate::details::records(&mut out);
    crate::pins::records(&mut out);
    crate::login::records(&mut out);
    interaction_records(&mut out);
    security_records(&mut out);
    crate::federation::records(&mut out);
    crate::remote::records(&mut out);
    crate::chat::records(&mut out);
    crate::remix::records(&mut out);
    crate::derived::records(&mut out);
    crate::post_alerts::records(&mut out);
    crate::site::follow_records(&mut out);
    for row in TABLE {
        let has_line = out
            .lines()
            .any(|line| line.starts_with(&format!("{} ", row.value)));
        assert!(has_line, "{} has no frozen bytes", row.value);
    }
    expect_file!["../records.hex"].assert_eq(&out);
}

#[test]
fn the_totals_of_a_new_cluster_of_0_9_are_read() {
    let totals = record::Totals::decode(&[1, 9, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0]).unwrap();
    assert_eq!((totals.nodes, totals.request_time), (1, Timestamp(9)));
}

fn security_records(out: &mut String) {
    crate::secrets::records(out);
    crate::provider::records(out);
    crate::names::records(out);
    crate::regain::records(out);
}

fn backups(out: &mut String) {
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    world.run("", Operation::StartTimeline(samples::start_timeline(2)));
    world.run("", Operation::ReportBackup(samples::report_backup()));
    line(out, "Timeline", &timeline::current(&world.memory).unwrap());
    line(out, "BackupStatus", &backup::status(&world.memory).unwrap());
}

fn accounts(out: &mut String) {
    let user = UserId(1025);
    let created = Timestamp(9);
    let text = str::to_owned;
    let profile = record::User {
        display_name: text("d"),
        bio: text("b"),
        avatar: Some(300),
        ..record::User::new(text("Al"), created)
    };
    line(out, "User", &profile);
    let reply = record::Comment {
        author: user,
        text: text("r"),
        created,
        reply_to: Some(CommentId(3073)),
        reply_count: 2,
        like_count: 0,
        edited: None,
    };
    line(out, "Comment", &reply);
    line(
        out,
        "SessionOrigin",
        &record::SessionOrigin {
            created,
            user_agent: text("u"),
        },
    );
    let code = |byte| ExpiringCode {
        hash: CodeHash([byte; 32]),
        expires: created,
    };
    let recovery = Recovery {
        codes: vec![CodeHash([1; 32])],
        resets: vec![code(2)],
        operator_reset: Some(code(4)),
        email: Some(text("a@x")),
        pending_email: Some(text("b@x")),
        verifications: vec![code(3)],
    };
    line(out, "Recovery", &recovery);
    line(out, "BlobRef", &samples::blob("a", "image/jpeg"));
    line(
        out,
        "AvatarId",
        &model::account::profile::AvatarId { user, tag: 300 },
    );
    line(
        out,
        "Unread",
        &record::Unread {
            first: 300,
            count: 2,
        },
    );
}

fn media_records(out: &mut String) {
    let time = Timestamp(9);
    let node = NodeId(3);
    let video = record::Video {
        origin: Default::default(),
        schedule: None,
        remix: None,
        author: UserId(1025),
        title: "t".to_owned(),
        video: samples::blob("v", "video/mp4"),
        cover: samples::blob("c", "image/jpeg"),
        published: time,
        media: Some(media::Media {
            renditions: vec![samples::rendition("r").into()],
            ..media::Media::new(
                samples::properties(media::Need::Playable),
                media::Status::Failed("f".to_owned()),
            )
        }),
        access: Access::default(),
    };
    line(out, "Video", &video);
    let lease = job::Lease {
        id: 300,
        node,
        length_ms: 8,
        expires: time,
        percent: 40,
    };
    line(
        out,
        "Job",
        &job::Job {
            queued: time,
            cover_ms: Some(7),
            attempts: 2,
            lease: Some(lease),
        },
    );
    line(out, "Transcoders", &job::Transcoders([(node, time)].into()));
    line(
        out,
        "Holds",
        &replaced::Holds([(("/b".to_owned(), Some(node)), time)].into()),
    );
    let verified = backup::ReportTime {
        stamp: time,
        request_time: Timestamp(1),
    };
    line(out, "ReportTime", &verified);
}

fn user_records(out: &mut String) {
    let totals = record::Totals {
        clock: Timestamp(1),
        users: 2,
        videos: 3,
        comments: 4,
        messages: 5,
        nodes: 6,
        sequence: 7,
        revision: 8,
        newest: Timestamp(9),
        requests_swept: Timestamp(10),
        expiries_swept: Timestamp(11),
        level: 0,
        // Version 1 does not store these two: the reader sets them to `clock`.
        stamped: Timestamp(1),
        request_time: Timestamp(1),
        provider_only_since: None,
        held: Default::default(),
    };
    line(out, "Totals", &totals);
    // Releases 0.10 to 0.13 wrote version 2 at level 0.
    let version_2 = [2, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 0, 1, 1];
    assert_eq!(record::Totals::decode(&version_2).as_ref(), Ok(&totals));
    let at_level_1 = record::Totals {
        level: 1,
        stamped: Timestamp(12),
        request_time: Timestamp(13),
        ..totals
    };
    line(out, "Totals", &at_level_1);
    line(
        out,
        "User",
        &record::User::new("Al".to_owned(), Timestamp(9)),
    );
    let counts = record::UserCounts {
        follow_count: 1,
        follower_count: 2,
        total_favorited: 300,
        work_count: 4,
        favorite_count: 5,
    };
    line(out, "UserCounts", &counts);
    line(
        out,
        "Account",
        &record::Account {
            password_hash: "$h".to_owned(),
            tokens: 2,
        },
    );
    line(
        out,
        "Token",
        &record::Token {
            user: UserId(1025),
            expires: Timestamp(9),
            scopes: model::account::api_token::Scopes::default(),
        },
    );
    line(out, "Expiring", &record::Expiring::Session);
    line(out, "Expiring", &record::Expiring::Joining);
    rights(out);
}

fn rights(out: &mut String) {
    line(
        out,
        "JoinToken",
        &record::JoinToken {
            expires: Timestamp(9),
            uses: 2,
        },
    );
    line(
        out,
        "Setting",
        &record::Setting {
            value: "v".to_owned(),
            revision: 1,
        },
    );
    let change = record::SettingChange {
        name: "n".to_owned(),
        old: None,
        new: "v".to_owned(),
        changed: Timestamp(9),
        author: String::new(),
        reason: String::new(),
    };
    line(out, "SettingChange", &change);
    let with_author = record::SettingChange {
        author: "a".to_owned(),
        ..change
    };
    line(out, "SettingChange", &with_author);
    line(out, "Traffic", &samples::traffic());
}

fn interaction_records(out: &mut String) {
    let video = VideoId(2049);
    let time = Timestamp(9);
    line(
        out,
        "Saved",
        &Saved {
            bookmark: 1,
            repost: 300,
        },
    );
    line(
        out,
        "VideoRef",
        &VideoRef {
            id: video,
            link: Some(300),
        },
    );
    line(out, "Vec<String>", &vec!["w".to_owned()]);
    line(out, "CommentId", &CommentId(3073));
    line(out, "Folder", &Folder::Declined);
    line(out, "PlayList", &plays(video));
    line(
        out,
        "Statistics",
        &Statistics {
            plays: plays(video).0[0].1,
            days: [(300, (2, 1))].into(),
        },
    );
    line(
        out,
        "VideoCounts",
        &record::VideoCounts {
            guest_play_count: 300,
            ..Default::default()
        },
    );
    line(
        out,
        "Preferences",
        &model::video::viewing::Preferences {
            cleared: 300,
            ..Default::default()
        },
    );
    let author = UserId(1025);
    let text = "e".to_owned();
    let edited = Some(time);
    line(
        out,
        "Comment",
        &record::Comment {
            author,
            text,
            created: time,
            reply_to: None,
            reply_count: 0,
            like_count: 300,
            edited,
        },
    );
}

fn content_records(out: &mut String) {
    let video = record::Video {
        origin: Default::default(),
        schedule: None,
        remix: None,
        author: UserId(1025),
        title: "t".to_owned(),
        video: samples::blob("v", "video/mp4"),
        cover: samples::blob("c", "image/jpeg"),
        published: Timestamp(9),
        media: None,
        access: Access::default(),
    };
    line(out, "Video", &video);
    line(
        out,
        "VideoCounts",
        &record::VideoCounts {
            favorite_count: 300,
            comment_count: 2,
            ..Default::default()
        },
    );
    let author = UserId(1025);
    let created = Timestamp(9);
    line(
        out,
        "Comment",
        &record::Comment {
            author,
            text: "hé".to_owned(),
            created,
            reply_to: None,
            reply_count: 0,
            like_count: 0,
            edited: None,
        },
    );
    let head = record::Conversation {
        messages: 3,
        last: MessageId(4097),
        last_created: Timestamp(9),
    };
    line(out, "Conversation", &head);
    let message = record::Message::new(MessageId(4097), author, "m".to_owned(), created);
    line(out, "Message", &message);
}

pub(crate) fn line<R: Record + PartialEq + std::fmt::Debug>(
    out: &mut String,
    name: &str,
    record: &R,
) {
    let bytes = record.encode();
    assert_eq!(&R::decode(&bytes).unwrap(), record);
    R::decode(&[&bytes[..], &[0]].concat()).unwrap_err();
    if bytes.len() > 1 {
        R::decode(&bytes[..bytes.len() - 1]).unwrap_err();
    }
    R::decode(&[&[R::VERSION + 1], &bytes[1..]].concat()).unwrap_err();
    R::decode(&[]).unwrap_err();
    writeln!(out, "{name} {}", hex(&bytes)).unwrap();
}

/// An example of a record in its second version.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Second {
    name: String,
    likes: u64,
}

impl Record for Second {
    const VERSION: u8 = 2;

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        match version {
            1 => Ok(Self {
                name: read_body(body)?,
                likes: 0,
            }),
            _ => Err(Fault(format!("version {version}"))),
        }
    }
}

#[test]
fn an_older_record_migrates_when_it_is_read() {
    let first = [vec![1], postcard::to_vec("old").unwrap()].concat();
    let migrated = Second::decode(&first).unwrap();
    assert_eq!(
        migrated,
        Second {
            name: "old".to_owned(),
            likes: 0
        }
    );
    assert_eq!(migrated.encode()[0], 2);
    Second::decode(&[3]).unwrap_err();
}

#[test]
fn a_record_of_a_newer_version_is_a_fault() {
    let newer = record::VideoCounts::decode(&[9, 1, 1]).unwrap_err();
    expect!["this replica cannot read its state: a record has version 9, but this build supports at most 4: was it downgraded?"]
        .assert_eq(&newer.to_string());
}

#[test]
fn values_can_be_described_as_text() {
    let key = [0x21, 0, 0, 0, 0, 0, 0, 8, 1];
    let words = (row(&key).unwrap().describe_value)(&[1, 2, 3]);
    expect![
        "VideoCounts { favorite_count: 2, comment_count: 3, view_count: 0, guest_play_count: 0, remix_count: 0 }"
    ]
    .assert_eq(&words.unwrap());
    assert_eq!((row(&key).unwrap().describe_value)(&[1, 2]), None);
}

#[test]
fn names_fold() {
    let same = [
        ("Alice", "alice"),
        ("ＡＬＩＣＥ", "alice"),
        ("Straße", "STRASSE"),
        ("ﬁn", "FIN"),
        ("Ωmega", "ωMEGA"),
        ("e\u{301}", "É"),
        ("Σίσυφος", "ΣΊΣΥΦΟΣ"),
        ("①", "1"),
        ("한", "\u{1112}\u{1161}\u{11ab}"),
    ];
    for (one, other) in same {
        assert_eq!(fold_name(one), fold_name(other), "{one} and {other}");
    }
    for (one, other) in [
        ("alice", "alıce"),
        ("李雷", "李蕾"),
        ("a b", "ab"),
        ("é", "e"),
    ] {
        assert_ne!(fold_name(one), fold_name(other), "{one} and {other}");
    }
}

/// Frozen: one hash over the folding of every character. If a newer Unicode table changed it,
/// stored names would not be found. Then keep the old table, or migrate the names in one command.
#[test]
fn slow_folding_is_frozen() {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut is_stable = true;
    for char in '\0'..=char::MAX {
        let folded = fold_name(&char.to_string());
        is_stable &= fold_name(&folded) == folded;
        for byte in folded.bytes().chain([0xff]) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    expect!["5f62e14e3696c993"].assert_eq(&format!("{hash:016x}"));
    assert!(is_stable, "folding twice is not folding once");
}

/// Clients with float64 numbers keep every id exactly.
#[test]
fn the_largest_id_is_exact_in_float64() {
    for id in [model::id::ID_MAX, CommentId(model::id::ID_MAX).0] {
        #[allow(
            clippy::cast_precision_loss,
            reason = "the loss is what is asked about"
        )]
        let float = id as f64;
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the loss is what is asked about"
        )]
        let back = float as u64;
        assert_eq!(back, id);
    }
}

/// A rejection must tell the user what to do. Its text is no format.
#[test]
fn every_rejection_has_a_message() {
    for rejection in samples::rejections() {
        assert!(rejection.to_string().len() > 10, "{rejection:?}");
    }
    let setting = Rejection::InvalidSetting("x".to_owned());
    assert!(setting.to_string().ends_with(": x"));
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut out, byte| {
        write!(out, "{byte:02x}").unwrap();
        out
    })
}
