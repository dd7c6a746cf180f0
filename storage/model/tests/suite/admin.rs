//! The admin area and reach: their samples and script syntax.
use model::account::CodeHash;
use model::account::profile::SetLanguage;
use model::account::rename::ChangeName;
use model::engine::command::Operation;
use model::id::{UserId, VideoId};
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::moderation::admin::{Administer, ReportWarnings, Warnings};
use model::privacy::reach::{self, LimitReach};
use model::privacy::visibility::Role;
use model::time::Timestamp;

use crate::formats::line;
use crate::scripts::line::Args;
use crate::world::World;

pub(crate) fn operations() -> [Operation; 3] {
    [
        icon(1),
        ReportWarnings { topics: vec![300] }.into(),
        LimitReach { is_on: true }.into(),
    ]
}

pub(crate) fn set_language(tag: &str) -> Operation {
    let language = tag.to_owned();
    SetLanguage { language }.into()
}

pub(crate) fn records(out: &mut String) {
    line(out, "Vec<u8>", &vec![1_u8, 2]);
    line(
        out,
        "crate::moderation::admin::Warnings",
        &Warnings([(300, Timestamp(9))].into()),
    );
}

/// Makes `bob`, who has the id `user`, an admin, and leaves every key of the admin area.
pub(crate) fn add_data(world: &mut World, user: UserId) {
    let mut promotion = crate::abuse::decision(Subject::User(user), Measure::SetRole(Role::Admin));
    promotion.is_operator = true;
    world.run("", promotion.into());
    for operation in operations() {
        world.run("bob", operation);
    }
}

/// Parses a line of a script. `user` and `video` are those that the first word names.
pub(crate) fn operation(
    word: &str,
    args: &Args,
    user: UserId,
    video: VideoId,
) -> Option<Operation> {
    Some(match word {
        "administer" => match args.words.last()?.as_str() {
            "icon" => icon(args.number("byte")?),
            "no_icon" => Administer::Icon(None).into(),
            "retry" => Administer::RetryJobs(video).into(),
            "reset" => Administer::ResetLink(user, CodeHash([1; 32])).into(),
            value => Administer::Setting {
                name: args.word(0).to_owned(),
                value: value.to_owned(),
                seen: args.number("seen"),
            }
            .into(),
        },
        "set_language" => set_language(args.words.first().map_or("", String::as_str)),
        "change_name" => ChangeName {
            verified_hash: "$old".to_owned(),
            ..crate::names::change(args.word(0), args.number("form"))
        }
        .into(),
        "limit_reach" => LimitReach {
            is_on: args.word(0) == "on",
        }
        .into(),
        "report_warnings" => ReportWarnings {
            topics: args.words.iter().flat_map(|it| it.parse()).collect(),
        }
        .into(),
        _ => return None,
    })
}

#[test]
fn the_parts_of_the_sitemap_have_each_video_once() {
    let mut world = World::at_level(1000, model::engine::level::LATEST);
    world.register("alice");
    let videos =
        Vec::from_iter((0..1_002).map(|number| world.publish("alice", &format!("{number}"))));
    assert_eq!(reach::parts(&world.memory), Ok(vec![0, 1]));
    let items = [0, 1, 2, u64::MAX].map(|part| reach::part(&world.memory, part).unwrap());
    assert_eq!(
        Vec::from_iter(items.concat().iter().map(|it| it.id)),
        videos
    );
}

fn icon(byte: u64) -> Operation {
    let byte = byte.to_le_bytes()[0];
    Administer::Icon(Some([vec![byte], vec![byte; 2]])).into()
}
