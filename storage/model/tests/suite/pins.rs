//! Samples and script syntax of pinned videos.
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Key};
use model::engine::level;
use model::engine::overlay::Changes;
use model::engine::record::Record;
use model::id::VideoId;
use model::privacy::deletion::DeleteVideo;
use model::video::pin::PinVideo;

use crate::scripts::line::Args;
use crate::world::World;

pub(crate) fn pin(video: VideoId) -> Operation {
    PinVideo { video, is_on: true }.into()
}

pub(crate) fn operation(word: &str, args: &Args, video: VideoId) -> Option<Operation> {
    let is_on = !args.has("off");
    (word == "pin_video").then(|| PinVideo { video, is_on }.into())
}

pub(crate) fn records(out: &mut String) {
    crate::formats::line(out, "Vec<VideoId>", &vec![VideoId(300), VideoId(2)]);
}

#[test]
fn the_recount_finds_each_list_that_no_command_could_store() {
    let mut world = World::default();
    world.run("", level::raise(level::LATEST));
    let user = world.register("alice");
    world.register("bob");
    let own = ["a", "b", "c", "d"].map(|title| world.publish("alice", title));
    let foreign = world.publish("bob", "foreign");
    let deleted = world.publish("alice", "deleted");
    let deletion = DeleteVideo { video: deleted };
    assert_eq!(world.run("alice", deletion.into()), Reply::Done);

    for (pins, differences) in [
        (own[..3].to_vec(), 0),
        (own.to_vec(), 1),
        (vec![], 1),
        (vec![own[0], own[0]], 1),
        (vec![foreign], 1),
        (vec![deleted], 1),
    ] {
        let change = (key::PinsOf { user }.encode(), Some(Record::encode(&pins)));
        world.memory.commit(Changes::from([change]));
        assert_eq!(world.recount().difference_count, differences, "{pins:?}");
    }
}
