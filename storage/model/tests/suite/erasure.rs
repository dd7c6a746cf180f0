//! The journal that a restore repeats, and stored replies without texts.
use model::engine::command::{Operation, Reply};
use model::engine::idempotency::Idempotent;
use model::engine::read::Read as _;
use model::engine::{key, level};
use model::id::{NodeId, UserId};
use model::privacy::deletion::{DeleteVideo, ForceDelete};
use model::privacy::erasure::{ErasureProgress, Place, ReportErasure, Schedule};
use model::privacy::journal::{self, Change, JournalEntry};
use model::privacy::visibility::{UserState, VideoState};
use model::social::comment::{AddComment, DeleteComment};
use model::time::Timestamp;
use model::verify;

use crate::world::{World, idempotency_key};

pub(crate) fn report() -> Operation {
    let place = Place::Node(NodeId(2));
    let clean_before = Timestamp(9);
    ReportErasure {
        place,
        clean_before,
    }
    .into()
}

pub(crate) fn records() -> (ErasureProgress, JournalEntry) {
    let since = Timestamp(5);
    let time = Timestamp(9);
    let user = UserId(1025);
    let clean_before = [(Place::Node(NodeId(2)), time), (Place::Bucket, since)].into();
    let change = Change::LegalHold {
        user,
        is_held: true,
    };
    (
        ErasureProgress {
            since,
            clean_before,
        },
        JournalEntry {
            number: 3,
            time,
            change,
        },
    )
}

#[test]
fn a_restored_state_repeats_later_changes_in_order() {
    let mut world = World::at_level(1000, level::V0_11);
    let [anna, ben, carl] = ["anna", "ben", "carl"].map(|name| world.register(name));
    let [video, deleted, hidden] = ["a", "b", "c"].map(|title| world.publish("ben", title));
    let text = "hm".to_owned();
    let Reply::Commented { comment } = world.run("ben", AddComment { video, text }.into()) else {
        panic!("no comment");
    };
    let mut restored = world.memory.clone();
    let comment = comment.id;
    world.run("ben", level::raise(level::LATEST));
    let later = world.publish("ben", "unknown to the restored state");
    world.run("ben", DeleteComment { video, comment }.into());
    for video in [deleted, later] {
        world.run("ben", DeleteVideo { video }.into());
    }
    world.run("ben", ForceDelete::Account(anna).into());
    let mut entries = journal::entries(&world.memory, 1..=4).unwrap();
    let of_video = |video, state| Change::Video { video, state };
    let of_user = |user, state| Change::User { user, state };
    let decisions = [
        of_video(video, VideoState::TakenDown),
        of_video(hidden, VideoState::TakenDown),
        of_video(video, VideoState::Live),
        of_video(deleted, VideoState::Live),
        of_user(ben, UserState::Suspended),
        of_user(carl, UserState::Suspended),
        of_user(ben, UserState::Active),
        of_user(anna, UserState::Active),
        Change::LegalHold {
            user: anna,
            is_held: true,
        },
    ];
    let last = entries[3];
    entries.extend(decisions.map(|change| JournalEntry { change, ..last }));

    restored.commit(journal::repeat(&restored, &entries).unwrap());
    let state = |video| {
        restored
            .read(&key::VideoById { video })
            .unwrap()
            .unwrap()
            .access
            .state
    };
    let expected = [VideoState::Live, VideoState::Deleted, VideoState::TakenDown];
    assert_eq!([video, deleted, hidden].map(state), expected);
    let state = |user| {
        restored
            .read(&key::UserById { user })
            .unwrap()
            .unwrap()
            .standing
            .state
    };
    let expected = [UserState::Deleted, UserState::Active, UserState::Suspended];
    assert_eq!([anna, ben, carl].map(state), expected);
    assert!(restored.has(&key::LegalHold { user: anna }).unwrap());
    let report = verify::recount(&restored).unwrap();
    assert_eq!((report.comments, report.differences), (0, Vec::new()));
    assert_eq!(
        journal::length(&restored).unwrap(),
        10,
        "those with an effect"
    );
}

#[test]
fn a_repeated_deletion_frees_its_quota() {
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    world.register("anna");
    let video = world.publish("anna", "a");
    let mut restored = world.memory.clone();
    world.run("anna", DeleteVideo { video }.into());
    let entries = journal::entries(&world.memory, 1..=1).unwrap();
    restored.commit(journal::repeat(&restored, &entries).unwrap());
    assert_eq!(verify::recount(&restored).unwrap().differences, []);
}

#[test]
fn a_repeat_gets_the_text_although_only_the_comment_stores_it() {
    let mut world = World::at(1000);
    world.register("anna");
    let video = world.publish("anna", "a");
    world.run("anna", level::raise(level::LATEST));
    let text = "secret".to_owned();
    let keyed = Idempotent {
        key: idempotency_key("k"),
        operation: Box::new(AddComment { video, text }.into()),
        fingerprint: None,
    };
    let command = world.command(Some("anna"), keyed.clone().into());
    let first = world.apply(command.clone()).reply;
    assert!(matches!(&first, Reply::Commented { comment } if comment.text == "secret"));
    assert_eq!(world.apply(command).reply, first);
    assert_eq!(world.run("anna", keyed.into()), first);
    let values = world
        .memory
        .pairs()
        .map(|(_, value)| String::from_utf8_lossy(value));
    assert_eq!(values.filter(|it| it.contains("secret")).count(), 1);
}

#[test]
fn a_wrong_clock_expires_no_backup() {
    let mut world = World::at(1000);
    world.run("anna", level::raise(level::LATEST));
    world.now += 400 * 86_400_000;
    world.run("anna", report());
    let schedule = Schedule::of(&world.memory).unwrap().unwrap();
    assert_eq!(schedule.age_ms(None), 60_000);
    assert!(!schedule.is_expired(None));
}
