//! Samples and script syntax of bookmarks and reposts.
use model::engine::command::{Operation, Reply};
use model::id::VideoId;
use model::social::saved::{Collection, SetSaved};

use crate::scripts::line::Args;
use crate::world::World;

fn set(collection: Collection, video: VideoId, is_on: bool) -> Operation {
    SetSaved {
        collection,
        video,
        is_on,
    }
    .into()
}

pub(crate) fn sample() -> Operation {
    set(Collection::Reposts, VideoId(2), true)
}

pub(crate) fn operation(word: &str, args: &Args, video: VideoId) -> Option<Operation> {
    let collection = match args.has("repost") {
        true => Collection::Reposts,
        false => Collection::Bookmarks,
    };
    (word == "set_saved").then(|| set(collection, video, !args.has("off")))
}

pub(crate) fn add_data(world: &mut World, video: VideoId) {
    for collection in [Collection::Bookmarks, Collection::Reposts] {
        assert_eq!(world.run("bob", set(collection, video, true)), Reply::Done);
    }
}
