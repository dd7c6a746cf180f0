//! Samples of moderation's commands and records. Its rules are in `scripts/moderation.txt`.
mod costs;
pub(crate) mod holds;

use model::engine::command::{Operation, Reply};
use model::engine::read::Read as _;
use model::engine::{key, level};
use model::error::Rejection;
use model::id::{UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::report::Category;
use model::moderation::{Decide, FileAppeal, FileReport, IssueServiceToken, Subject};
use model::privacy::deletion::DeleteVideo;
use model::privacy::erasure;
use model::privacy::purge::{self, Part};

use crate::formats::line;
use crate::world::{World, token};

pub(crate) const REJECTIONS: [Rejection; 6] = [
    Rejection::RoleRequired,
    Rejection::MessageNotFound,
    Rejection::ActionNotFound,
    Rejection::ActionNotApplicable,
    Rejection::CannotAppeal,
    Rejection::FileBarred,
];

pub(crate) fn operations() -> Vec<Operation> {
    let subject = Subject::Video(VideoId(2049));
    let decision = decide(subject, Measure::Suspend(Some(300)));
    vec![report(subject), decision, appeal(300), service()]
}

/// Leaves every kind of key of moderation, and no counter changed. `video` must be alice's, and bob must exist.
pub(crate) fn populate(world: &mut World, alice: UserId, video: VideoId) {
    let user = Subject::User(alice);
    let video = Subject::Video(video);
    world.run("bob", report(video));
    world.run("bob", report(user));
    world.run("", decide(user, Measure::LegalHold));
    let Reply::Recorded { id } = world.run("", decide(video, Measure::Suspend(Some(9_000)))) else {
        panic!("alice was not suspended");
    };
    world.run("alice", appeal(id));
    world.run("", service());
}

/// Takes down `video`. All sample files have the same hash, so nothing can be published afterwards.
pub(crate) fn take_down(world: &mut World, video: VideoId) {
    world.run("", decide(Subject::Video(video), Measure::TakeDown));
}

pub(crate) fn records(out: &mut String) {
    fn first<K: key::Key>(world: &World) -> K::Value {
        world.memory.list::<K>((), None).next().unwrap().unwrap().1
    }
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    let [alice, _] = ["alice", "bob"].map(|name| world.register(name));
    let video = world.publish("alice", "t");
    populate(&mut world, alice, video);
    line(out, "Progress", &first::<key::Moderated>(&world));
    line(out, "Case", &first::<key::CaseById>(&world));
    line(out, "String", &first::<key::CopiedText>(&world));
    line(out, "Report", &first::<key::ReportById>(&world));
    line(out, "Action", &first::<key::ActionById>(&world));
    line(out, "Appeal", &first::<key::AppealOf>(&world));
    holds::records(out);
}

pub(crate) fn report(subject: Subject) -> Operation {
    FileReport {
        subject,
        link: Some(7),
        category: Category::Hate,
        text: "t".to_owned(),
        is_guest: false,
        group: None,
    }
    .into()
}

pub(crate) fn decide(subject: Subject, measure: Measure) -> Operation {
    Decide {
        subject: Some(subject),
        appeal: None,
        measure,
        reason: "r".to_owned(),
        is_operator: true,
        version: None,
    }
    .into()
}

fn appeal(action: u64) -> Operation {
    let text = "t".to_owned();
    FileAppeal { action, text }.into()
}

fn service() -> Operation {
    IssueServiceToken {
        name: "robot".to_owned(),
        password_hash: "$h".to_owned(),
        token: token("robot"),
    }
    .into()
}

#[test]
fn the_purge_of_a_reported_video_waits_for_a_limited_time() {
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    for name in ["anna", "ben"] {
        world.register(name);
    }
    let video = world.publish("anna", "a");
    world.run("ben", report(Subject::Video(video)));
    world.run("anna", DeleteVideo { video }.into());
    let next = |world: &World| purge::next(&world.memory, Part::Video, UserId(0)).unwrap();
    assert_eq!(next(&world), None);
    world.now += erasure::deadline_ms(&world.memory).unwrap() / 10;
    world.register("carl");
    assert!(next(&world).is_some());
}
