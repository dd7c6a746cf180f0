//! Samples and script syntax of likes, edits and pins of comments.
use model::engine::command::{Operation, Reply};
use model::id::{CommentId, VideoId};
use model::social::comment::change::{EditComment, LikeComment, PinComment};

use crate::scripts::line::Args;
use crate::world::World;

#[rustfmt::skip]
pub(crate) fn operations(video: VideoId, comment: CommentId, is_on: bool) -> [Operation; 3] {
    [
        LikeComment { video, comment, is_on }.into(),
        EditComment { video, comment, text: "edited".to_owned() }.into(),
        PinComment { video, comment, is_on }.into(),
    ]
}

pub(crate) fn operation(
    word: &str,
    args: &Args,
    video: VideoId,
    comment: Option<CommentId>,
) -> Option<Operation> {
    let all = operations(video, comment.unwrap_or(CommentId(999)), !args.has("off"));
    all.into_iter().find(|it| crate::samples::word(it) == word)
}

/// `video` is by alice and has comments.
pub(crate) fn add_data(world: &mut World, video: VideoId) {
    let comments = model::social::comment::of_video(&world.memory, None, video, None, 1);
    let [like, _, pin] = operations(video, comments.unwrap().unwrap()[0].id, true);
    assert_eq!(world.run("bob", like), Reply::Done);
    assert_eq!(world.run("alice", pin), Reply::Done);
}
